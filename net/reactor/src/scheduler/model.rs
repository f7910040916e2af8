//! What writes cost a device, learned from the I/O that it has completed. In each second,
//!
//! ```text
//! bytes / bandwidth + syncs of files * sync time <= 1
//! ```
//!
//! While requests queue, that is an equation. Seconds with large writes then give the bandwidth,
//! and seconds with many syncs give the sync time. Journaled bytes are written twice, and a file
//! that is synced instead costs a sync and about a block more. So the sync pays from a certain size
//! on.

use std::time::Duration;

use crate::clock::Instant;

/// What a sync adds to the bytes, about: the journal takes the rest of the last block, and the file
/// system logs the new extent.
const BLOCK_BYTES: u64 = 4096;
/// The model follows the last three windows, so a single pause of the device changes nothing.
const WINDOW: Duration = Duration::from_millis(250);
/// A device that is only just saturated shows it in its worst second, such as that of a checkpoint,
/// and so does a host with a hiccup. So the bandwidth is at least this share of the highest
/// throughput so far.
const SUSTAINED_SHARE: f64 = 0.8;
/// After so many saturated windows in a row, throughputs before them no longer count.
const PEAK_WINDOWS: usize = 8;
/// While logs write once, nothing shows that a slow period has ended. So a lowered peak doubles in
/// this time, up to the highest ever.
const PEAK_DOUBLING: Duration = Duration::from_secs(60);
/// An operation has queued if it took this much longer than four flushes. A busy shard alone can
/// delay a completion by a millisecond or two.
pub(crate) const QUEUED_MIN: Duration = Duration::from_millis(3);
/// No flush takes longer. If every commit so far did, they have all queued.
const FLUSH_MAX: Duration = Duration::from_millis(5);
/// The device is saturated while operations queue for this share of the time.
const SATURATED_SHARE: f64 = 0.6;
/// With so many bytes for each sync, the syncs hardly count.
const LARGE_SYNC_BYTES: u64 = 256 << 10;
/// The sync time that is assumed before it is measured, in seconds. It is low, so that it will be.
const SYNC_SECONDS_MIN: f64 = 2e-6;
/// Nothing measures the sync time while it keeps all logs in the journal. So it fades.
const SYNC_HALF_LIFE: Duration = Duration::from_secs(20);
/// Idle time of the device makes syncs look slower than they are, and nothing makes them look
/// faster. So within this time of a measurement, a slower one counts with the weight below.
const SYNC_MEMORY: Duration = Duration::from_secs(2);
const SLOWER_SYNC_WEIGHT: f64 = 1.0 / 32.0;
/// The device is the limit from when journaling every append would take the first of these shares
/// of its bandwidth, until that would take less than the second.
const LIMIT_SHARES: [f64; 2] = [0.7, 0.5];
/// The same for a device that is saturated already.
const SATURATED_LIMIT_SHARES: [f64; 2] = [0.3, 0.0];

/// What a shard reports.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Activity {
    pub(crate) appended_bytes: u64,
    /// Those of them that bypassed the journal.
    pub(crate) bypassed_bytes: u64,
    pub(crate) written_bytes: u64,
    pub(crate) syncs: u64,
}

#[derive(Clone, Copy, Default)]
struct Window {
    length: Duration,
    /// The time in which some operation was queued.
    queued: Duration,
    activity: Activity,
}

/// What a saturated device did in a second.
#[derive(Clone, Copy)]
struct Rates {
    bytes: f64,
    syncs: f64,
}

#[derive(Default)]
pub(crate) struct Model {
    began: Instant,
    current: Window,
    /// The latest is last.
    recent: [Window; 3],
    /// The throughput of `recent` after each of the last windows, in bytes a second.
    throughputs: [f64; PEAK_WINDOWS],
    /// The highest of all throughputs, unless a long saturation has lowered it.
    peak: f64,
    highest_peak: f64,
    /// How many of the last windows in a row have shown the bandwidth.
    saturated_windows: usize,
    /// The kernel's count of written bytes when `current` began.
    counted_bytes: Option<u64>,
    /// The end of the last operation that had queued.
    queued_until: Instant,
    /// The shortest small commit so far.
    flush: Option<Duration>,
    /// In bytes a second.
    bandwidth: Option<f64>,
    /// The recent rates with many syncs, and when they were last seen.
    with_syncs: Option<(Rates, Instant)>,
    is_limit: bool,
}

impl Window {
    fn is_saturated(&self) -> bool {
        !self.length.is_zero() && self.queued >= self.length.mul_f64(SATURATED_SHARE)
    }

