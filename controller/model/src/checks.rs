//! The scenarios. Each allows a few kinds of steps, because all together have too many states.

use stateright::{Checker, Model, Property};

use crate::controller::Partition;
use crate::fault::Fault;
use crate::properties::{self, Witness, Witness::*};
use crate::set::Set;
use crate::steps::{Budget, State, Step};

const NO_LOSS: &str = "later leaders have every committed record";

struct Scenario {
    start: Partition,
    budget: Budget,
    fault: Fault,
    witnesses: &'static [Witness],
}

impl Model for Scenario {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::new(self.start, self.budget, self.fault)]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        state.steps(self.fault, steps);
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        Some(state.after(step, self.fault))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        use properties::*;
        let no_loss = Property::always(NO_LOSS, |_, it| leaders_have_committed_records(it));
        // A fault must lose a record. A broken invariant would not show that the rule is needed.
        if self.fault != Fault::None {
            return vec![no_loss];
        }
        vec![
            no_loss,
            Property::always("invariant 1", |_, it| at_most_slack_members_lack_a_record(it)),
            Property::always("invariant 2", |_, it| no_member_has_another_record(it)),
            Property::always("durable on a quorum", |_, it| commits_were_durable_on_a_quorum(it)),
            Property::sometimes("first witness", reaches::<0>),
            Property::sometimes("second witness", reaches::<1>),
            Property::sometimes("third witness", reaches::<2>),
        ]
    }
}

/// A property is a function pointer, so it cannot capture the index.
fn reaches<const INDEX: usize>(scenario: &Scenario, state: &State) -> bool {
    scenario.witnesses.get(INDEX).is_none_or(|witness| witness.is_in(state))
}

fn assert_safe(start: Partition, budget: Budget, witnesses: &'static [Witness]) {
    assert!(witnesses.len() <= 3, "each witness needs a property");
    let scenario = Scenario { start, budget, fault: Fault::None, witnesses };
    let checker = scenario.checker().spawn_bfs().join();
    println!("{} states", checker.unique_state_count());
    checker.assert_properties();
}

fn assert_loses_record(fault: Fault, start: Partition, budget: Budget) {
    let checker = Scenario { start, budget, fault, witnesses: &[] }.checker().spawn_bfs().join();
    println!("{} states", checker.unique_state_count());
    println!("{:?}", checker.assert_any_discovery(NO_LOSS).into_actions());
}

/// Returns a partition in quorum mode that broker 0 leads, with all replicas in sync.
fn in_sync(replicas: u8, slack: u8) -> Partition {
    let all = Set::first(replicas);
    Partition {
        leader: Some(0),
        leader_epoch: 1,
        isr: all,
        elr: Set::EMPTY,
        slack,
        replicas: all,
        target: all,
        counts_replacement: false,
        is_quorum_mode: true,
        min_in_sync: 1,
        is_level_8: false,
    }
}

fn level_8(partition: Partition) -> Partition {
    Partition { is_level_8: true, ..partition }
}

fn three() -> Partition {
    in_sync(3, 1)
}

fn two_of_three() -> Partition {
    Partition { isr: Set::first(2), ..in_sync(3, 0) }
}

fn counting_replacement() -> Partition {
    Partition { counts_replacement: true, ..three() }
}

fn isr_mode() -> Partition {
    Partition { is_quorum_mode: false, ..in_sync(3, 0) }
}

/// Broker 3 is replacing the leader.
fn moving() -> Partition {
    Partition { replicas: Set::first(4), target: Set::first(4) - Set::of(0), ..three() }
}

/// The replica that a cancellation removes is the leader.
fn moved_leadership() -> Partition {
    Partition { leader: Some(3), isr: Set::first(4), slack: 2, ..moving() }
}

macro_rules! budget {
    ($($kind:ident: $count:expr),*) => { Budget { $($kind: $count,)* ..Budget::default() } };
}

macro_rules! safe {
    ($($name:ident: $start:expr, {$($budget:tt)*}, $witnesses:expr;)*) => {$(
        #[test]
        fn $name() {
            assert_safe($start, budget!($($budget)*), &$witnesses);
        }
    )*};
}

macro_rules! unsafe_with {
    ($($name:ident: $fault:ident, $start:expr, {$($budget:tt)*};)*) => {$(
        #[test]
        fn $name() {
            assert_loses_record(Fault::$fault, $start, budget!($($budget)*));
        }
    )*};
}

