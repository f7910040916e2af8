//! Says when a log's records were written. It also passes the [append times](super::append_times)
//! on to the log's copies, so that copying renews no record's age.

use std::ops::Range;

use ringlane_batch::{BatchView, LeaderEpoch, Offset};

use super::Log;
use super::append_times::{AppendTime, is_late};
use super::read::lookup::segment_max_timestamp;
use super::read::with_source;
use crate::checkpoint::log_part::mark_dirty;
use crate::error::ReadError;
use crate::segment::{Batch, Source, header_of};

/// So many markers and aborted batches are skipped. The batch after them counts as a record.
const SKIPPED_MAX: usize = 64;

/// When a log's batches were appended.
pub struct Dating<'a>(pub(super) &'a Log);

impl Dating<'_> {
    /// Returns the times of all its batches, for a log that copies them.
    pub fn times(&self) -> Vec<AppendTime> {
        let state = self.0.0.state.borrow();
        state.append_times.as_ref().map(|times| times.entries().to_vec()).unwrap_or_default()
    }

    /// Returns the `end` of the last [`Self::copy`], until a batch comes that it does not cover.
    pub fn copied_end(&self) -> Option<Offset> {
        self.0.0.state.borrow().append_times.as_ref()?.copied_end()
    }

    /// Returns from when retention counts for `offsets`, unless their timestamps are later.
    pub fn appended_ms(&self, offsets: Range<Offset>) -> Option<i64> {
        self.0.0.state.borrow().appended_ms(offsets)
    }

    /// Returns when the last record was appended, or `None` if the log is empty. After a startup,
    /// the first call may read a time index.
    ///
    /// # Errors
    /// `Disk`, `Closed`.
    pub async fn last_append_ms(&self) -> Result<Option<i64>, ReadError> {
        let (timestamp_ms, appended_ms) = self.newest().await?;
        Ok(timestamp_ms.max(appended_ms).map(|ms| ms.min(self.0.0.reactor.wall_clock_ms())))
    }

    /// Returns the first offset of `offsets` that may have a record for a consumer, and about when
    /// that was appended. It reads only the headers of batches.
    ///
    /// # Errors
    /// `Disk`, `Closed`.
    pub async fn first_record(
        &self,
        mut offsets: Range<Offset>,
    ) -> Result<Option<(Offset, i64)>, ReadError> {
        let (log, mut skipped, mut first) = (self.0, 0, None);
        while !offsets.is_empty() {
            let from = offsets.start;
            let read = async |source: &Source| {
                source.is_search.set(true);
                header_of(source, from).await
            };
            let Some((batch, segment_end)) = with_source(log, from, read).await? else { break };
            let Some(batch) = batch else {
                offsets.start = segment_end.max(from.plus(1));
                continue;
            };
            offsets.start = batch.next_offset();
            if batch.base_offset >= offsets.end {
                break;
            } else if skipped < SKIPPED_MAX && self.is_invisible(&batch).await? {
                skipped += 1;
                continue;
            }
            // A backfill, or a stream in event time, has all its timestamps moved into the past.
            let mut delay_ms = 0;
            if self.appended_ms(from..offsets.end).is_some() {
                let (timestamp_ms, appended_ms) = self.newest().await?;
                delay_ms =
                    appended_ms.unwrap_or(0).saturating_sub(timestamp_ms.unwrap_or(0)).max(0);
            }
            let written_ms = batch.max_timestamp.0.saturating_add(delay_ms);
            let offset = first.map_or(batch.base_offset.max(from), |(offset, _)| offset);
            first = Some((offset, written_ms));
            // A timestamp in the future tells nothing, but a later batch is no older than this one.
            if written_ms <= log.0.reactor.wall_clock_ms() || skipped >= SKIPPED_MAX {
                break;
            }
            skipped += 1;
        }
        Ok(first)
    }

    async fn is_invisible(&self, batch: &Batch) -> Result<bool, ReadError> {
        if batch.is_control || batch.record_count == 0 || !batch.is_transactional {
            return Ok(batch.is_control || batch.record_count == 0);
        }
        let aborted = self.0.aborted_transactions(batch.base_offset, batch.next_offset()).await?;
        Ok(aborted.iter().any(|it| it.producer_id == batch.producer_id))
    }

    /// Returns the largest timestamp of the last segment with batches, and its last late append.
    async fn newest(&self) -> Result<(Option<i64>, Option<i64>), ReadError> {
        let (log, end) = (self.0, self.0.log_end().offset());
        let is_empty = log.log_start().offset() >= end;
        let last = log.0.state.borrow().segments.iter().rfind(|it| it.len > 0).map(|it| it.base);
        let Some(base) = last.filter(|_| !is_empty) else { return Ok((None, None)) };
        let largest = segment_max_timestamp(log, base).await?.map(|it| it.timestamp.0);
        Ok((largest.filter(|ms| *ms >= 0), self.appended_ms(base..end)))
    }

    /// Returns whether an append of `batch` would count from now instead of from its timestamps.
    pub fn is_late(&self, batch: &BatchView<'_>) -> bool {
        is_late(batch, &self.0.config(), self.0.0.reactor.wall_clock_ms())
    }

    /// Says that the next batches before `end`, and up to `epoch`, are copied from a log with these
    /// `times`. Without `times`, their timestamps alone count.
    pub fn copy(&self, times: Option<Vec<AppendTime>>, epoch: LeaderEpoch, end: Offset) {
        let mut state = self.0.0.state.borrow_mut();
        let own = state.append_times.get_or_insert_default();
        own.copy(times, (epoch, end));
        let is_outdated = !own.is_written() && state.takes_entries().is_ok();
        drop(state);
        if is_outdated {
            mark_dirty(self.0);
        }
    }
}
