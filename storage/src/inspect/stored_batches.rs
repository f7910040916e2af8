//! Reads a range of offsets from a [`StoredLog`], whichever of its files have them. Where files
//! overlap, as after a compaction, it takes the version of a batch that has the most records.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ringlane_batch::Offset;
use ringlane_reactor::{Disk, OpenOptions};

use super::patched_file::PatchedFile;
use super::stored_log::{Role, SegmentFile, StoredLog};
use crate::error::StorageError;
use crate::kafka_files::names::{FileKind, deleted_file};
use crate::segment::scan::gap_between;
use crate::segment::walk::{BatchWalk, WalkStep};
use crate::segment::{Batch, Damage, Found, SegmentScan};

/// What comes next in the range.
#[derive(Clone, Debug)]
pub enum Stored {
    /// A batch with offsets of the range. It may have others, too.
    Batch(Batch),
    /// Bytes of this file that hold no trusted batch.
    Damage(PathBuf, Damage),
    /// No file has these offsets.
    Missing(Range<Offset>),
}

/// See the module.
pub struct StoredBatches<'a> {
    disk: &'a Disk,
    log: &'a StoredLog,
    range: Range<Offset>,
    unopened: VecDeque<&'a SegmentFile>,
    open: Vec<Cursor<'a>>,
    /// Which of those had the last batch.
    current: usize,
    /// Every offset before this one was returned, is reported as missing, or was compacted.
    end: Offset,
    read_bytes: u64,
}

/// One file that is being read.
struct Cursor<'a> {
    file: &'a SegmentFile,
    /// The part that the journal does not change. `None` once it is read.
    scan: Option<SegmentScan>,
    /// The rest, with the position in it.
    replayed: Option<(BatchWalk<PatchedFile<'a>>, u64)>,
    /// No offset from here on counts.
    limit: Offset,
    next: Option<Batch>,
}

impl<'a> StoredBatches<'a> {
    /// Reads `range` of `log`. A range that ends at `i64::MAX` goes as far as the files do.
    pub fn new(disk: &'a Disk, log: &'a StoredLog, range: Range<Offset>) -> Self {
        let is_plain = |file: &SegmentFile| matches!(file.role, Role::Own | Role::Removed);
        let first = log.files.iter().rfind(|file| is_plain(file) && file.base <= range.start);
        let is_needed = |file: &&SegmentFile| {
            !is_plain(file) || first.is_none_or(|first| file.base >= first.base)
        };
        let (unopened, end) = (log.files.iter().filter(is_needed).collect(), range.start);
        Self { disk, log, range, unopened, open: Vec::new(), current: 0, end, read_bytes: 0 }
    }

    /// Returns the offset after all that was read.
    pub fn end(&self) -> Offset {
        self.end.min(self.range.end)
    }

