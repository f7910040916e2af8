//! A broker starts on an old copy of its data. No other replica is truncated, and it catches up.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{SEEDS, all, assert_equal_replicas, create, leader_and_follower, put};
use crate::several::Brokers;
use crate::several::backups::Backup;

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
    for (seed, min_isr) in SEEDS.zip([1, 2, 1, 2]) {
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
fn a_restored_directory_or_partition_catches_up_while_the_others_run() {
    for (seed, part) in SEEDS.zip(["", "/orders-0/", "", "/orders-0/"]) {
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
