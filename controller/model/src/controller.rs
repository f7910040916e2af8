//! The controller's state of the partition, and its rules.

use crate::fault::Fault;
use crate::set::{BROKERS, Broker, Set};

/// What the cluster image says of the partition and its topic.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Partition {
    pub(crate) leader: Option<Broker>,
    pub(crate) leader_epoch: u8,
    pub(crate) isr: Set,
    pub(crate) elr: Set,
    pub(crate) slack: u8,
    pub(crate) replicas: Set,
    /// Differs from `replicas` during a reassignment.
    pub(crate) target: Set,
    /// Whether a majority is one of `replicas`, or of `target`. Both are safe.
    pub(crate) counts_replacement: bool,
    pub(crate) is_quorum_mode: bool,
    pub(crate) min_in_sync: u8,
    /// Whether the rules of metadata level 8 apply, or those of level 7.
    pub(crate) is_level_8: bool,
}

impl Partition {
    pub(crate) fn members(&self) -> Set {
        self.isr | self.elr
    }

    pub(crate) fn commit_quorum(&self) -> u8 {
        let voters = if self.counts_replacement { self.replicas } else { self.target };
        let majority = if self.is_quorum_mode { voters.len() / 2 + 1 } else { 1 };
        self.min_in_sync.max(majority)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Proposal {
    pub(crate) isr: Set,
    /// `None` in an `AlterIsrs`, which leaves the slack as it is.
    pub(crate) slack: Option<u8>,
    pub(crate) successor: Option<Broker>,
    /// The leader is shutting down when the controller applies it, and so leaves the ISR.
    pub(crate) is_last: bool,
    /// One of its replicas has lost its log since, so the controller rejects its broker epoch.
    pub(crate) is_void: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Controller {
    pub(crate) partition: Partition,
    /// Log ends, reported in the current leader epoch.
    pub(crate) reports: [Option<u8>; BROKERS],
}

impl Controller {
    /// Removes a broker from the ISR, unless it is the last one there.
    pub(crate) fn fence(&mut self, broker: Broker) {
        if self.partition.leader == Some(broker) {
            self.start_epoch(None);
        }
        if self.partition.isr != Set::of(broker) {
            self.set_isr(self.partition.isr - Set::of(broker));
        }
    }

    pub(crate) fn restart(&mut self, broker: Broker, fault: Fault) {
        self.fence(broker);
        if fault != Fault::KeepsReportAcrossRestart {
            self.reports[usize::from(broker)] = None;
        }
    }

    pub(crate) fn lose_log(&mut self, broker: Broker, fault: Fault) {
        self.restart(broker, fault);
        if fault == Fault::CountsReportOfLostLog {
            return;
        }
        self.partition.isr = self.partition.isr - Set::of(broker);
        self.partition.elr = self.partition.elr - Set::of(broker);
        if fault == Fault::ResetsSlackOnLostLog {
            self.partition.slack = 0;
        }
    }

    pub(crate) fn configure(&mut self, is_quorum_mode: bool, min_in_sync: u8, fault: Fault) {
        self.partition = Partition { is_quorum_mode, min_in_sync, ..self.partition };
        if fault == Fault::ResetsSlackOnModeSwitch && !is_quorum_mode {
            self.partition.slack = 0;
        }
        if self.partition.leader.is_some() {
            self.set_isr(self.partition.isr);
        }
    }

    pub(crate) fn may_elect(&self, broker: Broker, fault: Fault) -> bool {
        let Partition { leader, slack, .. } = self.partition;
        let members = self.partition.members();
        let report = |member| self.reports[usize::from(member)];
        let no_longer = members.filter(|it| report(it).is_some() && report(it) <= report(broker));
        let needed = slack + u8::from(fault != Fault::ElectsWithOneReportLess);
        leader.is_none() && members.has(broker) && (slack == 0 || no_longer.len() >= needed)
    }

    pub(crate) fn elect(&mut self, broker: Broker, fault: Fault) {
        self.start_epoch(Some(broker));
        let Partition { isr, slack, .. } = self.partition;
        let others = if isr.has(broker) || slack > 0 { isr } else { Set::EMPTY };
        self.set_isr(others | Set::of(broker));
        self.drop_eligible(fault);
    }

    /// Empties the ELR under a new leader, if the ISR can commit alone.
    fn drop_eligible(&mut self, fault: Fault) {
        let partition = &mut self.partition;
        let is_enough = partition.isr.len() >= partition.commit_quorum().max(partition.slack + 1);
        if partition.is_level_8 && is_enough {
            if fault == Fault::LowersSlackWhenElrIsDropped {
                partition.slack = partition.slack.saturating_sub(partition.elr.len());
            }
            partition.elr = Set::EMPTY;
        }
    }

    /// Applies a proposal whose epochs are current.
    pub(crate) fn alter(&mut self, proposal: Proposal, fault: Fault) {
        let Some(slack) = proposal.slack else { return self.set_isr(proposal.isr) };
        let keeps_elr = fault == Fault::KeepsElrWhenSlackIsLowered;
        let elr = if keeps_elr { self.partition.elr - proposal.isr } else { Set::EMPTY };
        self.partition = Partition { isr: proposal.isr, elr, slack, ..self.partition };
        if proposal.successor.is_some() {
            let old = self.partition.leader.filter(|_| proposal.is_last);
            self.start_epoch(proposal.successor);
            if let Some(old) = old {
                self.set_isr(proposal.isr - Set::of(old));
                self.drop_eligible(fault);
            }
        }
    }

    /// Returns whether a reassignment may complete now, or its cancellation take effect. The latter
    /// need not wait for slack 0: the added replica leaves like one that has lost its log.
    pub(crate) fn may_remove(&self, is_cancelled: bool, fault: Fault) -> bool {
        let Partition { leader, isr, slack, replicas, target, .. } = self.partition;
        let is_ready = if is_cancelled {
            isr & target != Set::EMPTY
        } else {
            let is_allowed = slack == 0 || fault == Fault::CompletesReassignmentAboveSlackZero;
            leader.is_some() && isr.includes(target) && is_allowed
        };
        replicas != target && is_ready
    }

    pub(crate) fn remove_replicas(&mut self, fault: Fault) {
        let Partition { leader, isr, elr, slack, target, .. } = self.partition;
        self.partition =
            Partition { isr: isr & target, elr: elr & target, replicas: target, ..self.partition };
        let Some(leader) = leader else { return };
        let trusts_isr = slack == 0 || fault == Fault::CompletesReassignmentAboveSlackZero;
        let successor = self.partition.isr.iter().next().filter(|_| trusts_isr);
        self.start_epoch(if target.has(leader) { Some(leader) } else { successor });
        self.set_isr(self.partition.isr);
    }

    pub(crate) fn start_epoch(&mut self, leader: Option<Broker>) {
        self.partition.leader = leader;
        self.partition.leader_epoch += 1;
        self.reports = [None; BROKERS];
    }

    /// Those that leave stay members, unless the ISR can go on to commit without them at slack 0.
    fn set_isr(&mut self, isr: Set) {
        let partition = &mut self.partition;
        let is_enough = partition.slack == 0 && isr.len() >= partition.commit_quorum();
        partition.elr = if is_enough { Set::EMPTY } else { partition.members() - isr };
        partition.isr = isr;
    }
}
