//! A broker starts on an old copy of its data. No other replica is truncated, and it catches up.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::quorum_commit::configure;
use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put};
use crate::client::{PartitionDescription, admin};
use crate::multi_broker::Brokers;
use crate::multi_broker::backups::Backup;

const SETTLE: Duration = Duration::from_secs(2);

/// Returns a cluster with one record on two replicas, and their leader and follower.
fn cluster(seed: u64, min_isr: u8) -> (Brokers, i32, i32) {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.set(&format!("min.insync.replicas={min_isr}"));
    brokers.start();
    create(&mut brokers, 2);
    put(&mut brokers, "one");
    let (leader, follower) = leader_and_follower(&mut brokers);
    brokers.simulation.run_for(SETTLE);
    (brokers, leader, follower)
}

fn assert_nothing_lost(mut brokers: Brokers) {
    brokers.start();
    brokers.wait_in_sync();
    put(&mut brokers, "three");
    assert_eq!(all(&mut brokers), ["one", "two", "three"]);
    assert_equal_replicas(brokers);
}

#[test]
fn the_last_isr_member_waits_for_the_others_after_a_restore() {
    for (seed, min_isr) in (0..).zip([1, 2, 1, 2]) {
        let (mut brokers, last, other) = cluster(seed, min_isr);
        if seed < 2 {
            brokers.stop([last]);
        }
        let backup = Backup::take(&brokers, last);
        brokers.start();
        brokers.wait_in_sync();
        put(&mut brokers, "two");
        brokers.stop([other]);
        brokers.stop([last]);
        backup.restore(&mut brokers, last);
        brokers.boot(last);
        brokers.simulation.run_for(3 * SETTLE);
        let seen = brokers.client_of(last, async |mut client| client.partitions().await);
        assert_eq!(seen.expect("it serves")[0].leader, None, "seed {seed}");
        assert_nothing_lost(brokers);
    }
}

#[test]
fn a_snapshot_that_looks_like_a_crash_truncates_nobody() {
    for seed in 0..12 {
        let (mut brokers, leader, follower) = cluster(seed, 1 + (seed % 2) as u8);
        let restored = if seed % 4 < 2 { leader } else { follower };
        let backup = Backup::take(&brokers, restored);
        put(&mut brokers, "two");
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Process));
        backup.restore(&mut brokers, restored);
        assert_nothing_lost(brokers);
    }
}

#[test]
fn a_reassignment_waits_until_a_restored_leader_has_compared_logs() {
    let (mut brokers, leader, follower) = cluster(0, 2);
    let backup = Backup::take(&brokers, leader);
    put(&mut brokers, "two");
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Process));
    backup.restore(&mut brokers, leader);
    let added = 6 - leader - follower;
    [leader, added].into_iter().for_each(|node| brokers.boot(node));
    brokers.client_of(added, async move |mut client| {
        let leads = |all: Vec<PartitionDescription>| {
            all[0].leader == Some(leader) && all[0].in_sync == [leader]
        };
        while !client.partitions().await.is_ok_and(leads) {
            client.back_off().await;
        }
        let assignments = [(TOPIC, 0, Some(vec![leader, added]))];
        insist(&mut client, async |client| admin::reassign(client, &assignments).await).await;
    });
    brokers.simulation.run_for(SETTLE / 2);
    assert_nothing_lost(brokers);
}

#[test]
fn a_restored_directory_or_partition_catches_up_while_the_others_run() {
    for (seed, part) in (0..).zip(["", "/orders-0/", "", "/orders-0/"]) {
        let (mut brokers, leader, _) = cluster(seed, 2);
        let backup = Backup::take(&brokers, leader);
        put(&mut brokers, "two");
        brokers.stop([leader]);
        backup.restore_part(&mut brokers, leader, part);
        assert_nothing_lost(brokers);
    }
}

#[test]
fn the_newest_copy_leads_when_all_replicas_are_restored() {
    for seed in SEEDS {
        let (mut brokers, leader, follower) = cluster(seed, 2);
        let older = Backup::take(&brokers, leader);
        put(&mut brokers, "two");
        let newer = Backup::take(&brokers, follower);
        put(&mut brokers, "in no backup");
        brokers.stop([follower]);
        brokers.stop([leader]);
        // The controllers retain their state, as separate ones would.
        for (node, mut backup) in [(leader, older), (follower, newer)] {
            let is_metadata = |name: &String| name.starts_with("/__cluster_metadata");
            backup.0.retain(|name, _| !is_metadata(name));
            backup
                .0
                .extend(Backup::take(&brokers, node).0.into_iter().filter(|f| is_metadata(&f.0)));
            backup.restore(&mut brokers, node);
        }
        assert_nothing_lost(brokers);
    }
}

