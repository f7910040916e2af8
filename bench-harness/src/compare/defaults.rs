//! The headline of a comparison: each broker at its own default durability.

use serde::Serialize;

use super::finding::{NO_CONCLUSION, TOO_CLOSE};
use super::judged::{NOISY_HOST, digits, range, short_name};
use super::ladder::rounded;
use super::level::MAXIMUM;
use super::noise::Noise;
use super::{Judged, Level, Shape, Shaped};
use crate::floor::Floor;
use crate::terminal::thousands;
use crate::validity::Cause;

/// The `durability` of a level whose sides each run at their default.
pub(crate) const DEFAULT: &str = "default";

const WITHIN_A_STEP: &str =
    "the brokers' highest rates differ by no more than one step of the search";

/// The figures of the headline's conclusions, at a fixed rate and in a closed loop.
const AT_A_RATE: [&str; 8] = [
    "produce p50",
    "produce p99",
    "produce p99.9",
    "end to end p50",
    "end to end p99",
    "broker CPU",
    "disk writes",
    "broker memory",
];
const FLAT_OUT: [&str; 3] = ["acknowledged rate", "broker CPU", "disk writes"];

/// The results at default durability. Empty if `--durability` excludes a broker's default.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Defaults {
    /// The highest rate that each broker sustained, if the comparison climbed.
    pub(crate) limits: Vec<Limit>,
    /// A closed loop with large batches.
    pub(crate) flat_out: Option<Judged>,
    /// Further loads.
    pub(crate) shapes: Vec<Shaped>,
    /// The machine's own latency, by rate.
    pub(crate) floors: Vec<Floor>,
    /// By rate. Their sides are also in the comparison's levels.
    #[serde(skip)]
    pub(crate) levels: Vec<Judged>,
    /// The rate of the headline, if the plan has one.
    #[serde(skip)]
    pub(super) headline_per_s: Option<f64>,
}

/// Where the climb of one broker ended.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Limit {
    pub(crate) target: String,
    pub(crate) sustained_per_s: Option<f64>,
    /// The lowest rate that did not hold.
    pub(crate) failed_per_s: Option<f64>,
    /// The time, the drive or the load generator ended the climb, not the broker.
    pub(crate) is_lower_bound: bool,
    pub(crate) sentence: String,
    /// The disturbances at the rate that did not hold. Null with `--strict`.
    pub(super) noise: Option<Noise>,
}

/// The highest rate at which both brokers have usable results, or else the first.
pub(super) fn highest_common(levels: &[Judged]) -> Option<&Judged> {
    let mut both = levels.iter().filter(|level| level.sides.len() == 2);
    let is_usable = |level: &&Judged| level.sides.iter().all(|side| level.accepts(side));
    both.clone().rfind(is_usable).or_else(|| both.next())
}

impl Defaults {
    /// The rate that the headline shows.
    pub(crate) fn common(&self) -> Option<&Judged> {
        let is_chosen =
            |it: &&Judged| it.sides.len() == 2 && it.asked_per_s() == self.headline_per_s;
        self.levels.iter().find(is_chosen).or_else(|| highest_common(&self.levels))
    }

    /// The floor with the load of `level`, unless a broker there has beaten it.
    pub(crate) fn floor(&self, level: &Level) -> Option<&Floor> {
        let side = level.sides.first()?;
        let found = self.floors.iter().find(|floor| floor.has_load_of(side));
        found.filter(|floor| !level.sides.iter().any(|side| floor.is_beaten_by(side)))
    }

    /// The title and the result of a shape that was measured.
    pub(crate) fn shape(&self, shape: Shape) -> Option<(&str, &Judged)> {
        let shaped = self.shapes.iter().find(|shaped| shaped.shape == shape)?;
        Some((&shaped.title, shaped.level.as_ref()?))
    }

