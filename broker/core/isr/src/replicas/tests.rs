//! Tests the high watermark and the ISR that a leader derives from its followers.

mod joining;
mod subscriptions;

use ringlane_batch::LeaderEpoch;
use ringlane_controller::{BrokerRegistration, Command, ShardIndex, apply};

use super::*;

pub(super) const NOW: Instant = Instant::from_nanos(1);

/// Returns the image after `command`.
pub(super) fn after(image: ClusterImage, command: &Command) -> ClusterImage {
    let version = image.version() + 1;
    apply(image, version, command).0
}

/// Returns the image after a process of `broker` has started. Its epoch is the image's version.
fn register(image: ClusterImage, broker: BrokerId) -> ClusterImage {
    let registration = BrokerRegistration {
        broker,
        core_count: 1,
        endpoints: Vec::new(),
        core_endpoints: Vec::new(),
        rack: None,
        fenced: false,
        is_clean: true,
        settings: Default::default(),
    };
    after(image, &Command::RegisterBroker(registration))
}

/// Returns an image with so many live brokers. The epoch of each is its id plus one.
pub(super) fn image(count: i32) -> ClusterImage {
    (0..count).map(BrokerId).fold(ClusterImage::default(), register)
}

pub(super) fn ids(brokers: &[i32]) -> Vec<BrokerId> {
    brokers.iter().copied().map(BrokerId).collect()
}

/// Returns a log of one leader epoch, whose high watermark is its end.
pub(super) fn log(end: i64) -> LogSummary {
    let epochs = vec![(LeaderEpoch(0), Offset::ZERO)];
    LogSummary::new(Offset::ZERO, Some(Offset(end)), Offset(end), epochs)
}

/// Returns the same as a leader's log, of which nothing was compacted.
pub(super) fn leader_log(end: i64) -> LeaderLog {
    LeaderLog { summary: log(end), compacted_end: Offset::ZERO, purged_end: Offset::ZERO }
}

/// Returns a partition that broker 0 leads.
pub(super) fn state(replicas: i32, isr: &[i32]) -> Partition {
    Partition {
        leader: Some(BrokerId(0)),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: 7,
        replicas: (0..replicas)
            .map(|id| Replica { broker: BrokerId(id), core: ShardIndex(0) })
            .collect(),
        isr: ids(isr),
        elr: Vec::new(),
        adding: Vec::new(),
        removing: Vec::new(),
    }
}

fn subscriber(broker: BrokerId, broker_epoch: i64) -> Subscriber {
    Subscriber { broker, broker_epoch, stream: broker_epoch as u64 }
}

fn ack(end: i64, start: i64) -> Ack {
    Ack { end: Offset(end), start: Some(Offset(start)) }
}

/// Subscribes a follower, which acknowledges `end`.
fn acknowledge(
    replicas: &mut Replicas,
    broker: BrokerId,
    epoch: i64,
    end: Offset,
    log_end: Offset,
    now: Instant,
) {
    let from = subscriber(broker, epoch);
    replicas.followers.get_mut(&broker).expect("a follower").subscribe(from, Some(end));
    replicas.acknowledge(from, ack(end.0, 0), log_end, now);
}

#[test]
fn a_record_is_committed_when_all_in_sync_keep_it() {
    let mut replicas = Replicas::new(BrokerId(0), &state(3, &[0, 1]), 2);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(0)));
    acknowledge(&mut replicas, BrokerId(1), 1, Offset(5), Offset(9), NOW);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(5)));
    assert_eq!(replicas.committed_end(Offset(4)), Some(Offset(4)), "this one counts, too");
    acknowledge(&mut replicas, BrokerId(1), 2, Offset(0), Offset(9), NOW);
    replicas.acknowledge(subscriber(BrokerId(1), 1), ack(9, 0), Offset(9), NOW);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(0)), "a process that is gone");
}

#[test]
fn nothing_is_committed_while_too_few_are_in_sync() {
    let mut replicas = Replicas::new(BrokerId(0), &state(3, &[0]), 2);
    assert_eq!(replicas.committed_end(Offset(9)), None);
    replicas.update(&state(3, &[0]), 1);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(9)));
    assert_eq!(
        Replicas::new(BrokerId(0), &state(1, &[0]), 1).committed_end(Offset(9)),
        Some(Offset(9))
    );
}

#[test]
fn the_high_watermark_waits_for_those_who_were_asked_for() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0]), 1);
    replicas.asked_for.insert(BrokerId(1));
    acknowledge(&mut replicas, BrokerId(1), 1, Offset(3), Offset(9), NOW);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(3)));
    replicas.proposal_ended(false);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(3)), "nobody knows what came of it");
    replicas.proposal_ended(true);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(9)));
}

