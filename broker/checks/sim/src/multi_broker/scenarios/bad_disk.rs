//! A full, failing, damaged or replaced disk costs one replica, which returns by itself.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_wire::messages::MetadataRequest;
use ringlane_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, leader_and_follower, put, put_once};
use crate::client::{Acks, ProduceSpec, TopicSpec, batch_of, decode};
use crate::multi_broker::Brokers;
use crate::multi_broker::backups::Backup;

const FAILOVER_MAX: Duration = Duration::from_secs(2);
const A_WHILE: Duration = Duration::from_secs(8);
const FIRST_SEGMENT: &str = "/orders-0/00000000000000000000.log";

/// Produces records of which two fill a segment.
pub(super) fn put_large(brokers: &mut Brokers, count: usize) {
    for _ in 0..count {
        brokers.client(async |mut client| put_once(&mut client, &"x".repeat(3000)).await);
    }
}

/// Returns the ISR and the offline replicas, as `node` reports them.
fn state(brokers: &mut Brokers, node: i32) -> (Vec<i32>, Vec<i32>) {
    brokers.client_of(node, async |mut client| {
        let request = MetadataRequest { topics: None, ..Default::default() };
        let frame = client.ask(&request).await.expect("a good network");
        let state = decode::<MetadataRequest<'_>>(&frame).topics.remove(0).partitions.remove(0);
        (state.isr_nodes, state.offline_replicas)
    })
}

/// Returns a cluster with six records in three segments, and a leader and a follower.
fn cluster(seed: u64, replicas: i16) -> (Brokers, i32, i32) {
    let mut brokers = Brokers::serving(seed);
    create(&mut brokers, replicas);
    put_large(&mut brokers, 6);
    let (leader, follower) = leader_and_follower(&mut brokers);
    (brokers, leader, follower)
}

fn damage(brokers: &mut Brokers, node: i32, change: impl FnOnce(&mut Vec<u8>)) {
    let mut files = Backup::take(brokers, node);
    change(files.0.get_mut(FIRST_SEGMENT).expect("it has a replica"));
    files.restore(brokers, node);
}

