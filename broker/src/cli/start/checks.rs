//! What a startup checks of the file systems that hold the data.

use std::path::Path;

use ringlane::config::BrokerConfig;
use ringlane_cli::failure::Failure;
use tracing::warn;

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

/// Call it once the startup has synced its files, because older kernels show the feature only then.
pub(super) fn warn_of_fast_commit(config: &BrokerConfig) {
    let mut directories = config.log_directories();
    if !directories.contains(&config.metadata_directory()) {
        directories.push(config.metadata_directory());
    }
    for directory in directories {
        if let Some(warning) = ringlane_tuning::fast_commit_warning(&directory) {
            warn!("{warning}");
        }
    }
}
