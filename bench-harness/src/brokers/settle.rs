//! What a turn leaves to the disk is done before the next: pages that are still to be written, files that are still to be
//! removed. A broker that writes late would otherwise be measured without that work, and the other with it.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::page_cache::directories;
use crate::proc::open_files;

/// With which Ringlane and Kafka begin to remove the files of a deleted topic at once; the minute that both take by themselves
/// would end in the midst of a later turn. Not 0, of which Kafka's scheduler makes a loop.
pub(crate) const DELETE_SOON: &str = "log.segment.delete.delay.ms=100";
/// By then they have begun. What they began, the sync waits for.
const DELETED_WITHIN: Duration = Duration::from_secs(1);

/// Waits until the file system of `directory` has nothing to do any more.
///
/// # Errors
/// A sentence: sync(1) is missing, or the disk's error.
pub(crate) fn settle_disk(directory: &Path) -> Result<(), String> {
    std::thread::sleep(DELETED_WITHIN);
    sync_disk(directory)
}

/// Pauses for a few times the delay of [`DELETE_SOON`].
pub(crate) fn let_deletions_begin() {
    std::thread::sleep(DELETED_WITHIN / 3);
}

/// Like [`settle_disk`], without the pause.
pub(crate) fn sync_disk(directory: &Path) -> Result<(), String> {
    let synced = Command::new("sync").arg("-f").arg(directory).stdin(Stdio::null()).output();
    let failed =
        |reason: &str| format!("the disk of {} cannot be synced: {reason}", directory.display());
    match synced {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(failed(String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(failed(&format!("sync (coreutils): {error}"))),
    }
}

/// How much the process `pid` has still to delete of the runs' topics: directories that it has set
/// aside, and files without a name that it holds open.
pub(crate) fn pending_deletions(pid: u32) -> usize {
    let is_set_aside = |path: &Path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("ringlane-bench-") && name.ends_with("-delete")
    };
    let inside = |path: &Path| fs::read_dir(path).into_iter().flatten().flatten();
    let entries = directories(pid).into_iter().flat_map(|directory| inside(&directory));
    entries.filter(|entry| is_set_aside(&entry.path())).count()
        + open_files(pid).filter(|file| file.parent().is_some_and(is_set_aside)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_is_pending_until_the_last_file_is_closed() {
        let pid = std::process::id();
        let root = std::env::temp_dir().join(format!("ringlane-deletions-{pid}"));
        let partition = root.join("ringlane-bench-1-0-0.abc-delete");
        fs::create_dir_all(&partition).expect("a directory");
        fs::create_dir_all(root.join("theirs-0.abc-delete")).expect("a directory");
        let _lock = fs::File::create(root.join(".lock")).expect("a file");
        assert_eq!(pending_deletions(pid), 1);
        let segment = fs::File::create(partition.join("0.log")).expect("a file");
        fs::remove_dir_all(&partition).expect("ours");
        assert_eq!(pending_deletions(pid), 1);
        drop(segment);
        assert_eq!(pending_deletions(pid), 0);
        fs::remove_dir_all(&root).expect("ours");
    }

    #[test]
    fn a_directory_that_is_not_there_is_told() {
        assert_eq!(settle_disk(&std::env::temp_dir()), Ok(()));
        let told = settle_disk(Path::new("/nowhere/at/all")).expect_err("no such directory");
        assert!(told.starts_with("the disk of /nowhere/at/all cannot be synced: "), "{told}");
    }
}
