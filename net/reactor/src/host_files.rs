//! Files of commands that run without a shard. These calls block the thread.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, FlockOperation, access, flock};

/// Atomically replaces a file with one that has the permissions `mode`. Creates its directory.
///
/// # Errors
/// As mkdir(2), open(2), write(2) and rename(2).
pub fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut new = path.as_os_str().to_owned();
    new.push(format!(".{}", random_suffix()?));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
    let written = file.write_all(content).and_then(|()| file.sync_data());
    written.and_then(|()| fs::rename(&new, path)).inspect_err(|_| {
        let _ = fs::remove_file(&new);
    })
}

/// Returns the sorted names in a directory, or none if it does not exist.
///
/// # Errors
/// As opendir(3).
pub fn list(directory: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// Checks, without a change, that this user could read and write `path`, or else create it.
///
/// # Errors
/// As access(2).
pub fn check_writable(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let is_absent = |place: &&Path| {
        fs::symlink_metadata(place).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    };
    let nearest = path.ancestors().find(|place| !is_absent(place)).unwrap_or(&path);
    let search = if nearest.is_dir() { Access::EXEC_OK } else { Access::empty() };
    Ok(access(nearest, Access::READ_OK | Access::WRITE_OK | search)?)
}

/// Returns whether a process holds the lock of [`crate::Disk::lock`] on `path`.
pub fn is_locked(path: &Path) -> bool {
    fs::File::open(path).is_ok_and(|file| {
        flock(&file, FlockOperation::NonBlockingLockShared) == Err(rustix::io::Errno::WOULDBLOCK)
    })
}

/// Removes a file.
///
/// # Errors
/// As unlink(2).
pub fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

/// A private directory in `$TMPDIR` that is removed, with its content, on drop.
#[derive(Debug)]
pub struct TemporaryDirectory(PathBuf);

impl TemporaryDirectory {
    /// Creates a directory whose name starts with `prefix`.
    ///
    /// # Errors
    /// As mkdir(2).
    pub fn new(prefix: &str) -> io::Result<Self> {
        let path = std::env::temp_dir().join(format!("{prefix}-{}", random_suffix()?));
        DirBuilder::new().mode(0o700).create(&path)?;
        Ok(Self(path))
    }

    /// Where the directory is.
    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TemporaryDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn random_suffix() -> io::Result<String> {
    let mut bytes = [0; 4];
    getrandom::getrandom(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(format!("{:08x}", u32::from_le_bytes(bytes)))
}
