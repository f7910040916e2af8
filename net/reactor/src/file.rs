//! Files and directories. Small writes and resident reads are inline system calls; whatever may wait for the device is
//! asynchronous.
//!
//! What survives a crash: bytes written before a completed [`File::sync_data`]; names created, renamed or removed before
//! a completed [`Disk::sync_dir`] of their directory; both, before a completed [`Disk::sync_file_system`]; bytes of a
//! completed [`crate::DirectFile::write_durable`]. The simulation takes everything else away, in part or whole.

mod pipe;

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use crate::buffer::DirectBuffer;
use crate::combine::LocalFuture;
use crate::host::Space;
use crate::linux::{
    OpenFile, ask_cachestat, has_other_descriptors, has_pages, needs_file_syncs, shrink,
};
use crate::metadata::{DirEntry, FileId, Metadata, OpenOptions, Unread};
use crate::part::FileRange;
use crate::side::Side;
use crate::workers::{FILES, FILES_THREADS_MAX};
use crate::{epoll, sim, uring};

/// The file systems that a shard sees.
#[derive(Clone)]
pub struct Disk(pub(crate) Side);

/// Forwards a call to whichever side there is.
macro_rules! either {
    ($side:expr, $kind:ident, $inner:ident => $call:expr) => {
        match $side {
            $kind::Uring($inner) => $call,
            $kind::Epoll($inner) => $call,
            $kind::Sim($inner) => $call,
        }
    };
}

// After the macro, which it uses.
mod read;

