//! The record browser. A search keeps no state here: each page comes with a cursor, the offsets
//! that remain in each partition. Following the cursors yields every match exactly once.
//!
//! A live tail is a search from the newest record back to the ends of the previous one. So it
//! skips records of a busy topic instead of falling behind, and its cost is bounded.

mod condition;
pub(crate) mod dead_letter;
mod decode;
mod encode;
mod filter;
mod operand;
mod page;
mod payload;
mod scan;
mod schemas;
mod stored;
mod transactions;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ringlane_client::{Client, Error, Isolation, Position, TopicInfo};
use serde::Deserialize;

use crate::error::ApiError;
use condition::Condition;
use decode::{Direction, Row, Selection};
pub(crate) use encode::{Encoding, encode};
use filter::Filter;
use page::{Cursor, Page};
use payload::Detail;
use scan::Scanner;
pub(crate) use schemas::{Lookup, Part};
pub(crate) use stored::{StoredRecord, read_stored};
pub(crate) use transactions::{Uncommitted, uncommitted};

const PAGE_ROWS: usize = 50;
const EXPORT_PAGE_ROWS: usize = 250;

/// A request starts no further fetch after so many bytes, or after [`SEARCH_TIME_MAX`].
const SEARCH_BYTES_MAX: usize = 32 << 20;
const TAIL_BYTES_MAX: usize = 4 << 20;
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);
const TRANSACTIONS_WAIT: Duration = Duration::from_secs(3);

type Bounds = BTreeMap<i32, Range<i64>>;

/// Where to start. Offsets are strings, which JavaScript does not round.
#[derive(Default, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Start {
    #[default]
    Newest,
    Oldest,
    Offset(String),
    Time(i64),
}

