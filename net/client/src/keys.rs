//! Finds the partition of a key in a topic that other clients write. Clients hash keys differently,
//! and a tombstone or an update in another partition does not replace the key's records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use ringlane_acl::Operation;
use ringlane_batch::BatchView;
use ringlane_reactor::LocalFuture;
use ringlane_wire::messages::MetadataRequest;
use ringlane_wire::messages::metadata::MetadataRequestTopic;
use serde::Deserialize;

use crate::client::Client;
use crate::consumer::{ConsumerConfig, fetch_once};
use crate::error::Error;
use crate::metadata::TopicInfo;
use crate::offsets::Position;
use crate::producer::murmur2;
use crate::route::{Target, call_once};

/// A sample has the last offsets of some partitions, as far as one small fetch of each holds them.
const SAMPLED_PARTITIONS_MAX: usize = 16;
const SAMPLED_OFFSETS_MAX: i64 = 200;
const SAMPLED_BYTES_MAX: usize = 128 << 10;
const DECOMPRESSED_BYTES_MAX: usize = 8 << 20;
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(3);

/// How a client hashes a key to its partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Partitioner {
    /// The default of Java's producer, and of this client.
    Murmur2,
    /// The default of librdkafka, which calls it `consistent_random`.
    Crc32,
    /// The default of Sarama.
    Fnv1a,
}

impl Partitioner {
    /// Returns the partition of `key` among `count`.
    ///
    /// # Panics
    /// If `count` is 0.
    pub fn partition(self, key: &[u8], count: usize) -> i32 {
        let hash = match self {
            Self::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Self::Crc32 => crc32fast::hash(key),
            Self::Fnv1a => {
                let step =
                    |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
                key.iter().fold(0x811c_9dc5, step).cast_signed().unsigned_abs()
            }
        };
        (hash as usize % count) as i32
    }

    /// Returns the name of its hash.
    pub fn name(self) -> &'static str {
        match self {
            Self::Murmur2 => "murmur2",
            Self::Crc32 => "crc32",
            Self::Fnv1a => "fnv1a",
        }
    }
}

/// Where the keys of a topic's recent records lie.
#[derive(Clone, Debug)]
pub struct KeySample {
    partition_count: usize,
    /// The partitions in which each key has a value. Tombstones may be misplaced, and do not count.
    keys: BTreeMap<Vec<u8>, BTreeSet<i32>>,
    partitioner: Option<Partitioner>,
}

impl KeySample {
    /// Reads a bounded sample. It lacks what the caller may not read, or does not get in time.
    #[inline(never)]
    pub fn take<'a>(client: &'a Client, topic: &'a TopicInfo) -> LocalFuture<'a, Self> {
        Box::pin(async move {
            let (count, mut keys) = (topic.partitions.len(), BTreeMap::new());
            if count > 1 {
                _ = client.reactor().timeout(SAMPLE_TIMEOUT, read(client, topic, &mut keys)).await;
            }
            Self::new(count, keys)
        })
    }

    fn new(partition_count: usize, keys: BTreeMap<Vec<u8>, BTreeSet<i32>>) -> Self {
        let fits = |partitioner: Partitioner| {
            let keys = keys.iter();
            keys.filter(|(key, at)| at.contains(&partitioner.partition(key, partition_count)))
                .count()
        };
        // Of several that fit equally well, the last is taken.
        let all = [Partitioner::Fnv1a, Partitioner::Crc32, Partitioner::Murmur2];
        let best = all.into_iter().max_by_key(|partitioner| fits(*partitioner));
        let partitioner = best.filter(|best| keys.is_empty() || 4 * fits(*best) > 3 * keys.len());
        Self { partition_count, keys, partitioner }
    }

    /// Returns the partitioner that explains most of the keys, if one does. For an empty sample
    /// that is Java's.
    pub fn partitioner(&self) -> Option<Partitioner> {
        self.partitioner
    }

    /// Returns whether it has no key.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the partition in which `key` was seen, or else the one that its producers choose.
    pub fn partition(&self, key: &[u8]) -> i32 {
        self.partition_among(key, self.partition_count)
    }

    /// Like [`Self::partition`], if the topic has `count` partitions by now. With another count
    /// than the sample's, its producers have moved their keys.
    pub fn partition_among(&self, key: &[u8], count: usize) -> i32 {
        let hashed = self.partitioner.unwrap_or(Partitioner::Murmur2).partition(key, count);
        let seen = self.keys.get(key).filter(|_| count == self.partition_count);
        let seen = seen.filter(|seen| !seen.contains(&hashed));
        seen.and_then(BTreeSet::first).copied().unwrap_or(hashed)
    }

    /// Says why `partition` may be the wrong one for `key`, as a clause.
    pub fn doubt(&self, key: &[u8], partition: i32) -> Option<String> {
        if let Some(seen) = self.keys.get(key) {
            let other = seen.iter().find(|other| **other != partition)?;
            return Some(format!("the key has records in partition {other}"));
        }
        match self.partitioner {
            _ if self.keys.is_empty() => None,
            None => Some("no known partitioner fits the topic's recent keys".to_owned()),
            Some(partitioner) => {
                let (name, hashed) = (partitioner.name(), self.partition(key));
                let doubt = format!(
                    "the topic's keys are hashed with {name}, this one to partition {hashed}"
                );
                (hashed != partition).then_some(doubt)
            }
        }
    }
}

