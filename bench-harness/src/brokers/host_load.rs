//! How busy the drives and the network of a broker's host were, from the kernel's counters. They
//! count for all processes of the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::Duration;

use procfs::net::DeviceStatus;
use serde::{Deserialize, Serialize};

use super::affinity::cpus_of;
use super::data::log_directories;
use super::jvm::{JvmCounters, JvmLoad, Jvms};
use super::other_processes::other_cpu_time;
use crate::proc::{HostCpu, process};

/// What a host has done since it started.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct HostCounters {
    /// How many CPUs the brokers may run on. Zero if they cannot be seen.
    cpus: usize,
    /// Empty if a directory is not on a block device.
    drives: Vec<DriveCounters>,
    /// By name.
    interfaces: BTreeMap<String, InterfaceCounters>,
    /// Of the brokers' CPUs. An agent of release 0.6.0 sends neither this nor the next.
    cpu_ticks: Option<HostCpu>,
    other_cpu_time: Option<Duration>,
    /// Nor does one of release 0.8.0 send this.
    jvm: Option<JvmCounters>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct DriveCounters {
    written_bytes: u64,
    busy_ms: u64,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct InterfaceCounters {
    /// Received and transmitted.
    bytes: [u64; 2],
    /// Loopback and most virtual interfaces have no speed.
    megabits_per_s: Option<u64>,
}

/// What the hosts of a cluster did in some time. What cannot be seen is `None`.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) struct HostLoad {
    /// How many CPUs the brokers may run on.
    pub(crate) cpus: Option<usize>,
    /// The share of the time in which the busiest drive had a request.
    pub(crate) drive_share: Option<f64>,
    /// Summed over the drives.
    pub(crate) written_bytes_per_s: Option<f64>,
    /// Of the busiest interface, in its busier direction.
    pub(crate) network_bytes_per_s: Option<f64>,
    /// That as a share of the interface's speed.
    pub(crate) network_share: Option<f64>,
    /// What the hypervisor took from the brokers' CPUs, on the host where it took most.
    pub(crate) steal_share: Option<f64>,
    /// The CPU time of other processes over the elapsed time.
    pub(crate) other_cores: Option<f64>,
    /// The part of that which the idle brokers of the same comparison used.
    pub(crate) idle_broker_cores: Option<f64>,
    /// Of the brokers that are JVMs.
    pub(crate) jvm: Option<JvmLoad>,
    /// Whether this is the host of this process.
    pub(crate) is_local: bool,
}

impl HostCounters {
    /// Reads the counters for the processes `pids`, which are on this host.
    pub(crate) fn of_brokers(pids: &[u32]) -> Self {
        let directories: Vec<PathBuf> = pids.iter().flat_map(|&pid| log_directories(pid)).collect();
        let (other_cpu_time, jvm) = (Some(other_cpu_time(pids)), Jvms::among(pids).read());
        Self { other_cpu_time, jvm, ..Self::read(pids, &directories) }
    }

    /// Those that are cheap enough to poll, where the directories of the brokers' data are known.
    pub(super) fn read(pids: &[u32], directories: &[PathBuf]) -> Self {
        let cpus = BTreeSet::from_iter(pids.iter().filter_map(|&pid| cpus_of(pid)).flatten());
        let devices: BTreeSet<u64> =
            directories.iter().filter_map(|path| Some(fs::metadata(path).ok()?.dev())).collect();
        let drives = devices.into_iter().map(drive_counters).collect::<Option<_>>();
        let speed = |name: &str| {
            fs::read_to_string(format!("/sys/class/net/{name}/speed")).ok()?.trim().parse().ok()
        };
        let interface = |(name, it): (String, DeviceStatus)| {
            let (bytes, megabits_per_s) = ([it.recv_bytes, it.sent_bytes], speed(&name));
            (name, InterfaceCounters { bytes, megabits_per_s })
        };
        let table = pids.first().and_then(|&pid| process(pid)?.dev_status().ok());
        let interfaces = table.into_iter().flatten().map(interface).collect();
        let (drives, cpu_ticks) = (drives.unwrap_or_default(), HostCpu::read_some(&cpus));
        Self { cpus: cpus.len(), drives, interfaces, cpu_ticks, other_cpu_time: None, jvm: None }
    }
}

