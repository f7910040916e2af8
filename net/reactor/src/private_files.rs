//! Files for keys and passwords, which only their owner may read. These calls block the thread.

use std::fs::{DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Writes `files`, whose paths are relative to `root`. Files get mode 0600, new directories 0700.
///
/// # Errors
/// `DirectoryNotEmpty` if `root` has any entry; nothing is written then. Else as open(2), write(2).
pub fn write_private_files(root: &Path, files: &[(PathBuf, String)]) -> io::Result<()> {
    let create_directory = |path: &Path| DirBuilder::new().recursive(true).mode(0o700).create(path);
    create_directory(root)?;
    if root.read_dir()?.next().is_some() {
        return Err(io::ErrorKind::DirectoryNotEmpty.into());
    }
    for (name, content) in files {
        let path = root.join(name);
        create_directory(path.parent().unwrap_or(root))?;
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        file.write_all(content.as_bytes())?;
        file.sync_all()?;
    }
    Ok(())
}