impl Disk {
    /// Opens a file.
    ///
    /// # Errors
    /// As open(2).
    #[inline(never)]
    pub fn open<'a>(
        &'a self,
        path: &'a Path,
        options: OpenOptions,
    ) -> LocalFuture<'a, io::Result<File>> {
        Box::pin(async move {
            Ok(File(match &self.0 {
                Side::Uring(shard) => {
                    FileSide::Uring(uring::File::open(shard, path, options).await?)
                }
                Side::Epoll(shard) => {
                    FileSide::Epoll(epoll::File::open(shard, path, options).await?)
                }
                Side::Sim(shard) => FileSide::Sim(sim::File::open(shard, path, options).await?),
            }))
        })
    }

    /// Returns the file of `range` on this shard, only to read within the range.
    ///
    /// # Errors
    /// `InvalidInput` if only one of the two belongs to the simulation.
    pub fn file_of(&self, range: &FileRange) -> io::Result<File> {
        Ok(File(match &self.0 {
            Side::Uring(shard) => {
                FileSide::Uring(uring::File::of_range(shard, range.in_kernel()?.0))
            }
            Side::Epoll(shard) => {
                FileSide::Epoll(epoll::File::of_range(shard, range.in_kernel()?.0))
            }
            Side::Sim(shard) => FileSide::Sim(sim::File::of_range(shard, range.in_simulation()?.0)),
        }))
    }

    /// Creates a directory and the ones above it that are missing.
    ///
    /// # Errors
    /// As mkdir(2), except that an existing directory is fine.
    #[inline(never)]
    pub fn create_dir_all<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.create_dir_all(path).await) })
    }

    /// Renames a file or directory, replacing a file at `to`.
    ///
    /// # Errors
    /// As rename(2).
    #[inline(never)]
    pub fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.rename(from, to).await) })
    }

    /// Removes a file.
    ///
    /// # Errors
    /// As unlink(2).
    #[inline(never)]
    pub fn remove_file<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.remove_file(path).await) })
    }

    /// Removes a directory and all in it. Of a symbolic link to a directory, it removes the link
    /// and the files in that directory.
    ///
    /// # Errors
    /// As rmdir(2) and unlink(2).
    #[inline(never)]
    pub fn remove_dir_all<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.remove_dir_all(path).await) })
    }

    /// The names in a directory, in order.
    ///
    /// # Errors
    /// As readdir(3).
    #[inline(never)]
    pub fn list<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<Vec<DirEntry>>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.list(path).await) })
    }

    /// What is at `path`.
    ///
    /// # Errors
    /// As stat(2); `NotFound` when nothing is there.
    #[inline(never)]
    pub fn metadata<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<Metadata>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.metadata(path).await) })
    }

    /// Returns which file or directory `path` names.
    ///
    /// # Errors
    /// As lstat(2).
    #[inline(never)]
    pub fn file_id<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<FileId>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.file_id(path).await) })
    }

    /// Returns when the file or directory was created, in nanoseconds since 1970, or `None` if its
    /// file system does not record that. No copy of a file has the same time.
    ///
    /// # Errors
    /// As statx(2).
    #[inline(never)]
    pub fn created_ns<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<Option<u64>>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.created_ns(path).await) })
    }

    /// Takes all rights to `path` from users other than its owner and its group, and logs a change
    /// or a failure. In a directory of another owner, it takes the rights to each entry instead.
    #[inline(never)]
    pub fn close_to_others<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, ()> {
        Box::pin(async move {
            let closed = either!(&self.0, Side, shard => shard.close_to_others(path).await);
            let path = path.display();
            match closed {
                Ok(true) => tracing::info!("only its owner and its group may use {path} now"),
                Err(error) if error.kind() != io::ErrorKind::NotFound => tracing::warn!(
                    "other users of this host may be able to read {path}: {error}; use a directory \
                     that only the broker's user and group may enter (chmod o-rwx)"
                ),
                Ok(false) | Err(_) => {}
            }
        })
    }

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// As fsync(2).
    #[inline(never)]
    pub fn sync_dir<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.sync_dir(path).await) })
    }

    /// The space of the file system that `path` is on.
    ///
    /// # Errors
    /// As statvfs(3).
    pub fn space(&self, path: &Path) -> io::Result<Space> {
        either!(&self.0, Side, shard => shard.space(path))
    }

    /// Returns whether less than 5 % of that file system is free. Deletions must not wait then.
    pub fn is_filling(&self, path: &Path) -> bool {
        self.space(path).is_ok_and(|space| space.free_bytes < space.total_bytes / 20)
    }

    /// Has [`Disk::sync_file_system`] for `path` tell, from now on, of every failed write-back: what failed before its first
    /// call may otherwise have been told to another shard, and is told once.
    ///
    /// # Errors
    /// As open(2).
    pub async fn watch_file_system(&self, path: &Path) -> io::Result<()> {
        either!(&self.0, Side, shard => shard.watch_file_system(path).await)
    }

    /// Closes what this shard keeps open for the syncs of `path`, so that its file system can be
    /// unmounted, or `path` can lead to another one.
    pub fn unwatch_file_system(&self, path: &Path) {
        match &self.0 {
            Side::Uring(shard) => shard.file_systems.forget(path),
            Side::Epoll(shard) => shard.file_systems.forget(path),
            Side::Sim(shard) => shard.unwatch_file_system(path),
        }
    }

    /// Closes `files` on a worker. The last close of a file may wait for its file system, which
    /// frees blocks then.
    pub async fn close_all(&self, files: Vec<File>) {
        let descriptors: Vec<OpenFile> = files.iter().filter_map(File::descriptor).collect();
        drop(files);
        if !descriptors.is_empty() {
            // Without a thread, they are closed here.
            let _ = FILES.run(FILES_THREADS_MAX, move || drop(descriptors)).await;
        }
    }

    /// Makes everything of the file system that holds the directory `path` durable: every write and every change of a name
    /// that came before this call. Does not stop the shard while it takes its time.
    ///
    /// # Errors
    /// As syncfs(2): with EIO when any write-back of the file system has failed since this shard's last call for `path`, or
    /// since [`Disk::watch_file_system`].
    #[inline(never)]
    pub fn sync_file_system<'a>(&'a self, path: &'a Path) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move { either!(&self.0, Side, shard => shard.sync_file_system(path).await) })
    }

    /// Takes the exclusive lock on `path` (made when missing) until the answer is dropped or the process ends, or says at
    /// once with `WouldBlock` that another holds it.
    ///
    /// # Errors
    /// As open(2) and flock(2).
    pub async fn lock(&self, path: &Path) -> io::Result<FileLock> {
        Ok(FileLock(match &self.0 {
            Side::Uring(shard) => LockSide::Uring(uring::FileLock::take(shard, path).await?),
            Side::Epoll(shard) => LockSide::Epoll(epoll::FileLock::take(shard, path).await?),
            Side::Sim(shard) => LockSide::Sim(sim::FileLock::take(shard, path).await?),
        }))
    }

    /// Standard input, to be read in order with [`File::read_at`] (offsets are ignored).
    ///
    /// # Errors
    /// As dup(2), and in the simulation, which has none.
    pub fn stdin(&self) -> io::Result<File> {
        match &self.0 {
            Side::Uring(shard) => Ok(File(FileSide::Uring(uring::File::stdin(shard)?))),
            Side::Epoll(shard) => Ok(File(FileSide::Epoll(epoll::File::stdin(shard)?))),
            Side::Sim(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Standard output, to be written in order with [`File::write_next`].
    ///
    /// # Errors
    /// As dup(2), and in the simulation, which has none.
    pub fn stdout(&self) -> io::Result<File> {
        match &self.0 {
            Side::Uring(shard) => Ok(File(FileSide::Uring(uring::File::stdout(shard)?))),
            Side::Epoll(shard) => Ok(File(FileSide::Epoll(epoll::File::stdout(shard)?))),
            Side::Sim(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// A small file whole: at most `max_bytes`. A pipe is read to its end, and so is a file in /proc.
    ///
    /// # Errors
    /// As open(2) and read(2); `FileTooLarge` above the bound.
    #[inline(never)]
    pub fn read<'a>(
        &'a self,
        path: &'a Path,
        max_bytes: u64,
    ) -> LocalFuture<'a, io::Result<Vec<u8>>> {
        Box::pin(async move {
            let file = self.open(path, OpenOptions::READ).await?;
            let len = file.len()?;
            if len > max_bytes {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
            if len == 0 {
                return file.read_to_end(max_bytes).await;
            }
            file.read_at(vec![0; usize::try_from(len).unwrap_or(usize::MAX)], 0).await
        })
    }

    /// Replaces a file so that a crash leaves either the old or the new one: a temporary file
    /// beside it is written, synced, renamed over it, and the directory synced.
    ///
    /// # Errors
    /// Of any of the steps.
    #[inline(never)]
    pub fn replace<'a>(
        &'a self,
        path: &'a Path,
        content: &'a [u8],
    ) -> LocalFuture<'a, io::Result<()>> {
        // The copy of a large file would stall the shard.
        const PIECE_BYTES: usize = 1 << 20;
        let pieces =
            (0..).step_by(PIECE_BYTES).zip(content.chunks(PIECE_BYTES).map(<[u8]>::to_vec));
        self.replace_in_pieces(path, Box::new(pieces))
    }

    /// Like [`Disk::replace`], for a file that is not in memory as a whole. Each piece comes with
    /// its position, and is made only when the one before has been written.
    ///
    /// # Errors
    /// Of any of the steps.
    #[inline(never)]
    pub fn replace_in_pieces<'a>(
        &'a self,
        path: &'a Path,
        pieces: Box<dyn Iterator<Item = (u64, Vec<u8>)> + 'a>,
    ) -> LocalFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let temporary = temporary(path);
            let file = self.open(&temporary, OpenOptions::CREATE_EMPTY).await?;
            for (position, piece) in pieces {
                file.write_behind(Arc::new(piece), position).await?;
            }
            file.sync_data().await?;
            drop(file);
            self.rename(&temporary, path).await?;
            self.sync_dir(path.parent().unwrap_or(Path::new("."))).await
        })
    }

    /// Creates the temporary file of the next [`Disk::replace`] now, so that it needs no inode
    /// then.
    pub async fn keep_spare(&self, path: &Path) {
        let _ = self.open(&temporary(path), OpenOptions::CREATE_EMPTY).await;
    }
}

