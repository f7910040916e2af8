//! Decompresses batches and selects their records. Runs off the shard.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use ringlane_batch::{Record, batches};
use serde::Serialize;

use super::condition::{Condition, Source, Undecidable};
use super::dead_letter::Origin;
use super::filter::Filter;
use super::payload::{Decoded, Detail, Payload, decode};
use super::schemas::{Form, Name, Part, Schemas};
use super::transactions::Uncommitted;

pub(super) const BATCH_BYTES_MAX: usize = 64 << 20;

/// The most JSON that the records of one batch are decoded to. Further ones stay bytes.
const JSON_BYTES_MAX: usize = 64 << 20;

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
    /// Records after the first one of a time may be older than it.
    pub(super) since_ms: i64,
    pub(super) filter: Option<Filter>,
    pub(super) conditions: Vec<Condition>,
    pub(super) rows_max: usize,
    pub(super) detail: Detail,
}

impl Selection {
    fn matches(&self, record: &Record<'_>, reader: &mut Reader<'_>) -> Result<bool, Undecidable> {
        if record.timestamp.0 < self.since_ms {
            return Ok(false);
        }
        for condition in &self.conditions {
            if !satisfies(record, condition, reader)? {
                return Ok(false);
            }
        }
        let Some(filter) = &self.filter else { return Ok(true) };
        let headers = record.headers.clone().flat_map(|header| [Some(header.key), header.value]);
        let parts = [Part::Key, Part::Value].into_iter();
        let parts = parts.filter_map(|part| reader.read(part, record, Form::SHOWN));
        Ok(parts.chain(headers.flatten().map(decode)).any(|field| {
            filter.matches(&field.content)
                || field.integer.is_some_and(|digits| filter.matches(digits.as_bytes()))
        }))
    }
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
    #[serde(skip)]
    pub(super) is_transactional: bool,
    pub(super) uncommitted: Option<Uncommitted>,
    /// Set for a dead letter.
    pub(super) original: Option<Origin>,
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
    /// Absent while the schema registry is off.
    pub(super) schemas: Option<Schemas>,
    /// The schemas that the next batch waits for.
    pub(super) missing: BTreeSet<Name>,
    /// Why the search cannot go on.
    pub(super) refusal: Option<Undecidable>,
}

impl Job {
    pub(super) fn is_done(&self) -> bool {
        self.range.is_empty()
            || self.rows.len() >= self.selection.rows_max
            || self.refusal.is_some()
    }

