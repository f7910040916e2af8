//! Replicas are moved off a broker and back. Nothing of the old replica may count for the new one,
//! whichever core or log directory that is on.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, describe_quorum, insist, put};
use crate::client::{TopicSpec, admin};
use crate::member::SECOND;
use crate::multi_broker::backups::Backup;
use crate::multi_broker::{Brokers, SYNC_MAX, operator};

fn reassign(brokers: &mut Brokers, partition: i32, replicas: &[i32]) {
    reassign_through(brokers, 1, partition, replicas);
}

fn reassign_through(brokers: &mut Brokers, through: i32, partition: i32, replicas: &[i32]) {
    let assignments = [(TOPIC, partition, Some(replicas.to_vec()))];
    brokers.client_of(through, async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &assignments).await).await;
    });
}

fn create_two_partitions(brokers: &mut Brokers) {
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(TOPIC, 2) };
    let created = brokers.client(async move |mut client| client.create_topic(&topic).await);
    created.expect("all brokers serve");
}

#[test]
fn a_replica_that_returns_on_another_core_leaves_the_old_one() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create_two_partitions(&mut brokers);
        put(&mut brokers, "one");
        operator::lead_everything(&mut brokers, 1);
        // Broker 3 learns of all four changes at once. The reverse order swaps the cores.
        brokers.isolate(3);
        (0..2).for_each(|partition| reassign(&mut brokers, partition, &[1, 2]));
        (0..2).rev().for_each(|partition| reassign(&mut brokers, partition, &[1, 2, 3]));
        put(&mut brokers, "two");
        brokers.heal();
        brokers.simulation.run_for(Duration::from_secs(1));
        operator::lead_everything(&mut brokers, 3);
        put(&mut brokers, "three");
        assert_eq!(all(&mut brokers), ["one", "two", "three"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

/// If the old replica completed the reassignment, its broker would then delete the only copy.
#[test]
fn a_follower_that_has_not_seen_its_removal_does_not_rejoin() {
    for seed in SEEDS {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        brokers.set("broker.session.timeout.ms=60000");
        brokers.start();
        create_two_partitions(&mut brokers);
        put(&mut brokers, "one");
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        let (leader, late) = (active % 3 + 1, (active + 1) % 3 + 1);
        operator::lead_everything(&mut brokers, leader);
        brokers.cut(active, late);
        (0..2).for_each(|index| reassign_through(&mut brokers, leader, index, &[leader]));
        (0..2).rev().for_each(|index| reassign_through(&mut brokers, leader, index, &[late]));
        brokers.simulation.run_for(Duration::from_secs(1));
        brokers.heal();
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers), ["one"], "seed {seed}");
    }
}

/// Returns a cluster with one record, which broker 3 has in its first directory's journal.
fn with_two_directories(seed: u64) -> (Brokers, [String; 2]) {
    let mut brokers = Brokers::new(Options::seed(seed), 3);
    let directories = brokers.add_directories();
    brokers.start();
    create(&mut brokers, 3);
    put(&mut brokers, "one");
    operator::lead_everything(&mut brokers, 1);
    wait_for_log(&mut brokers, &directories[0], true);
    (brokers, directories)
}

fn wait_for_log(brokers: &mut Brokers, directory: &str, exists: bool) {
    let (host, path) =
        (brokers.member(3).host, format!("{directory}/{TOPIC}-0/partition.metadata"));
    let simulation = &mut brokers.simulation;
    assert!(simulation.run_until(|world| world.read_file(host, &path).is_ok() == exists, SYNC_MAX));
}

