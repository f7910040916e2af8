//! The CPU time of the processes that are no part of a trial.

use std::time::Duration;

use procfs::process::{StatFlags, all_processes};

use crate::proc::{process, ticks};

/// The CPU time so far of all visible processes except this one and `brokers`. Kernel threads are
/// left out, because they write the brokers' pages and carry their packets.
///
/// A process that exits passes its time to its parent, so short-lived processes count too.
pub(super) fn other_cpu_time(brokers: &[u32]) -> Duration {
    let pids = all_processes().into_iter().flatten().flatten().map(|it| it.pid as u32);
    let others = pids.filter(|pid| *pid != std::process::id() && !brokers.contains(pid));
    cpu_time_of(others)
}

/// The CPU time so far of those of `pids` that exist and are no kernel threads.
pub(super) fn cpu_time_of(pids: impl Iterator<Item = u32>) -> Duration {
    let stats = pids.filter_map(|pid| process(pid)?.stat().ok());
    let stats = stats.filter(|it| it.flags & StatFlags::PF_KTHREAD.bits() == 0);
    ticks(stats.map(|it| it.utime + it.stime + (it.cutime + it.cstime) as u64).sum())
}
