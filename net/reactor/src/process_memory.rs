//! How much memory this process takes, and how much it may.

use std::fs::read_to_string;

use crate::side::Side;
use crate::{Reactor, aligned, container_limits};

/// See [`Reactor::process_memory`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProcessMemory {
    /// What is resident and belongs to no file, so that the kernel cannot evict it.
    pub heap_bytes: u64,
    /// Of that, the buffers for direct reads and writes.
    pub direct_buffer_bytes: u64,
}

/// Returns the lower of the container's limit and the host's memory.
pub fn memory_limit() -> Option<u64> {
    let host = read_to_string("/proc/meminfo").ok().and_then(|text| {
        let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    });
    container_limits().memory_bytes.into_iter().chain(host).min()
}

impl Reactor {
    /// Returns what all threads take now. `None` in the simulation, and without /proc.
    pub fn process_memory(&self) -> Option<ProcessMemory> {
        if let Side::Sim(_) = &self.0 {
            return None;
        }
        // The kernel only reads counters for this file. See proc_pid_statm(5).
        let text = read_to_string("/proc/self/statm").ok()?;
        let mut pages = text.split_whitespace().skip(1).map(|count| count.parse::<u64>().ok());
        let (resident, of_files) = (pages.next()??, pages.next()??);
        let heap_bytes = resident.saturating_sub(of_files) * rustix::param::page_size() as u64;
        Some(ProcessMemory { heap_bytes, direct_buffer_bytes: aligned::allocated_bytes() })
    }

    /// Returns [`memory_limit`], or `None` in the simulation.
    pub fn memory_limit(&self) -> Option<u64> {
        if let Side::Sim(_) = &self.0 { None } else { memory_limit() }
    }
}
