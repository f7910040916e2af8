//! Checks a store against its own manifests. It only reads, and the cluster may be running.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use ringlane_batch::{Offset, TopicId, batches};
use ringlane_reactor::{Queue, Task};
use serde::Serialize;

use crate::cache::{Cache, OnMiss};
use crate::catalog::{Stored, partition, partitions, topic_ids};
use crate::error::Error;
use crate::format::{Directory, Entry, Manifest, SEGMENTS, SegmentIndex, parse_entry_name};
use crate::store::Store;
use crate::tree::Walk;

const SEGMENTS_AT_ONCE: usize = 8;
/// The check of a partition ends after this many.
const PROBLEMS_MAX: usize = 100;
const ABSENT: &str = "the remote store has no data for this partition; a new partition appears \
    there within remote.log.manager.task.interval.ms";

/// How much of each segment is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Depth {
    /// Only its index.
    Indexes,
    /// Every batch.
    Records,
}

/// The result for one partition.
#[derive(Serialize, Clone, Default, Debug)]
pub struct Report {
    /// The topic's name.
    pub topic: String,
    /// The topic's id.
    pub topic_id: String,
    /// The partition's index.
    pub partition: i32,
    /// The log start offset.
    pub start_offset: i64,
    /// The offset after the last uploaded record.
    pub end_offset: i64,
    /// How many segments the manifest names.
    pub segments: u64,
    /// The size of their batches.
    pub bytes: u64,
    /// How many more segments there are. The leader deletes them.
    pub orphans: u64,
    /// What is missing or damaged.
    pub problems: Vec<String>,
    /// Whether its topic was deleted or is no longer tiered, and its objects are being removed.
    pub is_being_deleted: bool,
}

/// Checks every partition of the topics with this name.
///
/// # Errors
/// When the store cannot be read at all. Damage is in the reports.
pub async fn topic(cache: &Rc<Cache>, name: &str, depth: Depth) -> Result<Vec<Report>, Error> {
    let mut reports = Vec::new();
    for id in topic_ids(cache.store(), name).await? {
        reports.extend(check_topic(cache, name, id, depth).await?);
    }
    Ok(reports)
}

async fn check_topic(
    cache: &Rc<Cache>,
    name: &str,
    id: TopicId,
    depth: Depth,
) -> Result<Vec<Report>, Error> {
    let (mut found, mut count) = (BTreeMap::new(), 0);
    let blank = Report { topic: name.into(), topic_id: id.to_string(), ..Report::default() };
    let deleted = |partition| Report { partition, is_being_deleted: true, ..blank.clone() };
    let (indexes, is_deleted) = partitions(cache.store(), name, id).await?;
    if is_deleted {
        return Ok(indexes.iter().map(|index| deleted(index.0)).collect());
    }
    for index in indexes {
        let report = Report { partition: index.0, ..blank.clone() };
        let directory = Directory::new(name, (id, index));
        let mut check = Check { cache, directory: &directory, depth, report };
        match partition(cache, &directory).await {
            Ok(Stored::Manifest(manifest)) => {
                count = count.max(manifest.topic.partitions);
                check.run(&manifest).await?;
            }
            Ok(Stored::Tombstone) => check.report.is_being_deleted = true,
            Ok(Stored::Nothing) => continue,
            Err(error) => check.note(error).await?,
        }
        // A deletion may have begun, or even ended, during the check.
        let is_gone = !check.report.problems.is_empty()
            && matches!(
                partition(cache, &directory).await,
                Ok(Stored::Tombstone | Stored::Nothing)
            );
        found.insert(index.0, if is_gone { deleted(index.0) } else { check.report });
    }
    // When tiering is disabled, some partitions are gone before the others.
    if !found.values().any(|report| report.is_being_deleted) {
        let absent = (0..count).filter(|partition| !found.contains_key(partition));
        for partition in Vec::from_iter(absent.take(PROBLEMS_MAX)) {
            let problems = vec![ABSENT.to_owned()];
            found.insert(partition, Report { partition, problems, ..blank.clone() });
        }
    }
    if found.values().any(|report| !report.problems.is_empty()) {
        let (left, is_deleted) = partitions(cache.store(), name, id).await?;
        if is_deleted || left.is_empty() {
            return Ok(found.into_keys().map(deleted).collect());
        }
    }
    Ok(found.into_values().collect())
}

struct Check<'a> {
    cache: &'a Rc<Cache>,
    directory: &'a Directory,
    depth: Depth,
    report: Report,
}

