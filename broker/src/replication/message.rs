//! The messages between a follower's shard and a leader's core. A frame holds any number of them.
//! `docs/internals/replication.md` has the layout.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ringlane_batch::{LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId};
use ringlane_controller::BrokerId;
use ringlane_isr::{Ack, IncompleteCopy, LogSummary};
use ringlane_reactor::{FileRange, Part};
use ringlane_storage::{CopySource, ProducerAges};
use ringlane_wire::writer::SHARED_BYTES_MIN;
use smallvec::SmallVec;

use crate::shard::replication::Header;

/// The first version in which a leader says when it appended its batches with old timestamps.
pub(super) const V8: u16 = 8;

/// Stands for an offset that is absent.
const NO_OFFSET: i64 = -1;

/// The first frame of a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Introduction {
    pub(super) broker: BrokerId,
    pub(super) broker_epoch: i64,
}

/// From the follower to the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum FollowerMessage {
    /// The follower wants the partition, and has this log.
    Subscribe(LogSummary),
    /// Its log is aligned, and takes the batches from this offset on.
    Start(Offset),
    Ack(Ack),
    /// Its log cannot take records. It ends its subscription and leaves the ISR.
    Leave,
    /// It is throttled, and wants no batches until it resumes.
    Pause,
    Resume,
    /// Whether consumers fetch from it, and so wait for each high watermark.
    Consumers(bool),
}

/// The leader's response to a subscription.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Align {
    /// Where the logs diverge. `None` if the follower must empty its log.
    pub(super) truncate_to: Option<Offset>,
    pub(super) log_start: Offset,
    pub(super) purged_end: Offset,
    /// Describes a compacted log, for a later leader.
    pub(super) source: Option<CopySource>,
    /// The leader has the history on which the follower's incomplete copy relies.
    pub(super) continues_copy: bool,
}

impl Align {
    /// Returns the response for a log that is not compacted.
    pub(super) fn plain(to: Option<Offset>, log_start: Offset, purged_end: Offset) -> Self {
        Self { truncate_to: to, log_start, purged_end, source: None, continues_copy: false }
    }
}

/// What the leader sends with its batches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Position {
    pub(super) high_watermark: Offset,
    pub(super) log_start: Offset,
    /// The offset from which the leader read them. Compaction may have left a gap after it.
    pub(super) follows: Option<Offset>,
    /// Records before this offset may have replaced some that these batches lack.
    pub(super) compacted_end: Offset,
}

/// From the leader to the follower.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum LeaderMessage {
    Align(Align),
    /// Follows the alignment of a follower that has batches to copy.
    Ages(ProducerAges),
    /// Precedes batches that the follower gets late. It has the offset up to which it dates them,
    /// and pairs of a first offset and an age.
    AppendAges(Offset, Vec<(i64, i64)>),
    /// Whole batches, perhaps none.
    Batches(Position, BytesMut),
    /// The subscription has ended. The follower may subscribe again.
    Reject,
}

/// Those of one frame. A lone record comes with the high watermark of the one before it.
type Messages<T> = SmallVec<[(Header, T); 2]>;

/// Room for a usual message, so that its buffer does not grow field by field.
const MESSAGE_BYTES: usize = 72;

fn put_header(header: Header, kind: u8, bytes: &mut BytesMut) {
    bytes.reserve(MESSAGE_BYTES);
    bytes.put_u8(kind);
    bytes.put_slice(&header.key.0.0);
    bytes.put_i32(header.key.1.0);
    bytes.put_i32(header.leader_epoch.0);
    bytes.put_u32(header.round);
}

fn put_optional(offset: Option<Offset>, bytes: &mut BytesMut) {
    bytes.put_i64(offset.map_or(NO_OFFSET, |offset| offset.0));
}

/// Reads the fields of a frame. Each method returns `None` when the frame is malformed.
struct Reader {
    /// Mutable, so that batches can be appended without a copy.
    frame: BytesMut,
}

