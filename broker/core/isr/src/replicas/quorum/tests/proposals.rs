//! Tests when a leader proposes a slack or a successor, and what holds while a proposal is open.

use ringlane_controller::{RecordKind, RecordValue};

use super::*;

fn maintenance(broker: i32) -> RecordChange {
    BrokerMode::change(BrokerId(broker), Some(BrokerMode::Maintenance))
}

#[test]
fn a_new_rule_is_reported_as_a_change() {
    let mut leader = Leader::caught_up(3, 1);
    assert!(!leader.replicas.set_rule(CommitRule::new(true, 1, None)));
    assert!(leader.replicas.set_rule(CommitRule::new(true, 0, None)));
}

#[test]
fn the_rule_of_kafka_applies_again_only_when_no_slack_is_in_force_planned_or_proposed() {
    let uses_quorum = |leader: &mut Leader, is_quorum, slack| {
        leader.replicas.set_rule(CommitRule::new(is_quorum, slack, None));
        leader.replicas.uses_quorum()
    };
    let mut leader = Leader::caught_up(3, 0);
    assert!(!uses_quorum(&mut leader, false, 0));
    assert!(uses_quorum(&mut leader, true, 0));
    assert!(uses_quorum(&mut leader, false, 1));
    leader.acknowledge(2, 10);
    assert_eq!(leader.propose(100, NOW), None);
    assert!(uses_quorum(&mut leader, false, 0), "a proposal is planned");
    leader.acknowledge(2, 100);
    uses_quorum(&mut leader, false, 1);
    assert!(leader.propose(100, NOW).is_some());
    assert!(uses_quorum(&mut leader, false, 0), "a proposal is open");
    leader.replicas.proposal_ended(true);
    assert!(!uses_quorum(&mut leader, false, 0));
}

#[test]
fn a_check_is_needed_while_commits_wait_for_a_silent_member_or_for_a_planned_proposal() {
    assert!(Leader::new(3, &[0, 1, 2], &[], 1).replicas.needs_check());
    assert!(!Leader::new(3, &[0, 1, 2], &[], 0).replicas.needs_check());
    assert!(!Leader::new(3, &[0], &[1, 2], 1).replicas.needs_check(), "too few are in sync");
    let mut leader = Leader::caught_up(3, 1);
    assert!(!leader.replicas.needs_check());
    leader.acknowledge(2, 10);
    leader.replicas.set_rule(CommitRule::new(false, 1, None));
    assert_eq!(leader.propose(100, NOW), None);
    assert!(leader.replicas.needs_check());
}

#[test]
fn every_member_and_every_proposed_one_confirms_the_leader_while_a_proposal_is_open() {
    let mut leader = Leader::new(7, &[0, 1, 2, 3, 4, 5], &[], 2);
    assert_eq!(leader.replicas.spared_confirmations(), 2);
    (1..7).for_each(|broker| leader.acknowledge(broker, 100));
    assert!(leader.propose(100, NOW).is_some());
    assert_eq!(leader.replicas.spared_confirmations(), 0);
    assert!(leader.replicas.others_in_sync().any(|broker| broker == BrokerId(6)));
}

#[test]
fn a_proposal_without_a_response_is_fenced_even_if_nothing_is_left_to_change() {
    let same = Some((vec![0, 1, 2], Some(1), None));
    let mut leader = Leader::caught_up(3, 1);
    assert_eq!(leader.propose(100, NOW), None);
    leader.replicas.asked_for.insert(BrokerId(2));
    assert_eq!(leader.propose(100, NOW), same, "after a proposal under the rule of Kafka");
    assert_eq!(leader.propose(100, NOW), None, "one proposal at a time");
    leader.replicas.proposal_ended(false);
    leader.replicas.asked_for.clear();
    assert_eq!(leader.propose(100, NOW), same, "after a proposal with a slack");
    leader.replicas.proposal_ended(true);
    assert_eq!(leader.propose(100, NOW), None);
}

#[test]
fn a_member_is_exchanged_and_the_elr_is_emptied_although_the_slack_stays() {
    let mut leader = Leader::new(3, &[0, 1], &[], 0);
    leader.replicas.fail(BrokerId(1), LOG_END);
    leader.acknowledge(2, 100);
    assert_eq!(leader.propose(100, NOW), Some((vec![0, 2], Some(0), None)));

    let mut leader = Leader::new(3, &[0, 1], &[2], 0);
    leader.acknowledge(1, 100);
    assert_eq!(leader.propose(100, NOW), Some((vec![0, 1], Some(0), None)));
}

