//! Syncs a directory file by file, where syncfs(2) is refused, reports no errors or does nothing.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::thread;

use crate::host::is_out_of_descriptors;

const SYNCS_AT_ONCE_MAX: usize = 16;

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
    sync_together(list(path)?.files, &File::sync_all)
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

/// What is directly in a directory, without links and special files.
#[derive(Default)]
struct Listing {
    files: Vec<PathBuf>,
    directories: Vec<PathBuf>,
}

fn list(path: &Path) -> io::Result<Listing> {
    let mut listing = Listing::default();
    for entry in std::fs::read_dir(path)? {
        let entry = entry?;
        match entry.file_type()? {
            kind if kind.is_dir() => listing.directories.push(entry.path()),
            kind if kind.is_file() => listing.files.push(entry.path()),
            _ => {}
        }
    }
    Ok(listing)
}

/// Syncs all files below `path`, and then all directories.
fn walk(path: &Path, sync: &(impl Fn(&File) -> io::Result<()> + Sync)) -> io::Result<()> {
    let mut all = list(path)?;
    let mut listed = 0;
    while let Some(directory) = all.directories.get(listed) {
        listed += 1;
        match list(directory) {
            Ok(below) => {
                all.files.extend(below.files);
                all.directories.extend(below.directories);
            }
            Err(error) => ignore_if_not_ours(directory, error)?,
        }
    }
    sync_together(all.files, sync)?;
    sync_together(all.directories, sync)?;
    sync(&File::open(path)?)
}

/// Syncs several of `paths` at a time, so that they share the flushes of the drive.
fn sync_together(
    paths: Vec<PathBuf>,
    sync: &(impl Fn(&File) -> io::Result<()> + Sync),
) -> io::Result<()> {
    let next = AtomicUsize::new(0);
    let work = || -> io::Result<()> {
        while let Some(path) = paths.get(next.fetch_add(1, Ordering::Relaxed)) {
            let synced = File::open(path).and_then(|file| sync(&file));
            synced.or_else(|error| ignore_if_not_ours(path, error))?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        // This thread does the share of those that cannot be started.
        let spawn = |_| thread::Builder::new().name("files".into()).spawn_scoped(scope, work).ok();
        let others: Vec<_> = (1..paths.len().min(SYNCS_AT_ONCE_MAX)).filter_map(spawn).collect();
        let mut results = vec![work()];
        for other in others {
            results.push(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        // Callers try again after a lack of descriptors, so that must not hide another error.
        results.sort_by_key(|result| result.as_ref().is_err_and(is_out_of_descriptors));
        results.into_iter().collect()
    })
}

/// Ignores the error of a path that was removed since it was listed, or that belongs to another
/// user and is closed to this one, like `lost+found`.
fn ignore_if_not_ours(path: &Path, error: io::Error) -> io::Result<()> {
    let own = rustix::process::geteuid().as_raw();
    let is_foreign = || path.symlink_metadata().is_ok_and(|found| found.uid() != own);
    match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        io::ErrorKind::PermissionDenied if is_foreign() => Ok(()),
        _ => Err(error),
    }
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
