//! Tests who counts as a member under quorum commit, and what a member may lack.

use super::*;

#[test]
fn a_member_may_lack_committed_records_once_a_slack_is_in_force_or_proposed() {
    let (lags, lost) = (Some(Divergence::At(Offset(10))), Some(Divergence::FollowerLostRecords));
    assert_eq!(Leader::new(3, &[0, 1, 2], &[], 1).subscribe(2, 10), lags);
    assert_eq!(Leader::new(3, &[0, 1, 2], &[], 0).subscribe(2, 10), lost);

    let mut raising = Leader::new(3, &[0, 1, 2], &[], 0);
    assert_eq!(raising.propose(0, NOW), Some((vec![0, 1, 2], Some(1), None)));
    assert_eq!(raising.subscribe(2, 10), lags);

    let mut staying = Leader::new(3, &[0, 1], &[2], 0);
    assert_eq!(staying.propose(0, NOW), Some((vec![0, 1], Some(0), None)));
    assert_eq!(staying.subscribe(1, 10), lost);
}

#[test]
fn a_follower_that_is_no_member_empties_its_log_without_a_proposal() {
    let mut leader = Leader::new(3, &[0, 1], &[], 1);
    let purged = crate::LeaderLog { purged_end: Offset(50), ..leader_log(100) };
    let divergence = leader.replicas.subscribe(subscriber(2), &log(10), &purged);
    assert_eq!(divergence, Some(Divergence::Purged));
}

#[test]
fn a_member_that_has_lost_records_must_leave_even_below_the_minimum() {
    let mut leader = Leader::new(3, &[0, 1], &[], 1);
    leader.acknowledge(1, 100);
    assert_eq!(leader.subscribe(1, 10), Some(Divergence::MemberMustLeave));
    assert_eq!(leader.propose(100, NOW), Some((vec![0], Some(0), None)));
}

#[test]
fn a_member_must_leave_until_a_new_partition_epoch_has_removed_it() {
    for (partition_epoch, isr, elr, must_leave) in [
        (8, &[0, 1, 2][..], &[][..], true),
        (8, &[0, 1], &[2], true),
        (7, &[0, 1], &[], true),
        (8, &[0, 1], &[], false),
    ] {
        let mut leader = Leader::caught_up(3, 1);
        leader.subscribe(2, 10);
        let state = Partition { partition_epoch, elr: ids(elr), ..state(3, isr) };
        leader.replicas.update(&state, 2);
        assert_eq!(leader.replicas.followers[&BrokerId(2)].must_leave(), must_leave, "{state:?}");
    }
}

#[test]
fn a_follower_counts_once_even_if_an_open_proposal_names_it_too() {
    let mut leader = Leader::new(5, &[0, 1], &[2], 1);
    leader.replicas.asked_for.extend(ids(&[0, 1, 2, 3]));
    assert_eq!(Vec::from_iter(leader.replicas.members()), ids(&[0, 1, 2, 3]));
}

#[test]
fn a_restart_of_a_member_delays_commits_only_before_all_have_acknowledged_with_a_slack() {
    for (slack, committed) in [(0, None), (1, Some(100))] {
        let mut leader = Leader::caught_up(3, slack);
        let restarted = Subscriber { broker_epoch: 9, ..subscriber(2) };
        leader.replicas.subscribe(restarted, &log(100), &leader_log(100));
        leader.replicas.set_rule(CommitRule::new(true, 1, None));
        assert_eq!(leader.committed(100), committed, "from a slack of {slack}");
    }
}

#[test]
fn a_follower_joins_when_it_has_caught_up_or_is_close_and_its_broker_is_live() {
    let joined = Some((vec![0, 1, 2], Some(1), None));
    for (end, fenced, expected) in
        [(100, false, &joined), (90, false, &joined), (80, false, &None), (100, true, &None)]
    {
        let mut leader = Leader::new(3, &[0, 1], &[], 0);
        let fence = Command::FenceBroker { broker: BrokerId(2), epoch: 3, fenced };
        leader.image = after(leader.image, &fence);
        leader.acknowledge(1, 100);
        leader.acknowledge_at(2, 10, Offset(90), NOW);
        leader.acknowledge(2, end);
        assert_eq!(&leader.propose(100, NOW), expected, "at {end}, fenced: {fenced}");
    }
}

