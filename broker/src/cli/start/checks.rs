//! What a startup checks of the file systems that hold the data.

use std::path::{Path, PathBuf};

use ringlane_command::failure::Failure;
use ringlane_config::BrokerConfig;
use tracing::warn;

use super::directories;

/// Refuses to begin the controller's data on the disk below a missing mount: a single broker would
/// found an empty cluster there.
pub(super) fn mounts(config: &BrokerConfig) -> Result<(), Failure> {
    let problem = |directory: &Path| {
        let is_new = !directory.join("meta.properties").exists();
        let point = is_new.then(|| ringlane_tuning::missing_mount(directory)).flatten()?;
        Some(format!(
            "{} has no data, and {point} is in /etc/fstab but not mounted: mount it, or remove it \
             from that file",
            directory.display()
        ))
    };
    if let Some(problem) = problem(&config.metadata_directory()) {
        return Err(problem.into());
    }
    config.log_directories().iter().filter_map(|it| problem(it)).for_each(|it| warn!("{it}"));
    Ok(())
}

/// Refuses ext4 with `fast_commit`, on which a sync proves nothing.
pub(super) fn fast_commit(config: &BrokerConfig, may_write: bool) -> Result<(), Failure> {
    let refusal = |directory: &PathBuf| ringlane_tuning::fast_commit_refusal(directory, may_write);
    directories::all(config).iter().find_map(refusal).map_or(Ok(()), |text| Err(text.into()))
}