    /// Works off some of the batches.
    pub(super) fn run(mut self) -> Self {
        let mut len_bytes = 0;
        while len_bytes < JOB_BYTES_MAX
            && !self.is_done()
            && let Some((mut offsets, bytes)) = self.batches.pop()
        {
            match self.select(&bytes) {
                Ok(_) if !self.missing.is_empty() => {
                    self.batches.push((offsets, bytes));
                    break;
                }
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

    /// Adds the matches in one batch, and returns its decompressed and decoded size. Adds none if
    /// schemas are missing.
    fn select(&mut self, bytes: &[u8]) -> Result<usize, Box<dyn std::error::Error>> {
        let batch = batches(bytes).next().ok_or("it is empty")??;
        if !batch.crc_is_valid() {
            return Err("its checksum is wrong".into());
        }
        let records = batch.records(BATCH_BYTES_MAX)?;
        if let Some(schemas) = &self.schemas {
            let readable = records.iter().map_while(Result::ok);
            for record in readable.filter(|record| self.range.contains(&record.offset.0)) {
                schemas.find_missing(&record, &mut self.missing);
            }
        }
        if !self.missing.is_empty() {
            return Ok(0);
        }
        let mut reader = Reader { schemas: self.schemas.as_ref(), budget_bytes: JSON_BYTES_MAX };
        let room = self.selection.rows_max - self.rows.len();
        let mut matches = VecDeque::new();
        for record in records.iter() {
            let record = record?;
            if !self.range.contains(&record.offset.0) {
                continue;
            }
            let verdict = self.selection.matches(&record, &mut reader);
            if let Err(refusal) = verdict {
                self.refusal = Some(refusal);
                return Ok(0);
            }
            if verdict.is_ok_and(|is_match| is_match) {
                match self.selection.direction {
                    Direction::Forward if matches.len() == room => break,
                    Direction::Forward => matches.push_back(record),
                    Direction::Backward => matches.push_front(record),
                }
                matches.truncate(room);
            }
        }
        let (partition, detail) = (self.partition, self.selection.detail);
        let filtered_bytes = JSON_BYTES_MAX - reader.budget_bytes;
        reader.budget_bytes = JSON_BYTES_MAX;
        let rows = matches.iter().map(|record| row(partition, record, detail, &mut reader));
        self.rows.extend(rows.map(|row| Row { is_transactional: batch.is_transactional(), ..row }));
        Ok(records.len_bytes() + filtered_bytes + (JSON_BYTES_MAX - reader.budget_bytes))
    }

    fn add_error(&mut self, offsets: &Range<i64>, error: &dyn std::fmt::Display) {
        let (first, last) = (offsets.start, offsets.end - 1);
        let error = Some(format!("The batch of offsets {first} to {last} is unreadable: {error}"));
        let (partition, offset) = (self.partition, first.max(self.range.start));
        self.rows.push(Row { partition, offset, timestamp: -1, error, ..Row::default() });
    }
}

/// Reads the keys and values of one batch, with their schemas where they name one.
struct Reader<'a> {
    schemas: Option<&'a Schemas>,
    budget_bytes: usize,
}

impl Reader<'_> {
    fn read<'r>(&mut self, part: Part, record: &Record<'r>, form: Form) -> Option<Decoded<'r>> {
        let budget_bytes = &mut self.budget_bytes;
        let typed =
            self.schemas.and_then(|schemas| schemas.decode(part, record, form, budget_bytes));
        let field = decode(part.of(record)?).with_schema(typed);
        Some(if part == Part::Key { field.with_integer() } else { field })
    }

    /// Reads a part for a row.
    fn show<'r>(&mut self, part: Part, record: &Record<'r>, detail: Detail) -> Option<Decoded<'r>> {
        let mut field = self.read(part, record, Form::SHOWN)?;
        if field.is_avro && detail.is_exported {
            let plain = self.read(part, record, Form::UNDERLYING).filter(|plain| plain.is_avro);
            field.underlying = plain.map(|plain| plain.content);
        }
        Some(field)
    }
}

fn satisfies(
    record: &Record<'_>,
    condition: &Condition,
    reader: &mut Reader<'_>,
) -> Result<bool, Undecidable> {
    let part = match &condition.source {
        Source::Key => Part::Key,
        Source::Value => Part::Value,
        Source::Header(name) => {
            let named = record.headers.clone().filter(|header| header.key == name.as_bytes());
            let mut values = named.filter_map(|header| header.value);
            return values.try_fold(false, |any, value| Ok(any || condition.matches(value)?));
        }
    };
    match reader.read(part, record, Form::searched(condition.logical_types())) {
        Some(Decoded { integer: Some(digits), .. }) => condition.matches(digits.as_bytes()),
        Some(field) => condition.matches(&field.content),
        None => Ok(false),
    }
}

fn row(partition: i32, record: &Record<'_>, detail: Detail, reader: &mut Reader<'_>) -> Row {
    let mut is_truncated = record.headers.clone().nth(detail.headers_max).is_some();
    let mut render = |field: Decoded<'_>, bytes_max| {
        let payload = field.render(bytes_max);
        is_truncated |= payload.is_truncated;
        payload
    };
    let key = reader.show(Part::Key, record, detail).map(|key| render(key, detail.bytes_max));
    let value =
        reader.show(Part::Value, record, detail).map(|value| render(value, detail.bytes_max));
    let headers = record.headers.clone().take(detail.headers_max).map(|header| {
        let bytes_max = detail.header_bytes_max;
        (
            render(decode(header.key), bytes_max),
            header.value.map(|value| render(decode(value), bytes_max)),
        )
    });
    let (headers, offset, timestamp) = (headers.collect(), record.offset.0, record.timestamp.0);
    let original = Origin::of(record.headers.clone().map(|header| (header.key, header.value)));
    Row {
        partition,
        offset,
        timestamp,
        key,
        value,
        headers,
        is_truncated,
        original,
        ..Row::default()
    }
}
