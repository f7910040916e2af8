//! Decides from the progress of a shard's I/O whether its disk hangs. It counts ticks, not time, so
//! a process that was paused does not blame its disk.

use std::time::Duration;

use ringlane_reactor::Instant;

use crate::shard::DiskState;

pub(super) const TICK: Duration = Duration::from_millis(250);
/// A disk has hung for long after this many timeouts.
const LONG_TIMEOUTS: u32 = 5;
/// For how many ticks a disk must respond promptly after its first hang.
const PROBATION_TICKS: u32 = 4;
/// Each relapse doubles that, up to this many times.
const DOUBLINGS_MAX: u32 = 5;
/// After this time, a hang is no relapse.
const FORGIVEN: Duration = Duration::from_secs(120);

/// The operations of one kind: how many are running, and how many have ended.
pub(super) type Observation = (u32, u64);

pub(super) struct Watchdog {
    timeout_ticks: u32,
    /// The last observation of each kind, and for how many ticks no operation of it has ended.
    lanes: [(Observation, u32); 2],
    state: DiskState,
    probation_ticks: u32,
    relapses: u32,
    recovered_at: Option<Instant>,
}

impl Watchdog {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            timeout_ticks: timeout.as_millis().div_ceil(TICK.as_millis()).max(1) as u32,
            lanes: Default::default(),
            state: DiskState::Healthy,
            probation_ticks: 0,
            relapses: 0,
            recovered_at: None,
        }
    }

    pub(super) fn state(&self) -> DiskState {
        self.state
    }

    pub(super) fn tick(&mut self, observations: [Observation; 2], now: Instant) -> DiskState {
        for ((last, stuck), (running, ended)) in self.lanes.iter_mut().zip(observations) {
            let is_stuck = last.0 > 0 && last.1 == ended;
            *stuck = if is_stuck { stuck.saturating_add(1) } else { 0 };
            *last = (running, ended);
        }
        let stuck = self.lanes[0].1.max(self.lanes[1].1);
        if stuck >= self.timeout_ticks {
            self.note_hang(stuck, now);
        } else if self.state != DiskState::Healthy {
            self.note_progress(stuck, now);
        }
        self.state
    }

    fn note_hang(&mut self, stuck: u32, now: Instant) {
        if self.state == DiskState::Healthy {
            let is_relapse = self.recovered_at.is_some_and(|at| now < at + FORGIVEN);
            self.relapses = if is_relapse { (self.relapses + 1).min(DOUBLINGS_MAX) } else { 0 };
        }
        let is_long = stuck / LONG_TIMEOUTS >= self.timeout_ticks;
        self.state = if is_long { DiskState::HungForLong } else { DiskState::Hung };
        self.probation_ticks = 0;
    }

    /// Recovery demands half of the timeout, so that a disk near the limit does not flap.
    fn note_progress(&mut self, stuck: u32, now: Instant) {
        self.state = DiskState::Recovering;
        if stuck == 0 {
            self.probation_ticks += 1;
        } else if 2 * stuck >= self.timeout_ticks {
            self.probation_ticks = 0;
        }
        if self.probation_ticks >= PROBATION_TICKS << self.relapses {
            (self.state, self.recovered_at) = (DiskState::Healthy, Some(now));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DiskState::{Healthy, Hung, HungForLong, Recovering};
    use super::*;

    struct Disk(Watchdog, u64, Instant);

    impl Disk {
        fn new() -> Self {
            Self(Watchdog::new(Duration::from_secs(2)), 0, Instant::default())
        }

        /// Runs `count` flushes of `ticks` each, and returns the state after each tick. Buffered
        /// writes go on meanwhile.
        fn flush(&mut self, count: u32, ticks: u32) -> Vec<DiskState> {
            let tick = |tick| {
                self.1 += u64::from(tick % ticks == 0);
                self.2 = self.2 + TICK;
                self.0.tick([(1, self.1), (1, self.2.as_nanos())], self.2)
            };
            (0..count * ticks).map(tick).collect()
        }
    }

    #[test]
    fn a_disk_hangs_after_the_timeout_and_returns_later_each_time() {
        let mut disk = Disk::new();
        for probation in [4, 8, 16] {
            let states = disk.flush(1, 41);
            assert_eq!([7, 8, 39, 40].map(|at| states[at]), [Healthy, Hung, Hung, HungForLong]);
            assert!(disk.flush(probation - 1, 1).iter().all(|state| *state == Recovering));
            assert_eq!(disk.flush(1, 1), [Healthy]);
        }
    }

    #[test]
    fn a_slow_disk_keeps_its_state() {
        let mut disk = Disk::new();
        assert!(disk.flush(50, 7).iter().all(|state| *state == Healthy));
        disk.flush(1, 9);
        assert!(disk.flush(50, 7).iter().all(|state| *state == Recovering));
    }
}
