//! Translates a workload file of the OpenMessaging Benchmark into a scenario. The keys are the
//! fields of its class `Workload`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::extras::Extras;
use crate::settings::Settings;
use crate::units::{Rate, Size, Span};
use crate::workload::{Keys, RecordSize};

/// The published workloads write this rate to mean "as fast as possible".
const UNLIMITED_RATE: u32 = 10_000_000;

/// The producers' buffers together. Flat out, all of them fill.
const BUFFERS_BYTES_MAX: u64 = 256 << 20;

/// A scenario file of either kind.
#[derive(Debug, Default)]
pub(crate) struct ScenarioFile {
    pub(crate) settings: Settings,
    pub(crate) extras: Extras,
    /// `producerRate: 0` asks for the highest sustainable rate.
    pub(crate) seeks_rate: bool,
    /// Where the scenario differs from the workload.
    pub(crate) notes: Vec<String>,
}

/// Whether the file is a workload, and not TOML.
pub(crate) fn is_workload(path: &Path, text: &str) -> bool {
    path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
        || text.lines().any(|line| line.starts_with("partitionsPerTopic:"))
}

/// Translates `text`. `flags` are needed for the values that are derived from others.
pub(crate) fn translate(text: &str, flags: &Settings) -> Result<ScenarioFile, String> {
    let mut fields = Fields::parse(text)?;
    let rate = fields.count("producerRate")?.unwrap_or(0);
    let is_unlimited = rate == 0 || rate >= UNLIMITED_RATE;
    let minutes = |minutes: u32| Span(Duration::from_secs(60 * u64::from(minutes)));
    let settings = Settings {
        topics: Some(fields.required("topics")?),
        partitions: Some(fields.required("partitionsPerTopic")?),
        record_size: Some(RecordSize::Fixed(Size(fields.required("messageSize")?.into()))),
        producers: Some(fields.required("producersPerTopic")?),
        rate: Some(if is_unlimited { Rate::Max } else { Rate::PerSecond(rate.into()) }),
        warm_up: Some(minutes(fields.count("warmupDurationMinutes")?.unwrap_or(1))),
        duration: fields.count("testDurationMinutes")?.filter(|it| *it > 0).map(minutes),
        keys: Some(fields.keys()?),
        ..Settings::default()
    };
    let settings = flags.clone().or(settings);
    let mut file = ScenarioFile { settings, seeks_rate: rate == 0, ..ScenarioFile::default() };
    file.extras.per_topic = Some(true);
    file.set_payload(&mut fields)?;
    file.set_consumers(&mut fields, flags)?;
    file.limit_buffers();
    let unknown = fields.0.keys().filter(|key| *key != "name");
    file.notes.extend(unknown.map(|key| format!("{key} is ignored")));
    Ok(file)
}

impl ScenarioFile {
    fn record_bytes(&self) -> u64 {
        self.settings.record_size.map_or(1, |size| size.range().1.max(1))
    }

    fn set_payload(&mut self, fields: &mut Fields) -> Result<(), String> {
        let share = fields.parsed("randomBytesRatio", "a number from 0 to 1")?;
        let pool = fields.count("randomizedPayloadPoolSize")?;
        self.settings.sample = fields.text("payloadFile").map(PathBuf::from);
        if fields.parsed("useRandomizedPayloads", "true or false")? == Some(true) {
            self.settings.sample = None;
            self.extras.random_share = Some(share.unwrap_or(0.0));
            self.extras.payload_pool = pool;
        }
        Ok(())
    }

    fn set_consumers(&mut self, fields: &mut Fields, flags: &Settings) -> Result<(), String> {
        let subscriptions = fields.count("subscriptionsPerTopic")?.unwrap_or(0);
        let consumers = fields.count("consumerPerSubscription")?.unwrap_or(0);
        let backlog_gib = fields.count("consumerBacklogSizeGB")?.unwrap_or(0);
        if subscriptions == 0 || consumers == 0 {
            self.notes.push(
                "the workload has no consumers, so one reader is added to verify the records"
                    .into(),
            );
        } else if backlog_gib == 0 {
            self.settings.groups = Some(subscriptions);
            self.settings.consumers = Some(consumers);
        } else {
            // The size counts each record once for every subscription.
            let bytes = (u64::from(backlog_gib) << 30) / u64::from(subscriptions);
            let backlog = flags.backlog.map_or_else(|| self.time_to_produce(bytes), Ok)?;
            self.settings.readers = Some(subscriptions);
            self.settings.backlog = Some(backlog);
            self.settings.duration = self.settings.duration.map(|test| Span(test.0 + backlog.0));
            self.notes.push(format!(
                "each subscription runs as one reader that starts after {backlog} (see --backlog)"
            ));
        }
        Ok(())
    }

