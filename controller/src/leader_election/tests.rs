//! Elections, one rule a test.

use std::collections::BTreeSet;

use super::*;
use crate::image::{Replica, ShardIndex};

/// Brokers 0, 1 and 2: some are gone, one may have restarted or crashed.
#[derive(Default)]
struct World {
    gone: BTreeSet<i32>,
    /// They are alive, but not eligible.
    stopping: BTreeSet<i32>,
    restarted: Option<i32>,
    crashed: Option<i32>,
    /// Their process has begun after a crash.
    back: BTreeSet<i32>,
}

impl Brokers for World {
    fn is_eligible(&self, broker: BrokerId) -> bool {
        self.is_live(broker) && !self.stopping.contains(&broker.0)
    }

    fn is_live(&self, broker: BrokerId) -> bool {
        !self.gone.contains(&broker.0)
    }

    fn has_restarted(&self, broker: BrokerId) -> bool {
        self.restarted == Some(broker.0) || self.has_crashed(broker)
    }

    fn has_crashed(&self, broker: BrokerId) -> bool {
        self.crashed == Some(broker.0)
    }

    fn began_after_crash(&self, broker: BrokerId) -> bool {
        self.back.contains(&broker.0) || self.has_crashed(broker)
    }
}

const RULES: Rules = Rules {
    has_slack: false,
    needs_log_ends: false,
    awaits_handover: false,
    min_in_sync: 1,
    allow_unclean: false,
    survives_crash: true,
    waits_for_eligible: true,
    retains_eligible: true,
};

fn without(gone: &[i32]) -> World {
    World { gone: gone.iter().copied().collect(), ..World::default() }
}

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// A partition on brokers 0, 1 and 2, led by 0.
fn partition(isr: &[i32]) -> Partition {
    let replica = |id| Replica { broker: BrokerId(id), core: ShardIndex(0) };
    Partition {
        leader: Some(BrokerId(0)),
        leader_epoch: LeaderEpoch(5),
        partition_epoch: 9,
        replicas: (0..3).map(replica).collect(),
        adding: Vec::new(),
        removing: Vec::new(),
        isr: ids(isr),
        elr: Vec::new(),
    }
}

#[test]
fn nothing_changes_while_the_leader_lives() {
    assert_eq!(reconsider(&partition(&[0, 1, 2]), &World::default(), RULES), None);
}

#[test]
fn the_first_live_in_sync_replica_takes_over() {
    let after = reconsider(&partition(&[0, 2]), &without(&[0]), RULES).expect("changes");
    assert_eq!((after.leader, after.isr), (Some(BrokerId(2)), ids(&[2])));
    assert_eq!((after.leader_epoch, after.partition_epoch), (LeaderEpoch(6), 10));
}

#[test]
fn a_follower_that_goes_leaves_the_isr_and_the_epoch_alone() {
    let after = reconsider(&partition(&[0, 1]), &without(&[1]), RULES).expect("changes");
    assert_eq!((after.leader, after.leader_epoch), (Some(BrokerId(0)), LeaderEpoch(5)));
    assert_eq!((after.isr, after.partition_epoch), (ids(&[0]), 10));
}

#[test]
fn a_replica_that_is_out_of_sync_never_leads_unless_an_operator_allows_it() {
    let after = reconsider(&partition(&[0, 1]), &without(&[0, 1]), RULES).expect("changes");
    assert_eq!((after.leader, after.leader_epoch), (None, LeaderEpoch(6)));
    assert_eq!(after.isr, ids(&[0, 1]), "they alone know what was committed");
    let unclean = Rules { allow_unclean: true, ..RULES };
    let after = reconsider(&partition(&[0, 1]), &without(&[0, 1]), unclean).expect("changes");
    assert_eq!((after.leader, after.isr, after.elr), (Some(BrokerId(2)), ids(&[2]), ids(&[])));
}

#[test]
fn who_left_while_nothing_was_committed_stays_eligible() {
    let two = Rules { min_in_sync: 2, ..RULES };
    let one_left = reconsider(&partition(&[0, 1]), &without(&[1]), two).expect("changes");
    assert_eq!((&one_left.isr, &one_left.elr), (&ids(&[0]), &ids(&[1])));
    let after = reconsider(&one_left, &without(&[0]), two).expect("changes");
    assert_eq!((after.leader, after.isr, after.elr), (Some(BrokerId(1)), ids(&[1]), ids(&[0])));
    // With a lower minimum the one that is left commits alone.
    let after = reconsider(&one_left, &World::default(), RULES).expect("changes");
    assert_eq!(after.elr, ids(&[]));
}

#[test]
fn a_restarted_leader_hands_over_where_it_can_and_starts_a_new_epoch_where_it_cannot() {
    let restarted = World { restarted: Some(0), ..World::default() };
    let after = reconsider(&partition(&[0, 1]), &restarted, RULES).expect("changes");
    assert_eq!((after.leader, after.isr), (Some(BrokerId(1)), ids(&[1])));
    let after = reconsider(&partition(&[0]), &restarted, RULES).expect("changes");
    assert_eq!((after.leader, after.leader_epoch), (Some(BrokerId(0)), LeaderEpoch(6)));
}