#[test]
fn a_whole_cluster_starts_from_its_backup() {
    let (mut brokers, ..) = cluster(0, 2);
    put(&mut brokers, "two");
    let backups: Vec<_> = brokers.nodes().map(|node| Backup::take(&brokers, node)).collect();
    put(&mut brokers, "in no backup");
    brokers.stop(brokers.nodes());
    brokers.nodes().zip(backups).for_each(|(node, backup)| backup.restore(&mut brokers, node));
    assert_nothing_lost(brokers);
}

/// Returns a cluster in which a snapshot without the record "two" has just been elected, that
/// broker, and the one that has the record. The latter crashed `age` after it, and is still down.
/// With `has_waited`, the leader has given up on it, and the third replica has joined the ISR.
fn lead_from_snapshot(seed: u64, age: Duration, has_waited: bool) -> (Brokers, i32, i32) {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    brokers.set("ringlane.crash.confirmation.timeout.ms=20000");
    brokers.start();
    create(&mut brokers, 3);
    put(&mut brokers, "one");
    let (restored, good) = leader_and_follower(&mut brokers);
    let lagging = 6 - restored - good;
    brokers.stop([lagging]);
    brokers.simulation.run_for(SETTLE);
    let backup = Backup::take(&brokers, restored);
    put(&mut brokers, "two");
    brokers.simulation.run_for(age);
    brokers.crash(good, CrashKind::Process);
    brokers.crash(restored, CrashKind::Process);
    // The controllers retain their state, as separate ones would.
    let current = Backup::take(&brokers, restored);
    backup.restore(&mut brokers, restored);
    current.restore_part(&mut brokers, restored, "/__cluster_metadata");
    brokers.boot(restored);
    brokers.boot(lagging);
    brokers.client_of(lagging, async move |mut client| {
        let is_reached = |all: Vec<PartitionDescription>| {
            all[0].leader == Some(restored) && (!has_waited || all[0].in_sync.contains(&lagging))
        };
        while !client.partitions().await.is_ok_and(is_reached) {
            client.back_off().await;
        }
    });
    (brokers, restored, good)
}

#[test]
fn a_snapshot_that_leads_appends_nothing_before_a_late_replica_has_compared_logs() {
    for seed in SEEDS {
        let (mut brokers, _, good) = lead_from_snapshot(seed, Duration::ZERO, false);
        brokers.set_disk_latency(good, Duration::from_millis(5));
        brokers.boot(good);
        assert_eq!(put(&mut brokers, "three"), 2, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn the_successor_of_a_snapshot_hands_over_to_the_longer_log() {
    for seed in SEEDS {
        let (mut brokers, restored, _) = lead_from_snapshot(seed, 3 * SETTLE, true);
        brokers.stop([restored]);
        brokers.boot(restored);
        brokers.simulation.run_for(3 * SETTLE);
        assert_nothing_lost(brokers);
    }
}

#[test]
fn the_records_that_a_fork_replaces_are_saved() {
    // Only after the longer time has the high watermark been checkpointed.
    for (seed, age) in (0..).zip([Duration::ZERO, 3 * SETTLE]) {
        let (mut brokers, _, good) = lead_from_snapshot(seed, age, true);
        assert_eq!(put(&mut brokers, "fork"), 1);
        if age > Duration::ZERO {
            // The replica knows that its record was committed, so the operator must give it up.
            let unclean = &[("unclean.leader.election.enable", "true")];
            assert_eq!(configure(&mut brokers, unclean), Ok(()));
        }
        brokers.start();
        brokers.wait_in_sync();
        brokers.crash(good, CrashKind::Power);
        brokers.start();
        let mut files = Backup::take(&brokers, good).0.into_iter();
        let (name, saved) = files.find(|file| file.0.starts_with("/truncated/")).expect("saved");
        assert!(name.ends_with("01.log") && saved.windows(3).any(|bytes| bytes == b"two"));
        assert_equal_replicas(brokers);
    }
}

/// Moves the log of a stopped broker to a new second directory, and restarts it alone.
fn move_by_hand(brokers: &mut Brokers, node: i32) {
    let rename =
        |(name, bytes): (String, _)| (name.replace("/orders-0", "-second/orders-0"), bytes);
    Backup(Backup::take(brokers, node).0.into_iter().map(rename).collect()).restore(brokers, node);
    brokers.add_directories();
    brokers.boot(node);
    brokers.simulation.run_for(SETTLE);
}

#[test]
fn a_log_that_was_moved_to_a_new_directory_leads_and_no_old_copy_shadows_it() {
    let (mut brokers, last, other) = cluster(0, 1);
    brokers.stop([other]);
    brokers.stop([last]);
    let mut old = Backup::take(&brokers, last);
    move_by_hand(&mut brokers, last);
    put(&mut brokers, "two");
    brokers.stop([last]);
    let current = Backup::take(&brokers, last).0.into_iter();
    old.0
        .extend(current.filter(|(name, _)| name.starts_with("-second") || name.starts_with("/__")));
    old.restore(&mut brokers, last);
    brokers.start();
    brokers.stop([last]);
    assert_nothing_lost(brokers);
}
