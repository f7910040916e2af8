//! Decompresses batches and selects their records. Runs off the shard.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use ringlane_batch::{Record, batches};
use serde::Serialize;

use super::filter::Filter;
use super::payload::{Detail, Payload, decode};

const BATCH_BYTES_MAX: usize = 64 << 20;

/// A job starts no further batch after this many decompressed bytes: TLS handshakes and logins
/// wait for the same threads.
const JOB_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// Takes `done`, and everything that is read before it, out of `range`.
    pub(super) fn consume(self, range: &mut Range<i64>, done: &Range<i64>) {
        match self {
            Self::Forward => range.start = range.start.max(done.end),
            Self::Backward => range.end = range.end.min(done.start),
        }
    }
}

/// Which records to return, and how.
#[derive(Clone)]
pub(super) struct Selection {
    pub(super) direction: Direction,
    pub(super) filter: Option<Filter>,
    pub(super) rows_max: usize,
    pub(super) detail: Detail,
}

/// A record for the page.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Row {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) timestamp: i64,
    pub(super) key: Option<Payload>,
    pub(super) value: Option<Payload>,
    pub(super) headers: Vec<(Payload, Option<Payload>)>,
    pub(super) is_truncated: bool,
    /// Set in a row that stands for an unreadable batch.
    pub(super) error: Option<String>,
}

/// The scan of one partition. It moves between the shard and a compute thread.
pub(super) struct Job {
    pub(super) selection: Selection,
    pub(super) partition: i32,
    /// The offsets that remain.
    pub(super) range: Range<i64>,
    /// The fetched batches that remain, the next one last.
    pub(super) batches: Vec<(Range<i64>, Bytes)>,
    /// In the order of reading.
    pub(super) rows: Vec<Row>,
}

impl Job {
    pub(super) fn is_done(&self) -> bool {
        self.range.is_empty() || self.rows.len() >= self.selection.rows_max
    }

    /// Works off some of the batches.
    pub(super) fn run(mut self) -> Self {
        let mut len_bytes = 0;
        while len_bytes < JOB_BYTES_MAX
            && !self.is_done()
            && let Some((mut offsets, bytes)) = self.batches.pop()
        {
            match self.select(&bytes) {
                Ok(decompressed_bytes) => len_bytes += decompressed_bytes,
                Err(error) => {
                    self.add_error(&offsets, &error);
                    len_bytes = JOB_BYTES_MAX;
                }
            }
            if let Some(last) = self.rows.last().filter(|it| self.is_done() && it.error.is_none()) {
                offsets = last.offset..last.offset + 1;
            }
            self.selection.direction.consume(&mut self.range, &offsets);
        }
        self
    }

    /// Adds the matches in one batch, and returns its decompressed size.
    fn select(&mut self, bytes: &[u8]) -> Result<usize, Box<dyn std::error::Error>> {
        let batch = batches(bytes).next().ok_or("it is empty")??;
        if !batch.crc_is_valid() {
            return Err("its checksum is wrong".into());
        }
        let records = batch.records(BATCH_BYTES_MAX)?;
        let room = self.selection.rows_max - self.rows.len();
        let mut matches = VecDeque::new();
        for record in records.iter() {
            let record = record?;
            if self.range.contains(&record.offset.0) && self.matches(&record) {
                match self.selection.direction {
                    Direction::Forward if matches.len() == room => break,
                    Direction::Forward => matches.push_back(record),
                    Direction::Backward => matches.push_front(record),
                }
                matches.truncate(room);
            }
        }
        let (partition, detail) = (self.partition, self.selection.detail);
        self.rows.extend(matches.iter().map(|record| row(partition, record, detail)));
        Ok(records.len_bytes())
    }

    fn matches(&self, record: &Record<'_>) -> bool {
        let Some(filter) = &self.selection.filter else { return true };
        let headers = record.headers.clone().flat_map(|header| [Some(header.key), header.value]);
        let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
        fields.any(|field| filter.matches(&decode(field).content))
    }

    fn add_error(&mut self, offsets: &Range<i64>, error: &dyn std::fmt::Display) {
        let (first, last) = (offsets.start, offsets.end - 1);
        let error = Some(format!("The batch of offsets {first} to {last} is unreadable: {error}"));
        let (partition, offset) = (self.partition, first.max(self.range.start));
        self.rows.push(Row { partition, offset, timestamp: -1, error, ..Row::default() });
    }
}

fn row(partition: i32, record: &Record<'_>, detail: Detail) -> Row {
    let mut is_truncated = record.headers.clone().nth(detail.headers_max).is_some();
    let mut render = |bytes: &[u8], bytes_max| {
        let payload = decode(bytes).render(bytes_max);
        is_truncated |= payload.is_truncated;
        payload
    };
    let key = record.key.map(|key| render(key, detail.bytes_max));
    let value = record.value.map(|value| render(value, detail.bytes_max));
    let headers = record.headers.clone().take(detail.headers_max).map(|header| {
        let bytes_max = detail.header_bytes_max;
        (render(header.key, bytes_max), header.value.map(|value| render(value, bytes_max)))
    });
    let (headers, offset, timestamp) = (headers.collect(), record.offset.0, record.timestamp.0);
    Row { partition, offset, timestamp, key, value, headers, is_truncated, error: None }
}
