//! Loads a log after the journals were replayed into its segments. Everything before the recovery
//! point in the shard's checkpoint was synced. Behind it each batch is checked. The first bad one
//! is the torn tail of a crash, and the log ends there. A log without a checkpoint is checked from
//! its beginning. A log must reach what the journal proves (`proof.rs`), or it stays as it is.
//! Truncated bytes are kept aside (`torn.rs`).
//!
//! The scan accepts batches one behind the other with growing offsets. It accepts a segment that
//! starts exactly where the one before it ends, as a roll opens it there. Anything else behind the
//! recovery point was never durable.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ringlane_batch::{
    BatchView, DurableEndOffset, LeaderEpoch, LogEndOffset, LogStartOffset, Offset, RecoveryPoint,
};
use ringlane_reactor::{DirEntry, Disk, OpenOptions, Reactor};

use super::aborted::IndexRecovery;
use super::proof::{ReplayedEnd, SyncPoint};
use super::recovered::{Basis, FoundLog};
use super::removal::remove;
use super::rewrite::Rewrite;
use super::start::{self, ScanStart};
use super::torn::TornFiles;
use super::{missing, refused};
use crate::config::LogConfig;
use crate::error::StorageError;
use crate::journal::wait_for_lock;
use crate::kafka_files::leader_epochs::LeaderEpochs;
use crate::kafka_files::names::{DELETED_FILE_SUFFIX, FileKind};
use crate::kafka_files::producer_snapshot;
use crate::log::append_times::{self, AppendTimes, is_late};
use crate::log::cleaning;
use crate::log::cleaning::Compacted;
use crate::log::state::{Loaded, Offsets};
use crate::log::{compacted, copy_source};
use crate::producer_state::ProducerState;
use crate::segment::batch::Batch;
use crate::segment::swap::{self, SEGMENT_KINDS};
use crate::segment::walk::{BatchWalk, WalkStep};
use crate::segment::{Files, IndexEntry, OffsetEntry, Segment, TimeEntry, can_hold};

/// The scan reads this much at once.
const CHUNK_BYTES: u64 = 1 << 20;
/// Fewer recovered bytes are left to the checkpoint's sync.
const WRITEOUT_BYTES_MIN: u64 = 32 << 10;
/// A smaller segment has reserved too little space to be opened for that.
const RELEASED_SEGMENT_BYTES_MIN: u64 = 256 << 10;

/// A scan keeps so many segments of a log open, and so many index entries of each in memory.
const OPEN_SEGMENTS_MAX: usize = 2;
const INDEX_ENTRIES_MAX: usize = 1024;

/// What opening a log found and did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Where the scan started.
    pub recovery_point: RecoveryPoint,
    /// Where the log ends now.
    pub log_end: LogEndOffset,
    /// Bytes of valid batches behind the recovery point.
    pub scanned_bytes: u64,
    /// Bytes that were cut off, of whole segments too.
    pub truncated_bytes: u64,
    /// The fault in them.
    pub fault: Option<String>,
    /// The log's old start and its new one, when the segments between are gone.
    pub start_lost: Option<(Offset, Offset)>,
}

impl RecoveryReport {
    pub(crate) fn log_if_notable(&self, dir: &Path) {
        let log = dir.display();
        if let Some((was, start)) = self.start_lost {
            tracing::warn!(
                %log, was = was.0, start = start.0,
                "the first segments of a log are missing, and the broker did not delete them"
            );
        }
    }
}

/// The names in a log's directory.
#[derive(Default)]
pub(crate) struct Listing {
    pub(super) logs: BTreeSet<Offset>,
    pub(super) snapshots: BTreeSet<Offset>,
    /// How long each file was.
    lens: BTreeMap<(FileKind, Offset), u64>,
    has_compaction_checkpoint: bool,
    has_copy_source: bool,
    has_append_times: bool,
    has_cleaner_checkpoint: bool,
    /// Files of deleted segments, which the open log removes.
    deleted: (Vec<PathBuf>, u64),
}

