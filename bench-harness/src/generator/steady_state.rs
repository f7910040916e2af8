//! Places the measured time of a closed loop where neither the page cache nor the consumers'
//! backlog absorbs the load.
//!
//! Until its page cache is full, a broker that does not sync shows the speed of memory. Afterwards
//! the cache may drain, as when Kafka flushes the segments that it has rolled, and the broker then
//! writes more than it takes in. So the measured time begins when the cache has stopped growing,
//! and ends with the cache about as full as it was then.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::time::Duration;

use procfs::{Current, Meminfo};
use ringlane_reactor::{Reactor, space};

use super::completion::Totals;
use crate::brokers::log_directories;
use crate::scenario::Scenario;
use crate::server::Sample;

/// The kernel writes back in bursts, so growth is judged over this time.
const SPAN: Duration = Duration::from_secs(2);

/// The cache is steady if it changes by at most this share of what the brokers write.
const CACHE_SHARE_MAX: f64 = 0.1;

/// The backlog is steady if it grows by at most this share of the acknowledged records.
const BACKLOG_SHARE_MAX: f64 = 0.05;

/// The rest of the run must still fit on the drive, with this factor to spare.
const SPACE_MARGIN: f64 = 2.0;

/// The run and the brokers' host at one moment. Without brokers on this host, the bytes are zero.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    /// Since the first record.
    elapsed: Duration,
    acknowledged: u64,
    /// Acknowledged records that the average consumer has not read.
    backlog: u64,
    /// By the brokers, into the page cache or past it.
    written_bytes: u64,
    /// In the page cache and not yet on a drive.
    dirty_bytes: u64,
    free_bytes: u64,
}

/// Takes readings.
pub(super) struct Gauge {
    pids: Vec<u32>,
    directories: Vec<PathBuf>,
    readers: u64,
}

impl Gauge {
    pub(super) fn new(scenario: &Scenario, pids: &[u32]) -> Self {
        let directories = pids.iter().flat_map(|&pid| log_directories(pid)).collect();
        Self { pids: pids.to_vec(), directories, readers: scenario.streams_of_readers().into() }
    }

    pub(super) fn read(&self, reactor: &Reactor, totals: Totals, elapsed: Duration) -> Reading {
        let (written_bytes, dirty_bytes) = self.written_and_dirty(reactor).unwrap_or_default();
        let free = self.directories.iter().filter_map(|directory| space(directory).ok());
        Reading {
            elapsed,
            acknowledged: totals.acknowledged,
            backlog: totals.acknowledged.saturating_sub(totals.read / self.readers),
            written_bytes,
            dirty_bytes,
            free_bytes: free.map(|space| space.free_bytes).min().unwrap_or(u64::MAX),
        }
    }

    fn written_and_dirty(&self, reactor: &Reactor) -> Option<(u64, u64)> {
        self.pids.first()?;
        let written = self.pids.iter().map(|&pid| Sample::take(reactor, pid)?.disk_write_bytes);
        let dirty = Meminfo::current().ok().map(|it| it.dirty + it.writeback)?;
        // In memory, the data of a broker is not counted, and the dirty pages are others'.
        Some((written.sum::<Option<u64>>().filter(|bytes| *bytes > 0)?, dirty))
    }
}

/// Decides when the warm-up and the measured time end. Pure.
pub(super) struct SteadyState {
    warm_up: Duration,
    duration: Duration,
    /// By how much each of the two is extended at most.
    extension: Duration,
    /// The first is the latest that is at least [`SPAN`] old, once there is one.
    recent: VecDeque<Reading>,
    /// With which the warm-up ended.
    start: Reading,
}

impl SteadyState {
    pub(super) fn new(scenario: &Scenario, extension: Duration) -> Self {
        let (warm_up, duration) = (scenario.warm_up.0, scenario.duration.0);
        Self { warm_up, duration, extension, recent: VecDeque::new(), start: Reading::default() }
    }

