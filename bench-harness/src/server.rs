//! What a run costs the process that serves it, sampled from /proc beside the load, by this process
//! or an agent.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor};
use serde::{Deserialize, Serialize};

use crate::proc::{CpuTime, process};

/// A server's use of its host at one moment.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Sample {
    /// When.
    #[serde(with = "crate::serial::instant")]
    pub at: Instant,
    /// CPU time since it started, all threads.
    pub cpu: CpuTime,
    /// Memory, in KiB.
    pub rss_kib: u64,
    /// Bytes that it caused to be written to disks since it started; none where the kernel does not tell.
    pub disk_write_bytes: Option<u64>,
    /// Bytes that it had read from disks.
    pub disk_read_bytes: Option<u64>,
    /// How often its threads went to sleep of themselves since they started.
    pub voluntary_switches: Option<u64>,
    /// The share of the time since the last look at its threads in which the busiest one ran.
    pub busiest_thread: Option<f64>,
}

/// The CPU time of each thread of some processes at the last look, and when that was.
#[derive(Default)]
pub(crate) struct Threads(RefCell<Option<(Instant, BTreeMap<i32, Duration>)>>);

impl Threads {
    /// Returns [`Sample::busiest_thread`]. No request waits for a JVM's compiler.
    fn look(&self, now: Instant, pids: &[u32]) -> Option<f64> {
        let threads = pids.iter().filter_map(|&pid| process(pid)?.tasks().ok()).flatten();
        let stats = threads.filter_map(|thread| thread.ok()?.stat().ok());
        let serving = stats.filter(|stat| !stat.comm.contains("Compiler"));
        self.busiest(now, serving.map(|stat| (stat.pid, CpuTime::of(&stat).total())).collect())
    }

    fn busiest(&self, now: Instant, times: BTreeMap<i32, Duration>) -> Option<f64> {
        let (then, earlier) = self.0.replace(Some((now, times.clone())))?;
        let used = |(id, time): (i32, Duration)| Some(time.saturating_sub(*earlier.get(&id)?));
        let most = times.into_iter().filter_map(used).max()?;
        (now > then).then(|| most.div_duration_f64(now - then).min(1.0))
    }
}

impl Sample {
    /// Of the process `pid`, now. None when it is gone, or not ours to look at.
    pub fn take(reactor: &Reactor, pid: u32) -> Option<Self> {
        let process = process(pid)?;
        let io = process.io().ok();
        Some(Self {
            at: reactor.now(),
            cpu: CpuTime::of(&process.stat().ok()?),
            rss_kib: process.status().ok()?.vmrss?,
            disk_write_bytes: io.map(|io| io.write_bytes),
            disk_read_bytes: io.map(|io| io.read_bytes),
            voluntary_switches: None,
            busiest_thread: None,
        })
    }

    /// [`Self::take`] with the switches, which means a look at every thread.
    fn take_whole(reactor: &Reactor, pid: u32) -> Option<Self> {
        let threads = process(pid)?.tasks().ok()?.flatten();
        let switches = threads.filter_map(|it| it.status().ok()?.voluntary_ctxt_switches);
        Some(Self { voluntary_switches: Some(switches.sum()), ..Self::take(reactor, pid)? })
    }

    /// The sum over several processes, with the figures of their `threads` if those are given.
    /// `None` if one of them cannot be sampled.
    pub(crate) fn take_sum(
        reactor: &Reactor,
        pids: &[u32],
        threads: Option<&Threads>,
    ) -> Option<Self> {
        let take = if threads.is_some() { Self::take_whole } else { Self::take };
        let sum =
            Self::sum(&pids.iter().map(|&pid| take(reactor, pid)).collect::<Option<Vec<_>>>()?)?;
        Some(Self { busiest_thread: threads.and_then(|it| it.look(reactor.now(), pids)), ..sum })
    }

    /// The sum, at the time of the first. `None` without samples.
    pub(crate) fn sum(samples: &[Self]) -> Option<Self> {
        Some(Self {
            at: samples.first()?.at,
            cpu: CpuTime {
                user: samples.iter().map(|sample| sample.cpu.user).sum(),
                system: samples.iter().map(|sample| sample.cpu.system).sum(),
            },
            rss_kib: samples.iter().map(|sample| sample.rss_kib).sum(),
            disk_write_bytes: samples.iter().map(|sample| sample.disk_write_bytes).sum(),
            disk_read_bytes: samples.iter().map(|sample| sample.disk_read_bytes).sum(),
            voluntary_switches: samples.iter().map(|sample| sample.voluntary_switches).sum(),
            busiest_thread: samples
                .iter()
                .filter_map(|sample| sample.busiest_thread)
                .reduce(f64::max),
        })
    }
}