    fn time_to_produce(&self, bytes: u64) -> Result<Span, String> {
        let Some(Rate::PerSecond(rate)) = self.settings.rate else {
            return Err("consumerBacklogSizeGB needs a fixed rate: add --rate or --backlog".into());
        };
        let seconds = (bytes as f64 / (rate * self.record_bytes() as f64)).ceil();
        Ok(Span(Duration::from_secs(u64::from(seconds as u32))))
    }

    fn limit_buffers(&mut self) {
        let count = |count: Option<u32>| u64::from(count.unwrap_or(1).max(1));
        let producers = count(self.settings.topics) * count(self.settings.producers);
        let share = (BUFFERS_BYTES_MAX / producers).min(64 << 20);
        self.settings.buffer = Some(Size(share.max(self.record_bytes().saturating_mul(2))));
    }
}

/// The keys that have not been read yet.
struct Fields(BTreeMap<String, Option<String>>);

impl Fields {
    /// A workload is one mapping of scalars.
    fn parse(text: &str) -> Result<Self, String> {
        let options = serde_saphyr::options! { with_snippet: false };
        serde_saphyr::from_str_with_options(text, options).map(Self).map_err(|error| {
            format!(
                "{error}. Each key takes a single value: if the file is a template, expand it first"
            )
        })
    }

    fn text(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).flatten().filter(|value| !value.is_empty())
    }

    fn parsed<T: std::str::FromStr>(&mut self, key: &str, kind: &str) -> Result<Option<T>, String> {
        let Some(text) = self.text(key) else { return Ok(None) };
        // YAML 1.1, which the benchmark reads, allows 1_000.
        let parsed = text.replace('_', "").to_ascii_lowercase().parse();
        parsed.map(Some).map_err(|_| format!("{key}: {text:?} must be {kind}"))
    }

    fn count(&mut self, key: &str) -> Result<Option<u32>, String> {
        self.parsed(key, "a whole number of at least 0")
    }

    fn required(&mut self, key: &str) -> Result<u32, String> {
        let missing = || {
            format!(
                "{key} is missing: the file must be an OpenMessaging workload, not a driver file"
            )
        };
        self.count(key)?.ok_or_else(missing)
    }

    fn keys(&mut self) -> Result<Keys, String> {
        match self.text("keyDistributor").as_deref() {
            None | Some("NO_KEY") => Ok(Keys::None),
            // Both spread records evenly over 10,000 keys.
            Some("KEY_ROUND_ROBIN" | "RANDOM_NANO") => Ok(Keys::Uniform(10_000)),
            Some(_) => Err("keyDistributor must be NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenario;

    const BASE: &str = "# A comment\n---\nname: 3 topics / 1 KiB\ntopics: 3\n\
        partitionsPerTopic: 5\nmessageSize: 1024\nproducersPerTopic: 2 # each\n\
        subscriptionsPerTopic: 2\nconsumerPerSubscription: 4\ntestDurationMinutes: 2\n";

    fn read(more: &str) -> Result<ScenarioFile, String> {
        translate(&format!("{BASE}{more}"), &Settings::default())
    }

    #[test]
    fn subscriptions_become_groups_of_each_topic() {
        let file = read("producerRate: 7_000\npayloadFile: \"a/b\"\ncolour: red").expect("valid");
        assert_eq!(file.notes, ["colour is ignored"]);
        let scenario = Scenario::new(file.settings).expect("valid");
        assert_eq!(file.extras.client_sets(&scenario), 3);
        assert_eq!((scenario.producers, scenario.groups, scenario.consumers), (2, 2, 4));
        assert_eq!((scenario.warm_up.0.as_secs(), scenario.duration.0.as_secs()), (60, 120));
        assert_eq!((scenario.rate, scenario.sample), (Rate::PerSecond(7e3), Some("a/b".into())));
    }

    #[test]
    fn both_ways_to_ask_for_the_highest_rate_are_understood() {
        for (line, seeks_rate) in [("producerRate: 0", true), ("producerRate: 10000000", false)] {
            let file = read(line).expect(line);
            assert_eq!((file.settings.rate, file.seeks_rate), (Some(Rate::Max), seeks_rate));
        }
    }

    #[test]
    fn a_backlog_lasts_until_its_size_is_produced() {
        let file = read("producerRate: 1024\nconsumerBacklogSizeGB: 1").expect("valid");
        let scenario = Scenario::new(file.settings).expect("valid");
        assert_eq!((scenario.backlog.0.as_secs(), scenario.duration.0.as_secs()), (512, 632));
        assert_eq!((scenario.late_readers, scenario.groups), (2, 0));
    }

    #[test]
    fn an_invalid_value_is_named() {
        for (line, problem) in [
            ("producerRate: [1, 2]", "template"),
            ("producerRate: -1", "producerRate: \"-1\""),
            ("consumerBacklogSizeGB: 1", "--rate"),
            ("keyDistributor: ZIPF", "NO_KEY"),
            ("a: \"", "line"),
        ] {
            let error = read(line).expect_err(line);
            assert!(error.contains(problem), "{error}");
        }
    }
}