impl Reader {
    fn messages<T>(mut self, read: fn(&mut Self, u8) -> Option<T>) -> Option<Messages<T>> {
        let mut all = Messages::new();
        while let Ok(kind) = self.frame.try_get_u8() {
            let mut topic = TopicId::ZERO;
            self.frame.try_copy_to_slice(&mut topic.0).ok()?;
            let key = (topic, PartitionIndex(self.frame.try_get_i32().ok()?));
            let leader_epoch = self.epoch()?;
            let header = Header { key, leader_epoch, round: self.frame.try_get_u32().ok()? };
            all.push((header, read(&mut self, kind)?));
        }
        Some(all)
    }

    fn optional_offset(&mut self) -> Option<Option<Offset>> {
        self.frame.try_get_i64().ok().map(|offset| (offset >= 0).then_some(Offset(offset)))
    }

    fn offset(&mut self) -> Option<Offset> {
        self.optional_offset()?
    }

    fn epoch(&mut self) -> Option<LeaderEpoch> {
        self.frame.try_get_i32().ok().map(LeaderEpoch)
    }

    fn follower_message(&mut self, kind: u8) -> Option<FollowerMessage> {
        Some(match kind {
            0 => FollowerMessage::Subscribe(self.log_summary()?),
            1 => FollowerMessage::Start(self.offset()?),
            2 => FollowerMessage::Ack(Ack::new(self.offset()?, self.optional_offset()?)),
            3 => FollowerMessage::Leave,
            4 => FollowerMessage::Pause,
            5 => FollowerMessage::Resume,
            6 | 7 => FollowerMessage::Consumers(kind == 6),
            8 => {
                let mut log = self.log_summary()?;
                log.copy = Some(IncompleteCopy {
                    source_epoch: self.epoch()?,
                    last_batch_epoch: self.epoch()?,
                    source_end: self.offset()?,
                    required_end: self.offset()?,
                    cleaned_end: self.offset()?,
                });
                FollowerMessage::Subscribe(log)
            }
            _ => return None,
        })
    }

    fn log_summary(&mut self) -> Option<LogSummary> {
        let end = self.offset()?;
        let mut epochs = Vec::new();
        for _ in 0..self.frame.try_get_u32().ok()? {
            epochs.push((self.epoch()?, self.offset()?));
        }
        let start = self.offset()?;
        Some(LogSummary::new(start, self.optional_offset()?, end, epochs))
    }

