//! Other users of the host have no rights to a broker's files.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::arguments;
use crate::support::broker::{Directory, Launch, set, wait_until};

fn mode(path: &Path) -> Option<u32> {
    Some(fs::metadata(path).ok()?.permissions().mode() & 0o777)
}

/// Returns what at or below `path` gives others a right.
fn open_to_others(path: &Path) -> Vec<PathBuf> {
    let own = mode(path).filter(|mode| mode & 0o007 != 0).map(|_| path.to_owned());
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own.into_iter().chain(entries.flat_map(|entry| open_to_others(&entry.path()))).collect()
}

#[test]
fn whatever_the_umask_only_the_group_shares_new_and_existing_files() {
    for reactor in ["ringlane.reactor=auto", "ringlane.reactor=epoll"] {
        let directory = Directory::new();
        let [data, audit] = ["data", "audit.log"].map(|name| directory.path(name));
        fs::create_dir(&data).and_then(|()| fs::write(&audit, "")).unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o775)).unwrap();
        fs::set_permissions(&audit, Permissions::from_mode(0o644)).unwrap();
        let settings = set(&[reactor, &format!("ringlane.audit.log.file={}", audit.display())]);
        let arguments = [arguments(&directory), settings].concat();
        let mut launch = Launch::by_shell(r#"umask 0; exec "$0" "$@""#, &directory, &arguments);
        wait_until("the broker is ready", || launch.address());
        assert_eq!(open_to_others(&data), Vec::<PathBuf>::new());
        let modes = [&data, &data.join("journal"), &data.join("meta.properties"), &audit];
        assert_eq!(modes.map(|path| mode(path)), [0o770, 0o770, 0o660, 0o640].map(Some));
    }
}
