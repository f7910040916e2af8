//! The state of the whole system, and the steps that change it.

use crate::controller::{Controller, Partition, Proposal};
use crate::fault::Fault;
use crate::leader::Leader;
use crate::log::{Log, RECORDS};
use crate::set::{BROKERS, Broker, Set};

/// How often each kind of step may still happen. The other kinds are unlimited.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Budget {
    pub(crate) appends: u8,
    pub(crate) proposals: u8,
    /// How many of the proposals may name a successor.
    pub(crate) handovers: u8,
    pub(crate) fencings: u8,
    pub(crate) crashes: u8,
    pub(crate) lost_logs: u8,
    pub(crate) core_moves: u8,
    pub(crate) mode_switches: u8,
    pub(crate) minimum_changes: u8,
    pub(crate) reassignments: u8,
    pub(crate) cancellations: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Replica {
    pub(crate) log: Log,
    /// The newest leader epoch that it knows.
    pub(crate) leader_epoch: u8,
    /// Present while it believes that it leads.
    pub(crate) leader: Option<Leader>,
}

/// What has been committed. Only the properties read it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct History {
    pub(crate) log: Log,
    /// The leader epoch that first committed each record.
    pub(crate) epochs: [u8; RECORDS],
    pub(crate) has_conflict: bool,
    pub(crate) has_too_few_copies: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct State {
    pub(crate) controller: Controller,
    pub(crate) replicas: [Replica; BROKERS],
    pub(crate) committed: History,
    pub(crate) budget: Budget,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    Append(Broker),
    Sync(Broker),
    Subscribe {
        follower: Broker,
        leader: Broker,
    },
    Copy {
        follower: Broker,
        leader: Broker,
    },
    Commit {
        leader: Broker,
        end: u8,
    },
    Propose(Broker, Proposal),
    Apply(Proposal),
    /// The broker receives the current cluster image.
    Learn(Broker),
    Elect(Broker),
    /// The broker goes on working with the image that it has.
    Fence(Broker),
    Crash(Broker),
    LoseLog(Broker),
    MoveToOtherCore,
    SwitchMode,
    SetMinimum(u8),
    /// Broker 3 is to replace this one.
    Reassign(Broker),
    Cancel,
    RemoveReplicas,
}

impl State {
    /// Returns a partition with empty logs, whose followers have subscribed.
    pub(crate) fn new(partition: Partition, budget: Budget, fault: Fault) -> Self {
        let mut state = Self {
            controller: Controller { partition, reports: [None; BROKERS] },
            replicas: Default::default(),
            committed: History::default(),
            budget,
        };
        let leader = partition.leader.expect("a leader");
        state.learn(leader, fault);
        (partition.isr - Set::of(leader)).iter().for_each(|it| state.subscribe(it, leader, fault));
        state
    }

    pub(crate) fn replica(&self, broker: Broker) -> &Replica {
        &self.replicas[usize::from(broker)]
    }

    fn replica_mut(&mut self, broker: Broker) -> &mut Replica {
        &mut self.replicas[usize::from(broker)]
    }

    fn leader_mut(&mut self, broker: Broker) -> &mut Leader {
        self.replica_mut(broker).leader.as_mut().expect("a leader")
    }

    pub(crate) fn leaders(&self) -> impl Iterator<Item = (Broker, &Leader)> {
        (0..).zip(&self.replicas).filter_map(|(broker, it)| Some((broker, it.leader.as_ref()?)))
    }

    fn leaders_mut(&mut self) -> impl Iterator<Item = &mut Leader> {
        self.replicas.iter_mut().filter_map(|replica| replica.leader.as_mut())
    }

    pub(crate) fn steps(&self, fault: Fault, steps: &mut Vec<Step>) {
        for (broker, leader) in self.leaders() {
            self.replication_steps(broker, leader, fault, steps);
            self.proposal_steps(broker, leader, fault, steps);
        }
        for broker in self.controller.partition.replicas.iter() {
            self.broker_steps(broker, fault, steps);
        }
        self.operator_steps(fault, steps);
    }

    fn replication_steps(&self, own: Broker, leader: &Leader, fault: Fault, steps: &mut Vec<Step>) {
        let log = &self.replica(own).log;
        steps.extend((self.budget.appends > 0).then_some(Step::Append(own)));
        let is_new = |&end: &u8| end > leader.required_end || !self.committed.log.has(log, end);
        let ends = (1..=log.end).filter(is_new).filter(|&end| leader.may_commit(end, fault));
        steps.extend(ends.map(|end| Step::Commit { leader: own, end }));
        let subscribed = leader.reached(0) - leader.unsubscribed;
        for follower in (leader.view.replicas - Set::of(own)).iter() {
            let replica = self.replica(follower);
            if replica.leader_epoch > leader.view.leader_epoch {
                continue;
            }
            if !subscribed.has(follower) {
                steps.push(Step::Subscribe { follower, leader: own });
            } else if replica.log.end < log.end {
                steps.push(Step::Copy { follower, leader: own });
            }
        }
    }

