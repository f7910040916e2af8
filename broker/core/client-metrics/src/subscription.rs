//! What administrators want to know of which clients: the `client-metrics` resources of Kafka's
//! tools.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regex::Regex;
use ringlane_wire::Uuid;

use ringlane_config::{Type, stored_names};

const KIND: &str = "ringlane.client.metrics";

const METRICS: &str = "metrics";
const INTERVAL_MS: &str = "interval.ms";
const MATCH: &str = "match";

/// The settings of a subscription.
pub const KEYS: &[&str] = &[INTERVAL_MS, MATCH, METRICS];

/// Asks for all metrics.
const ALL: &str = "*";

const INTERVAL_MS_DEFAULT: u64 = 300_000;

/// What a subscription may ask of a client, by Kafka's names.
const FACTS: &[&str] = &[
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// What is known of a client, in the order of the names.
pub struct ClientFacts<'a>(pub [&'a str; 6]);

/// Metrics that are wanted of some clients.
#[derive(Clone, Debug)]
pub struct Subscription {
    metrics: Vec<String>,
    interval_ms: u64,
    /// Places in [`ClientFacts`], and what must be there as a whole.
    patterns: Vec<(usize, Regex)>,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|word| !word.is_empty())
}

fn pattern(text: &str) -> Result<(usize, Regex), String> {
    let illegal = || format!("Illegal client matching pattern: {text}");
    let (name, pattern) = text.split_once('=').ok_or_else(illegal)?;
    let place = FACTS.iter().position(|fact| *fact == name.trim()).ok_or_else(illegal)?;
    let pattern = ringlane_config::pattern::compile(pattern.trim()).ok_or_else(illegal)?;
    Ok((place, pattern))
}

/// Returns the type and the default of one of [`KEYS`].
pub fn definition(key: &str) -> (Type, String) {
    match key {
        INTERVAL_MS => (Type::Int, INTERVAL_MS_DEFAULT.to_string()),
        _ => (Type::List, String::new()),
    }
}

/// Checks a setting of a subscription.
///
/// # Errors
/// Kafka's sentence.
pub fn check(key: &str, value: &str) -> Result<(), String> {
    match key {
        METRICS => Ok(()),
        INTERVAL_MS => match value.parse::<u64>() {
            Ok(100..=3_600_000) => Ok(()),
            _ => Err(format!(
                "Invalid value {value} for {key}, interval must be between 100 and 3600000 (1 hour)"
            )),
        },
        MATCH => words(value).try_for_each(|text| pattern(text).map(|_| ())),
        _ => Err(format!("Unknown client metrics configuration: {key}")),
    }
}

/// Returns the name under which a subscription's setting is stored.
pub fn stored_key(subscription: &str, key: &str) -> String {
    stored_names::name(KIND, &[subscription, key])
}

/// Returns the settings of each subscription, among those of all brokers.
pub fn subscriptions_in(
    configs: &BTreeMap<String, String>,
) -> BTreeMap<String, BTreeMap<&'static str, &str>> {
    let mut all: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (parts, value) in stored_names::of_kind(configs, KIND) {
        let [name, key] = &parts[..] else { continue };
        if let Some(key) = KEYS.iter().find(|known| *known == key) {
            all.entry(name.clone()).or_default().insert(*key, value);
        }
    }
    all
}

impl Subscription {
    /// Returns the subscription with these settings, which [`check`] has accepted.
    pub fn new(settings: &BTreeMap<&str, &str>) -> Self {
        let setting = |key| settings.get(key).copied().unwrap_or_default();
        Self {
            metrics: words(setting(METRICS)).map(str::to_owned).collect(),
            interval_ms: setting(INTERVAL_MS).parse().unwrap_or(INTERVAL_MS_DEFAULT),
            patterns: words(setting(MATCH)).filter_map(|text| pattern(text).ok()).collect(),
        }
    }

    fn is_for(&self, client: &ClientFacts<'_>) -> bool {
        self.patterns.iter().all(|(place, pattern)| pattern.is_match(client.0[*place]))
    }
}

/// What a client is asked to push.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Changes with the rest.
    pub id: i32,
    /// The beginnings of the names; `*` for all.
    pub metrics: Vec<String>,
    /// How often.
    pub interval: Duration,
}

impl Wanted {
    /// Returns whether a subscription asks for the metric.
    pub fn includes(&self, metric: &str) -> bool {
        self.metrics.iter().any(|prefix| prefix == ALL || metric.starts_with(prefix))
    }
}

/// Returns what is wanted of a client: of all subscriptions that are for it.
pub fn wanted(subscriptions: &[Subscription], client: &ClientFacts<'_>, instance: Uuid) -> Wanted {
    let mut metrics = BTreeSet::new();
    let mut interval_ms = INTERVAL_MS_DEFAULT;
    for subscription in subscriptions.iter().filter(|subscription| subscription.is_for(client)) {
        metrics.extend(subscription.metrics.iter().cloned());
        interval_ms = interval_ms.min(subscription.interval_ms);
    }
    if metrics.contains(ALL) {
        metrics = BTreeSet::from([ALL.to_owned()]);
    }
    let metrics: Vec<String> = metrics.into_iter().collect();
    let text = format!("{instance}{metrics:?}{interval_ms}");
    let id = crc32c::crc32c(text.as_bytes()).cast_signed();
    Wanted { id, metrics, interval: Duration::from_millis(interval_ms) }
}
