//! Between which values a figure would have been without the measured disturbances. Pure.

use std::time::Duration;

use super::noise::Noise;
use super::ratios;
use crate::brokers::HostLoad;
use crate::generator::{Interval, Measured};
use crate::percentiles::{Latencies, QUANTILES, micros};
use crate::result::RunResult;

/// A timer is this late on a quiet VM, with either broker. That is no disturbance.
const TIMER_DELAY_MAX_US: f64 = 200.0;

/// A pause begins before the first record that it makes late, so its measured delay is too short.
const DELAY_MARGIN: f64 = 1.1;

/// A bound tries to leave out up to this share of the longest delays, in steps of a factor.
const TRIMMED_SHARE_MAX: f64 = 0.25;
const TRIM_FACTOR: f64 = 0.8;
const TRIM_STEPS: i32 = 36;

/// A broker's CPU share overstates its load, because a backlog is served in larger batches.
const LOAD_MAX: f64 = 0.8;

/// One trial, or all trials of a side together.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    pub(super) result: RunResult,
    pub(super) latencies: Interval,
    /// As [`delays`] returns them.
    pub(super) delays: Vec<(f64, f64)>,
    pub(super) noise: Noise,
    /// The untimed share of the worst single trial, and that trial's length. No record can have
    /// waited longer for those delays than their sum.
    pub(super) worst_untimed: (f64, Duration),
    /// How many CPUs the broker may use, if known.
    pub(super) broker_cpus: Option<usize>,
}

impl Trial {
    pub(super) fn new(
        result: &RunResult,
        measured: &Measured,
        host: &HostLoad,
        broker_cpus: Option<usize>,
    ) -> Self {
        let noise = Noise::of(result, measured, host);
        let worst_untimed = (noise.untimed_share(), measured.window);
        let (result, latencies) = (result.clone(), measured.total.clone());
        Self { result, delays: delays(&latencies), latencies, noise, worst_untimed, broker_cpus }
    }

    /// The lowest and the highest value. They are zero or infinite where nothing is known.
    /// `background` is the untimed share that is no disturbance.
    pub(super) fn bounds(&self, figure: &str, background: f64) -> Option<[f64; 2]> {
        let (value, unit) = ratios::value(&self.result, figure)?;
        let kept = 1.0 - self.noise.lost_share();
        Some(match (self.percentile(figure), unit) {
            (Some((latencies, quantile)), _) => [
                self.lowest_us(latencies, quantile, background),
                self.highest_us(latencies, quantile),
            ],
            (None, "records/s") => [value, value / kept],
            // A disturbance can also lower a cost: the records that waited for it share a batch.
            (None, _) => [value * kept, value / kept],
        })
    }

    /// How many samples lie beyond `figure`, if it is a percentile.
    pub(super) fn samples_beyond(&self, figure: &str) -> Option<u64> {
        let (latencies, quantile) =
            self.percentile(figure).filter(|(_, quantile)| *quantile < 1.0)?;
        Some((latencies.len() as f64 * (1.0 - quantile)).round() as u64)
    }

    fn percentile(&self, figure: &str) -> Option<(&Latencies, f64)> {
        let (kind, name) = figure.rsplit_once(' ')?;
        let latencies = match kind {
            "produce" => &self.latencies.produce,
            "end to end" => &self.latencies.end_to_end,
            "fetch" => &self.latencies.fetch,
            "commit" => &self.latencies.commit,
            _ => return None,
        };
        let known = QUANTILES.iter().find(|(known, _)| *known == name);
        Some((latencies, known.map_or(1.0, |(_, quantile)| *quantile)))
    }

    /// If all but some share of the records were delayed by at most some time, then at worst that
    /// share were the slowest records, and each of the others was delayed for the whole time. Every
    /// such share gives a bound, so the highest holds.
    fn lowest_us(&self, latencies: &Latencies, quantile: f64, background: f64) -> f64 {
        let untimed = (self.noise.untimed_share() - background).max(0.0);
        let (worst_share, length) = self.worst_untimed;
        let untimed_us = (worst_share - background).max(0.0) * length.as_secs_f64() * 1e6;
        let without = |share: f64| match self.with_backlog(share) {
            1.0 => 0.0,
            affected => micros(latencies.value_at_quantile(quantile * (1.0 - affected))),
        };
        let bound = |&(trimmed, delay_us): &(f64, f64)| {
            // The host pauses the broker's CPUs as it does the generator's.
            let share = 2.0 * trimmed;
            let by_rank = without(share + untimed);
            by_rank.max(without(share) - untimed_us) - DELAY_MARGIN * delay_us
        };
        // A slow record may also have met many slices of stolen time, each too short to be seen.
        self.delays.iter().map(bound).fold(0.0, f64::max) * (1.0 - self.noise.stolen_share())
    }