    /// A fifth of what the slower broker has sustained with Java's defaults, to two digits. In an
    /// open loop the batches are smaller, so that half of it would saturate the broker.
    pub(super) fn heavy_rate(&self) -> Option<f64> {
        Some(rounded(self.slower_maximum(Shape::ClientDefaults)? / 5.0))
    }

    /// What the slower broker has sustained in the closed loop of `shape`.
    pub(super) fn slower_maximum(&self, shape: Shape) -> Option<f64> {
        let sides = self.shape(shape)?.1.sides.iter();
        sides.map(|side| side.rates.acknowledged_per_s).reduce(f64::min).filter(|rate| *rate > 0.0)
    }

    /// The loads of the headline, each with the figures that its conclusions name.
    pub(crate) fn tabulated(&self) -> Vec<(&Judged, &'static [&'static str])> {
        let figures = |level: &Judged| -> &'static [&'static str] {
            if level.rate == "max" { &FLAT_OUT } else { &AT_A_RATE }
        };
        self.flat_out.iter().chain(self.common()).map(|level| (level, figures(level))).collect()
    }

    /// Who sustains the higher rate, or why that is not known.
    fn limit_verdict(&self) -> Option<Result<String, String>> {
        let (faster, slower) = match self.limits.as_slice() {
            [first, second] if first.sustained_per_s > second.sustained_per_s => (first, second),
            [first, second] => (second, first),
            _ => return None,
        };
        // A rate that failed has no best round to credit.
        Some(match self.levels.iter().find_map(|level| level.unsettled.first()) {
            Some(cold) => Err(format!("{cold} was not warm")),
            None => faster.lead_over(slower),
        })
    }

    /// By which factor the first broker's limit is higher, with the brackets and the verdict.
    pub(super) fn limit_lead(&self) -> Option<String> {
        let [first, second] = self.limits.as_slice() else { return None };
        let Some((held, base)) = first.sustained_per_s.zip(second.sustained_per_s) else {
            return Some(NO_CONCLUSION.into());
        };
        let top = |limit: &Limit| limit.upper_bound().unwrap_or(f64::INFINITY);
        let bounds = range(Some([held / top(second), top(first) / base]));
        let word = match self.limit_verdict()? {
            Ok(_) if held > base => format!("ahead{}", second.mark()),
            Ok(_) => format!("behind{}", first.mark()),
            Err(reason) => open_word(&reason).to_owned(),
        };
        Some(format!("{}× ({bounds}) {word}", digits(held / base)))
    }

    /// The verdict on the highest sustained rates, with its reason.
    pub(crate) fn limit_statement(&self) -> Option<String> {
        Some(match self.limit_verdict()? {
            Ok(winner) => format!("highest sustained rate: ahead is {winner}"),
            Err(why) => format!("highest sustained rate: {}, because {why}", open_word(&why)),
        })
    }

    /// The disturbances of the trials of `target` at this rate.
    pub(super) fn noise_at(&self, target: &str, rate: f64) -> Option<Noise> {
        let level = self.levels.iter().find(|level| level.asked_per_s() == Some(rate))?;
        let side = level.sides.iter().position(|side| side.target == target)?;
        Some(Noise::worst(level.noise.get(side)?))
    }

    /// What qualifies the table.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes: Vec<_> = self.limits.iter().map(|limit| limit.sentence.clone()).collect();
        for side in self.flat_out.iter().flat_map(|level| &level.sides) {
            let saturated = side.judgement.warning(Cause::GeneratorSaturated);
            let problems = side.own_problems().chain(saturated);
            notes.extend(
                problems.map(|problem| format!("{} at the {MAXIMUM}: {problem}", side.target)),
            );
        }
        if let Some(floor) = self.common().and_then(|level| self.floor(level)) {
            notes.push(format!(
                "{}. The floor is the latency of a minimal server that makes one durable write to \
                 a broker's disk and responds over loopback",
                floor.sentence()
            ));
        }
        if let Some(side) = self.flat_out.as_ref().and_then(|level| level.sides.first()) {
            let duration = side.scenario["duration"].as_str().unwrap_or("?");
            notes.push(match side.scenario["sustain"].as_str() {
                Some(longest) => format!(
                    "a {MAXIMUM} is measured in a closed loop, in which producers wait for \
                     consumers that fall behind. A trial measures for at least {duration}. Its \
                     warm-up and its measurement are each extended by up to {longest}, until the \
                     page cache is steady"
                ),
                None => format!(
                    "a {MAXIMUM} is measured in a closed loop, for {duration} in each round. For a \
                     short time, the page cache can absorb more than the drive can write"
                ),
            });
        }
        notes
    }
}