async fn read(
    client: &Client,
    topic: &TopicInfo,
    keys: &mut BTreeMap<Vec<u8>, BTreeSet<i32>>,
) -> Result<(), Error> {
    if !may_read(client, &topic.name).await? {
        return Ok(());
    }
    let led = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader.is_some());
    let at = |position| Vec::from_iter(led.clone().map(|(index, _)| (index, position)));
    let starts = client.list_offsets(&topic.name, &at(Position::Earliest)).await?;
    let ends = client.list_offsets(&topic.name, &at(Position::Latest)).await?;
    let filled = starts.iter().zip(&ends).filter(|(start, end)| start.offset < end.offset);
    let partition_max_bytes = SAMPLED_BYTES_MAX as i32;
    let config = ConsumerConfig { partition_max_bytes, ..ConsumerConfig::default() };
    for (start, end) in filled.take(SAMPLED_PARTITIONS_MAX) {
        let from = start.offset.max(end.offset - SAMPLED_OFFSETS_MAX);
        let extent = fetch_once(client, &config, (&topic.name, start.partition), from).await?;
        let batches = extent.batches.into_iter().map(|(_, bytes)| bytes).collect();
        let found = client.reactor().compute(move || keys_of(batches, from)).await;
        for key in found.unwrap_or_default() {
            keys.entry(key).or_default().insert(start.partition);
        }
    }
    Ok(())
}

/// Asks first, because a denied fetch would be a line in the audit log (KIP-430).
async fn may_read(client: &Client, topic: &str) -> Result<bool, Error> {
    let request = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: Some(topic), ..Default::default() }]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true,
        ..Default::default()
    };
    let frame = call_once(client, Target::Any, &request).await?;
    let topics = frame.decode::<MetadataRequest<'_>>()?.topics;
    Ok(topics.iter().any(|it| it.topic_authorized_operations & (1 << Operation::Read as i32) != 0))
}

/// Returns the keys that have a value, from the offset `from` on. Unreadable batches have none.
fn keys_of(batches: Vec<Bytes>, from: i64) -> Vec<Vec<u8>> {
    let (mut keys, mut len_bytes) = (Vec::new(), 0);
    for bytes in batches {
        let batch = BatchView::parse(&bytes).ok().filter(BatchView::crc_is_valid);
        let Some(Ok(records)) = batch.map(|it| it.records(DECOMPRESSED_BYTES_MAX)) else {
            continue;
        };
        let valued = records.iter().map_while(Result::ok).filter(|it| it.value.is_some());
        for key in valued.filter(|it| it.offset.0 >= from).filter_map(|it| it.key) {
            len_bytes += key.len() + 1;
            if len_bytes > SAMPLED_BYTES_MAX {
                return keys;
            }
            // librdkafka sends an empty key to a random partition.
            keys.extend((!key.is_empty()).then(|| key.to_vec()));
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: usize = 12;

    fn sample(place: impl Fn(&[u8]) -> i32) -> KeySample {
        let keys = (0..40).map(|number| format!("order-{number}").into_bytes());
        KeySample::new(COUNT, keys.map(|key| (key.clone(), [place(&key)].into())).collect())
    }

    /// Where librdkafka 2.16 has sent these keys among 12 partitions.
    #[test]
    fn keys_go_where_librdkafka_sends_them() {
        let keys: [&[u8]; 5] = [b"21", b"foobar", b"abc", b"order-7", b"\xff\x00\x80"];
        let placed = |partitioner: Partitioner| keys.map(|key| partitioner.partition(key, COUNT));
        assert_eq!(placed(Partitioner::Murmur2), [0, 6, 3, 1, 10]);
        assert_eq!(placed(Partitioner::Crc32), [4, 5, 6, 2, 11]);
        assert_eq!(placed(Partitioner::Fnv1a), [0, 0, 11, 7, 10]);
    }

    #[test]
    fn a_key_that_was_not_seen_follows_the_others() {
        for partitioner in [Partitioner::Murmur2, Partitioner::Crc32, Partitioner::Fnv1a] {
            let sample = sample(|key| partitioner.partition(key, COUNT));
            let right = partitioner.partition(b"new", COUNT);
            assert_eq!(
                (sample.partitioner(), sample.partition(b"new")),
                (Some(partitioner), right)
            );
            assert_eq!(sample.doubt(b"new", right), None);
            assert!(sample.doubt(b"new", right + 1).unwrap().contains(partitioner.name()));
        }
    }

    #[test]
    fn without_a_known_partitioner_only_the_keys_that_were_seen_are_certain() {
        let sample = sample(|_| 5);
        assert_eq!((sample.partitioner(), sample.partition(b"order-1")), (None, 5));
        assert_eq!(sample.doubt(b"order-1", 5), None);
        assert_eq!(sample.doubt(b"order-1", 6).unwrap(), "the key has records in partition 5");
        assert!(sample.doubt(b"new", sample.partition(b"new")).is_some());
        let empty = KeySample::new(COUNT, BTreeMap::new());
        assert_eq!(
            (empty.partitioner(), empty.doubt(b"new", 0)),
            (Some(Partitioner::Murmur2), None)
        );
    }
}
