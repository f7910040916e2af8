//! Applies a leader's messages to a follower's log. Any failure ends the subscription at once, so
//! that no later batch is appended after a hole.

use std::fmt::Display;
use std::rc::Rc;

use bytes::BytesMut;
use ringlane_batch::{BatchView, LogEndOffset, Offset};
use ringlane_reactor::Queue;
use ringlane_storage::{AppendError, BatchBuffer, CopySource, Origin, StorageError};
use tracing::{info, warn};

use super::{Follower, follows, producers};
use crate::partition::{Alignment, Partition};
use crate::replication::errors::Cause;
use crate::replication::message::{Align, LeaderMessage, Position};
use crate::replication::truncated;
use crate::shard::replication::Header;
use crate::shard::replication::followings::{Slot, State, Subscription};

impl Follower {
    /// Handles a message, unless its subscription has ended.
    pub(super) async fn handle(&self, header: Header, message: LeaderMessage, frame_bytes: usize) {
        let slot = self.following.slot(header.key);
        let Some(slot) = slot.filter(|slot| slot.get().header == header) else { return };
        let mut current = slot.get();
        let Some(partition) = self.partition(&mut current) else { return };
        match (message, current.state) {
            (LeaderMessage::Align(align), State::Subscribed) => {
                self.following.change(header, |current| current.state = State::Aligning);
                partition.log.producer_state().date_copies(None);
                // Other partitions go on while this one waits for the disk.
                let align = self.clone().align(header, partition, align);
                self.shard.reactor.spawn(Queue::Replication, align).detach();
            }
            (LeaderMessage::Batches(position, records), State::Running(from)) => {
                let appended = match check_position(position, from, partition.log.log_end()) {
                    Ok(()) => self.append(header, &partition, position, records, frame_bytes).await,
                    Err(error) => Err(error),
                };
                match appended {
                    _ if !follows(&partition, header) => {}
                    Ok(()) => self.follow_offsets(header, &slot, &partition, position),
                    Err(error) => self.fail(header, &partition, Cause::AppendFailed, &error),
                }
            }
            (LeaderMessage::Ages(ages), _) => {
                // A leader that sends no append times has none.
                partition.log.dating().copy(None, ages.leader_epoch, ages.end);
                partition.log.producer_state().date_copies(Some(ages));
            }
            (LeaderMessage::AppendAges(end, ages), _) => {
                partition.date_copies(end, Some(ages), self.shard.timestamp_ms());
            }
            (LeaderMessage::Reject, _) => {
                self.following.back_off_rejected(header, self.shard.reactor.now());
            }
            // What was on its way when the replica became unfit.
            _ => {}
        }
    }

    async fn align(self, header: Header, partition: Rc<Partition>, mut align: Align) {
        let current = self.following.current(header).filter(|_| follows(&partition, header));
        let Some(Subscription { must_reset, was_aligned, overlap, .. }) = current else { return };
        let log = partition.summary();
        if must_reset {
            align.truncate_to = None;
        }
        // The leader has deleted or compacted the records before these offsets on purpose. An
        // incomplete copy that leads never had the last record before its purged end.
        let lost_from = align.truncate_to.unwrap_or(align.log_start.max(align.purged_end.plus(-1)));
        if !must_reset && let Err(error) = truncated::save(&self.shard, &partition, lost_from).await
        {
            let error = format!("cannot save the records that the leader lacks: {error}");
            return self.fail(header, &partition, Cause::TruncateFailed, &error);
        }
        if self.following.current(header).is_none() || !follows(&partition, header) {
            return;
        }
        let is_trusted = was_aligned || align.continues_copy || self.is_electable(&partition);
        let alignment = match align.truncate_to {
            None => reset(align, overlap),
            // Retention has outdated the subscription.
            Some(end) if end < log.start => return self.following.end(header, State::New),
            // After an unclean election. Earlier records were removed in favour of those that go.
            Some(end) if end < self.compacted_end(&partition) => return self.discard(header, None),
            // This leader may lack the records that replaced those which the copy has skipped.
            Some(end) if end < partition.log.required_end() && !is_trusted => {
                Cause::IncompleteCopy.emit_for(header.key);
                return self.discard(header, None);
            }
            Some(end) => Alignment::Truncate(end),
        };
        if matches!(alignment, Alignment::Reset { .. }) && log.start < log.end {
            let (topic, partition) = (&partition.topic, header.key.1.0);
            info!(%topic, partition,
                "this replica cannot catch up, and will replicate the whole log again"
            );
        }
        if let Err(error) = partition.align(alignment).await {
            return self.fail(header, &partition, Cause::TruncateFailed, &error);
        }
        if (align.source.is_some() || partition.log.compaction().source().is_some())
            && let Err(error) = Box::pin(partition.as_truncation(adopt(&partition, align))).await
        {
            return self.fail(header, &partition, Cause::TruncateFailed, &error);
        }
        let is_new = matches!(alignment, Alignment::Reset { .. }) || !self.is_electable(&partition);
        if is_new
            && producers::may_be_missing(&self.shard, &partition)
            && let Err(error) = Box::pin(producers::inherit(&self.shard, &partition)).await
        {
            let error = format!("cannot copy the leader's producer state: {error}");
            return self.fail(header, &partition, Cause::TruncateFailed, &error);
        }
        let end = partition.log.log_end().offset();
        let from = match alignment {
            // Retention moved the log start past that offset before the truncation began.
            Alignment::Truncate(to) if end > to => return self.following.end(header, State::New),
            Alignment::Truncate(_) => end,
            Alignment::Reset { .. } => align.log_start,
        };
        self.following.change(header, |current| {
            (current.must_reset, current.was_aligned, current.overlap) = (false, true, None);
            if current.state == State::Aligning {
                current.state = State::Aligned(from);
            }
        });
        self.following.ready.mark_ready(header.key);
    }