fn open_word(reason: &str) -> &'static str {
    if reason == WITHIN_A_STEP { TOO_CLOSE } else { NO_CONCLUSION }
}

impl Limit {
    /// The rate that did not hold, credited with the time that the host can have taken.
    fn upper_bound(&self) -> Option<f64> {
        let kept = 1.0 - self.noise.as_ref().map_or(0.0, Noise::lost_share);
        self.failed_per_s.filter(|_| !self.is_lower_bound).map(|rate| rate / kept)
    }

    fn mark(&self) -> &'static str {
        if self.noise.as_ref().is_some_and(Noise::is_noisy) { NOISY_HOST } else { "" }
    }

    /// A search only brackets a limit, so a broker is ahead if it held a rate at which the other
    /// failed. The interval is that of the two brackets.
    fn lead_over(&self, slower: &Self) -> Result<String, String> {
        let (Some(held), Some(base), Some(failed)) =
            (self.sustained_per_s, slower.sustained_per_s, slower.upper_bound())
        else {
            return Err(format!("the highest rate of {} was not found", slower.target));
        };
        if held < failed {
            return Err(WITHIN_A_STEP.into());
        }
        let (name, mark) = (short_name(&self.target), slower.mark());
        Ok(match self.upper_bound() {
            Some(top) => {
                let bounds = range(Some([held / failed, top / base]));
                format!("{name}, {}× ({bounds}){mark}", digits(held / base))
            }
            None => format!("{name}, more than {}×{mark}", digits(held / failed)),
        })
    }

    pub(crate) fn shown(&self) -> String {
        let bound = if self.is_lower_bound { "≥ " } else { "" };
        let shown = |rate| format!("{bound}{} records/s", thousands(rate));
        self.sustained_per_s.map_or_else(|| "none".into(), shown)
    }
}

#[test]
fn a_limit_is_higher_only_if_the_other_broker_failed_below_it() {
    let limit = |held, failed, is_lower_bound| Limit {
        target: "a 1.0".into(),
        sustained_per_s: Some(held),
        failed_per_s: Some(failed),
        is_lower_bound,
        sentence: String::new(),
        noise: None,
    };
    let slower = limit(10.0, 13.0, false);
    assert_eq!(limit(26.0, 30.0, false).lead_over(&slower), Ok("a, 2.60× (2.00–3.00)".into()));
    assert_eq!(limit(26.0, 30.0, true).lead_over(&slower), Ok("a, more than 2.00×".into()));
    assert!(limit(12.0, 15.0, false).lead_over(&slower).is_err());
    assert!(limit(26.0, 30.0, false).lead_over(&limit(10.0, 13.0, true)).is_err());
    let lead = |other_process_share| {
        let noise = Some(Noise { other_process_share, ..Noise::default() });
        let limits = vec![limit(26.0, 30.0, false), Limit { noise, ..slower.clone() }];
        Defaults { limits, ..Defaults::default() }.limit_lead().expect("two limits")
    };
    assert_eq!(lead(0.25), "2.60× (1.50–3.00) ahead, noisy host");
    assert_eq!(lead(0.75), "2.60× (0.50–3.00) too close to tell");
}