/// Loads the log in `dir`, and brings its files into the same state.
pub(crate) async fn load(
    reactor: &Reactor,
    dir: &Path,
    config: &LogConfig,
    now_ms: i64,
    found: &FoundLog,
) -> Result<(Loaded, RecoveryReport), StorageError> {
    let disk = &reactor.disk();
    let mut listing = list(disk, dir).await?;
    let (logs, snapshots) = (&mut listing.logs, &mut listing.snapshots);
    remove_before(disk, dir, found.log_start, logs, snapshots).await?;
    let deleted = missing::take_deleted(&mut listing.logs, found);
    for base in deleted.map_err(|reason| StorageError::corrupt(dir, reason))? {
        remove_segment(disk, dir, base).await?;
    }
    if listing.logs.is_empty() {
        create_first(disk, dir, &mut listing, found.log_start).await?;
    }
    let mut start = start::find(disk, dir, &mut listing, now_ms, &found.basis).await?;
    let mut epochs = match &found.basis {
        Basis::Nothing => LeaderEpochs::default(),
        Basis::Record(record) => record.epochs.clone(),
        Basis::Truncation(epochs) => epochs.clone(),
    };
    epochs.truncate_from_end(start.offset);
    let first = *listing.logs.first().expect("there is a segment");
    let log_start = first.max(found.log_start);
    if found.proof.is_some() {
        wait_for_direct_writes(reactor, dir, &mut listing).await?;
        for base in listing.logs.range(start.base..) {
            release_reserved_space(disk, dir, &listing, *base).await;
        }
    }
    let scanned_from = start.offset.max(log_start);
    let synced = found.proof.and_then(|proof| proof.synced_after(scanned_from));
    let mut recovery = Recovery {
        disk,
        dir,
        config,
        now_ms,
        segments: Vec::new(),
        log_start,
        end: start.offset,
        producers: std::mem::take(&mut start.producers),
        first_late: None,
        snapshots_waiting: Vec::new(),
        epochs,
        synced: synced.or(found.cut.filter(|cut| cut.offset > scanned_from)),
        replayed: found.replayed.filter(|end| end.offset > scanned_from),
        torn: TornFiles::new(disk, dir),
        rewrite_from: found.unproven_from,
        indexes: IndexRecovery::new(disk, dir, &found.aborted, log_start, start.offset),
        report: RecoveryReport {
            recovery_point: RecoveryPoint::at(start.offset),
            log_end: LogEndOffset::at(start.offset),
            scanned_bytes: 0,
            truncated_bytes: 0,
            fault: None,
            start_lost: missing::start_lost(first, found).map(|was| (was, first)),
        },
    };
    recovery.run(start, &listing).await?;
    if recovery.end < log_start {
        recovery.restart_empty().await?;
    }
    // The batches after a checkpoint were appended shortly before the crash, at an unknown time. A
    // log without a checkpoint is new, unless it has lost segments to retention already.
    recovery.first_late.take_if(|_| match found.basis {
        Basis::Record(_) => false,
        Basis::Nothing => log_start > Offset::ZERO,
        Basis::Truncation(_) => true,
    });
    let (mut loaded, report) = recovery.finish(listing).await?;
    loaded.log_sequence = found.log_sequence;
    Ok((loaded, report))
}

/// Waits for the direct writes that a killed broker still has in flight. They go to the last
/// segment, which may grow until they have ended.
async fn wait_for_direct_writes(
    reactor: &Reactor,
    dir: &Path,
    listing: &mut Listing,
) -> Result<(), StorageError> {
    let base = *listing.logs.last().expect("there is a segment");
    let path = FileKind::Segment.path(dir, base);
    let file = reactor.disk().open_cached(&path, OpenOptions::WRITE).await;
    let file = file.map_err(StorageError::io("open", &path))?;
    wait_for_lock(reactor, &file, &path).await.map_err(StorageError::io("lock", &path))?;
    let len = file.len().map_err(StorageError::io("read the length of", &path))?;
    listing.lens.insert((FileKind::Segment, base), len);
    Ok(())
}

/// Frees the space that a killed broker had reserved beyond the end of the segment at `base`. A
/// power cut can undo that for a segment that was rolled. A failure only leaves it reserved.
async fn release_reserved_space(disk: &Disk, dir: &Path, listing: &Listing, base: Offset) {
    let path = FileKind::Segment.path(dir, base);
    if listing.len_of(FileKind::Segment, base).is_some_and(|len| len >= RELEASED_SEGMENT_BYTES_MIN)
        && let Ok(file) = disk.open(&path, OpenOptions::WRITE).await
        && let Err(error) = file.len().and_then(|len| file.set_len(len))
    {
        tracing::warn!("cannot free the space reserved in {}: {error}", path.display());
    }
}

