//! Makes one measurement of those of several agents, and judges each agent by itself: an overloaded
//! one would hide in the sum.

use std::time::Duration;

use crate::brokers::HostLoad;
use crate::generator::{ADD_CLIENT_FILE, Breakdown, Counts, Interval, Measured, Snapshot};
use crate::scenario::Scenario;
use crate::server::Sample;
use crate::units::Rate;
use crate::validity::{Cause, Judgement, Problem, judge};
use crate::verify::Faults;

/// If the agents' starts may be further apart, the result says so.
const START_SPREAD_WARNING: Duration = Duration::from_millis(50);
/// Beyond this, the agents' seconds are not the same seconds.
const START_SPREAD_MAX: Duration = Duration::from_secs(1);

/// What only the coordinator knows of a run with shared topics.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verified {
    pub(super) faults: Faults,
    /// The most by which a latency between two agents is wrong.
    pub(super) clock_error: Duration,
}

/// What a coordinator has at the end of a run.
pub(super) struct Collected {
    /// Of each generator that was not lost, with its agent's address.
    pub(super) outcomes: Vec<(Option<String>, Result<Measured, String>)>,
    /// How many generators shared the load.
    pub(super) generators: usize,
    /// `None` if each generator had topics of its own.
    pub(super) verified: Option<Verified>,
    /// Why the coordinator stopped the run: an interruption, a refusal or a lost agent.
    pub(super) trouble: Option<String>,
    /// The sums over the brokers, one for each snapshot.
    pub(super) samples: Vec<Sample>,
    pub(super) host_load: HostLoad,
    pub(super) started_ms: i64,
    /// The generators' starts differ by at most this.
    pub(super) start_spread: Duration,
}

impl Collected {
    pub(super) fn measured(&self) -> impl Iterator<Item = (Option<&str>, &Measured)> {
        let all = self.outcomes.iter();
        all.filter_map(|(address, outcome)| Some((address.as_deref(), outcome.as_ref().ok()?)))
    }

    /// Why the run ended early. The coordinator interrupts the others when one generator fails, so
    /// an interruption is the last choice.
    fn stopped(&self) -> Option<String> {
        let reasons = self.outcomes.iter().filter_map(|(address, outcome)| {
            let reason = outcome.as_ref().map_or_else(Some, |it| it.stopped.as_ref())?;
            Some((reason.starts_with("interrupted"), named(address.as_deref(), reason)))
        });
        let first = reasons.min_by_key(|(is_interruption, _)| *is_interruption);
        self.trouble.clone().or(first.map(|(_, reason)| reason))
    }

    /// The whole run. An error if no generator has measured anything.
    pub(super) fn merge(&self, scenario: &Scenario) -> Result<Measured, String> {
        let (parts, stopped) = (Vec::from_iter(self.measured().map(|it| it.1)), self.stopped());
        let Some((&first, others)) = parts.split_first() else {
            return Err(stopped.unwrap_or_else(|| "no agent returned a result".into()));
        };
        let mut all = Measured { started_ms: self.started_ms, stopped, ..first.clone() };
        others.iter().for_each(|other| add(&mut all, other));
        if let Some(verified) = self.verified {
            others.iter().for_each(|other| all.breakdown.add(&other.breakdown));
            (all.faults, all.deleted_records) = (verified.faults, first.deleted_records);
        } else {
            let breakdowns: Vec<&Breakdown> = parts.iter().map(|part| &part.breakdown).collect();
            // Whole topics follow each other like the parts of a single topic.
            let is_by_topic = super::share::is_by_topic(scenario, self.generators as u32);
            let topics = if is_by_topic { 1 } else { scenario.topics as usize };
            all.breakdown = Breakdown::join(&breakdowns, topics);
        }
        all.breakdown.conditions = parts.iter().find_map(|it| it.breakdown.conditions.clone());
        all.breakdown.written_once_share =
            parts.iter().find_map(|it| it.breakdown.written_once_share);
        all.breakdown.requests = parts.iter().map(|part| part.breakdown.requests).sum();
        for (snapshot, sample) in all.snapshots.iter_mut().zip(&self.samples) {
            snapshot.server = Some(*sample);
        }
        Ok(all)
    }

