//! Runs one round over one log. It maps the keys of its dirty part, writes each group of segments
//! again, and swaps it in. The oldest group comes first. So a tombstone never goes before the
//! records that it deletes, whatever ends the round. Segments that retention or DeleteRecords
//! removes meanwhile are skipped.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::{BatchError, BatchView, Offset, Record, TimestampMs};
use ringlane_reactor::{Disk, OpenOptions};

use super::filter::{Filter, Retained};
use super::large_batches::Expander;
use super::offset_map::{Digest, OffsetMap, PREFETCHED_KEYS};
use super::pace::Pace;
use super::plan::{Dirty, GroupLimits, groups};
use super::source::SealedBatches;
use crate::config::{CleanerConfig, CompactionConfig, LogConfig, SEGMENT_BYTES_MAX};
use crate::error::{ReadError, StorageError, is_shortage};
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::log::aborted_check::{Aborted, checked_aborted};
use crate::log::cleaning::Compacted;
use crate::log::replace::{
    Replacement, first_base, is_cleanable, last_batches, purge_limit, replace_segments, still_has,
};
use crate::segment::swap::{self, CLEANED};
use crate::segment::{DirectQueue, Files, Located, Segment, SegmentView, Source, locate};
use crate::write_buffer::WriteBuffer;

/// How many bytes are written between two syncs, so that the last sync has little left to do.
const SYNC_INTERVAL_BYTES: u64 = 8 << 20;

/// Why a round ended early.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The log was truncated, closed or deleted in the meantime, or must not be compacted any more.
    Changed,
    /// Space or a descriptor is missing, or a transaction index cannot be checked now.
    Short(String),
    /// The fault in the log.
    Broken(String),
}

/// A log and the part of it to clean.
pub(crate) struct Job {
    pub(crate) log: Log,
    /// Those that may be cleaned, from the log's first on.
    pub(crate) segments: Vec<SegmentView>,
    /// The log's count of truncations when they were looked at.
    pub(crate) truncations: u64,
    pub(crate) dirty: Dirty,
    pub(crate) config: Rc<LogConfig>,
    pub(crate) compaction: CompactionConfig,
}

/// What a round did.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Done {
    /// The first offset that is still dirty.
    pub(crate) end: Option<Offset>,
    pub(crate) bytes_before: u64,
    pub(crate) bytes_after: u64,
    /// See [`Filter::latest_horizon`].
    pub(crate) latest_horizon: Option<TimestampMs>,
}

/// See the module.
pub(crate) struct Round<'a> {
    pub(crate) job: &'a Job,
    pub(crate) settings: CleanerConfig,
    pub(crate) pace: &'a Pace,
    pub(crate) disk: &'a Disk,
    pub(crate) dir: PathBuf,
    pub(crate) now_ms: i64,
    /// See [`Filter::held_back_ms`].
    pub(crate) held_back_ms: i64,
    pub(crate) hash_key: (u64, u64),
    pub(crate) expander: Expander,
}