impl Listing {
    pub(super) fn len_of(&self, kind: FileKind, base: Offset) -> Option<u64> {
        self.lens.get(&(kind, base)).copied()
    }

    /// Returns whether the segment and its indexes end where the scan would start. Then no file
    /// need be opened.
    fn has_nothing_behind(&self, start: &ScanStart) -> bool {
        let (offsets, timestamps) = start.entries_bytes();
        let lens = [
            (FileKind::Segment, start.position),
            (FileKind::OffsetIndex, offsets),
            (FileKind::TimeIndex, timestamps),
        ];
        lens.into_iter().all(|(kind, len)| self.len_of(kind, start.base) == Some(len))
    }

    /// Returns whether the index files still have their synced entries. They may have been removed.
    fn has_entries_of(&self, start: &ScanStart) -> bool {
        let (offsets, timestamps) = start.entries_bytes();
        let lens = [(FileKind::OffsetIndex, offsets), (FileKind::TimeIndex, timestamps)];
        lens.into_iter().all(|(kind, len)| self.len_of(kind, start.base).unwrap_or(0) >= len)
    }
}

/// Lists the log's files. Removes the remains of an interrupted replacement, indexes without a
/// segment and, on a nearly full disk, the files of deleted segments.
async fn list(disk: &Disk, dir: &Path) -> Result<Listing, StorageError> {
    let names = swap::list_after_swaps(disk, dir)
        .await
        .map_err(StorageError::io("finish an interrupted compaction in", dir))?;
    if let Some(reason) = refused::refused_name(dir, &names) {
        return Err(StorageError::Refused(reason));
    }
    let mut listing = Listing::default();
    let mut indexes = Vec::new();
    for DirEntry { name, len, .. } in names.into_iter().filter(|entry| !entry.is_dir) {
        let kind = FileKind::parse(&name);
        listing.lens.extend(kind.map(|kind| (kind, len)));
        match kind {
            Some((FileKind::Segment, offset)) => _ = listing.logs.insert(offset),
            Some((FileKind::ProducerSnapshot, offset)) => _ = listing.snapshots.insert(offset),
            Some((kind, offset)) => indexes.push((kind, offset)),
            None if name.ends_with(DELETED_FILE_SUFFIX) && !disk.is_filling(dir) => {
                listing.deleted.0.push(dir.join(name));
                listing.deleted.1 += len;
            }
            None if name.ends_with(".tmp") || name.ends_with(DELETED_FILE_SUFFIX) => {
                remove(disk, &dir.join(name)).await?
            }
            None if name == compacted::FILE_NAME => listing.has_compaction_checkpoint = true,
            None if name == append_times::FILE_NAME => listing.has_append_times = true,
            None if name == copy_source::FILE_NAME => listing.has_copy_source = true,
            None => listing.has_cleaner_checkpoint |= name == cleaning::FILE_NAME,
        }
    }
    for (kind, offset) in indexes {
        if !listing.logs.contains(&offset) {
            remove(disk, &kind.path(dir, offset)).await?;
        }
    }
    Ok(listing)
}

/// Creates the first segment of a directory without segments, behind the offsets that it is known
/// to have held.
async fn create_first(
    disk: &Disk,
    dir: &Path,
    listing: &mut Listing,
    log_start: Offset,
) -> Result<(), StorageError> {
    let base = listing.snapshots.last().copied().unwrap_or(Offset::ZERO).max(log_start);
    let created = Files::open(disk, dir, base, OpenOptions::CREATE_EMPTY).await;
    created.map_err(StorageError::io("create a segment in", dir))?;
    listing.logs.insert(base);
    listing.lens.extend(SEGMENT_KINDS.map(|kind| ((kind, base), 0)));
    Ok(())
}

async fn remove_segment(disk: &Disk, dir: &Path, base: Offset) -> Result<(), StorageError> {
    for kind in FileKind::OF_SEGMENT.into_iter().rev() {
        remove(disk, &kind.path(dir, base)).await?;
    }
    Ok(())
}

