//! A scenario for each error branch of replication. Each must reach its branches, and afterwards
//! every replica must serve the same, complete records.

mod resumed_copy;
mod unclean;

use std::ops::Range;
use std::time::Duration;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};

use super::quorum_commit::log_start_passes_a_lagging_member;
use super::{TOPIC, create, describe_quorum, insist, leader_and_follower};
use crate::client::{Acks, Client, Failure, Isolation, ProduceSpec, admin, validate_position};
use crate::coverage::{Coverage, has_reached};
use crate::multi_broker::backups::Backup;
use crate::multi_broker::{Brokers, network, operator};
use unclean::{
    copy_of_an_incomplete_copy_leads, incomplete_copy_is_elected,
    unclean_election_follows_a_crash_in_a_reset, unclean_election_interrupts_a_compacted_copy,
    unclean_election_truncates_a_compacted_copy,
};

/// Makes a test of each scenario, and one that fails if a branch has no scenario.
macro_rules! scenarios {
    ($($scenario:ident => $causes:expr,)+) => {
        mod reaches {
            $(#[test]
            fn $scenario() {
                super::run(super::$scenario, &$causes);
            })+
        }

        #[test]
        fn every_error_branch_has_a_scenario() {
            let covered = [$(&$causes[..]),+].concat();
            for cause in ringlane::REPLICATION_ERROR_CAUSES {
                assert!(covered.contains(cause), "no scenario reaches {cause}");
            }
        }
    };
}

scenarios! {
    log_start_inside_a_batch => ["logs_disjoint", "overlapping_batch"],
    failover_after_delete_records => ["connection_lost"],
    consumer_is_ahead_of_a_restarted_leader => ["connection_lost"],
    tombstone_is_purged_while_a_follower_is_away => ["missed_purge"],
    unclean_election_truncates_a_compacted_copy => ["logs_diverged"],
    unclean_election_interrupts_a_compacted_copy => ["incomplete_copy"],
    incomplete_copy_is_elected => ["missed_purge"],
    copy_of_an_incomplete_copy_leads => ["missed_purge"],
    unclean_election_follows_a_crash_in_a_reset => ["missed_purge"],
    retention_overtakes_a_follower => ["offset_out_of_range"],
    retention_is_raised_while_the_leader_is_cut_off => ["not_leader"],
    leader_cannot_read => ["read_failed"],
    follower_cannot_append => ["append_failed", "replica_unfit"],
    follower_cannot_move_its_log_start => ["truncate_failed"],
    follower_lags => ["subscription_ended"],
    isolated_leader_appends => ["logs_diverged", "controller_unavailable"],
    leader_learns_of_its_election_last => ["not_leader"],
    reassignment_overtakes_an_isr_change => ["isr_change_rejected"],
    follower_returns_from_a_snapshot => ["follower_lost_records"],
    leader_returns_from_a_snapshot => ["leader_lost_records"],
    log_start_passes_a_lagging_member => ["member_must_leave"],
}

/// Long enough for a broker to be fenced, and for high watermarks to be checkpointed.
const SETTLE: Duration = Duration::from_secs(7);

fn run(scenario: fn(u64), causes: &[&str]) {
    Coverage::install();
    for seed in 0..2 {
        Coverage::take();
        scenario(seed);
        causes.iter().for_each(|cause| assert!(has_reached(cause), "seed {seed}: no {cause}"));
    }
}

struct Record {
    offset: i64,
    key: i64,
    is_tombstone: bool,
}

/// Three brokers and one partition, whose batches have ten records and fill a segment each.
struct Scene {
    brokers: Brokers,
    leader: i32,
    follower: i32,
    /// The offset after the last acknowledged record.
    end: i64,
}

impl Scene {
    /// Starts the cluster and produces the keys 0 to 9.
    fn new(seed: u64, replicas: i16, settings: &[&str]) -> Self {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        brokers.set("log.segment.bytes=300");
        settings.iter().for_each(|setting| brokers.set(setting));
        brokers.start();
        create(&mut brokers, replicas);
        let (leader, follower) = leader_and_follower(&mut brokers);
        let mut scene = Self { brokers, leader, follower, end: 0 };
        scene.put();
        scene
    }

    /// Produces ten new keys.
    fn put(&mut self) {
        self.put_keys(self.end, Some(b"value"));
    }

