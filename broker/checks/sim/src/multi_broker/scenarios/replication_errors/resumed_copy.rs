//! The copy of a compacted log goes on after clean elections and restarts, unless that would bring
//! a deleted key back.

use std::time::Duration;

use ringlane_batch::{BatchBuilder, Codec, TimestampMs};
use ringlane_reactor::sim::CrashKind;

use super::unclean::{VALUE, start};
use super::{SETTLE, Scene};
use crate::client::{Client, Dialect, TransactionalProducer};
use crate::coverage::{Coverage, has_reached};
use crate::multi_broker::scenarios::{TOPIC, insist};

static LARGE: [u8; 5000] = [b'v'; 5000];

/// What compaction has done to the first keys before the copy begins.
#[derive(Clone, Copy)]
enum History {
    Replaced,
    Purged,
    /// The same, in a log of transactions.
    Transactional,
}

impl Scene {
    /// Deletes ten keys, and produces others until their tombstones are purged.
    fn purge(&mut self, first_key: i64) {
        self.put_keys(first_key, None);
        while self.records().iter().any(|record| record.is_tombstone) {
            assert!(self.end < 900, "the tombstones are never purged");
            self.put_keys(self.end, Some(&LARGE));
            self.wait(Duration::from_secs(3));
        }
    }

    fn has_started_over() -> bool {
        ["incomplete_copy", "missed_purge", "logs_disjoint"].into_iter().any(has_reached)
    }
}

/// Commits the keys 0 to 499, in transactions that each take several reads of a follower.
async fn transact(mut client: Client) -> i64 {
    let begin = async |client: &mut _| TransactionalProducer::begin(client, "id", 60_000).await;
    let identity = insist(&mut client, begin).await;
    let mut producer = TransactionalProducer::new(client, "id", Dialect::New, identity);
    for first_key in (0..500_i64).step_by(10) {
        let mut builder = BatchBuilder::new(Codec::None);
        for key in first_key..first_key + 10 {
            builder.append(TimestampMs(1), Some(&key.to_be_bytes()), Some(&LARGE), &[]);
        }
        let batch = [builder.finish(&producer.next_fields(TOPIC, 0, 10))];
        while !matches!(producer.produce(TOPIC, 0, &batch).await.as_deref(), Ok([Ok(_)])) {}
        if first_key % 70 == 60 || first_key == 490 {
            producer.end(true).await.expect("no faults");
        }
    }
    510
}

/// Leaves the follower down, with the first batches of a long log. The keys 0 to 9 were replaced or
/// deleted near its end. Returns the third replica.
fn interrupted_copy(seed: u64, history: History) -> (Scene, i32) {
    Coverage::install();
    let settings = [
        "leader.replication.throttled.replicas=*",
        "leader.replication.throttled.rate=60000",
        "log.segment.bytes=60000",
        "log.cleaner.delete.retention.ms=100",
    ];
    let (mut scene, third) = start(seed, &settings);
    scene.brokers.stop([scene.follower]);
    match history {
        History::Transactional => scene.end = scene.brokers.client(transact),
        _ => (0..50).for_each(|_| scene.put_keys(scene.end, Some(&LARGE))),
    }
    match history {
        History::Replaced => scene.put_keys(0, VALUE),
        _ => scene.purge(0),
    }
    while scene.read()[0].0 < 10 {
        scene.put_keys(scene.end, Some(&LARGE));
        scene.wait(Duration::from_secs(3));
    }
    // The throttle has counted the bytes for the third replica.
    scene.wait(Duration::from_secs(45));
    scene.kill_follower_when(|segments| segments.values().sum::<usize>() > 400_000);
    Coverage::take();
    (scene, third)
}

#[test]
fn a_compacted_copy_survives_elections_and_restarts() {
    for (seed, history) in (0..).zip([History::Replaced, History::Purged, History::Transactional]) {
        let (mut scene, third) = interrupted_copy(seed, history);
        let (leader, follower) = (scene.leader, scene.follower);
        scene.brokers.boot(follower);
        for restarted in [leader, follower, third] {
            scene.wait(Duration::from_secs(2));
            match restarted == follower {
                true => scene.brokers.crash(follower, CrashKind::Power),
                false => scene.brokers.stop([restarted]),
            }
            scene.brokers.boot(restarted);
            scene.wait(Duration::from_secs(2));
            scene.put();
        }
        let partitions = scene.brokers.client(async |mut client| client.partitions().await);
        let in_sync = partitions.expect("a response").remove(0).in_sync;
        assert!(!in_sync.contains(&follower), "the copy outlasts the elections");
        scene.assert_equal_tables([follower, leader, third]);
        assert!(!Scene::has_started_over(), "seed {seed}");
    }
}

#[test]
fn a_copy_starts_over_if_the_tombstone_of_a_copied_key_was_purged() {
    for (seed, history) in (0..).zip([History::Replaced, History::Purged, History::Transactional]) {
        let (mut scene, third) = interrupted_copy(seed, history);
        scene.wait(SETTLE);
        scene.purge(10);
        scene.brokers.boot(scene.follower);
        scene.wait(SETTLE);
        scene.assert_equal_tables([scene.leader, third, scene.follower]);
        assert!(scene.read().iter().all(|(_, key)| !(10..20).contains(key)), "seed {seed}");
        assert!(Scene::has_started_over(), "seed {seed}");
    }
}
