//! The figures of two brokers set against each other, round by round.

use serde::Serialize;

use super::Level;
use crate::result::RunResult;
use crate::terminal::{micros, thousands};

/// A figure of both brokers, and the second's over the first's.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Ratio {
    /// What was measured.
    pub figure: String,
    /// In what.
    pub unit: &'static str,
    /// Of the first broker, over all rounds: a percentile is that of all records.
    pub first: f64,
    /// Of the second.
    pub second: f64,
    /// Second over first.
    pub ratio: f64,
    /// The smallest of the rounds' ratios.
    pub low: f64,
    /// The largest.
    pub high: f64,
}

/// How a figure is taken from a result.
type Pick = Box<dyn Fn(&RunResult) -> Option<f64>>;

/// Each figure that is compared: its name, unit, and where it is.
fn figures() -> Vec<(String, &'static str, Pick)> {
    let mut figures: Vec<(String, &'static str, Pick)> = Vec::new();
    for at in 0..6 {
        let produce = move |result: &RunResult| Some(result.produce_latency_us.named()[at].1);
        let name = crate::percentiles::Percentiles::default().named()[at].0;
        figures.push((format!("produce {name}"), "us", Box::new(produce)));
    }
    for at in 0..6 {
        let end_to_end = move |result: &RunResult| Some(result.end_to_end_latency_us.named()[at].1);
        let name = crate::percentiles::Percentiles::default().named()[at].0;
        figures.push((format!("end to end {name}"), "us", Box::new(end_to_end)));
    }
    let mut add = |name: &str, unit, pick: fn(&RunResult) -> Option<f64>| {
        figures.push((name.to_owned(), unit, Box::new(pick)));
    };
    add("fetch p50", "us", |result| Some(result.fetch_latency_us.p50));
    add("fetch p99", "us", |result| Some(result.fetch_latency_us.p99));
    add("commit p50", "us", |result| Some(result.transactions?.commit_latency_us.p50));
    add("commit p99", "us", |result| Some(result.transactions?.commit_latency_us.p99));
    add("acknowledged rate", "records/s", |result| Some(result.rates.acknowledged_per_s));
    add("broker CPU", "us/record", |result| result.server.cpu_us_per_record);
    add("broker memory", "MiB", |result| result.server.rss_mib);
    add("disk writes", "bytes/record", |result| result.server.disk_bytes_per_record);
    add("voluntary switches", "1/record", |result| result.server.voluntary_switches_per_record);
    figures
}

pub(super) fn names() -> impl Iterator<Item = String> {
    figures().into_iter().map(|(name, ..)| name)
}

/// The ratios of two `sides`, which are pooled from `rounds`. Empty unless there are two.
pub(super) fn ratios(sides: &[RunResult], rounds: &[Vec<&RunResult>]) -> Vec<Ratio> {
    let [first, second] = sides else { return Vec::new() };
    let ratio = |(figure, unit, pick): (String, &'static str, Pick)| {
        let (first, second) = (pick(first).filter(|first| *first > 0.0)?, pick(second)?);
        let by_round = by_round(rounds, &figure);
        let low = by_round.iter().copied().reduce(f64::min)?;
        let high = by_round.iter().copied().reduce(f64::max)?;
        Some(Ratio { figure, unit, first, second, ratio: second / first, low, high })
    };
    figures().into_iter().filter_map(ratio).collect()
}

/// The second broker's `figure` over the first's, in each round that has both.
pub(super) fn by_round(rounds: &[Vec<&RunResult>], figure: &str) -> Vec<f64> {
    let found = figures().into_iter().find(|(name, ..)| name == figure);
    let ([first, second], Some((_, _, pick))) = (rounds, found) else { return Vec::new() };
    let pairs = first.iter().zip(second).filter_map(|(one, other)| pick(one).zip(pick(other)));
    pairs.filter(|(one, _)| *one > 0.0).map(|(one, other)| other / one).collect()
}

/// A value with its unit.
fn show(value: f64, unit: &str) -> String {
    match unit {
        "us" => micros(value),
        "us/record" => format!("{value:.1} µs/record"),
        "MiB" => format!("{value:.0} MiB"),
        "1/record" => format!("{value:.2} /record"),
        unit => format!("{} {unit}", thousands(value)),
    }
}

/// One figure of a result, and its unit.
pub(super) fn value(side: &RunResult, figure: &str) -> Option<(f64, &'static str)> {
    let (_, unit, pick) = figures().into_iter().find(|(name, ..)| name == figure)?;
    Some((pick(side)?, unit))
}

/// The same as text.
pub(super) fn shown(side: &RunResult, figure: &str) -> Option<String> {
    value(side, figure).map(|(value, unit)| show(value, unit))
}

impl Level {
    /// Any two results, side by side.
    pub(crate) fn of_two(sides: [RunResult; 2]) -> Self {
        let rate = sides[0].rates.asked_per_s.map_or_else(|| "max".into(), |it| it.to_string());
        Self {
            durability: sides[0].durability.clone(),
            rate,
            is_limit: false,
            repeated: Vec::new(),
            ratios: ratios(&sides, &[vec![&sides[0]], vec![&sides[1]]]),
            sides: sides.into(),
        }
    }

    /// The figures of a broker that is alone, over all rounds; empty where there are two, which have ratios.
    pub(crate) fn figures_alone(&self) -> Vec<(String, String)> {
        let [side] = self.sides.as_slice() else { return Vec::new() };
        let shown = |(figure, unit, pick): (String, &'static str, Pick)| {
            pick(side).map(|value| (figure, show(value, unit)))
        };
        figures().into_iter().filter_map(shown).collect()
    }
}

impl Ratio {
    /// A value of this figure with its unit.
    pub fn show(&self, value: f64) -> String {
        show(value, self.unit)
    }

    /// The ratio with its spread.
    pub fn spread(&self) -> String {
        let digits =
            |ratio: f64| if ratio < 10.0 { format!("{ratio:.2}") } else { format!("{ratio:.1}") };
        format!("{} ({}-{})", digits(self.ratio), digits(self.low), digits(self.high))
    }
}

/// A run in a line of progress.
pub(crate) fn in_a_line(result: &RunResult) -> String {
    let (produce, read) = (&result.produce_latency_us, &result.end_to_end_latency_us);
    let cpu = result.server.cpu_us_per_record;
    format!(
        "produce p50 {} p99 {} max {}  end to end p99 {}  CPU {}{}",
        micros(produce.p50),
        micros(produce.p99),
        micros(produce.max),
        micros(read.p99),
        cpu.map_or_else(|| "-".to_owned(), |cpu| format!("{cpu:.0} µs/record")),
        if result.valid { "" } else { "  INVALID" },
    )
}

#[test]
fn a_stall_in_one_round_is_in_the_percentiles() {
    use crate::validity::tests::{result_of, sound};

    let mut stalled = sound();
    stalled.total.produce.record_n(2_000_000_000, 5_000).expect("in range");
    let runs = [[sound(), stalled, sound()], [sound(), sound(), sound()]];
    let runs = runs.map(|side| side.map(|measured| (result_of(&measured), measured)));
    let rounds = runs.each_ref().map(|side| side.iter().map(|run| &run.0).collect());
    let sides = runs.each_ref().map(|side| super::pool(side));
    let p99 = ratios(&sides, &rounds).into_iter().find(|ratio| ratio.figure == "produce p99");
    let p99 = p99.expect("a ratio");
    assert!(p99.first >= 2e6 && p99.ratio == p99.second / p99.first, "{p99:?}");
}