    fn has_many_syncs(&self) -> bool {
        self.activity.syncs * LARGE_SYNC_BYTES > self.activity.written_bytes
    }
}

fn per_second(windows: &[Window], count: fn(&Activity) -> u64) -> f64 {
    let length: Duration = windows.iter().map(|window| window.length).sum();
    windows.iter().map(|window| count(&window.activity)).sum::<u64>() as f64 / length.as_secs_f64()
}

fn rates(windows: &[Window]) -> Rates {
    let bytes = per_second(windows, |activity| activity.written_bytes);
    Rates { bytes, syncs: per_second(windows, |activity| activity.syncs) }
}

impl Rates {
    /// The time that the bytes have left for each sync, in seconds.
    fn sync_seconds(self, bandwidth: f64) -> f64 {
        (1.0 - self.bytes / bandwidth) / self.syncs
    }
}

/// What is left of a measurement of the sync time after `age`.
fn faded(age: Duration) -> f64 {
    0.5f64.powf(age.div_duration_f64(SYNC_HALF_LIFE))
}

impl Model {
    pub(crate) fn bandwidth(&self) -> Option<f64> {
        self.bandwidth
    }

    pub(crate) fn flush_time(&self) -> Option<Duration> {
        self.flush
    }

    /// Takes a bandwidth that was measured beforehand, unless one is known.
    pub(crate) fn assume_bandwidth(&mut self, bytes_per_second: u64) {
        self.peak = self.peak.max(*self.bandwidth.get_or_insert(bytes_per_second.max(1) as f64));
    }

    /// The device's time for the sync of one file, besides that for its bytes.
    pub(crate) fn sync_seconds(&self, now: Instant) -> f64 {
        let known = self.with_syncs.zip(self.bandwidth);
        let measured = known.map(|((rates, at), it)| faded(now - at) * rates.sync_seconds(it));
        measured.unwrap_or(0.0).max(SYNC_SECONDS_MIN)
    }

    /// From how many bytes on a sync of their file takes less time than writing them twice. `None`
    /// while the device has room to spare.
    pub(crate) fn break_even_bytes(&self) -> Option<u64> {
        let bandwidth = self.bandwidth.filter(|_| self.is_limit)?;
        Some(BLOCK_BYTES + (self.sync_seconds(self.began) * bandwidth) as u64)
    }

    /// Returns whether the appends keep the device saturated.
    pub(crate) fn is_saturated(&self) -> bool {
        self.is_limit && self.recent.iter().any(Window::is_saturated)
    }

    pub(crate) fn commit_ended(&mut self, took: Duration) {
        self.flush = Some(self.flush.map_or(took, |flush| flush.min(took)));
    }

    /// Notes a write or a sync that has ended `now`.
    pub(crate) fn operation_ended(&mut self, began: Instant, now: Instant) {
        if now - began >= 4 * self.flush.unwrap_or_default().min(FLUSH_MAX) + QUEUED_MIN {
            self.note_queued(began, now);
        }
    }

    /// Notes that appends have queued for their route from `began` until `now`.
    pub(crate) fn note_queued(&mut self, began: Instant, now: Instant) {
        self.current.queued += now - began.max(self.queued_until);
        self.queued_until = self.queued_until.max(now);
    }

    /// Adds what a shard has done since its last report. `counted_bytes` reads the kernel's count
    /// of the device's writes. The shards cannot tell when the page cache is written back.
    pub(crate) fn report(
        &mut self,
        activity: Activity,
        now: Instant,
        counted_bytes: impl FnOnce() -> Option<u64>,
    ) {
        let sum = &mut self.current.activity;
        sum.appended_bytes += activity.appended_bytes;
        sum.bypassed_bytes += activity.bypassed_bytes;
        sum.written_bytes += activity.written_bytes;
        sum.syncs += activity.syncs;
        self.current.length = now - self.began;
        if self.current.length < WINDOW {
            return;
        }
        let before = std::mem::replace(&mut self.counted_bytes, counted_bytes());
        // A counter that stands still may have been switched off.
        let counted = self.counted_bytes.zip(before).map(|(it, before)| it.saturating_sub(before));
        sum.written_bytes = counted.filter(|bytes| *bytes > 0).unwrap_or(sum.written_bytes);
        self.recent = [self.recent[1], self.recent[2], std::mem::take(&mut self.current)];
        self.began = now;
        self.learn(now);
    }

