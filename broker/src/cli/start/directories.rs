//! Checks that this user could write a node's data directories and its audit log.

use std::io;
use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use ringlane_config::BrokerConfig;
use ringlane_reactor::{Account, host_files};

const LOCK: &str = ".lock";

/// A broker nests nothing deeper below a data directory. The bound also ends a loop of links.
const DEPTH_MAX: usize = 3;

/// Returns the directories of a node, that of the controller's data first.
pub(super) fn all(config: &BrokerConfig) -> Vec<PathBuf> {
    let metadata = config.metadata_directory();
    let logs = config.log_directories().into_iter();
    let others: Vec<_> = logs.filter(|path| config.is_broker() && *path != metadata).collect();
    [vec![metadata], others].concat()
}

/// Returns whether a process runs with this data.
pub(super) fn are_in_use(config: &BrokerConfig) -> bool {
    host_files::is_locked(&config.metadata_directory().join(LOCK))
}

pub(super) fn check(config: &BrokerConfig, account: &Account) -> Result<(), Failure> {
    for directory in all(config) {
        let shown = directory.display();
        // Root seems to have write access there, but nobody can create a directory.
        let is_virtual = ["/proc", "/sys"].iter().any(|root| directory.starts_with(root));
        if (directory.exists() || is_virtual) && !directory.is_dir() {
            return Err(format!("{shown} is not a directory: correct log.dirs").into());
        }
        let unusable = |(path, error): (PathBuf, io::Error)| {
            let remedy = match error.kind() {
                io::ErrorKind::PermissionDenied if directory.is_dir() => {
                    format!("run `chown -R {account} {shown}`")
                }
                io::ErrorKind::PermissionDenied => format!("run `install -d -o {account} {shown}`"),
                _ => "fix that, or correct log.dirs".to_owned(),
            };
            format!("{} is not writable ({error}): {remedy}", path.display())
        };
        check_tree(&directory, 0).map_err(unusable)?;
    }
    let Some(audit) = config.security.non_empty("ringlane.audit.log.file") else { return Ok(()) };
    let path = Path::new(audit);
    let checked = if path.exists() && !path.is_file() {
        Err(io::Error::other("it is not a regular file"))
    } else {
        host_files::check_writable(path)
    };
    let remedy = "set ringlane.audit.log.file to a regular file that the broker may write";
    checked.map_err(|error| format!("cannot write the audit log {audit}: {error}; {remedy}").into())
}

/// Files that root has restored or moved here would take their logs offline.
fn check_tree(path: &Path, depth: usize) -> Result<(), (PathBuf, io::Error)> {
    match host_files::check_writable(path) {
        // A running broker deletes files meanwhile.
        Err(error) if depth > 0 && error.kind() == io::ErrorKind::NotFound => return Ok(()),
        checked => checked.map_err(|error| (path.to_owned(), error))?,
    }
    if depth == DEPTH_MAX || !path.is_dir() {
        return Ok(());
    }
    let names = host_files::list(path).map_err(|error| (path.to_owned(), error))?;
    let mut own = names.iter().filter(|name| depth > 0 || is_brokers(name));
    own.try_for_each(|name| check_tree(&path.join(name), depth + 1))
}

/// A data directory may hold other things, such as `lost+found`.
fn is_brokers(name: &str) -> bool {
    let is_log = name.rsplit_once('-').is_some_and(|(_, index)| index.parse::<u32>().is_ok());
    is_log || [LOCK, "journal", ringlane_controller::DIRECTORY_NAME].contains(&name)
}
