//! What a leader knows in its epoch, and what it may therefore commit and propose.

use crate::controller::{Partition, Proposal};
use crate::fault::Fault;
use crate::set::{BROKERS, Broker, Set};

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Leader {
    pub(crate) view: Partition,
    /// The controller has a higher partition epoch than the view. The leader does not know this.
    pub(crate) is_outdated: bool,
    /// What each replica has acknowledged in this epoch, the leader included.
    pub(crate) acknowledged: [Option<u8>; BROKERS],
    /// The high watermark or the log end at the election, whichever is higher.
    pub(crate) required_end: u8,
    /// The proposals for the view's partition epoch, the latest first. The controller may apply any
    /// of them at any time, or none.
    pub(crate) sent: [Option<Proposal>; 2],
    /// Replicas that have lost their logs since their last subscription.
    pub(crate) unsubscribed: Set,
}

impl Leader {
    pub(crate) fn new(view: Partition, log_end: u8, fault: Fault) -> Self {
        Self {
            view,
            is_outdated: false,
            acknowledged: [None; BROKERS],
            required_end: if fault == Fault::IgnoresLogEndAtElection { 0 } else { log_end },
            sent: [None; 2],
            unsubscribed: Set::EMPTY,
        }
    }

    pub(crate) fn update(&mut self, view: Partition) {
        self.view = view;
        if std::mem::take(&mut self.is_outdated) {
            self.sent = [None; 2];
        }
    }

    /// Returns the replicas that have acknowledged `end` in this epoch.
    pub(crate) fn reached(&self, end: u8) -> Set {
        self.view.replicas.filter(|broker| self.acknowledged[usize::from(broker)] >= Some(end))
    }

    pub(crate) fn may_commit(&self, end: u8, fault: Fault) -> bool {
        let view = &self.view;
        let reached = self.reached(end);
        let satisfies = |members: Set, slack: u8| (members - reached).len() <= slack;
        let members = if view.slack == 0 { view.isr } else { view.members() };
        let slack = match (fault, self.sent[0]) {
            (Fault::UsesProposedSlack, Some(sent)) => view.slack.max(sent.slack.unwrap_or(0)),
            _ => view.slack,
        };
        let heeded = match fault {
            Fault::DropsJointRule => 0,
            Fault::ForgetsEarlierProposal => 1,
            _ => self.sent.len(),
        };
        let satisfies_proposal = |sent: &Proposal| match sent.slack {
            Some(slack) => {
                satisfies(sent.isr, slack) && sent.successor.is_none_or(|it| reached.has(it))
            }
            None => satisfies(members | sent.isr, view.slack),
        };
        let quorum = match (fault, view.slack) {
            (Fault::CommitsBelowQuorumAtSlackZero, 0) => view.min_in_sync,
            _ => view.commit_quorum(),
        };
        // Proposals need no such condition, because they add only replicas that have acknowledged.
        let have_truncated = self.reached(0).includes(members)
            || fault == Fault::CommitsBeforeEveryMemberAcknowledged;
        view.isr.len() >= quorum
            && have_truncated
            && (members & reached).len() >= quorum
            && satisfies(members, slack)
            && self.sent[..heeded].iter().flatten().all(satisfies_proposal)
    }

    /// Returns what the leader may propose now. Any follower may seem to lag, so any ISR may be
    /// wanted. Step 1 of a change only delays commits, and the checker delays them anyway.
    pub(crate) fn proposals(&self, own: Broker, hands_over: bool, fault: Fault) -> Vec<Proposal> {
        let view = &self.view;
        let mut wanted = Vec::new();
        for isr in (view.replicas - self.unsubscribed).subsets().filter(|isr| isr.has(own)) {
            let spare = isr.len().checked_sub(view.commit_quorum());
            let aim = spare.map(|spare| if view.is_quorum_mode { spare } else { 0 });
            let slack = aim.filter(|_| view.is_quorum_mode || view.slack > 0);
            let plain = Proposal { isr, slack, successor: None, is_last: false, is_void: false };
            if isr != view.isr || slack.is_some_and(|it| it != view.slack || isr != view.members())
            {
                wanted.push(plain);
            }
            // For a reassignment, or to remove a member that cannot catch up from a small ISR.
            if view.replicas != view.target && slack > Some(0) || aim.is_none() && view.slack > 0 {
                wanted.push(Proposal { slack: Some(0), ..plain });
            }
            if hands_over && slack.is_some() {
                for successor in (isr - Set::of(own)).iter().map(Some) {
                    wanted.push(Proposal { successor, ..plain });
                    // Its shutdown may begin after the proposal, or before and lower the slack.
                    let slacks = [slack, slack.map(|it| it.saturating_sub(1))];
                    let last = |slack| Proposal { successor, slack, is_last: true, ..plain };
                    wanted.extend(slacks.into_iter().filter(|_| view.is_level_8).map(last));
                }
            }
        }
        wanted.retain(|&it| !self.sent.contains(&Some(it)) && self.is_ready(it, fault));
        wanted
    }

    fn is_ready(&self, proposal: Proposal, fault: Fault) -> bool {
        // Everybody has the records before offset 0, with or without an acknowledgement.
        let end = self.required_end;
        let caught_up = if end == 0 { self.view.replicas } else { self.reached(end) };
        let joiners = proposal.isr - self.view.isr;
        let has_truncated =
            self.reached(0).includes(joiners) || fault == Fault::AdmitsJoinerWithoutAcknowledgement;
        let Some(slack) = proposal.slack else {
            return has_truncated && caught_up.includes(joiners);
        };
        let has_copies = (proposal.isr - caught_up).len() <= slack
            || fault == Fault::ProposesBeforeMembersCaughtUp;
        let may_succeed = proposal.successor.is_none_or(|it| caught_up.has(it))
            || fault == Fault::HandsOverToLaggingSuccessor;
        has_truncated && has_copies && may_succeed
    }
}
