//! The state of a log: its segments, its offsets and the one place that moves them, producers and
//! epochs. No I/O here.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use ringlane_batch::{
    DurableEndOffset, LeaderEpoch, LogEndOffset, LogStartOffset, Offset, ProducerId, RecoveryPoint,
};

use super::aborted_index::AbortedTransactions;
use super::append_times::AppendTimes;
use super::cleaning::{Cleaning, Compacted};
use super::copy_source::CopySource;
use super::durability::Durability;
use super::open_files::OpenFiles;
use super::read::span_bounds::SpanBounds;
use super::truncation::Truncation;
use super::write::log_state::Buffering;
use crate::checkpoint::log_state::CheckpointPart;
use crate::config::LogConfig;
use crate::error::StorageError;
use crate::kafka_files::leader_epochs::LeaderEpochs;
use crate::producer_state::ProducerState;
use crate::producer_state::ages::ProducerAges;
use crate::segment::Segment;
use crate::types::LogKey;

/// The boundaries of a log. At any moment `start <= recovery_point <= durable <= end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Offsets {
    pub(crate) start: LogStartOffset,
    pub(crate) recovery_point: RecoveryPoint,
    pub(crate) durable: DurableEndOffset,
    pub(crate) end: LogEndOffset,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Status {
    Open,
    Offline(String),
    /// Closed, or deleted.
    Closed,
}

/// Counts truncations, replacements of segments and wrong index files. While it is the same, each
/// file name means the same file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FilesVersion {
    truncations: u64,
    replacements: u64,
    indexes_distrusted: u64,
}

impl FilesVersion {
    /// Returns a number that grows with each change.
    pub(crate) fn number(self) -> u64 {
        self.truncations + self.replacements + self.indexes_distrusted
    }
}

/// What recovery finds in a directory.
pub(crate) struct Loaded {
    pub(crate) segments: Vec<Segment>,
    pub(crate) offsets: Offsets,
    pub(crate) producers: ProducerState,
    pub(crate) append_times: Option<Box<AppendTimes>>,
    pub(crate) epochs: LeaderEpochs,
    pub(crate) aborted: Option<Box<AbortedTransactions>>,
    /// The offsets of the producer snapshots on disk.
    pub(crate) snapshots: BTreeSet<Offset>,
    /// The ones it took, at the bases of segments, and did not write.
    pub(crate) snapshots_waiting: Vec<(Offset, Vec<u8>)>,
    /// The number of the log's last journal entry.
    pub(crate) log_sequence: u64,
    pub(crate) compacted: Compacted,
    /// The claim in the cleaner's checkpoint, if that was read.
    pub(crate) cleaned: Option<Offset>,
    pub(crate) copy_source: Option<CopySource>,
    /// Files of deleted segments that are still there, and their size.
    pub(crate) deleted: (Vec<PathBuf>, u64),
}

impl Loaded {
    /// Returns an empty log that begins at `base`, where its segment has been made. `log_sequence`
    /// is the number of its last journal entry.
    pub(crate) fn empty(base: Offset, log_sequence: u64, now_ms: i64) -> Self {
        Self {
            segments: vec![Segment::closed(base, now_ms)],
            offsets: Offsets {
                start: LogStartOffset::at(base),
                recovery_point: RecoveryPoint::at(base),
                durable: DurableEndOffset::at(base),
                end: LogEndOffset::at(base),
            },
            producers: ProducerState::default(),
            append_times: None,
            epochs: LeaderEpochs::default(),
            aborted: None,
            snapshots: BTreeSet::new(),
            snapshots_waiting: Vec::new(),
            log_sequence,
            compacted: Compacted::NOTHING,
            cleaned: None,
            copy_source: None,
            deleted: Default::default(),
        }
    }
}