#[test]
fn a_replica_that_cannot_append_leaves_the_isr_until_it_can() {
    for seed in 0..4 {
        let (mut brokers, leader, follower) = cluster(seed, 3);
        let (bad, good) = if seed % 2 == 0 { (leader, follower) } else { (follower, leader) };
        brokers.simulation.run_for(A_WHILE);
        let host = brokers.member(bad).host;
        let healthy = brokers.simulation.disk_faults(host);
        let faults = if seed % 4 < 2 {
            DiskFaults { capacity_bytes: brokers.simulation.disk_bytes(host), ..healthy }
        } else {
            DiskFaults { no_descriptors: true, ..healthy }
        };
        brokers.simulation.set_disk_faults(host, faults);
        let began = brokers.simulation.now();
        put_large(&mut brokers, 4);
        assert!(brokers.simulation.now() - began < FAILOVER_MAX, "seed {seed}");
        brokers.simulation.run_for(A_WHILE);
        let (isr, offline) = state(&mut brokers, good);
        assert!(!isr.contains(&bad) && offline == [bad], "seed {seed}: {isr:?}, {offline:?}");
        brokers.simulation.set_disk_faults(host, healthy);
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers).len(), 10, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn replicas_that_are_damaged_in_different_places_repair_each_other() {
    for seed in SEEDS {
        let (mut brokers, leader, follower) = cluster(seed, 2);
        brokers.stop(brokers.nodes());
        damage(&mut brokers, leader, |segment| segment[100] ^= 1);
        if seed % 2 == 0 {
            damage(&mut brokers, follower, |segment| segment[4000] ^= 1);
        } else {
            damage(&mut brokers, follower, |segment| segment.truncate(4000));
        }
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(all(&mut brokers).len(), 6, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn damage_that_shows_while_a_response_is_sent_is_not_served_and_is_repaired() {
    for seed in 0..2 {
        let (mut brokers, ..) = cluster(seed, 2);
        brokers.stop(brokers.nodes());
        brokers.set("ringlane.fetch.stream.min.bytes=1");
        // The simulated page cache would have the damage, too.
        brokers.set("ringlane.fetch.zero.copy.min.bytes=-1");
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        let (leader, _) = leader_and_follower(&mut brokers);
        let member = brokers.member(leader);
        let (host, path) = (member.host, format!("{}{FIRST_SEGMENT}", member.data));
        brokers.simulation.corrupt(host, path, 4000).expect("it has a replica");
        brokers.client_of(leader, async |mut client| {
            let failure = client.fetch(TOPIC, 0, 1, 0).await.expect_err("it is damaged");
            assert_eq!(failure.code(), None, "the connection closes");
            let failure = client.fetch(TOPIC, 0, 1, 0).await.expect_err("it is damaged");
            assert!(failure.code().is_some(), "{failure:?}");
        });
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(all(&mut brokers).len(), 6, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_missing_segment_is_replicated_again() {
    for base in [0, 2, 4] {
        let (mut brokers, leader, _) = cluster(base, 3);
        brokers.stop([leader]);
        Backup([].into()).restore_part(&mut brokers, leader, &format!("/{TOPIC}-0/{base:020}."));
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        let files = Backup::take(&brokers, leader).0;
        assert!(files.contains_key(&format!("/{TOPIC}-0/{base:020}.log")), "segment {base}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_repair_resumes_its_check_of_a_leader_that_has_restarted() {
    let (mut brokers, leader, follower) = cluster(0, 2);
    // A fetch returns one segment, so the check takes 100 round trips.
    put_large(&mut brokers, 194);
    brokers.stop([follower]);
    // Its batch cache would serve the whole log in one fetch.
    brokers.stop([leader]);
    let lost = format!("/{TOPIC}-0/{:020}.", 198);
    Backup([].into()).restore_part(&mut brokers, follower, &lost);
    let hosts = [leader, follower].map(|node| brokers.member(node).host);
    brokers.simulation.set_round_trip(hosts[0], hosts[1], Duration::from_millis(600));
    let is_replaced = |brokers: &Brokers| {
        let files = Backup::take(brokers, follower).0;
        files.get(&format!("{lost}log")).is_some_and(|bytes| !bytes.is_empty())
    };
    // The leader never runs for the 60 s that a whole check takes.
    let uptime = Duration::from_secs(50);
    brokers.start();
    brokers.simulation.run_for(uptime);
    assert!(!is_replaced(&brokers), "the check has not ended");
    brokers.crash(leader, CrashKind::Process);
    brokers.start();
    brokers.simulation.run_for(uptime);
    assert!(is_replaced(&brokers), "the check began again");
    assert_equal_replicas(brokers);
}

#[test]
fn damage_that_no_replica_can_repair_stops_no_producer() {
    for seed in SEEDS {
        let (mut brokers, ..) = cluster(seed, 3);
        brokers.stop(brokers.nodes());
        brokers.nodes().for_each(|node| damage(&mut brokers, node, |segment| segment[100] ^= 1));
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(put(&mut brokers, "more"), 6, "seed {seed}");
        brokers.wait_in_sync();
    }
}

#[test]
fn a_log_that_failed_with_an_io_error_is_replicated_again() {
    for seed in SEEDS {
        let (mut brokers, leader, _) = cluster(seed, 3);
        let (host, data) = (brokers.member(leader).host, brokers.member(leader).data.clone());
        put_large(&mut brokers, 1);
        let active = format!("{data}/{TOPIC}-0/{:020}.log", 6);
        brokers.simulation.seal(host, active).expect("it is there");
        put_large(&mut brokers, 3);
        brokers.simulation.repair_directories(host);
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(all(&mut brokers).len(), 10, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_replaced_disk_is_filled_again_and_unreplicated_logs_wait_for_the_operator() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.add_directories();
    brokers.start();
    for (name, replicas) in [(TOPIC, 3), ("single", 1)] {
        let topic = TopicSpec { replicas, ..TopicSpec::durable(name, 6) };
        brokers.client(async move |mut client| client.create_topic(&topic).await).expect("new");
    }
    put(&mut brokers, "one");
    brokers.simulation.run_for(FAILOVER_MAX);
    brokers.stop([1]);
    let logs = |brokers: &Brokers, topic: &str| {
        let names = Backup::take(brokers, 1).0.into_keys();
        names.filter(|name| name.contains(topic) && name.ends_with(".metadata")).count()
    };
    Backup([].into()).restore_part(&mut brokers, 1, "-second/");
    // Which logs share a directory depends on the leaders that the seed has drawn.
    assert!((1..6).contains(&logs(&brokers, TOPIC)) && logs(&brokers, "single") == 1);
    brokers.start();
    brokers.wait_in_sync();
    assert_eq!((logs(&brokers, TOPIC), logs(&brokers, "single")), (6, 1));
    brokers.stop([1]);
    let acceptance = "/accept-directory-loss";
    Backup([(acceptance.into(), Vec::new())].into()).restore_part(&mut brokers, 1, acceptance);
    brokers.start();
    assert_eq!(logs(&brokers, "single"), 2);
    assert!(!Backup::take(&brokers, 1).0.contains_key(acceptance));
    assert_equal_replicas(brokers);
}

fn reassign(brokers: &mut Brokers, replicas: [i32; 2]) {
    let partitions =
        vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas.into()) }];
    let topics = vec![ReassignableTopic { name: TOPIC, partitions }];
    let plan = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let moved = brokers.client_of(replicas[0], async move |mut client| client.ask(&plan).await);
    moved.expect("a valid plan");
    brokers.simulation.run_for(A_WHILE);
}

#[test]
fn a_replica_that_was_reassigned_while_its_broker_was_down_is_deleted() {
    let (mut brokers, leader, follower) = cluster(0, 2);
    brokers.stop([follower]);
    reassign(&mut brokers, [leader, 6 - leader - follower]);
    brokers.set("log.segment.delete.delay.ms=0");
    brokers.start();
    brokers.simulation.run_for(FAILOVER_MAX);
    assert!(!Backup::take(&brokers, follower).0.keys().any(|name| name.contains(TOPIC)));
    reassign(&mut brokers, [leader, follower]);
    assert_equal_replicas(brokers);
}

#[test]
fn a_replica_that_restored_metadata_does_not_know_is_set_aside() {
    let (mut brokers, leader, follower) = cluster(0, 2);
    let added = 6 - leader - follower;
    let backups: Vec<_> = brokers.nodes().map(|node| Backup::take(&brokers, node)).collect();
    reassign(&mut brokers, [leader, added]);
    for (node, backup) in brokers.nodes().zip(backups) {
        brokers.crash(node, CrashKind::Process);
        backup.restore_part(&mut brokers, node, "/__cluster_metadata");
    }
    brokers.boot(leader);
    brokers.boot(follower);
    brokers.simulation.run_for(A_WHILE);
    brokers.start();
    let mut names = Backup::take(&brokers, added).0.into_keys();
    assert!(names.any(|name| name.contains("-stray/") && name.ends_with(".log")));
}

#[test]
fn a_leader_without_its_first_segment_deletes_it_on_no_follower() {
    for min_isr in [1, 2] {
        let mut brokers = Brokers::new(Options::seed(min_isr), 3);
        brokers.set(&format!("min.insync.replicas={min_isr}"));
        brokers.start();
        create(&mut brokers, 2);
        put_large(&mut brokers, 6);
        let (leader, follower) = leader_and_follower(&mut brokers);
        brokers.stop([follower]);
        brokers.stop([leader]);
        Backup([].into()).restore_part(&mut brokers, leader, FIRST_SEGMENT);
        brokers.boot(leader);
        brokers.simulation.run_for(A_WHILE);
        // The loss must still be known after another restart.
        brokers.crash(leader, CrashKind::Process);
        brokers.boot(leader);
        brokers.simulation.run_for(A_WHILE);
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        assert!(Backup::take(&brokers, follower).0.contains_key(FIRST_SEGMENT));
        if min_isr == 1 {
            brokers.crash(leader, CrashKind::Process);
            let file = "/accept-segment-loss";
            Backup([(file.into(), Vec::new())].into()).restore_part(&mut brokers, leader, file);
            brokers.start();
            assert!(!Backup::take(&brokers, leader).0.contains_key(file));
            brokers.stop([leader]);
            brokers.start();
        }
        assert_eq!(put(&mut brokers, "more"), 6);
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_replica_is_repaired_while_the_high_watermark_waits_for_it() {
    for knows_high_watermark in [true, false] {
        let (mut brokers, leader, follower) = cluster(0, 2);
        brokers.stop([follower]);
        let batch = batch_of(&[b"uncommitted".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::One, batch };
        let sent = brokers.client_of(leader, async move |mut client| client.produce(&spec).await);
        sent.expect("it leads");
        brokers.stop([leader]);
        if !knows_high_watermark {
            Backup([].into()).restore_part(&mut brokers, leader, "/replication-offset");
        }
        brokers.boot(leader);
        brokers.simulation.run_for(A_WHILE);
        Backup([].into()).restore_part(&mut brokers, follower, &format!("/{TOPIC}-0/{:020}.", 4));
        brokers.start();
        assert_eq!(put(&mut brokers, "more"), 7);
        let mut names = Backup::take(&brokers, follower).0.into_keys();
        assert_eq!(names.any(|name| name.starts_with("/truncated/")), !knows_high_watermark);
        assert_equal_replicas(brokers);
    }
}

#[test]
fn new_replicas_avoid_an_offline_disk_and_outlive_its_return() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.add_directories();
    brokers.start();
    brokers.simulation.run_for(FAILOVER_MAX);
    brokers.stop([1]);
    brokers.simulation.run_for(A_WHILE);
    let (healthy, identity) = (Backup::take(&brokers, 1), "-second/meta.properties");
    // A directory in the place of this file takes the disk offline.
    let unreadable = Backup([(format!("{identity}/file"), Vec::new())].into());
    unreadable.restore_part(&mut brokers, 1, identity);
    create(&mut brokers, 3);
    put(&mut brokers, "one");
    brokers.start();
    brokers.wait_in_sync();
    brokers.stop([1]);
    healthy.restore_part(&mut brokers, 1, identity);
    brokers.start();
    assert_equal_replicas(brokers);
}

#[test]
fn a_replica_is_created_over_the_remains_of_a_failed_creation() {
    let (mut brokers, leader, follower) = cluster(0, 2);
    let added = 6 - leader - follower;
    let (host, data) = (brokers.member(added).host, brokers.member(added).data.clone());
    brokers.simulation.create_dir(host, format!("{data}/{TOPIC}-0")).expect("a good disk");
    reassign(&mut brokers, [leader, added]);
    assert_equal_replicas(brokers);
}
