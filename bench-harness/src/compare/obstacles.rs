//! What prevents a verdict, however clear the figures are. Pure.

use super::warm::{WarmUp, fell_over_the_rounds};
use crate::result::RunResult;
use crate::validity::{PROXY_COSTS, READERS_BEHIND};

/// Above this share of its CPUs, a broker's latencies are those of a queue.
const SATURATED_SHARE: f64 = 0.8;

/// What a verdict depends on, besides the results.
#[derive(Clone, Debug, Default)]
pub(super) struct Circumstances {
    /// The brokers' warm-ups for this load.
    pub(super) warm_ups: Vec<WarmUp>,
    /// The brokers that are seen to be no JVM. A fall of their costs is the host's doing.
    pub(super) native: Vec<String>,
    /// The CPUs that each broker may use, if known.
    pub(super) broker_cpus: Option<usize>,
    /// The comparison has set the size of Kafka's heap.
    pub(super) has_fixed_heap: bool,
}

/// The obstacles to any verdict on `sides`, which are pooled from `rounds`.
pub(super) fn of_load(
    sides: &[RunResult],
    rounds: &[Vec<&RunResult>],
    circumstances: &Circumstances,
) -> Vec<String> {
    let cold = circumstances.warm_ups.iter().filter(|warm_up| !warm_up.has_settled);
    let mut found: Vec<_> = cold.map(|cold| format!("{} was not warm", cold.target)).collect();
    let fastest = sides.iter().map(|side| side.rates.acknowledged_per_s).fold(0.0, f64::max);
    for (side, rounds) in sides.iter().zip(rounds) {
        let name = &side.target;
        let warns = |part: &str| side.warnings.iter().any(|warning| warning.contains(part));
        let costs = rounds.iter().filter_map(|round| round.server.cpu_us_per_record);
        let costs: Vec<f64> = costs.collect();
        if costs.len() >= 4 && !circumstances.native.contains(name) && fell_over_the_rounds(&costs)
        {
            found.push(format!("{name} was still warming up in the rounds"));
        }
        if !side.valid {
            found.push(format!("{name} had an invalid trial{}", side.mark()));
        }
        if warns(READERS_BEHIND) {
            found.push(format!("the readers of {name} fell behind"));
        }
        // If the generator held back only the faster broker, that one is ahead all the more.
        if warns("generator was saturated") && side.rates.acknowledged_per_s < fastest {
            found.push(format!("the load generator limited {name}"));
        }
    }
    found
}

/// The further obstacles to a verdict on a figure in `unit`.
pub(super) fn of_figure(
    unit: &str,
    sides: &[RunResult],
    circumstances: &Circumstances,
) -> Vec<String> {
    let saturated = |side: &RunResult| {
        let share = side.server.cpu_cores? / circumstances.broker_cpus? as f64;
        let percent = share * 100.0;
        (share > SATURATED_SHARE)
            .then(|| format!("{} used {percent:.0} % of its CPUs", side.target))
    };
    let is_closed_loop = sides.iter().any(|side| side.rates.asked_per_s.is_none());
    let mut warnings = sides.iter().flat_map(|side| &side.warnings);
    let has_proxy = warnings.any(|warning| warning.contains(PROXY_COSTS));
    match unit {
        "us" if is_closed_loop => vec!["the latencies of a closed loop are a queue's".into()],
        "us" => sides.iter().filter_map(saturated).collect(),
        _ if has_proxy && unit != "records/s" => vec![PROXY_COSTS.into()],
        "MiB" if circumstances.has_fixed_heap => vec!["the comparison sets Kafka's heap".into()],
        _ => Vec::new(),
    }
}
