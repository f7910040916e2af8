//! Watches the brokers' host during a trial. Afterwards a drive that was full has space again,
//! if the trial's topics are deleted.

use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use ringlane_reactor::{Space, space};

use super::data::log_directories;
use super::host_load::{HostCounters, HostLoad};
use super::jvm::{JvmCounters, JvmLoad, Jvms};
use super::other_processes::{cpu_time_of, other_cpu_time};
use super::stopwatch::Stopwatch;

const POLL_PERIOD: Duration = Duration::from_millis(100);

/// After reading every process, the watcher pauses for so many times as long as that took.
const SCAN_PAUSE_FACTOR: u32 = 200;

/// The JVMs are read at every so many polls, because that takes long enough to delay a record.
const POLLS_PER_JVM_READ: usize = 10;

/// Bounds the memory of a trial of many hours.
const SAMPLES_MAX: usize = 4_096;

/// Ringlane refuses records before the last byte is used.
const NEARLY_FULL_BYTES: u64 = 128 << 20;

/// What happened on the host.
#[derive(Debug, Default)]
pub(crate) struct HostUse {
    /// A directory whose file system ran out of space.
    pub(crate) full: Option<PathBuf>,
    /// The wall clock in ms, with the counters.
    samples: Vec<(i64, HostCounters, Option<JvmCounters>)>,
    /// The wall clock in ms, with the CPU time of other processes, and of the idle brokers among
    /// them.
    others: Vec<(i64, [Duration; 2])>,
}

impl HostUse {
    /// The load in `window` from `from_ms` on the wall clock.
    pub(crate) fn during(&self, from_ms: i64, window: Duration) -> Option<HostLoad> {
        let range = from_ms..=from_ms + window.as_millis() as i64;
        let inside = || self.samples.iter().filter(|(at_ms, ..)| range.contains(at_ms));
        let between = |from: i64, to: i64| Duration::from_millis(to.abs_diff(from).max(1));
        let ((first_ms, first, _), (last_ms, last, _)) = ends(inside())?;
        let elapsed = between(*first_ms, *last_ms);
        let others = self.other_cpu_time_around(*range.start(), *range.end());
        let [other_cores, idle_broker_cores] =
            [0, 1].map(|at| Some(others?[at].div_duration_f64(window.max(elapsed))));
        let jvm = ends(inside().filter_map(|(at_ms, _, jvm)| Some((*at_ms, (*jvm)?))));
        let jvm = jvm.map(|(from, to)| JvmLoad::between(from.1, to.1, between(from.0, to.0)));
        let load = HostLoad::between(first, last, elapsed);
        Some(HostLoad { other_cores, idle_broker_cores, jvm, is_local: true, ..load })
    }

    /// Between the nearest samples outside that time, since all of it may have fallen inside.
    fn other_cpu_time_around(&self, from_ms: i64, to_ms: i64) -> Option<[Duration; 2]> {
        let before = self.others.iter().rfind(|(at_ms, _)| *at_ms <= from_ms);
        let after = self.others.iter().find(|(at_ms, _)| *at_ms >= to_ms);
        let (first, last) = (before.or(self.others.first())?.1, after.or(self.others.last())?.1);
        Some([0, 1].map(|at| last[at].saturating_sub(first[at])))
    }
}

/// The first and the last of at least two.
fn ends<T>(mut all: impl DoubleEndedIterator<Item = T>) -> Option<(T, T)> {
    all.next().zip(all.next_back())
}

/// Runs `trial`, and meanwhile polls the host of the brokers `pids`. Their data is below
/// `directories`, or else wherever they hold lock files. `idle_pids` wait for their turn.
///
/// Reading every process can delay a record, so that is done within a trial only if its loop is
/// closed. The warm-up of such a trial can be much longer than its measured time.
pub(crate) fn watch_host<T>(
    (pids, idle_pids): (&[u32], &[u32]),
    directories: &[PathBuf],
    is_closed_loop: bool,
    trial: impl FnOnce() -> T,
) -> (T, HostUse) {
    let data = match directories {
        [] => pids.iter().flat_map(|&pid| log_directories(pid)).collect(),
        known => known.to_vec(),
    };
    let (running, ended) = mpsc::channel::<()>();
    let sample_others =
        || (super::now_ms(), [other_cpu_time(pids), cpu_time_of(idle_pids.iter().copied())]);
    let mut jvms = Jvms::among(pids);
    let first_scan = Stopwatch::start();
    let mut used = HostUse { others: vec![sample_others()], ..HostUse::default() };
    let mut scan_time = first_scan.elapsed();
    std::thread::scope(|scope| {
        let watcher = scope.spawn(move || {
            let (mut period, mut scanned) = (POLL_PERIOD, Stopwatch::start());
            while !pids.is_empty() {
                let is_full = |directory: &&PathBuf| space(directory).is_ok_and(is_nearly_full);
                used.full = used.full.or_else(|| directories.iter().find(is_full).cloned());
                let is_due = used.samples.len().is_multiple_of(POLLS_PER_JVM_READ);
                let jvm = is_due.then(|| jvms.read()).flatten();
                used.samples.push((super::now_ms(), HostCounters::read(pids, &data), jvm));
                if is_closed_loop && scanned.elapsed() >= scan_time * SCAN_PAUSE_FACTOR {
                    scanned = Stopwatch::start();
                    used.others.push(sample_others());
                    scan_time = scan_time.min(scanned.elapsed());
                }
                if used.samples.len() == SAMPLES_MAX {
                    (used.samples, period) =
                        (used.samples.into_iter().step_by(2).collect(), period * 2);
                }
                if ended.recv_timeout(period) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
            used.others.push(sample_others());
            used
        });
        let outcome = trial();
        drop(running);
        (outcome, watcher.join().expect("the watcher does not panic"))
    })
}

fn is_nearly_full(space: Space) -> bool {
    space.free_bytes < NEARLY_FULL_BYTES.min(space.total_bytes / 10)
}

#[test]
fn other_processes_count_only_around_the_measured_time() {
    let others =
        (0..50).map(|second| (second * 1_000, [Duration::from_millis(30) * second as u32; 2]));
    let used = HostUse { others: others.collect(), ..HostUse::default() };
    assert_eq!(used.other_cpu_time_around(40_500, 46_500), Some([Duration::from_millis(210); 2]));
}

#[test]
fn a_small_drive_is_not_full_for_being_small() {
    let is_full = |free_mib: u64, total_mib: u64| {
        is_nearly_full(Space { total_bytes: total_mib << 20, free_bytes: free_mib << 20 })
    };
    assert_eq!([is_full(100, 150), is_full(4, 150), is_full(33, 1 << 20)], [false, true, true]);
}