    /// Takes a reading of the warm-up, and returns whether that can end.
    pub(super) fn ends_warm_up(&mut self, now: Reading) -> bool {
        self.start = now;
        self.recent.push_back(now);
        while self.recent.get(1).is_some_and(|next| now.elapsed - next.elapsed >= SPAN) {
            self.recent.pop_front();
        }
        let before = self.recent[0];
        let acknowledged = (now.acknowledged - before.acknowledged) as f64;
        let is_steady = now.elapsed - before.elapsed >= SPAN / 2
            && now.cache_growth_since(&before) <= CACHE_SHARE_MAX
            && now.backlog.saturating_sub(before.backlog) as f64
                <= BACKLOG_SHARE_MAX * acknowledged;
        now.elapsed >= self.warm_up && (is_steady || now.lacks_space(&before, self.duration + SPAN))
            || now.elapsed >= self.warm_up + self.extension
    }

    /// Whether the measured time must go on, although its duration is over.
    pub(super) fn needs_more_time(&self, now: Reading) -> bool {
        now.cache_growth_since(&self.start).abs() > CACHE_SHARE_MAX
            && now.elapsed < self.start.elapsed + self.duration + self.extension
            && !now.lacks_space(&self.start, SPAN)
    }
}

impl Reading {
    fn written_since(&self, before: &Self) -> f64 {
        self.written_bytes.saturating_sub(before.written_bytes) as f64
    }

    /// As a share of what the brokers have written. It is negative if the cache has drained.
    fn cache_growth_since(&self, before: &Self) -> f64 {
        let written = self.written_since(before);
        if written > 0.0 {
            (self.dirty_bytes as f64 - before.dirty_bytes as f64) / written
        } else {
            0.0
        }
    }

    /// Whether the drive may fill up within `time`, at the rate since `before`.
    fn lacks_space(&self, before: &Self, time: Duration) -> bool {
        let span = (self.elapsed - before.elapsed).as_secs_f64();
        self.free_bytes as f64 * span
            < SPACE_MARGIN * self.written_since(before) * time.as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// In each tenth of a second, the brokers take 100 records and write 10 MB.
    fn reading(tenths: u64, dirty_mb: u64) -> Reading {
        Reading {
            elapsed: Duration::from_millis(100 * tenths),
            acknowledged: 100 * tenths,
            backlog: 0,
            written_bytes: 10 * MB * tenths,
            dirty_bytes: dirty_mb * MB,
            free_bytes: u64::MAX,
        }
    }

    /// Returns when the warm-up and the measured time end, in tenths of a second.
    fn ends(read: impl Fn(u64) -> Reading) -> (u64, u64) {
        let settings = crate::settings::Settings::read("warm-up = '1s'\nduration = '8s'");
        let scenario = settings.and_then(Scenario::new).expect("valid");
        let mut state = SteadyState::new(&scenario, Duration::from_secs(45));
        let start = (1..1000).find(|&at| state.ends_warm_up(read(at))).expect("it ends");
        let end = (start + 80..2000).step_by(10).find(|&at| !state.needs_more_time(read(at)));
        (start, end.expect("it ends"))
    }

    #[test]
    fn a_broker_that_syncs_is_measured_at_once() {
        assert_eq!(ends(|at| reading(at, 0)), (11, 91));
    }

    #[test]
    fn the_warm_up_lasts_until_the_cache_and_the_backlog_have_stopped_growing() {
        assert_eq!(ends(|at| reading(at, (10 * at).min(1000))), (118, 198));
        assert_eq!(
            ends(|at| Reading { backlog: (50 * at).min(5000), ..reading(at, 0) }),
            (118, 198)
        );
    }

    #[test]
    fn a_cache_that_drains_fills_again_within_the_measured_time() {
        // All is flushed after 15 s, and 10 s later the cache is full again.
        assert_eq!(ends(|at| reading(at, (10 * (at % 150)).min(1000))), (118, 238));
    }

    #[test]
    fn nothing_is_extended_beyond_the_time_or_the_space() {
        assert_eq!(ends(|at| reading(at, 10 * at)), (460, 990));
        let free = |at: u64| 3_005u64.saturating_sub(10 * at) * MB;
        assert_eq!(ends(|at| Reading { free_bytes: free(at), ..reading(at, 10 * at) }), (101, 261));
    }
}