impl Round<'_> {
    /// Cleans as much as the map holds.
    ///
    /// # Errors
    /// Why it ended early; groups that were swapped in stay so.
    pub(crate) async fn run(&mut self) -> Result<Done, Failure> {
        let job = self.job;
        let mut map = self.build_map().await?;
        let only_purges = job.dirty.is_all_clean();
        if only_purges {
            map.cover(job.dirty.first.plus(-1));
        }
        let Some(end) = map.latest().map(|latest| latest.plus(1)) else {
            return Ok(Done::default());
        };
        assert!(
            (only_purges || job.dirty.first < end) && end <= job.dirty.first_uncleanable,
            "a round cleans something, and nothing that it must not: {:?}, up to {end}",
            job.dirty
        );
        let mut filter = Filter {
            map: &map,
            first_dirty: job.dirty.first,
            now_ms: self.now_ms,
            held_back_ms: self.held_back_ms,
            delete_retention_ms: job.compaction.delete_retention_ms,
            producers: Default::default(),
            segment_end: end,
            in_transaction: BTreeSet::new(),
            aborted: Aborted::default(),
            indexed: Vec::new(),
            purge_limit: Offset::ZERO,
            purged_end: Offset::ZERO,
            latest_horizon: None,
        };
        let until = job.segments.partition_point(|segment| segment.base < end);
        let limits = GroupLimits {
            segment_bytes: job.config.segment_bytes_bounded(),
            index_bytes: u64::from(job.config.segment_index_bytes),
        };
        let mut done = Done { end: Some(end), ..Done::default() };
        for group in groups(&job.segments[..until], limits) {
            self.clean_remaining(&job.segments[group], &mut filter, &mut done).await?;
        }
        Ok(Done { latest_horizon: filter.latest_horizon, ..done })
    }

    /// Cleans those segments of `group` that the log still has.
    async fn clean_remaining(
        &mut self,
        mut group: &[SegmentView],
        filter: &mut Filter<'_>,
        done: &mut Done,
    ) -> Result<(), Failure> {
        loop {
            self.check_policy()?;
            let remaining = self.remaining(group);
            if remaining.len() < group.len() {
                // All records that the filter has seen are gone, or are read again.
                filter.in_transaction.clear();
                group = remaining;
            }
            if group.is_empty() {
                return Ok(());
            }
            match self.clean_group(group, filter, done).await {
                Err(Failure::Changed) if self.remaining(group).len() < group.len() => {}
                cleaned => return cleaned,
            }
        }
    }

    /// Returns `segments` without those that were removed from the log's start.
    fn remaining<'s>(&self, segments: &'s [SegmentView]) -> &'s [SegmentView] {
        let first = first_base(&self.job.log);
        &segments[segments.partition_point(|segment| segment.base < first)..]
    }

    /// Checks that the log is still compacted. Kafka aborts a cleaning when `cleanup.policy` loses
    /// `compact`. A segment that is being copied is not swapped in either.
    fn check_policy(&self) -> Result<(), Failure> {
        self.job.log.config().compaction.map(drop).ok_or(Failure::Changed)
    }

    /// Ends the round at once for a log that is closed or moving: its clients may be waiting.
    fn check_cleanable(&self) -> io::Result<()> {
        if is_cleanable(&self.job.log) { Ok(()) } else { Err(io::ErrorKind::Interrupted.into()) }
    }

    /// Returns the keys of the dirty part, up to where the map is full.
    async fn build_map(&mut self) -> Result<OffsetMap, Failure> {
        let (first, keys_wanted) = (self.job.dirty.first, self.job.dirty.keys_max());
        let mut map = OffsetMap::new(
            self.settings.dedupe_buffer_bytes,
            self.settings.load_factor,
            keys_wanted,
            self.hash_key,
        )
        .tracking(first, keys_wanted);
        for segment in self.job.segments.iter().filter(|segment| segment.end > first) {
            self.check_policy()?;
            match self.map_remaining(segment, &mut map).await? {
                true => map.cover(segment.end.plus(-1)),
                false => break,
            }
        }
        Ok(map)
    }

    /// Like [`Self::map_segment`]. A segment that was removed has no keys.
    async fn map_remaining(
        &mut self,
        segment: &SegmentView,
        map: &mut OffsetMap,
    ) -> Result<bool, Failure> {
        let one = std::slice::from_ref(segment);
        if self.remaining(one).is_empty() {
            return Ok(true);
        }
        let mapped = async {
            let aborted = self.aborted_in(one).await?;
            let mapped = self.map_segment(segment, &aborted, map).await;
            mapped.map_err(|error| self.failure(one, segment.base, &error))
        };
        match mapped.await {
            Err(Failure::Changed) if self.remaining(one).is_empty() => Ok(true),
            mapped => mapped,
        }
    }

    /// Adds the keys of one segment. False when the map was full before its end.
    async fn map_segment(
        &mut self,
        segment: &SegmentView,
        aborted: &Aborted,
        map: &mut OffsetMap,
    ) -> io::Result<bool> {
        let first = self.job.dirty.first;
        let Some((files, position)) = self.open_at(segment, first).await? else { return Ok(true) };
        let chunk_bytes = self.settings.io_buffer_bytes;
        let mut batches = SealedBatches::new(files.log.clone(), segment, position, chunk_bytes);
        while let Some((bytes, read)) = batches.next().await? {
            self.pace.spend(&self.job.log, read).await;
            self.check_cleanable()?;
            let batch = BatchView::parse(bytes).map_err(damaged)?;
            if aborted.transaction_of(&batch).is_some() {
                map.cover(batch.last_offset());
            } else if !map_batch(&batch, first, map, &mut self.expander).await.map_err(damaged)? {
                return Ok(false);
            }
            self.pace.worked(batch.len() as u64).await;
        }
        Ok(true)
    }

    /// Returns the aborted transactions with records or a marker in `segments`.
    async fn aborted_in(&self, segments: &[SegmentView]) -> Result<Aborted, Failure> {
        let (first, last) = (segments[0], segments[segments.len() - 1]);
        let pace = async |bytes| {
            self.pace.spend(&self.job.log, bytes).await;
            self.pace.worked(bytes).await;
        };
        let found = checked_aborted(&self.job.log, first.base..last.end, pace).await;
        found.map_err(|error| match error {
            _ if !still_has(&self.job.log, segments, self.job.truncations) => Failure::Changed,
            ReadError::OffsetOutOfRange { .. } | ReadError::Closed => Failure::Changed,
            ReadError::Disk(reason) => Failure::Short(reason),
            ReadError::Damaged(_) => Failure::Broken(error.to_string()),
        })
    }

    /// Returns the files of `segment`, and the position of the first batch that ends at `from` or
    /// later. `None` without one.
    async fn open_at(
        &self,
        segment: &SegmentView,
        from: Offset,
    ) -> io::Result<Option<(Files, u64)>> {
        let opened = Files::open(self.disk, &self.dir, segment.base, OpenOptions::READ).await;
        let files = opened?;
        if from <= segment.base {
            return Ok(Some((files, 0)));
        }
        let source = Source {
            direct_queue: DirectQueue::default(),
            history: None,
            disk_read_bytes: None,
            counted_page: Default::default(),
            is_search: Default::default(),
            pages: None,
            searches: Rc::default(),
            files: files.clone(),
            base: segment.base,
            end: segment.end,
            len: segment.len,
            write_buffer: WriteBuffer::default(),
            buffered_from: segment.len,
            offset_entries: segment.offset_entries,
            start: None,
            floor: 0,
        };
        Ok(locate(&source, from).await?.map(|batch| (files, batch.position)))
    }

    /// Writes `group` as one new segment, and replaces it if there is a difference.
    async fn clean_group(
        &mut self,
        group: &[SegmentView],
        filter: &mut Filter<'_>,
        done: &mut Done,
    ) -> Result<(), Failure> {
        let base = group[0].base;
        filter.segment_end = group[group.len() - 1].end;
        filter.producers = last_batches(&self.job.log);
        filter.aborted = self.aborted_in(group).await?;
        filter.indexed.clear();
        (filter.purge_limit, filter.purged_end) = (purge_limit(&self.job.log), Offset::ZERO);
        let before: u64 = group.iter().map(|segment| segment.len).sum();
        let written = self.rewrite(group, filter).await;
        let written = written.map_err(|error| self.failure(group, base, &error));
        let replaced = match written {
            Ok((new, true)) => {
                let after = new.segment.len;
                let replaced =
                    replace_segments(&self.job.log, group, new, self.job.truncations).await;
                replaced
                    .map_err(|error| self.refused(group, &error))
                    .and_then(|swapped| swapped.then_some(after).ok_or(Failure::Changed))
            }
            Ok((_, false)) => {
                self.discard(base).await;
                Ok(before)
            }
            Err(failure) => Err(failure),
        };
        match replaced {
            Ok(after) => {
                done.bytes_before += before;
                done.bytes_after += after;
                Ok(())
            }
            Err(failure) => {
                self.discard(base).await;
                Err(failure)
            }
        }
    }

    /// Writes the remaining records of `group` to `.cleaned` files and syncs them. Returns the new
    /// segment, and whether it differs.
    async fn rewrite(
        &mut self,
        group: &[SegmentView],
        filter: &mut Filter<'_>,
    ) -> io::Result<(Replacement, bool)> {
        let files = swap::create_cleaned(self.disk, &self.dir, group[0].base).await?;
        let mut output = Output {
            segment: Segment::new(group[0].base, files.clone(), self.now_ms),
            waiting: Vec::new(),
            unsynced_bytes: 0,
            index_interval_bytes: self.job.config.index_interval_bytes,
        };
        let mut changed = group.len() > 1;
        for segment in group {
            let path = FileKind::Segment.path(&self.dir, segment.base);
            let log = self.disk.open(&path, OpenOptions::READ).await?;
            let chunk_bytes = self.settings.io_buffer_bytes;
            let mut batches = SealedBatches::new(log, segment, 0, chunk_bytes);
            while let Some((bytes, read)) = batches.next().await? {
                self.pace.spend(&self.job.log, read).await;
                self.check_cleanable()?;
                changed |= self.rewrite_batch(bytes, filter, &mut output).await?;
            }
        }
        self.write_out(&mut output).await?;
        output.write_indexes(true).await?;
        for file in [&files.log, &files.offset_index, &files.time_index] {
            file.sync_data().await?;
        }
        let (base, indexed) = (group[0].base, &filter.indexed);
        let index = match indexed.len() as u32 {
            0 => None,
            count => {
                let file = swap::create_cleaned_index(self.disk, &self.dir, base, indexed).await?;
                Some((file, count))
            }
        };
        let end = self.job.dirty.first_uncleanable;
        let compacted = Compacted { end, purged_end: filter.purged_end };
        Ok((Replacement { segment: output.segment, index, compacted }, changed))
    }

    /// Adds the remaining records of the batch `bytes` to `output`. Returns whether it was changed.
    async fn rewrite_batch(
        &mut self,
        bytes: &[u8],
        filter: &mut Filter<'_>,
        output: &mut Output,
    ) -> io::Result<bool> {
        let batch = BatchView::parse(bytes).map_err(damaged)?;
        let retained = filter.apply(&batch, &mut self.expander).await.map_err(damaged)?;
        match &retained {
            Retained::Whole => output.push(bytes)?,
            Retained::Changed(bytes) => output.push(bytes)?,
            Retained::Nothing => {}
        }
        if output.waiting.len() as u64 >= self.settings.io_buffer_bytes {
            self.write_out(output).await?;
        }
        self.pace.worked(bytes.len() as u64).await;
        Ok(retained != Retained::Whole)
    }

    async fn write_out(&self, output: &mut Output) -> io::Result<()> {
        self.pace.spend(&self.job.log, output.waiting.len() as u64).await;
        output.write().await?;
        if output.unsynced_bytes >= SYNC_INTERVAL_BYTES {
            output.unsynced_bytes = 0;
            output.segment.files.as_ref().expect("it is being written").log.sync_data().await?;
        }
        Ok(())
    }

    /// Removes the new files of a group. A start removes those that stay.
    async fn discard(&self, base: Offset) {
        let removed = swap::remove_all(self.disk, &self.dir, base, CLEANED).await;
        if let Err(error) = removed {
            tracing::debug!(log = %self.dir.display(), %error, "cannot remove a cleaned segment");
        }
    }

    /// Returns what an error means that came up between `segments` of the log and their copy.
    fn failure(&self, segments: &[SegmentView], base: Offset, error: &io::Error) -> Failure {
        let is_interrupted = error.kind() == io::ErrorKind::Interrupted;
        if is_interrupted || !still_has(&self.job.log, segments, self.job.truncations) {
            return Failure::Changed;
        }
        match is_shortage(error) {
            true => Failure::Short(error.to_string()),
            false => Failure::Broken(format!("segment {base}: {error}")),
        }
    }

    fn refused(&self, group: &[SegmentView], error: &StorageError) -> Failure {
        match error {
            StorageError::Io { source, .. } => self.failure(group, group[0].base, source),
            other => Failure::Broken(other.to_string()),
        }
    }
}