#[test]
fn the_journal_of_a_deleted_replica_does_not_keep_the_next_one_offline() {
    for seed in SEEDS {
        let (mut brokers, [first, second]) = with_two_directories(seed);
        reassign(&mut brokers, 0, &[1, 2]);
        wait_for_log(&mut brokers, &first, false);
        let target = second.clone();
        // The broker returns an error for a replica that it lacks, but remembers the directory.
        _ = brokers.client_of(3, async move |mut client| client.move_log(TOPIC, 0, &target).await);
        brokers.set_disk_latency(3, Duration::from_millis(20));
        reassign(&mut brokers, 0, &[1, 2, 3]);
        wait_for_log(&mut brokers, &second, true);
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Process));
        brokers.start();
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_follower_that_was_moved_away_from_its_journal_catches_up() {
    for seed in SEEDS {
        let (mut brokers, _) = with_two_directories(seed);
        brokers.crash(3, CrashKind::Power);
        brokers.wait_without(3);
        let log = format!("/{TOPIC}-0/");
        let files = Backup::take(&brokers, 3).0.into_iter();
        let moved =
            files.map(|(name, bytes)| (name.replace(&log, &[SECOND, &log].concat()), bytes));
        Backup(moved.collect()).restore(&mut brokers, 3);
        brokers.start();
        assert_equal_replicas(brokers);
    }
}

/// Otherwise two directories have the log, and after a power cut either may be current.
#[test]
fn a_replica_returns_to_the_directory_where_its_files_could_not_be_deleted() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    let [_, second] = brokers.add_directories();
    brokers.start();
    create(&mut brokers, 3);
    reassign(&mut brokers, 0, &[1, 2]);
    brokers.wait_in_sync();
    let host = brokers.member(3).host;
    let healthy = brokers.simulation.disk_faults(host);
    // The replica is asked for in the second directory, but the first is the emptiest.
    let other = TopicSpec { replicas: 3, ..TopicSpec::durable("other", 1) };
    brokers.client(async move |mut it| it.create_topic(&other).await).expect("all brokers serve");
    let to = second.clone();
    _ = brokers.client_of(3, async move |mut it| it.move_log(TOPIC, 0, &to).await);
    brokers.client_of(3, async move |mut it| it.move_log("other", 0, &second).await).unwrap();
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers.simulation.set_disk_faults(host, DiskFaults { no_descriptors: true, ..healthy });
    for replicas in [&[1, 2, 3][..], &[1, 2]] {
        reassign(&mut brokers, 0, replicas);
        brokers.simulation.run_for(Duration::from_secs(1));
    }
    brokers.simulation.set_disk_faults(host, healthy);
    reassign(&mut brokers, 0, &[1, 2, 3]);
    brokers.wait_in_sync();
    let files = Backup::take(&brokers, 3).0.into_keys();
    let is_log = |name: &String| name.ends_with(&format!("{TOPIC}-0/partition.metadata"));
    assert_eq!(
        Vec::from_iter(files.filter(is_log)),
        [format!("{SECOND}/{TOPIC}-0/partition.metadata")]
    );
}

/// Its broker may keep the faulty log until the replica is back. The gaps vary how many of the
/// steps between the removal and the return run.
#[test]
fn a_faulty_replica_that_is_removed_and_returns_follows_again() {
    for (seed, gap_ms) in [0, 5, 50, 300].into_iter().enumerate() {
        let mut brokers = Brokers::serving(seed as u64);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        operator::lead_everything(&mut brokers, 1);
        let host = brokers.member(3).host;
        let healthy = brokers.simulation.disk_faults(host);
        brokers.simulation.set_disk_faults(host, DiskFaults { no_descriptors: true, ..healthy });
        super::bad_disk::put_large(&mut brokers, 4);
        brokers.simulation.run_for(Duration::from_secs(2));
        brokers.simulation.set_disk_faults(host, healthy);
        // Creating other logs on a slow disk keeps the broker from deleting this one.
        brokers.set_disk_latency(3, Duration::from_millis(200));
        let other = TopicSpec { replicas: 3, ..TopicSpec::durable("other", 4) };
        let created =
            brokers.client_of(1, async move |mut client| client.create_topic(&other).await);
        created.expect("all brokers serve");
        reassign(&mut brokers, 0, &[1, 2]);
        brokers.simulation.run_for(Duration::from_millis(gap_ms));
        reassign(&mut brokers, 0, &[1, 2, 3]);
        brokers.set_disk_latency(3, Duration::from_millis(1));
        assert_equal_replicas(brokers);
    }
}