    /// Takes an incomplete copy back to before an open transaction, and then subscribes.
    pub(super) async fn rewind(self, header: Header, partition: Rc<Partition>) {
        // Each step may reopen a transaction that overlaps, and scans a segment.
        const STEPS_MAX: usize = 8;
        for _ in 0..STEPS_MAX {
            let is_current =
                self.following.current(header).is_some() && follows(&partition, header);
            let may_rewind =
                is_current && !partition.is_truncating() && !self.is_electable(&partition);
            let Some(end) = partition.rewind_of_copy().filter(|_| may_rewind) else { break };
            if let Err(error) = partition.as_truncation(partition.rewind_copy(end)).await {
                return self.fail(header, &partition, Cause::TruncateFailed, &error);
            }
        }
        self.following.change(header, |current| {
            if current.state == State::Aligning {
                (current.state, current.was_rewound) = (State::New, true);
            }
        });
        self.following.ready.mark_ready(header.key);
    }

    /// Returns the offset before which a record may have replaced another one. A log that an old
    /// release has copied does not record that, so any committed record may have.
    fn compacted_end(&self, partition: &Partition) -> Offset {
        let log = &partition.log;
        if log.config().compaction.is_some() && !self.is_electable(partition) {
            log.compacted_end().max(partition.high_watermark().offset())
        } else {
            log.compacted_end()
        }
    }

    /// Ends the subscription, and makes the next one empty the log. The leader then removes this
    /// replica from the ISR first, if it is in it.
    fn discard(&self, header: Header, overlap: Option<(Offset, Offset)>) {
        self.following.change(header, |one| (one.must_reset, one.overlap) = (true, overlap));
        self.following.end(header, State::New);
    }

    /// Appends the leader's batches as they are, until the subscription ends.
    async fn append(
        &self,
        header: Header,
        partition: &Partition,
        position: Position,
        mut records: BytesMut,
        frame_bytes: usize,
    ) -> Result<(), AppendError> {
        let reactor = &self.shard.reactor;
        if self.is_throttled(partition) {
            let throttle = &self.shard.replication.throttles.received;
            throttle.take_replicated(records.len(), self.is_in_sync(partition), reactor.now());
            // The pause must not wait for the commit.
            self.following.ready.mark_ready(header.key);
        }
        let known = partition.log.log_end().offset().max(partition.log.required_end());
        if !records.is_empty() && position.compacted_end > known {
            inherit_compacted_end(partition, position.compacted_end).await?;
        }
        while !records.is_empty() && follows(partition, header) {
            let batch = BatchView::parse(&records);
            let batch = batch.map_err(|error| AppendError::Malformed(error.to_string()))?;
            if !batch.crc_is_valid() {
                return Err(AppendError::Malformed("its checksum does not match".to_owned()));
            }
            let (base, next) = (batch.base_offset(), batch.next_offset());
            let (log, end) = (&partition.log, partition.log.log_end().offset());
            if base < end && end < next {
                Cause::OverlappingBatch.emit_for(header.key);
                self.discard(header, Some((base, next)));
                break;
            }
            if end < base && batch.leader_epoch() > log.latest_epoch() {
                // The epoch may have begun inside the gap, which a later comparison must know.
                inherit_compacted_end(partition, base).await?;
                if !follows(partition, header) {
                    break;
                }
            }
            if partition.is_mirror() {
                partition.date_mirrored(next);
            }
            let len = batch.len();
            let mut bytes = records.split_to(len);
            let batch = &mut BatchBuffer::in_frame(&mut bytes, frame_bytes);
            partition.append_buffer(batch, Origin::Replication, self.shard.timestamp_ms()).await?;
        }
        Ok(())
    }

    /// Adopts the leader's high watermark and log start.
    fn follow_offsets(
        &self,
        header: Header,
        slot: &Slot,
        partition: &Rc<Partition>,
        position: Position,
    ) {
        if slot.get().header == header {
            slot.update(|it| Subscription {
                leader_start: position.log_start,
                rejections: 0,
                ..it
            });
            partition.follow_high_watermark(position.high_watermark);
            if position.log_start > partition.log.log_start().offset() {
                self.start_trim(header, partition);
            }
        }
    }

