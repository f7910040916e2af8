//! What prevents a verdict, however clear the figures are. Pure.

use super::warm::{WarmUp, fell_over_the_rounds};
use super::worst_case::Trials;
use crate::result::RunResult;
use crate::validity::Cause;

/// Above this share of its CPUs, a broker's latencies are those of a queue.
pub(super) const SATURATED_SHARE: f64 = 0.8;

/// What a verdict depends on, besides the results.
#[derive(Clone, Debug, Default)]
pub(super) struct Circumstances {
    /// The brokers' warm-ups for this load.
    pub(super) warm_ups: Vec<WarmUp>,
    /// For each side, whether its warm-up would leave a JVM cold even in its best round.
    pub(super) is_cold: [bool; 2],
    /// The brokers that are known to be no JVM. A fall of their costs is the host's doing.
    pub(super) native: Vec<String>,
    /// The CPUs that each broker may use, if known.
    pub(super) broker_cpus: Option<usize>,
    /// The comparison has set the size of Kafka's heap.
    pub(super) has_fixed_heap: bool,
    /// For each side. Empty for results that were read from files.
    pub(super) trials: Vec<Trials>,
    /// Disturbances are weighed against the lead. Otherwise every obstacle prevents every verdict.
    pub(super) weighs_noise: bool,
}

impl Circumstances {
    /// Native code that was given no warm-up has shown no sign of needing one.
    fn needs_none(&self, warm_up: &WarmUp) -> bool {
        warm_up.records == 0 && self.native.contains(&warm_up.target)
    }

    /// The brokers that may have been faster after a longer warm-up.
    pub(super) fn unsettled(&self) -> Vec<String> {
        let is_warm = |it: &WarmUp| it.has_settled || self.weighs_noise && self.needs_none(it);
        self.warm_ups.iter().filter(|it| !is_warm(it)).map(|it| it.target.clone()).collect()
    }
}

/// A reason against a verdict.
#[derive(Clone, Debug)]
pub(super) struct Obstacle {
    pub(super) reason: String,
    /// What it means without `--strict`.
    pub(super) effect: Effect,
}

/// The numbers are those of sides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    Void,
    /// That side may be better by any factor, so only its own lead stands.
    Handicap(usize),
    /// That side is credited with its best round.
    WarmingUp(usize),
    /// The figure's bounds cover it.
    Bounded,
}

/// The obstacles to a verdict on `figure` of `sides`, which are pooled from `rounds`.
pub(super) fn find(
    (figure, unit): (&str, &str),
    sides: &[RunResult],
    rounds: &[Vec<&RunResult>],
    circumstances: &Circumstances,
) -> Vec<Obstacle> {
    let mut found = Vec::new();
    for (at, (side, rounds)) in sides.iter().zip(rounds).enumerate() {
        found.extend(of_warm_up(at, side, rounds, circumstances));
    }
    let fastest = sides.iter().map(|side| side.rates.acknowledged_per_s).fold(0.0, f64::max);
    for (at, side) in sides.iter().enumerate() {
        let name = &side.target;
        let warns = |cause| side.judgement.warning(cause).is_some();
        let mut add = |effect, reason| found.push(Obstacle { reason, effect });
        if !side.valid {
            let effect = side.shortfall().map_or(Effect::Bounded, |_| Effect::Void);
            add(effect, format!("{name} had an invalid trial{}", side.mark()));
        }
        if circumstances.trials.get(at).is_some_and(|trials| trials.lacks_samples(figure)) {
            add(Effect::Void, format!("the trials of {name} had too few samples"));
        }
        if warns(Cause::ReadersBehind) {
            add(Effect::Void, format!("the readers of {name} fell behind"));
        }
        // If the generator held back only the faster broker, that one is ahead all the more. But
        // their rates are then not known to be equal.
        let is_affected = side.rates.acknowledged_per_s < fastest
            || circumstances.weighs_noise && unit == "records/s";
        if warns(Cause::GeneratorSaturated) && is_affected {
            add(Effect::Handicap(at), format!("the load generator limited {name}"));
        }
    }
    found.extend(of_unit(unit, sides, circumstances));
    found
}

fn of_warm_up(
    at: usize,
    side: &RunResult,
    rounds: &[&RunResult],
    circumstances: &Circumstances,
) -> Vec<Obstacle> {
    let (name, mut found) = (&side.target, Vec::new());
    let may_be_jvm = !circumstances.native.contains(name);
    let mut warm_ups = circumstances.warm_ups.iter();
    if let Some(warm_up) = warm_ups.find(|it| it.target == *name && !it.has_settled) {
        let effect = match may_be_jvm {
            true if circumstances.is_cold[at] => Effect::Handicap(at),
            false if circumstances.needs_none(warm_up) => Effect::Bounded,
            _ => Effect::WarmingUp(at),
        };
        found.push(Obstacle { reason: format!("{name} was not warm"), effect });
    }
    let costs = Vec::from_iter(rounds.iter().filter_map(|round| round.server.cpu_us_per_record));
    if costs.len() >= 4 && may_be_jvm && fell_over_the_rounds(&costs) {
        let reason = format!("{name} was still warming up in the rounds");
        found.push(Obstacle { reason, effect: Effect::WarmingUp(at) });
    }
    found
}

/// The further obstacles to a verdict on a figure in `unit`.
fn of_unit(unit: &str, sides: &[RunResult], circumstances: &Circumstances) -> Vec<Obstacle> {
    let saturated = |(at, side): (usize, &RunResult)| {
        let share = side.server.cpu_share(circumstances.broker_cpus)?;
        let (target, percent) = (&side.target, share * 100.0);
        let reason = match side.server.busiest_thread == Some(share) {
            true => format!("the busiest thread of {target} used {percent:.0} % of a CPU"),
            false => format!("{target} used {percent:.0} % of its CPUs"),
        };
        (share > SATURATED_SHARE).then_some(Obstacle { reason, effect: Effect::Handicap(at) })
    };
    let void = |reason: &str| vec![Obstacle { reason: reason.into(), effect: Effect::Void }];
    let is_closed_loop = sides.iter().any(|side| side.rates.asked_per_s.is_none());
    let has_queue = sides.iter().any(RunResult::measures_queueing);
    let has_proxy = sides.iter().any(|side| side.judgement.warning(Cause::ProxyCosts).is_some());
    match unit {
        "us" if has_queue => void("latencies at the maximum rate mostly measure queueing"),
        // With one record at a time, even a busy broker has no queue.
        "us" if is_closed_loop => Vec::new(),
        "us" => sides.iter().enumerate().filter_map(saturated).collect(),
        _ if has_proxy && unit != "records/s" => {
            void("the CPU, memory and disk figures may be those of a proxy")
        }
        "MiB" if circumstances.has_fixed_heap => {
            void("Kafka's heap size is fixed by the comparison")
        }
        _ => Vec::new(),
    }
}