    /// An outdated leader proposes nothing here: the controller would reject it.
    fn proposal_steps(&self, own: Broker, leader: &Leader, fault: Fault, steps: &mut Vec<Step>) {
        if leader.is_outdated {
            return;
        }
        let valid = leader.sent.iter().flatten().filter(|it| !it.is_void);
        steps.extend(valid.copied().map(Step::Apply));
        if self.budget.proposals > 0 && leader.sent[1].is_none() {
            let proposals = leader.proposals(own, self.budget.handovers > 0, fault);
            steps.extend(proposals.into_iter().map(|it| Step::Propose(own, it)));
        }
    }

    fn broker_steps(&self, broker: Broker, fault: Fault, steps: &mut Vec<Step>) {
        let (partition, budget) = (&self.controller.partition, &self.budget);
        let replica = self.replica(broker);
        let mut offer = |is_enabled: bool, step| steps.extend(is_enabled.then_some(step));
        // A follower learns of a leader as it subscribes. Until then it may follow an older one.
        let has_news = match partition.leader {
            None => partition.slack > 0 && replica.leader_epoch < partition.leader_epoch,
            Some(leader) => {
                leader == broker
                    && replica.leader.is_none_or(|it| it.is_outdated || it.view != *partition)
            }
        };
        offer(has_news, Step::Learn(broker));
        offer(replica.log.durable_end < replica.log.end, Step::Sync(broker));
        offer(self.controller.may_elect(broker, fault), Step::Elect(broker));
        offer(budget.fencings > 0 && partition.isr.has(broker), Step::Fence(broker));
        offer(budget.crashes > 0, Step::Crash(broker));
        offer(budget.lost_logs > 0, Step::LoseLog(broker));
        // Brokers 1 and 2 are alike until then, so replacing the second adds nothing.
        offer(budget.reassignments > 0 && broker < 2, Step::Reassign(broker));
    }

    fn operator_steps(&self, fault: Fault, steps: &mut Vec<Step>) {
        let (partition, budget) = (&self.controller.partition, &self.budget);
        let mut offer = |is_enabled: bool, step| steps.extend(is_enabled.then_some(step));
        offer(budget.core_moves > 0 && partition.leader.is_some(), Step::MoveToOtherCore);
        offer(budget.mode_switches > 0, Step::SwitchMode);
        for minimum in (1..=3).filter(|&minimum| minimum != partition.min_in_sync) {
            offer(budget.minimum_changes > 0, Step::SetMinimum(minimum));
        }
        let is_adding = partition.target.has(3);
        let is_moving = partition.replicas != partition.target;
        offer(budget.cancellations > 0 && is_moving && is_adding, Step::Cancel);
        offer(self.controller.may_remove(!is_adding, fault), Step::RemoveReplicas);
    }

    pub(crate) fn after(mut self, step: Step, fault: Fault) -> Self {
        let before = self.controller.partition;
        self.spend(step);
        match step {
            Step::Append(broker) => {
                let replica = self.replica_mut(broker);
                replica.log.append(replica.leader_epoch);
                self.acknowledge(broker, fault);
            }
            Step::Sync(broker) => {
                let log = &mut self.replica_mut(broker).log;
                log.durable_end = log.end;
                self.acknowledge(broker, fault);
            }
            Step::Subscribe { follower, leader } => self.subscribe(follower, leader, fault),
            Step::Copy { follower, leader } => {
                let next = self.replica(leader).log.get(self.replica(follower).log.end);
                self.replica_mut(follower).log.append(next.expect("the follower lags"));
                self.acknowledge(follower, fault);
            }
            Step::Commit { leader, end } => self.commit(leader, end),
            Step::Propose(broker, proposal) => {
                let leader = self.leader_mut(broker);
                leader.sent = [Some(proposal), leader.sent[0]];
            }
            Step::Apply(proposal) => self.controller.alter(proposal, fault),
            Step::Learn(broker) => self.learn(broker, fault),
            Step::Elect(broker) => self.controller.elect(broker, fault),
            Step::Fence(broker) => self.controller.fence(broker),
            Step::Crash(broker) => self.crash(broker, fault),
            Step::LoseLog(broker) => self.lose_log(broker, fault),
            Step::MoveToOtherCore => self.controller.start_epoch(before.leader),
            Step::SwitchMode => {
                self.controller.configure(!before.is_quorum_mode, before.min_in_sync, fault);
            }
            Step::SetMinimum(it) => self.controller.configure(before.is_quorum_mode, it, fault),
            Step::Reassign(broker) => {
                self.controller.partition.replicas = Set::first(4);
                self.controller.partition.target = Set::first(4) - Set::of(broker);
            }
            Step::Cancel => self.controller.partition.target = Set::first(3),
            Step::RemoveReplicas => self.controller.remove_replicas(fault),
        }
        // Settings belong to the topic, so they alone do not raise the partition epoch.
        let Partition { is_quorum_mode, min_in_sync, .. } = before;
        let after = Partition { is_quorum_mode, min_in_sync, ..self.controller.partition };
        if after != before || matches!(step, Step::Apply(_)) {
            self.leaders_mut().for_each(|leader| leader.is_outdated = true);
        }
        // A log that has been reported stands still, so a delay would make no difference.
        if let (Step::Elect(broker), 1..) = (step, before.slack) {
            self.learn(broker, fault);
        }
        self
    }