#[test]
fn a_consumer_is_sent_to_the_replica_near_it_that_has_most() {
    let mut replicas = Replicas::new(BrokerId(0), &state(4, &[0, 1, 2]), 1);
    for (broker, end) in [(1, 5), (2, 7), (3, 9)] {
        acknowledge(&mut replicas, BrokerId(broker), 1, Offset(end), Offset(9), NOW);
    }
    let nearest = |near: &[i32], offset: i64| {
        let near: Vec<BrokerId> = near.iter().copied().map(BrokerId).collect();
        replicas.most_caught_up(&near, Offset(offset)).map(|broker| broker.0)
    };
    assert_eq!(nearest(&[1, 2, 3], 5), Some(2), "3 is not in sync");
    assert_eq!(nearest(&[1], 5), Some(1));
    assert_eq!(nearest(&[1], 6), None, "it lacks what comes next");
    assert_eq!(nearest(&[0, 4], 0), None, "neither follows");
}

#[test]
fn a_proposal_that_nobody_has_answered_is_settled_by_another() {
    let image = ClusterImage::default();
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0]), 1);
    let wanted = |replicas: &mut Replicas| {
        replicas.wanted_isr(&image, Offset(9), Offset(9), NOW, Duration::from_secs(30))
    };
    assert_eq!(wanted(&mut replicas), None, "nobody has caught up");
    // It was to join, and then its process and that of the active controller have ended.
    replicas.asked_for.insert(BrokerId(1));
    replicas.proposal_ended(false);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(0)));
    assert!(wanted(&mut replicas).is_some(), "the controller says what became of it");
    replicas.proposal_ended(true);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(9)));
    assert_eq!(wanted(&mut replicas), None);
}

#[test]
fn a_proposal_is_void_once_the_partition_has_changed() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0]), 1);
    replicas.asked_for.insert(BrokerId(1));
    replicas.update(&state(2, &[0]), 1);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(0)));
    replicas.update(&Partition { partition_epoch: 8, ..state(2, &[0]) }, 1);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(9)));
}

#[test]
fn who_stays_behind_leaves() {
    let image = ClusterImage::default();
    let lag_max = Duration::from_secs(30);
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    acknowledge(&mut replicas, BrokerId(1), 1, Offset(5), Offset(9), NOW);
    let wanted = |replicas: &mut Replicas, end: i64, now| {
        replicas.wanted_isr(&image, Offset(end), Offset(end), now, lag_max).is_some()
    };
    assert!(!wanted(&mut replicas, 9, NOW + lag_max / 2));
    // It reaches where the log ended then, though never where it ends now.
    acknowledge(&mut replicas, BrokerId(1), 1, Offset(9), Offset(12), NOW + lag_max / 2);
    assert!(!wanted(&mut replicas, 12, NOW + lag_max));
    assert!(wanted(&mut replicas, 12, NOW + lag_max * 2));
    assert!(!wanted(&mut replicas, 12, NOW + lag_max * 3), "one proposal at a time");
}

const FOLLOWER: BrokerId = BrokerId(1);
const LAG_MAX: Duration = Duration::from_secs(30);

/// Returns whether the follower is in the ISR that is proposed at a log end of 9, if one is.
fn proposes_follower(replicas: &Replicas, now: Instant) -> Option<bool> {
    let image = register(ClusterImage::default(), FOLLOWER);
    let wanted = replicas.clone().wanted_isr(&image, Offset(9), Offset(5), now, LAG_MAX)?;
    Some(wanted.isr.contains(&(FOLLOWER, 1)))
}

#[test]
fn a_follower_rejoins_only_on_a_fresh_acknowledgement() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
    replicas.update(&state(2, &[0]), 1);
    replicas.acknowledge(subscriber(FOLLOWER, 1), ack(9, 0), Offset(9), NOW);
    assert_eq!(proposes_follower(&replicas, NOW), None, "that subscription has ended");
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
    assert_eq!(proposes_follower(&replicas, NOW), Some(true));
}

#[test]
fn a_failed_follower_leaves_at_once_and_returns_after_the_append_that_failed() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(5), Offset(9), NOW);
    replicas.fail(FOLLOWER, Offset(9));
    assert_eq!(proposes_follower(&replicas, NOW), Some(false));
    replicas.update(&state(2, &[0]), 1);
    for (end, proposal) in [(5, None), (9, Some(true))] {
        acknowledge(&mut replicas, FOLLOWER, 1, Offset(end), Offset(9), NOW);
        assert_eq!(proposes_follower(&replicas, NOW), proposal);
    }
}

