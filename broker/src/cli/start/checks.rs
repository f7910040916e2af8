//! What is checked before a broker runs: the settings, for `--check`, and the mounts of its data.

use std::path::Path;

use ringlane::config::{BrokerConfig, Loaded};
use ringlane::server::check_security;
use ringlane_cli::connect::run_on_shard;
use ringlane_cli::failure::Failure;
use ringlane_cli::output::print_line;
use tracing::warn;

/// Completes the checks of settings that were loaded without an error.
pub(super) fn settings(loaded: Loaded) -> Result<(), Failure> {
    if !loaded.unknown_keys.is_empty() {
        let keys = loaded.unknown_keys.join(", ");
        let remedy = "correct or remove them; `ringlane start --list-settings` has the names";
        return Err(format!("unknown settings, which a broker ignores: {keys}; {remedy}").into());
    }
    let config = loaded.config;
    run_on_shard(move |reactor| {
        let config = config.clone();
        async move { check_security(&reactor, &config).await.map_err(|it| it.to_string().into()) }
    })?;
    print_line("the settings are valid")
}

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