    fn merged_with_earlier(&self, new: Rates, now: Instant) -> Rates {
        let Some(((old, at), bandwidth)) = self.with_syncs.zip(self.bandwidth) else { return new };
        if now - at > SYNC_MEMORY || new.sync_seconds(bandwidth) < old.sync_seconds(bandwidth) {
            return new;
        }
        let mean = |old: f64, new: f64| old + SLOWER_SYNC_WEIGHT * (new - old);
        Rates { bytes: mean(old.bytes, new.bytes), syncs: mean(old.syncs, new.syncs) }
    }

    fn learn(&mut self, now: Instant) {
        let (all, latest) = (&self.recent[..], &self.recent[1..]);
        let shows_bandwidth = |window: &Window| {
            window.is_saturated() && (!window.has_many_syncs() || self.bandwidth.is_none())
        };
        let seen = rates(all);
        self.saturated_windows = match shows_bandwidth(&self.recent[2]) {
            true => self.saturated_windows + 1,
            false => 0,
        };
        if self.saturated_windows >= all.len() && seen.bytes > 0.0 {
            let share_of_syncs = (seen.syncs * self.sync_seconds(now)).min(0.5);
            self.bandwidth = Some(seen.bytes / (1.0 - share_of_syncs));
        } else if all.iter().all(|window| window.is_saturated() && window.has_many_syncs()) {
            // In the first of them, the device may still have been writing journaled bytes.
            self.with_syncs = Some((self.merged_with_earlier(rates(latest), now), now));
        }
        // What the device has done, it can do.
        self.throughputs.rotate_right(1);
        self.throughputs[0] = seen.bytes;
        self.highest_peak = self.highest_peak.max(self.peak);
        let doublings = self.recent[2].length.div_duration_f64(PEAK_DOUBLING).min(64.0);
        let earlier = match self.saturated_windows < PEAK_WINDOWS {
            true => self.highest_peak.min(self.peak * doublings.exp2()),
            false => 0.0,
        };
        self.peak = self.throughputs.into_iter().fold(earlier, f64::max);
        self.bandwidth = self.bandwidth.map(|bandwidth| bandwidth.max(SUSTAINED_SHARE * self.peak));
        // The other writes of the device count too, unless they exceed those of the appends.
        let twice = 2.0 * per_second(all, |activity| activity.appended_bytes);
        let journaled = seen.bytes + per_second(all, |activity| activity.bypassed_bytes);
        let journaled = journaled.clamp(twice, 2.0 * twice);
        let is_saturated = all.iter().all(Window::is_saturated);
        let shares = if is_saturated { SATURATED_LIMIT_SHARES } else { LIMIT_SHARES };
        let share = shares[usize::from(self.is_limit)];
        self.is_limit = self.bandwidth.is_some_and(|bandwidth| journaled >= share * bandwidth);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(10);
    const COMMIT_BYTES: f64 = 16_384.0;

    /// A device with its true costs, and the model of it.
    #[derive(Default)]
    struct Rig {
        bandwidth: f64,
        sync_seconds: f64,
        /// The share of the bandwidth that other writes take.
        others: f64,
        /// Journaled bytes stay in the page cache, and their second write is not seen.
        defers_writeback: bool,
        counted_bytes: u64,
        model: Model,
        now: Instant,
    }

    impl Rig {
        fn new(bandwidth: f64, sync_seconds: f64) -> Self {
            Self { bandwidth, sync_seconds, ..Self::default() }
        }

        /// Offers so many bytes a second. Returns the share of the time in which they were written
        /// once.
        fn run(&mut self, offered: f64, seconds: u32) -> f64 {
            let steps = (0..seconds * 100).filter(|_| {
                let once =
                    self.model.break_even_bytes().is_some_and(|it| it as f64 <= COMMIT_BYTES);
                let (written, sync_seconds) = match (once, self.defers_writeback) {
                    (true, _) => (COMMIT_BYTES + 4096.0, self.sync_seconds),
                    (false, true) => (COMMIT_BYTES, 0.0),
                    (false, false) => (2.0 * COMMIT_BYTES, 0.0),
                };
                let commit_seconds = written / self.bandwidth + sync_seconds;
                let rate = offered.min((1.0 - self.others) * COMMIT_BYTES / commit_seconds);
                let (began, bytes) = (self.now, (rate * STEP.as_secs_f64()) as u64);
                self.now = began + STEP;
                if rate < offered {
                    self.model.operation_ended(began, self.now);
                }
                let device_rate = rate * written / COMMIT_BYTES + self.others * self.bandwidth;
                self.counted_bytes += (device_rate * STEP.as_secs_f64()) as u64;
                let bypassed_bytes = if once { bytes } else { 0 };
                let activity = Activity {
                    appended_bytes: bytes,
                    bypassed_bytes,
                    written_bytes: 2 * bytes - bypassed_bytes,
                    syncs: bypassed_bytes / COMMIT_BYTES as u64,
                };
                self.model.report(activity, self.now, || Some(self.counted_bytes));
                once
            });
            steps.count() as f64 / f64::from(seconds * 100)
        }
    }

    #[test]
    fn a_device_that_lacks_bandwidth_gets_each_byte_once_until_the_load_falls() {
        let mut rig = Rig::new(400e6, 5e-6);
        assert_eq!(rig.run(100e6, 10), 0.0, "the journal keeps up");
        assert!(rig.run(1e9, 2) > 0.5);
        assert_eq!(rig.run(1e9, 100), 1.0);
        assert_eq!(rig.run(250e6, 100), 1.0, "the journal would not keep up");
        assert!(rig.run(50e6, 2) < 0.5);
        assert_eq!(rig.run(50e6, 10), 0.0);
    }

    #[test]
    fn neither_the_page_cache_nor_other_writes_delay_the_choice() {
        for (defers_writeback, others) in [(true, 0.0), (false, 0.4)] {
            let mut rig = Rig { defers_writeback, others, ..Rig::new(400e6, 5e-6) };
            rig.run(1e6, 1);
            rig.run(1e9, 2);
            assert_eq!(rig.run(1e9, 30), 1.0);
        }
    }

    #[test]
    fn background_work_alone_does_not_take_a_light_load_out_of_the_journal() {
        let mut rig = Rig { others: 0.9, ..Rig::new(400e6, 5e-6) };
        rig.model.assume_bandwidth(400_000_000);
        assert_eq!(rig.run(10e6, 10), 0.0);
    }

    #[test]
    fn a_device_that_lacks_operations_keeps_the_journal() {
        let share = Rig::new(400e6, 1e-3).run(1e9, 600);
        assert!(share < 0.02, "{share}");
    }

    #[test]
    fn a_device_that_loses_bandwidth_is_measured_again() {
        let mut rig = Rig::new(400e6, 5e-6);
        rig.run(1e9, 5);
        rig.bandwidth = 100e6;
        assert!(rig.run(1e9, 20) > 0.75, "the journal has the load only while it is measured");
        assert_eq!(rig.run(1e9, 20), 1.0);
    }

    #[test]
    fn a_bad_second_does_not_make_slow_syncs_look_cheap() {
        let mut rig = Rig::new(400e6, 100e-6);
        rig.run(190e6, 5);
        rig.bandwidth = 100e6;
        rig.run(190e6, 1);
        rig.bandwidth = 400e6;
        assert!(rig.run(190e6, 10) < 0.2);
    }

    #[test]
    fn the_journal_gets_its_load_back_after_a_slow_period() {
        let mut rig = Rig::new(400e6, 50e-6);
        rig.run(1e9, 3);
        (rig.bandwidth, rig.sync_seconds) = (80e6, 5e-6);
        rig.run(60e6, 30);
        assert_eq!(rig.run(60e6, 5), 1.0);
        rig.bandwidth = 400e6;
        rig.run(60e6, 150);
        assert_eq!(rig.run(60e6, 10), 0.0);
    }

    #[test]
    fn a_slow_second_long_after_a_burst_does_not_make_a_light_load_the_limit() {
        let mut rig = Rig::new(400e6, 5e-6);
        rig.run(100e6, 1);
        rig.run(5e6, 60);
        rig.bandwidth = 8e6;
        rig.run(5e6, 1);
        rig.bandwidth = 400e6;
        assert_eq!(rig.run(5e6, 10), 0.0);
    }

    #[test]
    fn one_pause_is_no_limit() {
        let mut rig = Rig::new(400e6, 5e-6);
        rig.run(50e6, 2);
        let began = rig.now;
        rig.now = began + Duration::from_secs(3);
        rig.model.operation_ended(began, rig.now);
        assert_eq!((rig.run(50e6, 5), rig.model.bandwidth()), (0.0, None));
    }

    #[test]
    fn a_bandwidth_that_was_measured_beforehand_counts_without_saturation() {
        let mut rig = Rig::new(400e6, 5e-6);
        rig.model.assume_bandwidth(400_000_000);
        assert_eq!(rig.run(100e6, 5), 0.0);
        assert!(rig.run(180e6, 5) > 0.8);
    }
}
