//! The CPU times and the open files of processes on this host, as /proc has them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use procfs::process::{FDTarget, Process, Stat};
use procfs::{CurrentSI, KernelStats};
use ringlane_tuning::CpuSet;
use serde::{Deserialize, Serialize};

const ONLINE_CPUS: &str = "/sys/devices/system/cpu/online";

/// Returns `None` if the process is gone, or hidden from this user.
pub(crate) fn process(pid: u32) -> Option<Process> {
    Process::new(pid.try_into().ok()?).ok()
}

/// Returns what the descriptors of a process refer to.
pub(crate) fn descriptors(pid: u32) -> impl Iterator<Item = FDTarget> {
    process(pid).and_then(|it| it.fd().ok()).into_iter().flatten().flatten().map(|it| it.target)
}

/// Returns the files that a process has open.
pub(crate) fn open_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    descriptors(pid).filter_map(|it| if let FDTarget::Path(path) = it { Some(path) } else { None })
}

/// Converts the clock ticks in which /proc counts CPU time.
pub(crate) fn ticks(count: u64) -> Duration {
    Duration::from_millis(count * 1000 / procfs::ticks_per_second())
}

/// Time on a CPU.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CpuTime {
    /// In its own code.
    pub user: Duration,
    /// In the kernel on its behalf.
    pub system: Duration,
}

impl CpuTime {
    pub(crate) fn of(stat: &Stat) -> Self {
        Self { user: ticks(stat.utime), system: ticks(stat.stime) }
    }

    /// Both.
    pub fn total(self) -> Duration {
        self.user + self.system
    }
}

/// The host's CPU time in /proc/stat, in ticks over all CPUs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct HostCpu {
    /// All of it.
    pub total: u64,
    /// In which no work was done.
    pub idle: u64,
    /// In which another guest of the hypervisor ran.
    pub steal: u64,
}

impl HostCpu {
    /// Reads the sum over all CPUs.
    pub(crate) fn read() -> Option<Self> {
        Self::sum([&KernelStats::current().ok()?.total])
    }

    /// Reads the sum over `cpus`. /proc/stat lists only the CPUs that are online.
    pub(crate) fn read_some(cpus: &BTreeSet<usize>) -> Option<Self> {
        let online = ringlane_reactor::read_to_string(ONLINE_CPUS.as_ref()).ok()?;
        let (online, stats) = (CpuSet::parse_list(&online)?, KernelStats::current().ok()?);
        let numbered = online.iter().zip(&stats.cpu_time);
        Self::sum(numbered.filter(|(cpu, _)| cpus.contains(cpu)).map(|(_, time)| time))
    }

    fn sum<'a>(times: impl IntoIterator<Item = &'a procfs::CpuTime>) -> Option<Self> {
        let mut sum = Self::default();
        for it in times {
            let (idle, steal) = (it.idle + it.iowait?, it.steal?);
            // Guest time is counted in user time.
            sum.total += it.user + it.nice + it.system + it.irq? + it.softirq? + idle + steal;
            sum.idle += idle;
            sum.steal += steal;
        }
        (sum.total > 0).then_some(sum)
    }

    /// The share of the time since `earlier` that was stolen.
    pub(crate) fn steal_since(self, earlier: Self) -> f64 {
        let total = self.total.saturating_sub(earlier.total);
        self.steal.saturating_sub(earlier.steal) as f64 / total.max(1) as f64
    }
}

#[test]
fn only_the_named_cpus_are_summed() {
    let one = HostCpu::read_some(&BTreeSet::from([ringlane_reactor::allowed_cpus()[0]]));
    assert!(one.expect("an allowed CPU").total <= HostCpu::read().expect("/proc/stat").total);
    assert_eq!(HostCpu::read_some(&BTreeSet::from([usize::MAX])), None);
}