/// The log as far as it has been read.
pub(super) struct Recovery<'a> {
    pub(super) disk: &'a Disk,
    pub(super) dir: &'a Path,
    pub(super) config: &'a LogConfig,
    pub(super) now_ms: i64,
    segments: Vec<Segment>,
    log_start: Offset,
    end: Offset,
    producers: ProducerState,
    /// The first scanned batch whose timestamps are old.
    first_late: Option<Offset>,
    /// Snapshots from rolls whose checkpoint the crash prevented. The next checkpoint writes them.
    snapshots_waiting: Vec<(Offset, Vec<u8>)>,
    epochs: LeaderEpochs,
    /// The log has lost acknowledged records if it ends before this.
    synced: Option<SyncPoint>,
    /// The scan has read wrong bytes if it ends before this.
    replayed: Option<ReplayedEnd>,
    torn: TornFiles<'a>,
    /// Batches from here on are written again, because no replay has dirtied their pages.
    rewrite_from: Option<Offset>,
    /// The transaction indexes.
    indexes: IndexRecovery<'a>,
    report: RecoveryReport,
}

impl Recovery<'_> {
    async fn run(&mut self, start: ScanStart, listing: &Listing) -> Result<(), StorageError> {
        let bases = &listing.logs;
        for &base in bases.range(..start.base) {
            let segment = self.load_complete(listing, base).await?;
            self.indexes.resume(listing, base, None).await?;
            self.segments.push(segment);
        }
        let scanned = bases.range(start.base..);
        if !bases.contains(&start.base) {
            self.check_synced(listing, start.base, 0)?;
        }
        let mut start = Some(start);
        for &base in scanned {
            let first = start.take();
            // A segment is opened where the log ends. One that begins there follows, whatever a
            // failed write left behind the end of the one before.
            if first.is_none() && base != self.end {
                self.keep_segment(listing, base).await?;
                self.drop_segment(base).await?;
                continue;
            }
            if first.as_ref().is_none_or(|start| start.snapshot_is_due) {
                let snapshot = (base, producer_snapshot::encode(&self.producers));
                add_snapshot(&mut self.snapshots_waiting, snapshot);
            }
            let segment = self.scan_segment(listing, base, first).await?;
            self.segments.push(segment);
            self.release_scanned();
        }
        Ok(())
    }

    /// Writes large indexes and closes older segments, as a checkpoint would. Otherwise a scan of a
    /// whole log would hold memory and descriptors for all of it. On a full disk they stay.
    fn release_scanned(&mut self) {
        let last = self.segments.last_mut().expect("one was scanned");
        if last.offset_index.tail().len() > INDEX_ENTRIES_MAX {
            _ = last.flush_indexes();
        }
        if let Some(older) = self.segments.iter_mut().nth_back(OPEN_SEGMENTS_MAX)
            && older.finish().is_ok()
        {
            older.files = None;
        }
    }

    /// Reads the segment at `base` from `start`, or from its beginning, and cuts it at the first
    /// bad batch.
    async fn scan_segment(
        &mut self,
        listing: &Listing,
        base: Offset,
        start: Option<ScanStart>,
    ) -> Result<Segment, StorageError> {
        let failed = || StorageError::io("recover a segment in", self.dir);
        let scanned_from = start.as_ref().map_or(base, |start| start.offset);
        self.indexes.resume(listing, base, Some(scanned_from)).await?;
        if let Some(start) = &start
            && !start.has_tail()
            && listing.has_nothing_behind(start)
        {
            let mut segment = Segment::closed(base, self.now_ms);
            start.resume(&mut segment);
            self.check_synced(listing, base, segment.len)?;
            return Ok(segment);
        }
        // io_uring leaves every open that may create to a kernel worker.
        let exist = SEGMENT_KINDS.iter().all(|kind| listing.len_of(*kind, base).is_some());
        let options = if exist { OpenOptions::WRITE } else { OpenOptions::CREATE };
        let files = Files::open(self.disk, self.dir, base, options).await.map_err(failed())?;
        let mut segment = Segment::new(base, files.clone(), self.now_ms);
        match start {
            Some(start)
                if listing.has_entries_of(&start)
                    && start.tail_follows(&files).await.map_err(failed())? =>
            {
                start.resume(&mut segment);
            }
            start => {
                files.offset_index.set_len(0).map_err(failed())?;
                files.time_index.set_len(0).map_err(failed())?;
                let position = start.map_or(0, |start| start.position);
                self.note_headers(&mut segment, position).await.map_err(failed())?;
                // Damage before this position was on disk. It is no torn tail, and readers find it.
                segment.len = position;
            }
        }
        let file_len = files.log.len().map_err(failed())?;
        let before = segment.len;
        let fault = self.scan(&mut segment, &files, file_len).await.map_err(failed())?;
        self.check_synced(listing, base, segment.len)?;
        segment.space_released();
        trim_indexes(&mut segment, &files).map_err(failed())?;
        self.indexes.write(base).await.map_err(failed())?;
        self.report.scanned_bytes += segment.len - before;
        if let Some(fault) = fault {
            let name = FileKind::Segment.path(Path::new(""), base);
            let place = format!("{} at byte {}: {fault}", name.display(), segment.len);
            self.report.truncated_bytes += file_len - segment.len;
            self.report.fault = Some(place);
            let keep = self.torn.keep(&files.log, base, segment.len..file_len);
            Box::pin(keep).await.map_err(failed())?;
            files.log.set_len(segment.len).map_err(failed())?;
        }
        // The device can work for the startup's checkpoint while other logs are loaded.
        segment.start_writeout(WRITEOUT_BYTES_MIN);
        Ok(segment)
    }

    /// Checks that nothing durable is lost if the segment at `base` ends after `len` bytes.
    fn check_synced(&self, listing: &Listing, base: Offset, len: u64) -> Result<(), StorageError> {
        let is_continued = self.end > base && listing.logs.contains(&self.end);
        let loss = self.synced.and_then(|synced| synced.loss(base, len));
        let loss = loss.or_else(|| self.replayed?.loss(base, len)).filter(|_| !is_continued);
        loss.map_or(Ok(()), |reason| Err(StorageError::corrupt(self.dir, reason)))
    }

    /// Takes in the batches of `segment` behind its `len`, up to the first bad one. Returns the
    /// fault in that.
    async fn scan(
        &mut self,
        segment: &mut Segment,
        files: &Files,
        file_len: u64,
    ) -> std::io::Result<Option<String>> {
        let mut walk = BatchWalk::new(files.log.clone(), file_len).reading(CHUNK_BYTES);
        let (mut rewrite, mut fault) = (Rewrite::default(), None);
        while segment.len < file_len && fault.is_none() {
            let mut step = walk.at(segment.len).await?;
            if !matches!(&step, WalkStep::Batch(batch) if self.check(segment, batch).is_ok()) {
                step = Box::pin(walk.confirm(segment.len, step)).await?;
            }
            if let WalkStep::Batch(batch) = &step
                && batch.crc_is_valid
                && self.rewrite_from.is_some_and(|from| batch.base_offset >= from)
            {
                rewrite.add(&files.log, walk.whole(batch).await?, batch.position)?;
            }
            let taken = match step {
                // A marker is in the record.
                WalkStep::Batch(batch) if batch.is_control && batch.crc_is_valid => {
                    let whole = BatchView::parse(walk.whole(&batch).await?);
                    let whole = whole.expect("it was parsed before");
                    let aborted = self.producers.aborted_by(&whole, batch.last_offset);
                    let taken = self.take_batch(segment, &batch, &whole).map_err(str::to_string);
                    if let Some(aborted) = aborted.filter(|_| taken.is_ok()) {
                        self.indexes.add(segment.base, aborted).await?;
                    }
                    taken
                }
                WalkStep::Batch(batch) => {
                    self.take_batch(segment, &batch, &batch.header()).map_err(str::to_string)
                }
                WalkStep::Fault(fault) => Err(fault),
            };
            fault = taken.err();
        }
        rewrite.flush(&files.log)?;
        Ok(fault)
    }

    /// Returns why `batch` does not continue the log in `segment`.
    fn check(&self, segment: &Segment, batch: &Batch) -> Result<(), &'static str> {
        if !batch.crc_is_valid {
            return Err("the checksum does not match");
        }
        if batch.base_offset < self.end || batch.last_offset < batch.base_offset {
            return Err("the offsets are out of order");
        }
        if self.synced.is_some_and(|synced| synced.contradicts(segment.base, batch, self.log_start))
        {
            return Err("the offset or the leader epoch is later than the last synced one");
        }
        if !can_hold(batch.last_offset, segment.base) {
            return Err("the offsets are out of the segment's range");
        }
        Ok(())
    }

    /// Takes in `batch`, whose bytes are in `view`. Only control batches need their records.
    fn take_batch(
        &mut self,
        segment: &mut Segment,
        batch: &Batch,
        view: &BatchView<'_>,
    ) -> Result<(), &'static str> {
        self.check(segment, batch)?;
        segment.note(&batch.located(), self.config.index_interval_bytes);
        self.producers.observe(view, self.now_ms);
        if self.first_late.is_none() && is_late(view, self.config, self.now_ms) {
            self.first_late = Some(batch.base_offset);
        }
        let epoch = batch.leader_epoch;
        let is_first = self.end <= self.log_start && self.log_start <= batch.last_offset;
        if is_first && epoch < self.epochs.latest() {
            // After an unclean election, an older epoch can follow the deleted batches.
            self.epochs = LeaderEpochs::default();
        }
        if epoch > self.epochs.latest() && epoch > LeaderEpoch::NONE {
            self.epochs.assign(epoch, batch.base_offset);
        }
        self.end = batch.next_offset();
        Ok(())
    }

    /// Keeps the bytes of a segment that is about to be removed.
    async fn keep_segment(&mut self, listing: &Listing, base: Offset) -> Result<(), StorageError> {
        let path = FileKind::Segment.path(self.dir, base);
        let len = listing.len_of(FileKind::Segment, base).unwrap_or(0);
        let keep = async {
            let file = self.disk.open(&path, OpenOptions::READ).await?;
            self.torn.keep(&file, base, 0..len).await
        };
        Box::pin(keep).await.map_err(StorageError::io("keep a copy of", &path))
    }

    /// Removes a segment that does not follow the valid ones.
    async fn drop_segment(&mut self, base: Offset) -> Result<(), StorageError> {
        let len = self.len_of(FileKind::Segment, base).await?.unwrap_or(0);
        if len > 0 {
            self.report.truncated_bytes += len;
            let fault = format!("segment {base} does not follow offset {}", self.end);
            self.report.fault.get_or_insert(fault);
        }
        remove_segment(self.disk, self.dir, base).await
    }

    /// Begins an empty log at the log start, after the data behind it was lost. The offsets before
    /// were already used.
    async fn restart_empty(&mut self) -> Result<(), StorageError> {
        let log_start = self.log_start;
        for segment in std::mem::take(&mut self.segments) {
            self.drop_segment(segment.base).await?;
        }
        let fault = format!(
            "the log ended at offset {}, before its log start offset \
            {log_start}",
            self.end
        );
        self.report.fault.get_or_insert(fault);
        let created = Files::open(self.disk, self.dir, log_start, OpenOptions::CREATE_EMPTY).await;
        let files = created.map_err(StorageError::io("create a segment in", self.dir))?;
        self.segments.push(Segment::new(log_start, files, self.now_ms));
        // The batches between the end and the start are unknown. It is better to forget the
        // producers than to refuse their next sequence.
        self.producers = ProducerState::default();
        self.indexes.forget();
        self.snapshots_waiting.clear();
        self.end = log_start;
        Ok(())
    }

    async fn finish(mut self, listing: Listing) -> Result<(Loaded, RecoveryReport), StorageError> {
        let log_start = self.log_start;
        let (kept, beyond): (BTreeSet<_>, BTreeSet<_>) =
            listing.snapshots.into_iter().partition(|at| *at <= self.end);
        for offset in beyond {
            remove(self.disk, &FileKind::ProducerSnapshot.path(self.dir, offset)).await?;
        }
        self.report.log_end = LogEndOffset::at(self.end);
        if let Some(fault) = &self.report.fault {
            let (log, end, bytes) = (self.dir.display(), self.end.0, self.report.truncated_bytes);
            let kept = self.torn.whereabouts();
            tracing::warn!(
                %log, end, bytes, fault,
                "truncated a torn write during recovery; {kept}"
            );
        }
        self.epochs.truncate_from_start(log_start);
        self.epochs.truncate_from_end(self.end);
        self.producers.forget_ended_transactions();
        // Data before the start need not be synced.
        let recovery_point = self.report.recovery_point.max(RecoveryPoint::at(log_start));
        let mut compacted = Compacted::NOTHING;
        if listing.has_compaction_checkpoint {
            compacted = compacted::read(self.disk, self.dir, self.end).await;
        }
        let (mut cleaned, mut source) = (None, None);
        if listing.has_copy_source {
            source = copy_source::read(self.disk, self.dir).await?;
        }
        if listing.has_cleaner_checkpoint {
            // Earlier releases write only this file.
            cleaned = cleaning::read_checkpoint(self.disk, self.dir).await;
            compacted.end = compacted.end.max(cleaned.unwrap_or(Offset::ZERO));
        }
        let mut append_times: Option<Box<AppendTimes>> = None;
        if listing.has_append_times {
            append_times = Some(append_times::read(self.disk, self.dir, self.now_ms).await.into());
        }
        if let Some(first) = self.first_late {
            let times = append_times.get_or_insert_default();
            times.truncate(first);
            times.add(first, (log_start, first), self.config, self.now_ms);
        }
        self.segments.iter_mut().for_each(|segment| segment.loaded_len = segment.len);
        let loaded = Loaded {
            segments: self.segments,
            offsets: Offsets {
                start: LogStartOffset::at(log_start),
                recovery_point,
                durable: DurableEndOffset::at(recovery_point.offset()),
                end: self.report.log_end,
            },
            producers: self.producers,
            append_times,
            epochs: self.epochs,
            aborted: self.indexes.finish(),
            snapshots: kept,
            snapshots_waiting: self.snapshots_waiting,
            log_sequence: 0,
            compacted,
            cleaned,
            copy_source: source,
            deleted: listing.deleted,
        };
        Ok((loaded, self.report))
    }
}

