//! Finds the last records of a partition, or the next ones. Offsets cannot tell where they are,
//! because markers, aborted records and what compaction has removed have offsets too.

use std::ops::Range;
use std::time::Duration;

use ringlane_batch::{BatchError, batches};
use ringlane_client::{
    Client, ConsumerConfig, Error, Extent, GroupOffset, Isolation, OffsetAt, Position, fetch_once,
};
use ringlane_reactor::{Backoff, join_bounded};
use ringlane_wire::{ApiKey, ErrorCode};

const PARTITIONS_AT_ONCE: usize = 8;

/// The first step back goes this many offsets further, so that a few markers need no second one.
const SLACK_OFFSETS: i64 = 16;

/// The records exist, so a fetch waits only for an object store.
const FETCH_WAIT: Duration = Duration::from_secs(5);

/// Returns, for each of `ends`, the offset from which a consumer reads `count` records up to it.
/// That is the log start offset if there are fewer.
pub(super) async fn find(
    isolation: Isolation,
    client: &Client,
    topic: &str,
    ends: &[OffsetAt],
    count: i64,
) -> Result<Vec<OffsetAt>, Error> {
    let wanted = Vec::from_iter(ends.iter().map(|end| (end.partition, Position::Earliest)));
    let starts = client.list_offsets_as(isolation, topic, &wanted).await?;
    let config = &ConsumerConfig { isolation, max_wait: FETCH_WAIT, ..Default::default() };
    let searches = starts.iter().zip(ends).map(|(start, end)| {
        Box::pin(async move {
            let log = Log { client, config, topic, partition: end.partition };
            Ok(OffsetAt { offset: log.search(start.offset..end.offset, count).await?, ..*end })
        })
    });
    join_bounded(PARTITIONS_AT_ONCE, searches).await.into_iter().collect()
}

/// Returns the offset after the first `count` records from `from` on, if the log has so many.
pub async fn skip(
    isolation: Isolation,
    client: &Client,
    from: &GroupOffset,
    count: u32,
) -> Result<Option<i64>, Error> {
    let GroupOffset { topic, partition, offset } = from;
    let end = client.list_offsets_as(isolation, topic, &[(*partition, Position::Latest)]).await?[0]
        .offset;
    let config = &ConsumerConfig { isolation, max_wait: FETCH_WAIT, ..Default::default() };
    let log = Log { client, config, topic, partition: *partition };
    let last = log.offset_of(*offset..end, i64::from(count) - 1).await?;
    Ok((last < end).then_some(last + 1))
}

struct Log<'a> {
    client: &'a Client,
    config: &'a ConsumerConfig,
    topic: &'a str,
    partition: i32,
}

impl Log<'_> {
    async fn search(&self, mut range: Range<i64>, count: i64) -> Result<i64, Error> {
        loop {
            let error = match self.step_back(range.clone(), count).await {
                Err(error) if error.code() == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => error,
                found => return found,
            };
            // Retention may have deleted records meanwhile.
            let wanted = [(self.partition, Position::Earliest)];
            let start = self.client.list_offsets(self.topic, &wanted).await?[0].offset;
            if start <= range.start {
                return Err(error);
            }
            range.start = start;
        }
    }

    /// Counts the records in ever wider windows, from the end of `range` to its start.
    async fn step_back(&self, mut range: Range<i64>, mut missing: i64) -> Result<i64, Error> {
        if missing == 0 {
            return Ok(range.end.max(range.start));
        }
        let mut width = missing.saturating_add(SLACK_OFFSETS);
        while range.end - range.start > missing {
            let window = range.end.saturating_sub(width).max(range.start)..range.end;
            range.end = window.start;
            for (part, count) in self.count(window).await?.into_iter().rev() {
                if count >= missing {
                    return self.offset_of(part, count - missing).await;
                }
                missing -= count;
            }
            width = width.saturating_mul(2);
        }
        Ok(range.start)
    }

    /// Returns the part of `window` that each fetch covered, with the number of its records.
    async fn count(&self, mut window: Range<i64>) -> Result<Vec<(Range<i64>, i64)>, Error> {
        let mut parts = Vec::new();
        while !window.is_empty() {
            let extent = self.fetch(window.start).await?;
            let part = window.start..extent.offsets.end.min(window.end);
            let mut count = 0;
            for (_, batch) in &extent.batches {
                count += self.count_in(batch, &part).map_err(|error| self.damaged(&error))?;
            }
            window.start = part.end;
            parts.push((part, count));
        }
        Ok(parts)
    }

    /// Returns the offset of the record in `part` that has `skipped` records before it.
    async fn offset_of(&self, mut part: Range<i64>, mut skipped: i64) -> Result<i64, Error> {
        let damaged = |error| self.damaged(&error);
        while !part.is_empty() {
            let extent = self.fetch(part.start).await?;
            for (_, batch) in &extent.batches {
                let count = self.count_in(batch, &part).map_err(damaged)?;
                if skipped < count {
                    let offsets = self.offsets_in(batch, &part).map_err(damaged)?;
                    return Ok(offsets.get(skipped as usize).copied().unwrap_or(part.start));
                }
                skipped -= count;
            }
            part.start = extent.offsets.end;
        }
        // Compaction has removed the record since it was counted.
        Ok(part.end)
    }

    /// Decompresses a batch only if an end of `range` is inside it.
    fn count_in(&self, batch: &[u8], range: &Range<i64>) -> Result<i64, BatchError> {
        let Some(view) = batches(batch).next().transpose()? else { return Ok(0) };
        let first = view.base_offset().0;
        let last = view.last_offset().0;
        if last < range.start || first >= range.end {
            return Ok(0);
        }
        if range.contains(&first) && range.contains(&last) {
            return Ok(view.record_count().into());
        }
        Ok(self.offsets_in(batch, range)?.len() as i64)
    }

    fn offsets_in(&self, batch: &[u8], range: &Range<i64>) -> Result<Vec<i64>, BatchError> {
        let Some(view) = batches(batch).next().transpose()? else { return Ok(Vec::new()) };
        let mut offsets = Vec::new();
        for record in view.records(self.config.decompressed_bytes_max)?.iter() {
            offsets.extend(Some(record?.offset.0).filter(|offset| range.contains(offset)));
        }
        Ok(offsets)
    }

    /// Retries until a batch comes: a throttled fetch has none.
    async fn fetch(&self, offset: i64) -> Result<Extent, Error> {
        let reactor = self.client.reactor();
        let config = self.client.config();
        let started = reactor.now();
        let mut backoff = Backoff::new(config.backoff_min, config.backoff_max);
        loop {
            let place = (self.topic, self.partition);
            let error = match fetch_once(self.client, self.config, place, offset).await {
                Ok(extent) if extent.offsets.end > offset => return Ok(extent),
                Ok(_) => Error::TimedOut {
                    address: format!("the leader of {}-{}", self.topic, self.partition).into(),
                    api_key: ApiKey::Fetch,
                    after: config.retry_timeout,
                },
                Err(error) => error,
            };
            if !error.is_retriable() || reactor.now() - started >= config.retry_timeout {
                return Err(error);
            }
            reactor.sleep(backoff.next_delay()).await;
            // If this fails, the next attempt reports the cause.
            let _ = self.client.refresh(&[self.topic]).await;
        }
    }

    fn damaged(&self, error: &BatchError) -> Error {
        let place = format!("{}-{}", self.topic, self.partition);
        Error::Data { place, reason: error.to_string() }
    }
}
