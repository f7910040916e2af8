//! A record whose timestamp is in 1970 stays for the retention from its append, and no longer,
//! wherever it is copied meanwhile.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, create, insist, leader_and_follower, put, tiered};
use crate::client::admin;
use crate::multi_broker::Brokers;

pub(super) const SETTINGS: [&str; 2] =
    ["log.retention.ms=60000", "log.retention.check.interval.ms=500"];

/// Lets time pass until `seconds` after `from`, and returns the log start.
pub(super) fn start_at(
    brokers: &mut Brokers,
    from: ringlane_reactor::Instant,
    seconds: u64,
) -> i64 {
    let left = from + Duration::from_secs(seconds) - brokers.simulation.now();
    assert!(!left.is_zero(), "more than {seconds} s have passed");
    brokers.simulation.run_for(left);
    brokers.client(async |mut it| insist(&mut it, async |it| it.start_offset(TOPIC, 0).await).await)
}

fn with_a_record(replicas: i16, settings: &[&str]) -> (Brokers, ringlane_reactor::Instant) {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    SETTINGS.iter().chain(settings).for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, replicas);
    put(&mut brokers, "old");
    let appended = brokers.simulation.now();
    (brokers, appended)
}

#[test]
fn a_restart_and_an_election_keep_its_age() {
    let (mut brokers, appended) = with_a_record(3, &[]);
    assert_eq!(start_at(&mut brokers, appended, 20), 0);
    for node in brokers.nodes() {
        brokers.stop([node]);
        brokers.start();
        brokers.wait_in_sync();
    }
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.crash(leader, CrashKind::Power);
    assert_eq!([58, 65].map(|seconds| start_at(&mut brokers, appended, seconds)), [0, 1]);
}

#[test]
fn a_power_cut_before_any_checkpoint_does_not_age_it() {
    let (mut brokers, appended) = with_a_record(3, &[]);
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
    brokers.start();
    assert_eq!([58, 70].map(|seconds| start_at(&mut brokers, appended, seconds)), [0, 1]);
}

#[test]
fn a_reassignment_keeps_its_age() {
    let (mut brokers, appended) = with_a_record(1, &[]);
    assert_eq!(start_at(&mut brokers, appended, 30), 0);
    let orders = brokers.wait_in_sync().into_iter().find(|it| it.topic == TOPIC);
    let other = orders.expect("it was created").replicas[0] % 3 + 1;
    let moved =
        async move |mut it| admin::reassign(&mut it, &[(TOPIC, 0, Some(vec![other]))]).await;
    brokers.client(moved).expect("the broker exists");
    assert_eq!([58, 65].map(|seconds| start_at(&mut brokers, appended, seconds)), [0, 1]);
    assert!(brokers.wait_in_sync().iter().any(|it| it.topic == TOPIC && it.replicas == [other]));
}

#[test]
fn an_upload_keeps_its_age() {
    let (mut brokers, _store) = tiered::cluster(1, 1, &SETTINGS);
    put(&mut brokers, "old");
    let appended = brokers.simulation.now();
    tiered::evict(&mut brokers, 1);
    assert_eq!([58, 65].map(|seconds| start_at(&mut brokers, appended, seconds)), [0, 1]);
}

#[test]
fn later_records_with_the_same_timestamp_do_not_keep_it() {
    let (mut brokers, appended) = with_a_record(3, &["log.roll.ms=15000"]);
    for seconds in [20, 40, 58] {
        assert_eq!(start_at(&mut brokers, appended, seconds), 0);
        put(&mut brokers, "later");
    }
    assert_eq!(start_at(&mut brokers, appended, 65), 1);
}

#[test]
fn a_clock_that_was_ahead_at_an_append_does_not_stop_retention() {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    let mut brokers = Brokers::new(Options::seed(0), 1);
    SETTINGS.iter().for_each(|setting| brokers.set(setting));
    brokers.jump_wall_clock(1, YEAR_MS);
    brokers.start();
    create(&mut brokers, 1);
    put(&mut brokers, "old");
    brokers.stop([1]);
    brokers.jump_wall_clock(1, -YEAR_MS);
    brokers.start();
    put(&mut brokers, "later");
    let appended = brokers.simulation.now();
    assert_eq!([58, 65].map(|seconds| start_at(&mut brokers, appended, seconds)), [0, 2]);
}

#[test]
fn a_topic_can_go_by_timestamps_alone() {
    let (mut brokers, appended) = with_a_record(3, &[]);
    tiered::alter_topic(&mut brokers, TOPIC, "ringlane.retention.by.timestamp", "true");
    assert_eq!(start_at(&mut brokers, appended, 5), 1);
}
