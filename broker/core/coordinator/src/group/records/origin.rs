//! Ringlane's own record of how many partitions a topic had when a group began to read it. Kafka's
//! tools skip a type that they do not know.
//!
//! ```text
//! key    | 27 10 | group: string | topic: string
//! value  | 00 00 | topic id | partition count: int32 | since: int64 | cleared partitions: [int32]
//! ```

use std::collections::BTreeSet;

use ringlane_batch::TopicId;

use super::primitives::Reader;
use super::{DecodeError, Decoded, Record, RecordKey};

/// Far from Kafka's types, which count up from 0.
const RECORD_TYPE: i16 = 10_000;

/// A topic as it was when a group began to read it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::group) struct Origin {
    pub(in crate::group) topic_id: TopicId,
    pub(in crate::group) partition_count: i32,
    /// In milliseconds since the Unix epoch.
    pub(in crate::group) since_ms: i64,
    /// The added partitions whose offset was deleted or has expired.
    pub(in crate::group) cleared: BTreeSet<i32>,
}

impl Origin {
    /// Returns whether `partition` starts at 0 if it exists and has no committed offset.
    pub(in crate::group) fn covers(&self, partition: i32) -> bool {
        partition >= self.partition_count && !self.cleared.contains(&partition)
    }

    /// Returns the record of an origin or its tombstone, unless the group's id is too long.
    pub(in crate::group) fn record(group: &str, topic: &str, it: Option<&Self>) -> Option<Record> {
        let key = RecordKey::new(RECORD_TYPE, Some(topic)).encode(group).ok()?;
        Some(Record { key, value: it.map(|origin| origin.encode().into()) })
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = vec![0, 0];
        out.extend(self.topic_id.0);
        out.extend(self.partition_count.to_be_bytes());
        out.extend(self.since_ms.to_be_bytes());
        out.extend((self.cleared.len() as i32).to_be_bytes());
        out.extend(self.cleared.iter().flat_map(|partition| partition.to_be_bytes()));
        out
    }

    /// Returns the group and the topic, or `None` for another type of record.
    pub(in crate::group) fn decode_key(key: &[u8]) -> Decoded<Option<(&str, &str)>> {
        let mut reader = Reader::new(key);
        if reader.i16()? != RECORD_TYPE {
            return Ok(None);
        }
        let names = (reader.string()?, reader.string()?);
        reader.finish().map(|()| Some(names))
    }

    pub(in crate::group) fn decode(value: &[u8]) -> Decoded<Self> {
        let mut reader = Reader::new(value);
        let version = reader.i16()?;
        if version != 0 {
            return Err(DecodeError::UnknownValueVersion(version));
        }
        let (topic_id, partition_count) = (TopicId(reader.array()?), reader.i32()?);
        let since_ms = reader.i64()?;
        let cleared = (0..reader.array_length()?).map(|_| reader.i32()).collect::<Decoded<_>>()?;
        reader.finish().map(|()| Self { topic_id, partition_count, since_ms, cleared })
    }
}
