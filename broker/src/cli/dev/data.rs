//! The data directory of `ringlane dev`, and the removal of those that killed runs have left.

use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_reactor::{AbandonedDirectory, ClaimedDirectory, host_files};

const PREFIX: &str = "ringlane-dev";

/// Dropping it deletes the data, unless the user has named the directory.
pub(super) struct Data {
    path: PathBuf,
    _temporary: Option<ClaimedDirectory>,
    /// Whether the data of a killed run was still in use.
    has_leftovers: bool,
}

impl Data {
    /// `named` has all places in which the user wants data to be kept.
    pub(super) fn open(
        directory: Option<&Path>,
        brokers: u16,
        named: &[&Path],
    ) -> Result<Self, Failure> {
        // log.dirs is a list, and has no way to quote a comma.
        let base = directory.map_or_else(std::env::temp_dir, Path::to_owned);
        if base.to_string_lossy().contains(',') {
            let remedy = "name another directory with --data-dir or $TMPDIR";
            return Err(format!("{} has a comma in its path; {remedy}", base.display()).into());
        }
        let around = |path: &&Path| AbandonedDirectory::around(PREFIX, path);
        named.iter().filter_map(around).try_for_each(keep)?;
        let has_leftovers = remove_leftovers();
        if let Some(path) = directory {
            check_size(path, brokers)?;
            return Ok(Self { path: path.to_owned(), _temporary: None, has_leftovers });
        }
        let temporary = ClaimedDirectory::new(PREFIX)
            .map_err(|error| format!("cannot write to $TMPDIR: {error}; use --data-dir"))?;
        let path = temporary.path().to_owned();
        eprint_line(format!(
            "the data in {} is temporary, and will be deleted on exit",
            path.display()
        ));
        Ok(Self { path, _temporary: Some(temporary), has_leftovers })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Tries again, because the brokers of a run that was just killed end a moment after it.
    pub(super) fn remove_remaining_leftovers(&mut self) {
        self.has_leftovers = self.has_leftovers && remove_leftovers();
    }
}

pub(super) fn of_broker(directory: &Path, id: usize) -> PathBuf {
    directory.join(format!("broker-{id}"))
}

fn keep(directory: AbandonedDirectory) -> Result<(), Failure> {
    let shown = directory.path().display().to_string();
    let kept = directory.keep();
    kept.map_err(|error| format!("cannot keep {shown}: {error}; move it to another place"))?;
    eprint_line(format!("{shown} is no longer temporary, and stays until you delete it"));
    Ok(())
}

/// Removes the data of this user's killed runs. Returns whether a broker still uses some.
fn remove_leftovers() -> bool {
    let mut is_any_in_use = false;
    for directory in AbandonedDirectory::all(PREFIX) {
        if is_in_use(directory.path()) {
            is_any_in_use = true;
            continue;
        }
        let shown = directory.path().display().to_string();
        eprint_line(match directory.remove() {
            Ok(()) => format!("removed {shown}, the data of a run that was killed"),
            Err(error) => format!(
                "cannot remove {shown}, the data of a run that was killed: {error}; delete it \
                 manually"
            ),
        });
    }
    is_any_in_use
}

fn is_in_use(directory: &Path) -> bool {
    let names = host_files::list(directory).unwrap_or_default();
    names.iter().any(|name| host_files::is_locked(&directory.join(name).join(".lock")))
}

/// With fewer brokers than before, the quorum or some partitions would be missing.
fn check_size(directory: &Path, brokers: u16) -> Result<(), String> {
    let shown = directory.display();
    let names =
        host_files::list(directory).map_err(|error| format!("cannot read {shown}: {error}"))?;
    let ids = names.iter().filter_map(|name| name.strip_prefix("broker-")?.parse::<u16>().ok());
    match ids.max().filter(|count| *count > brokers) {
        Some(count) => Err(format!(
            "{shown} holds the data of a cluster with more brokers; use --brokers {count}"
        )),
        None => Ok(()),
    }
}
