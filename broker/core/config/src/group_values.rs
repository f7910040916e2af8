//! The types and checks of group settings.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlane_controller::topic_name;

use super::value::{Type, Value};

/// The dead-letter topic of the share groups that name none. The broker creates it.
pub const DEAD_LETTERS_TOPIC: &str = "__ringlane_dead_letters";

pub(super) const ISOLATION_LEVELS: &[&str] = &["read_committed", "read_uncommitted"];

pub(super) const CONSUMER_ASSIGNORS: &[&str] = &["uniform", "range"];
pub(super) const SHARE_ASSIGNORS: &[&str] = &["simple"];
pub(super) const STREAMS_ASSIGNORS: &[&str] = &["sticky"];
pub(super) const DEFAULT_PROTOCOLS: &[&str] = &["classic", "consumer", "streams"];

/// A comma-separated list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Words(pub Vec<String>);

impl Words {
    pub(super) fn of(words: &[&str]) -> Self {
        Self(words.iter().map(|word| (*word).to_owned()).collect())
    }
}

impl Value for Words {
    const TYPE: Type = Type::List;

    fn parse(text: &str) -> Result<Self, String> {
        let words = text.split(',').map(str::trim).filter(|word| !word.is_empty());
        Ok(Self(words.map(str::to_owned).collect()))
    }

    fn show(&self) -> String {
        self.0.join(",")
    }
}

/// Where a share group starts in a partition that it has no state for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetReset {
    /// At the end.
    Latest,
    /// At the log start offset.
    Earliest,
    /// At the first record that is at most this old (KIP-1106).
    ByDuration(Duration),
}

impl Value for OffsetReset {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Result<Self, String> {
        let reset = match text {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            _ => text.strip_prefix("by_duration:").and_then(iso_duration).map(Self::ByDuration),
        };
        reset.ok_or_else(|| "must be latest, earliest or by_duration:PnDTnHnMn.nS".into())
    }

    fn show(&self) -> String {
        match self {
            Self::Latest => "latest".into(),
            Self::Earliest => "earliest".into(),
            Self::ByDuration(age) => format!("by_duration:PT{}S", age.as_secs_f64()),
        }
    }
}

/// Parses `PnDTnHnMn.nS`. The result fits into an `i64` of milliseconds.
fn iso_duration(text: &str) -> Option<Duration> {
    let span = jiff::fmt::temporal::SpanParser::new().parse_span(text).ok()?;
    // Java takes neither weeks nor longer units, and a fraction only of a second.
    let has_bad_fraction = text.contains(['.', ',']) && !text.ends_with(['S', 's']);
    let span = (span.get_weeks() == 0 && !has_bad_fraction).then_some(span)?;
    span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

pub(super) fn one_of(allowed: &'static [&'static str]) -> impl Fn(&str) -> Result<(), String> {
    move |word| {
        if allowed.contains(&word) {
            return Ok(());
        }
        Err(format!("must be one of: {}", allowed.join(", ")))
    }
}

pub(super) fn task_assignor(name: &str) -> Result<(), String> {
    one_of(STREAMS_ASSIGNORS)(name)
        .map_err(|allowed| format!("'{name}' is not a registered task assignor; it {allowed}"))
}

pub(super) fn migration_policy(policy: &str) -> Result<(), String> {
    one_of(&["bidirectional", "upgrade", "downgrade", "disabled"])(&policy.to_ascii_lowercase())
}

pub(super) fn rebalance_protocols(protocols: &Words) -> Result<(), String> {
    let check = one_of(&["classic", "consumer", "share", "streams"]);
    protocols.0.iter().try_for_each(|protocol| check(protocol))
}

/// Accepts Java class names too, because a Kafka broker's file may have them.
pub(super) fn assignors(known: &'static [&'static str]) -> impl Fn(&Words) -> Result<(), String> {
    move |names| {
        names.0.iter().filter(|name| !name.contains('.')).try_for_each(|name| one_of(known)(name))
    }
}

/// Kafka Streams allows five client tags.
pub(super) fn client_tags(tags: &Words) -> Result<(), String> {
    if tags.0.len() > 16 { Err("must not list more than 16 tags".into()) } else { distinct(tags) }
}

fn distinct(words: &Words) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    let repeated = words.0.iter().find(|word| !seen.insert(*word));
    repeated.map_or(Ok(()), |word| Err(format!("must not list {word} twice")))
}

pub(super) fn topic_names(names: &Words) -> Result<(), String> {
    match names.0.iter().find(|name| topic_name::validate(name).is_err()) {
        Some(name) => Err(format!("must list topics, and {name:?} is not a legal topic name")),
        None => distinct(names),
    }
}

pub(super) fn dead_letter_topic(name: &str) -> Result<(), String> {
    let is_legal = topic_name::validate(name).is_ok() && !name.starts_with("__");
    if name.is_empty() || name == DEAD_LETTERS_TOPIC || is_legal {
        return Ok(());
    }
    Err("must be a legal topic name that does not start with __".into())
}

#[test]
fn durations_follow_iso_8601() {
    for (text, ms) in [("PT1H", 3_600_000), ("p1dt1m", 86_460_000), ("PT0.5S", 500), ("P0D", 0)] {
        assert_eq!(iso_duration(text), Some(Duration::from_millis(ms)), "{text}");
    }
    for text in ["", "P", "PT", "1H", "P1M", "PT-1H", "PT1S1H", "PT1.5H", "P999999999999D"] {
        assert_eq!(iso_duration(text), None, "{text}");
    }
}