    /// Returns how many bytes of batches were passed since this was last asked.
    pub fn take_read_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.read_bytes)
    }

    /// Returns what comes next; `None` at the end of the range.
    ///
    /// # Errors
    /// The disk's.
    pub async fn next(&mut self) -> Result<Option<Stored>, StorageError> {
        while self.end < self.range.end {
            if let Some(damage) = self.advance().await? {
                return Ok(Some(damage));
            }
            let heads = self.open.iter().enumerate().filter_map(|(index, cursor)| {
                cursor.next.as_ref().map(|it| (it.base_offset, Reverse(it.record_count), index))
            });
            let first = heads.min();
            let is_next = |file: &&SegmentFile| first.is_none_or(|first| file.base <= first.0);
            if let Some(file) = self.unopened.front().copied().filter(is_next) {
                let gap = gap_between(self.end, file.base.min(self.range.end));
                if let Some(gap) = gap.filter(|_| first.is_none()) {
                    return Ok(Some(self.skip(gap)));
                }
                self.unopened.pop_front();
                let cursor = Cursor::open(self.disk, self.log, file).await;
                self.open.push(cursor.map_err(StorageError::io("read", &file.path))?);
                continue;
            }
            let Some((base, _, index)) = first else {
                let is_bounded = self.range.end < Offset(i64::MAX);
                return Ok(is_bounded.then(|| self.skip(self.end..self.range.end)));
            };
            let batch = self.open[index].next.take().expect("it has the first batch");
            if batch.next_offset() > self.end {
                (self.end, self.current) = (batch.next_offset(), index);
                return Ok((base < self.range.end).then_some(Stored::Batch(batch)));
            }
        }
        Ok(None)
    }

    /// Returns all bytes of `batch`, which [`Self::next`] has just returned. `None` if they are too
    /// many for memory.
    ///
    /// # Errors
    /// The disk's.
    pub async fn bytes(&mut self, batch: &Batch) -> Result<Option<&[u8]>, StorageError> {
        let cursor = &mut self.open[self.current];
        let bytes = match (&mut cursor.scan, &mut cursor.replayed) {
            (Some(scan), _) => scan.whole(batch).await,
            (None, Some((walk, _))) => walk.whole(batch).await.map(Some),
            (None, None) => Ok(None),
        };
        bytes.map_err(|error| StorageError::io("read", &cursor.file.path)(error))
    }

    fn skip(&mut self, gap: Range<Offset>) -> Stored {
        self.end = gap.end;
        Stored::Missing(gap)
    }

    /// Finds the next batch of each open file, and closes those that have none. Returns damage in
    /// the range that it meets on the way.
    async fn advance(&mut self) -> Result<Option<Stored>, StorageError> {
        while let Some(index) = self.open.iter().position(|cursor| cursor.next.is_none()) {
            let (file, limit) = (self.open[index].file, self.open[index].limit);
            let found = self.open[index].read().await;
            match found.map_err(|error| StorageError::io("read", &file.path)(error))? {
                Some(Found::Batch(batch)) if batch.base_offset < limit => {
                    self.read_bytes += batch.len;
                    self.open[index].next = Some(batch);
                }
                Some(Found::Damage(damage)) => {
                    let is_before = damage.next_offset.is_some_and(|next| next <= self.end);
                    if !is_before && damage.first_offset < self.range.end.min(limit) {
                        return Ok(Some(Stored::Damage(file.path.clone(), damage)));
                    }
                }
                _ => drop(self.open.remove(index)),
            }
        }
        Ok(None)
    }
}

impl<'a> Cursor<'a> {
    async fn open(disk: &Disk, log: &'a StoredLog, file: &'a SegmentFile) -> io::Result<Self> {
        let limit = if file.role == Role::Removed { log.first_own() } else { Offset(i64::MAX) };
        let (base, mut scanned_bytes, mut replayed) = (file.base, u64::MAX, None);
        let is_replayed = file.role == Role::Own && log.overlay.changes(base);
        if let Some(reach) = log.reach.as_ref().filter(|it| is_replayed && base >= it.base) {
            scanned_bytes = if base == reach.base { reach.checked_from } else { 0 };
            let (patched, batches_end) = log.overlay.open(disk, &file.path, base).await?;
            let len = patched.len(batches_end).max(batches_end);
            replayed = Some((BatchWalk::new(patched, len), scanned_bytes));
        }
        let mut scan = None;
        if scanned_bytes > 0 {
            let opened = match disk.open(&file.path, OpenOptions::READ).await {
                // A running broker has deleted the segment since the listing.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    disk.open(&deleted_file(&file.path), OpenOptions::READ).await
                }
                opened => opened,
            }?;
            let dir = file.path.parent().unwrap_or(Path::new("."));
            let index = FileKind::OffsetIndex.path(dir, base);
            let index = if file.role == Role::Removed { deleted_file(&index) } else { index };
            let index = disk.open(&index, OpenOptions::READ).await.ok();
            let len = opened.len()?.min(scanned_bytes);
            scan = Some(SegmentScan::over(opened, index, base, len, Offset(i64::MAX)));
        }
        Ok(Self { file, scan, replayed, limit, next: None })
    }

    async fn read(&mut self) -> io::Result<Option<Found>> {
        if let Some(scan) = &mut self.scan
            && let Some(found) = scan.next().await?
        {
            return Ok(Some(found));
        }
        self.scan = None;
        let Some((walk, position)) = &mut self.replayed else { return Ok(None) };
        if *position >= walk.limit() {
            return Ok(None);
        }
        match walk.at(*position).await? {
            WalkStep::Batch(batch) if batch.crc_is_valid => {
                *position = batch.end();
                Ok(Some(Found::Batch(batch)))
            }
            // As at a start, the segment ends before a torn batch.
            _ => Ok(None),
        }
    }
}