impl HostLoad {
    pub(crate) fn between(first: &HostCounters, last: &HostCounters, elapsed: Duration) -> Self {
        let per_second =
            |from: u64, to: u64| to.saturating_sub(from) as f64 / elapsed.as_secs_f64();
        let drives = || first.drives.iter().zip(&last.drives);
        let busy = drives().map(|(from, to)| per_second(from.busy_ms, to.busy_ms) / 1e3);
        let written = drives().map(|(from, to)| per_second(from.written_bytes, to.written_bytes));
        let interfaces = last.interfaces.iter().filter_map(|(name, to)| {
            let from = first.interfaces.get(name)?;
            let [received, sent] = [0, 1].map(|way| per_second(from.bytes[way], to.bytes[way]));
            Some((received.max(sent), to.megabits_per_s.filter(|speed| *speed > 0)))
        });
        let busiest = interfaces.max_by(|one, other| one.0.total_cmp(&other.0));
        let others = first.other_cpu_time.zip(last.other_cpu_time);
        Self {
            steal_share: first.cpu_ticks.zip(last.cpu_ticks).map(|(from, to)| to.steal_since(from)),
            other_cores: others.map(|(from, to)| to.saturating_sub(from).div_duration_f64(elapsed)),
            idle_broker_cores: None,
            jvm: first.jvm.zip(last.jvm).map(|(from, to)| JvmLoad::between(from, to, elapsed)),
            is_local: false,
            cpus: Some(last.cpus).filter(|count| *count > 0),
            drive_share: busy.reduce(f64::max).map(|share| share.min(1.0)),
            written_bytes_per_s: written.reduce(|sum, rate| sum + rate),
            network_bytes_per_s: busiest.map(|(rate, _)| rate),
            network_share: busiest.and_then(|(rate, speed)| Some(rate * 8e-6 / speed? as f64)),
        }
    }

    /// The load of two hosts of one cluster.
    pub(crate) fn beside(self, other: Self) -> Self {
        let both = |one: Option<f64>, other, join: fn(f64, f64) -> f64| Some(join(one?, other?));
        let written = (self.written_bytes_per_s, other.written_bytes_per_s);
        Self {
            is_local: self.is_local && other.is_local,
            cpus: self.cpus.zip(other.cpus).map(|(one, other)| one + other),
            drive_share: both(self.drive_share, other.drive_share, f64::max),
            written_bytes_per_s: both(written.0, written.1, |one, other| one + other),
            network_bytes_per_s: both(
                self.network_bytes_per_s,
                other.network_bytes_per_s,
                f64::max,
            ),
            network_share: both(self.network_share, other.network_share, f64::max),
            steal_share: both(self.steal_share, other.steal_share, f64::max),
            other_cores: both(self.other_cores, other.other_cores, |one, other| one + other),
            idle_broker_cores: None,
            jvm: self.jvm.zip(other.jvm).and_then(|(one, other)| JvmLoad::sum(&[one, other], 1)),
        }
    }
}

/// The counters of the device with this `st_dev`.
fn drive_counters(device: u64) -> Option<DriveCounters> {
    // As major(3) and minor(3).
    let (major, minor) = ((device >> 8) & 0xfff, (device & 0xff) | ((device >> 12) & 0xfff00));
    let mut drives = procfs::diskstats().ok()?.into_iter();
    let drive = drives.find(|it| (it.major as u64, it.minor as u64) == (major, minor))?;
    Some(DriveCounters {
        written_bytes: drive.sectors_written * 512,
        busy_ms: drive.time_in_progress,
    })
}

#[test]
fn the_busiest_interface_and_drive_count() {
    let counters = |sectors: u64, busy_ms: u64, sent: u64| {
        let interface = |name: &str, bytes, megabits_per_s| {
            (name.to_owned(), InterfaceCounters { bytes, megabits_per_s })
        };
        HostCounters {
            cpus: 3,
            drives: vec![DriveCounters { written_bytes: sectors * 512, busy_ms }],
            interfaces: [interface("lo", [5, 5], None), interface("eth0", [9, sent], Some(1_000))]
                .into(),
            cpu_ticks: Some(HostCpu { total: busy_ms, idle: 0, steal: sectors }),
            other_cpu_time: Some(Duration::from_millis(busy_ms)),
            jvm: None,
        }
    };
    let (first, last) = (counters(50, 900, 0), counters(54, 1_400, 125_000_000));
    let load = HostLoad::between(&first, &last, Duration::from_secs(2));
    let expected = HostLoad {
        cpus: Some(3),
        drive_share: Some(0.25),
        written_bytes_per_s: Some(1_024.0),
        network_bytes_per_s: Some(62.5e6),
        network_share: Some(0.5),
        steal_share: Some(0.008),
        other_cores: Some(0.25),
        ..HostLoad::default()
    };
    assert_eq!(load, expected);
    let twice = HostLoad {
        cpus: Some(6),
        written_bytes_per_s: Some(2_048.0),
        other_cores: Some(0.5),
        ..expected
    };
    assert_eq!(load.beside(load), twice);
}
