//! Decides whether a device has room for the journal, which writes each byte twice.
//!
//! - Appends *leave* the journal when commits have a standing queue. For a while after that, they
//!   also leave as soon as their rate exceeds the ceiling.
//! - They *return* only after a second in which their rate was below the ceiling.
//! - The *ceiling* is what the device has shown: the highest rate that the journal has carried, or
//!   the rate that, doubled, takes half of the most that the device has written.
//! - A queue below the ceiling is a slow period, and lowers the ceiling only for a [`Hold`].
//! - A device that lacks IOPS gains nothing without the journal. The first second, a [`Trial`],
//!   shows that, and appends then keep the journal for a [`Hold`].

use std::time::Duration;

use super::estimate::Estimate;
use crate::clock::Instant;

/// Rates are taken over this time. A rate of writes must last for two, so that no burst counts.
const PERIOD: Duration = Duration::from_secs(1);
/// No rate is taken over less.
const PERIOD_MIN: Duration = Duration::from_millis(200);
/// The journal has carried a rate after so many periods. Second copies are deferred for a few.
const CALM_PERIODS: u32 = 5;
/// The share of the device's bandwidth that the doubled appends may take. Padding, the file
/// system's log and the bursts of checkpoints need the rest.
const USABLE_SHARE: f64 = 0.5;
/// Rates that differ by less than this factor count as the same load.
const TOLERANCE: f64 = 1.2;
/// Appends may run ahead of the ceiling for this long.
const EXCESS_MAX: Duration = Duration::from_millis(50);
/// And always by this much, since a few batches may arrive together.
const EXCESS_BYTES_MIN: f64 = 131_072.0;
/// How long a queue at a new load counts as the device's limit. It may have been a slow period.
const LIMIT_MEMORY: Duration = Duration::from_secs(600);
/// If writes still queue at the end of a trial, they must be this many times the journal's before
/// it. A device that lacks bandwidth reaches 2, or 1 if the second copies were still deferred.
const NEW_LOAD_GAIN_MIN: f64 = 0.8;
const KNOWN_LOAD_GAIN_MIN: f64 = 1.5;
const HOLDS_SECONDS: [u64; 4] = [2, 8, 32, 256];
/// A hold that is needed again this soon after its end is followed by the next longer one.
const REPEATS_WITHIN: Duration = Duration::from_secs(30);

/// What a shard has done since its last report.
#[derive(Clone, Copy, Default)]
pub(crate) struct Report {
    pub(crate) appended_bytes: u64,
    /// Completed writes. The page cache's writeback is not among them.
    pub(crate) written_bytes: u64,
    /// The part of them that went to the journal.
    pub(crate) committed_bytes: u64,
    /// At least one write or sync has waited for others.
    pub(crate) has_queued: bool,
    pub(crate) has_standing_queue: bool,
}

/// One for each device. Rates are in bytes a second.
#[derive(Default)]
pub(crate) struct Headroom {
    route: Route,
    journaled_max: f64,
    /// When [`Report::has_queued`] was last set.
    queued_at: Instant,
    limit_known_until: Instant,
    /// While `slow_period` lasts, the ceiling is at most `slow_ceiling`.
    slow_period: Hold,
    slow_ceiling: f64,
    lacks_iops: Hold,
    /// The bytes by which appends are ahead of the ceiling, at `reported_at`.
    excess_bytes: f64,
    reported_at: Instant,
    period_began: Instant,
    period: Report,
    last_written: f64,
    /// Of the last two periods, since one may have ended in a pause.
    last_committed: [f64; 2],
    /// The latest periods in which the journal had no standing queue, and their lowest rate.
    calm: (u32, f64),
}

#[derive(Clone, Copy, PartialEq, Default)]
enum Route {
    #[default]
    Journal,
    Trial(Trial),
    Once,
}

/// The first period of writing once.
#[derive(Clone, Copy, PartialEq)]
struct Trial {
    /// A standing queue has caused it.
    follows_queue: bool,
    committed_before: f64,
}

/// A time that grows when its cause repeats.
#[derive(Clone, Copy, Default)]
struct Hold {
    end: Option<Instant>,
    index: usize,
}

impl Hold {
    fn begin(&mut self, now: Instant) {
        let repeats = self.end.is_some_and(|end| now < end + REPEATS_WITHIN);
        self.index = if repeats { (self.index + 1).min(HOLDS_SECONDS.len() - 1) } else { 0 };
        self.end = Some(now + Duration::from_secs(HOLDS_SECONDS[self.index]));
    }

    fn lasts(&self, now: Instant) -> bool {
        self.end.is_some_and(|end| now < end)
    }
}

impl Headroom {
    pub(crate) fn prefers_writing_once(&self) -> bool {
        self.route != Route::Journal
    }

    /// Returns whether appends need all of the device now.
    pub(crate) fn is_saturated(&self, now: Instant) -> bool {
        self.prefers_writing_once() || self.lacks_iops.lasts(now)
    }