#[test]
fn a_crash_in_the_page_cache_costs_the_place_among_those_that_have_everything() {
    let crashed = World { gone: [0, 1].into(), crashed: Some(1), ..World::default() };
    let in_page_cache = Rules { survives_crash: false, ..RULES };
    let after = reconsider(&partition(&[0, 1]), &crashed, in_page_cache).expect("changes");
    assert_eq!((after.leader, after.isr), (None, ids(&[0])));
    let after = reconsider(&partition(&[1]), &crashed, in_page_cache).expect("changes");
    assert_eq!(after.isr, ids(&[1]), "nobody else has more");
}

/// Two of three replicas must have a record, and only the page cache keeps it.
const IN_PAGE_CACHE: Rules = Rules { min_in_sync: 2, survives_crash: false, ..RULES };

/// 0 was the last in sync, and 1 has all that was committed. Both are gone.
fn one_left() -> Partition {
    Partition { elr: ids(&[1]), ..partition(&[0]) }
}

fn crashed(crashed: i32, back: &[i32]) -> World {
    let back = back.iter().copied().collect();
    World { gone: [0, 1].into(), crashed: Some(crashed), back, ..World::default() }
}

#[test]
fn who_lost_records_with_the_page_cache_waits_for_those_who_have_them() {
    let after = reconsider(&one_left(), &crashed(0, &[]), IN_PAGE_CACHE).expect("changes");
    assert_eq!((after.leader, &after.isr, &after.elr), (None, &ids(&[0]), &ids(&[1])));
    let only_0 = World { back: [0].into(), ..without(&[1]) };
    assert_eq!(reconsider(&after, &only_0, IN_PAGE_CACHE), None, "0 is back and does not lead");
    let both = World { back: [0].into(), ..World::default() };
    let back = reconsider(&after, &both, IN_PAGE_CACHE).expect("changes");
    assert_eq!((back.leader, back.isr), (Some(BrokerId(1)), ids(&[1])));
    assert_eq!(back.elr, ids(&[]), "0 may lack records");
    let unclean = Rules { allow_unclean: true, ..IN_PAGE_CACHE };
    let forced = reconsider(&after, &only_0, unclean).expect("changes");
    assert_eq!(forced.leader, Some(BrokerId(0)), "it has more than 2");
    let before = Rules { waits_for_eligible: false, ..IN_PAGE_CACHE };
    let early = reconsider(&after, &only_0, before).expect("changes");
    assert_eq!(early.leader, Some(BrokerId(0)), "as in earlier releases");
}

#[test]
fn the_last_that_was_in_sync_leads_where_all_have_crashed() {
    for order in [[0, 1], [1, 0]] {
        let after = reconsider(&one_left(), &crashed(order[0], &[]), IN_PAGE_CACHE);
        let after = after.expect("changes");
        let second = crashed(order[1], &order[..1]);
        let after = reconsider(&after, &second, IN_PAGE_CACHE).unwrap_or(after);
        let both = World { back: [0, 1].into(), ..World::default() };
        let after = reconsider(&after, &both, IN_PAGE_CACHE).expect("changes");
        assert_eq!(after.leader, Some(BrokerId(0)), "{order:?}");
    }
}

#[test]
fn a_replica_that_stays_is_preferred_to_one_that_stops_or_has_restarted() {
    let stopping = World { stopping: [1].into(), ..without(&[0]) };
    for world in [stopping, World { restarted: Some(1), ..without(&[0]) }] {
        let after = reconsider(&partition(&[0, 1, 2]), &world, RULES).expect("changes");
        assert_eq!((after.leader, after.isr), (Some(BrokerId(2)), ids(&[2])));
    }
}

#[test]
fn a_replica_that_stops_leads_if_no_other_in_sync_is_alive() {
    let world = World { stopping: [1].into(), ..without(&[0]) };
    let after = reconsider(&partition(&[0, 1]), &world, RULES).expect("changes");
    assert_eq!(after.leader, Some(BrokerId(1)));
}

#[test]
fn an_unclean_election_prefers_the_last_replica_in_sync_to_the_first_replica() {
    let in_doubt = Partition { leader: None, elr: ids(&[1]), ..partition(&[2]) };
    let world = World { back: [2].into(), ..without(&[1]) };
    let unclean = Rules { allow_unclean: true, ..IN_PAGE_CACHE };
    let after = reconsider(&in_doubt, &world, unclean).expect("changes");
    assert_eq!(after.leader, Some(BrokerId(2)));
}

#[test]
fn only_a_partition_with_a_leader_a_steady_isr_and_no_elr_skips_its_election() {
    let healthy = partition(&[0, 1]);
    assert!(stays_under_any_rules(&healthy, &ids(&[2])));
    assert!(!stays_under_any_rules(&healthy, &ids(&[1])));
    assert!(!stays_under_any_rules(&Partition { leader: None, ..healthy.clone() }, &[]));
    assert!(!stays_under_any_rules(&Partition { elr: ids(&[2]), ..healthy }, &[]));
}

#[test]
#[should_panic = "a leader is a replica in sync"]
fn a_broker_without_a_replica_is_never_recorded_as_the_leader() {
    settle(&partition(&[0]), partition(&[0]), Some(BrokerId(7)), &World::default(), RULES);
}
