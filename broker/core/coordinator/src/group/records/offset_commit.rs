//! `OffsetCommitKey` and `OffsetCommitValue`: one committed offset.
//!
//! ```text
//! key   1  | 00 01 | group: string | topic: string | partition: int32
//! value 4  | 00 04 | as 3, with a compact string | tag 0: topic id
//! value 3  | 00 03 | offset: int64 | leader epoch: int32 | metadata: string | commit timestamp: int64
//! value 1  | 00 01 | offset: int64 | metadata: string | commit timestamp: int64 | expire timestamp: int64
//! ```

use bytes::Bytes;
use ringlane_batch::TopicId;

use super::primitives::{Reader, put_compact_string, put_string};
use super::{DecodeError, FieldTooLong, Record};

/// An offset that a group committed for a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommittedOffset {
    /// The next offset that the group wants to consume; what the client sent, unchecked.
    pub offset: i64,
    /// The leader epoch of the record before it, if the client said (KIP-320).
    pub leader_epoch: Option<i32>,
    /// Whatever the client wanted to keep with it.
    pub metadata: String,
    /// When it was committed, in milliseconds since the Unix epoch.
    pub commit_timestamp_ms: i64,
    /// When it expires, for a client that said how long to keep it (OffsetCommit 2 to 4).
    pub expire_timestamp_ms: Option<i64>,
}

/// The records of one commit, which share a buffer.
pub(in crate::group) struct OffsetRecords<'a> {
    group_id: &'a str,
    bytes: Vec<u8>,
    /// Where each key and each value ends.
    ends: Vec<[usize; 2]>,
}

impl<'a> OffsetRecords<'a> {
    pub(in crate::group) fn new(group_id: &'a str, count: usize) -> Self {
        const USUAL_RECORD_BYTES: usize = 128;
        let bytes = Vec::with_capacity(count * USUAL_RECORD_BYTES);
        Self { group_id, bytes, ends: Vec::with_capacity(count) }
    }

    pub(in crate::group) fn add(
        &mut self,
        (topic, topic_id): (&str, Option<TopicId>),
        partition: i32,
        offset: &CommittedOffset,
    ) -> Result<(), FieldTooLong> {
        // An earlier failure may have left a part of its record.
        self.bytes.truncate(self.ends.last().map_or(0, |[_, end]| *end));
        put_key(&mut self.bytes, self.group_id, topic, partition)?;
        let key_end = self.bytes.len();
        offset.put(&mut self.bytes, topic_id)?;
        self.ends.push([key_end, self.bytes.len()]);
        Ok(())
    }

    pub(in crate::group) fn finish(self) -> Vec<Record> {
        let (bytes, mut start) = (Bytes::from(self.bytes), 0);
        let record = |[key_end, end]: [usize; 2]| Record {
            key: bytes.slice(std::mem::replace(&mut start, end)..key_end),
            value: Some(bytes.slice(key_end..end)),
        };
        self.ends.into_iter().map(record).collect()
    }
}

pub(super) fn encode_key(
    group_id: &str,
    topic: &str,
    partition: i32,
) -> Result<Vec<u8>, FieldTooLong> {
    let mut out = Vec::new();
    put_key(&mut out, group_id, topic, partition).map(|()| out)
}

fn put_key(
    out: &mut Vec<u8>,
    group_id: &str,
    topic: &str,
    partition: i32,
) -> Result<(), FieldTooLong> {
    out.extend_from_slice(&1_i16.to_be_bytes());
    put_string(out, group_id)?;
    put_string(out, topic)?;
    out.extend_from_slice(&partition.to_be_bytes());
    Ok(())
}

impl CommittedOffset {
    pub(in crate::group) fn encode(&self, topic: Option<TopicId>) -> Result<Vec<u8>, FieldTooLong> {
        let mut out = Vec::new();
        self.put(&mut out, topic).map(|()| out)
    }

    fn put(&self, out: &mut Vec<u8>, topic: Option<TopicId>) -> Result<(), FieldTooLong> {
        // As in Kafka: only version 1 has an expiry, and it has neither leader epoch nor topic id.
        let version: i16 = match (self.expire_timestamp_ms, topic) {
            (Some(_), _) => 1,
            (None, None) => 3,
            (None, Some(_)) => 4,
        };
        out.extend_from_slice(&version.to_be_bytes());
        out.extend_from_slice(&self.offset.to_be_bytes());
        if version >= 3 {
            out.extend_from_slice(&self.leader_epoch.unwrap_or(-1).to_be_bytes());
        }
        match version {
            4 => put_compact_string(out, &self.metadata)?,
            _ => put_string(out, &self.metadata)?,
        }
        out.extend_from_slice(&self.commit_timestamp_ms.to_be_bytes());
        if let Some(expire_timestamp_ms) = self.expire_timestamp_ms {
            out.extend_from_slice(&expire_timestamp_ms.to_be_bytes());
        } else if let Some(topic) = topic {
            // One tagged field: tag 0, of 16 bytes.
            out.extend_from_slice(&[1, 0, 16]);
            out.extend_from_slice(&topic.0);
        }
        Ok(())
    }

    /// Returns the offset, and the id of its topic if the value has one.
    pub(super) fn decode(value: &[u8]) -> Result<(Self, Option<TopicId>), DecodeError> {
        let mut reader = Reader::new(value);
        let version = reader.i16()?;
        if !(0..=4).contains(&version) {
            return Err(DecodeError::UnknownValueVersion(version));
        }
        reader.set_flexible(version >= 4);
        let offset = reader.i64()?;
        let leader_epoch = if version >= 3 { reader.i32()? } else { -1 };
        let metadata = reader.string()?.to_owned();
        let commit_timestamp_ms = reader.i64()?;
        let expire_timestamp_ms = if version == 1 { reader.i64()? } else { -1 };
        let topic = reader.first_tagged_field()?.and_then(|id| id.try_into().ok());
        reader.finish()?;
        let committed = Self {
            offset,
            leader_epoch: (leader_epoch >= 0).then_some(leader_epoch),
            metadata,
            commit_timestamp_ms,
            expire_timestamp_ms: (expire_timestamp_ms >= 0).then_some(expire_timestamp_ms),
        };
        Ok((committed, topic.filter(|id| *id != [0; 16]).map(TopicId)))
    }
}