    fn put_keys(&mut self, first: i64, value: Option<&'static [u8]>) {
        self.end = 10 + self.brokers.client(move |client| produce(client, Acks::All, first, value));
    }

    /// Gives up after a second: the partition may be waiting for a replica that is down.
    fn try_put(&mut self, first: i64, value: Option<&'static [u8]>) {
        self.brokers.client(async move |client| {
            let reactor = client.reactor().clone();
            _ = reactor
                .timeout(Duration::from_secs(1), produce(client, Acks::All, first, value))
                .await;
        });
    }

    /// Produces a batch that only the first leader needs to have.
    fn put_uncommitted(&mut self) {
        self.brokers.client_of(self.leader, |client| produce(client, Acks::One, -10, Some(b"x")));
    }

    fn delete_before(&mut self, offset: i64) {
        self.brokers.client(async move |mut client| {
            let delete =
                async |client: &mut _| admin::delete_records(client, TOPIC, 0, offset).await;
            assert_eq!(insist(&mut client, delete).await, offset);
        });
    }

    fn set_disk(&mut self, node: i32, faults: DiskFaults) {
        let host = self.brokers.member(node).host;
        self.brokers.simulation.set_disk_faults(host, faults);
    }

    fn wait(&mut self, duration: Duration) {
        self.brokers.simulation.run_for(duration);
    }

    /// Repeats `step` until the branch is reached.
    fn until(&mut self, cause: &str, mut step: impl FnMut(&mut Self)) {
        let deadline = self.brokers.simulation.now() + Duration::from_secs(60);
        while !has_reached(cause) {
            assert!(self.brokers.simulation.now() < deadline, "no {cause}");
            step(self);
            self.wait(Duration::from_millis(20));
        }
    }

    /// Kills all brokers, and starts all but the follower after `meanwhile`.
    fn restart_without_follower(&mut self, meanwhile: impl FnOnce(&mut Brokers)) {
        let brokers = &mut self.brokers;
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Process));
        meanwhile(brokers);
        brokers.nodes().filter(|node| *node != self.follower).for_each(|node| brokers.boot(node));
    }

    /// The offsets and keys that the leader serves.
    fn read(&mut self) -> Vec<(i64, i64)> {
        self.records().into_iter().map(|record| (record.offset, record.key)).collect()
    }

    fn records(&mut self) -> Vec<Record> {
        self.brokers.client(async |mut client| insist(&mut client, read).await)
    }

    /// Ends all faults. Every replica must then serve exactly these offsets, each with its own
    /// number as the key.
    fn assert_served(&mut self, offsets: Range<i64>) {
        self.brokers.nodes().for_each(|node| self.set_disk(node, DiskFaults::default()));
        self.brokers.heal();
        self.brokers.start();
        let expected: Vec<_> = offsets.map(|offset| (offset, offset)).collect();
        for node in self.brokers.nodes() {
            operator::lead_everything(&mut self.brokers, node);
            assert_eq!(self.read(), expected, "broker {node}");
        }
    }
}

async fn produce(mut client: Client, acks: Acks, first_key: i64, value: Option<&[u8]>) -> i64 {
    let mut builder = BatchBuilder::new(Codec::None);
    for key in first_key..first_key + 10 {
        builder.append(TimestampMs(1), Some(&key.to_be_bytes()), value, &[]);
    }
    let batch = builder.finish(&BatchFields::default());
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks, batch };
    insist(&mut client, async |client| client.produce(&spec).await).await
}

async fn read(client: &mut Client) -> Result<Vec<Record>, Failure> {
    let end = client.end_offset(TOPIC, 0).await?;
    let (mut records, mut position) = (Vec::new(), client.start_offset(TOPIC, 0).await?);
    while position < end {
        let fetch = client.fetch_each(Isolation::ReadUncommitted, (TOPIC, 0), position, 0, |one| {
            let key = one.key.and_then(|key| key.try_into().ok()).expect("a key of 8 bytes");
            let (offset, key) = (one.offset.0, i64::from_be_bytes(key));
            records.push(Record { offset, key, is_tombstone: one.value.is_none() });
        });
        position = fetch.await?.next_offset;
    }
    Ok(records)
}