/// The state of one log. Each part owns the fields that only it changes.
pub(crate) struct LogState {
    pub(crate) dir: PathBuf,
    /// The sync of the log directory does not cover `dir`: see `volumes.rs`.
    pub(crate) is_separate: bool,
    pub(crate) key: LogKey,
    /// Shared by the logs of a topic.
    pub(crate) config: Rc<LogConfig>,
    /// In order of their base offsets; the last is the active one. Never empty.
    pub(crate) segments: Vec<Segment>,
    offsets: Offsets,
    pub(crate) producers: ProducerState,
    /// No producer with this id or a higher one has been forgotten. `None` while that is unknown.
    pub(crate) forgotten_below: Option<ProducerId>,
    /// `None` in a log whose batches all have current timestamps.
    pub(crate) append_times: Option<Box<AppendTimes>>,
    /// Dates the producers of the batches that this replica is copying.
    pub(crate) copied_ages: Option<Box<ProducerAges>>,
    pub(crate) epochs: LeaderEpochs,
    /// Leaders of earlier epochs append nothing more.
    pub(crate) fence: LeaderEpoch,
    /// `None` in a log without any.
    pub(crate) aborted: Option<Box<AbortedTransactions>>,
    /// The offsets of the producer snapshots on disk.
    pub(crate) snapshots: BTreeSet<Offset>,
    /// A roll has begun, and the next append completes it, whatever its size.
    pub(crate) is_rolling: bool,
    pub(crate) durability: Durability,
    pub(crate) buffering: Buffering,
    pub(crate) checkpoint: CheckpointPart,
    pub(crate) truncation: Truncation,
    pub(crate) open_files: OpenFiles,
    pub(crate) spans: SpanBounds,
    pub(crate) cleaning: Cleaning,
    /// Only followers of compacted logs have one.
    pub(crate) copy_source: Option<Box<CopySource>>,
    /// Counts the segments whose index files were found to be wrong.
    pub(crate) indexes_distrusted: u64,
    status: Status,
}

impl LogState {
    pub(crate) fn new(dir: PathBuf, key: LogKey, config: Rc<LogConfig>, loaded: Loaded) -> Self {
        let mut state = Self {
            dir,
            is_separate: false,
            key,
            config,
            segments: Vec::new(),
            offsets: loaded.offsets,
            producers: ProducerState::default(),
            append_times: None,
            epochs: LeaderEpochs::default(),
            fence: LeaderEpoch::NONE,
            aborted: None,
            snapshots: BTreeSet::new(),
            is_rolling: false,
            durability: Durability::new(),
            buffering: Buffering::default(),
            checkpoint: CheckpointPart::default(),
            truncation: Truncation::default(),
            open_files: OpenFiles::default(),
            spans: SpanBounds::default(),
            cleaning: Cleaning::default(),
            copy_source: None,
            indexes_distrusted: 0,
            copied_ages: None,
            forgotten_below: None,
            status: Status::Open,
        };
        state.replace_with(loaded);
        state
    }

    /// Takes over the result of a recovery, at the start or after a truncation.
    pub(crate) fn replace_with(&mut self, loaded: Loaded) {
        assert!(!loaded.segments.is_empty(), "a log has an active segment");
        assert!(self.segments.iter().all(Segment::is_written), "nothing buffered is lost");
        self.segments = loaded.segments;
        self.segments.shrink_to_fit();
        self.producers = loaded.producers;
        self.forgotten_below = None;
        match &mut self.append_times {
            Some(times) => times.truncate(loaded.offsets.end.offset()),
            none => *none = loaded.append_times,
        }
        self.epochs = loaded.epochs;
        self.aborted = loaded.aborted;
        self.snapshots = loaded.snapshots;
        self.open_files.forget();
        self.is_rolling = false;
        self.truncation.end();
        self.durability.restart(loaded.log_sequence, loaded.offsets.end.offset());
        self.cleaning.log_ends(loaded.offsets.end.offset());
        self.cleaning.compacted = loaded.compacted;
        if loaded.cleaned.is_some() {
            self.cleaning.take_over(loaded.cleaned);
        }
        // An emptied log has not read the file, which may still be there.
        self.cleaning.is_source_unwritten |=
            self.copy_source.is_some() && loaded.copy_source.is_none();
        self.copy_source = loaded.copy_source.map(Box::new);
        self.checkpoint.restart(self.segments[0].base, loaded.snapshots_waiting);
        self.move_offsets(|offsets| *offsets = loaded.offsets);
    }

    /// Returns the end of what may be acknowledged. Of a durable log that is the durable end. Of
    /// another it is the log end, except when `flush.messages` has come due.
    pub(crate) fn acknowledgeable_end(&self) -> Offset {
        if let Some(written) = self.buffering.written_end().filter(|_| !self.config.durable) {
            return self.durability.acknowledgeable_end(written).max(self.offsets.durable.offset());
        }
        if self.config.durable || !self.active().is_written() {
            return self.offsets.durable.offset();
        }
        self.durability.acknowledgeable_end(self.offsets.end.offset())
    }

    /// Returns the version of the log's files. Anything opened by name under another version is out
    /// of date.
    pub(crate) fn files_version(&self) -> FilesVersion {
        FilesVersion {
            truncations: self.truncation.count(),
            replacements: self.cleaning.replacements,
            indexes_distrusted: self.indexes_distrusted,
        }
    }

