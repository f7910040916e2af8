//! Fits a load to the host: a rate that is a share of the slower broker's maximum and saturates
//! neither broker, and trials that are long enough for p99.9.

use std::time::Duration;

use super::ladder::rounded;
use super::obstacles::SATURATED_SHARE;
use super::turns::{Purpose, Runner, Series, Step};
use super::worst_case::{BEYOND_IN_A_TRIAL_MIN, BEYOND_IN_ALL_MIN};
use super::{Shape, WarmUp, closed_loop, forecast};
use crate::scenario::Scenario;
use crate::terminal::thousands;
use crate::units::{Rate, Span};

const PROBE_WARM_UP: Span = Span(Duration::from_secs(1));
const PROBE: Span = Span(Duration::from_secs(4));
const PROBES_MAX: usize = 5;

/// Of its maximum, the rate that warms a broker up. It has small batches, and many requests.
const WARM_UP_SHARE: f64 = 0.1;

/// Of its CPUs, what the busier broker may use in a probe, and what a lowered rate aims at. The
/// rest up to saturation is for the spread of the trials.
const PROBED_CPU_SHARE_MAX: f64 = SATURATED_SHARE - 0.1;
const AIMED_CPU_SHARE: f64 = SATURATED_SHARE - 0.2;

/// The records of which one lies beyond p99.9.
const RECORDS_PER_SAMPLE: f64 = 1_000.0;

/// A trial is this much longer than its samples need: at a fixed rate, and in a closed loop, whose
/// rate varies.
const FIXED_MARGIN: f64 = 1.02;
const CLOSED_MARGIN: f64 = 1.4;

/// Keeps `--production` within its time on a slow host, which then has no p99.9.
const TRIAL_MAX: Duration = Duration::from_secs(45);

/// How a load gets its fixed rate.
#[derive(Clone, Copy, Debug)]
pub(super) struct Share {
    /// The share of the maximum that is tried first.
    pub(super) first: f64,
    /// That of the slower broker with this load, if it was measured already.
    pub(super) maximum_per_s: Option<f64>,
}