    fn leader_message(&mut self, kind: u8) -> Option<LeaderMessage> {
        Some(match kind {
            0 => LeaderMessage::Align(self.align()?),
            1 => {
                let position = Position {
                    high_watermark: self.offset()?,
                    log_start: self.offset()?,
                    follows: self.optional_offset()?,
                    compacted_end: self.offset()?,
                };
                let len = self.frame.try_get_u32().ok()? as usize;
                let batches = (len <= self.frame.len()).then(|| self.frame.split_to(len))?;
                LeaderMessage::Batches(position, batches)
            }
            2 => LeaderMessage::Reject,
            3 => LeaderMessage::Ages(self.producer_ages()?),
            4 => {
                let align = self.align()?;
                let source = Some(CopySource {
                    leader_epoch: self.epoch()?,
                    last_batch_epoch: self.epoch()?,
                    log_end: self.offset()?,
                    cleaned_end: self.offset()?,
                });
                let continues_copy = self.frame.try_get_u8().ok()? == 1;
                LeaderMessage::Align(Align { source, continues_copy, ..align })
            }
            5 => {
                let (end, count) = (self.offset()?, self.frame.try_get_u16().ok()?);
                let frame = &mut self.frame;
                let age = |_| Some((frame.try_get_i64().ok()?, frame.try_get_i64().ok()?));
                LeaderMessage::AppendAges(end, (0..count).map(age).collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }

    fn align(&mut self) -> Option<Align> {
        Some(Align {
            truncate_to: self.optional_offset()?,
            log_start: self.offset()?,
            purged_end: self.offset()?,
            source: None,
            continues_copy: false,
        })
    }

    fn producer_ages(&mut self) -> Option<ProducerAges> {
        let leader_epoch = self.epoch()?;
        let mut ages = ProducerAges::by_timestamps(leader_epoch, self.offset()?);
        for _ in 0..self.frame.try_get_u32().ok()? {
            let id = ProducerId(self.frame.try_get_i64().ok()?);
            ages.exceptions.insert(id, self.frame.try_get_i64().ok()?);
        }
        Some(ages)
    }
}

impl Introduction {
    pub(super) fn encode(self) -> Bytes {
        let mut bytes = BytesMut::with_capacity(12);
        bytes.put_i32(self.broker.0);
        bytes.put_i64(self.broker_epoch);
        bytes.freeze()
    }

    pub(super) fn decode(mut bytes: Bytes) -> Option<Self> {
        let broker = BrokerId(bytes.try_get_i32().ok()?);
        Some(Self { broker, broker_epoch: bytes.try_get_i64().ok()? })
    }
}

/// Takes from the end of a follower's frame how many bytes that has received.
pub(super) fn take_receipt(frame: &mut Bytes) -> Option<u64> {
    frame.split_off(frame.len().checked_sub(size_of::<u64>())?).try_get_u64().ok()
}

impl FollowerMessage {
    /// Returns all messages of a frame; `None` when it is malformed.
    pub(super) fn decode_all(frame: Bytes) -> Option<Messages<Self>> {
        Reader { frame: frame.into() }.messages(Reader::follower_message)
    }
}

impl LeaderMessage {
    /// Returns all messages of a frame; `None` when it is malformed.
    pub(super) fn decode_all(frame: Bytes) -> Option<Messages<Self>> {
        Reader { frame: frame.into() }.messages(Reader::leader_message)
    }
}

/// A frame for a leader.
#[derive(Default)]
pub(super) struct FollowerFrame {
    bytes: BytesMut,
}

impl FollowerFrame {
    pub(super) fn push(&mut self, header: Header, message: &FollowerMessage) {
        let bytes = &mut self.bytes;
        match message {
            FollowerMessage::Subscribe(log) => {
                put_header(header, if log.copy.is_some() { 8 } else { 0 }, bytes);
                bytes.put_i64(log.end.0);
                bytes.put_u32(log.epochs.len() as u32);
                for (epoch, start) in &log.epochs {
                    bytes.put_i32(epoch.0);
                    bytes.put_i64(start.0);
                }
                bytes.put_i64(log.start.0);
                put_optional(log.high_watermark, bytes);
                if let Some(copy) = log.copy {
                    bytes.put_i32(copy.source_epoch.0);
                    bytes.put_i32(copy.last_batch_epoch.0);
                    bytes.put_i64(copy.source_end.0);
                    bytes.put_i64(copy.required_end.0);
                    bytes.put_i64(copy.cleaned_end.0);
                }
            }
            FollowerMessage::Start(from) => {
                put_header(header, 1, bytes);
                bytes.put_i64(from.0);
            }
            FollowerMessage::Ack(ack) => {
                put_header(header, 2, bytes);
                bytes.put_i64(ack.end.0);
                put_optional(ack.start, bytes);
            }
            FollowerMessage::Leave => put_header(header, 3, bytes),
            FollowerMessage::Pause => put_header(header, 4, bytes),
            FollowerMessage::Resume => put_header(header, 5, bytes),
            FollowerMessage::Consumers(true) => put_header(header, 6, bytes),
            FollowerMessage::Consumers(false) => put_header(header, 7, bytes),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// `received` counts the bytes of the leader's frames, with those of an incomplete one.
    pub(super) fn finish(mut self, received: u64) -> Bytes {
        self.bytes.put_u64(received);
        self.bytes.freeze()
    }
}

/// A frame for a follower, whose batches are not copied.
#[derive(Default)]
pub(super) struct LeaderFrame {
    parts: Vec<Part>,
    parts_len: usize,
    open: BytesMut,
    /// Whether it has a message that somebody waits for.
    is_urgent: bool,
}

impl LeaderFrame {
    pub(super) fn push_align(&mut self, header: Header, align: Align) {
        self.is_urgent = true;
        put_header(header, if align.source.is_some() { 4 } else { 0 }, &mut self.open);
        put_optional(align.truncate_to, &mut self.open);
        self.open.put_i64(align.log_start.0);
        self.open.put_i64(align.purged_end.0);
        if let Some(source) = align.source {
            self.open.put_i32(source.leader_epoch.0);
            self.open.put_i32(source.last_batch_epoch.0);
            self.open.put_i64(source.log_end.0);
            self.open.put_i64(source.cleaned_end.0);
            self.open.put_u8(align.continues_copy.into());
        }
    }

    pub(super) fn push_ages(&mut self, header: Header, ages: &ProducerAges) {
        put_header(header, 3, &mut self.open);
        self.open.put_i32(ages.leader_epoch.0);
        self.open.put_i64(ages.end.0);
        self.open.put_u32(ages.exceptions.len() as u32);
        for (id, age_ms) in &ages.exceptions {
            self.open.put_i64(id.0);
            self.open.put_i64(*age_ms);
        }
    }

    pub(super) fn push_append_ages(&mut self, header: Header, end: Offset, ages: &[(i64, i64)]) {
        put_header(header, 5, &mut self.open);
        self.open.put_i64(end.0);
        self.open.put_u16(ages.len() as u16);
        for (first, age_ms) in ages {
            self.open.put_i64(*first);
            self.open.put_i64(*age_ms);
        }
    }

    pub(super) fn push_batches(&mut self, header: Header, position: Position, batches: &[Bytes]) {
        self.is_urgent = true;
        self.put_batches(header, position, batches);
    }

    /// Adds a high watermark that may wait for the next batches.
    pub(super) fn push_unawaited(&mut self, header: Header, position: Position) {
        self.put_batches(header, position, &[]);
    }

    /// Like [`Self::push_batches`], for batches that are sent from their file.
    pub(super) fn push_range(&mut self, header: Header, position: Position, range: FileRange) {
        self.is_urgent = true;
        self.put_position(header, position, range.len());
        self.put_parts(range.len(), [Part::File(range)]);
    }

    fn put_batches(&mut self, header: Header, position: Position, batches: &[Bytes]) {
        let len: usize = batches.iter().map(Bytes::len).sum();
        // A copy of so little costs less than two more parts.
        let is_copied = len < SHARED_BYTES_MIN;
        self.open.reserve(2 * MESSAGE_BYTES + if is_copied { len } else { 0 });
        self.put_position(header, position, len);
        if is_copied {
            batches.iter().for_each(|batch| self.open.put_slice(batch));
        } else {
            self.put_parts(len, batches.iter().cloned().map(Part::from));
        }
    }

    /// Writes what precedes `len` bytes of batches.
    fn put_position(&mut self, header: Header, position: Position, len: usize) {
        put_header(header, 1, &mut self.open);
        self.open.put_i64(position.high_watermark.0);
        self.open.put_i64(position.log_start.0);
        put_optional(position.follows, &mut self.open);
        self.open.put_i64(position.compacted_end.0);
        self.open.put_u32(len as u32);
    }

    fn put_parts(&mut self, len: usize, parts: impl IntoIterator<Item = Part>) {
        self.parts_len += self.open.len() + len;
        self.parts.push(self.open.split().freeze().into());
        self.parts.extend(parts);
    }

    pub(super) fn push_reject(&mut self, header: Header) {
        self.is_urgent = true;
        put_header(header, 2, &mut self.open);
    }

    /// Moves the messages of `other` to the end of this frame.
    pub(super) fn append(&mut self, other: &mut Self) {
        if self.len() == 0 {
            std::mem::swap(self, other);
        } else if other.len() > 0 {
            let other = std::mem::take(other);
            self.is_urgent |= other.is_urgent;
            self.put_parts(other.len(), other.finish());
        }
    }

    pub(super) fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    pub(super) fn len(&self) -> usize {
        self.parts_len + self.open.len()
    }

    /// Returns its parts, in order.
    pub(super) fn finish(mut self) -> Vec<Part> {
        if !self.open.is_empty() {
            self.parts.push(self.open.freeze().into());
        }
        self.parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER_BYTES: usize = 29;

    fn joined(frame: LeaderFrame) -> Bytes {
        let bytes = |part| match part {
            Part::Bytes(bytes) => bytes,
            Part::File(_) => unreachable!("these tests have no files"),
        };
        frame.finish().into_iter().flat_map(bytes).collect()
    }

    fn header(n: u8) -> Header {
        let key = (TopicId([n; 16]), PartitionIndex(i32::from(n)));
        Header { key, leader_epoch: LeaderEpoch(7), round: 300 }
    }

    #[test]
    fn follower_messages_read_back_and_a_truncated_frame_is_rejected() {
        let epochs = vec![(LeaderEpoch(0), Offset(2)), (LeaderEpoch(3), Offset(12))];
        let log = LogSummary::new(Offset(2), Some(Offset(9)), Offset(40), epochs);
        let (source_epoch, last_batch_epoch) = (LeaderEpoch(5), LeaderEpoch(3));
        let [source_end, required_end, cleaned_end] = [90, 60, 50].map(Offset);
        let copy = IncompleteCopy {
            source_epoch,
            last_batch_epoch,
            source_end,
            required_end,
            cleaned_end,
        };
        let copying = LogSummary { copy: Some(copy), ..LogSummary::EMPTY };
        let all = vec![
            (header(1), FollowerMessage::Subscribe(log)),
            (header(2), FollowerMessage::Subscribe(copying)),
            (header(2), FollowerMessage::Start(Offset(12))),
            (header(1), FollowerMessage::Ack(Ack::new(Offset(41), Some(Offset(9))))),
            (header(3), FollowerMessage::Leave),
            (header(2), FollowerMessage::Pause),
            (header(2), FollowerMessage::Resume),
            (header(1), FollowerMessage::Consumers(true)),
            (header(1), FollowerMessage::Consumers(false)),
        ];
        let mut frame = FollowerFrame::default();
        all.iter().for_each(|(header, message)| frame.push(*header, message));
        let mut frame = frame.finish(1 << 40);
        assert_eq!(take_receipt(&mut frame), Some(1 << 40));
        assert_eq!(frame.len(), all.len() * HEADER_BYTES + 136);
        assert_eq!(FollowerMessage::decode_all(frame.clone()), Some(all.into()));
        assert_eq!(FollowerMessage::decode_all(frame.slice(..frame.len() - 1)), None);
        assert_eq!(take_receipt(&mut Bytes::from_static(b"short")), None);
    }

    #[test]
    fn leader_messages_read_back_and_a_truncated_frame_is_rejected() {
        let [log_start, compacted_end, high_watermark, log_end, cleaned_end] =
            [1, 4, 5, 90, 50].map(Offset);
        let position =
            Position { high_watermark, log_start, follows: Some(Offset(9)), compacted_end };
        let (leader_epoch, last_batch_epoch) = (LeaderEpoch(5), LeaderEpoch(3));
        let source = Some(CopySource { leader_epoch, last_batch_epoch, log_end, cleaned_end });
        let plain = Align::plain(None, log_start, Offset(9));
        let full = Align { truncate_to: Some(Offset(7)), source, continues_copy: true, ..plain };
        let mut frame = LeaderFrame::default();
        frame.push_align(header(1), plain);
        frame.push_align(header(2), full);
        frame.push_batches(header(1), position, &["one".into(), "two".into()]);
        frame.push_batches(header(2), position, &[]);
        frame.push_reject(header(3));
        let all = vec![
            (header(1), LeaderMessage::Align(plain)),
            (header(2), LeaderMessage::Align(full)),
            (header(1), LeaderMessage::Batches(position, "onetwo".into())),
            (header(2), LeaderMessage::Batches(position, BytesMut::new())),
            (header(3), LeaderMessage::Reject),
        ];
        let len = frame.len();
        let bytes = joined(frame);
        assert_eq!([bytes.len(), len], [all.len() * HEADER_BYTES + 151; 2]);
        assert_eq!(LeaderMessage::decode_all(bytes.clone()), Some(all.into()));
        assert_eq!(LeaderMessage::decode_all(bytes.slice(..len - 1)), None);
    }

    #[test]
    fn an_introduction_reads_back() {
        let introduction = Introduction { broker: BrokerId(3), broker_epoch: 1 << 40 };
        assert_eq!(Introduction::decode(introduction.encode()), Some(introduction));
        assert_eq!(Introduction::decode(Bytes::from_static(b"short")), None);
    }
}
