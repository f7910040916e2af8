//! The files of a shard's journal: the current one, those with needed groups, and the free ones.
//!
//! A file is written from its start until the next group does not fit. It is then full until all of
//! its groups are trimmed, and free again after that.

use std::io;
use std::ops::Range;
use std::path::Path;

use ringlane_reactor::{DirectFile, Disk, OpenOptions};

use super::config::JournalConfig;
use super::format::{BLOCK_BYTES, GROUP_HEADER_BYTES, GroupHeader, Place};
use super::late_writes::lock_for_writing;
use super::names::{file_path, journals};
use super::remains::Remains;
use super::scan::Extent;
use crate::config::IoConfig;
use crate::error::{StorageError, is_storage_full};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Status {
    Free,
    /// Written up to here.
    Current {
        end: u64,
        last_sequence: u64,
    },
    Full {
        last_sequence: u64,
    },
}

pub(super) struct JournalFile {
    number: u32,
    file: DirectFile,
    status: Status,
    /// Everything before this was written once, if only with zeros. Writing there again changes no
    /// metadata.
    written_once: u64,
    /// Zeros that are on their way.
    zeros: Option<Range<u64>>,
    remains: Remains,
    /// The remains that are being erased.
    erasing: Option<Range<u64>>,
    /// It begins with the header of a group, so it may hold records.
    is_used: bool,
}

/// A range to erase. Groups keep away until [`JournalFiles::end_erasure`].
pub(super) struct Erasure {
    pub(super) file: DirectFile,
    pub(super) range: Range<u64>,
}

/// A file that begins with the header of a group.
pub(super) struct UsedFile {
    pub(super) number: u32,
    pub(super) file: DirectFile,
    pub(super) old_bytes: u64,
}

/// Where a group may go.
pub(super) enum Placement {
    At(Place, DirectFile),
    /// Zeros are on their way there, so the wait is short.
    AfterZeros,
    /// Nowhere, until a file is trimmed.
    None,
}

/// See the module. It only knows the lengths and sequences of groups.
pub(super) struct JournalFiles {
    files: Vec<JournalFile>,
    file_bytes: u64,
    group_bytes_max: usize,
    trimmed_to: u64,
    /// The file that was filled last.
    newest: Option<u32>,
    /// The current file is also the newest, because there was no other.
    overwrites_newest: bool,
    /// How many files there may be. More exist if this was higher before.
    files_max: usize,
    /// How many files exist. The last may not be in use yet.
    created: u32,
    growth: Growth,
    is_sparse: bool,
    /// The files get neither blocks nor zeros until [`JournalFiles::end_deferral`].
    is_deferred: bool,
}

/// When a file gets its blocks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blocks {
    Now,
    /// Before its first group.
    Later,
    /// With each group.
    WhenWritten,
}