    fn spend(&mut self, step: Step) {
        let budget = &mut self.budget;
        match step {
            Step::Append(_) => budget.appends -= 1,
            Step::Propose(_, proposal) => {
                budget.proposals -= 1;
                budget.handovers -= u8::from(proposal.successor.is_some());
            }
            Step::Fence(_) => budget.fencings -= 1,
            Step::Crash(_) => budget.crashes -= 1,
            Step::LoseLog(_) => budget.lost_logs -= 1,
            Step::MoveToOtherCore => budget.core_moves -= 1,
            Step::SwitchMode => budget.mode_switches -= 1,
            Step::SetMinimum(_) => budget.minimum_changes -= 1,
            Step::Reassign(_) => budget.reassignments -= 1,
            Step::Cancel => budget.cancellations -= 1,
            _ => {}
        }
    }

    fn subscribe(&mut self, follower: Broker, leader: Broker, fault: Fault) {
        let Replica { log, leader_epoch, .. } = *self.replica(leader);
        let replica = self.replica_mut(follower);
        replica.log.truncate(replica.log.common_end(&log));
        replica.leader_epoch = leader_epoch;
        replica.leader = None;
        let leader = self.leader_mut(leader);
        leader.unsubscribed = leader.unsubscribed - Set::of(follower);
        leader.acknowledged[usize::from(follower)] = Some(0);
        self.acknowledge(follower, fault);
    }

    /// Tells the leader to which `broker` has subscribed, if any, of its durable end.
    fn acknowledge(&mut self, broker: Broker, fault: Fault) {
        let Replica { log, leader_epoch, .. } = *self.replica(broker);
        let end = if fault == Fault::AcknowledgesBeforeSync { log.end } else { log.durable_end };
        for leader in self.leaders_mut().filter(|it| it.view.leader_epoch == leader_epoch) {
            if let Some(acknowledged) = &mut leader.acknowledged[usize::from(broker)] {
                *acknowledged = end;
            }
        }
    }

    fn commit(&mut self, broker: Broker, end: u8) {
        let Replica { log, leader_epoch, .. } = *self.replica(broker);
        let leader = self.leader_mut(broker);
        leader.required_end = leader.required_end.max(end);
        // A log may have been lost after its acknowledgement.
        let (quorum, lost) = (leader.view.commit_quorum(), leader.unsubscribed);
        let all = Set::first(BROKERS as u8);
        let copies = all.filter(|it| self.replica(it).log.has_durably(&log, end)) | lost;
        let committed = &mut self.committed;
        committed.has_too_few_copies |= copies.len() < quorum;
        committed.has_conflict |= !committed.log.has(&log, end.min(committed.log.end));
        for offset in committed.log.end..end {
            committed.log.append(log.get(offset).expect("a record below the log end"));
            committed.epochs[usize::from(offset)] = leader_epoch;
        }
    }

    fn learn(&mut self, broker: Broker, fault: Fault) {
        let partition = self.controller.partition;
        let replica = &mut self.replicas[usize::from(broker)];
        replica.leader_epoch = partition.leader_epoch;
        match &mut replica.leader {
            Some(it) if it.view.leader_epoch == partition.leader_epoch => it.update(partition),
            _ if partition.leader == Some(broker) => {
                let mut leader = Leader::new(partition, replica.log.end, fault);
                leader.acknowledged[usize::from(broker)] = Some(replica.log.durable_end);
                replica.leader = Some(leader);
            }
            _ => replica.leader = None,
        }
        if partition.leader.is_none() && partition.slack > 0 {
            self.controller.reports[usize::from(broker)].get_or_insert(replica.log.end);
        }
    }

    fn crash(&mut self, broker: Broker, fault: Fault) {
        let log = &mut self.replica_mut(broker).log;
        log.truncate(log.durable_end);
        self.controller.restart(broker, fault);
        self.learn(broker, fault);
    }

    /// Leaders go on counting what the lost log has acknowledged.
    fn lose_log(&mut self, broker: Broker, fault: Fault) {
        self.replica_mut(broker).log = Log::default();
        self.controller.lose_log(broker, fault);
        self.learn(broker, fault);
        for leader in self.leaders_mut() {
            if leader.reached(0).has(broker) {
                leader.unsubscribed = leader.unsubscribed | Set::of(broker);
            }
            for sent in leader.sent.iter_mut().flatten() {
                sent.is_void |= sent.isr.has(broker);
            }
        }
    }
}
