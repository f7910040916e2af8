//! Writes the journals' entries back into the segments, before any log is opened. This carries the
//! recovery plan out (`plan.rs`).

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_reactor::{Disk, File, Instant, OpenOptions, Reactor, join_all};

use super::plan::{PlanContext, Planned, RecoveryTarget, ReplayedLog, plan_journal, plan_salvaged};
use super::recovered::{FoundJournal, Recovered};
use crate::error::StorageError;
use crate::journal::{Entry, EntryHead, journal_directory, journal_files, wait_for_lock};
use crate::kafka_files::names::FileKind;
use crate::log::write::TRACE;
use crate::log_directory::PartitionDirectory;
use crate::types::LogKey;

/// How often a long replay reports its progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// What the replay of one journal found and did.
#[derive(Clone, Debug)]
pub struct Replayed {
    pub(crate) shard: u16,
    pub(crate) journal: FoundJournal,
    pub(crate) logs: BTreeMap<LogKey, ReplayedLog>,
    pub(crate) damaged: Option<String>,
    /// Logs that have more in the journal than their records cover, but no directory here. It was
    /// deleted or moved away. Each with its last entry.
    pub(crate) unplaced: BTreeMap<LogKey, u64>,
    /// Batches, and remainders of batches, that were written into segments.
    pub batches: u64,
    /// Their bytes.
    pub bytes: u64,
}

impl Replayed {
    pub(crate) fn of(shard: u16, (journal, planned): (FoundJournal, Planned)) -> Self {
        let Planned { logs, damaged, unplaced } = planned;
        Self { shard, journal, logs, damaged, unplaced, batches: 0, bytes: 0 }
    }
}

/// Writes the journal of `shard` back into the segments of `partitions`. At most `open_files_max`
/// of them are open at a time.
///
/// # Errors
/// When the journal's files cannot be read. What cannot be written is the damage of the log
/// concerned.
pub async fn replay(
    reactor: &Reactor,
    directory: &Path,
    recovered: &Recovered,
    partitions: &[PartitionDirectory],
    shard: u16,
    open_files_max: usize,
) -> Result<Replayed, StorageError> {
    let disk = reactor.disk();
    sync_journal(&disk, &journal_directory(directory), shard).await?;
    let context = PlanContext { disk: &disk, recovered, logs: places(partitions) };
    let mut segments = Segments::new(&disk, open_files_max);
    segments.progress = Some((reactor.clone(), shard, reactor.now()));
    let wrote_directly = recovered.journal(shard).is_some_and(|found| found.has_sync_entries);
    segments.awaits_direct_writes = wrote_directly.then_some(reactor);
    let planned = plan_journal(&context, directory, shard, &mut segments).await?;
    let Segments { batches, bytes, .. } = segments;
    if batches > 0 {
        tracing::info!(shard, batches, bytes, "replayed the journal");
    }
    Ok(Replayed { batches, bytes, ..Replayed::of(shard, planned) })
}

/// Writes salvage files back into their logs, if no journal has entries of the log. All journals
/// must have been replayed before.
///
/// # Errors
/// The disk's. A fault in a file is the damage of its log.
pub async fn replay_salvaged(
    disk: &Disk,
    recovered: &mut Recovered,
    partitions: &[PartitionDirectory],
) -> Result<(), StorageError> {
    let context = PlanContext { disk, recovered, logs: places(partitions) };
    let planned = plan_salvaged(&context, &mut Segments::new(disk, 1)).await?;
    recovered.take_salvaged(planned);
    Ok(())
}

/// Syncs the journal of `shard`. A killed process may have left a group that can be read and is not
/// on the device. Nothing is done on its word before it is.
async fn sync_journal(disk: &Disk, dir: &Path, shard: u16) -> Result<(), StorageError> {
    for path in journal_files(disk, dir, shard).await? {
        let file = disk.open(&path, OpenOptions::WRITE).await;
        let file = file.map_err(StorageError::io("open", &path))?;
        file.sync_data().await.map_err(StorageError::io("sync", &path))?;
    }
    Ok(())
}

fn places(partitions: &[PartitionDirectory]) -> BTreeMap<LogKey, PathBuf> {
    let places = partitions.iter().filter_map(|partition| {
        Some(((partition.topic_id?, partition.partition), partition.path.clone()))
    });
    places.collect()
}

/// The segments of the logs, as a replay writes to them.
struct Segments<'a> {
    disk: &'a Disk,
    open_files_max: usize,
    /// The segments that are open, by log and base.
    files: BTreeMap<(LogKey, Offset), File>,
    /// Those that were opened ahead of their first write.
    prefetched: BTreeMap<(LogKey, Offset), File>,
    batches: u64,
    bytes: u64,
    /// The shard of the journal, and the time of the last progress report.
    progress: Option<(Reactor, u16, Instant)>,
    /// Set if a killed broker may still be writing the journal's batches to their segments.
    awaits_direct_writes: Option<&'a Reactor>,
}