    pub(crate) fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    /// The one place that moves the log's boundaries.
    pub(crate) fn move_offsets(&mut self, change: impl FnOnce(&mut Offsets)) {
        let before = self.offsets;
        change(&mut self.offsets);
        let Offsets { start, recovery_point, durable, end } = self.offsets;
        assert!(
            start.offset() <= recovery_point.offset()
                && recovery_point.offset() <= durable.offset()
                && durable.offset() <= end.offset(),
            "log start <= recovery point <= durable end <= log end: {before:?} became {:?}",
            self.offsets
        );
        let (first, last) = (&self.segments[0], self.active());
        assert!(
            first.base <= start.offset(),
            "the log starts at {start}, before its first segment"
        );
        assert!(last.base <= end.offset(), "the log ends at {end}, before its active segment");
    }

    /// Moves the durable end to `end`: everything before it is synced, as are the names.
    pub(crate) fn move_durable_end(&mut self, end: LogEndOffset) {
        self.advance_durable_end(end.offset().max(self.offsets.durable.offset()));
        self.durability.synced(self.offsets.durable.offset(), self.offsets.end.offset());
    }

    /// Notes that the journal holds every entry up to `entry` durably.
    pub(super) fn note_journaled(&mut self, entry: u64) {
        match self.durability.journaled(entry) {
            Some(synced) => self.move_durable_end(LogEndOffset::at(synced)),
            None => self.advance_durable_end(self.offsets.durable.offset()),
        }
    }

    /// Moves the durable end to `durable`, and on as far as the journal proves it.
    fn advance_durable_end(&mut self, durable: Offset) {
        let durable = DurableEndOffset::at(self.durability.proven_end(durable));
        self.move_offsets(|offsets| offsets.durable = durable);
    }

    pub(crate) fn active(&self) -> &Segment {
        self.segments.last().expect("a log has an active segment")
    }

    pub(crate) fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log has an active segment")
    }

    /// Returns the index of the segment whose range holds `offset`.
    pub(crate) fn segment_index(&self, offset: Offset) -> usize {
        let after = self.segments.partition_point(|segment| segment.base <= offset);
        after.checked_sub(1).expect("no offset before the log's start is asked for")
    }

    /// Returns the end of the segment at `index`, where the next one begins.
    pub(crate) fn segment_end(&self, index: usize) -> Offset {
        let next = self.segments.get(index + 1);
        next.map_or(self.offsets.end.offset(), |segment| segment.base)
    }

    /// Returns from when retention counts for `offsets`, unless their timestamps are later.
    pub(crate) fn appended_ms(&self, offsets: std::ops::Range<Offset>) -> Option<i64> {
        let times = self.append_times.as_ref().filter(|_| !self.config.retention_by_timestamp);
        times?.newest_ms(offsets)
    }

    pub(crate) fn assign_epoch(&mut self, epoch: LeaderEpoch, start: Offset) {
        self.epochs.assign(epoch, start);
    }

    pub(crate) fn offline_reason(&self) -> Option<&str> {
        match &self.status {
            Status::Open => None,
            Status::Offline(reason) => Some(reason),
            Status::Closed => Some("it is closed"),
        }
    }

    /// Checks that the log may add journal entries. The salvaged copy of an offline log must have
    /// all of them.
    pub(crate) fn takes_entries(&self) -> Result<(), StorageError> {
        let reason = self.offline_reason();
        reason.map_or(Ok(()), |reason| Err(StorageError::Offline(reason.to_string())))
    }

    /// Returns whether the shard's file has the whole state of the log.
    pub(crate) fn is_fully_checkpointed(&self) -> bool {
        let Offsets { recovery_point, end, .. } = self.offsets;
        let is_waiting =
            self.checkpoint.is_waiting() || self.truncation.is_journaled() || self.is_rolling;
        self.status == Status::Open
            && !is_waiting
            && self.append_times.as_ref().is_none_or(|times| times.is_written())
            && recovery_point.offset() == end.offset()
            && self.active().is_written()
            && !self.active().index_entries_wait()
    }

    pub(crate) fn set_config(&mut self, config: Rc<LogConfig>) {
        if self.config.compaction.is_none() && config.compaction.is_some() {
            self.cleaning.first_pass_end = self.offsets().end.offset();
        }
        self.config = config;
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.status == Status::Closed
    }

    /// Takes the log offline. Returns whether it was online until now.
    pub(crate) fn go_offline(&mut self, reason: &str) -> bool {
        let was_open = self.status == Status::Open;
        if was_open {
            self.status = Status::Offline(reason.to_string());
        }
        was_open
    }

    /// Ends the log's work and closes its files.
    pub(crate) fn close(&mut self) {
        self.status = Status::Closed;
        self.open_files.forget();
        self.segments.iter_mut().for_each(Segment::close);
    }
}