/// Where [`Disk::replace`] writes first.
fn temporary(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(".tmp");
    path.with_file_name(name)
}

/// An open file. Clones share the descriptor, which closes with the last of them.
///
/// Contract: writes are inline and ordered as called, all but [`File::write_behind`]. [`File::sync_data`] covers the writes that returned before it was
/// called, no matter what is written while it runs. After a failed sync the content is unknown: never retry it as if
/// nothing had happened.
#[derive(Clone)]
pub struct File(FileSide);

#[derive(Clone)]
enum FileSide {
    Uring(uring::File),
    Epoll(epoll::File),
    Sim(sim::File),
}

impl File {
    /// Writes all of `bytes` at `offset` into the page cache, inline.
    ///
    /// # Errors
    /// As pwrite(2); how much of it was written is then unknown.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.write_at(bytes, offset))
    }

    /// Writes all of `bytes` at `offset` into the page cache on a kernel worker: what a [`File::write_at`] of as many bytes takes
    /// of the CPU, or waits for, the shard is spared. Ordered only by awaiting it, against all that is done to the same range:
    /// if the future is dropped the write may still happen, wholly or in part, until the process ends.
    ///
    /// # Errors
    /// As pwrite(2); how much of it was written is then unknown.
    pub async fn write_behind(&self, bytes: Arc<Vec<u8>>, offset: u64) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.write_behind(bytes, offset).await)
    }

    /// Writes a part of `bytes[from..]` behind what was written before, and returns its length.
    /// Waits until the reader of a pipe takes some, without stopping the shard.
    ///
    /// # Errors
    /// As write(2), and in the simulation, which has no standard output.
    pub async fn write_next(&self, bytes: Rc<Vec<u8>>, from: usize) -> io::Result<usize> {
        match &self.0 {
            FileSide::Uring(file) => file.write_next(bytes, from).await,
            FileSide::Epoll(file) => file.write_next(bytes, from).await,
            FileSide::Sim(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// What the reader of a pipe has not taken yet; nothing where this is no pipe.
    ///
    /// # Errors
    /// As fstat(2) and ioctl(2).
    pub fn unread(&self) -> io::Result<Unread> {
        match &self.0 {
            FileSide::Uring(file) => file.unread(),
            FileSide::Epoll(file) => file.unread(),
            FileSide::Sim(_) => Ok(Unread::default()),
        }
    }

    /// Returns `len` bytes from `offset` for [`crate::Stream::write_parts`]. `None` unless all of
    /// them are in the page cache. See the contract of [`FileRange`].
    ///
    /// # Errors
    /// As cachestat(2).
    pub fn range(&self, offset: u64, len: usize) -> io::Result<Option<FileRange>> {
        either!(&self.0, FileSide, file => file.range(offset, len))
    }

    /// Like [`File::range`], wherever the bytes are. The file must have them.
    ///
    /// # Errors
    /// Only in the simulation, which notices at once if the bytes are missing.
    pub fn any_range(&self, offset: u64, len: usize) -> io::Result<FileRange> {
        let fd = match &self.0 {
            FileSide::Uring(file) => &file.fd,
            FileSide::Epoll(file) => &file.fd,
            FileSide::Sim(file) => {
                return file.any_range(offset, len)?.ok_or(io::ErrorKind::UnexpectedEof.into());
            }
        };
        Ok(FileRange::of_kernel(fd.clone(), offset, len))
    }

    /// Returns whether the page cache has, or is reading, the page at `offset`. Reads nothing.
    pub fn has_page(&self, offset: u64) -> bool {
        self.has_pages(offset, 1)
    }

    /// Like [`File::has_page`], for `len` bytes. Before Linux 6.5, both take a lock that all shards
    /// share.
    pub fn has_pages(&self, offset: u64, len: usize) -> bool {
        let fd = match &self.0 {
            FileSide::Uring(file) => &file.fd,
            FileSide::Epoll(file) => &file.fd,
            FileSide::Sim(file) => return file.has_page(offset),
        };
        has_pages(fd, offset, len as u64).unwrap_or(false)
    }

    /// Like [`File::has_pages`], but `None` where that would take the lock.
    pub fn try_has_pages(&self, offset: u64, len: usize) -> Option<bool> {
        match self.descriptor() {
            Some(file) => ask_cachestat(&file.fd, offset, len as u64).unwrap_or(Some(false)),
            None => Some(self.has_pages(offset, len)),
        }
    }

    /// Makes the file's bytes and length durable.
    ///
    /// # Errors
    /// As fdatasync(2).
    pub async fn sync_data(&self) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.sync_data().await)
    }

    /// Returns the size of its pages in the page cache: 4 KiB, or up to 64 KiB on arm64.
    pub fn page_bytes(&self) -> u64 {
        match &self.0 {
            FileSide::Sim(_) => 4096,
            _ => rustix::param::page_size() as u64,
        }
    }

    /// Asks for the dirty pages of a range to be written back from now on, without waiting (sync_file_range(2) with
    /// SYNC_FILE_RANGE_WRITE). A hint that spares a later sync the work: it makes nothing durable, and an error shows at
    /// that sync.
    pub fn start_write_back(&self, offset: u64, len: u64) {
        either!(&self.0, FileSide, file => file.start_write_back(offset, len));
    }

    /// Asks for the clean pages of a range to leave the page cache, without waiting
    /// (posix_fadvise(2) with POSIX_FADV_DONTNEED). A hint: the file's content does not change.
    pub fn drop_cached(&self, offset: u64, len: u64) {
        match &self.0 {
            FileSide::Uring(file) if len > 0 => file.drop_cached(offset, len),
            FileSide::Epoll(file) if len > 0 => file.drop_cached(offset, len),
            // The simulation draws at each read whether its pages are cached.
            _ => {}
        }
    }

    /// Returns whether something refers to the cached page at `offset`, such as the socket of a
    /// process that has ended. To find out, it syncs the file and evicts its pages from there on.
    /// In a file system in memory, no page can be evicted.
    ///
    /// # Errors
    /// As fdatasync(2).
    pub async fn probe_page_in_use(&self, offset: u64) -> io::Result<bool> {
        /// Linux evicts only the folios that lie wholly within the range.
        const FOLIO_BYTES_MAX: u64 = 2 << 20;
        let file = match &self.0 {
            FileSide::Uring(file) if self.has_page(offset) => OpenFile::clone(file),
            FileSide::Epoll(file) if self.has_page(offset) => OpenFile::clone(file),
            // Simulated sockets hold copies.
            _ => return Ok(false),
        };
        self.sync_data().await?;
        let evict = move || file.drop_cached(offset - offset % FOLIO_BYTES_MAX, 0);
        Ok(FILES.run(FILES_THREADS_MAX, evict).await.is_err() || self.has_page(offset))
    }

    /// Cuts or extends the file to `len` bytes. What was reserved behind is given back, unless the file becomes longer.
    ///
    /// # Errors
    /// As ftruncate(2).
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.set_len(len))
    }

    /// Like [`Self::set_len`], on a worker. Ordered only by awaiting it, like
    /// [`Self::write_behind`].
    ///
    /// # Errors
    /// As ftruncate(2).
    pub async fn set_len_behind(&self, len: u64) -> io::Result<()> {
        let file = match &self.0 {
            FileSide::Uring(file) => OpenFile::clone(file),
            FileSide::Epoll(file) => OpenFile::clone(file),
            FileSide::Sim(file) => return file.set_len_behind(len).await,
        };
        let result = FILES.run(FILES_THREADS_MAX, move || file.set_len(len)).await;
        result.unwrap_or_else(|_no_thread| self.set_len(len))
    }

    /// Returns whether the file has lost its last name. Some file systems cannot tell.
    pub fn is_unlinked(&self) -> bool {
        either!(&self.0, FileSide, file => file.is_unlinked())
    }

    /// Reserves space up to `len` bytes without changing the length (FALLOC_FL_KEEP_SIZE). A file system that cannot is
    /// no error.
    ///
    /// # Errors
    /// As fallocate(2), among them `StorageFull`.
    pub async fn reserve(&self, len: u64) -> io::Result<()> {
        self.reserve_from(0, len).await
    }

    /// Does the same for a file that has its blocks before `from`. The file system then need not
    /// visit all of the file's extents.
    ///
    /// # Errors
    /// As [`Self::reserve`].
    pub async fn reserve_from(&self, from: u64, len: u64) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.reserve(from, len).await)
    }

    /// The length in bytes.
    ///
    /// # Errors
    /// As fstat(2).
    #[expect(clippy::len_without_is_empty, reason = "a length that may fail has no is_empty")]
    pub fn len(&self) -> io::Result<u64> {
        either!(&self.0, FileSide, file => file.len())
    }

    /// For a file without a name: see [`crate::Device::remove_file`].
    pub(crate) fn has_other_descriptors(&self) -> io::Result<bool> {
        match &self.0 {
            FileSide::Uring(file) => has_other_descriptors(file),
            FileSide::Epoll(file) => has_other_descriptors(file),
            FileSide::Sim(file) => file.has_other_descriptors(),
        }
    }

    /// Truncates a file without a name on a worker, and waits until its blocks are free.
    pub(crate) async fn shrink(&self, len: u64) -> io::Result<()> {
        let file = match &self.0 {
            FileSide::Uring(file) => OpenFile::clone(file),
            FileSide::Epoll(file) => OpenFile::clone(file),
            FileSide::Sim(file) => return file.shrink(len).await,
        };
        FILES.run(FILES_THREADS_MAX, move || shrink(&file, len)).await?
    }

    /// Returns the kernel's file. A simulated one has none.
    fn descriptor(&self) -> Option<OpenFile> {
        match &self.0 {
            FileSide::Uring(file) => Some(OpenFile::clone(file)),
            FileSide::Epoll(file) => Some(OpenFile::clone(file)),
            FileSide::Sim(_) => None,
        }
    }

    /// Returns whether a write with `RWF_DSYNC` may not be durable on this file system.
    pub(crate) fn needs_sync_after_write(&self) -> bool {
        self.descriptor().is_some_and(|file| needs_file_syncs(&file.fd))
    }

    /// From now on [`Self::write_direct`] and [`Self::read_direct`] bypass the page cache, if the answer is true.
    pub(crate) fn bypass_page_cache(&self) -> io::Result<bool> {
        match &self.0 {
            FileSide::Uring(file) => file.bypass_page_cache(),
            FileSide::Epoll(file) => file.bypass_page_cache(),
            FileSide::Sim(_) => Ok(true),
        }
    }

    /// See [`crate::DirectFile::writes_in_place`].
    pub(crate) fn writes_in_place(&self) -> io::Result<bool> {
        either!(&self.0, FileSide, file => file.writes_in_place())
    }

    /// See [`crate::DirectFile::written_len`].
    pub(crate) fn written_len(&self) -> io::Result<u64> {
        either!(&self.0, FileSide, file => file.written_len())
    }

    /// See [`crate::DirectFile::try_lock`].
    pub(crate) fn try_lock(&self) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.try_lock())
    }

    /// See [`crate::DirectFile`].
    pub(crate) async fn write_direct(
        &self,
        DirectBuffer(buffer): DirectBuffer,
        len: usize,
        offset: u64,
        durable: bool,
    ) -> (io::Result<()>, DirectBuffer) {
        let (written, buffer) = match &self.0 {
            FileSide::Uring(file) => file.write_direct(buffer, len, offset, durable).await,
            FileSide::Epoll(file) => {
                let bytes = buffer.into_bytes();
                let (written, bytes) = file.write_direct(bytes, len, offset, durable).await;
                (written, bytes.into())
            }
            FileSide::Sim(file) => {
                let bytes = buffer.into_bytes();
                let (written, bytes) = file.write_direct(bytes, len, offset, durable).await;
                (written, bytes.into())
            }
        };
        (written, DirectBuffer(buffer))
    }

    /// See [`crate::DirectFile::allocate`].
    pub(crate) async fn allocate(&self, from: u64, len: u64) -> io::Result<()> {
        either!(&self.0, FileSide, file => file.allocate(from, len).await)
    }
}

/// Holds a lock file until dropped.
pub struct FileLock(#[expect(dead_code, reason = "held for its drop")] LockSide);

#[expect(dead_code, reason = "held for its drop")]
enum LockSide {
    Uring(uring::FileLock),
    Epoll(epoll::FileLock),
    Sim(sim::FileLock),
}