/// Warms the brokers up, and sets the duration of `step`. With `share` it also sets the rate, and
/// returns a sentence about that.
pub(super) fn fit(
    runner: &Runner,
    (step, share): (&mut Step, Option<Share>),
    series: &[Series<'_>],
    first_warm_ups: &[WarmUp],
) -> Result<Option<String>, String> {
    let (plan, turns) = (runner.plan, step.rounds * series.len());
    let probe = |step: &Step, rate| probe(runner, step, rate, series);
    let mut maximum = share.and_then(|share| share.maximum_per_s);
    if share.is_some() {
        maximum = Some(maximum.map_or_else(|| probe(step, Rate::Max).map(|it| it.rate_per_s), Ok)?);
    }
    let warming = maximum.map_or(Rate::Max, |it| Rate::PerSecond(rounded(it * WARM_UP_SHARE)));
    step.scenario.rate = warming;
    for &series in series {
        runner.warm_up(step, series, first_warm_ups)?;
    }
    let (rate_per_s, sentence) = match share.zip(maximum) {
        None => (probe(step, Rate::Max)?.rate_per_s / CLOSED_MARGIN, None),
        Some((share, maximum)) => {
            let mut rate = rounded(maximum * share.first);
            for _ in 0..PROBES_MAX {
                let busiest = probe(step, Rate::PerSecond(rate))?.cpu_share;
                let Some(lower) = busiest.and_then(|share| lowered(rate, share)) else { break };
                rate = lower;
                let again = probe_length(&step.scenario, Rate::PerSecond(rate));
                plan.progress.plan(again * series.len() as u32);
            }
            step.scenario.rate = Rate::PerSecond(rate);
            (rate / FIXED_MARGIN, Some(sentence(&step.scenario, rate, maximum)))
        }
    };
    step.is_warm = true;
    // That shape is one of many, and shows only p99.
    if plan.sizes_trials && step.purpose != Purpose::Shape(Shape::Production) {
        plan.progress.skip(step.length(turns));
        step.scenario.duration = trial_length(rate_per_s, step.rounds, plan.scenario.duration);
        plan.progress.plan(step.length(turns));
    }
    Ok(sentence)
}

/// What one short trial of each broker showed.
pub(super) struct Probed {
    /// Of the slower one.
    pub(super) rate_per_s: f64,
    /// Of the busier one, if that can be seen.
    cpu_share: Option<f64>,
}

fn probing(load: &Scenario, rate: Rate) -> Scenario {
    Scenario { rate, ..closed_loop(load, PROBE_WARM_UP, PROBE) }
}

/// The estimated time of one broker's probe.
pub(super) fn probe_length(load: &Scenario, rate: Rate) -> Duration {
    forecast::trial(&probing(load, rate))
}

pub(super) fn probe(
    runner: &Runner,
    step: &Step,
    rate: Rate,
    all: &[Series<'_>],
) -> Result<Probed, String> {
    let step = Step { scenario: probing(&step.scenario, rate), ..step.clone() };
    let mut probed = Probed { rate_per_s: f64::INFINITY, cpu_share: None };
    for &series in all {
        let ((result, measured), host) = runner.run(&step, series, 0, 0)?;
        if let Some(why) = measured.stopped {
            return Err(format!("{}: {why}", series.broker.name));
        }
        let cpus = runner.plan.broker_cpus().or(host.cpus);
        let share = result.server.cpu_share(cpus);
        probed.rate_per_s = probed.rate_per_s.min(result.rates.acknowledged_per_s);
        probed.cpu_share = probed.cpu_share.into_iter().chain(share).reduce(f64::max);
    }
    Ok(probed)
}

/// The next rate to try, if a broker used too much of its CPUs at `rate`.
///
/// A busy broker gets larger batches, so its CPU time falls more slowly than the rate.
fn lowered(rate: f64, cpu_share: f64) -> Option<f64> {
    let lower = rounded(rate * (AIMED_CPU_SHARE / cpu_share).powi(2));
    (cpu_share > PROBED_CPU_SHARE_MAX && lower < rate).then_some(lower)
}

/// Whole seconds that give p99.9 its samples, and at least `least`.
fn trial_length(rate_per_s: f64, rounds: usize, least: Span) -> Span {
    let beyond = BEYOND_IN_A_TRIAL_MIN.max(BEYOND_IN_ALL_MIN.div_ceil(rounds as u64));
    let seconds = (beyond as f64 * RECORDS_PER_SAMPLE / rate_per_s).ceil() as u64;
    Span(Duration::from_secs(seconds).min(TRIAL_MAX).max(least.0))
}

fn sentence(scenario: &Scenario, rate: f64, maximum: f64) -> String {
    let (shortest, longest) = scenario.record_size.range();
    let megabytes = rate * shortest.midpoint(longest) as f64 / 1e6;
    format!(
        "{} records/s are {megabytes:.2} MB/s, and {:.1} % of the slower broker's maximum with \
         that load",
        thousands(rate),
        100.0 * rate / maximum
    )
}

#[test]
fn a_rate_falls_until_both_brokers_have_room() {
    let next = |share| lowered(1_000.0, share);
    assert_eq!([0.3, 0.69, 0.75, 1.0].map(next), [None, None, Some(640.0), Some(360.0)]);
    assert_eq!(lowered(rounded(0.0), 1.0), None);
}

#[test]
fn a_trial_has_the_samples_for_p99_9_unless_that_takes_too_long() {
    let least = Span(Duration::from_secs(10));
    let seconds = |(rate, rounds)| trial_length(rate, rounds, least).0.as_secs();
    assert_eq!([(5_000.0, 6), (400.0, 6), (400.0, 4), (20.0, 6)].map(seconds), [10, 25, 33, 45]);
}
