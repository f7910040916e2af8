//! Temporary directories that a later process removes if their own was killed. These calls block
//! the thread.
//!
//! The directory `NAME` holds the file `NAME.claim`, which its process keeps locked. A copy or a
//! renamed directory has no claim under its own name, so it never counts as abandoned.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, Mode, OFlags, flock, open, openat};
use rustix::process::geteuid;

use crate::host_files::TemporaryDirectory;

/// A [`TemporaryDirectory`] that is claimed for as long as this value lives.
#[derive(Debug)]
pub struct ClaimedDirectory {
    directory: TemporaryDirectory,
    _claim: File,
}

impl ClaimedDirectory {
    /// Creates a directory in `$TMPDIR` whose name starts with `prefix`.
    ///
    /// # Errors
    /// As mkdir(2), open(2) and flock(2).
    pub fn new(prefix: &str) -> io::Result<Self> {
        let directory = TemporaryDirectory::new(prefix)?;
        // The claim gets its name only when it is locked, or another process could take it.
        let unnamed = directory.path().join("claim");
        let claim = File::options().write(true).create_new(true).mode(0o600).open(&unnamed)?;
        flock(&claim, FlockOperation::NonBlockingLockExclusive)?;
        fs::rename(unnamed, claim_of(directory.path()))?;
        Ok(Self { directory, _claim: claim })
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl Drop for ClaimedDirectory {
    fn drop(&mut self) {
        let _ = remove(self.path());
    }
}

/// A [`ClaimedDirectory`] of this user whose process is gone. No other process takes it while this
/// value lives.
#[derive(Debug)]
pub struct AbandonedDirectory {
    path: PathBuf,
    _claim: File,
}

impl AbandonedDirectory {
    /// Finds those in `$TMPDIR` that were created with `prefix`.
    pub fn all(prefix: &str) -> impl Iterator<Item = Self> {
        let entries = fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten();
        entries.filter_map(move |entry| Self::take(prefix, &entry.path()))
    }

    /// Finds the one that `path` leads into, whether or not `path` itself exists.
    pub fn around(prefix: &str, path: &Path) -> Option<Self> {
        let path = std::path::absolute(path).ok()?;
        let existing = path.ancestors().find_map(|place| place.canonicalize().ok())?;
        existing.ancestors().find_map(|place| Self::take(prefix, place))
    }

    /// Anybody may create entries in `$TMPDIR`, so this follows no link and opens no pipe.
    fn take(prefix: &str, path: &Path) -> Option<Self> {
        path.file_name()?.to_str().filter(|name| name.starts_with(prefix))?;
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let directory = File::from(open(path, flags | OFlags::DIRECTORY, Mode::empty()).ok()?);
        if directory.metadata().ok()?.uid() != geteuid().as_raw() {
            return None;
        }
        let claim = claim_of(path);
        let claim = openat(&directory, claim.file_name()?, flags | OFlags::RDWR, Mode::empty());
        let claim = File::from(claim.ok()?);
        flock(&claim, FlockOperation::NonBlockingLockExclusive).ok()?;
        // Without a link, the previous holder of the lock has removed or kept the directory.
        let found = claim.metadata().ok()?;
        (found.is_file() && found.nlink() > 0)
            .then(|| Self { path: path.to_owned(), _claim: claim })
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the directory with its content.
    ///
    /// # Errors
    /// As unlink(2) and rmdir(2).
    pub fn remove(self) -> io::Result<()> {
        remove(&self.path)
    }

    /// Makes it an ordinary directory, which nothing removes.
    ///
    /// # Errors
    /// As unlink(2) and fsync(2).
    pub fn keep(self) -> io::Result<()> {
        fs::remove_file(claim_of(&self.path))?;
        File::open(&self.path)?.sync_all()
    }
}

fn claim_of(directory: &Path) -> PathBuf {
    let mut name = directory.file_name().unwrap_or_default().to_owned();
    name.push(".claim");
    directory.join(name)
}

/// The claim goes last, so that a later process completes a removal that was interrupted.
fn remove(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        }
    }
    fs::remove_dir_all(directory)
}
