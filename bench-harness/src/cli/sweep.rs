//! `ringlane-bench sweep`: the highest rate at which a target keeps its latency below a bound.

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;

use super::failure::Failure;
use super::run::{PICTURE, Target, print_json};
use crate::agents::Outcome;
use crate::generator::Measured;
use crate::output;
use crate::page::{sweep_page, sweep_png};
use crate::result::RunResult;
use crate::search::Search;
use crate::terminal::{micros, thousands};
use crate::units::{Rate, Span};

/// Find the highest rate at which a target keeps its latency below a bound.
///
/// The rate starts at --rate and doubles until it does not hold, and then rates in between are
/// tried. A rate holds when the 99th percentile of the produce latency is below --p99, and the
/// target acknowledged and delivered the rate. A run that exceeded --p99 while the host disturbed
/// it is repeated once. The result is a directory: `index.html` with the latency by rate,
/// `sweep.json`, and the files of `run` for each rate that was tried.
#[derive(Args)]
#[command(after_help = "Example:
  ringlane-bench sweep --target 127.0.0.1:9092 --rate 1000 --p99 10ms --duration 15s --out sweep")]
pub(super) struct Sweep {
    /// The upper limit for the 99th percentile of the produce latency.
    #[arg(long, value_name = "TIME", default_value = "10ms")]
    p99: Span,
    /// The precision of the search, in percent of the rate.
    #[arg(long, value_name = "PERCENT", default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..=100))]
    precision: u8,
    #[command(flatten)]
    target: Target,
}

/// What came of a sweep.
#[derive(Serialize)]
struct Swept {
    target: String,
    durability: String,
    p99_bound_us: f64,
    /// Null when no rate held.
    highest_rate_per_s: Option<f64>,
    /// The lowest rate that failed did so because of the host, the drive or the generator.
    is_lower_bound: bool,
    /// In the order in which they were tried.
    steps: Vec<Step>,
}

#[derive(Serialize)]
struct Step {
    rate_per_s: f64,
    holds: bool,
    valid: bool,
    acknowledged_per_s: f64,
    p50_us: f64,
    p99_us: f64,
}

impl Sweep {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut setup = self.target.setup(Rate::PerSecond(1000.0))?;
        let out = setup.out.clone();
        let Rate::PerSecond(start) = setup.job.scenario.rate else {
            return Err(Failure::Usage(
                "a sweep needs a number as its starting --rate, not max".into(),
            ));
        };
        let bound_us = self.p99.0.as_secs_f64() * 1e6;
        let mut search = Search::new(start, f64::from(self.precision) / 100.0);
        let mut results: Vec<RunResult> = Vec::new();
        let (mut steps, mut is_lower_bound) = (Vec::new(), false);
        while let Some(rate) = search.next_rate() {
            setup.job.scenario.rate = Rate::PerSecond(rate);
            let (mut result, Outcome { mut measured, .. }) = setup.measure()?;
            if judge(&result, bound_us) == Found::Disturbed {
                (result, Outcome { measured, .. }) = setup.measure()?;
            }
            let step = self.step(rate, bound_us, &result);
            write_step(&out, rate, &result, &measured)?;
            if !step.holds {
                is_lower_bound = judge(&result, bound_us) != Found::Limit;
            }
            search.tried(step.holds);
            steps.push(step);
            results.push(result);
            if let Some(stopped) = measured.stopped {
                return Err(Failure::Failed(stopped));
            }
        }
        let first = &results[0];
        let swept = Swept {
            target: first.target.clone(),
            durability: first.durability.clone(),
            p99_bound_us: bound_us,
            highest_rate_per_s: search.highest(),
            is_lower_bound,
            steps,
        };
        let json = serde_json::to_vec_pretty(&swept).expect("plain values");
        let html = sweep_page(&results, bound_us, search.highest()).into_bytes();
        let files = vec![("sweep.json".into(), json), ("index.html".into(), html)];
        output::write(&out, files).map_err(Failure::Failed)?;
        if self.target.png {
            let png = sweep_png(&results).map_err(Failure::Failed)?;
            output::write(&out, vec![(PICTURE.into(), png)]).map_err(Failure::Failed)?;
        }
        if self.target.json {
            print_json(&swept);
        }
        match search.highest() {
            Some(_) if self.target.json => Ok(()),
            Some(rate) => {
                println!(
                    "{} keeps p99 below {} up to {} records/s",
                    swept.target,
                    self.p99,
                    thousands(rate)
                );
                if is_lower_bound {
                    println!(
                        "The target may sustain more: the next rate failed for a reason other than \
                         the target."
                    );
                }
                Ok(())
            }
            None => Err(Failure::Invalid(format!("no rate keeps p99 below {}", self.p99))),
        }
    }

    /// Judges a run, and tells of it.
    fn step(&self, rate: f64, bound_us: f64, result: &RunResult) -> Step {
        let latency = &result.produce_latency_us;
        let holds = judge(result, bound_us) == Found::Holds;
        let verdict = match (holds, result.judgement.invalid.first()) {
            (true, None) => "holds".to_owned(),
            (true, Some(reason)) => format!("holds, but the measurement is invalid: {reason}"),
            (false, Some(reason)) => format!("does not hold: {reason}"),
            (false, None) => "does not hold".to_owned(),
        };
        if !self.target.json {
            println!(
                "{:>12} records/s  p50 {}  p99 {}  {verdict}",
                thousands(rate),
                micros(latency.p50),
                micros(latency.p99),
            );
        }
        Step {
            rate_per_s: rate,
            holds,
            valid: result.valid,
            acknowledged_per_s: result.rates.acknowledged_per_s,
            p50_us: latency.p50,
            p99_us: latency.p99,
        }
    }
}

/// What a run says about its rate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Found {
    Holds,
    /// The target cannot do it.
    Limit,
    /// The latency is too high, but the host may have caused that.
    Disturbed,
    /// The generator or the drive cannot do it.
    OtherLimit,
}

/// A disturbance only adds latency, so a rate that keeps the bound despite one holds.
fn judge(result: &RunResult, bound_us: f64) -> Found {
    match result.shortfall() {
        Some(why) if why.cause.limits_the_run() => Found::OtherLimit,
        Some(_) => Found::Limit,
        None if result.produce_latency_us.p99 <= bound_us => Found::Holds,
        None if result.is_disturbed() => Found::Disturbed,
        None => Found::Limit,
    }
}

fn write_step(
    out: &std::path::Path,
    rate: f64,
    result: &RunResult,
    measured: &Measured,
) -> Result<(), Failure> {
    let directory: PathBuf = out.join(format!("rate-{rate}"));
    output::write(&directory, output::files(result, measured)).map_err(Failure::Failed)
}

#[test]
fn only_the_target_sets_the_limit() {
    use crate::validity::tests::{result_of, sound};

    // A sound run has a p99 of 1 ms.
    let found = |change: fn(&mut Measured)| {
        let mut measured = sound();
        change(&mut measured);
        [2_000.0, 500.0].map(|bound_us| judge(&result_of(&measured), bound_us))
    };
    assert_eq!(found(|run| run.total.end_to_end.reset()), [Found::Holds, Found::Limit]);
    assert_eq!(found(|run| run.snapshots[1].clock_offset_ms = 0), [Found::Holds, Found::Disturbed]);
    assert_eq!(found(|run| run.busiest_core = Some(1.0)), [Found::OtherLimit; 2]);
    assert_eq!(found(|run| run.faults.lost = 1), [Found::Limit; 2]);
}
