//! Counts the disturbances of a load against each broker in turn. Pure.

use super::bounds::{Trial, delays};
use super::noise::Noise;
use super::verdict::interval;
use super::{Run, pool};
use crate::brokers::HostLoad;

/// A quiet host's daemons take this much, and the kernel counts their time in ticks of 10 ms. Taken
/// for one long delay, it would excuse every tail of either broker.
const BACKGROUND_SHARE_MAX: f64 = 0.005;

/// A percentile is shown only with so many samples beyond it in each trial, and in all together.
/// Fewer are one pause of a broker or its host.
pub(super) const BEYOND_IN_A_TRIAL_MIN: u64 = 10;
pub(super) const BEYOND_IN_ALL_MIN: u64 = 50;

/// The trials of one broker under one load.
#[derive(Clone, Debug)]
pub(super) struct Trials {
    rounds: Vec<Trial>,
    pooled: Trial,
}

impl Trials {
    /// `hosts` has an entry for each of `runs`.
    pub(super) fn new(runs: &[Run], hosts: &[HostLoad], broker_cpus: Option<usize>) -> Self {
        let trial = |((result, measured), host): (&Run, &HostLoad)| {
            Trial::new(result, measured, host, broker_cpus)
        };
        let rounds: Vec<Trial> = runs.iter().zip(hosts).map(trial).collect();
        let noise = Noise::mean(&Vec::from_iter(rounds.iter().map(|round| round.noise)));
        let (result, latencies) = (pool::pool(runs), pool::measured(runs).total);
        let untimed = rounds.iter().map(|round| round.worst_untimed);
        let worst_untimed = untimed.max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or_default();
        let delays = delays(&latencies);
        Self {
            rounds,
            pooled: Trial { result, latencies, delays, noise, worst_untimed, broker_cpus },
        }
    }

    /// Whether `figure` is a percentile with too few samples beyond it.
    pub(super) fn lacks_samples(&self, figure: &str) -> bool {
        let lacks =
            |trial: &Trial, least| trial.samples_beyond(figure).is_some_and(|it| it < least);
        lacks(&self.pooled, BEYOND_IN_ALL_MIN)
            || self.rounds.iter().any(|trial| lacks(trial, BEYOND_IN_A_TRIAL_MIN))
    }

    pub(super) fn noise(&self) -> Vec<Noise> {
        self.rounds.iter().map(|trial| trial.noise).collect()
    }

    /// The untimed share that each of these trials had, and that thus excuses no other broker.
    fn background(&self) -> f64 {
        let shares = self.rounds.iter().map(|round| round.noise.untimed_share());
        shares.fold(BACKGROUND_SHARE_MAX, f64::min)
    }

    /// The bounds of all records, and then those of each round. A broker that is still warming up
    /// may be as good in each as in its best.
    fn bounds(
        &self,
        (figure, is_rate): (&str, bool),
        is_warming: bool,
        other: &Self,
    ) -> Option<Vec<[f64; 2]>> {
        let trials = [&self.pooled].into_iter().chain(&self.rounds);
        let all: Vec<[f64; 2]> =
            trials.map(|trial| trial.bounds(figure, other.background())).collect::<Option<_>>()?;
        let lowest = all.iter().map(|[low, _]| *low).fold(f64::INFINITY, f64::min);
        let highest = all.iter().map(|[_, high]| *high).fold(0.0, f64::max);
        let credited = |[low, high]: [f64; 2]| match (is_warming, is_rate) {
            (false, _) => [low, high],
            (true, true) => [low, highest],
            (true, false) => [lowest, high],
        };
        Some(all.into_iter().map(credited).collect())
    }
}

/// The lowest and the highest ratios of the second broker's `figure` to the first's: of all
/// records, and then of each round. Each side comes with whether it was still warming up.
fn extreme_ratios(
    sides: [(&Trials, bool); 2],
    figure: &str,
    is_rate: bool,
) -> Option<[Vec<f64>; 2]> {
    let bounds = |at: usize| {
        let ((side, is_warming), (other, _)) = (sides[at], sides[1 - at]);
        side.bounds((figure, is_rate), is_warming, other)
    };
    let (first, second) = (bounds(0)?, bounds(1)?);
    let pairs = || first.iter().zip(&second);
    Some([0, 1].map(|end| pairs().map(|(first, second)| second[end] / first[1 - end]).collect()))
}

/// The interval of that ratio, with each end at its worst case.
pub(super) fn worst_case(sides: [(&Trials, bool); 2], figure: &str, is_rate: bool) -> [f64; 2] {
    let extremes = extreme_ratios(sides, figure, is_rate);
    let end = |end: usize| {
        let (pooled, rounds) = extremes.as_ref()?[end].split_first()?;
        Some(interval(*pooled, rounds)?[end])
    };
    [end(0).unwrap_or(0.0), end(1).unwrap_or(f64::INFINITY)]
}