/// What the measured time cost the server. Null where it is not on this host or the kernel does not tell.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ServerUse {
    /// CPU time for each acknowledged record, in µs: everything that the server did meanwhile, consumers served included.
    pub cpu_us_per_record: Option<f64>,
    /// Of it in the server's own code.
    pub cpu_user_us_per_record: Option<f64>,
    /// CPU time over elapsed time: 1 is one core.
    pub cpu_cores: Option<f64>,
    /// The same of its busiest thread, other than a JVM's compiler.
    pub busiest_thread: Option<f64>,
    /// The share of Ringlane's durable bytes that bypassed the journal, shortly before the end.
    pub written_once_share: Option<f64>,
    /// The most memory seen, in MiB.
    pub rss_mib: Option<f64>,
    /// Bytes written to disk for each acknowledged record.
    pub disk_bytes_per_record: Option<f64>,
    /// Read from disk in the measured time, in MiB.
    #[serde(default)]
    pub disk_read_mib: Option<f64>,
    /// Voluntary switches for each acknowledged record.
    pub voluntary_switches_per_record: Option<f64>,
}

impl ServerUse {
    /// Returns how close a server that may run on so many `cpus` is to their limit. Their mean
    /// alone would hide one hot shard, and shards that use only one SMT sibling of each core.
    pub(crate) fn cpu_share(&self, cpus: Option<usize>) -> Option<f64> {
        let mean = self.cpu_cores.zip(cpus).map(|(used, count)| used / count as f64);
        Some(mean?.max(self.busiest_thread.unwrap_or(0.0)))
    }

    /// Between two samples, in which `records` were acknowledged; `rss_kib_max` is the most seen between them.
    pub fn between(first: &Sample, last: &Sample, records: u64, rss_kib_max: u64) -> Self {
        let span = last.at - first.at;
        let cpu = last.cpu.total().saturating_sub(first.cpu.total());
        let user = last.cpu.user.saturating_sub(first.cpu.user);
        let per = |what: f64| (records > 0).then(|| what / records as f64);
        let counted =
            |first: Option<u64>, last: Option<u64>| per(last?.saturating_sub(first?) as f64);
        let micros = |time: Duration| time.as_secs_f64() * 1e6;
        Self {
            cpu_us_per_record: per(micros(cpu)),
            cpu_user_us_per_record: per(micros(user)),
            cpu_cores: (!span.is_zero()).then(|| cpu.as_secs_f64() / span.as_secs_f64()),
            busiest_thread: last.busiest_thread,
            written_once_share: None,
            rss_mib: Some(rss_kib_max as f64 / 1024.0),
            disk_bytes_per_record: counted(first.disk_write_bytes, last.disk_write_bytes),
            disk_read_mib: last
                .disk_read_bytes
                .zip(first.disk_read_bytes)
                .map(|(last, first)| last.saturating_sub(first) as f64 / f64::from(1 << 20)),
            voluntary_switches_per_record: counted(
                first.voluntary_switches,
                last.voluntary_switches,
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_hot_shard_among_many_cpus_is_the_limit() {
        let (threads, at) =
            (Threads::default(), |seconds| Instant::default() + Duration::from_secs(seconds));
        let times = |ms: [u64; 2]| BTreeMap::from_iter((1..).zip(ms.map(Duration::from_millis)));
        assert_eq!(threads.busiest(at(1), times([9000, 0])), None);
        let busiest_thread = threads.busiest(at(3), times([9100, 1500]));
        let used = ServerUse { cpu_cores: Some(0.8), busiest_thread, ..ServerUse::default() };
        assert_eq!(
            [Some(96), Some(1), None].map(|cpus| used.cpu_share(cpus)),
            [Some(0.75), Some(0.8), None]
        );
    }

    #[test]
    fn costs_are_differences_by_record() {
        let sample = |seconds: u64, cpu_ms: u64, bytes: Option<u64>| Sample {
            at: Instant::from_nanos(seconds * 1_000_000_000),
            cpu: CpuTime {
                user: Duration::from_millis(cpu_ms),
                system: Duration::from_millis(cpu_ms),
            },
            rss_kib: 0,
            disk_write_bytes: bytes,
            disk_read_bytes: bytes.map(|bytes| bytes << 20),
            voluntary_switches: None,
            busiest_thread: None,
        };
        let (first, last) = (sample(10, 100, Some(50)), sample(12, 600, Some(4050)));
        let used = ServerUse::between(&first, &last, 1000, 2048);
        assert_eq!(used.cpu_us_per_record, Some(1000.0));
        assert_eq!(used.cpu_user_us_per_record, Some(500.0));
        assert_eq!((used.cpu_cores, used.rss_mib), (Some(0.5), Some(2.0)));
        assert_eq!(used.disk_bytes_per_record, Some(4.0));
        assert_eq!(used.disk_read_mib, Some(4000.0));
        assert_eq!(used.voluntary_switches_per_record, None);
        assert_eq!(ServerUse::between(&first, &last, 0, 1).cpu_us_per_record, None);
    }
}