    /// At worst the disturbed records were the fastest: a CPU that another process keeps awake
    /// responds sooner, and a burst fills a batch before its linger ends.
    fn highest_us(&self, latencies: &Latencies, quantile: f64) -> f64 {
        let affected = self.noise.lost_share();
        micros(latencies.value_at_quantile(quantile + (1.0 - quantile) * affected))
    }

    /// The share of the records that a disturbance of this share of the time delays. Those that
    /// arrive while the broker catches up wait, too.
    fn with_backlog(&self, share: f64) -> f64 {
        let used = self.result.server.cpu_share(self.broker_cpus);
        let load = used.map_or(LOAD_MAX, |share| share.min(LOAD_MAX));
        (share / (1.0 - load)).min(1.0)
    }
}

/// Ascending shares of the longest delays, each with how many µs later than usual the generator or
/// its idle thread was at most without that share.
pub(super) fn delays(latencies: &Interval) -> Vec<(f64, f64)> {
    let sources = [&latencies.lag, &latencies.pauses];
    let usual = sources.map(|delays| micros(delays.value_at_quantile(0.5)).min(TIMER_DELAY_MAX_US));
    let without = |share: f64| {
        let delay = |at: usize| micros(sources[at].value_at_quantile(1.0 - share)) - usual[at];
        (share, delay(0).max(delay(1)))
    };
    let shares = (0..TRIM_STEPS).rev().map(|step| TRIMMED_SHARE_MAX * TRIM_FACTOR.powi(step));
    let mut delays = Vec::from_iter([0.0].into_iter().chain(shares).map(without));
    // A larger share with the same delay gives no better bound.
    delays.dedup_by_key(|(_, delay_us)| *delay_us);
    delays
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::Rng;

    use super::*;
    use crate::validity::tests::{result_of, sound};

    const PERIOD_US: u64 = 1_000;

    /// Something that stands still for `length_us` of every `every_us`.
    #[derive(Clone, Copy, Debug)]
    struct Stops {
        length_us: u64,
        every_us: u64,
    }

    const NEVER: Stops = Stops { length_us: 0, every_us: 1 };

    impl Stops {
        fn resumes_at(self, at_us: u64) -> u64 {
            at_us + self.length_us.saturating_sub(at_us % self.every_us)
        }
    }

    /// A queue with one server, whose generator pauses and whose CPU another process takes.
    fn trial(seed: u64, service_us: u64, pauses: Stops, bursts: Stops) -> Trial {
        let (mut measured, mut rng, mut free_at) = (sound(), Rng::new(seed), 0);
        measured.total = Interval::empty();
        for due in (0..15_000).map(|number| number * PERIOD_US) {
            let sent = pauses.resumes_at(due);
            free_at = bursts.resumes_at(sent.max(free_at)) + 1 + rng.below(2 * service_us);
            let latency_us = pauses.resumes_at(free_at) - due;
            measured.total.produce.record(latency_us * 1_000).expect("in range");
            measured.total.lag.record((sent - due) * 1_000).expect("in range");
        }
        let window_us = 15_000 * PERIOD_US;
        let taken_us = bursts.length_us * window_us.div_ceil(bursts.every_us);
        let other_cores = Some(taken_us as f64 / window_us as f64);
        let mut result = result_of(&measured);
        result.server.cpu_cores = Some(service_us as f64 / PERIOD_US as f64);
        Trial::new(&result, &measured, &HostLoad { other_cores, ..HostLoad::default() }, Some(1))
    }

    #[test]
    fn the_bounds_of_a_disturbed_queue_hold_the_percentiles_of_a_quiet_one() {
        for seed in 0..40 {
            let mut rng = Rng::new(seed);
            let mut stops = || Stops {
                length_us: rng.below(2) * rng.below(50_000),
                every_us: 200_000 + rng.below(2_000_000),
            };
            let (pauses, bursts, service_us) = (stops(), stops(), 50 + rng.below(600));
            let quiet = trial(seed, service_us, NEVER, NEVER);
            let disturbed = trial(seed, service_us, pauses, bursts);
            for figure in ["produce p50", "produce p90", "produce p99", "produce p99.9"] {
                let (truth, _) = ratios::value(&quiet.result, figure).expect("a figure");
                assert_eq!(quiet.bounds(figure, 0.0), Some([truth; 2]));
                let [low, high] = disturbed.bounds(figure, 0.0).expect("a figure");
                // The verdict's margin covers the sampling error.
                assert!(low <= truth * 1.02 && truth <= high, "{seed} {figure}: {low} {truth}");
            }
        }
    }

    #[test]
    fn a_generator_that_is_late_for_few_records_moves_the_tail_and_hardly_the_median() {
        let late = trial(1, 100, Stops { length_us: 20_000, every_us: 1_500_000 }, NEVER);
        let spread =
            |figure| late.bounds(figure, 0.0).map(|[low, high]| high / low).expect("a figure");
        assert!(spread("produce p99") > 10.0 && spread("produce p50") < 1.1);
    }
}
