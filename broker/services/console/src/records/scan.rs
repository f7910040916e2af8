//! Reads one partition forward or backward, within a budget.
//!
//! Kafka only fetches forward. To read backward, the scanner guesses how many offsets one fetch
//! holds, and corrects the guess with each response.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use ringlane_client::{Client, ConsumerConfig, Extent, Isolation, fetch_once};
use ringlane_reactor::Instant;

use super::decode::{Direction, Job, Row, Selection};
use super::filter::Filter;
use super::schemas::{Lookup, Schemas};
use crate::error::ApiError;

/// A page without a filter needs few records.
const BROWSE_FETCH_BYTES: usize = 64 << 10;
const FILTER_FETCH_BYTES: usize = 512 << 10;

/// The records exist, so a fetch waits only for an object store.
const FETCH_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Scanner<'a> {
    pub(super) client: &'a Client,
    pub(super) lookup: Option<&'a Lookup>,
    pub(super) topic: &'a str,
    pub(super) isolation: Isolation,
    pub(super) selection: Selection,
    pub(super) deadline: Instant,
}

impl Scanner<'_> {
    /// Returns the first matches in `range` and the bytes read, and leaves the unread offsets in
    /// `range`. It makes progress even if the budget is spent.
    pub(super) async fn scan(
        &self,
        partition: i32,
        range: &mut Range<i64>,
        bytes_max: usize,
    ) -> Result<(Vec<Row>, usize), ApiError> {
        let (selection, batches, rows) = (self.selection.clone(), Vec::new(), Vec::new());
        let (schemas, missing) = (self.lookup.map(Lookup::known), BTreeSet::new());
        let mut job = Job {
            selection,
            partition,
            range: range.clone(),
            batches,
            rows,
            schemas,
            missing,
            refusal: None,
        };
        let is_backward = self.selection.direction == Direction::Backward;
        let (mut width, mut len_bytes) = (self.selection.rows_max as i64, 0);
        while !job.is_done() {
            let Range { start, end } = job.range;
            let from = if is_backward { start.max(end.saturating_sub(width)) } else { start };
            let extent = self.fetch(partition, from).await?;
            len_bytes += extent.len_bytes;
            if extent.offsets.end <= from {
                break;
            }
            if is_backward && extent.offsets.end < end {
                width = narrower(from..end, extent.offsets.end);
                continue;
            }
            width = self.next_width(&extent, end);
            job = self.decode(job, extent).await?;
            if len_bytes >= bytes_max || self.is_late() {
                break;
            }
        }
        *range = job.range;
        Ok((job.rows, len_bytes))
    }

    fn is_late(&self) -> bool {
        self.client.reactor().now() >= self.deadline
    }

    fn fetch_bytes(&self) -> usize {
        let is_filtered = self.selection.filter.is_some() || !self.selection.conditions.is_empty();
        if is_filtered { FILTER_FETCH_BYTES } else { BROWSE_FETCH_BYTES }
    }

    async fn fetch(&self, partition: i32, offset: i64) -> Result<Extent, ApiError> {
        let config = ConsumerConfig {
            partition_max_bytes: self.fetch_bytes() as i32,
            max_wait: FETCH_WAIT,
            isolation: self.isolation,
            ..ConsumerConfig::default()
        };
        Ok(fetch_once(self.client, &config, (self.topic, partition), offset).await?)
    }

    /// Aims at three quarters of a fetch. Grows quickly across offsets that compaction has emptied.
    fn next_width(&self, extent: &Extent, end: i64) -> i64 {
        let used = extent.batches.iter().filter(|(offsets, _)| offsets.start < end);
        let used_bytes: usize = used.map(|(_, bytes)| bytes.len()).sum();
        let factor = (0.75 * self.fetch_bytes() as f64 / used_bytes.max(1) as f64).min(16.0);
        (((end - extent.offsets.start) as f64 * factor) as i64).max(1)
    }

    async fn decode(&self, mut job: Job, extent: Extent) -> Result<Job, ApiError> {
        let Range { start, end } = job.range;
        job.batches = extent.batches;
        job.batches.retain(|(offsets, _)| offsets.start < end && start < offsets.end);
        if self.selection.direction == Direction::Forward {
            job.batches.reverse();
        }
        while !job.batches.is_empty() {
            // Patterns and schemas can be slow, and must not hold up the threads of TLS handshakes.
            let is_slow = matches!(self.selection.filter, Some(Filter::Pattern(_)))
                || job.schemas.as_ref().is_some_and(Schemas::has_any);
            let (reactor, work) = (self.client.reactor(), move || job.run());
            let done =
                if is_slow { reactor.blocking(work).await } else { reactor.compute(work).await };
            job = done.map_err(ApiError::unavailable)?;
            if let Some(refusal) = job.refusal {
                return Err(ApiError::invalid(refusal));
            }
            if let Some(lookup) = self.lookup.filter(|_| !job.missing.is_empty()) {
                for name in std::mem::take(&mut job.missing) {
                    lookup.load(self.topic, name).await;
                }
                job.schemas = Some(lookup.known());
                continue;
            }
            if job.is_done() || self.is_late() {
                return Ok(job);
            }
        }
        self.selection.direction.consume(&mut job.range, &extent.offsets);
        Ok(job)
    }
}

/// Returns the width to try after a fetch of `wanted` ended at `reached`. It is at most half as
/// wide, and a width of 1 always fits.
fn narrower(wanted: Range<i64>, reached: i64) -> i64 {
    (reached - wanted.start).min(wanted.end - reached)
}
