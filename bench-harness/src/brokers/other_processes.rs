//! The CPU time of the processes that are no part of a trial.

use std::fs;
use std::time::Duration;

use crate::proc::cpu_time_with_children;

/// The CPU time so far of all visible processes except this one and `brokers`. Kernel threads are
/// left out, because they write the brokers' pages and carry their packets.
///
/// A process that exits passes its time to its parent, so short-lived processes count too.
pub(super) fn other_cpu_time(brokers: &[u32]) -> Duration {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let others = pids.filter(|pid| *pid != std::process::id() && !brokers.contains(pid));
    cpu_time_of(others)
}

/// The CPU time so far of those of `pids` that exist and are no kernel threads.
pub(super) fn cpu_time_of(pids: impl Iterator<Item = u32>) -> Duration {
    let stats = pids.filter_map(|pid| fs::read_to_string(format!("/proc/{pid}/stat")).ok());
    stats.filter_map(|stat| cpu_time_with_children(&stat)).sum()
}
