//! What the control groups of this process leave it of the host's CPUs and memory: the limits of a container. See cgroups(7),
//! of which both versions may be mounted at once.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// The tightest limits of all groups that this process is in.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ContainerLimits {
    /// CPUs that it may keep busy, rounded up; `None` without a quota.
    pub cpus: Option<usize>,
    /// Memory, in bytes, above which it is killed or throttled; `None` without a limit.
    pub memory_bytes: Option<u64>,
}

/// The limits of this process.
pub(crate) fn container_limits() -> ContainerLimits {
    below(Path::new("/")).rounded()
}

/// Returns the CPU quota of this process without rounding it, as 1.5 for `docker run --cpus 1.5`.
pub fn cpu_quota() -> Option<f64> {
    below(Path::new("/")).millicpus.map(|millicpus| millicpus as f64 / 1000.0)
}

#[derive(Default)]
struct Limits {
    millicpus: Option<usize>,
    memory_bytes: Option<u64>,
}

/// Reads the limits on a host whose files are below `root`.
fn below(root: &Path) -> Limits {
    let memberships = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let mut limits = Limits::default();
    // A line for each hierarchy: number:controllers:path. Version 2 has no controllers there.
    for line in memberships.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (parts.next(), parts.next()) else { continue };
        let group = |mount: &str| groups(&root.join("sys/fs/cgroup").join(mount), path);
        for controller in controllers.split(',') {
            match controller {
                "" => {
                    let mounts = [group(""), group("unified")].concat();
                    limits.take(&mounts, |group| quota(&text(group, "cpu.max")?), memory_limit);
                }
                "cpu" => limits.take(&group("cpu"), old_quota, |_| None),
                "memory" => limits.take(
                    &group("memory"),
                    |_| None,
                    |group| {
                        // No limit is the largest number of whole pages.
                        number(&text(group, "memory.limit_in_bytes")?)
                            .filter(|bytes| *bytes < 1 << 60)
                    },
                ),
                _ => {}
            }
        }
    }
    limits
}

impl Limits {
    fn rounded(self) -> ContainerLimits {
        let cpus = self.millicpus.map(|millicpus| millicpus.div_ceil(1000));
        ContainerLimits { cpus, memory_bytes: self.memory_bytes }
    }

    fn take(
        &mut self,
        groups: &[PathBuf],
        millicpus: impl Fn(&Path) -> Option<usize>,
        memory_bytes: impl Fn(&Path) -> Option<u64>,
    ) {
        let least_cpus = groups.iter().filter_map(|group| millicpus(group));
        self.millicpus = self.millicpus.into_iter().chain(least_cpus).min();
        let least_bytes = groups.iter().filter_map(|group| memory_bytes(group));
        self.memory_bytes = self.memory_bytes.into_iter().chain(least_bytes).min();
    }
}

/// The folders of a group and of those above it, whose limits count as well. In a container the mount is often the group
/// itself while its path is the host's: then only the mount is there.
fn groups(mount: &Path, path: &str) -> Vec<PathBuf> {
    let path = Path::new(path.trim_start_matches('/'));
    path.ancestors().map(|path| mount.join(path)).collect()
}

fn text(group: &Path, file: &str) -> Option<String> {
    read_to_string(group.join(file)).ok()
}

/// A number, or none for `max` and -1.
fn number(text: &str) -> Option<u64> {
    text.trim().parse().ok()
}

/// Above `memory.high` the kernel stalls the process, which is as bad for a broker as `memory.max`.
fn memory_limit(group: &Path) -> Option<u64> {
    ["memory.max", "memory.high"].iter().filter_map(|file| number(&text(group, file)?)).min()
}

/// Thousandths of a CPU, from a quota and its period, in microseconds.
fn quota(text: &str) -> Option<usize> {
    let (quota, period) = text.trim().split_once(' ')?;
    let period = number(period).filter(|period| *period > 0)?;
    usize::try_from(number(quota)?.saturating_mul(1000).div_ceil(period).max(1)).ok()
}

fn old_quota(group: &Path) -> Option<usize> {
    let [of, period] = ["cpu.cfs_quota_us", "cpu.cfs_period_us"].map(|file| text(group, file));
    quota(&format!("{} {}", of?.trim(), period?.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limits on a host with these files.
    fn limits(name: &str, files: &[(&str, &str)]) -> (Option<usize>, Option<u64>) {
        let root = std::env::temp_dir().join(format!("ringlane-{name}-{}", std::process::id()));
        for (path, content) in files {
            let path = root.join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        let ContainerLimits { cpus, memory_bytes } = below(&root).rounded();
        std::fs::remove_dir_all(root).unwrap();
        (cpus, memory_bytes)
    }

    #[test]
    fn a_container_of_version_2_sees_its_own_group_as_the_root() {
        let files = [
            ("proc/self/cgroup", "0::/\n"),
            ("sys/fs/cgroup/cpu.max", "150000 100000\n"),
            ("sys/fs/cgroup/memory.max", "536870912\n"),
        ];
        assert_eq!(limits("v2-container", &files), (Some(2), Some(512 << 20)));
    }

    #[test]
    fn the_tightest_group_of_a_service_counts() {
        let files = [
            ("proc/self/cgroup", "0::/system.slice/ringlane.service\n"),
            ("sys/fs/cgroup/system.slice/cpu.max", "400000 100000\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "1073741824\n"),
            ("sys/fs/cgroup/system.slice/ringlane.service/cpu.max", "max 100000\n"),
            ("sys/fs/cgroup/system.slice/ringlane.service/memory.max", "max\n"),
        ];
        assert_eq!(limits("v2-service", &files), (Some(4), Some(1 << 30)));
    }

    #[test]
    fn a_container_of_version_1_has_the_hosts_path_and_its_own_mount() {
        let memberships = "9:name=systemd:/\n4:memory:/docker/3252adc7\n\
            2:cpu,cpuacct:/docker/3252adc7\n0::/\n";
        let files = [
            ("proc/self/cgroup", memberships),
            ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "50000\n"),
            ("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n"),
        ];
        assert_eq!(limits("v1-container", &files), (Some(1), Some(256 << 20)));
    }

    #[test]
    fn the_lower_of_memory_high_and_memory_max_counts() {
        for (high, max) in [("4096", "max"), ("4096", "8192"), ("8192", "4096"), ("max", "4096")] {
            let files = [
                ("proc/self/cgroup", "0::/\n"),
                ("sys/fs/cgroup/memory.high", high),
                ("sys/fs/cgroup/memory.max", max),
            ];
            assert_eq!(limits("high", &files), (None, Some(4096)), "{high} {max}");
        }
    }

    #[test]
    fn without_limits_there_are_none() {
        let files = [
            ("proc/self/cgroup", "4:memory:/\n1:cpu:/\n0::/\n"),
            ("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n"),
            ("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("sys/fs/cgroup/unified/cgroup.procs", "1\n"),
        ];
        assert_eq!(limits("v1-host", &files), (None, None));
        assert_eq!(limits("nothing", &[("etc/hostname", "x\n")]), (None, None));
        let odd = [("proc/self/cgroup", "0::/\nx\n"), ("sys/fs/cgroup/cpu.max", "1 0\n")];
        assert_eq!(limits("odd", &odd), (None, None));
    }
}
