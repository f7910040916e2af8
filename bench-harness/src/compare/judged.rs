//! A level with a verdict on each of its ratios, and those verdicts in words.

use std::ops::Deref;

use serde::Serialize;

use super::obstacles::{self, Circumstances};
use super::usage::Usage;
use super::verdict::{VARYING, Verdict, decide, interval};
use super::{Level, Ratio, WarmUp, ratios};
use crate::result::RunResult;

const NO_CONCLUSION: &str = "no conclusion";

/// A level as `compare.json` holds it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Judged {
    #[serde(flatten)]
    level: Level,
    /// How often each side was measured.
    pub(crate) rounds: usize,
    /// One for each ratio.
    verdicts: Vec<Finding>,
    /// The brokers' warm-ups for this load.
    pub(crate) warm_ups: Vec<WarmUp>,
    /// One for each side.
    pub(super) usage: Vec<Usage>,
}

/// The verdict on one figure.
#[derive(Clone, Debug, Serialize)]
struct Finding {
    figure: String,
    /// Of the second broker's figure over the first's, at 95 %. Null with a single round.
    interval: Option<[f64; 2]>,
    /// `ahead`, `no difference` or `no conclusion`.
    verdict: &'static str,
    /// The broker that is ahead.
    ahead: Option<String>,
    /// Why there is no conclusion.
    reasons: Vec<String>,
}

impl Deref for Judged {
    type Target = Level;

    fn deref(&self) -> &Level {
        &self.level
    }
}

/// Of a level whose rounds are not known.
impl From<Level> for Judged {
    fn from(level: Level) -> Self {
        let sides = level.sides.clone();
        let rounds: Vec<_> = sides.iter().map(|side| vec![side]).collect();
        Self::new(level, &rounds, Circumstances::default())
    }
}

impl Judged {
    /// `rounds` has the results that each side of `level` is pooled from.
    pub(super) fn new(
        level: Level,
        rounds: &[Vec<&RunResult>],
        circumstances: Circumstances,
    ) -> Self {
        let common = obstacles::of_load(&level.sides, rounds, &circumstances);
        let judge = |ratio: &Ratio| {
            let by_round = ratios::by_round(rounds, &ratio.figure);
            let own = obstacles::of_figure(ratio.unit, &level.sides, &circumstances);
            let (verdict, ahead, reasons) =
                match decide(ratio.ratio, &by_round, [common.clone(), own].concat()) {
                    Verdict::NoConclusion(reasons) => (NO_CONCLUSION, None, reasons),
                    Verdict::NoDifference => ("no difference", None, Vec::new()),
                    found => {
                        let is_second = (found == Verdict::Higher) == (ratio.unit == "records/s");
                        let winner = level.sides[usize::from(is_second)].target.clone();
                        ("ahead", Some(winner), Vec::new())
                    }
                };
            let (figure, interval) = (ratio.figure.clone(), interval(ratio.ratio, &by_round));
            Finding { figure, interval, verdict, ahead, reasons }
        };
        let verdicts = level.ratios.iter().map(judge).collect();
        let usage = level.sides.iter().map(|side| Usage::of(side, None, &[])).collect();
        let rounds = rounds.iter().map(Vec::len).min().unwrap_or(0);
        Self { level, rounds, verdicts, warm_ups: circumstances.warm_ups, usage }
    }

    pub(super) fn is_closed_loop(&self) -> bool {
        self.asked_per_s().is_none()
    }

    fn find(&self, figure: &str) -> Option<(&Ratio, &Finding)> {
        self.ratios.iter().zip(&self.verdicts).find(|(ratio, _)| ratio.figure == figure)
    }

    /// The ratio of `figure` with its interval.
    pub(crate) fn ratio_text(&self, figure: &str) -> String {
        let Some((ratio, finding)) = self.find(figure) else { return "–".into() };
        format!("{} ({})", digits(ratio.ratio), range(finding.interval))
    }