impl Check<'_> {
    async fn run(&mut self, manifest: &Manifest) -> Result<(), Error> {
        (self.report.start_offset, self.report.end_offset) = (manifest.start.0, manifest.end.0);
        self.report.segments = manifest.entries.iter().map(|entry| entry.segments).sum();
        self.report.bytes = manifest.bytes();
        self.report.orphans = self.count_segments().await?.saturating_sub(self.report.segments);
        let mut walk = Walk::new(self.cache, self.directory, &manifest.entries, OnMiss::Wait);
        let (mut running, mut expected) = (VecDeque::new(), Some(manifest.start));
        while self.report.problems.len() < PROBLEMS_MAX {
            match walk.next_segment(&|entry| entry.end > manifest.start).await {
                Ok(Some(segment)) => {
                    self.note_gap(expected.replace(segment.end), segment.base);
                    running.push_back(self.spawn(segment));
                    self.finish(&mut running, SEGMENTS_AT_ONCE - 1).await?;
                }
                Ok(None) => {
                    self.note_gap(expected, manifest.end);
                    break;
                }
                Err(error) => {
                    expected = None;
                    self.note(error).await?;
                }
            }
        }
        self.finish(&mut running, 0).await
    }

    fn spawn(&self, segment: Entry) -> Task<Result<(), Error>> {
        let (store, key) = (self.cache.store().clone(), segment.key(self.directory));
        self.cache.reactor().spawn(Queue::Client, check_segment(store, key, segment, self.depth))
    }

    /// Waits until only `left` checks are running.
    async fn finish(
        &mut self,
        running: &mut VecDeque<Task<Result<(), Error>>>,
        left: usize,
    ) -> Result<(), Error> {
        for check in running.drain(..running.len().saturating_sub(left)) {
            if let Err(error) = check.await {
                self.note(error).await?;
            }
        }
        Ok(())
    }

    async fn count_segments(&self) -> Result<u64, Error> {
        let (directory, mut token, mut count) = (self.directory.join(SEGMENTS), None, 0);
        loop {
            let listing = self.cache.store().list(&directory, token.as_deref()).await?;
            count += listing.objects.len() as u64;
            token = listing.next;
            if token.is_none() {
                return Ok(count);
            }
        }
    }

    fn note_gap(&mut self, expected: Option<Offset>, found: Offset) {
        if let Some(expected) = expected.filter(|expected| *expected < found) {
            self.report.problems.push(format!("no segment has the offsets {expected}..{found}"));
        }
    }

    async fn note(&mut self, error: Error) -> Result<(), Error> {
        match &error {
            _ if error.is_of_store() => return Err(error),
            Error::NotFound(key) if self.has_expired(key).await => {}
            _ => self.report.problems.push(error.to_string()),
        }
        Ok(())
    }

    /// Returns whether retention has dropped an object since the check began.
    async fn has_expired(&self, key: &str) -> bool {
        let named = key.rsplit('/').next().and_then(parse_entry_name);
        let Some((base, id)) = named else { return false };
        let Ok(Stored::Manifest(now)) = partition(self.cache, self.directory).await else {
            return false;
        };
        now.entries.first().is_none_or(|oldest| base <= oldest.base && id != oldest.id)
    }
}

async fn check_segment(store: Store, key: String, entry: Entry, depth: Depth) -> Result<(), Error> {
    let range = SegmentIndex::range(&entry);
    if depth == Depth::Indexes {
        return SegmentIndex::decode(&key, &entry, &store.get(&key, Some(range)).await?).map(drop);
    }
    let object = store.get(&key, None).await?;
    if object.len() as u64 != range.end {
        let reason = format!("it has {} bytes instead of {}", object.len(), range.end);
        return Err(Error::corrupt(&key, reason));
    }
    let (records, index) = object.split_at(range.start as usize);
    for block in SegmentIndex::decode(&key, &entry, index)?.blocks {
        let bytes = records.get(block.position as usize..block.range().end as usize);
        block.check(&key, bytes.unwrap_or_default())?;
    }
    let mut next = entry.base;
    for batch in batches(records) {
        let valid = batch.ok().filter(|batch| batch.crc_is_valid() && batch.next_offset() > next);
        let damaged = || Error::corrupt(&key, format!("the batch at offset {next} is damaged"));
        next = valid.ok_or_else(damaged)?.next_offset();
    }
    Ok(())
}
