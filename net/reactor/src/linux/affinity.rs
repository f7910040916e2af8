//! The CPUs that the threads of this process may run on: sched_setaffinity(2).

use std::io;

use rustix::process::{Pid, getpid};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Returns the CPUs of the main thread, or none if the host does not tell. That thread is never
/// pinned, so they follow the process's cpuset.
pub fn process_cpus() -> Vec<usize> {
    let Ok(set) = sched_getaffinity(Some(getpid())) else { return Vec::new() };
    (0..CpuSet::MAX_CPU).filter(|cpu| set.is_set(*cpu)).collect()
}

/// CPUs as the crate io-uring takes them.
pub(crate) fn cpu_set(cpus: &[usize]) -> libc::cpu_set_t {
    // SAFETY: a set of CPUs is bits, and empty without any.
    let mut set: libc::cpu_set_t = unsafe { std::mem::zeroed() };
    // SAFETY: CPU_SET checks the bounds of the set.
    representable(cpus).for_each(|cpu| unsafe { libc::CPU_SET(cpu, &mut set) });
    set
}

/// Keeps the calling thread, and those that it starts, on `cpus`.
pub(crate) fn run_on(cpus: &[usize]) -> io::Result<()> {
    set_affinity(None, cpus)
}

/// Moves this process's threads of that name to `cpus`. It skips those that have exited meanwhile,
/// and io_uring's workers on kernels that do not allow moving them.
pub(crate) fn move_threads(name: &str, cpus: &[usize]) {
    for task in std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let thread = task.file_name().to_str().and_then(|id| Pid::from_raw(id.parse().ok()?));
        let found = std::fs::read_to_string(task.path().join("comm"));
        if thread.is_some() && found.is_ok_and(|found| found.trim_end() == name) {
            let _ = set_affinity(thread, cpus);
        }
    }
}

fn set_affinity(thread: Option<Pid>, cpus: &[usize]) -> io::Result<()> {
    let mut set = CpuSet::new();
    representable(cpus).for_each(|cpu| set.set(cpu));
    Ok(sched_setaffinity(thread, &set)?)
}

fn representable(cpus: &[usize]) -> impl Iterator<Item = usize> {
    cpus.iter().copied().filter(|cpu| *cpu < CpuSet::MAX_CPU)
}
