//! The flight recorder: finds out where the time of a slow commit went, and logs that.
//!
//! While a commit waits, a timer samples the shard and the block device. A commit that ends before
//! the first sample only sets and cancels that timer.

use std::pin::pin;
use std::time::Duration;

use super::{Device, Lane};
use crate::clock::Instant;
use crate::linux::{ThreadUsage, thread_usage};
use crate::scheduler::BackgroundWork;
use crate::side::Side;

/// A commit that takes longer is counted and logged.
const SLOW: Duration = Duration::from_millis(50);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
/// A timer may be this late on an idle host: those of epoll have a resolution of 1 ms.
const TIMER_SLACK: Duration = Duration::from_millis(2);
/// On a saturated device every commit is slow. Within this time of a logged commit, only one that
/// took twice as long is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Where most of the time of a slow commit went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SlowCause {
    /// The block device had requests in flight.
    Device,
    /// The block device was idle, or a system call blocked the shard.
    FileSystem,
    /// The journal had no free file, or zeros were being written to the group's place.
    Journal,
    /// The shard was computing.
    Shard,
    /// The shard was ready and did not run: another thread had its CPU, or the machine was paused.
    Machine,
}

const CAUSES: usize = 5;

impl SlowCause {
    /// Every cause.
    pub const ALL: &[Self] =
        &[Self::Device, Self::FileSystem, Self::Journal, Self::Shard, Self::Machine];

    /// Returns its name in logs and metrics.
    pub fn name(self) -> &'static str {
        ["device", "file_system", "journal", "shard", "machine"][self as usize]
    }
}

/// The number of slow commits, by cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SlowCommits([u64; CAUSES]);

impl SlowCommits {
    /// Returns how many had this cause.
    pub fn count(&self, cause: SlowCause) -> u64 {
        self.0[cause as usize]
    }
}

/// What happened between two samples.
#[derive(Clone, Copy, Default)]
struct Interval {
    length: Duration,
    /// How much of it came after the timer was due.
    late: Duration,
    /// How much of it the stall detector has counted.
    stalled: Duration,
    cpu: Duration,
    was_preempted: bool,
    waits_for_journal: bool,
    /// False if the block device has no counters.
    is_device_idle: bool,
}

/// Divides an interval among the causes.
fn attribute(interval: Interval, times: &mut [Duration; CAUSES]) {
    let mut add = |cause: SlowCause, time| times[cause as usize] += time;
    let late = if interval.late > TIMER_SLACK { interval.late } else { Duration::ZERO };
    let waited = interval.length.saturating_sub(late);
    let computed = late.min(interval.cpu);
    let blocked = match interval.was_preempted {
        true => Duration::ZERO,
        false => (late - computed).min(interval.stalled.saturating_sub(computed)),
    };
    add(SlowCause::Shard, computed);
    add(SlowCause::FileSystem, blocked);
    add(SlowCause::Machine, late - computed - blocked);
    if interval.waits_for_journal {
        add(SlowCause::Journal, waited);
    } else if interval.is_device_idle {
        let computed = waited.min(interval.cpu - computed);
        add(SlowCause::Shard, computed);
        add(SlowCause::FileSystem, waited - computed);
    } else {
        add(SlowCause::Device, waited);
    }
}

/// The record of one commit, from [`FlightRecord::begin`] to [`FlightRecord::finish`].
pub struct FlightRecord {
    device: Device,
    began: Instant,
    /// The time of the last sample, and the shard's counters then.
    sampled: (Instant, Duration, ThreadUsage),
    /// `None` before the first sample.
    findings: Option<Box<Findings>>,
}

#[derive(Default)]
struct Findings {
    times: [Duration; CAUSES],
    is_device_idle: bool,
    /// The most that any sample saw in flight: in the block device, and in each lane of the shard.
    requests: u64,
    operations: [u32; 2],
    /// The block device's counter at the first sample and at the last.
    written_bytes: Option<(u64, u64)>,
    background: Vec<BackgroundWork>,
}

/// A simulated shard uses no CPU time.
fn shard_usage(device: &Device) -> ThreadUsage {
    match device.0.reactor.0 {
        Side::Uring(_) | Side::Epoll(_) => thread_usage(),
        Side::Sim(_) => ThreadUsage::default(),
    }
}

impl FlightRecord {
    /// Begins the record of a commit to `device`: of everything that its clients wait for.
    pub fn begin(device: &Device) -> Self {
        let (handle, began) = (&device.0, device.0.reactor.coarse_now());
        // Reading the usage is a system call, so a recent reading has to do.
        if began - handle.usage.get().0 >= SAMPLE_INTERVAL {
            handle.usage.set((began, shard_usage(device)));
        }
        let sampled = (began, handle.reactor.stalled_time(), handle.usage.get().1);
        Self { device: device.clone(), began, sampled, findings: None }
    }

    /// Awaits a step of the commit that writes or syncs.
    pub async fn wait_for_io<T>(&mut self, step: impl Future<Output = T>) -> T {
        self.wait(step, false).await
    }

    /// Awaits a place in the journal.
    pub async fn wait_for_journal<T>(&mut self, step: impl Future<Output = T>) -> T {
        self.wait(step, true).await
    }

    async fn wait<T>(&mut self, step: impl Future<Output = T>, waits_for_journal: bool) -> T {
        let mut step = pin!(step);
        loop {
            let (reactor, sampled_at) = (&self.device.0.reactor, self.sampled.0);
            // A hung device must not keep the shard busy.
            let due = sampled_at + SAMPLE_INTERVAL.max((sampled_at - self.began) / 8);
            let outcome = crate::timer::timeout(reactor.sleep_until(due), &mut step).await;
            let now = reactor.coarse_now();
            if now >= due || self.findings.is_some() {
                self.sample(now, now - due, waits_for_journal, outcome.is_err());
            }
            if let Ok(value) = outcome {
                return value;
            }
        }
    }

