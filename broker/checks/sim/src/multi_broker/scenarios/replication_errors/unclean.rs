//! Unclean elections on a compacted topic. They may lose the newest records, but afterwards every
//! replica must serve the same ones, and an interrupted copy must not cost older records.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, Options, Simulation};

use super::{SETTLE, Scene};
use crate::client::admin;
use crate::multi_broker::scenarios::{TOPIC, create, insist};
use crate::multi_broker::{Brokers, operator};

pub(super) const VALUE: Option<&[u8]> = Some(b"value");
/// Replicas that catch up get a batch in about a second.
const THROTTLE: [&str; 2] =
    ["leader.replication.throttled.replicas=*", "leader.replication.throttled.rate=250"];

/// Returns a cluster without records, and its third replica. It has five voters, so that two can be
/// down.
pub(super) fn start(seed: u64, more: &[&str]) -> (Scene, i32) {
    let mut brokers = Brokers::new(Options::seed(seed), 5);
    let settings = [
        "log.segment.bytes=300",
        "log.cleanup.policy=compact",
        "log.cleaner.backoff.ms=100",
        "log.cleaner.min.cleanable.ratio=0.01",
        "min.insync.replicas=1",
        "unclean.leader.election.enable=true",
    ];
    settings.iter().chain(more).for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, 3);
    let replicas = brokers.wait_in_sync().remove(0).replicas;
    let [leader, follower, outdated] = replicas[..] else { panic!("three replicas") };
    (Scene { brokers, leader, follower, end: 0 }, outdated)
}

impl Scene {
    /// Produces until the leader has removed the records before `offset`, and has then stopped
    /// brokers boot without a cleaner.
    fn compact_before(&mut self, offset: i64) {
        while self.read()[0].0 < offset {
            assert!(self.end < 400, "the first records are never compacted");
            self.put();
            self.wait(Duration::from_secs(3));
        }
        self.brokers.set("log.cleaner.backoff.ms=600000");
    }

    /// Boots the follower, and kills it as soon as the sizes of its segments, by base offset, meet
    /// the condition.
    pub(super) fn kill_follower_when(&mut self, is_due: impl Fn(&BTreeMap<i64, usize>) -> bool) {
        self.brokers.boot(self.follower);
        let member = self.brokers.member(self.follower);
        let (host, directory) = (member.host, format!("{}/{TOPIC}-0/", member.data));
        let is_due = |simulation: &Simulation| {
            let segment = |path: String| {
                let base = path.strip_prefix(&directory)?.strip_suffix(".log")?.parse().ok()?;
                Some((base, simulation.read_file(host, &path).ok()?.len()))
            };
            is_due(&simulation.files(host).into_iter().filter_map(segment).collect())
        };
        assert!(self.brokers.simulation.run_until(is_due, SETTLE));
        self.brokers.crash(self.follower, CrashKind::Process);
    }

    /// Starts all brokers. Each of these replicas must then serve the same newest offset of each
    /// key.
    pub(super) fn assert_equal_tables(&mut self, replicas: [i32; 3]) {
        self.brokers.start();
        // The throttle would make a long copy outlast the wait for the ISR.
        self.brokers.client(async |mut client| {
            let settings = [("leader.replication.throttled.replicas", "")];
            let lift = async |client: &mut _| admin::configure(client, TOPIC, &settings).await;
            insist(&mut client, lift).await;
        });
        let tables = replicas.map(|node| {
            operator::lead_everything(&mut self.brokers, node);
            let newest: BTreeMap<_, _> =
                self.records().into_iter().map(|it| (it.key, it)).collect();
            // Each replica purges tombstones at its own time.
            Vec::from_iter(newest.values().filter(|it| !it.is_tombstone).map(|it| it.offset))
        });
        let seed = self.brokers.simulation.seed();
        assert!(tables.iter().all(|table| *table == tables[0]), "seed {seed}: {tables:?}");
    }
}

/// The follower never compacts by itself, but the log that it copied lacks the replaced records.
pub(super) fn unclean_election_truncates_a_compacted_copy(seed: u64) {
    let (mut scene, outdated) = start(seed, &[]);
    for stopped in [scene.follower, outdated] {
        scene.brokers.stop([stopped]);
        scene.put_keys(0, VALUE);
    }
    scene.compact_before(10);
    scene.brokers.boot(scene.follower);
    scene.wait(SETTLE);
    scene.brokers.stop([scene.follower]);
    scene.brokers.crash(scene.leader, CrashKind::Process);
    scene.brokers.boot(outdated);
    scene.wait(SETTLE);
    assert_eq!(scene.read().len(), 10, "the outdated replica leads");
    scene.assert_served(0..10);
}