/// Adds a snapshot to those that wait to be written, and drops the oldest if they take much memory.
/// Where one is missing, producers are rebuilt from an earlier one.
fn add_snapshot(waiting: &mut Vec<(Offset, Vec<u8>)>, snapshot: (Offset, Vec<u8>)) {
    const BYTES_MAX: usize = 64 << 10;
    waiting.push(snapshot);
    let mut bytes: usize = waiting.iter().map(|it| size_of_val(it) + it.1.len()).sum();
    // The first stays, because it may be the only state from before the log's first segment.
    while bytes > BYTES_MAX && waiting.len() > 3 {
        let dropped = waiting.remove(1);
        bytes -= size_of_val(&dropped) + dropped.1.len();
    }
}

/// Removes the index entries that a crash left after those that `segment` has written. The scan has
/// usually found as many again, so they are overwritten: a truncation would free their block, and
/// make ext4 write the file out when it is closed.
fn trim_indexes(segment: &mut Segment, files: &Files) -> std::io::Result<()> {
    let lens = [files.offset_index.len()?, files.time_index.len()?];
    let written = |segment: &Segment| {
        let offsets = u64::from(segment.offset_index.flushed()) * OffsetEntry::LEN as u64;
        [offsets, u64::from(segment.time_index.flushed()) * TimeEntry::LEN as u64]
    };
    if lens != written(segment) {
        // On a full disk the entries stay in memory.
        _ = segment.flush_indexes();
    }
    for (file, len) in [&files.offset_index, &files.time_index].into_iter().zip(written(segment)) {
        if file.len()? > len {
            file.set_len(len)?;
        }
    }
    Ok(())
}