    /// The verdict on `figure` in a word or two, for a table that has the ratio beside it.
    pub(crate) fn word(&self, figure: &str) -> &str {
        let Some((_, finding)) = self.find(figure) else { return "–" };
        finding.ahead.as_deref().map_or(finding.verdict, short_name)
    }

    /// The verdict on `figure` with its factor and interval.
    pub(crate) fn verdict(&self, figure: &str) -> Option<String> {
        let (ratio, finding) = self.find(figure)?;
        Some(match (&finding.ahead, finding.verdict) {
            (Some(winner), _) => {
                let invert = |[low, high]: [f64; 2]| [1.0 / high, 1.0 / low];
                let (factor, bounds) = match ratio.ratio > 1.0 {
                    true => (ratio.ratio, finding.interval),
                    false => (1.0 / ratio.ratio, finding.interval.map(invert)),
                };
                format!("{}, {}× ({})", short_name(winner), digits(factor), range(bounds))
            }
            (None, NO_CONCLUSION) => NO_CONCLUSION.to_owned(),
            (None, verdict) => format!("{verdict} ({})", range(finding.interval)),
        })
    }

    /// The first reason that prevents a verdict on `figure`, however narrow its interval is.
    pub(super) fn obstacle(&self, figure: &str) -> Option<&String> {
        self.find(figure)?.1.reasons.iter().find(|reason| *reason != VARYING)
    }

    /// By which factor the first broker is better in `figure`, with the interval and the verdict.
    pub(super) fn lead(&self, figure: &str) -> Option<String> {
        let (ratio, finding) = self.find(figure)?;
        if self.obstacle(figure).is_some() {
            return Some(NO_CONCLUSION.to_owned());
        }
        let (factor, bounds) = match ratio.unit == "records/s" {
            true => {
                (1.0 / ratio.ratio, finding.interval.map(|[low, high]| [1.0 / high, 1.0 / low]))
            }
            false => (ratio.ratio, finding.interval),
        };
        let word = match &finding.ahead {
            Some(winner) if *winner == self.sides[0].target => "ahead",
            Some(_) => "behind",
            None => finding.verdict,
        };
        Some(format!("{}× ({}) {word}", digits(factor), range(bounds)))
    }

    /// The verdicts on `figures` with their reasons. Figures with the same one share a sentence.
    /// Without ratios, it names the invalid results.
    pub(crate) fn statements(&self, figures: &[&str]) -> Vec<String> {
        let mut groups: Vec<(Vec<&str>, String)> = Vec::new();
        for &figure in figures {
            let Some((_, finding)) = self.find(figure) else { continue };
            let verdict = self.verdict(figure).unwrap_or_default();
            let text = match (&finding.ahead, finding.reasons.as_slice()) {
                (Some(_), _) => format!("ahead is {verdict}"),
                (None, []) => verdict,
                (None, reasons) => format!("{verdict}, because {}", reasons.join("; ")),
            };
            match groups.iter_mut().find(|(_, known)| *known == text) {
                Some((figures, _)) => figures.push(figure),
                None => groups.push((vec![figure], text)),
            }
        }
        if groups.is_empty() {
            return self.sides.iter().filter_map(RunResult::invalid_note).collect();
        }
        groups.iter().map(|(figures, text)| format!("{}: {text}", figures.join(", "))).collect()
    }

    /// The figures that matter most for its kind of load.
    pub(crate) fn main_figures(&self) -> &'static [&'static str] {
        match self.asked_per_s() {
            Some(_) => &["produce p50", "produce p99"],
            None => &["acknowledged rate"],
        }
    }
}

/// A broker's name without its version.
pub(super) fn short_name(target: &str) -> &str {
    target.split(' ').next().unwrap_or_default()
}

pub(super) fn digits(ratio: f64) -> String {
    if ratio < 10.0 { format!("{ratio:.2}") } else { format!("{ratio:.1}") }
}

pub(super) fn range(interval: Option<[f64; 2]>) -> String {
    let text = |[low, high]: [f64; 2]| format!("{}–{}", digits(low), digits(high));
    interval.map_or_else(|| "no interval".into(), text)
}