#[test]
fn a_follower_that_lags_for_too_long_leaves_with_the_slack() {
    let mut leader = Leader::caught_up(3, 1);
    leader.acknowledge(2, 10);
    assert_eq!(leader.propose(100, NOW + Duration::from_secs(29)), None);
    let proposal = leader.propose(100, NOW + Duration::from_secs(30));
    assert_eq!(proposal, Some((vec![0, 1], Some(0), None)));
}

#[test]
fn a_silent_member_stays_unless_it_alone_holds_up_records() {
    let proposal_after_wait = |count, slack, acknowledging, committed| {
        let mut leader = Leader::new(count, &Vec::from_iter(0..count), &[], slack);
        (1..=acknowledging).for_each(|broker| leader.acknowledge(broker, 100));
        leader.propose(committed, NOW);
        leader.replicas.proposal_ended(false);
        leader.propose(committed, NOW + ALIGNMENT_WAIT).map(|(isr, ..)| isr)
    };
    assert_eq!(proposal_after_wait(3, 1, 1, 50), Some(vec![0, 1]));
    assert_eq!(proposal_after_wait(3, 1, 1, 100), None, "no record waits");
    assert_eq!(proposal_after_wait(3, 0, 1, 50), Some(vec![0, 1, 2]), "Kafka's rule applies");
}

#[test]
fn the_wait_for_a_silent_member_begins_when_the_others_could_commit() {
    let mut leader = Leader::new(3, &[0, 1, 2], &[], 1);
    assert_eq!(leader.propose(50, NOW), None);
    leader.acknowledge(1, 100);
    assert_eq!(leader.propose(50, NOW + ALIGNMENT_WAIT), None);
    assert_eq!(leader.propose(50, NOW + ALIGNMENT_WAIT * 2), Some((vec![0, 1], Some(0), None)));
}

#[test]
fn only_with_a_slack_are_members_reported_as_lagging_or_avoided_by_consumers() {
    for (slack, isr, is_lagging) in
        [(1, &[0, 1, 2][..], true), (0, &[0, 1, 2], false), (1, &[0, 1], false)]
    {
        let (mut leader, later) = (Leader::new(3, isr, &[], slack), NOW + JOIN_LAG_MAX);
        leader.acknowledge(1, 100);
        leader.acknowledge(2, 10);
        leader.propose(10, later);
        let lagging = Vec::from_iter(is_lagging.then_some((BrokerId(2), JOIN_LAG_MAX)));
        assert_eq!(leader.replicas.lagging(later), lagging, "slack {slack}, {isr:?}");
        assert_eq!(leader.replicas.is_left_behind(BrokerId(2)), slack > 0);
    }
}

#[test]
fn a_member_that_took_too_long_to_reach_an_earlier_log_end_is_still_left_behind() {
    for (took, is_left_behind) in [(JOIN_LAG_MAX / 2, false), (JOIN_LAG_MAX, true)] {
        let mut leader = Leader::caught_up(3, 1);
        leader.acknowledge(2, 10);
        leader.acknowledge_at(2, 100, Offset(110), NOW + took);
        assert_eq!(leader.replicas.is_left_behind(BrokerId(2)), is_left_behind);
    }
}

#[test]
fn an_acknowledgement_measures_the_other_followers_only_with_a_slack() {
    for (slack, lag) in [(0, Duration::ZERO), (1, JOIN_LAG_MAX)] {
        let mut leader = Leader::caught_up(3, slack);
        leader.acknowledge_at(1, 110, Offset(110), NOW);
        assert_eq!(leader.replicas.followers[&BrokerId(2)].lag(NOW + JOIN_LAG_MAX), lag);
    }
}
