//! With `ringlane.commit=quorum`, one slow replica delays nothing, and no election prefers it.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, describe_quorum, insist, put};
use crate::client::{Acks, Failure, ProduceSpec, admin, batch_of};
use crate::multi_broker::{Brokers, operator};

/// The longest acceptable wait for one acknowledgement, in virtual time.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Long enough for the leader to propose a slack.
const SETTLING: Duration = Duration::from_millis(500);

/// Returns `count` brokers, and the topic's three replicas, the leader first. With five, two
/// replicas can be down, and none is on the active controller.
pub(super) fn cluster(seed: u64, count: i32) -> (Brokers, [i32; 3]) {
    let mut brokers = Brokers::new(Options::seed(seed), count);
    brokers.set("ringlane.commit=quorum");
    brokers.set("min.insync.replicas=1");
    // A roll waits for the leader's disk, and so does a full journal.
    brokers.set("log.segment.bytes=1000000");
    brokers.set("ringlane.journal.file.bytes=1048576");
    brokers.start();
    create(&mut brokers, 3);
    put(&mut brokers, "before");
    if count > 3 {
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        let others: Vec<i32> = brokers.nodes().filter(|node| *node != active).take(3).collect();
        reassign(&mut brokers, active, others.clone());
        while brokers.wait_in_sync()[0].replicas != others {
            brokers.simulation.run_for(SETTLING);
        }
        operator::lead_everything(&mut brokers, others[0]);
    }
    brokers.simulation.run_for(SETTLING);
    let partition = brokers.wait_in_sync().remove(0);
    assert_eq!(partition.leader, Some(partition.replicas[0]));
    (brokers, partition.replicas.try_into().expect("three replicas"))
}

/// Produces to `leader` one record after the other for `duration`. Returns the longest wait.
pub(super) fn longest_pause(brokers: &mut Brokers, leader: i32, duration: Duration) -> Duration {
    brokers.client_of(leader, async move |mut client| {
        let reactor = client.reactor().clone();
        let (end, mut longest) = (reactor.now() + duration, Duration::ZERO);
        while reactor.now() < end {
            let (began, batch) = (reactor.now(), batch_of(&[b"load".to_vec()], Codec::None, None));
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
            client.produce(&spec).await.expect("a quorum is there");
            longest = longest.max(reactor.now() - began);
            reactor.sleep(Duration::from_millis(20)).await;
        }
        longest
    })
}

pub(super) fn configure(
    brokers: &mut Brokers,
    settings: &'static [(&'static str, &'static str)],
) -> Result<(), Option<ErrorCode>> {
    let result = brokers
        .client(async move |mut client| admin::configure(&mut client, TOPIC, settings).await);
    result.map_err(|failure: Failure| failure.code())
}

pub(super) fn reassign(brokers: &mut Brokers, node: i32, replicas: Vec<i32>) {
    let target = [(TOPIC, 0, Some(replicas))];
    let started =
        brokers.client_of(node, async move |mut it| admin::reassign(&mut it, &target).await);
    started.expect("it reaches the controller");
}

pub(super) fn elect_preferred(brokers: &mut Brokers, node: i32) {
    let elected =
        brokers.client_of(node, async |mut it| admin::elect_preferred_leaders(&mut it).await);
    elected.expect("it reaches the controller");
}

pub(super) fn leader_known_to(brokers: &mut Brokers, node: i32) -> Option<i32> {
    brokers.client_of(node, async |mut client| {
        let partitions = insist(&mut client, async |client| client.partitions().await).await;
        partitions.iter().find(|partition| partition.topic == TOPIC)?.leader
    })
}

/// Commits a record on the leader and the last replica only, while all three stay in the ISR.
pub(super) fn commit_without(brokers: &mut Brokers, leader: i32, lagging: i32) {
    brokers.cut(leader, lagging);
    assert!(longest_pause(brokers, leader, Duration::from_millis(1)) < PAUSE_MAX);
}