fn log_start_inside_a_batch(seed: u64) {
    let mut scene = Scene::new(seed, 3, &[]);
    scene.brokers.stop([scene.follower]);
    (0..3).for_each(|_| scene.put());
    scene.delete_before(15);
    scene.brokers.start();
    scene.wait(Duration::from_millis(200));
    scene.put();
    scene.assert_served(15..50);
}

fn failover_after_delete_records(seed: u64) {
    let mut scene = Scene::new(seed, 3, &[]);
    scene.put();
    scene.delete_before(15);
    scene.brokers.crash(scene.leader, CrashKind::Process);
    assert_eq!(scene.read().first(), Some(&(15, 15)));
    scene.assert_served(15..20);
}

/// The leader's checkpointed high watermark is stale, and stays so below min ISR.
fn consumer_is_ahead_of_a_restarted_leader(seed: u64) {
    let mut scene = Scene::new(seed, 2, &[]);
    scene.put();
    let mut consumer = scene.brokers.client(async |mut client| {
        insist(&mut client, read).await;
        client
    });
    scene.brokers.crash(scene.leader, CrashKind::Process);
    scene.until("connection_lost", |_| {});
    scene.restart_without_follower(|_| {});
    scene.wait(SETTLE);
    scene.brokers.client(async move |_| {
        consumer.back_off().await;
        insist(&mut consumer, async |client| validate_position(client, TOPIC, 0, 20).await).await;
    });
    scene.assert_served(0..20);
}

fn tombstone_is_purged_while_a_follower_is_away(seed: u64) {
    let settings = [
        "log.cleanup.policy=compact",
        "log.cleaner.backoff.ms=100",
        "log.cleaner.delete.retention.ms=100",
        "log.cleaner.min.cleanable.ratio=0.01",
    ];
    let mut scene = Scene::new(seed, 3, &settings);
    scene.brokers.stop([scene.follower]);
    scene.put_keys(0, None);
    // Compaction waits for checkpoints, and purges a tombstone in its second pass.
    while scene.read()[0].0 < 20 {
        assert!(scene.end < 300, "the tombstones are never purged");
        scene.put();
        scene.wait(Duration::from_secs(3));
    }
    scene.assert_served(20..scene.end);
}

fn retention_overtakes_a_follower(seed: u64) {
    let settings = ["log.retention.bytes=1", "log.retention.check.interval.ms=20"];
    let mut scene = Scene::new(seed, 3, &settings);
    scene.brokers.stop([scene.follower]);
    network::set_round_trip(&mut scene.brokers, scene.follower, Duration::from_millis(200));
    scene.brokers.boot(scene.follower);
    let mut booted = scene.brokers.simulation.now();
    scene.until("offset_out_of_range", |scene| {
        scene.put();
        // Retention waits for other brokers at times. A follower that subscribes meanwhile catches
        // up, and is not overtaken until it has been away again.
        let has_had_time = scene.brokers.simulation.now() > booted + Duration::from_secs(5);
        if has_had_time && !has_reached("offset_out_of_range") {
            scene.brokers.stop([scene.follower]);
            scene.brokers.boot(scene.follower);
            booted = scene.brokers.simulation.now();
        }
    });
    scene.wait(Duration::from_secs(1));
    scene.assert_served(scene.end - 10..scene.end);
}

/// The deposed leader's log start would spread once it led again.
fn retention_is_raised_while_the_leader_is_cut_off(seed: u64) {
    let settings = [
        "log.message.timestamp.type=LogAppendTime",
        "log.retention.ms=16000",
        "log.retention.check.interval.ms=500",
    ];
    let mut scene = Scene::new(seed, 3, &settings);
    scene.wait(SETTLE);
    scene.put();
    scene.brokers.isolate(scene.leader);
    scene.wait(SETTLE);
    let forever = [("retention.ms", "-1")];
    let raise = async move |mut client| admin::configure(&mut client, TOPIC, &forever).await;
    scene.brokers.client_of(scene.follower, raise).expect("the others have a quorum");
    scene.wait(SETTLE);
    scene.assert_served(0..20);
}

fn leader_cannot_read(seed: u64) {
    let mut scene = Scene::new(seed, 3, &["ringlane.tail.bytes=0"]);
    scene.brokers.stop([scene.follower]);
    (0..3).for_each(|_| scene.put());
    scene.set_disk(scene.leader, DiskFaults { read_error_one_in: 1, ..DiskFaults::default() });
    scene.brokers.boot(scene.follower);
    scene.until("read_failed", |_| {});
    scene.assert_served(0..40);
}

