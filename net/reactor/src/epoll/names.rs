//! Names on disk, and whole file systems: on a thread beside the shard.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use rustix::fs::OFlags;

use super::Shard;
use crate::linux::{
    DIRECTORY_MODE, FileSystems, OpenFile, broken_link, close_to_others, directory,
    needs_file_syncs, read_names, remove_tree, sync_files_in,
};
use crate::metadata::{DirEntry, FileId, Metadata};
use crate::{Space, space};

const DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY);

impl Shard {
    /// Runs `call` with `path` on a thread beside the shard.
    async fn on_path<T: Send + 'static>(
        &self,
        path: &Path,
        call: impl FnOnce(PathBuf) -> T + Send + 'static,
    ) -> T {
        let path = path.to_owned();
        self.beside(move || call(path)).await
    }

    pub(crate) async fn create_dir_all(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let create = |path: PathBuf| {
            fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(&path).map_err(
                |error| {
                    let mut missing = path.ancestors().filter(|at| fs::metadata(at).is_err());
                    missing.find_map(broken_link).unwrap_or(error)
                },
            )
        };
        self.on_path(path, create).await
    }

    pub(crate) async fn rename(self: &Rc<Self>, from: &Path, to: &Path) -> io::Result<()> {
        let to = to.to_owned();
        self.on_path(from, move |from| fs::rename(from, to)).await
    }

    pub(crate) async fn remove_file(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.on_path(path, fs::remove_file).await
    }

    pub(crate) async fn remove_dir_all(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.on_path(path, |path| remove_tree(&path)).await
    }

    pub(crate) async fn close_to_others(self: &Rc<Self>, path: &Path) -> io::Result<bool> {
        self.on_path(path, |path| close_to_others(&path)).await
    }

    pub(crate) async fn list(self: &Rc<Self>, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.on_path(path, |path| read_names(&path)).await
    }

    pub(crate) async fn metadata(self: &Rc<Self>, path: &Path) -> io::Result<Metadata> {
        let found = self.on_path(path, fs::metadata).await?;
        Ok(Metadata { len: found.len(), is_dir: found.is_dir() })
    }

    pub(crate) async fn file_id(self: &Rc<Self>, path: &Path) -> io::Result<FileId> {
        let found = self.on_path(path, fs::symlink_metadata).await?;
        Ok(FileId { volume: found.dev(), inode: found.ino(), is_link: found.is_symlink() })
    }

    pub(crate) async fn created_ns(self: &Rc<Self>, path: &Path) -> io::Result<Option<u64>> {
        let created = self.on_path(path, fs::metadata).await?.created().ok();
        let age = created.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
        Ok(age.map(|age| age.as_nanos() as u64))
    }

    pub(crate) async fn sync_dir(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let sync = |path: PathBuf| {
            let opened = OpenFile::open(&path, DIRECTORY)?;
            opened.sync()?;
            if needs_file_syncs(&opened.fd) { sync_files_in(&path) } else { Ok(()) }
        };
        self.on_path(directory(path), sync).await
    }

    pub(crate) async fn sync_file_system(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        let directory = self.file_system(path).await?;
        self.on_path(path, move |path| FileSystems::sync(&directory, &path)).await
    }

    pub(crate) async fn watch_file_system(self: &Rc<Self>, path: &Path) -> io::Result<()> {
        self.file_system(path).await.map(drop)
    }

    /// Inline: the kernel answers from memory.
    pub(crate) fn space(&self, path: &Path) -> io::Result<Space> {
        space(path)
    }

    async fn file_system(self: &Rc<Self>, path: &Path) -> io::Result<Arc<OwnedFd>> {
        let path = directory(path);
        if let Some(directory) = self.file_systems.known(path) {
            return Ok(directory);
        }
        let directory = self.on_path(path, |path| OpenFile::open(&path, DIRECTORY)).await?;
        Ok(self.file_systems.keep(path, directory.fd))
    }
}
