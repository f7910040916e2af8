//! An entry of the journal: a header of fixed size, the payload, zeros up to the next multiple of
//! eight.

use ringlane_batch::{BatchHeader, BatchView, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::checksum::join;
use super::{ALIGNMENT, Fault};

/// The bytes of an entry's header.
pub const ENTRY_HEADER_BYTES: usize = 72;

const CRC_AT: usize = 0;
const PAYLOAD_BYTES_AT: usize = 4;
const TOPIC_ID_AT: usize = 8;
const PARTITION_AT: usize = 24;
const KIND_AT: usize = 28;
const LOG_SEQUENCE_AT: usize = 32;
const GROUP_SEQUENCE_AT: usize = 40;
const BASE_OFFSET_AT: usize = 48;
const SEGMENT_BASE_AT: usize = 56;
const POSITION_AT: usize = 64;
const PLACE_AT: usize = 68;

/// Below this, computing a checksum again is cheaper than joining the known one.
const JOINED_BYTES_MIN: usize = 4096;

/// The kind on disk of a [`EntryKind::Batch`] without a batch.
const SEGMENT_SYNC: u8 = 4;
/// The kind on disk of a [`EntryKind::Batch`] with a remainder.
const REMAINDER: u8 = 5;
/// A remainder's payload begins with this. No batch does, since its base offset is not negative.
const REMAINDER_PREFIX: [u8; 8] = [0xff; 8];

/// Returns the payload of an entry for [`Entry::remainder`].
pub(crate) fn remainder_payload(bytes: &[u8]) -> Vec<u8> {
    [&REMAINDER_PREFIX, bytes].concat()
}

/// Returns whether a payload of this length is a leader epoch, or the empty one of earlier builds.
fn is_sync_payload(bytes: usize) -> bool {
    [0, size_of::<LeaderEpoch>()].contains(&bytes)
}

/// The action that a replay takes for an entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EntryKind {
    /// Write the payload, a batch, to the segment at the position. Without a batch, the segment
    /// has the batches already, or most of them: see `Entry::is_segment_sync` and
    /// [`Entry::remainder`].
    Batch,
    /// The log was cut: it ends at the entry's base offset, in its segment and at its position.
    Truncate,
    /// The log starts at the base offset from here on.
    LogStart,
}

impl EntryKind {
    const ALL: [Self; 3] = [Self::Batch, Self::Truncate, Self::LogStart];

    fn number(self) -> u8 {
        match self {
            Self::Batch => 1,
            Self::Truncate => 2,
            Self::LogStart => 3,
        }
    }
}

/// The log's part of an entry. The journal adds the group's sequence, the lengths and the checksum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EntryHead {
    /// What to do with it.
    pub kind: EntryKind,
    /// The topic of the log.
    pub topic_id: TopicId,
    /// The partition of the log.
    pub partition: PartitionIndex,
    /// The log's own sequence, one more with each of its entries.
    pub log_sequence: u64,
    /// The first offset of a batch, the new log end of a truncation, or the new log start.
    pub base_offset: Offset,
    /// The base of the segment concerned.
    pub segment_base: Offset,
    /// The position in the segment's `.log` file: where the batch begins, or where the truncation
    /// ends it.
    pub position: u32,
}

/// An entry as it was found, its checksum verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry<'a> {
    /// The header.
    pub head: EntryHead,
    /// The payload.
    pub payload: &'a [u8],
}

impl Entry<'_> {
    /// Returns whether this entry stands for batches that bypassed the journal. It says that the
    /// segment was synced up to the position, where the log ended at the base offset.
    pub(crate) fn is_segment_sync(&self) -> bool {
        self.head.kind == EntryKind::Batch && is_sync_payload(self.payload.len())
    }

    /// Returns the bytes that belong at the position, if this entry has the end of batches whose
    /// whole blocks bypassed the journal. Its base offset is that of their last record.
    pub fn remainder(&self) -> Option<&[u8]> {
        self.payload.strip_prefix(&REMAINDER_PREFIX).filter(|_| self.head.kind == EntryKind::Batch)
    }

    fn kind_number(&self) -> u8 {
        match self.remainder() {
            Some(_) => REMAINDER,
            None if self.is_segment_sync() => SEGMENT_SYNC,
            None => self.head.kind.number(),
        }
    }

    /// Returns the leader epoch of the last batch that a sync entry stands for, if it has one.
    pub(crate) fn synced_epoch(&self) -> Option<LeaderEpoch> {
        self.payload.try_into().ok().map(i32::from_be_bytes).map(LeaderEpoch)
    }
}

/// The payload of a new entry, and what is known of its checksum.
#[derive(Clone, Copy)]
pub(in crate::journal) struct Payload<'a> {
    bytes: &'a [u8],
    /// The bytes from here on have this CRC-32C.
    known: (usize, u32),
}

impl<'a> Payload<'a> {
    /// Returns a payload of any bytes.
    pub(in crate::journal) fn of(bytes: &'a [u8]) -> Self {
        Self { bytes, known: (bytes.len(), 0) }
    }

    /// Returns the payload of a batch whose own checksum is right.
    pub(in crate::journal) fn of_batch(batch: &BatchView<'a>) -> Self {
        if batch.len() < JOINED_BYTES_MIN {
            return Self::of(batch.as_bytes());
        }
        Self { bytes: batch.as_bytes(), known: (BatchHeader::ATTRIBUTES, batch.stored_crc()) }
    }

