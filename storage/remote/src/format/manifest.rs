//! A manifest describes one partition. Its entries are the top of a tree whose leaves are the
//! segments, so it grows with the logarithm of their number.

use std::collections::BTreeMap;

use ringlane_batch::{LeaderEpoch, Offset};
use serde::{Deserialize, Serialize};

use super::document::{self, AsEpoch, AsOffset};
use super::names::{Directory, ObjectId, PAGES, SEGMENTS};
use super::transactions::Unmarked;

/// How many entries a page holds.
const PAGE_ENTRIES: usize = 64;
/// Heads carry the epochs, too, and the cluster's metadata is bounded.
const EPOCHS_MAX: usize = 128;

/// What a restore needs to create the topic.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct TopicDescription {
    /// The topic's name.
    pub name: String,
    /// How many partitions it has.
    pub partitions: i32,
    /// How many replicas each has.
    pub replication_factor: i16,
    /// The settings that it overrides, and its effective retention.
    pub configs: BTreeMap<String, String>,
}

impl TopicDescription {
    pub(crate) fn checksum(&self) -> u32 {
        crc32c::crc32c(&document::encode(self))
    }
}

/// A leader epoch and its first offset.
#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Epoch(
    #[serde(with = "AsEpoch")] pub LeaderEpoch,
    #[serde(with = "AsOffset")] pub Offset,
);

/// A segment, or a page of entries.
#[derive(Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct Entry {
    /// 0 for a segment. A page has entries of the level below its own.
    pub level: u8,
    /// The id in the object's key.
    pub id: ObjectId,
    /// The first offset.
    #[serde(with = "AsOffset")]
    pub base: Offset,
    /// The offset after the last.
    #[serde(with = "AsOffset")]
    pub end: Offset,
    /// The size of the record batches.
    pub bytes: u64,
    /// The size of a segment's index, which follows its batches.
    pub index_bytes: u32,
    /// How many segments it stands for.
    pub segments: u64,
    /// The largest timestamp, or -1.
    pub max_timestamp: i64,
    /// When its last batch with old timestamps was appended, if that is later than the timestamp.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub appended_ms: Option<i64>,
}

impl Entry {
    /// Returns the key of its object.
    pub fn key(&self, directory: &Directory) -> String {
        let (kind, extension) =
            if self.is_page() { (PAGES, "json") } else { (SEGMENTS, "segment") };
        directory.join(&format!("{kind}{:020}-{}.{extension}", self.base.0, self.id))
    }

    pub(crate) fn is_page(&self) -> bool {
        self.level > 0
    }

    /// Returns the entry of a page with these `entries`, unless there are none.
    pub(crate) fn of_page(id: ObjectId, entries: &[Self]) -> Option<Self> {
        Some(Self {
            level: entries.iter().map(|entry| entry.level).max()?.checked_add(1)?,
            id,
            base: entries.first()?.base,
            end: entries.last()?.end,
            bytes: entries.iter().map(|entry| entry.bytes).sum(),
            index_bytes: 0,
            segments: entries.iter().map(|entry| entry.segments).sum(),
            max_timestamp: entries.iter().map(|entry| entry.max_timestamp).max()?,
            appended_ms: entries.iter().map(|entry| entry.appended_ms).max()?,
        })
    }

    /// Returns the time from which retention counts.
    pub(crate) fn newest_ms(&self, by_timestamp: bool) -> i64 {
        let timestamp_ms = Some(self.max_timestamp).filter(|ms| *ms >= 0);
        let appended_ms = self.appended_ms.filter(|_| !by_timestamp);
        timestamp_ms.max(appended_ms).unwrap_or_else(|| self.id.written_ms())
    }
}

/// The remote state of one partition.
#[derive(Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Manifest {
    /// The id in the object's key.
    pub id: ObjectId,
    /// The topic when this was written.
    pub topic: TopicDescription,
    /// The log start offset. It may lie inside a segment.
    #[serde(with = "AsOffset")]
    pub start: Offset,
    /// The offset after the last uploaded record.
    #[serde(with = "AsOffset")]
    pub end: Offset,
    /// The newest leader epochs between the two, the oldest first.
    pub epochs: Vec<Epoch>,
    /// The producers of aborted transactions whose markers come after `end`.
    pub aborting: Vec<i64>,
    /// The transactions with records before `end` whose markers come after it, whatever their
    /// outcome. Earlier releases did not list them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmarked: Vec<Unmarked>,
    /// All producer ids in the batches, and all that the cluster had assigned, are lower.
    pub next_producer_id: i64,
    /// In the order of their offsets. The first is always a segment.
    pub entries: Vec<Entry>,
}

impl Manifest {
    /// Checks one that a leader is about to store. Does nothing in a release build.
    pub(crate) fn check_invariants(&self) {
        if !cfg!(debug_assertions) {
            return;
        }
        assert!(self.start <= self.end, "{self:?}");
        let is_within = |entry: &Entry| entry.base < entry.end && entry.end <= self.end;
        assert!(self.entries.iter().all(is_within), "a segment has offsets: {self:?}");
        let are_ordered = self.entries.windows(2).all(|pair| pair[0].end <= pair[1].base);
        assert!(are_ordered, "segments do not overlap: {self:?}");
        let rise = self.epochs.windows(2).all(|it| it[0].0 < it[1].0 && it[0].1 <= it[1].1);
        assert!(rise, "epochs rise with their offsets: {self:?}");
    }

    /// Returns a manifest without records.
    pub fn new(id: ObjectId, topic: TopicDescription) -> Self {
        let (start, end) = (Offset::ZERO, Offset::ZERO);
        let (epochs, aborting, unmarked, entries) = Default::default();
        Self { id, topic, start, end, epochs, aborting, unmarked, next_producer_id: 0, entries }
    }

    /// Returns the size of all record batches.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(|entry| entry.bytes).sum()
    }

    /// Moves the log start forward. The segments before it stay until they are trimmed.
    pub(crate) fn advance_start(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.end = self.end.max(self.start);
        let started = self.epochs.partition_point(|epoch| epoch.1 <= self.start);
        self.epochs.drain(..started.saturating_sub(1));
        if self.start == self.end {
            self.epochs.clear();
            self.aborting.clear();
            self.unmarked.clear();
        }
    }

    /// Adds the epochs of the local log that begin before the end.
    pub(crate) fn add_epochs(&mut self, local: &[(LeaderEpoch, Offset)]) {
        for &(epoch, start) in local {
            if start < self.end && self.epochs.last().is_none_or(|last| last.0 < epoch) {
                self.epochs.push(Epoch(epoch, start));
            }
        }
        self.epochs.drain(..self.epochs.len().saturating_sub(EPOCHS_MAX));
    }

    /// Replaces a full run of entries of one level by a page, and returns it with its content.
    pub(crate) fn fold(&mut self, id: ObjectId) -> Option<(Entry, Vec<Entry>)> {
        let is_run = |run: &[Entry]| run.iter().all(|entry| entry.level == run[0].level);
        let first = 1 + self.entries.get(1..)?.windows(PAGE_ENTRIES).position(is_run)?;
        let run = first..first + PAGE_ENTRIES;
        let page = Entry::of_page(id, &self.entries[run.clone()])?;
        Some((page, self.entries.splice(run, [page]).collect()))
    }
}
