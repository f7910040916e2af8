//! Decides whether a device has room for the journal, which writes each byte twice.
//!
//! A standing queue does not say that it has none: a closed loop has a queue whatever limits it.
//! So the queue only starts a comparison, of one period in the journal and one of writing once.
//! Writing once lasts only while it acknowledges more than the journal has, its *floor*.

use std::time::Duration;

use super::estimate::Estimate;
use crate::clock::Instant;

/// Rates are taken over this time.
const PERIOD: Duration = Duration::from_secs(1);
/// The share of its writes that the journal route acknowledges: half, less padding and metadata.
const JOURNAL_SHARE: f64 = 0.45;
/// Appends of up to this share of the bandwidth leave room for the bursts of checkpoints.
const CEILING_SHARE: f64 = 1.0 / 3.0;
/// Writing once acknowledges so many times the journal's rate only if bandwidth was the limit.
const LIMIT_GAIN: f64 = 1.4;
/// Rates that differ by less than this factor count as the same.
const TOLERANCE: f64 = 1.2;
/// Appends may run ahead of the ceiling, or of the journal, for this long.
const EXCESS_MAX: Duration = Duration::from_millis(50);
/// And always by this much, since a few batches may arrive together.
const EXCESS_BYTES_MIN: f64 = 131_072.0;
/// How long the bandwidth counts as the device's limit, after a comparison last showed that.
const LIMIT_MEMORY: Duration = Duration::from_secs(600);
const HOLDS_SECONDS: [u64; 4] = [2, 8, 32, 256];
/// A hold that is needed again this soon after its end is followed by the next longer one.
const REPEATS_WITHIN: Duration = Duration::from_secs(30);

/// What a shard has done since its last report.
#[derive(Clone, Copy, Default)]
pub(crate) struct Report {
    pub(crate) appended_bytes: u64,
    /// The part of them that does not go to the journal.
    pub(crate) unjournaled_bytes: u64,
    /// Completed writes, and the batches of durable logs that the page cache has taken.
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
    /// The last comparison's winner is not challenged while its hold lasts.
    journal_hold: Hold,
    once_hold: Hold,
    limit_known_until: Instant,
    /// The bytes by which appends are ahead of the ceiling, at `reported_at`.
    excess_bytes: f64,
    reported_at: Instant,
    period_began: Instant,
    /// Its flags are those of its second half, which an earlier pause or load does not reach.
    period: Report,
    last_written: f64,
}

#[derive(Clone, Copy, PartialEq, Default)]
enum Route {
    #[default]
    Journal,
    /// The journal's period of a comparison.
    Baseline,
    /// The first period of writing once. Both have [`Rates::baseline`], or `None` if appends left
    /// because the limit was known.
    Trial(Option<f64>),
    Once(Option<f64>),
}

/// The bytes a second of one period.
#[derive(Clone, Copy)]
struct Rates {
    appended: f64,
    unjournaled: f64,
    written: f64,
    committed: f64,
}

impl Rates {
    /// Returns the appends that do not wait for the journal any more.
    fn carried(self) -> f64 {
        self.committed + self.unjournaled
    }

    /// Returns the writes that the journal route causes, also if their second copies are still
    /// deferred. If it falls behind, its own writes say little, and the load sets the mark.
    fn baseline(self) -> f64 {
        self.written.max(2.0 * self.carried()).max(LIMIT_GAIN * self.appended)
    }

    /// Returns what writing once acknowledges. In an open loop, appends can outrun the writes.
    fn acknowledged(self) -> f64 {
        self.appended.min(self.written)
    }
}

/// A time that grows when its cause repeats.
#[derive(Clone, Copy, Default)]
struct Hold {
    end: Option<Instant>,
    index: usize,
}

impl Hold {
    fn begin(&mut self, now: Instant, index_min: usize) {
        let repeats = self.end.is_some_and(|end| now < end + REPEATS_WITHIN);
        let index = if repeats { self.index + 1 } else { 0 };
        self.index = index.clamp(index_min, HOLDS_SECONDS.len() - 1);
        self.end = Some(now + Duration::from_secs(HOLDS_SECONDS[self.index]));
    }

    fn lasts(&self, now: Instant) -> bool {
        self.end.is_some_and(|end| now < end)
    }
}

/// Returns the rate that writing once must acknowledge. After a baseline that was slower than the
/// device has been, only a clear gain counts, because the slow period may just have ended.
fn floor(drive: &Estimate, baseline: Option<f64>) -> f64 {
    match baseline {
        Some(written) => JOURNAL_SHARE * drive.bandwidth().clamp(written, TOLERANCE * written),
        None => CEILING_SHARE * drive.bandwidth(),
    }
}

fn excess_bytes_max(rate: f64) -> f64 {
    (rate * EXCESS_MAX.as_secs_f64()).max(EXCESS_BYTES_MIN)
}

/// Returns whether the journal had used the device's whole bandwidth when appends left it.
fn was_at_limit(drive: &Estimate, baseline: Option<f64>) -> bool {
    baseline.is_none_or(|written| TOLERANCE * written >= drive.bandwidth())
}

impl Headroom {
    pub(crate) fn prefers_writing_once(&self) -> bool {
        matches!(self.route, Route::Trial(_) | Route::Once(_))
    }

    /// Returns whether appends need all of the device now.
    pub(crate) fn is_saturated(&self, now: Instant) -> bool {
        self.prefers_writing_once() || self.journal_hold.lasts(now)
    }