impl Start {
    pub(crate) fn position(&self) -> Result<Position, ApiError> {
        let invalid = |_| ApiError::invalid("The offset is not a 64-bit number.");
        Ok(match self {
            Self::Newest => Position::Latest,
            Self::Oldest => Position::Earliest,
            Self::Offset(text) => Position::Offset(text.trim().parse().map_err(invalid)?),
            Self::Time(ms) => Position::Timestamp(*ms),
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Search {
    from: Start,
    /// Each partition ends before its first record of this time or later, as with `consume --to`.
    until: Option<i64>,
    partition: Option<i32>,
    filter: String,
    is_regex: bool,
    /// [`Condition`]s. A record must match all of them, and the filter.
    field: String,
    /// The default for an export.
    is_committed: Option<bool>,
    /// Asks for more rows, and more of each.
    is_export: bool,
    /// The `cursor` of the previous page.
    cursor: Option<Cursor>,
    /// The `bounds` of the previous page, for a live tail.
    after: Option<Cursor>,
}

pub(crate) fn led_partitions(topic: &TopicInfo) -> Vec<i32> {
    let led = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader.is_some());
    led.map(|(index, _)| index).collect()
}

/// Returns the offset of `position` in each of `partitions`.
pub(crate) async fn offsets(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    (isolation, position): (Isolation, Position),
) -> Result<Vec<i64>, Error> {
    let wanted: Vec<_> = partitions.iter().map(|partition| (*partition, position)).collect();
    let found = client.list_offsets_as(isolation, topic, &wanted).await?;
    Ok(found.iter().map(|found| found.offset).collect())
}

/// Returns the readable offsets of each of `partitions`.
pub(crate) async fn bounds(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    isolation: Isolation,
) -> Result<Bounds, Error> {
    let starts = offsets(client, topic, partitions, (isolation, Position::Earliest)).await?;
    let ends = offsets(client, topic, partitions, (isolation, Position::Latest)).await?;
    let ranges = starts.into_iter().zip(ends).map(|(start, end)| start..end.max(start));
    Ok(partitions.iter().copied().zip(ranges).collect())
}

pub(crate) async fn search(
    client: &Client,
    lookup: Option<&Lookup>,
    topic: &TopicInfo,
    search: Search,
) -> Result<Page, ApiError> {
    let (reactor, isolation) = (client.reactor(), search.isolation());
    let selection = search.selection(client).await?;
    let partitions = search.partition.map_or_else(|| led_partitions(topic), |one| vec![one]);
    let held_partitions = search.await_transactions(client, &topic.name, &partitions).await?;
    let bounds = bounds(client, &topic.name, &partitions, isolation).await?;
    let mut page = Page::new(search.ranges(client, &topic.name, &bounds).await?, &bounds);
    if search.partition.is_none() {
        page.offline_partitions = topic.partitions.len() - partitions.len();
    }
    (page.held_partitions, page.topic_id) = (held_partitions, topic.id.to_string());
    if search.after.is_some() {
        page.log_starts = bounds.iter().map(|(index, range)| (*index, range.start)).collect();
    }
    page.keep_bounds_of(search.after.as_ref());
    let bytes_max = if search.after.is_some() { TAIL_BYTES_MAX } else { SEARCH_BYTES_MAX };
    let share_bytes = bytes_max / page.cursor.0.len().max(1);
    let (direction, deadline) = (selection.direction, reactor.now() + SEARCH_TIME_MAX);
    let rows_max = selection.rows_max;
    let scanner = Scanner { client, lookup, topic: &topic.name, isolation, selection, deadline };
    let (mut visited, mut len_bytes) = (0, 0);
    while visited < page.cursor.0.len() && len_bytes < bytes_max && reactor.now() < deadline {
        let (partition, range) = &mut page.cursor.0[visited];
        if bounds.contains_key(partition) {
            let (rows, read_bytes) = scanner.scan(*partition, range, share_bytes).await?;
            page.merge(rows, direction, rows_max);
            len_bytes += read_bytes;
        }
        visited += 1;
    }
    page.finish(visited);
    if isolation == Isolation::ReadUncommitted {
        mark(client, &topic.name, &mut page.rows).await;
    }
    Ok(page)
}

/// Returns the whole record at `offset`.
pub(crate) async fn read(
    client: &Client,
    lookup: Option<&Lookup>,
    topic: &str,
    partition: i32,
    offset: i64,
) -> Result<Option<Row>, ApiError> {
    let (direction, deadline) = (Direction::Forward, client.reactor().now());
    let selection = Selection {
        direction,
        since_ms: i64::MIN,
        filter: None,
        conditions: Vec::new(),
        rows_max: 1,
        detail: Detail::WHOLE,
    };
    let scanner =
        Scanner { client, lookup, topic, isolation: Isolation::default(), selection, deadline };
    let (mut rows, _) = scanner.scan(partition, &mut (offset..offset.saturating_add(1)), 0).await?;
    mark(client, topic, &mut rows).await;
    Ok(rows.pop())
}

/// Marks the rows of aborted and open transactions.
async fn mark(client: &Client, topic: &str, rows: &mut [Row]) {
    let transactional = rows.iter().filter(|row| row.is_transactional);
    let states =
        uncommitted(client, topic, transactional.map(|it| (it.partition, it.offset))).await;
    for row in rows {
        row.uncommitted = states.get(&(row.partition, row.offset)).copied();
    }
}

impl Search {
    fn isolation(&self) -> Isolation {
        let is_committed = self.is_committed.unwrap_or(self.is_export);
        if is_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
    }

    /// An export ends at the last stable offsets of its first page, so that page waits for the open
    /// transactions. Returns in how many partitions one still holds records back.
    async fn await_transactions(
        &self,
        client: &Client,
        topic: &str,
        partitions: &[i32],
    ) -> Result<usize, Error> {
        if !self.is_export || self.cursor.is_some() || self.isolation() != Isolation::ReadCommitted
        {
            return Ok(0);
        }
        let latest = (Isolation::ReadUncommitted, Position::Latest);
        let ends = offsets(client, topic, partitions, latest).await?;
        let ends = partitions.iter().copied().zip(ends).collect();
        Ok(client.await_transactions(topic, ends, TRANSACTIONS_WAIT).await?.len())
    }

    async fn selection(&self, client: &Client) -> Result<Selection, ApiError> {
        let (text, is_regex) = (self.filter.clone(), self.is_regex);
        let filter = client.reactor().compute(move || Filter::new(&text, is_regex)).await;
        let filter = filter.map_err(ApiError::unavailable)??;
        let direction = match self.from {
            Start::Newest => Direction::Backward,
            _ => Direction::Forward,
        };
        let since_ms = if let Start::Time(ms) = self.from { ms } else { i64::MIN };
        let conditions = Condition::all(&self.field)?;
        let (rows_max, detail) = if self.is_export {
            (EXPORT_PAGE_ROWS, Detail::EXPORT)
        } else {
            (PAGE_ROWS, Detail::PREVIEW)
        };
        Ok(Selection { direction, since_ms, filter, conditions, rows_max, detail })
    }

    /// Returns the offsets to search.
    async fn ranges(
        &self,
        client: &Client,
        topic: &str,
        bounds: &Bounds,
    ) -> Result<Cursor, ApiError> {
        if let Some(cursor) = &self.cursor {
            return Ok(cursor.clone());
        }
        let mut ranges: Vec<_> = bounds.clone().into_iter().collect();
        if let Some(after) = &self.after {
            let previous: Bounds = after.0.iter().cloned().collect();
            for (partition, range) in &mut ranges {
                range.start = previous.get(partition).map_or(range.start, |seen| seen.end);
            }
            // If the budget does not cover all partitions, each gets its turn.
            let first = client.reactor().random_u64() as usize % ranges.len().max(1);
            ranges.rotate_left(first);
        } else if matches!(self.from, Start::Offset(_) | Start::Time(_)) {
            let partitions: Vec<i32> = bounds.keys().copied().collect();
            let wanted = (self.isolation(), self.from.position()?);
            let starts = offsets(client, topic, &partitions, wanted).await?;
            ranges.iter_mut().zip(starts).for_each(|((_, range), start)| range.start = start);
        }
        if let Some(ms) = self.until.filter(|_| self.after.is_none()) {
            let partitions: Vec<i32> = bounds.keys().copied().collect();
            let wanted = (self.isolation(), Position::Timestamp(ms));
            let ends = offsets(client, topic, &partitions, wanted).await?;
            ranges.iter_mut().zip(ends).for_each(|((_, range), end)| range.end = end);
        }
        Ok(Cursor(ranges))
    }
}