#[test]
fn a_follower_that_stops_and_returns_delays_nothing() {
    for seed in SEEDS {
        let (mut brokers, [leader, follower, _]) = cluster(seed, 3);
        brokers.stall(follower);
        let stopped = longest_pause(&mut brokers, leader, Duration::from_secs(8));
        brokers.heal();
        let returning = longest_pause(&mut brokers, leader, Duration::from_secs(4));
        assert!(stopped.max(returning) < PAUSE_MAX, "seed {seed}: {stopped:?}, {returning:?}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn one_slow_disk_delays_nothing_until_the_topic_returns_to_isr() {
    for slow in 0..2 {
        let (mut brokers, replicas) = cluster(0, 3);
        brokers.set_disk_latency(replicas[slow], Duration::from_millis(400));
        let pause = longest_pause(&mut brokers, replicas[0], Duration::from_secs(3));
        assert!(pause < PAUSE_MAX, "replica {slow}: {pause:?}");
        assert_eq!(configure(&mut brokers, &[("ringlane.commit", "isr")]), Ok(()));
        brokers.simulation.run_for(SETTLING);
        assert!(longest_pause(&mut brokers, replicas[0], Duration::from_secs(3)) > PAUSE_MAX);
    }
}

#[test]
fn the_longer_log_is_elected_although_the_other_follower_is_preferred() {
    for seed in SEEDS {
        let (mut brokers, [leader, lagging, other]) = cluster(seed, 3);
        commit_without(&mut brokers, leader, lagging);
        brokers.crash(leader, CrashKind::Power);
        put(&mut brokers, "after");
        assert_eq!(leader_known_to(&mut brokers, other), Some(other), "seed {seed}");
        assert_eq!(all(&mut brokers), ["before", "load", "after"], "seed {seed}");
        brokers.heal();
        brokers.start();
        assert_equal_replicas(brokers);
    }
}

#[test]
fn the_lagging_replica_does_not_lead_alone() {
    for loses_disk in [false, true] {
        let (mut brokers, [leader, lagging, other]) = cluster(0, 5);
        commit_without(&mut brokers, leader, lagging);
        brokers.crash(leader, CrashKind::Power);
        brokers.crash(other, CrashKind::Power);
        if loses_disk {
            brokers.lose_disk(other);
            brokers.boot(other);
        }
        brokers.simulation.run_for(Duration::from_secs(20));
        assert_eq!(leader_known_to(&mut brokers, lagging), None);
        brokers.heal();
        brokers.start();
        assert_eq!(all(&mut brokers), ["before", "load"]);
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_preferred_leader_takes_over_only_when_it_has_caught_up() {
    let (mut brokers, [leader, lagging, other]) = cluster(0, 3);
    reassign(&mut brokers, leader, vec![lagging, leader, other]);
    // A record may wait for two commits, and the leader declines a successor that lags by 0.5 s.
    brokers.set_disk_latency(lagging, Duration::from_millis(200));
    longest_pause(&mut brokers, leader, Duration::from_millis(500));
    let before = all(&mut brokers);
    elect_preferred(&mut brokers, other);
    assert_eq!(leader_known_to(&mut brokers, other), Some(lagging));
    assert_eq!(all(&mut brokers), before);
}

#[test]
fn a_follower_that_is_silent_in_a_new_epoch_leaves_the_isr_after_a_second() {
    let (mut brokers, [leader, silent, other]) = cluster(0, 5);
    brokers.cut(silent, other);
    reassign(&mut brokers, other, vec![other, leader, silent]);
    elect_preferred(&mut brokers, other);
    let pause = longest_pause(&mut brokers, other, Duration::from_millis(500));
    assert!(pause < Duration::from_secs(1) + 4 * PAUSE_MAX, "{pause:?}");
}

/// The member leaves the ISR before it empties its log, and then copies the rest.
pub(super) fn log_start_passes_a_lagging_member(seed: u64) {
    let (mut brokers, [leader, lagging, _]) = cluster(seed, 5);
    brokers.simulation.silence(brokers.member(leader).host, brokers.member(lagging).host);
    longest_pause(&mut brokers, leader, Duration::from_millis(200));
    let deleted = brokers.client_of(leader, async |mut client| {
        insist(&mut client, async |client| admin::delete_records(client, TOPIC, 0, 5).await).await
    });
    assert_eq!(deleted, 5);
    let end = put(&mut brokers, "after");
    operator::lead_everything(&mut brokers, lagging);
    assert_eq!(put(&mut brokers, "last"), end + 1, "seed {seed}");
}

#[test]
fn a_reassignment_deletes_no_replica_before_the_lagging_one_has_caught_up() {
    let (mut brokers, [leader, lagging, _]) = cluster(0, 5);
    brokers.set_disk_latency(lagging, Duration::from_millis(400));
    longest_pause(&mut brokers, leader, Duration::from_millis(500));
    let expected = all(&mut brokers);
    commit_without(&mut brokers, leader, lagging);
    reassign(&mut brokers, leader, vec![lagging]);
    brokers.simulation.run_for(SETTLING);
    brokers.heal();
    while brokers.wait_in_sync()[0].replicas != [lagging] {
        brokers.simulation.run_for(SETTLING);
    }
    assert_eq!(all(&mut brokers).len(), expected.len() + 1);
}

#[test]
fn the_setting_is_refused_without_durability() {
    const REFUSED: Result<(), Option<ErrorCode>> = Err(Some(ErrorCode::INVALID_CONFIG));
    let (mut brokers, _) = cluster(0, 3);
    assert_eq!(configure(&mut brokers, &[("ringlane.durable", "false")]), REFUSED);
    let both = &[("ringlane.durable", "false"), ("ringlane.commit", "isr")];
    assert_eq!(configure(&mut brokers, both), Ok(()));
    assert_eq!(configure(&mut brokers, &[("ringlane.commit", "quorum")]), REFUSED);
}