    pub(crate) fn report(&mut self, drive: &mut Estimate, now: Instant, report: Report) {
        // The clocks of the shards are coarse, so they differ.
        let now = now.max(self.reported_at);
        self.period.appended_bytes += report.appended_bytes;
        self.period.unjournaled_bytes += report.unjournaled_bytes;
        self.period.written_bytes += report.written_bytes;
        self.period.committed_bytes += report.committed_bytes;
        if now >= self.reported_at + PERIOD / 2 {
            // The load has paused, so the period's rates say nothing about its queue.
            (self.period.has_queued, self.period.has_standing_queue) = (false, false);
        }
        if now >= self.period_began + PERIOD / 2 {
            self.period.has_queued |= report.has_queued;
            self.period.has_standing_queue |= report.has_standing_queue;
        }
        if report.has_standing_queue {
            drive.queue_stood();
        }
        if now >= self.period_began + PERIOD || self.falls_behind(drive, now) {
            self.end_period(drive, now);
        }
        let is_exceeded = self.exceeds_ceiling(drive, now, report.appended_bytes);
        let is_held = self.journal_hold.lasts(now);
        // A known limit that the journal's hold contradicts was forgotten when the hold began.
        let is_limit = now < self.limit_known_until || drive.is_measured() && !is_held;
        if is_exceeded && is_limit && !self.prefers_writing_once() {
            self.begin_period(now, Route::Trial(None));
        } else if report.has_standing_queue && self.route == Route::Journal && !is_held {
            self.begin_period(now, Route::Baseline);
        }
    }

    /// Returns whether a baseline should end early. In an open loop that the device cannot carry,
    /// the backlog grows for as long as it lasts. That of a closed loop is bounded.
    fn falls_behind(&self, drive: &Estimate, now: Instant) -> bool {
        if self.route != Route::Baseline || now < self.period_began + EXCESS_MAX {
            return false;
        }
        let rates = self.rates(now);
        let backlog = (rates.appended - rates.carried()) * (now - self.period_began).as_secs_f64();
        backlog > excess_bytes_max(rates.appended) && was_at_limit(drive, Some(rates.baseline()))
    }

    /// A leaky bucket, which notices a rise sooner than the rate of appends would.
    fn exceeds_ceiling(&mut self, drive: &Estimate, now: Instant, appended_bytes: u64) -> bool {
        let elapsed = now - std::mem::replace(&mut self.reported_at, now);
        let rate = TOLERANCE * floor(drive, None);
        let excess = (self.excess_bytes - rate * elapsed.as_secs_f64()).max(0.0);
        let (excess, most) = (excess + appended_bytes as f64, excess_bytes_max(rate));
        self.excess_bytes = if self.prefers_writing_once() { 0.0 } else { excess.min(most) };
        excess > most
    }

    fn rates(&self, now: Instant) -> Rates {
        let rate = |bytes| bytes as f64 / (now - self.period_began).as_secs_f64();
        Rates {
            appended: rate(self.period.appended_bytes),
            unjournaled: rate(self.period.unjournaled_bytes),
            written: rate(self.period.written_bytes),
            committed: rate(self.period.committed_bytes),
        }
    }

    fn begin_period(&mut self, now: Instant, route: Route) {
        (self.route, self.period_began, self.period) = (route, now, Report::default());
    }

    fn end_period(&mut self, drive: &mut Estimate, now: Instant) {
        let rates = self.rates(now);
        // A rate must last for two periods, so that no burst of a volume with a rate limit counts.
        drive.raise(rates.written.min(std::mem::replace(&mut self.last_written, rates.written)));
        let is_cut_short = now < self.period_began + PERIOD;
        let route = match self.route {
            Route::Baseline if self.period.has_standing_queue || is_cut_short => {
                Route::Trial(Some(rates.baseline()))
            }
            Route::Journal | Route::Baseline => Route::Journal,
            Route::Trial(baseline) => {
                drive.raise(rates.acknowledged());
                self.end_trial(drive, now, baseline, rates)
            }
            Route::Once(baseline) => self.review(drive, now, baseline, rates.acknowledged()),
        };
        self.begin_period(now, route);
    }

    fn end_trial(
        &mut self,
        drive: &Estimate,
        now: Instant,
        baseline: Option<f64>,
        rates: Rates,
    ) -> Route {
        let floor = floor(drive, baseline);
        if rates.acknowledged() >= floor {
            // A slow period may end at any time. The device's limit does not.
            self.once_hold.begin(now, if was_at_limit(drive, baseline) { 2 } else { 0 });
        } else if rates.written - rates.committed >= TOLERANCE * floor {
            // The second copies that the journal had deferred have taken the device's time.
            return Route::Trial(baseline);
        } else if self.period.has_queued {
            // Without a queue the load has fallen, which says nothing about the routes.
            self.journal_hold.begin(now, 0);
            if was_at_limit(drive, baseline) {
                self.limit_known_until = now;
            }
        }
        self.review(drive, now, baseline, rates.acknowledged())
    }

    /// Returns the route after a period of writing once.
    fn review(
        &mut self,
        drive: &Estimate,
        now: Instant,
        baseline: Option<f64>,
        acknowledged: f64,
    ) -> Route {
        let floor = floor(drive, baseline);
        if acknowledged < floor {
            return Route::Journal;
        }
        if !was_at_limit(drive, baseline) {
            self.limit_known_until = now;
        } else if baseline.is_some() && acknowledged >= LIMIT_GAIN * floor {
            self.limit_known_until = now + LIMIT_MEMORY;
        }
        // Otherwise the journal may do better by now, and is compared again after the hold.
        let is_limit_known = drive.is_measured() || now < self.limit_known_until;
        let is_settled =
            was_at_limit(drive, baseline) && (is_limit_known || !self.period.has_queued);
        if is_settled || self.once_hold.lasts(now) { Route::Once(baseline) } else { Route::Journal }
    }
}

#[cfg(test)]
mod tests;
