//! The methods of a partition's log. Each part of its state (`log/shared.rs`) has a file that owns
//! its fields.

pub(crate) mod aborted;
pub(crate) mod aborted_check;
pub(crate) mod aborted_index;
mod append;
pub(crate) mod append_times;
mod batch_buffer;
pub(crate) mod batch_cache;
pub(crate) mod cleaning;
pub(crate) mod compacted;
pub(crate) mod copy_source;
pub(crate) mod dating;
pub(crate) mod durability;
pub(crate) mod forgetting;
pub(crate) mod handover;
mod journaled;
mod lifecycle;
mod marker_lookahead;
mod open_files;
pub(crate) mod patch;
pub(crate) mod producers;
pub(crate) mod read;
pub(crate) mod relocation;
pub(crate) mod replace;
mod restart;
pub(crate) mod retention;
mod shared;
pub(crate) mod state;
pub(crate) mod transactions;
mod truncate;
mod truncation;
pub(crate) mod write;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use ringlane_batch::{
    BatchView, DurableEndOffset, HighWatermark, LastStableOffset, LeaderEpoch, LogEndOffset,
    LogStartOffset, Offset, ProducerEpoch, ProducerId, RecoveryPoint, Sequence, TimestampMs,
    TopicId,
};
use ringlane_reactor::{Notified, Reactor};

use crate::checkpoint::log_part::checkpoint_log;
use crate::config::LogConfig;
use crate::error::{AppendError, ReadError, StorageError};
use crate::producer_state::ProducerEntry;
use crate::producer_state::verification::Verification;
use crate::types::{
    AbortedTransaction, Appended, DamagedRange, LogKey, OpenTransaction, TransactionVersion,
};
use append::Append;
use dating::Dating;
use producers::Producers;
use retention::Retention;
use write::sync::register_if_wanted;

pub use crate::segment::span_reader::{SpanPiece, SpanReader};
pub use crate::types::Fetched;
pub use append::Origin;
pub use batch_buffer::BatchBuffer;
pub use lifecycle::NewLog;
pub use read::lookup::TimestampedOffset;
use read::span::SpanRequest;
pub use read::span::{NoSpan, Span};
pub use relocation::{Pace, Relocation};
pub(crate) use shared::LogShared;
pub use shared::{AcknowledgeableListener, Log};

impl Log {
    /// Returns the first offset that can be read.
    pub fn log_start(&self) -> LogStartOffset {
        self.0.state.borrow().offsets().start
    }

    /// Returns the offset that the next append gets.
    pub fn log_end(&self) -> LogEndOffset {
        self.0.state.borrow().offsets().end
    }

    /// Returns where the segment ends that holds `offset`. A read from there ends there at the
    /// latest, unless it passes over that segment.
    pub fn segment_end(&self, offset: Offset) -> Offset {
        let state = self.0.state.borrow();
        state.segment_end(state.segment_index(offset.max(state.segments[0].base)))
    }

    /// Returns where the segment begins that holds `offset`, or the nearest one.
    pub fn segment_base(&self, offset: Offset) -> Offset {
        read::segment_base(self, offset)
    }

    /// Returns the size of the segments that begin at `offset` or later.
    pub fn bytes_from(&self, offset: Offset) -> u64 {
        let state = self.0.state.borrow();
        let later = state.segments.iter().rev().take_while(|segment| segment.base >= offset);
        later.map(|segment| segment.len).sum()
    }

    /// Like [`Log::bytes_from`], with a share of the segment that holds `offset`, as if its records
    /// had one size.
    pub fn estimate_bytes_from(&self, offset: Offset) -> u64 {
        let state = self.0.state.borrow();
        let index = state.segment_index(offset.max(state.segments[0].base));
        let (segment, end) = (&state.segments[index], state.segment_end(index));
        let records = end.distance_from(segment.base).max(1);
        let share = (end.distance_from(offset) as f64 / records as f64).clamp(0.0, 1.0);
        let later: u64 = state.segments[index + 1..].iter().map(|segment| segment.len).sum();
        later + (segment.len as f64 * share) as u64
    }