/// A new segment that is being written.
struct Output {
    /// Counts also what waits.
    segment: Segment,
    /// Batches at the segment's end that are not in the file.
    waiting: Vec<u8>,
    unsynced_bytes: u64,
    index_interval_bytes: u32,
}

impl Output {
    fn push(&mut self, batch: &[u8]) -> io::Result<()> {
        if self.segment.len + batch.len() as u64 > SEGMENT_BYTES_MAX {
            return Err(io::Error::other(
                "the compacted segment would exceed the maximum segment \
                size",
            ));
        }
        let view = BatchView::parse(batch).map_err(damaged)?;
        self.segment.note(&Located::of(&view, self.segment.len), self.index_interval_bytes);
        self.waiting.extend_from_slice(batch);
        Ok(())
    }

    async fn write(&mut self) -> io::Result<()> {
        let files = self.segment.files.as_ref().expect("it is being written");
        let bytes = Arc::new(std::mem::take(&mut self.waiting));
        let (len, at) = (bytes.len() as u64, self.segment.len - bytes.len() as u64);
        files.log.write_behind(bytes.clone(), at).await?;
        if len > 0 {
            // The budget paces the device only if the pages do not pile up until the next sync.
            files.log.start_write_back(at, len);
        }
        self.unsynced_bytes += len;
        self.waiting = Arc::into_inner(bytes).unwrap_or_default();
        self.waiting.clear();
        self.write_indexes(false).await
    }