safe! {
    elections_are_safe: three(), { appends: 2, fencings: 2 },
        [SecondFollowerLeads, DeposedLeaderMayCommit, MembersDiverge];
    crashes_are_safe: three(), { appends: 2, crashes: 2 },
        [MembersLackRecord(1), LeaderLacksDurableCopy, CommitInLaterEpoch];
    proposals_are_safe: three(), { appends: 1, proposals: 2, fencings: 1 },
        [Slack(0), TwoProposalsOutstanding, IsrBelowQuorumKeepsElr];
    joining_is_safe: two_of_three(), { appends: 2, proposals: 1, crashes: 1 },
        [Slack(1), MembersLackRecord(1), CommitInLaterEpoch];
    lost_logs_are_safe: three(), { appends: 1, proposals: 1, lost_logs: 1, fencings: 1 },
        [FewerMembersWithSameSlack, Slack(0), CommitInLaterEpoch];
    handovers_are_safe: three(), { appends: 2, proposals: 1, handovers: 1, core_moves: 1 },
        [SecondFollowerLeads, DeposedLeaderMayCommit, MembersDiverge];
    changing_the_minimum_is_safe: three(),
        { appends: 1, proposals: 1, minimum_changes: 1, fencings: 1 },
        [Slack(0), IsrBelowQuorumKeepsElr];
    switching_to_isr_mode_is_safe: three(),
        { appends: 1, proposals: 1, mode_switches: 1, fencings: 1 },
        [Slack(0), CommitInLaterEpoch];
    switching_to_quorum_mode_and_back_is_safe: isr_mode(),
        { appends: 1, proposals: 2, mode_switches: 2, crashes: 1 },
        [Slack(1), MembersLackRecord(1), SecondFollowerLeads];
    reassignment_is_safe: three(), { appends: 1, proposals: 1, reassignments: 1, cancellations: 1 },
        [Reassigned, Cancelled, CommitInLaterEpoch];
    reassignment_with_majority_of_four_is_safe: counting_replacement(),
        { appends: 1, proposals: 1, reassignments: 1, cancellations: 1 },
        [Reassigned, Cancelled, CommitInLaterEpoch];
    fencing_during_reassignment_is_safe: moving(), { appends: 1, proposals: 1, fencings: 1 },
        [Reassigned, MembersLackRecord(2)];
    cancellation_with_slack_is_safe: moved_leadership(),
        { appends: 1, proposals: 1, cancellations: 1 },
        [Cancelled, MembersLackRecord(2), CommitInLaterEpoch];
    five_replicas_are_safe: in_sync(5, 2), { appends: 1, fencings: 1 },
        [MembersLackRecord(2), SecondFollowerLeads, DeposedLeaderMayCommit];
    dropping_the_old_leader_is_safe: level_8(three()), { appends: 2, fencings: 1, crashes: 1 },
        [FewerMembersWithSameSlack, DeposedLeaderMayCommit, CommitInLaterEpoch];
    proposals_after_a_dropped_leader_are_safe: level_8(three()),
        { appends: 1, proposals: 1, fencings: 2 },
        [FewerMembersWithSameSlack, Slack(0), CommitInLaterEpoch];
    lost_logs_after_a_dropped_leader_are_safe: level_8(three()),
        { appends: 1, lost_logs: 1, fencings: 1 },
        [FewerMembersWithSameSlack, CommitInLaterEpoch];
    handovers_at_a_shutdown_are_safe: level_8(three()),
        { appends: 1, proposals: 1, handovers: 1, fencings: 1 },
        [FewerMembersWithSameSlack, SecondFollowerLeads, Slack(0)];
    dropping_one_of_five_is_safe: level_8(in_sync(5, 2)), { appends: 1, fencings: 1 },
        [MembersLackRecord(2), SecondFollowerLeads, CommitInLaterEpoch];
}

unsafe_with! {
    election_needs_every_report: ElectsWithOneReportLess, three(), { appends: 1, fencings: 1 };
    restart_must_void_report: KeepsReportAcrossRestart, three(), { appends: 1, crashes: 2 };
    lost_log_must_not_report: CountsReportOfLostLog, three(), { appends: 1, lost_logs: 1 };
    isr_below_quorum_must_not_commit: CommitsBelowQuorumAtSlackZero, two_of_three(),
        { appends: 1, fencings: 2 };
    acknowledgement_must_be_durable: AcknowledgesBeforeSync, three(), { appends: 1, crashes: 1 };
    every_member_must_acknowledge: CommitsBeforeEveryMemberAcknowledged, three(),
        { appends: 2, fencings: 2 };
    joiner_must_acknowledge: AdmitsJoinerWithoutAcknowledgement, in_sync(3, 0),
        { appends: 2, proposals: 1, fencings: 2 };
    members_must_catch_up: ProposesBeforeMembersCaughtUp, three(),
        { appends: 1, proposals: 1, fencings: 1 };
    members_must_reach_log_end_at_election: IgnoresLogEndAtElection, three(),
        { appends: 1, proposals: 1, fencings: 2 };
    raised_slack_must_be_committed: UsesProposedSlack, in_sync(3, 0),
        { appends: 1, proposals: 1, fencings: 1 };
    commit_must_satisfy_proposal: DropsJointRule, three(),
        { appends: 1, proposals: 1, fencings: 1 };
    commit_must_satisfy_earlier_proposal: ForgetsEarlierProposal, three(),
        { appends: 1, proposals: 2, fencings: 1 };
    successor_must_catch_up: HandsOverToLaggingSuccessor, three(),
        { appends: 1, proposals: 1, handovers: 1 };
    lower_slack_must_empty_elr: KeepsElrWhenSlackIsLowered, three(),
        { appends: 1, proposals: 1, fencings: 2 };
    dropped_leader_must_leave_slack: LowersSlackWhenElrIsDropped, level_8(three()),
        { appends: 1, fencings: 2 };
    lost_log_must_keep_slack: ResetsSlackOnLostLog, three(), { appends: 1, lost_logs: 1 };
    mode_switch_must_keep_slack: ResetsSlackOnModeSwitch, three(),
        { appends: 1, mode_switches: 1, fencings: 1 };
    completion_must_wait_for_slack_zero: CompletesReassignmentAboveSlackZero, moving(),
        { appends: 1, proposals: 1 };
}