    fn sample(&mut self, now: Instant, late: Duration, waits_for_journal: bool, waits: bool) {
        let (device, findings) = (&self.device, self.findings.get_or_insert_default());
        let (stalled, usage) = (device.0.reactor.stalled_time(), shard_usage(device));
        let (sampled_at, stalled_before, usage_before) = self.sampled;
        self.sampled = (now, stalled, usage);
        if let Some(counters) = device.0.scheduler.block_counters() {
            // After the step has ended, an idle device says nothing of what the step waited for.
            if waits {
                let has_written = |(_, last): (u64, u64)| counters.written_bytes > last;
                findings.is_device_idle =
                    counters.in_flight == 0 && !findings.written_bytes.is_some_and(has_written);
            }
            findings.requests = findings.requests.max(counters.in_flight);
            let first = findings.written_bytes.map_or(counters.written_bytes, |(first, _)| first);
            findings.written_bytes = Some((first, counters.written_bytes));
        }
        for lane in [Lane::Flush, Lane::Write] {
            let most = &mut findings.operations[lane as usize];
            *most = device.progress(lane).in_flight.max(*most);
        }
        for work in device.0.scheduler.background_work() {
            if !findings.background.contains(&work) {
                findings.background.push(work);
            }
        }
        let interval = Interval {
            length: now - sampled_at,
            late,
            stalled: stalled - stalled_before,
            cpu: usage.cpu.saturating_sub(usage_before.cpu),
            was_preempted: usage.preemptions > usage_before.preemptions,
            waits_for_journal,
            is_device_idle: findings.is_device_idle,
        };
        attribute(interval, &mut findings.times);
    }

    /// Ends the record of a commit that wrote `bytes` to `target`, and reports it if it was slow.
    pub fn finish(self, target: &'static str, bytes: u64) {
        let (handle, took) = (&self.device.0, self.sampled.0 - self.began);
        let Some(findings) = self.findings.filter(|_| took >= SLOW) else { return };
        let time = |cause: SlowCause| findings.times[cause as usize];
        let cause = SlowCause::ALL.iter().copied().max_by_key(|cause| time(*cause));
        let cause = cause.expect("there are causes");
        handle.stats.borrow_mut().slow_commits.0[cause as usize] += 1;
        {
            let logged = &mut handle.scheduler.lock().logged_commit;
            if self.sampled.0 - logged.0 < LOG_INTERVAL && took < 2 * logged.1 {
                return;
            }
            *logged = (self.sampled.0, took);
        }
        let ms = |cause| time(cause).as_millis();
        let background: Vec<_> = findings.background.iter().map(|work| work.name()).collect();
        tracing::info!(
            shard = handle.reactor.shard().0,
            directory = %handle.directory.display(),
            to = target,
            bytes,
            ms = took.as_millis(),
            mostly = cause.name(),
            device_ms = ms(SlowCause::Device),
            file_system_ms = ms(SlowCause::FileSystem),
            journal_ms = ms(SlowCause::Journal),
            shard_ms = ms(SlowCause::Shard),
            machine_ms = ms(SlowCause::Machine),
            device_requests = findings.requests,
            device_bytes = findings.written_bytes.map(|(first, last)| last.saturating_sub(first)),
            flushes = findings.operations[Lane::Flush as usize],
            cached_writes = findings.operations[Lane::Write as usize],
            background = background.join(","),
            "slow commit"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::path::Path;

    use super::*;
    use crate::sim::{Options, Simulation};

    const fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn an_interval_is_divided_by_what_the_shard_and_the_device_did() {
        let on_time = Interval { length: ms(11), late: ms(1), ..Interval::default() };
        let late = Interval { length: ms(70), late: ms(60), ..Interval::default() };
        let stalled = Interval { stalled: ms(65), ..late };
        // Device, file system, journal, shard, machine.
        for (interval, expected) in [
            (on_time, [11, 0, 0, 0, 0]),
            (Interval { is_device_idle: true, cpu: ms(3), ..on_time }, [0, 8, 0, 3, 0]),
            (Interval { waits_for_journal: true, ..on_time }, [0, 0, 11, 0, 0]),
            (late, [10, 0, 0, 0, 60]),
            (stalled, [10, 60, 0, 0, 0]),
            (Interval { cpu: ms(65), ..stalled }, [10, 0, 0, 60, 0]),
            (Interval { cpu: ms(5), was_preempted: true, ..stalled }, [10, 0, 0, 5, 55]),
        ] {
            let mut times = [Duration::ZERO; CAUSES];
            attribute(interval, &mut times);
            assert_eq!(times, expected.map(ms));
        }
    }

    #[test]
    fn only_commits_of_50_ms_count_and_each_under_its_longest_wait() {
        let mut simulation = Simulation::new(Options::seed(1));
        let host = simulation.host("broker", Ipv4Addr::new(10, 0, 0, 1).into(), 1);
        let counts = simulation.block_on(host, |reactor| async move {
            let device = Device::new(&reactor, Path::new("/data"));
            for (journal, io) in [(0, 1), (20, 20), (20, 45), (0, 5000), (80, 30)] {
                let mut record = FlightRecord::begin(&device);
                record.wait_for_journal(reactor.sleep(ms(journal))).await;
                record.wait_for_io(reactor.sleep(ms(io))).await;
                record.finish("journal", 4096);
            }
            device.stats().slow_commits
        });
        assert_eq!(counts, SlowCommits([2, 0, 1, 0, 0]));
    }
}