    async fn write_indexes(&mut self, all: bool) -> io::Result<()> {
        if let Some(write) = self.segment.begin_index_write(all) {
            write.write().await?;
            self.segment.end_index_write(&write);
        }
        Ok(())
    }
}

/// Adds the keys of one batch. False when the map was full before its end.
async fn map_batch(
    batch: &BatchView<'_>,
    first: Offset,
    map: &mut OffsetMap,
    expander: &mut Expander,
) -> Result<bool, BatchError> {
    let mut keys = Vec::with_capacity(PREFETCHED_KEYS);
    let put = |record: &Record<'_>| {
        if record.offset >= first {
            keys.push((record.key.map(|key| map.digest(key)), record.offset));
        }
        keys.len() < PREFETCHED_KEYS || put_keys(&mut keys, map)
    };
    if !batch.is_control() && batch.record_count() > 0 && !expander.for_each(batch, put).await? {
        return Ok(false);
    }
    if !put_keys(&mut keys, map) {
        return Ok(false);
    }
    map.cover(batch.last_offset());
    Ok(true)
}

/// Moves `keys` into the map. False when it was full before their end.
fn put_keys(keys: &mut Vec<(Option<Digest>, Offset)>, map: &mut OffsetMap) -> bool {
    map.prefetch(keys.iter().filter_map(|(digest, _)| *digest));
    for (digest, offset) in keys.drain(..) {
        if digest.is_some_and(|digest| !map.put(digest, offset)) {
            return false;
        }
        // The map may be full at the next key. The round then ends here, within the batch.
        map.cover(offset);
    }
    true
}

fn damaged(error: BatchError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
