//! What the compiler and the garbage collector of a broker's JVM have done, read from outside: the
//! compiler's threads in /proc, and the counters that HotSpot shares with `jstat`.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use procfs::process::MMapPath;
use serde::{Deserialize, Serialize};

use super::affinity::is_java;
use crate::proc::process;

/// HotSpot's `PerfDataPrologue` and `PerfDataEntry`, in the host's byte order.
const MAGIC: [u8; 4] = [0xca, 0xfe, 0xc0, 0xc0];
const FIRST_ENTRY_AT: usize = 24;
const ENTRY_COUNT_AT: usize = 28;
const NAME_OFFSET_AT: usize = 4;
const TYPE_AT: usize = 12;
const DATA_OFFSET_AT: usize = 16;
const LONG: u8 = b'J';

/// Since the JVMs started, summed over them.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
pub(super) struct JvmCounters {
    compiler_time: Duration,
    /// Their number and their time. `None` for a JVM with `-XX:-UsePerfData`.
    pauses: Option<(u64, Duration)>,
}

/// What the JVMs of a cluster did together in some time.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub(crate) struct JvmLoad {
    /// The CPU time of the compilers over the elapsed time.
    pub(crate) compiler_cores: f64,
    pub(crate) gc_pauses_per_s: Option<f64>,
    /// The time in those pauses over the elapsed time.
    pub(crate) gc_paused_share: Option<f64>,
}

impl JvmLoad {
    pub(super) fn between(first: JvmCounters, last: JvmCounters, elapsed: Duration) -> Self {
        let share = |from, to: Duration| to.saturating_sub(from).div_duration_f64(elapsed);
        let pauses = first.pauses.zip(last.pauses);
        let count = pauses.map(|(from, to)| to.0.saturating_sub(from.0) as f64);
        Self {
            compiler_cores: share(first.compiler_time, last.compiler_time),
            gc_pauses_per_s: count.map(|count| count / elapsed.as_secs_f64()),
            gc_paused_share: pauses.map(|(from, to)| share(from.1, to.1)),
        }
    }

    /// The sum of `loads`, divided by `divisor`. `None` without any.
    pub(crate) fn sum(loads: &[Self], divisor: usize) -> Option<Self> {
        let sum = |pick: fn(&Self) -> Option<f64>| {
            Some(loads.iter().map(pick).sum::<Option<f64>>()? / divisor as f64)
        };
        Some(Self {
            compiler_cores: sum(|load| Some(load.compiler_cores)).filter(|_| !loads.is_empty())?,
            gc_pauses_per_s: sum(|load| load.gc_pauses_per_s),
            gc_paused_share: sum(|load| load.gc_paused_share),
        })
    }

    pub(crate) fn mean_pause_us(&self) -> Option<f64> {
        Some(1e6 * self.gc_paused_share? / self.gc_pauses_per_s.filter(|rate| *rate > 0.0)?)
    }
}

/// The JVMs among some processes.
pub(super) struct Jvms {
    /// Each with the file of its shared counters.
    processes: Vec<(u32, Option<String>)>,
    /// By a thread's id, its CPU time if it compiles. HotSpot ends idle compiler threads,
    /// and their time must stay in the sum.
    threads: BTreeMap<i32, Option<Duration>>,
}

impl Jvms {
    pub(super) fn among(pids: &[u32]) -> Self {
        let shared_file = |pid: u32| {
            process(pid)?.maps().ok()?.into_iter().find_map(|map| {
                let MMapPath::Path(path) = map.pathname else { return None };
                // The path is that of the process's own mount namespace.
                Some(format!("/proc/{pid}/root{}", path.display()))
                    .filter(|it| it.contains("/hsperfdata_"))
            })
        };
        let jvms = pids.iter().filter(|&&pid| is_java(pid));
        Self {
            processes: jvms.map(|&pid| (pid, shared_file(pid))).collect(),
            threads: BTreeMap::new(),
        }
    }

    /// `None` if there is no JVM.
    pub(super) fn read(&mut self) -> Option<JvmCounters> {
        let threads = self.processes.iter().filter_map(|(pid, _)| process(*pid)?.tasks().ok());
        for thread in threads.flatten().flatten() {
            let compiles =
                || thread.stat().ok()?.comm.contains("CompilerThre").then_some(Duration::ZERO);
            if let Some(time) = self.threads.entry(thread.tid).or_insert_with(compiles) {
                *time = thread
                    .schedstat()
                    .map_or(*time, |it| Duration::from_nanos(it.sum_exec_runtime));
            }
        }
        let each = self.processes.iter().map(|(_, file)| pauses(&fs::read(file.as_ref()?).ok()?));
        let pauses = each.reduce(|sum, one| Some((sum?.0 + one?.0, sum?.1 + one?.1)))?;
        Some(JvmCounters { compiler_time: self.threads.values().flatten().sum(), pauses })
    }
}

/// The number and the time of the pauses of all collectors in a file of shared counters.
fn pauses(file: &[u8]) -> Option<(u64, Duration)> {
    let counters = long_counters(file)?;
    let of_collectors = |suffix: &str| -> u64 {
        let is_wanted =
            |name: &str| name.starts_with("sun.gc.collector.") && name.ends_with(suffix);
        counters.iter().filter(|(name, _)| is_wanted(name)).map(|(_, value)| value).sum()
    };
    let ticks_per_s = *counters.get("sun.os.hrt.frequency")? as f64;
    let time = Duration::try_from_secs_f64(of_collectors(".time") as f64 / ticks_per_s).ok()?;
    Some((of_collectors(".invocations"), time))
}

fn long_counters(file: &[u8]) -> Option<BTreeMap<&str, u64>> {
    let int = |bytes: &[u8], at: usize| {
        Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
    };
    let (mut rest, mut counters) = (file.get(int(file, FIRST_ENTRY_AT)?..)?, BTreeMap::new());
    for _ in 0..int(file, ENTRY_COUNT_AT).filter(|_| file.starts_with(&MAGIC))? {
        let entry;
        (entry, rest) = rest.split_at_checked(int(rest, 0)?)?;
        if *entry.get(TYPE_AT)? == LONG {
            let name = entry.get(int(entry, NAME_OFFSET_AT)?..)?.split(|byte| *byte == 0).next()?;
            let value = entry.get(int(entry, DATA_OFFSET_AT)?..)?.first_chunk()?;
            counters.insert(std::str::from_utf8(name).ok()?, u64::from_ne_bytes(*value));
        }
    }
    Some(counters)
}

#[test]
fn the_pauses_of_all_collectors_are_summed_and_a_torn_file_has_none() {
    let counters = [
        ("sun.os.hrt.frequency", 1_000u64),
        ("sun.gc.collector.0.invocations", 7),
        ("sun.gc.collector.0.time", 1_500),
        ("sun.gc.collector.0.lastExitTime", 99),
        ("sun.gc.collector.2.invocations", 2),
        ("sun.gc.collector.2.time", 500),
    ];
    let ints = |values: &[u32]| Vec::from_iter(values.iter().flat_map(|it| it.to_ne_bytes()));
    let mut file = [&MAGIC[..], &[0; 20], &ints(&[32, counters.len() as u32])].concat();
    for (name, value) in counters {
        let name = format!("{name:\0<44}");
        let head = [ints(&[72, 20, 0]), vec![LONG, 0, 0, 0], ints(&[64])].concat();
        file.extend([&head[..], name.as_bytes(), &value.to_ne_bytes()].concat());
    }
    assert_eq!(pauses(&file), Some((9, Duration::from_secs(2))));
    assert!((0..file.len()).all(|length| pauses(&file[..length]).is_none()));
}