/// The append after the failed one would succeed, and leave a hole.
fn follower_cannot_append(seed: u64) {
    let mut scene = Scene::new(seed, 3, &[]);
    scene.set_disk(scene.follower, DiskFaults { no_descriptors: true, ..DiskFaults::default() });
    scene.until("append_failed", Scene::put);
    scene.until("replica_unfit", |_| {});
    scene.set_disk(scene.follower, DiskFaults::default());
    scene.put();
    scene.assert_served(0..scene.end);
}

fn follower_cannot_move_its_log_start(seed: u64) {
    let mut scene = Scene::new(seed, 3, &[]);
    scene.put();
    scene.set_disk(scene.follower, DiskFaults { no_descriptors: true, ..DiskFaults::default() });
    // It may time out waiting for the follower.
    _ = scene
        .brokers
        .client(async |mut client| admin::delete_records(&mut client, TOPIC, 0, 15).await);
    scene.assert_served(15..20);
}

fn follower_lags(seed: u64) {
    let mut scene = Scene::new(seed, 3, &["replica.lag.time.max.ms=200"]);
    scene.brokers.set_disk_latency(scene.follower, Duration::from_millis(500));
    scene.until("subscription_ended", Scene::put);
    scene.assert_served(0..scene.end);
}

fn isolated_leader_appends(seed: u64) {
    let mut scene = Scene::new(seed, 3, &["replica.lag.time.max.ms=500"]);
    scene.brokers.isolate(scene.leader);
    scene.put_uncommitted();
    scene.wait(SETTLE);
    scene.put();
    scene.assert_served(0..20);
}

/// The direct path from the active controller to the new leader is slower than the path through a
/// follower. Each pair of brokers is the slow one in turn, whichever controller is active.
fn leader_learns_of_its_election_last(seed: u64) {
    let mut scene = Scene::new(seed, 3, &[]);
    for (a, b) in [(1, 2), (2, 3), (3, 1)] {
        let (a, b) = (scene.brokers.member(a).host, scene.brokers.member(b).host);
        scene.brokers.simulation.set_round_trip(a, b, Duration::from_millis(100));
        scene.put();
        scene.assert_served(0..scene.end);
        scene.brokers.simulation.set_round_trip(a, b, Duration::ZERO);
    }
}

/// The network holds the leader's proposal to shrink the ISR while the partition changes.
fn reassignment_overtakes_an_isr_change(seed: u64) {
    let mut scene = Scene::new(seed, 3, &["replica.lag.time.max.ms=200"]);
    let active = scene.brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    let leader = active % 3 + 1;
    operator::lead_everything(&mut scene.brokers, leader);
    scene.brokers.isolate(leader);
    scene.brokers.client_of(leader, |client| produce(client, Acks::One, 10, Some(b"value")));
    scene.wait(Duration::from_millis(600));
    let assignments = [(TOPIC, 0, Some(vec![active, leader]))];
    let reassign = async move |mut client| admin::reassign(&mut client, &assignments).await;
    scene.brokers.client_of(active, reassign).expect("the quorum has a majority");
    scene.brokers.heal();
    scene.until("isr_change_rejected", |_| {});
    scene.wait(Duration::from_secs(1));
    scene.assert_served(0..20);
}

/// A snapshot looks like a crash, so the follower stays in the ELR.
fn follower_returns_from_a_snapshot(seed: u64) {
    let mut scene = Scene::new(seed, 2, &[]);
    scene.wait(SETTLE);
    let snapshot = Backup::take(&scene.brokers, scene.follower);
    scene.put();
    scene.brokers.crash(scene.follower, CrashKind::Process);
    snapshot.restore(&mut scene.brokers, scene.follower);
    scene.assert_served(0..20);
}

fn leader_returns_from_a_snapshot(seed: u64) {
    let mut scene = Scene::new(seed, 2, &[]);
    scene.wait(SETTLE);
    let (leader, snapshot) = (scene.leader, Backup::take(&scene.brokers, scene.leader));
    scene.put();
    scene.wait(SETTLE);
    scene.restart_without_follower(|brokers| snapshot.restore(brokers, leader));
    scene.put_uncommitted();
    scene.assert_served(0..20);
}