/// Removes the segments that end at `start` or before, and the producer snapshots before the first
/// that stays.
///
/// # Errors
/// The disk's.
pub(crate) async fn remove_before(
    disk: &Disk,
    dir: &Path,
    start: Offset,
    segments: &mut BTreeSet<Offset>,
    snapshots: &mut BTreeSet<Offset>,
) -> Result<(), StorageError> {
    let Some(&first) = segments.range(..=start).next_back() else { return Ok(()) };
    for base in take_before(segments, first) {
        for kind in FileKind::OF_SEGMENT {
            remove(disk, &kind.path(dir, base)).await?;
        }
    }
    for offset in take_before(snapshots, first) {
        remove(disk, &FileKind::ProducerSnapshot.path(dir, offset)).await?;
    }
    assert_eq!(segments.first(), Some(&first), "the segment that holds the start stays");
    Ok(())
}

/// Removes everything before `first` from `offsets`, and returns it.
fn take_before(offsets: &mut BTreeSet<Offset>, first: Offset) -> BTreeSet<Offset> {
    let kept = offsets.split_off(&first);
    std::mem::replace(offsets, kept)
}

#[test]
fn the_snapshots_of_a_scan_take_bounded_memory() {
    let mut waiting = Vec::new();
    (0..1000).for_each(|base| add_snapshot(&mut waiting, (Offset(base), vec![0; 40_000])));
    assert_eq!(Vec::from_iter(waiting.iter().map(|(base, _)| base.0)), [0, 998, 999]);
}
