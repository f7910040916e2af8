//! The verdict on one figure, from its rounds, its obstacles and the host's noise. Pure.

use serde::Serialize;

use super::noise::Noise;
use super::obstacles::{self, Circumstances, Effect};
use super::ratios::{self, Ratio};
use super::verdict::{VARYING, Verdict, decide, geometric_mean, interval, survives};
use super::worst_case::worst_case;
use crate::result::RunResult;

const NO_DIFFERENCE: &str = "no difference";
pub(super) const NO_CONCLUSION: &str = "no conclusion";
pub(super) const TOO_CLOSE: &str = "too close to tell";

/// As `compare.json` holds it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Finding {
    figure: String,
    /// Of the second broker's figure over the first's, at 95 %. Null with a single round.
    pub(super) interval: Option<[f64; 2]>,
    /// That interval with the disturbances counted against each end. Null with `--strict`, and
    /// at an end without a bound.
    pub(super) worst_case: Option<[f64; 2]>,
    /// `ahead`, `no difference` or `no conclusion`.
    verdict: &'static str,
    /// The second grade: whether the verdict also holds in the worst case.
    pub(super) holds_in_worst_case: bool,
    /// The broker that is ahead.
    pub(super) ahead: Option<String>,
    /// Why there is no conclusion.
    pub(super) reasons: Vec<String>,
    /// The brokers that were still warming up, and were credited with their best round.
    pub(super) warming_up: Vec<String>,
}

impl Finding {
    /// `rounds` has the results that each of the two `sides` is pooled from.
    pub(super) fn new(
        ratio: &Ratio,
        sides: &[RunResult],
        rounds: &[Vec<&RunResult>],
        circumstances: &Circumstances,
    ) -> Self {
        let (figure, is_rate) = (ratio.figure.clone(), ratio.unit == "records/s");
        let by_round = ratios::by_round(rounds, &figure);
        let leader = |verdict: &Verdict| match verdict {
            Verdict::Higher => Some(usize::from(is_rate)),
            Verdict::Lower => Some(usize::from(!is_rate)),
            _ => None,
        };
        let as_measured = leader(&decide(ratio.ratio, &by_round, Vec::new()));
        let (mut reasons, mut is_warming) = (Vec::new(), [false; 2]);
        for obstacle in obstacles::find((&figure, ratio.unit), sides, rounds, circumstances) {
            match if circumstances.weighs_noise { obstacle.effect } else { Effect::Void } {
                Effect::Bounded => {}
                Effect::WarmingUp(side) => is_warming[side] = true,
                Effect::Handicap(side) if as_measured == Some(side) => {}
                Effect::Handicap(_) | Effect::Void => reasons.push(obstacle.reason),
            }
        }
        let trials = &circumstances.trials;
        let worst_case = circumstances.weighs_noise.then(|| {
            worst_case([0, 1].map(|side| (&trials[side], is_warming[side])), &figure, is_rate)
        });
        let mut verdict = decide(ratio.ratio, &by_round, reasons);
        let name = |side: usize| sides[side].target.clone();
        let is_decided = !matches!(verdict, Verdict::NoConclusion(_));
        let holds_in_worst_case = is_decided && worst_case.is_some_and(|it| survives(&verdict, it));
        let mut doubts = Vec::new();
        // Noise that hits both brokers alike is in the interval already, because they take turns.
        for side in (0..2).filter(|&side| is_decided && leader(&verdict) != Some(side)) {
            if is_warming[side] && may_overtake(side, &verdict, rounds, (&figure, is_rate)) {
                doubts.push(format!("{} was still warming up, and may catch up", name(side)));
            }
            let is_noisier = || Noise::is_worse(&trials[side].noise(), &trials[1 - side].noise());
            if worst_case.is_some() && !holds_in_worst_case && is_noisier() {
                doubts.push(format!("the trials of {} were the noisier ones", name(side)));
            }
        }
        let holds_in_worst_case = holds_in_worst_case && doubts.is_empty();
        if !doubts.is_empty() {
            verdict = Verdict::NoConclusion(doubts);
        }
        let ahead = leader(&verdict).map(name);
        let warming_up = (0..2).filter(|&side| is_warming[side]).map(name).collect();
        let (verdict, reasons) = match verdict {
            Verdict::Higher | Verdict::Lower => ("ahead", Vec::new()),
            Verdict::NoDifference => (NO_DIFFERENCE, Vec::new()),
            Verdict::NoConclusion(reasons) => (NO_CONCLUSION, reasons),
        };
        let interval = interval(ratio.ratio, &by_round);
        Self {
            figure,
            interval,
            worst_case,
            verdict,
            holds_in_worst_case,
            ahead,
            reasons,
            warming_up,
        }
    }

    /// The first reason that prevents a verdict, however far apart the brokers are.
    pub(super) fn obstacle(&self) -> Option<&String> {
        self.reasons.iter().find(|reason| *reason != VARYING)
    }

    /// The verdict for people. Programs rely on the words of `verdict`.
    pub(super) fn word(&self) -> &'static str {
        match self.verdict {
            NO_DIFFERENCE => "about equal",
            NO_CONCLUSION if self.obstacle().is_none() => TOO_CLOSE,
            other => other,
        }
    }
}

/// Whether `verdict` falls if `side` has the figure of its best round in every round. A broker that
/// is level while it still warms up may always lead once it is warm.
fn may_overtake(
    side: usize,
    verdict: &Verdict,
    rounds: &[Vec<&RunResult>],
    (figure, is_rate): (&str, bool),
) -> bool {
    let value = |result: &RunResult| ratios::value(result, figure).map_or(0.0, |(value, _)| value);
    let sorted = |one: &&&RunResult, other: &&&RunResult| value(one).total_cmp(&value(other));
    let own = rounds[side].iter();
    let Some(&best) = (if is_rate { own.max_by(sorted) } else { own.min_by(sorted) }) else {
        return true;
    };
    let mut credited = rounds.to_vec();
    credited[side].fill(best);
    let by_round = ratios::by_round(&credited, figure);
    let bounds = interval(geometric_mean(&by_round), &by_round);
    *verdict == Verdict::NoDifference || !bounds.is_some_and(|bounds| survives(verdict, bounds))
}