impl Blocks {
    fn of(is_sparse: bool) -> Self {
        if is_sparse { Self::WhenWritten } else { Self::Now }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Growth {
    Possible,
    Running,
    /// It is tried again after the next trim.
    Failed,
}

impl JournalFiles {
    /// Opens the files, and removes those that are too many. Creates the missing ones, or only the
    /// first if the journal grows.
    pub(super) async fn open(
        disk: &Disk,
        dir: &Path,
        (journal_id, shard): (u64, u16),
        config: &JournalConfig,
        io: IoConfig,
    ) -> Result<Self, StorageError> {
        let (grows, is_sparse) = (io.grows_journal, io.keeps_journal_sparse);
        let is_deferred = io.defers_space && !is_sparse;
        let blocks = if is_deferred { Blocks::Later } else { Blocks::of(is_sparse) };
        disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
        let mut files = Vec::new();
        for number in 0..config.files {
            let path = file_path(dir, shard, number);
            let is_used = remove_foreign(disk, &path, journal_id, (shard, number)).await?;
            if grows && number > 0 && disk.metadata(&path).await.is_err() {
                break;
            }
            match open_file(disk, dir, (shard, number), config.file_bytes, blocks).await {
                Ok(mut file) => {
                    if is_used {
                        file.note_written(0..config.file_bytes);
                    }
                    files.push(file);
                }
                Err(StorageError::Io { source, path, .. })
                    if is_storage_full(&source) && number > 0 =>
                {
                    tracing::warn!(
                        "no space for the journal file {}: the journal has {number} of {} files, \
                         so produce requests wait for checkpoints more often",
                        path.display(),
                        config.files
                    );
                    break;
                }
                Err(StorageError::Io { source, path, .. }) if is_storage_full(&source) => {
                    return Err(StorageError::NoSpaceForJournal { path, bytes: config.file_bytes });
                }
                Err(error) => return Err(error),
            }
        }
        remove_surplus(disk, dir, shard, files.len()).await?;
        disk.sync_dir(dir).await.map_err(StorageError::io("sync", dir))?;
        if let Some(parent) = dir.parent() {
            disk.sync_dir(parent).await.map_err(StorageError::io("sync", parent))?;
        }
        if files.iter().any(|file| !file.file.is_direct()) {
            tracing::warn!(
                "the file system of {} does not support O_DIRECT: the journal is written through \
                 the page cache, and synced after each write",
                dir.display()
            );
        }
        let group_bytes_max = config.half_file_bytes();
        let file_bytes = config.file_bytes;
        Ok(Self {
            files_max: if grows { config.files as usize } else { files.len() },
            created: u32::try_from(files.len()).expect("files are few"),
            files,
            file_bytes,
            group_bytes_max,
            trimmed_to: 0,
            newest: None,
            overwrites_newest: false,
            growth: Growth::Possible,
            is_sparse,
            is_deferred,
        })
    }

    /// Returns each file that still lacks its blocks, and from where. Empty unless deferred.
    pub(super) fn deferred(&self) -> Vec<(DirectFile, u64)> {
        let files = self.files.iter().filter(|_| self.is_deferred);
        files.map(|it| (it.file.clone(), it.written_once)).collect()
    }

    pub(super) fn end_deferral(&mut self) {
        self.is_deferred = false;
    }

    /// Returns whether no file is free, and the current one is a quarter full.
    pub(super) fn wants_file(&self) -> bool {
        let has_time = |file: &JournalFile| match file.status {
            Status::Free => true,
            Status::Current { end, .. } => end < self.file_bytes / 4,
            Status::Full { .. } => false,
        };
        (1..self.files_max).contains(&self.files.len())
            && self.growth == Growth::Possible
            && !self.files.iter().any(has_time)
    }

    /// Returns the number and the length of the file to create, if one is wanted.
    pub(super) fn begin_growth(&mut self) -> Option<(u32, u64)> {
        self.wants_file().then(|| {
            self.growth = Growth::Running;
            (u32::try_from(self.files.len()).expect("files are few"), self.file_bytes)
        })
    }

    /// Includes a durably created file in the extent.
    pub(super) fn note_created(&mut self, number: u32) {
        self.created = number + 1;
    }

    pub(super) fn end_growth(&mut self, file: Option<JournalFile>) {
        self.growth = if file.is_some() { Growth::Possible } else { Growth::Failed };
        self.files.extend(file);
    }

    pub(super) fn set_files_max(&mut self, files: u32) {
        self.files_max = files as usize;
    }

    pub(super) fn has_failed_to_grow(&self) -> bool {
        self.growth == Growth::Failed
    }

    pub(super) fn allow_growth(&mut self) {
        if self.growth == Growth::Failed {
            self.growth = Growth::Possible;
        }
    }

    pub(super) fn is_growing(&self) -> bool {
        self.growth == Growth::Running
    }

    pub(super) fn is_sparse(&self) -> bool {
        self.is_sparse
    }

    /// Closes the files.
    pub(super) fn close_files(&mut self) {
        self.files.clear();
    }

    /// Returns the longest group that is sure to fit.
    pub(super) fn group_bytes_max(&self) -> usize {
        self.group_bytes_max
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Returns the extent, with `last_group` as the last acknowledged group.
    pub(super) fn extent(&self, last_group: u64) -> Extent {
        // A write that is torn may take the place of all groups of the only file.
        let last_group =
            if self.files.len() < 2 || self.overwrites_newest { 0 } else { last_group };
        Extent { files: self.created, file_bytes: self.file_bytes, last_group }
    }

    /// Returns the files that are full and not trimmed.
    pub(super) fn full_count(&self) -> usize {
        let is_full = |file: &&JournalFile| matches!(file.status, Status::Full { .. });
        self.files.iter().filter(is_full).count()
    }

    /// Returns whether half of the files are full: time to trim. A round of checkpoints costs each
    /// log a write and the file system a commit, even after few appends. So it should not come more
    /// often than it must.
    pub(super) fn want_trimming(&self) -> bool {
        // A full disk may leave a journal of one file.
        let files = if self.growth == Growth::Failed { self.files.len() } else { self.files_max };
        self.full_count() >= (files / 2).max(1)
    }

    /// Places the group `sequence` of `bytes` behind the group before it, or at the start of a free
    /// file. A file is preferred that was written before or is being filled. The newest group is
    /// not overwritten, even when it is trimmed. Its sequence tells a start that the journal is
    /// whole.
    pub(super) fn place(&mut self, bytes: u64, sequence: u64) -> Placement {
        assert!(bytes <= self.file_bytes && bytes > 0, "a group fits a file");
        if let Some(file) = self.files.iter_mut().find(|file| file.is_current()) {
            let Status::Current { end, last_sequence } = file.status else { unreachable!() };
            assert_eq!(last_sequence + 1, sequence, "groups are written in order");
            if end + bytes <= self.file_bytes {
                return file.place(end, bytes, sequence);
            }
            file.status = Status::Full { last_sequence };
            self.newest = Some(file.number);
            // Trimmed already, where a checkpoint was quicker than the journal.
            self.trim(self.trimmed_to);
        }
        let (newest, is_only) = (self.newest, self.files.len() == 1);
        let is_free = |file: &&mut JournalFile| file.status == Status::Free;
        let rank = |file: &&mut JournalFile| {
            let is_raw = file.written_once < bytes && file.zeros.is_none();
            (Some(file.number) == newest, is_raw)
        };
        let Some(file) = self.files.iter_mut().filter(is_free).min_by_key(rank) else {
            return Placement::None;
        };
        assert!(is_only || Some(file.number) != newest, "older files are free before the newest");
        self.overwrites_newest = Some(file.number) == newest;
        file.place(0, bytes, sequence)
    }

    /// Frees the groups before `to`.
    pub(super) fn trim(&mut self, to: u64) {
        assert!(to >= self.trimmed_to, "what is trimmed stays trimmed");
        self.trimmed_to = to;
        for file in &mut self.files {
            if matches!(file.status, Status::Full { last_sequence } if last_sequence < to) {
                file.status = Status::Free;
            }
        }
    }

    /// Returns the index of the file to fill with zeros next. It is the current one, then the next,
    /// unless another one is ready. One file ahead is enough. More would be read in vain at a
    /// start.
    pub(super) fn wants_zeros(&self) -> Option<usize> {
        if self.is_deferred {
            return None;
        }
        let is_whole = |file: &JournalFile| file.written_once == self.file_bytes;
        let raw = |is_next: fn(&JournalFile) -> bool| {
            self.files.iter().position(|file| is_next(file) && !is_whole(file))
        };
        let is_ready = |file: &JournalFile| file.status == Status::Free && is_whole(file);
        raw(JournalFile::is_current).or_else(|| match self.files.iter().any(is_ready) {
            true => None,
            false => raw(|file| file.status == Status::Free),
        })
    }

    pub(super) fn is_filling_with_zeros(&self) -> bool {
        self.files.iter().any(|file| file.zeros.is_some())
    }

    /// Returns where to write zeros, at most `bytes_max`, in the file that
    /// [`JournalFiles::wants_zeros`] returned. Groups keep away until [`JournalFiles::end_zeros`].
    pub(super) fn begin_zeros(&mut self, index: usize, bytes_max: u64) -> (DirectFile, Range<u64>) {
        let file = &mut self.files[index];
        assert_eq!(file.zeros, None, "zeros are written piece by piece");
        let is_full = matches!(file.status, Status::Full { .. });
        assert!(!is_full && file.written_once < self.file_bytes, "there is something to fill");
        let zeros = file.written_once..self.file_bytes.min(file.written_once + bytes_max);
        file.zeros = Some(zeros.clone());
        (file.file.clone(), zeros)
    }

    /// The zeros are written, and where they end the file, synced.
    pub(super) fn end_zeros(&mut self, index: usize) {
        let file = &mut self.files[index];
        let zeros = file.zeros.take().expect("zeros that were begun");
        assert_eq!(file.written_once, zeros.start, "groups keep away from zeros");
        file.written_once = zeros.end;
    }

    /// Gives up after a failed write of zeros: the file is used as it is.
    pub(super) fn give_up_zeros(&mut self, index: usize) {
        let file = &mut self.files[index];
        (file.zeros, file.written_once) = (None, self.file_bytes);
    }

    /// Makes all remains old.
    pub(super) fn age(&mut self) {
        self.files.iter_mut().for_each(|file| file.remains.age());
    }

    pub(super) fn has_old(&self) -> bool {
        self.files.iter().any(|file| file.remains.old_bytes() > 0)
    }

    pub(super) fn used(&self) -> Vec<UsedFile> {
        let used = |it: &JournalFile| UsedFile {
            number: it.number,
            file: it.file.clone(),
            old_bytes: it.remains.old_bytes(),
        };
        self.files.iter().filter(|file| file.is_used).map(used).collect()
    }

    pub(super) fn note_emptied(&mut self, number: u32) {
        self.files[number as usize].remains = Remains::default();
    }

    pub(super) fn is_erasing(&self) -> bool {
        self.files.iter().any(|file| file.erasing.is_some())
    }

    /// Returns the next old remains, at most `bytes_max`. The caller has seen them trimmed.
    pub(super) fn begin_erasure(&mut self, bytes_max: u64) -> Option<Erasure> {
        assert!(!self.is_erasing(), "remains are erased piece by piece");
        self.files.iter_mut().find_map(|file| {
            let range = file.remains.next_old(bytes_max)?;
            file.erasing = Some(range.clone());
            Some(Erasure { file: file.file.clone(), range })
        })
    }

    pub(super) fn end_erasure(&mut self, is_erased: bool) {
        for file in &mut self.files {
            if let Some(range) = file.erasing.take().filter(|_| is_erased) {
                file.remains.note_erased(&range);
            }
        }
    }
}

impl JournalFile {
    fn new(number: u32, file: DirectFile, written_once: u64) -> Self {
        let (status, remains, is_used) = (Status::Free, Remains::default(), false);
        Self { number, file, status, written_once, zeros: None, remains, erasing: None, is_used }
    }

    fn note_written(&mut self, range: Range<u64>) {
        self.is_used = true;
        self.remains.note_written(range);
    }

    fn is_current(&self) -> bool {
        matches!(self.status, Status::Current { .. })
    }

    /// Returns whether no zeros are on their way to there.
    fn is_clear(&self, at: u64, bytes: u64) -> bool {
        self.zeros.as_ref().is_none_or(|zeros| at + bytes <= zeros.start)
            && self.erasing.as_ref().is_none_or(|it| at + bytes <= it.start || it.end <= at)
    }

    fn place(&mut self, at: u64, bytes: u64, sequence: u64) -> Placement {
        assert!(
            !matches!(self.status, Status::Full { .. }),
            "what is not trimmed is not overwritten"
        );
        if !self.is_clear(at, bytes) {
            return Placement::AfterZeros;
        }
        // A group that is quicker than the zeros takes their place, and they go on behind it.
        if self.zeros.is_none() {
            self.written_once = self.written_once.max(at + bytes);
        }
        assert!(at + bytes <= self.written_once, "a group does not pass zeros on their way");
        self.status = Status::Current { end: at + bytes, last_sequence: sequence };
        self.note_written(at..at + bytes);
        let block = u32::try_from(at / BLOCK_BYTES as u64).expect("a file has fewer blocks");
        Placement::At(Place { file: self.number, block }, self.file.clone())
    }
}

/// Adds a file to a running journal, durably.
pub(super) async fn create_file(
    disk: &Disk,
    dir: &Path,
    file: (u16, u32),
    file_bytes: u64,
    is_sparse: bool,
) -> Result<JournalFile, StorageError> {
    let file = open_file(disk, dir, file, file_bytes, Blocks::of(is_sparse)).await?;
    disk.sync_dir(dir).await.map_err(StorageError::io("sync", dir))?;
    Ok(file)
}

/// Opens a file, and gives it the right length.
async fn open_file(
    disk: &Disk,
    dir: &Path,
    (shard, number): (u16, u32),
    file_bytes: u64,
    blocks: Blocks,
) -> Result<JournalFile, StorageError> {
    let path = file_path(dir, shard, number);
    let open = async |options| {
        let opened = disk.open_direct(&path, options).await;
        opened.map_err(StorageError::io("open the journal file", &path))
    };
    let mut file = open(OpenOptions::CREATE).await?;
    let mut len = file.len().map_err(StorageError::io("read the length of", &path))?;
    if len > file_bytes {
        file = open(OpenOptions::CREATE_EMPTY).await?;
        len = 0;
    }
    let writes_in_place = |file: &DirectFile| {
        file.writes_in_place().map_err(StorageError::io("inspect the file system of", &path))
    };
    if !writes_in_place(&file)? {
        // The file's contents are not needed, and a new file may be exempted from copy-on-write.
        file = open(OpenOptions::CREATE_EMPTY).await?;
        len = 0;
        if !writes_in_place(&file)? {
            drop(file);
            remove(disk, &path).await?;
            return Err(StorageError::CopyOnWrite(path));
        }
    }
    if len < file_bytes {
        let tried = "reserve the space of the journal file";
        let reserved_from = if blocks == Blocks::Now { 0 } else { file_bytes };
        if let Err(error) = file.allocate_from(reserved_from, file_bytes).await {
            if len == 0 {
                drop(file);
                remove(disk, &path).await?;
            }
            return Err(StorageError::io(tried, &path)(error));
        }
        file.sync_data().await.map_err(StorageError::io("sync", &path))?;
    }
    lock_for_writing(&file).map_err(StorageError::io("lock", &path))?;
    if blocks == Blocks::WhenWritten {
        // It counts as written, so that it gets no zeros.
        return Ok(JournalFile::new(number, file, file_bytes));
    }
    // A crash may leave any length.
    let written = file.written_len().map_err(StorageError::io(
        "find the unwritten ranges \
        of",
        &path,
    ))?;
    let written_once = (written - written % BLOCK_BYTES as u64).min(file_bytes);
    if blocks == Blocks::Now && len == file_bytes && written_once < file_bytes {
        // A sparse copy has lost its reservation. A full disk must not prevent the startup.
        _ = file.allocate_from(written_once, file_bytes).await;
    }
    Ok(JournalFile::new(number, file, written_once))
}

/// Removes a file that begins with a group of another journal or file. Nothing in it is needed. A
/// later start would take its remains for a sign that files were exchanged. Returns whether the
/// file begins with a group of its own, or with damage that may have been one.
async fn remove_foreign(
    disk: &Disk,
    path: &Path,
    journal_id: u64,
    (shard, number): (u16, u32),
) -> Result<bool, StorageError> {
    let file = match disk.open(path, OpenOptions::READ).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened.map_err(StorageError::io("open", path))?,
    };
    let head = file.read_at(vec![0; GROUP_HEADER_BYTES], 0).await;
    let is_own = |head: &GroupHeader| {
        (head.journal_id, head.shard, head.place.file) == (journal_id, shard, number)
    };
    let head = head.map_err(StorageError::io("read", path))?;
    match GroupHeader::parse(&head) {
        Ok(head) if !is_own(&head) => remove(disk, path).await.map(|()| false),
        _ => Ok(head.iter().any(|byte| *byte != 0)),
    }
}

/// Removes files with numbers that a smaller configuration does not have.
async fn remove_surplus(
    disk: &Disk,
    dir: &Path,
    shard: u16,
    count: usize,
) -> Result<(), StorageError> {
    let found = journals(disk, dir).await?.into_iter().find(|journal| journal.shard == shard);
    let numbers = found.map(|journal| journal.files).unwrap_or_default();
    for number in numbers.into_iter().filter(|number| *number as usize >= count) {
        remove(disk, &file_path(dir, shard, number)).await?;
    }
    Ok(())
}

async fn remove(disk: &Disk, path: &Path) -> Result<(), StorageError> {
    match disk.remove_file(path).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StorageError::io("remove", path)(error))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
