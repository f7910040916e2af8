//! Syncs a directory file by file, where syncfs(2) is refused, reports no errors or does nothing.

use std::collections::BTreeMap;
use std::fs::{DirEntry, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

/// Linux reports a failed writeback only to the first new descriptor that syncs the file. Every
/// shard walks the files of all shards, so they must share what they learn.
static DIRECTORIES: Mutex<BTreeMap<PathBuf, Arc<Walks>>> = Mutex::new(BTreeMap::new());

/// The walks over one directory.
#[derive(Default)]
struct Walks {
    announced: OnceLock<()>,
    /// Each walk holds it for reading.
    running: RwLock<()>,
    /// The error code of the first sync that failed.
    failure: OnceLock<i32>,
}

/// Syncs every file and directory from `path` downwards. After a sync has failed there, this fails
/// for the rest of the process. Calls `announce` before the first walk of `path`.
pub(super) fn sync(path: &Path, announce: impl FnOnce()) -> io::Result<()> {
    let walks = {
        let mut all = DIRECTORIES.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(path.to_path_buf()).or_default().clone()
    };
    walks.announced.get_or_init(announce);
    walks.run(path, File::sync_all)
}

/// Returns whether [`sync`] was called for `path`.
pub(super) fn is_walked(path: &Path) -> bool {
    DIRECTORIES.lock().unwrap_or_else(PoisonError::into_inner).contains_key(path)
}

/// Syncs the files directly in `path`, for a file system that may ignore the sync of a directory.
/// The journaling file systems below such a one commit a file's new name with the file.
pub(crate) fn sync_files_in(path: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            ignore_if_not_ours(&entry, File::open(entry.path()).and_then(|file| file.sync_all()))?;
        }
    }
    Ok(())
}

/// Ignores the error of an entry that was removed since it was listed, or that belongs to another
/// user and is closed to this one, like `lost+found`.
fn ignore_if_not_ours(entry: &DirEntry, synced: io::Result<()>) -> io::Result<()> {
    let is_foreign =
        || entry.metadata().is_ok_and(|found| found.uid() != rustix::process::geteuid().as_raw());
    match synced {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && is_foreign() => Ok(()),
        synced => synced,
    }
}

impl Walks {
    fn run(&self, path: &Path, sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
        let record = |error: &io::Error| {
            self.failure.get_or_init(|| error.raw_os_error().unwrap_or(libc::EIO));
        };
        let running = self.running.read();
        let walked = walk(path, &|file| sync(file).inspect_err(record));
        drop(running);
        // Another walk may have received an error that it has not recorded yet.
        drop(self.running.write());
        self.failure.get().map_or(walked, |code| Err(io::Error::from_raw_os_error(*code)))
    }
}

/// Syncs each directory after what is in it.
fn walk(path: &Path, sync: &impl Fn(&File) -> io::Result<()>) -> io::Result<()> {
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let synced = match kind.is_dir() {
            true => walk(&entry.path(), sync),
            false if kind.is_file() => File::open(entry.path()).and_then(|file| sync(&file)),
            false => Ok(()),
        };
        ignore_if_not_ours(&entry, synced)?;
    }
    sync(&File::open(path)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failed_sync_fails_the_later_walks() {
        let (walks, path) = (Walks::default(), Path::new(env!("CARGO_MANIFEST_DIR")));
        assert!(walks.run(&path.join("missing"), |_| Ok(())).is_err());
        assert!(walks.run(path, |_| Ok(())).is_ok());
        assert!(walks.run(path, |_| Err(io::Error::from_raw_os_error(libc::ENOSPC))).is_err());
        let later = walks.run(path, |_| Ok(()));
        assert_eq!(later.map_err(|error| error.raw_os_error()), Err(Some(libc::ENOSPC)));
    }
}