#[test]
fn no_slack_is_proposed_while_a_member_may_have_unsynced_records() {
    let mut leader = Leader::caught_up(3, 0);
    let key = [&2_i32.to_be_bytes()[..], &TopicId::ZERO.0].concat();
    let value = RecordValue { version: 0, bytes: Vec::new() };
    leader.alter_record(RecordChange::put(RecordKind::UNSYNCED_TOPICS, key, value));
    assert_eq!(leader.propose(100, NOW), None);
}

#[test]
fn a_reassignment_keeps_the_slack_until_a_new_replica_is_in_sync() {
    let mut leader = Leader::new(4, &[0, 1, 2], &[], 1);
    leader.replicas.update(&leader.state, 2);
    (leader.state.adding, leader.state.removing) = (ids(&[3]), ids(&[2]));
    (1..3).for_each(|broker| leader.acknowledge(broker, 100));
    assert_eq!(leader.propose(100, NOW), None);
    leader.acknowledge(3, 100);
    assert_eq!(leader.propose(100, NOW), Some((vec![0, 1, 2, 3], Some(0), None)));
}

#[test]
fn only_a_complete_reassignment_drops_the_slack_of_an_isr_below_the_minimum() {
    for (removing, slack, expected) in
        [(&[1, 2][..], 1, Some((vec![0], Some(0), None))), (&[1, 2], 0, None), (&[2], 1, None)]
    {
        let mut leader = Leader::new(3, &[0], &[1, 2], slack);
        leader.state.removing = ids(removing);
        assert_eq!(leader.propose(100, NOW), expected, "{removing:?}, slack {slack}");
    }
}

#[test]
fn a_slow_member_stays_during_a_reassignment_once_the_topic_commits_by_the_isr() {
    let mut leader = Leader::caught_up(3, 1);
    leader.replicas.set_rule(CommitRule::new(false, 1, None));
    leader.state.removing = ids(&[2]);
    leader.acknowledge(2, 90);
    assert_eq!(leader.propose(90, NOW + JOIN_LAG_MAX), Some((vec![0, 1, 2], Some(0), None)));
}

/// Returns the successor that is proposed after the controller has named `named`.
fn successor(mut leader: Leader, named: i32) -> Option<i32> {
    leader.replicas.set_rule(CommitRule::new(true, 1, Some(BrokerId(named))));
    leader.propose(100, NOW).expect("a handover is accepted or declined").2
}

#[test]
fn a_successor_must_be_in_sync_stay_a_member_and_not_be_in_maintenance() {
    let mut joining = Leader::new(3, &[0, 1], &[], 1);
    (1..3).for_each(|broker| joining.acknowledge(broker, 100));
    assert_eq!(successor(joining, 2), None);
    let mut leaving = Leader::caught_up(3, 1);
    leaving.subscribe(2, 10);
    assert_eq!(successor(leaving, 2), None);
    let mut in_maintenance = Leader::caught_up(3, 1);
    in_maintenance.alter_record(maintenance(2));
    assert_eq!(successor(in_maintenance, 2), None);
}

#[test]
fn a_leader_in_maintenance_takes_another_successor_if_the_named_one_cannot_lead() {
    let mut leader = Leader::caught_up(3, 1);
    leader.alter_record(maintenance(0));
    leader.alter_record(maintenance(2));
    assert_eq!(successor(leader, 2), Some(1));
}

#[test]
fn a_leader_that_shuts_down_prefers_a_prompt_successor_that_is_in_sync_and_in_service() {
    let successor = |mut leader: Leader| {
        leader.stop();
        leader.propose(90, NOW + JOIN_LAG_MAX).expect("it hands over").2
    };
    let mut in_maintenance = Leader::caught_up(3, 1);
    in_maintenance.alter_record(maintenance(1));
    assert_eq!(successor(in_maintenance), Some(2));

    let mut joining = Leader::new(3, &[0, 2], &[], 0);
    (1..3).for_each(|broker| joining.acknowledge(broker, 100));
    assert_eq!(successor(joining), Some(2));

    let mut leaving = Leader::caught_up(3, 1);
    leaving.subscribe(1, 10);
    leaving.alter_record(maintenance(2));
    assert_eq!(successor(leaving), Some(2));

    let mut slow = Leader::caught_up(3, 1);
    slow.replicas.update(&slow.state, 3);
    slow.acknowledge(1, 90);
    assert_eq!(successor(slow), Some(2));
}

#[test]
fn a_leader_that_shuts_down_below_the_minimum_proposes_only_a_handover() {
    for (isr, expected) in [(&[0, 1][..], Some((vec![0, 1], Some(0), Some(1)))), (&[0], None)] {
        let mut leader = Leader::new(5, isr, &[2], 1);
        isr[1..].iter().for_each(|broker| leader.acknowledge(*broker, 100));
        leader.stop();
        assert_eq!(leader.propose(100, NOW), expected);
    }
}