    pub(in crate::journal) fn bytes(&self) -> &'a [u8] {
        self.bytes
    }
}

/// Returns the bytes that an entry with a payload of this length takes in its group.
pub const fn entry_bytes(payload_bytes: usize) -> usize {
    (ENTRY_HEADER_BYTES + payload_bytes).next_multiple_of(ALIGNMENT)
}

/// Writes an entry at `place` of the group `sequence`. `bytes` is exactly as long as the entry.
pub(super) fn write(
    bytes: &mut [u8],
    place: usize,
    sequence: u64,
    head: &EntryHead,
    payload: Payload<'_>,
) {
    let Payload { bytes: payload, known: (known_from, known_crc) } = payload;
    assert_eq!(bytes.len(), entry_bytes(payload.len()), "an entry fills its room exactly");
    let number = |value: usize| u32::try_from(value).expect("a group is smaller than 4 GiB");
    let (header, rest) = bytes.split_at_mut(ENTRY_HEADER_BYTES);
    header.fill(0);
    let mut put = |at: usize, field: &[u8]| header[at..at + field.len()].copy_from_slice(field);
    put(PAYLOAD_BYTES_AT, &number(payload.len()).to_be_bytes());
    put(TOPIC_ID_AT, &head.topic_id.0);
    put(PARTITION_AT, &head.partition.0.to_be_bytes());
    put(KIND_AT, &[Entry { head: *head, payload }.kind_number()]);
    put(LOG_SEQUENCE_AT, &head.log_sequence.to_be_bytes());
    put(GROUP_SEQUENCE_AT, &sequence.to_be_bytes());
    put(BASE_OFFSET_AT, &head.base_offset.0.to_be_bytes());
    put(SEGMENT_BASE_AT, &head.segment_base.0.to_be_bytes());
    put(POSITION_AT, &head.position.to_be_bytes());
    put(PLACE_AT, &number(place).to_be_bytes());
    rest[..payload.len()].copy_from_slice(payload);
    let padding = &mut rest[payload.len()..];
    padding.fill(0);
    let crc = crc32c::crc32c(&header[CRC_AT + 4..]);
    let crc = crc32c::crc32c_append(crc, &payload[..known_from]);
    let crc = join(crc, known_crc, payload.len() - known_from);
    let crc = crc32c::crc32c_append(crc, padding);
    bytes[CRC_AT..CRC_AT + 4].copy_from_slice(&crc.to_be_bytes());
}

/// Returns the entry at `place` of the group `sequence`, and how many bytes it takes. `bytes` goes
/// from there to the group's end.
pub(super) fn parse(
    bytes: &[u8],
    place: usize,
    sequence: u64,
) -> Result<(Entry<'_>, usize), Fault> {
    let header = bytes.first_chunk::<ENTRY_HEADER_BYTES>().ok_or(Fault::Length)?;
    // Cheap checks first: a search for the next good entry comes here at every multiple of eight.
    if field::<4>(header, PLACE_AT) != u32::try_from(place).unwrap_or(u32::MAX).to_be_bytes()
        || field::<8>(header, GROUP_SEQUENCE_AT) != sequence.to_be_bytes()
    {
        return Err(Fault::EntryOfAnotherPlace);
    }
    let payload_bytes = u32::from_be_bytes(field(header, PAYLOAD_BYTES_AT));
    let payload_bytes = usize::try_from(payload_bytes).map_err(|_| Fault::Length)?;
    if payload_bytes > bytes.len() {
        return Err(Fault::Length);
    }
    let taken = entry_bytes(payload_bytes);
    let all = bytes.get(..taken).ok_or(Fault::Length)?;
    if crc32c::crc32c(&all[CRC_AT + 4..]) != u32::from_be_bytes(field(header, CRC_AT)) {
        return Err(Fault::EntryChecksum);
    }
    let number = header[KIND_AT];
    let kind = EntryKind::ALL.into_iter().find(|kind| kind.number() == number);
    let payload = &all[ENTRY_HEADER_BYTES..ENTRY_HEADER_BYTES + payload_bytes];
    let is_sync = number == SEGMENT_SYNC && is_sync_payload(payload_bytes);
    let is_remainder = number == REMAINDER && payload.starts_with(&REMAINDER_PREFIX);
    let kind = kind.or((is_sync || is_remainder).then_some(EntryKind::Batch));
    let head = EntryHead {
        kind: kind.ok_or(Fault::Kind(number))?,
        topic_id: TopicId(field(header, TOPIC_ID_AT)),
        partition: PartitionIndex(i32::from_be_bytes(field(header, PARTITION_AT))),
        log_sequence: u64::from_be_bytes(field(header, LOG_SEQUENCE_AT)),
        base_offset: Offset(i64::from_be_bytes(field(header, BASE_OFFSET_AT))),
        segment_base: Offset(i64::from_be_bytes(field(header, SEGMENT_BASE_AT))),
        position: u32::from_be_bytes(field(header, POSITION_AT)),
    };
    Ok((Entry { head, payload }, taken))
}

fn field<const N: usize>(header: &[u8; ENTRY_HEADER_BYTES], at: usize) -> [u8; N] {
    header[at..at + N].try_into().expect("every field lies within the header")
}
