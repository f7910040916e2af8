//! Keeps the owner of a data directory, so that the broker's user can open what a command writes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ringlane_reactor::FileOwner;

const ROOT: u32 = 0;

/// The file that a broker writes at its first startup, as its own user.
const META_PROPERTIES: &str = "meta.properties";

/// Makes new files belong to the owner of `dir`, which is a data directory, lies in one, or is to
/// become one. Call this before any shard starts: only later threads inherit it.
///
/// # Errors
/// A broker has used the directory, and new files would belong to another user than its own.
pub fn keep(dir: &Path) -> Result<(), String> {
    let used = used_directory(dir);
    let owner = used.as_ref().map(|(_, owner)| *owner).or_else(|| nearest_owner(dir));
    let caller = FileOwner::of_process().user;
    let Some(owner) = owner.filter(|owner| ![ROOT, caller].contains(&owner.user)) else {
        return Ok(());
    };
    if caller == ROOT && owner.own_new_files().is_ok() {
        return Ok(());
    }
    let Some((data, FileOwner { user, .. })) = used else { return Ok(()) };
    if FileOwner::of_new_file(&data).is_ok_and(|new| new.user == user) {
        return Ok(());
    }
    Err(format!(
        "{} belongs to user {user}, who could not use files created by user {caller}; run this \
         command as the owner, for example with `sudo -u '#{user}'`",
        dir.display()
    ))
}

/// Returns the data directory that is or contains `dir`, and the user whose broker has used it.
fn used_directory(dir: &Path) -> Option<(PathBuf, FileOwner)> {
    // Not `parent()`: `dir` may be "." or lead through a link.
    [dir.to_path_buf(), dir.join("..")].into_iter().find_map(|data| {
        let owner = match FileOwner::of(&data.join(META_PROPERTIES)) {
            // A broker closes its directories to other users.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => nearest_owner(&data),
            owner => owner.ok(),
        };
        Some((data, owner?))
    })
}

/// Returns the owner of `dir` or, if it does not exist yet, of the directory that it goes into.
fn nearest_owner(dir: &Path) -> Option<FileOwner> {
    std::path::absolute(dir).ok()?.ancestors().find_map(|path| FileOwner::of(path).ok())
}
