//! The permissions of files and directories. Other users get none. The group keeps what the umask
//! leaves it, because containers share a volume through group 0.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::fs::{Mode, OFlags, fchmod, fstat, open};

/// The mode of a new file, before the umask.
pub(crate) const FILE_MODE: u32 = 0o660;
/// The mode of a new directory, before the umask.
pub(crate) const DIRECTORY_MODE: u32 = 0o770;

const OTHERS: u32 = 0o007;
const STICKY: u32 = 0o1000;

/// See [`crate::Disk::close_to_others`]. May wait for the device.
pub(crate) fn close_to_others(path: &Path) -> io::Result<bool> {
    let found = fs::metadata(path)?;
    let mode = found.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(false);
    }
    if mode & STICKY != 0 {
        return Err(io::Error::other("it is a directory for all users, like /tmp"));
    }
    match fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && found.is_dir() => {
            close_entries(path)
        }
        closed => closed.map(|()| true),
    }
}

/// Others may be able to write to `directory`, so this follows no link and waits for no pipe.
fn close_entries(directory: &Path) -> io::Result<bool> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut has_changed = false;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let is_open = |found: fs::Metadata| found.permissions().mode() & OTHERS != 0;
        if !entry.file_type()?.is_symlink() && entry.metadata().is_ok_and(is_open) {
            let file = open(entry.path(), flags, Mode::empty())?;
            fchmod(&file, Mode::from_raw_mode(fstat(&file)?.st_mode & !OTHERS))?;
            has_changed = true;
        }
    }
    Ok(has_changed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host_files::TemporaryDirectory;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn only_others_lose_their_rights_and_a_directory_like_tmp_keeps_them() {
        let directory = TemporaryDirectory::new("modes").unwrap();
        let path = directory.path();
        fs::set_permissions(path, Permissions::from_mode(0o775)).unwrap();
        assert!(close_to_others(path).unwrap());
        assert_eq!((mode(path), close_to_others(path).unwrap()), (0o770, false));
        fs::set_permissions(path, Permissions::from_mode(0o1777)).unwrap();
        assert!(close_to_others(path).is_err());
        assert_eq!(mode(path), 0o1777);
    }

    #[test]
    fn the_entries_of_a_foreign_directory_are_closed_without_following_links() {
        let directory = TemporaryDirectory::new("modes").unwrap();
        let [data, log, outside] = ["data", "data/t-0", "outside"].map(|name| {
            let path = directory.path().join(name);
            fs::create_dir(&path).unwrap();
            fs::set_permissions(&path, Permissions::from_mode(0o755)).unwrap();
            path
        });
        std::os::unix::fs::symlink(&outside, data.join("link")).unwrap();
        assert!(close_entries(&data).unwrap() && !close_entries(&data).unwrap());
        assert_eq!([mode(&log), mode(&outside)], [0o750, 0o755]);
    }
}