    /// Returns the end of what survives a power cut. On a log that is not durable it lags behind
    /// until the next checkpoint.
    pub fn durable_end(&self) -> DurableEndOffset {
        self.0.state.borrow().offsets().durable
    }

    /// Returns where the scan after a crash would start.
    pub fn recovery_point(&self) -> RecoveryPoint {
        self.0.state.borrow().offsets().recovery_point
    }

    /// Returns the end of the segments that are complete, on disk, and never written again.
    /// Compaction may replace them. It is at most the recovery point.
    pub(crate) fn sealed_end(&self) -> Offset {
        let state = self.0.state.borrow();
        state.checkpoint.recorded_segment().min(state.offsets().recovery_point.offset())
    }

    /// Starts a round of checkpoints soon. It seals the segments that are complete by then.
    pub(crate) fn want_checkpoint(&self) {
        self.0.manager().want_round();
    }

    /// Completes when the durable end moves next, or the log goes offline or is closed. Check those
    /// after calling this and before awaiting it.
    pub fn durable_changed(&self) -> Notified {
        self.0.durable_changed.notified()
    }

    /// Returns the id of the topic, which its directory carries.
    pub fn topic_id(&self) -> TopicId {
        self.0.state.borrow().key.0
    }

    /// Returns the log's directory.
    pub fn directory(&self) -> PathBuf {
        self.0.state.borrow().dir.clone()
    }

    /// Returns how many bytes the disk has read for its readers since it was opened, with the
    /// readahead that they started.
    pub fn disk_read_bytes(&self) -> u64 {
        self.0.state.borrow().open_files.disk_read_bytes.get()
    }

    /// Returns bytes of all batches in the log.
    pub fn size_bytes(&self) -> u64 {
        self.0.state.borrow().segments.iter().map(|segment| segment.len).sum()
    }

    /// Returns how many segments the log has; at least one.
    pub fn segment_count(&self) -> usize {
        self.0.state.borrow().segments.len()
    }

    /// Returns how many idempotent producers the log remembers.
    pub fn producer_count(&self) -> usize {
        self.0.state.borrow().producers.len()
    }

    /// Returns what the log remembers of each idempotent producer, by id.
    pub fn producers(&self) -> Vec<ProducerEntry> {
        self.0.state.borrow().producers.inspect().collect()
    }