    /// What speaks against single agents, each with its address.
    pub(super) fn judge_agents(&self, scenario: &Scenario, count: usize) -> Judgement {
        let rate = match scenario.rate {
            Rate::PerSecond(rate) => Rate::PerSecond(rate / count.max(1) as f64),
            Rate::Max => Rate::Max,
        };
        let (share, mut all) = (Scenario { rate, ..scenario.clone() }, Judgement::default());
        for (address, measured) in self.measured().filter(|(address, _)| address.is_some()) {
            let own = |problems: Vec<Problem>| {
                let own = problems.into_iter().filter(is_about_a_generator);
                own.map(move |it| it.cause.with(named(address, &it.sentence)))
            };
            let Judgement { invalid, warnings } = judge(&share, measured);
            all.invalid.extend(own(invalid));
            all.warnings.extend(own(warnings));
        }
        let ms = self.start_spread.as_millis();
        let late =
            format!("the generator was behind its schedule: agents started up to {ms} ms apart");
        if self.start_spread > START_SPREAD_MAX {
            all.reject(Cause::GeneratorLate, late);
        } else if self.start_spread > START_SPREAD_WARNING {
            all.warn(Cause::Other, format!("the agents started up to {ms} ms apart"));
        }
        all
    }
}

/// Whether it is about a generator or its host.
pub(super) fn is_about_a_generator(problem: &Problem) -> bool {
    problem.cause.is_generator() || problem.cause.is_disturbance()
}

fn named(address: Option<&str>, sentence: &str) -> String {
    let Some(address) = address else { return sentence.to_owned() };
    let remedy = "start the agent with --command-config FILE";
    format!("agent {address}: {}", sentence.replace(ADD_CLIENT_FILE, remedy))
}

fn add(all: &mut Measured, other: &Measured) {
    all.window = all.window.min(other.window);
    all.counts += other.counts;
    all.faults += other.faults;
    all.total.add(&other.total);
    all.intervals.resize_with(all.intervals.len().max(other.intervals.len()), Interval::empty);
    all.intervals.iter_mut().zip(&other.intervals).for_each(|(sum, second)| sum.add(second));
    all.backlog.add(&other.backlog);
    all.history.add(&other.history);
    all.deleted_records = all.deleted_records.zip(other.deleted_records).map(|(a, b)| a + b);
    all.busiest_core = all.busiest_core.into_iter().chain(other.busiest_core).reduce(f64::max);
    all.first_error = all.first_error.take().or_else(|| other.first_error.clone());
    let sum = |(one, other): (&Snapshot, &Snapshot)| Snapshot {
        counts: Counts::sum([&one.counts, &other.counts]),
        ..*one
    };
    all.snapshots = all.snapshots.iter().zip(&other.snapshots).map(sum).collect();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;
    use crate::validity::tests::sound;

    /// As they arrive from the agents `a` and `b`.
    fn collected(parts: [Measured; 2]) -> Collected {
        let sent = |part: Measured| {
            let json = serde_json::to_vec(&part).expect("plain values");
            Ok(serde_json::from_slice(&json).expect("what was written"))
        };
        let addresses = ["a", "b"].map(|address| Some(address.to_owned()));
        Collected {
            outcomes: addresses.into_iter().zip(parts.map(sent)).collect(),
            generators: 2,
            verified: None,
            host_load: HostLoad::default(),
            trouble: None,
            samples: Vec::new(),
            started_ms: 7,
            start_spread: Duration::ZERO,
        }
    }

    fn scenario() -> Scenario {
        Scenario::new(Settings::default()).expect("the defaults")
    }

    #[test]
    fn histograms_are_merged_without_loss() {
        let (one, mut other) = (sound(), sound());
        for nanos in (0..40).map(|bit| (1 << bit) + 12_345) {
            other.total.produce.record(nanos).expect("it grows");
        }
        let mut expected = one.total.produce.clone();
        expected.add(&other.total.produce).expect("it grows");
        let acknowledged = one.counts.acknowledged.all * 2;
        let all = collected([one, other]).merge(&scenario()).expect("two results");
        assert_eq!(all.total.produce, expected);
        assert_eq!((all.counts.acknowledged.all, all.stopped), (acknowledged, None));
    }

    #[test]
    fn an_overloaded_agent_is_named() {
        let busy = Measured { busiest_core: Some(0.99), ..sound() };
        let invalid = collected([sound(), busy]).judge_agents(&scenario(), 2).invalid;
        assert_eq!(invalid.len(), 1, "{invalid:?}");
        assert!(invalid[0].sentence.starts_with("agent b: a core of the generator was saturated"));
    }

    #[test]
    fn the_agent_that_failed_is_named_and_not_those_that_were_stopped_for_it() {
        let stopped = |why: &str| Measured { stopped: Some(why.into()), ..sound() };
        let all = collected([stopped("interrupted after 1 s"), stopped("no answer")]);
        let merged = all.merge(&scenario()).expect("two results");
        assert_eq!(merged.stopped.as_deref(), Some("agent b: no answer"));
    }
}
