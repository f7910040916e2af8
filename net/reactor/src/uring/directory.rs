//! Names on disk: directories, renames, removals. Through the ring, which hands them to a kernel worker.

use std::ffi::CString;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use io_uring::squeue::Entry;
use io_uring::types::{Fd, FsyncFlags};
use io_uring::{opcode, types};
use rustix::fs::OFlags;

use super::Shard;
use super::file::{open, sync};
use crate::linux::{
    DIRECTORY_MODE, broken_link, c_path, close_to_others, directory, needs_file_syncs, read_names,
    remove_tree, sync_files_in,
};
use crate::metadata::{DirEntry, FileId, Metadata};
use crate::workers::{FILES, FILES_THREADS_MAX};

const HERE: Fd = Fd(libc::AT_FDCWD);

impl Shard {
    pub(crate) async fn create_dir_all(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        // Upwards to the first directory that can be made or is there, then down again. Each is
        // tried once more at most, because some parents exist and still take no child: one that
        // was removed, or one in /proc.
        let (mut missing, mut path) = (Vec::new(), path);
        while let Err(error) = self.create_dir(path).await {
            let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
            let parent = parent.filter(|_| error.kind() == io::ErrorKind::NotFound);
            missing.push(std::mem::replace(&mut path, parent.ok_or(error)?));
        }
        for path in missing.into_iter().rev() {
            self.create_dir(path).await?;
        }
        Ok(())
    }

    /// Makes one directory; an existing one is fine.
    async fn create_dir(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let name = c_path(path)?;
        let create = opcode::MkDirAt::new(HERE, name.as_ptr()).mode(DIRECTORY_MODE).build();
        match self.on_paths(create, [name]).await {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                match self.metadata(path).await {
                    Ok(metadata) if metadata.is_dir => Ok(()),
                    Err(missing) if missing.kind() == io::ErrorKind::NotFound => {
                        Err(broken_link(path).unwrap_or(error))
                    }
                    Ok(_) => Err(error),
                    Err(other) => Err(other),
                }
            }
            created => created,
        }
    }

    pub(crate) async fn rename(self: &Rc<Self>, from: &Path, to: &Path) -> io::Result<()> {
        let names = [c_path(from)?, c_path(to)?];
        let rename = opcode::RenameAt::new(HERE, names[0].as_ptr(), HERE, names[1].as_ptr());
        self.on_paths(rename.build(), names).await
    }

    pub(crate) async fn remove_file(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let name = c_path(path)?;
        let unlink = opcode::UnlinkAt::new(HERE, name.as_ptr()).build();
        self.on_paths(unlink, [name]).await
    }

    pub(crate) async fn remove_dir_all(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        on_thread(path, remove_tree).await
    }

    pub(crate) async fn close_to_others(self: &Rc<Self>, path: &Path) -> io::Result<bool> {
        on_thread(path, close_to_others).await
    }

    /// Runs an operation that points to `paths` and to nothing else.
    async fn on_paths<const N: usize>(
        self: &Rc<Self>,
        entry: Entry,
        paths: [CString; N],
    ) -> io::Result<()> {
        // SAFETY: the paths are on the heap and belong to the operation.
        unsafe { self.start(entry, paths) }.await.0.map(drop)
    }

    pub(crate) async fn list(self: &Rc<Self>, path: &Path) -> io::Result<Vec<DirEntry>> {
        on_thread(path, read_names).await
    }

    pub(crate) async fn metadata(self: &Rc<Self>, path: &Path) -> io::Result<Metadata> {
        let stat = self.statx(path, 0).await?;
        let is_dir = u32::from(stat.stx_mode) & libc::S_IFMT == libc::S_IFDIR;
        Ok(Metadata { len: stat.stx_size, is_dir })
    }

    pub(crate) async fn file_id(self: &Rc<Self>, path: &Path) -> io::Result<FileId> {
        let stat = self.statx(path, libc::AT_SYMLINK_NOFOLLOW).await?;
        Ok(FileId {
            volume: rustix::fs::makedev(stat.stx_dev_major, stat.stx_dev_minor),
            inode: stat.stx_ino,
            is_link: u32::from(stat.stx_mode) & libc::S_IFMT == libc::S_IFLNK,
        })
    }

    pub(crate) async fn created_ns(self: &Rc<Self>, path: &Path) -> io::Result<Option<u64>> {
        let stat = self.statx(path, 0).await?;
        let seconds = u64::try_from(stat.stx_btime.tv_sec).ok();
        let seconds = seconds.filter(|_| stat.stx_mask & libc::STATX_BTIME != 0);
        Ok(seconds.map(|it| it.wrapping_mul(1_000_000_000) + u64::from(stat.stx_btime.tv_nsec)))
    }

    async fn statx(self: &Rc<Self>, path: &Path, flags: i32) -> io::Result<Box<libc::statx>> {
        let name = c_path(path)?;
        // SAFETY: a statx of zeros is a value of that type, to be overwritten.
        let mut stat: Box<libc::statx> = Box::new(unsafe { std::mem::zeroed() });
        let target = (&raw mut *stat).cast::<types::statx>();
        let statx = opcode::Statx::new(HERE, name.as_ptr(), target).flags(flags);
        let mask = libc::STATX_TYPE | libc::STATX_SIZE | libc::STATX_INO | libc::STATX_BTIME;
        let statx = statx.mask(mask).build();
        // SAFETY: the path and the boxed answer belong to the operation.
        let (found, (_, stat)) = unsafe { self.start(statx, (name, stat)) }.await;
        found.map(|_| stat)
    }

    pub(crate) async fn sync_dir(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let path = directory(path);
        let opened = Arc::new(open(self, path, OFlags::RDONLY | OFlags::DIRECTORY).await?);
        sync(self, opened.clone(), FsyncFlags::empty()).await?;
        if !needs_file_syncs(&opened) {
            return Ok(());
        }
        drop(opened);
        on_thread(path, sync_files_in).await
    }
}

/// Runs a `call` that reads a directory, for which the ring has no operation.
async fn on_thread<T: Send + 'static>(
    path: &Path,
    call: fn(&Path) -> io::Result<T>,
) -> io::Result<T> {
    let owned = path.to_owned();
    let result = FILES.run(FILES_THREADS_MAX, move || call(&owned)).await;
    result.unwrap_or_else(|_no_thread| call(path))
}
