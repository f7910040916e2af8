//! Merges the matches of several partitions into one page, and tracks what remains.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::decode::{Direction, Row};

/// Offsets by partition. Its text, `0:5:9,1:0:7`, is opaque to the page.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Cursor(pub(super) Vec<(i32, Range<i64>)>);

impl From<Cursor> for String {
    fn from(cursor: Cursor) -> Self {
        let entries = cursor.0.iter().map(|(index, it)| format!("{index}:{}:{}", it.start, it.end));
        entries.collect::<Vec<_>>().join(",")
    }
}

impl TryFrom<String> for Cursor {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let entry = |entry: &str| {
            let mut numbers = entry.splitn(3, ':').map(|it| it.parse().ok().filter(|it| *it >= 0));
            let mut next = || -> Option<i64> { numbers.next()? };
            Some((i32::try_from(next()?).ok()?, next()?..next()?))
        };
        let entries: Option<Vec<_>> = text.split_terminator(',').map(entry).collect();
        entries.map(Self).ok_or("invalid cursor")
    }
}

impl Cursor {
    fn offset_count(&self) -> i64 {
        self.0.iter().fold(0, |sum: i64, (_, range)| sum.saturating_add(range.end - range.start))
    }
}

#[derive(Default, Serialize)]
pub(crate) struct Page {
    pub(super) rows: Vec<Row>,
    /// What remains to be searched.
    pub(super) cursor: Cursor,
    /// What the partitions held at the time.
    bounds: Cursor,
    /// The number of offsets that this page covers.
    searched: i64,
    /// The number of offsets in the cursor.
    remaining: i64,
    pub(super) offline_partitions: usize,
    /// In how many partitions an open transaction keeps records out of an export.
    pub(super) held_partitions: usize,
    pub(super) topic_id: String,
    /// By partition, so that a live tail can drop the rows that were deleted.
    pub(super) log_starts: Vec<(i32, i64)>,
}

impl Page {
    /// Limits `cursor` to `bounds`: retention may have removed records since the previous page.
    pub(super) fn new(mut cursor: Cursor, bounds: &BTreeMap<i32, Range<i64>>) -> Self {
        cursor.0.retain_mut(|(partition, range)| {
            if let Some(bounds) = bounds.get(partition) {
                *range = range.start.max(bounds.start)..range.end.min(bounds.end);
            }
            range.start < range.end
        });
        let bounds = Cursor(bounds.clone().into_iter().collect());
        Self { remaining: cursor.offset_count(), cursor, bounds, ..Self::default() }
    }

    /// Remembers the ends of partitions that have no leader now, so that a tail resumes there.
    pub(super) fn keep_bounds_of(&mut self, previous: Option<&Cursor>) {
        let previous = previous.into_iter().flat_map(|cursor| &cursor.0);
        let merged: BTreeMap<_, _> = previous.chain(&self.bounds.0).cloned().collect();
        self.bounds = Cursor(merged.into_iter().collect());
    }

    /// Interleaves `rows` by timestamp. Each partition keeps its order even if its timestamps do
    /// not, so the rows that do not fit are the last of their partitions and return to the cursor.
    pub(super) fn merge(&mut self, rows: Vec<Row>, direction: Direction, rows_max: usize) {
        let mut new = rows.into_iter().peekable();
        for old in std::mem::take(&mut self.rows) {
            let precedes = |row: &Row| match direction {
                Direction::Forward => row.timestamp < old.timestamp,
                Direction::Backward => row.timestamp > old.timestamp,
            };
            self.rows.extend(std::iter::from_fn(|| new.next_if(precedes)));
            self.rows.push(old);
        }
        self.rows.extend(new);
        for row in self.rows.drain(rows_max.min(self.rows.len())..) {
            let entry = self.cursor.0.iter_mut().find(|(partition, _)| *partition == row.partition);
            let (_, range) = entry.expect("rows come from the cursor's partitions");
            match direction {
                Direction::Forward => range.start = range.start.min(row.offset),
                Direction::Backward => range.end = range.end.max(row.offset + 1),
            }
        }
    }

    /// The partitions after the first `visited` go first on the next page.
    pub(super) fn finish(&mut self, visited: usize) {
        self.cursor.0.rotate_left(visited);
        self.cursor.0.retain(|(_, range)| !range.is_empty());
        let remaining = self.cursor.offset_count();
        (self.searched, self.remaining) = (self.remaining - remaining, remaining);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_do_not_fit_return_to_the_cursor() {
        let bounds = BTreeMap::from([(0, 0..3), (1, 0..3), (2, 4..6)]);
        let mut page = Page::new("0:0:3,1:0:3,2:0:9".to_owned().try_into().unwrap(), &bounds);
        for (partition, timestamps) in [(0, [10, 50, 5]), (1, [20, 30, 40])] {
            let row = |(offset, timestamp)| Row { partition, offset, timestamp, ..Row::default() };
            page.cursor.0[partition as usize].1.start = 3;
            page.merge((0..).zip(timestamps).map(row).collect(), Direction::Forward, 3);
        }
        page.finish(2);
        assert_eq!(page.rows.iter().map(|row| row.timestamp).collect::<Vec<_>>(), [10, 20, 30]);
        assert_eq!((page.searched, page.remaining), (3, 5));
        assert_eq!(String::from(page.cursor), "2:4:6,0:1:3,1:2:3");
    }

    #[test]
    fn a_malformed_cursor_is_rejected() {
        for text in ["0", "0:1", "0:-1:2", "0:1:2:3", "4294967296:0:1", ","] {
            assert!(Cursor::try_from(text.to_owned()).is_err(), "{text}");
        }
    }
}
