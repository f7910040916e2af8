//! What speaks against a run: sentences for people, each with a cause for decisions.

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a [`Problem`] is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The run ended early, so it has not read all of its records.
    Stopped,
    /// The generator did not reach the rate, or is part of the measured tail.
    GeneratorLimit,
    /// A core of the generator was saturated.
    GeneratorSaturated,
    /// The generator sent records late, as it does when its host pauses.
    GeneratorLate,
    /// The hypervisor took CPU time, or the clock was set.
    Host,
    /// A drive was too small, which is no limit of the broker.
    DiskFull,
    /// The run was too short. Another one like it is no longer.
    TooFewSamples,
    /// The readers' backlog grew.
    ReadersBehind,
    /// The broker's syncs reach no drive.
    DataInMemory,
    /// The costs may be those of a proxy.
    ProxyCosts,
    /// The target or the setup.
    #[serde(other)]
    Other,
}

impl Cause {
    pub(crate) fn is_generator(self) -> bool {
        matches!(self, Self::GeneratorLimit | Self::GeneratorSaturated | Self::GeneratorLate)
    }

    /// Returns whether it points to other work on the host.
    pub(crate) fn is_disturbance(self) -> bool {
        matches!(self, Self::GeneratorLate | Self::Host)
    }

    /// Returns whether the broker may sustain more than the run could show.
    pub(crate) fn limits_the_run(self) -> bool {
        self.is_generator() || self == Self::DiskFull
    }

    pub(crate) fn with(self, sentence: impl Into<String>) -> Problem {
        Problem { cause: self, sentence: sentence.into() }
    }

    /// Results of release 0.9.0 and earlier have only their sentences.
    fn of_stored(sentence: &str) -> Self {
        let signs = [
            ("was behind its schedule", Self::GeneratorLate),
            ("generator was saturated", Self::GeneratorSaturated),
            ("the generator ", Self::GeneratorLimit),
            ("the hypervisor took", Self::Host),
            ("the wall clock was set", Self::Host),
            ("the free space ", Self::DiskFull),
            ("STORAGE_ERROR", Self::DiskFull),
            ("run was stopped", Self::Stopped),
            ("samples are too few", Self::TooFewSamples),
            ("the readers did not keep up", Self::ReadersBehind),
            ("on a file system in memory", Self::DataInMemory),
            ("may be those of a proxy", Self::ProxyCosts),
        ];
        signs.into_iter().find(|(sign, _)| sentence.contains(sign)).map_or(Self::Other, |it| it.1)
    }
}

/// One reason against a run, or one warning.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Problem {
    /// What it is about.
    pub cause: Cause,
    /// What people are told.
    pub sentence: String,
}

impl Problem {
    /// Returns it with `place`, such as a round or a target, before its sentence.
    pub(crate) fn at(&self, place: impl fmt::Display) -> Self {
        self.cause.with(format!("{place}: {self}"))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}

/// All that speaks against a run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct Judgement {
    /// Why its figures must not be used.
    pub invalid: Vec<Problem>,
    /// What qualifies them.
    pub warnings: Vec<Problem>,
}

impl Judgement {
    pub(crate) fn reject(&mut self, cause: Cause, sentence: impl Into<String>) {
        self.invalid.push(cause.with(sentence));
    }

    pub(crate) fn warn(&mut self, cause: Cause, sentence: impl Into<String>) {
        self.warnings.push(cause.with(sentence));
    }

    /// Returns the first warning with this cause.
    pub(crate) fn warning(&self, cause: Cause) -> Option<&Problem> {
        self.warnings.iter().find(|warning| warning.cause == cause)
    }

    /// Returns the sentences of `invalid`.
    pub(crate) fn reasons(&self) -> Vec<String> {
        self.invalid.iter().map(Problem::to_string).collect()
    }
}

/// The keys of `result.json`. Scripts read the sentences as plain lists.
#[derive(Serialize, Deserialize)]
struct Stored {
    invalid: Vec<String>,
    #[serde(default)]
    invalid_causes: Vec<Cause>,
    warnings: Vec<String>,
    #[serde(default)]
    warning_causes: Vec<Cause>,
}

impl From<Judgement> for Stored {
    fn from(judgement: Judgement) -> Self {
        let split = |all: Vec<Problem>| all.into_iter().map(|it| (it.sentence, it.cause)).unzip();
        let (invalid, invalid_causes) = split(judgement.invalid);
        let (warnings, warning_causes) = split(judgement.warnings);
        Self { invalid, invalid_causes, warnings, warning_causes }
    }
}

impl From<Stored> for Judgement {
    fn from(stored: Stored) -> Self {
        let join = |sentences: Vec<String>, causes: Vec<Cause>| {
            let mut causes = causes.into_iter();
            let problem = |it: String| causes.next().unwrap_or(Cause::of_stored(&it)).with(it);
            sentences.into_iter().map(problem).collect()
        };
        let invalid = join(stored.invalid, stored.invalid_causes);
        Self { invalid, warnings: join(stored.warnings, stored.warning_causes) }
    }
}

#[test]
fn the_wording_decides_only_in_a_result_without_causes() {
    let mut judgement = Judgement::default();
    judgement.reject(Cause::Other, "the wall clock was set");
    let mut json = serde_json::to_value(&judgement).expect("plain values");
    assert_eq!(json["invalid"], serde_json::json!(["the wall clock was set"]));
    assert_eq!(Judgement::deserialize(&json).ok(), Some(judgement));
    json.as_object_mut().expect("an object").remove("invalid_causes");
    assert_eq!(Judgement::deserialize(&json).expect("a result").invalid[0].cause, Cause::Host);
}
