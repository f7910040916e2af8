//! The source purges tombstones and markers whether or not its mirror has seen them.

use ringlane_batch::{BatchBuilder, BatchFields, Record, TimestampMs};

use super::*;
use crate::client::{Isolation, TopicSpec};

fn put(brokers: &mut Brokers, key: &str, value: Option<&str>) {
    let mut batch = BatchBuilder::new(Codec::None);
    batch.append(TimestampMs(1), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
    let batch = batch.finish(&BatchFields::default());
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    brokers.client(async move |mut it| insist(&mut it, async |it| it.produce(&spec).await).await);
}

/// The topic is compacted, and both clusters have its key `gone` at offset 0.
fn compacted() -> Pair {
    let mut pair = Pair::with(1, 1, |source| source.set("log.cleaner.backoff.ms=200"));
    pair.copy.set("log.cleaner.backoff.ms=200");
    pair.source(|source| {
        source.client(async |mut client| {
            let settings = [
                ("cleanup.policy", "compact"),
                ("delete.retention.ms", "100"),
                ("min.cleanable.dirty.ratio", "0.01"),
                ("segment.bytes", "1024"),
            ];
            let settings = settings.map(|(key, value)| (key, value.to_owned()));
            client.delete_topic(TOPIC).await.unwrap();
            client.create_topic_with(&TopicSpec::durable(TOPIC, 1), &settings).await.unwrap();
        });
        put(source, "gone", Some("old"));
    });
    pair.mirror();
    pair
}

/// Deletes the key `gone`, and writes another until the tombstone is purged.
fn purge(brokers: &mut Brokers) {
    put(brokers, "gone", None);
    for _ in 0..100 {
        put(brokers, "other", Some(&"x".repeat(600)));
        brokers.simulation.run_for(Duration::from_secs(2));
        let is_purged = brokers.client(async |mut client| {
            let mut is_purged = true;
            let visit = |record: Record<'_>| is_purged &= record.offset.0 > 1;
            client.fetch_each(Isolation::ReadCommitted, (TOPIC, 0), 0, 0, visit).await.unwrap();
            is_purged
        });
        if is_purged {
            return;
        }
    }
    panic!("the tombstone is never purged");
}

/// Stops both clusters for a while. The source does `meanwhile` without its mirror.
fn outage(pair: &mut Pair, minutes: u64, meanwhile: fn(&mut Brokers)) {
    pair.copy.stop([1]);
    pair.source(|source| (meanwhile(source), source.stop([1])));
    pair.copy.simulation.run_for(Duration::from_secs(minutes * 60));
    pair.source(|source| source.start());
    pair.copy.start();
}

#[test]
fn a_mirror_that_may_have_missed_tombstones_stops_until_that_is_accepted() {
    let mut pair = compacted();
    outage(&mut pair, 6, purge);
    pair.reaches(TopicState::Stopped, "delete.retention.ms");
    pair.alter(Change::SkipTrimmed);
    pair.catch_up();
    assert_eq!(pair.first_difference(), Some(0));
}

#[test]
fn a_mirror_that_catches_up_between_short_outages_continues() {
    let mut pair = compacted();
    outage(&mut pair, 3, |_| {});
    pair.catch_up();
    pair.copy.simulation.run_for(Duration::from_secs(3));
    outage(&mut pair, 3, purge);
    pair.catch_up();
}

#[test]
fn a_late_way_back_brings_no_deleted_key_back() {
    let mut pair = compacted();
    pair.promote(false);
    pair.reverse();
    outage(&mut pair, 6, |_| {});
    pair.source(purge);
    pair.mirror_with(|_| {});
    pair.reaches(TopicState::Stopped, "delete.retention.ms");
    pair.copy.client(async |mut client| client.delete_topic(TOPIC).await.unwrap());
    pair.until(|pair| pair.status().topics.iter().any(|it| it.lag == Some(0)));
    assert_eq!(pair.first_difference(), None);
}

#[test]
fn compaction_excuses_nothing_that_the_source_took_after_the_promotion() {
    let mut pair = compacted();
    pair.promote(false);
    pair.source(|source| put(source, "gone", None));
    assert_eq!(pair.first_difference(), Some(1));
}