    /// Returns its idempotent producers.
    pub fn producer_state(&self) -> Producers<'_> {
        Producers(self)
    }

    /// Returns the reactor of its shard.
    pub fn reactor(&self) -> &Reactor {
        &self.0.reactor
    }

    /// Returns when its batches were appended.
    pub fn dating(&self) -> Dating<'_> {
        Dating(self)
    }

    /// Returns the last timestamp of the open transaction that has been idle for longest.
    pub fn idlest_transaction(&self) -> Option<TimestampMs> {
        self.0.state.borrow().producers.idlest_transaction()
    }

    /// Returns the open transaction of a producer.
    pub fn transaction_of(&self, producer_id: ProducerId) -> Option<OpenTransaction> {
        self.0.state.borrow().producers.transaction_of(producer_id)
    }

    /// Returns up to where `read_committed` consumers may read: the first offset of the earliest
    /// transaction that is open, or whose marker is not below `high_watermark` yet. Without one that
    /// is the high watermark. Transactions that ended before the log was opened or truncated do not
    /// hold it back.
    pub fn last_stable_offset(&self, high_watermark: HighWatermark) -> LastStableOffset {
        transactions::last_stable_offset(self, high_watermark)
    }

    /// Frees what the log remembers of transactions whose marker is below `high_watermark`.
    pub fn forget_stable_transactions(&self, high_watermark: HighWatermark) {
        self.0.state.borrow_mut().producers.forget_stable_transactions(high_watermark.offset());
    }

    /// Returns the aborted transactions with records or a marker in `from..to`, in the order of their
    /// markers. A `read_committed` consumer that fetches this range needs them. Ready at the first
    /// poll when there are none, or when the range is near the log's end.
    ///
    /// # Errors
    /// `Disk`, `Closed`.
    pub async fn aborted_transactions(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        aborted::aborted_transactions(self, from, to).await
    }

    /// Returns what [`Log::aborted_transactions`] would, if that needs no file.
    pub fn cached_aborted_transactions(
        &self,
        from: Offset,
        to: Offset,
    ) -> Option<Vec<AbortedTransaction>> {
        aborted::cached(self, from, to)
    }

    /// Like [`Log::aborted_transactions`], for a result that will outlive the log. It reads the
    /// batches to compare the indexes with their markers, and rebuilds those that are wrong.
    ///
    /// # Errors
    /// As [`Log::read`].
    pub async fn checked_aborted_transactions(
        &self,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let pace = async |_| self.0.reactor.yield_now().await;
        Ok(aborted_check::checked_aborted(self, from..to, pace).await?.sorted())
    }

    /// Says what to do before a transactional batch is appended that begins with `first_sequence`.
    /// That is `NONE` for the offsets of a group coordinator. `version` is the producer's.
    ///
    /// A guard counts for one transaction, until its first append or its marker. Later batches that
    /// ask meanwhile get the same one. None of them can be appended before the lowest sequence.
    pub fn begin_verification(
        &self,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        first_sequence: Sequence,
        version: TransactionVersion,
    ) -> Verification {
        let (id, epoch) = (producer_id, producer_epoch);
        transactions::begin_verification(self, id, epoch, first_sequence, version)
    }

    /// Returns whether `batch` gets [`AppendError::OutOfOrderSequence`] because its producer uses
    /// the sequences of an aborted transaction again. Its later batches may need a new epoch.
    pub fn refuse_reused_sequence(&self, batch: &BatchView<'_>) -> bool {
        self.0.state.borrow_mut().producers.refuse_reused_sequence(batch)
    }

    /// Returns the settings in force.
    pub fn config(&self) -> Rc<LogConfig> {
        self.0.state.borrow().config.clone()
    }

    /// Returns the offset before which everything may be acknowledged. This is the durable end of a
    /// durable log, and the log end of another. `flush.messages` may ask for a sync first.
    pub fn acknowledgeable_end(&self) -> Offset {
        self.0.state.borrow().acknowledgeable_end()
    }

    /// Returns the key of the log.
    pub fn key(&self) -> LogKey {
        self.0.state.borrow().key
    }

    /// Changes the settings, from the next append on. Switching durability on syncs what was
    /// appended without it. Logs may share their settings.
    pub fn set_config(&self, config: impl Into<Rc<LogConfig>>) {
        self.0.state.borrow_mut().set_config(config.into());
        // A log that is not durable acknowledges what its file has.
        self.flush_or_go_offline();
        register_if_wanted(self);
        self.0.notify_durable();
    }

    /// Returns the newest leader epoch that has a batch or was assigned; `NONE` in a log without
    /// one.
    pub fn latest_epoch(&self) -> LeaderEpoch {
        self.0.state.borrow().epochs.latest()
    }

    /// Starts the leader epoch `epoch` at the log's end (KIP-101). Does nothing if the log has it
    /// already.
    ///
    /// # Panics
    /// When the log has seen a newer epoch: the controller assigns them in order.
    pub fn assign_epoch(&self, epoch: LeaderEpoch) {
        let mut state = self.0.state.borrow_mut();
        let end = state.offsets().end.offset();
        state.assign_epoch(epoch, end);
    }

    /// Forgets the epochs that begin at the log's end. Their leaders wrote nothing here. The log
    /// may get records of earlier epochs from a leader that has them.
    pub fn forget_unwritten_epochs(&self) {
        let mut state = self.0.state.borrow_mut();
        let end = state.offsets().end.offset();
        state.epochs.truncate_from_end(end);
    }

    /// Refuses what earlier leaders append from now on, also what waits in [`Log::append`]. Else it
    /// could come after the records of the leader of `epoch`, once this log follows that one.
    pub fn fence(&self, epoch: LeaderEpoch) {
        let mut state = self.0.state.borrow_mut();
        state.fence = state.fence.max(epoch);
    }

    /// Serves OffsetForLeaderEpoch (KIP-101, KIP-279): returns the newest epoch not after `epoch`,
    /// and the offset after its last record. `None` (UNDEFINED_EPOCH) where the log cannot know.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let state = self.0.state.borrow();
        state.epochs.end_offset_for(epoch, state.offsets().end)
    }

    /// Returns each leader epoch and where it begins, the oldest first.
    pub fn epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        self.0.state.borrow().epochs.entries().to_vec()
    }

    /// Returns the epoch of the record at `offset`, `NONE` before the first known one.
    pub fn epoch_at(&self, offset: Offset) -> LeaderEpoch {
        self.0.state.borrow().epochs.epoch_at(offset)
    }

    /// Returns whether the log is neither offline nor closed.
    pub fn is_online(&self) -> bool {
        self.0.state.borrow().offline_reason().is_none()
    }

    /// Returns why the log is not online.
    pub fn offline_reason(&self) -> Option<String> {
        self.0.state.borrow().offline_reason().map(str::to_string)
    }

    /// Takes the log offline for good. It refuses appends, and nothing more becomes durable.
    pub fn go_offline(&self, reason: &str) {
        self.0.go_offline(reason);
    }

    /// Replaces the listener that is notified of each change of what the log may acknowledge.
    pub fn set_listener(&self, listener: Weak<dyn AcknowledgeableListener>) {
        *self.0.listener.borrow_mut() = Some(listener);
    }

    /// Makes everything appended so far durable, together with the other logs of the shard. Moves
    /// the recovery point past it.
    ///
    /// # Errors
    /// The disk's; the log is offline then, unless the device is just full.
    pub async fn checkpoint(&self) -> Result<(), StorageError> {
        checkpoint_log(self).await
    }

    /// Appends one validated batch, and stamps it in place. It must be whole, of version 2, with
    /// the right CRC and countable records. `epoch` is that of the leader fetched from for
    /// [`Origin::Replication`], and else the leader's own. Ready at its first poll, unless a
    /// segment rolls, the disk is behind, an earlier append waits, or the time slice is used up.
    ///
    /// # Errors
    /// See [`AppendError`]. The log is then unchanged.
    pub async fn append(
        &self,
        batch: &mut [u8],
        epoch: LeaderEpoch,
        origin: Origin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        append::append(self, &mut batch.into(), Append { epoch, origin, now_ms, caches: false })
            .await
    }

    /// While set, appends fail with [`AppendError::Offline`] instead of waiting for the device,
    /// also those that wait already. The log stays online.
    pub fn set_interrupted(&self, is_interrupted: bool) {
        if self.0.is_interrupted.replace(is_interrupted) != is_interrupted {
            self.0.manager().0.interrupted.notify_all();
            self.0.notify_durable();
        }
    }

    /// Returns what [`Log::set_interrupted`] has set.
    pub fn is_interrupted(&self) -> bool {
        self.0.is_interrupted.get()
    }

    /// Appends a batch as [`Log::append`] does, and caches it for consumers that keep up.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub async fn append_and_cache(
        &self,
        batch: &mut [u8],
        epoch: LeaderEpoch,
        origin: Origin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_buffer(&mut batch.into(), epoch, origin, now_ms).await
    }

    /// Like [`Log::append_and_cache`], and keeps the batch's own memory where it can.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub async fn append_buffer(
        &self,
        batch: &mut BatchBuffer<'_>,
        epoch: LeaderEpoch,
        origin: Origin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        append::append(self, batch, Append { epoch, origin, now_ms, caches: true }).await
    }

    /// Does [`Log::append_buffer`] if that needs no wait. Otherwise it returns `None`, and neither
    /// the log's records nor the batch have changed.
    pub fn try_append(
        &self,
        batch: &mut BatchBuffer<'_>,
        epoch: LeaderEpoch,
        origin: Origin,
        now_ms: i64,
    ) -> Option<Result<Appended, AppendError>> {
        append::try_append(self, batch, Append { epoch, origin, now_ms, caches: true })
    }

    /// Caches the batches that are appended from now on, for a reader that has everything and waits
    /// for more.
    pub fn enable_batch_cache(&self) {
        batch_cache::enable_batch_cache(self)
    }

    /// Returns the last appended `batch` for a reader that is caught up. The log goes on caching.
    pub fn share_appended(&self, batch: &mut BatchBuffer<'_>) -> Bytes {
        batch_cache::note_read_to_end(self);
        batch.share()
    }

    /// Returns what [`Log::read`] would, if it is cached.
    pub fn read_cached(
        &self,
        from: Offset,
        max_bytes: usize,
        until: Offset,
        at_least_one: bool,
    ) -> Option<Fetched> {
        batch_cache::read_cached(self, from, max_bytes, until, at_least_one)
    }

    /// Returns whether the batch that holds `offset` is among those of [`Log::read_cached`].
    pub fn is_cached(&self, offset: Offset) -> bool {
        batch_cache::is_cached(self, offset)
    }

    /// Reads whole batches from the one that holds `from`, ending before `until` (the reader's high
    /// watermark). Returns at most `max_bytes` of them. The first may be larger with
    /// `at_least_one`. Ends at the end of a segment at the latest, and skips segments that
    /// compaction left without records. Ready at its first poll when the batches are in the page
    /// cache and their segment is open.
    ///
    /// # Errors
    /// `OffsetOutOfRange` outside `log_start..=log_end`, `Damaged` where the batch that holds
    /// `from` is, `Disk`, `Closed`.
    pub async fn read(
        &self,
        from: Offset,
        max_bytes: usize,
        until: Offset,
        at_least_one: bool,
    ) -> Result<Fetched, ReadError> {
        read::read(self, from, max_bytes, until, at_least_one, read::Reader::Consumer).await
    }

    /// Reads as [`Log::read`] does, up to the log end, and skips no batch that compaction emptied.
    ///
    /// # Errors
    /// As [`Log::read`].
    pub async fn read_for_follower(
        &self,
        from: Offset,
        max_bytes: usize,
    ) -> Result<Fetched, ReadError> {
        read::read(self, from, max_bytes, Offset(i64::MAX), true, read::Reader::Follower).await
    }

    /// Reads as [`Log::read`] does, but does not count as a lagging consumer, for whom appends
    /// would go through the page cache.
    ///
    /// # Errors
    /// As [`Log::read`].
    pub async fn read_for_upload(
        &self,
        from: Offset,
        max_bytes: usize,
        until: Offset,
    ) -> Result<Fetched, ReadError> {
        read::read(self, from, max_bytes, until, true, read::Reader::Upload).await
    }

    /// Returns the offset after the last tombstone or transaction marker that compaction purged,
    /// here or in the log that this one was copied from. A replica that ends before it cannot catch
    /// up by appending.
    pub fn purged_end(&self) -> Offset {
        self.0.state.borrow().cleaning.compacted.purged_end.min(self.log_end().offset())
    }

    /// Returns the offset before which compaction may have removed records, here or in the log that
    /// this one was copied from. All records before it were committed.
    pub fn compacted_end(&self) -> Offset {
        self.0.state.borrow().cleaning.compacted.end.min(self.log_end().offset())
    }

    /// Returns the offset before which records have caused the removal of others, here or in the
    /// log that this one was copied from. A log that ends before it is an incomplete copy: it lacks
    /// records, and those that replaced them.
    pub fn required_end(&self) -> Offset {
        self.0.state.borrow().cleaning.compacted.required_end()
    }

    /// Declares, durably, that an incomplete copy will get no records of its source from `end` on.
    /// Every other replica then counts as having missed a purge, because it may have records that
    /// this log lacks.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn abandon_copy(&self, end: Offset) -> Result<(), StorageError> {
        compacted::abandon_copy(self, end).await
    }

    /// Raises [`Log::compacted_end`] and [`Log::purged_end`], durably, before this log copies one
    /// that compaction has changed so far.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn inherit_compaction(
        &self,
        end: Offset,
        purged_end: Offset,
    ) -> Result<(), StorageError> {
        compacted::inherit(self, cleaning::Compacted { end, purged_end }).await
    }

    /// Returns its progress in compaction, and in copying a compacted log.
    pub fn compaction(&self) -> compacted::CompactionState<'_> {
        compacted::CompactionState(self)
    }

    /// Makes compaction retain the tombstones and transaction markers from `limit` on, however old
    /// they are. `None` lifts the limit.
    pub fn set_purge_limit(&self, limit: Option<Offset>) {
        self.0.state.borrow_mut().cleaning.purge_limit = limit.unwrap_or(Offset(i64::MAX));
    }

    /// Returns how often compaction has replaced segments since the log was opened. Records and a
    /// list of aborted transactions match if this count is the same before and after both reads.
    pub fn compaction_count(&self) -> u64 {
        self.0.state.borrow().cleaning.replacements
    }

    /// Returns the range of a file with the batches from the one that holds `from`. It ends before
    /// `until`, the reader's high watermark. The range has as many of `bytes` as possible, all in
    /// the page cache. `None` otherwise, or when anything is wrong: [`Log::read`] says more.
    pub async fn span(
        &self,
        from: Offset,
        bytes: RangeInclusive<usize>,
        until: Offset,
    ) -> Option<Span> {
        read::span::span(self, SpanRequest::new(from, until, bytes, false)).await
    }

    /// Finds the batches that [`Log::read`] would return, as far as they are in their file, but
    /// does not read them. They have as many of `bytes` as possible, or more with `at_least_one`.
    ///
    /// # Errors
    /// Why there are none. [`Log::read`] then returns the batches, or says what is wrong.
    pub async fn span_reader(
        &self,
        from: Offset,
        bytes: RangeInclusive<usize>,
        until: Offset,
        at_least_one: bool,
    ) -> Result<SpanReader, NoSpan> {
        read::span::span_reader(self, SpanRequest::new(from, until, bytes, at_least_one)).await
    }

    /// Returns the first record whose timestamp is `timestamp` or later; `None` when all are older.
    ///
    /// # Errors
    /// `Disk`, `Closed`.
    pub async fn offset_for_timestamp(
        &self,
        timestamp: TimestampMs,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        read::lookup::offset_for_timestamp(self, timestamp).await
    }

    /// Returns the first record with the largest timestamp of all (KIP-734); `None` in a log
    /// without timestamps.
    ///
    /// # Errors
    /// `Disk`, `Closed`.
    pub async fn max_timestamp(&self) -> Result<Option<TimestampedOffset>, ReadError> {
        read::lookup::max_timestamp(self).await
    }

    /// Returns the ranges that are known to be damaged, in order. Reads in them fail with
    /// [`crate::ReadError::Damaged`].
    pub fn damaged_ranges(&self) -> Vec<DamagedRange> {
        read::damage::damaged_ranges(self)
    }

    /// Reads all segments, the active one too, and adds what it finds to the
    /// [damaged ranges](Log::damaged_ranges).
    ///
    /// # Errors
    /// The disk's, also if a segment is removed or replaced meanwhile.
    pub async fn find_damage(&self) -> std::io::Result<()> {
        read::damage::find_all(self).await
    }

    /// Drops every batch that ends at `offset` or later, durably. Returns the new end: `offset`, or
    /// the base of the batch that straddled it. Does nothing when the log ends before. An offset
    /// before the log start counts as the log start.
    ///
    /// # Errors
    /// The disk's. The log is offline then, except when space or a descriptor was missing before
    /// anything was done.
    pub async fn truncate_to(&self, offset: Offset) -> Result<LogEndOffset, StorageError> {
        truncate::truncate_to(self, offset).await
    }

    /// Restarts the log at `offset`, durably: it starts and ends there. All records go, and
    /// producers and epochs are forgotten. After a crash the log is as before, or begins at
    /// `offset`. For a follower whose leader's log starts after the end of this one.
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    ///
    /// # Panics
    /// When the log ends at `offset` or after it.
    pub async fn restart_at(&self, offset: Offset) -> Result<(), StorageError> {
        restart::restart_at(self, offset).await
    }

    /// Empties the log as [`Log::restart_at`] does, at any `offset`. After a crash or an error the
    /// log is as before, or empty at `offset`, or has an [unfinished reset](Log::unfinished_reset).
    ///
    /// # Errors
    /// As [`Log::truncate_to`].
    pub async fn reset_to(&self, offset: Offset) -> Result<(), StorageError> {
        restart::reset_to(self, offset).await
    }

    /// Returns the target of a [`Log::reset_to`] that was interrupted after it had emptied the log.
    /// The log's offsets mean nothing until that call is repeated.
    pub fn unfinished_reset(&self) -> Option<Offset> {
        restart::unfinished_reset(self)
    }

    /// Removes the segments that the log's settings no longer want: too old, beyond the size, or
    /// before the log's start. Nothing at or above `high_watermark` goes. Returns how many were
    /// removed.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn enforce_retention(
        &self,
        high_watermark: HighWatermark,
    ) -> Result<usize, StorageError> {
        retention::enforce_retention(self, None, high_watermark).await
    }

    /// Like [`Log::enforce_retention`], with the bounds of a tiered log's local part. A closed
    /// segment ages from its closing or the log's opening, if its timestamps are later than both.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn retain(
        &self,
        retention: Retention,
        limit: HighWatermark,
    ) -> Result<usize, StorageError> {
        retention::enforce_retention(self, Some(retention), limit).await
    }

    /// Returns the offset before which [`Log::retain`] would remove the segments.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn expired_end(
        &self,
        retention: Retention,
        limit: HighWatermark,
    ) -> Result<Offset, StorageError> {
        retention::expired_end(self, Some(retention), limit).await
    }

    /// Returns the offset before which [`Log::enforce_retention`] would remove the segments.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn retention_end(&self, limit: HighWatermark) -> Result<Offset, StorageError> {
        retention::expired_end(self, None, limit).await
    }

    /// Rolls the active segment if [`Log::retain`] would remove it, but removes nothing.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn roll_if_expired(
        &self,
        retention: Retention,
        limit: HighWatermark,
    ) -> Result<(), StorageError> {
        retention::roll_if_expired(self, retention, limit).await
    }

    /// Returns a snapshot of the producers before `offset`, where a copy of this log starts. `None`
    /// unless `offset` lies between the base of the first segment and the log start.
    ///
    /// # Errors
    /// The disk's, or `Offline`.
    pub async fn producers_at(&self, offset: Offset) -> Result<Option<Vec<u8>>, StorageError> {
        producers::snapshot_at(self, offset).await
    }

    /// Durably adopts the result of [`Log::producers_at`], if this log is still empty at `offset`.
    ///
    /// # Errors
    /// The disk's, `Offline`, or `Corrupt` for a damaged snapshot.
    pub async fn inherit_producers(
        &self,
        offset: Offset,
        snapshot: &[u8],
    ) -> Result<(), StorageError> {
        producers::inherit(self, offset, snapshot).await
    }

    /// Like [`Log::inherit_producers`], for producers of which only an open transaction is known.
    ///
    /// # Errors
    /// The disk's, `Offline`, or `Corrupt` for a negative producer id.
    pub async fn inherit_transactions(
        &self,
        offset: Offset,
        open: &[(ProducerId, OpenTransaction)],
    ) -> Result<(), StorageError> {
        producers::inherit_transactions(self, offset, open).await
    }

    /// Moves the log's start to `offset`: reads before it are out of range, and segments wholly
    /// before it are removed. A log that starts there or later stays as it is. Returns the start,
    /// which is then durable.
    ///
    /// # Errors
    /// The disk's, or `Offline`; the start has then not moved.
    ///
    /// # Panics
    /// When `offset` is above `high_watermark`: records that are not yet committed are not deleted.
    pub async fn delete_records_before(
        &self,
        offset: Offset,
        high_watermark: HighWatermark,
    ) -> Result<LogStartOffset, StorageError> {
        retention::delete_records_before(self, offset, high_watermark).await
    }
}