/// Leaves the follower with some of the offsets 10 to 60, without the records before them and
/// without those that replaced these. Returns the third replica, which has the first `batches`.
fn interrupted_copy(seed: u64, batches: usize) -> (Scene, i32) {
    let (mut scene, outdated) = start(seed, &THROTTLE);
    scene.brokers.stop([scene.follower]);
    (0..batches).for_each(|_| scene.put());
    scene.brokers.stop([outdated]);
    (batches..6).for_each(|_| scene.put());
    scene.put_keys(0, VALUE);
    scene.compact_before(10);
    scene.kill_follower_when(|segments| segments.values().sum::<usize>() > 300);
    scene.brokers.crash(scene.leader, CrashKind::Process);
    (scene, outdated)
}

pub(super) fn unclean_election_interrupts_a_compacted_copy(seed: u64) {
    let (mut scene, outdated) = interrupted_copy(seed, 6);
    scene.brokers.boot(outdated);
    scene.wait(SETTLE);
    assert_eq!(scene.read().len(), 60, "the outdated replica leads");
    scene.assert_served(0..60);
}

pub(super) fn incomplete_copy_is_elected(seed: u64) {
    let (mut scene, outdated) = interrupted_copy(seed, 6);
    scene.brokers.boot(scene.follower);
    scene.wait(SETTLE);
    assert_eq!(scene.read()[0].0, 10, "the incomplete copy leads");
    // In every other run, its own records pass the offset that it was waiting for.
    (0..seed % 2 * 20).for_each(|_| scene.put());
    scene.assert_equal_tables([scene.follower, outdated, scene.leader]);
}

/// The old leader returns with an empty disk, is there at the election, and leads afterwards.
pub(super) fn copy_of_an_incomplete_copy_leads(seed: u64) {
    let (mut scene, outdated) = interrupted_copy(seed, 1);
    scene.brokers.lose_disk(scene.leader);
    [scene.leader, scene.follower].into_iter().for_each(|node| scene.brokers.boot(node));
    // The follower's election comes after its startup, and records its state slowly.
    scene.wait(Duration::from_secs(2));
    scene.brokers.set_disk_latency(scene.follower, Duration::from_millis(50));
    scene.wait(2 * SETTLE);
    scene.brokers.stop([scene.follower]);
    assert_eq!(scene.read()[0].0, 10, "the new copy leads");
    scene.brokers.boot(outdated);
    scene.wait(SETTLE);
    scene.assert_equal_tables([scene.follower, outdated, scene.leader]);
}

/// The follower has missed a purge, and is killed between the two steps that empty its log.
pub(super) fn unclean_election_follows_a_crash_in_a_reset(seed: u64) {
    let (mut scene, outdated) = start(seed, &["log.cleaner.delete.retention.ms=100"]);
    scene.put();
    scene.brokers.stop([scene.follower]);
    scene.brokers.stop([outdated]);
    scene.put_keys(0, None);
    scene.compact_before(20);
    scene.kill_follower_when(|segments| !segments.contains_key(&0));
    scene.brokers.crash(scene.leader, CrashKind::Process);
    [scene.follower, outdated].into_iter().for_each(|node| scene.brokers.boot(node));
    scene.wait(SETTLE);
    scene.assert_served(0..10);
}

/// Replicas die and return at random, also in the middle of a copy, a truncation or a compaction.
fn run_at_random(seed: u64) {
    let mut rng = Rng::new(seed);
    let purge = ["log.cleaner.delete.retention.ms=100"];
    let settings = [&THROTTLE[..], &purge[..rng.below(2) as usize]].concat();
    let (mut scene, third) = start(seed, &settings);
    let replicas = [scene.leader, scene.follower, third];
    scene.put();
    for _ in 0..12 {
        let node = replicas[rng.below(3) as usize];
        let others: Vec<i32> = replicas.into_iter().filter(|other| *other != node).collect();
        let spare = others[rng.below(2) as usize];
        let kind = if rng.one_in(2) { CrashKind::Power } else { CrashKind::Process };
        if !scene.brokers.is_running(node) {
            scene.brokers.boot(node);
        } else {
            scene.brokers.crash_at(node, rng.below(100), kind, Duration::from_secs(2));
            scene.brokers.crash(node, kind);
            // The crash that was planned must not hit the next process.
            let host = scene.brokers.member(node).host;
            scene.brokers.simulation.crash_at(host, u64::MAX / 2, kind);
            if !others.iter().any(|other| scene.brokers.is_running(*other)) {
                scene.brokers.boot(spare);
            }
        }
        for _ in 0..rng.below(5) {
            scene.try_put(rng.below(40) as i64, VALUE.filter(|_| !rng.one_in(5)));
            scene.wait(Duration::from_millis(rng.below(3_000)));
        }
    }
    scene.assert_equal_tables(replicas);
}

#[test]
fn replicas_serve_the_same_table_after_any_unclean_elections() {
    let (first, end) = crate::tests::range(2);
    (first..end).for_each(run_at_random);
}