impl<'a> Segments<'a> {
    fn new(disk: &'a Disk, open_files_max: usize) -> Self {
        let files = BTreeMap::new();
        Self {
            disk,
            open_files_max,
            files,
            prefetched: BTreeMap::new(),
            batches: 0,
            bytes: 0,
            progress: None,
            awaits_direct_writes: None,
        }
    }

    /// Opens a segment, once no write of a killed broker can reach it.
    async fn open(&self, dir: &Path, base: Offset, options: OpenOptions) -> io::Result<File> {
        let path = FileKind::Segment.path(dir, base);
        let file = self.disk.open(&path, options).await?;
        if let Some(reactor) = self.awaits_direct_writes {
            // Linux reports a dirty page in the range of a direct write as an I/O error.
            let file = self.disk.open_cached(&path, OpenOptions::WRITE).await?;
            wait_for_lock(reactor, &file, &path).await?;
        }
        Ok(file)
    }

    /// Opens a segment that exists, and reads the page where a batch begins. A write to a part of
    /// a page that is not cached would block the shard until the device has read it.
    async fn open_ahead(&self, dir: &Path, head: &EntryHead) -> io::Result<File> {
        let file = self.open(dir, head.segment_base, OpenOptions::WRITE).await?;
        file.read_at(vec![0], u64::from(head.position.saturating_sub(1))).await?;
        Ok(file)
    }
}

fn segment_of(head: &EntryHead) -> (LogKey, Offset) {
    ((head.topic_id, head.partition), head.segment_base)
}

impl RecoveryTarget for Segments<'_> {
    /// Opens their segments at the same time. After a failure, the write tries again.
    async fn prefetch(&mut self, next: Vec<(&Path, EntryHead)>) {
        self.prefetched.clear();
        if self.files.len() + 2 > self.open_files_max
            && !next.iter().all(|it| self.has_written(&it.1))
        {
            self.files.clear();
        }
        // Each may need a second descriptor for its lock.
        let room = self.open_files_max.saturating_sub(self.files.len()) / 2;
        let mut first = BTreeMap::new();
        for (dir, head) in next {
            if first.len() < room && !self.has_written(&head) {
                first.entry(segment_of(&head)).or_insert((dir, head));
            }
        }
        let opening = first.values().map(|(dir, head)| Box::pin(self.open_ahead(dir, head)));
        let opened = first.keys().zip(join_all(opening.collect()).await);
        self.prefetched =
            opened.filter_map(|(segment, file)| Some((*segment, file.ok()?))).collect();
    }

    fn len_of(&self, head: &EntryHead) -> Option<u64> {
        self.prefetched.get(&segment_of(head))?.len().ok()
    }

    async fn write(&mut self, dir: &Path, entry: &Entry<'_>) -> io::Result<()> {
        let segment = segment_of(&entry.head);
        if !self.files.contains_key(&segment) {
            let prefetched = self.prefetched.remove(&segment);
            if self.files.len() + self.prefetched.len() >= self.open_files_max {
                self.files.clear();
            }
            let file = match prefetched {
                Some(file) => file,
                None => self.open(dir, segment.1, OpenOptions::CREATE).await?,
            };
            self.files.insert(segment, file);
        }
        let (file, position) = (&self.files[&segment], u64::from(entry.head.position));
        if entry.remainder().is_some() {
            // Behind a hole it is of no use, and would make a shortened file look complete.
            if file.len()? < position {
                return Ok(());
            }
            tracing::trace!(target: TRACE, step = "remainder-recovered");
        }
        let bytes = entry.remainder().unwrap_or(entry.payload);
        file.write_at(bytes, position)?;
        self.batches += 1;
        self.bytes += bytes.len() as u64;
        Ok(())
    }

    async fn truncate(&mut self, dir: &Path, head: &EntryHead) -> io::Result<()> {
        let (key, base) = segment_of(head);
        self.files.retain(|(open, _), _| *open != key);
        self.prefetched.retain(|(open, _), _| *open != key);
        for entry in self.disk.list(dir).await? {
            let Some((kind, offset)) = FileKind::parse(&entry.name) else { continue };
            let goes = match kind {
                FileKind::ProducerSnapshot => offset > head.base_offset,
                _ => offset > base,
            };
            if goes {
                self.disk.remove_file(&dir.join(&entry.name)).await?;
            }
        }
        let file = self.disk.open(&FileKind::Segment.path(dir, base), OpenOptions::CREATE).await?;
        match file.len()? > u64::from(head.position) {
            true => file.set_len(u64::from(head.position)),
            false => Ok(()),
        }
    }

    fn has_written(&self, head: &EntryHead) -> bool {
        self.files.contains_key(&segment_of(head))
    }

    fn group_ends(&mut self) {
        let Some((reactor, shard, said)) = &mut self.progress else { return };
        if reactor.now() - *said >= PROGRESS_INTERVAL {
            *said = reactor.now();
            let (shard, batches, bytes) = (*shard, self.batches, self.bytes);
            tracing::info!(shard, batches, bytes, "replaying the journal");
        }
    }
}