    /// Moves the log start to the leader's in a task of its own, because it waits for the disk.
    fn start_trim(&self, header: Header, partition: &Rc<Partition>) {
        self.following.change(header, |current| {
            if current.trimming_from.is_none() {
                current.trimming_from = Some(partition.log.log_start().offset());
                let trim = self.clone().trim(header, partition.clone());
                self.shard.reactor.spawn(Queue::Replication, trim).detach();
            }
        });
    }

    /// Runs until the log start has reached the leader's, across the subscriptions of one epoch.
    async fn trim(self, Header { key, leader_epoch, .. }: Header, partition: Rc<Partition>) {
        let in_epoch = |current: &Subscription| current.header.leader_epoch == leader_epoch;
        while let Some(current) = self.following.find(key).filter(in_epoch) {
            let Subscription { header, leader_start, .. } = current;
            let (start, high_watermark) = (partition.log.log_start(), partition.high_watermark());
            let is_due = start.offset() < leader_start && leader_start <= high_watermark.offset();
            let trimming_from = is_due.then_some(start.offset());
            self.following.change(header, |current| current.trimming_from = trimming_from);
            self.following.ready.mark_ready(key);
            if !is_due {
                return;
            }
            let trimmed = partition.log.delete_records_before(leader_start, high_watermark).await;
            if let Err(error) = trimmed {
                self.fail(header, &partition, Cause::TruncateFailed, &error);
            }
        }
    }

    fn fail(&self, header: Header, partition: &Partition, cause: Cause, error: &dyn Display) {
        cause.emit_for(header.key);
        self.following.end(header, State::Failed);
        // A log that went offline has logged why.
        if partition.log.is_online() {
            let (topic, partition) = (&partition.topic, header.key.1.0);
            warn!(%topic, partition,
                "this replica cannot replicate from its leader, retrying: {error}"
            );
        }
    }
}

/// Makes this leader the source of an aligned log's next batches.
async fn adopt(partition: &Partition, align: Align) -> Result<(), StorageError> {
    let log = &partition.log;
    // The records that the log has were cleaned as far as their own sources had come.
    let before = log.compaction().source().map_or(Offset::ZERO, |it| it.cleaned_end);
    let cleaned_end = |leaders: Offset| match align.continues_copy {
        _ if log.size_bytes() == 0 => leaders,
        _ if before <= log.log_end().offset() => before,
        true => before.min(leaders),
        false => Offset::ZERO,
    };
    let source =
        align.source.map(|it| CopySource { cleaned_end: cleaned_end(it.cleaned_end), ..it });
    log.compaction().set_source(source).await?;
    if align.continues_copy {
        log.inherit_compaction(Offset::ZERO, align.purged_end).await?;
    }
    Ok(())
}

/// Records, durably, that the next batches were compacted with the records before `end`.
async fn inherit_compacted_end(partition: &Partition, end: Offset) -> Result<(), AppendError> {
    let inherited = Box::pin(partition.log.inherit_compaction(end, Offset::ZERO)).await;
    inherited.map_err(|error| AppendError::Offline(error.to_string()))
}

/// Checks that a message continues the log. A subscription starts at `from`, which is after the log
/// end only where the leader's log starts inside a batch.
fn check_position(
    position: Position,
    from: Offset,
    log_end: LogEndOffset,
) -> Result<(), AppendError> {
    match position.follows {
        Some(found) if found != log_end.offset().max(from) => {
            Err(AppendError::UnexpectedOffset { found, log_end })
        }
        _ => Ok(()),
    }
}

/// Returns where an emptied log restarts. `overlap` is the batch inside which it ended.
fn reset(align: Align, overlap: Option<(Offset, Offset)>) -> Alignment {
    let Align { log_start, purged_end, .. } = align;
    // Batches are copied whole, so the log must begin with the one that holds the leader's start.
    let first_batch = overlap.filter(|(base, next)| (*base..*next).contains(&log_start));
    Alignment::Reset { start: first_batch.map_or(log_start, |(base, _)| base), purged_end }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_does_not_continue_the_log_is_an_error() {
        let is_taken = |follows, from, log_end| {
            let follows = Some(Offset(follows));
            let [high_watermark, log_start, compacted_end] = [Offset::ZERO; 3];
            let position = Position { high_watermark, log_start, follows, compacted_end };
            check_position(position, Offset(from), LogEndOffset(log_end)).is_ok()
        };
        assert!(is_taken(20, 0, 20) && is_taken(15, 15, 10));
        assert!(!is_taken(30, 0, 20) && !is_taken(10, 0, 20) && !is_taken(20, 15, 10));
    }

    #[test]
    fn a_log_restarts_at_the_batch_that_holds_the_log_start_of_the_leader() {
        let (purged_end, overlap) = (Offset(0), Some((Offset(10), Offset(20))));
        for (log_start, overlap, start) in [(15, None, 15), (15, overlap, 10), (20, overlap, 20)] {
            let align = Align::plain(None, Offset(log_start), purged_end);
            assert_eq!(
                reset(align, overlap),
                Alignment::Reset { start: Offset(start), purged_end }
            );
        }
    }
}