#[test]
fn a_follower_without_a_subscription_leaves_the_isr_of_an_idle_partition() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
    assert_eq!(proposes_follower(&replicas, NOW + LAG_MAX), None);
    let follower = replicas.subscribed(subscriber(FOLLOWER, 1)).expect("it is subscribed");
    follower.unsubscribe();
    follower.measure(Offset(9), NOW);
    assert_eq!(proposes_follower(&replicas, NOW + LAG_MAX), Some(false));
}

#[test]
fn no_follower_in_the_isr_has_deleted_records() {
    for (isr, is_awaited) in [(&[0, 1][..], true), (&[0], false)] {
        let mut replicas = Replicas::new(BrokerId(0), &state(2, isr), 1);
        acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
        replicas.require_deleted_before(Offset(4));
        assert_eq!(replicas.have_deleted_before(Offset(4)), !is_awaited);
        assert_eq!(proposes_follower(&replicas, NOW), None);
        replicas.acknowledge(subscriber(FOLLOWER, 1), ack(9, 4), Offset(9), NOW);
        assert!(replicas.have_deleted_before(Offset(4)));
        assert_eq!(proposes_follower(&replicas, NOW), (!is_awaited).then_some(true));
    }
}

#[test]
fn a_deletion_waits_for_an_eligible_replica_only_while_it_is_subscribed() {
    let state = Partition { elr: ids(&[1]), ..state(2, &[0]) };
    let mut replicas = Replicas::new(BrokerId(0), &state, 2);
    assert!(replicas.have_deleted_before(Offset(4)));
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
    assert!(!replicas.have_deleted_before(Offset(4)));
}

#[test]
fn a_follower_is_deleting_until_it_acknowledges_the_new_log_start() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    acknowledge(&mut replicas, FOLLOWER, 1, Offset(9), Offset(9), NOW);
    replicas.require_deleted_before(Offset(4));
    assert!(replicas.is_deleting(FOLLOWER));
    replicas.acknowledge(subscriber(FOLLOWER, 1), ack(9, 4), Offset(9), NOW);
    assert!(!replicas.is_deleting(FOLLOWER));
}

#[test]
fn an_update_reports_a_new_partition_epoch_or_minimum() {
    let mut replicas = Replicas::new(BrokerId(0), &state(2, &[0, 1]), 1);
    assert!(!replicas.update(&state(2, &[0, 1]), 1));
    assert!(replicas.update(&state(2, &[0, 1]), 2));
    assert!(replicas.update(&Partition { partition_epoch: 8, ..state(2, &[0, 1]) }, 2));
}

#[test]
fn the_isr_is_compared_with_the_minimum_and_with_all_replicas() {
    let counts = |isr| {
        let replicas = Replicas::new(BrokerId(0), &state(3, isr), 2);
        (replicas.has_enough_in_sync(), replicas.can_spare_one(), replicas.out_of_sync())
    };
    assert_eq!(counts(&[0]), (false, false, 2));
    assert_eq!(counts(&[0, 1]), (true, false, 1));
    assert_eq!(counts(&[0, 1, 2]), (true, true, 0));
}

#[test]
fn an_only_replica_commits_whatever_the_minimum() {
    let replicas = Replicas::new(BrokerId(0), &state(1, &[0]), 2);
    assert_eq!(replicas.committed_end(Offset(9)), Some(Offset(9)));
}

#[test]
fn the_slowest_live_follower_decides_the_lag_and_which_tombstones_are_retained() {
    let mut replicas = Replicas::new(BrokerId(0), &state(3, &[0, 1]), 1);
    assert_eq!(replicas.purge_limit(), None);
    acknowledge(&mut replicas, BrokerId(1), 2, Offset(7), Offset(9), NOW);
    acknowledge(&mut replicas, BrokerId(2), 3, Offset(5), Offset(9), NOW);
    assert_eq!(replicas.lag(Offset(9)), 4);
    replicas.unsubscribe(subscriber(BrokerId(2), 3));
    for (fenced, limit) in [(false, 5), (true, 7)] {
        let fence = Command::FenceBroker { broker: BrokerId(2), epoch: 3, fenced };
        replicas.wanted_isr(&after(image(3), &fence), Offset(9), Offset(7), NOW, LAG_MAX);
        assert_eq!(replicas.purge_limit(), Some(Offset(limit)));
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic = "the leader is in the ISR"]
fn a_debug_build_rejects_an_isr_without_its_leader() {
    Replicas::new(BrokerId(0), &state(2, &[1]), 1);
}