    pub(crate) fn report(&mut self, drive: &mut Estimate, now: Instant, report: Report) {
        // The clocks of the shards are coarse, so they differ.
        let now = now.max(self.reported_at);
        self.period.appended_bytes += report.appended_bytes;
        self.period.written_bytes += report.written_bytes;
        self.period.committed_bytes += report.committed_bytes;
        self.period.has_standing_queue |= report.has_standing_queue;
        if report.has_standing_queue {
            drive.queue_stood();
        }
        if report.has_queued {
            self.queued_at = now;
        }
        if now >= self.period_began + PERIOD {
            self.end_period(drive, now);
        }
        let is_exceeded = self.exceeds_ceiling(drive, now, report.appended_bytes);
        if self.route != Route::Journal || self.lacks_iops.lasts(now) {
            return;
        }
        let is_limit_known =
            drive.is_measured() || now < self.limit_known_until || self.slow_period.lasts(now);
        if report.has_standing_queue || is_limit_known && is_exceeded {
            let [last, earlier] = std::mem::take(&mut self.last_committed);
            let committed_before =
                self.rate(now, self.period.committed_bytes).max(last).max(earlier);
            let follows_queue = report.has_standing_queue;
            self.route = Route::Trial(Trial { follows_queue, committed_before });
            (self.period_began, self.period) = (now, Report::default());
        }
    }

    fn shown(&self, drive: &Estimate) -> f64 {
        self.journaled_max.max(USABLE_SHARE * drive.bandwidth() / 2.0)
    }

    fn ceiling(&self, drive: &Estimate, now: Instant) -> f64 {
        if self.slow_period.lasts(now) {
            self.shown(drive).min(self.slow_ceiling)
        } else {
            self.shown(drive)
        }
    }

    /// A leaky bucket, which notices a rise sooner than the rate of a period would.
    fn exceeds_ceiling(&mut self, drive: &Estimate, now: Instant, appended_bytes: u64) -> bool {
        let rate = TOLERANCE * self.ceiling(drive, now);
        let elapsed = now - std::mem::replace(&mut self.reported_at, now);
        let excess = (self.excess_bytes - rate * elapsed.as_secs_f64()).max(0.0);
        let excess = excess + appended_bytes as f64;
        let most = (rate * EXCESS_MAX.as_secs_f64()).max(EXCESS_BYTES_MIN);
        self.excess_bytes = if self.route == Route::Journal { excess.min(most) } else { 0.0 };
        excess > most
    }

    fn end_period(&mut self, drive: &mut Estimate, now: Instant) {
        let (appended, written) = self.rates(now);
        self.last_committed = [self.rate(now, self.period.committed_bytes), self.last_committed[0]];
        drive.raise(written.min(self.last_written));
        // Large appends bypass the journal anyway, so they show nothing about it.
        self.count_calm_period(appended.min(self.last_committed[0]));
        let is_out = match self.route {
            Route::Journal => false,
            Route::Trial(trial) => self.end_trial(drive, now, trial),
            Route::Once => true,
        };
        let stays_out = is_out && appended > self.ceiling(drive, now);
        self.route = if stays_out { Route::Once } else { Route::Journal };
        (self.period_began, self.period, self.last_written) = (now, Report::default(), written);
    }

    fn count_calm_period(&mut self, journaled: f64) {
        let (count, lowest) = std::mem::take(&mut self.calm);
        let lowest = if count == 0 { journaled } else { lowest.min(journaled) };
        if self.route != Route::Journal || self.period.has_standing_queue {
            return;
        }
        match count + 1 {
            CALM_PERIODS => self.journaled_max = self.journaled_max.max(lowest),
            count => self.calm = (count, lowest),
        }
    }

    /// Finds out why the queue stood. Returns whether writing once helps.
    fn end_trial(&mut self, drive: &Estimate, now: Instant, trial: Trial) -> bool {
        let (appended, written) = self.rates(now);
        // Otherwise the load has fallen, which also explains fewer writes.
        let is_queued = now < self.queued_at + PERIOD / 2;
        let is_new_load = appended > TOLERANCE * self.shown(drive);
        let gain_min = if is_new_load { NEW_LOAD_GAIN_MIN } else { KNOWN_LOAD_GAIN_MIN };
        if is_queued && written < gain_min * trial.committed_before {
            self.lacks_iops.begin(now);
            self.limit_known_until = now;
            return false;
        }
        if trial.follows_queue && is_new_load {
            self.limit_known_until = now + LIMIT_MEMORY;
        } else if trial.follows_queue {
            self.slow_ceiling = appended.min(self.shown(drive)) / TOLERANCE;
            self.slow_period.begin(now);
        }
        true
    }

    /// Returns the rates of appends and of writes in the current period so far.
    fn rates(&self, now: Instant) -> (f64, f64) {
        (self.rate(now, self.period.appended_bytes), self.rate(now, self.period.written_bytes))
    }

    fn rate(&self, now: Instant, bytes: u64) -> f64 {
        bytes as f64 / (now - self.period_began).max(PERIOD_MIN).as_secs_f64()
    }
}

#[cfg(test)]
mod tests;
