//! What a key of a `server.properties` comes to: a setting, under its own or another name, or nothing. Kafka's settings that
//! have no meaning here are known, so that a stock file starts with a warning for each line that it loses.

use super::aliases::{ALIASES, Alias};
use super::broker::BrokerConfig;
use super::kafka_only::KafkaOnly;
use super::security;
use super::topic::NOT_PREALLOCATED;

/// What a key comes to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Known {
    /// It is this setting, under its own name or another of the same meaning.
    Setting(&'static str),
    /// It is this setting in another unit: its value times this many milliseconds.
    InUnits(&'static str, i64),
    /// It has no effect, for this reason.
    WithoutEffect(&'static str),
}

const THREADS: &str = "Ringlane runs one shard (thread) per core, see ringlane.shards";
const CONTROLLER: &str = "Ringlane's controller manages this automatically";
const STREAM: &str = "leaders stream records to followers as they are appended";
const AT_ITS_TIME: &str =
    "transactions and transactional ids expire on their own timers, without a periodic check";
const KAFKAS_OWN: &str = "it tunes a part of Kafka that Ringlane does not have";
pub(super) const NO_WARMUP: &str = "the sticky assignor has no warm-up tasks";
const NOT_YET: &str =
    "Ringlane does not implement this feature yet, see docs/reference/protocol.md";

/// Returns what is known of a key.
pub(super) fn find(key: &str) -> Option<Known> {
    if let Some(setting) = BrokerConfig::SETTINGS.iter().find(|setting| setting.name == key) {
        return Some(Known::Setting(setting.name));
    }
    if let Some(alias) = Alias::find(key) {
        let in_units = |unit_ms| Known::InUnits(alias.setting, unit_ms);
        return Some(alias.unit_ms.map_or(Known::Setting(alias.setting), in_units));
    }
    Some(match key {
        "log.preallocate" => Known::WithoutEffect(NOT_PREALLOCATED),
        "num.network.threads"
        | "num.io.threads"
        | "log.cleaner.threads"
        | "background.threads"
        | "num.recovery.threads.per.data.dir"
        | "num.replica.fetchers"
        | "queued.max.requests" => Known::WithoutEffect(THREADS),
        key if CONTROLLERS.iter().any(|prefix| key.starts_with(prefix)) => {
            Known::WithoutEffect(CONTROLLER)
        }
        key if ["remote.log.", "rsm.", "rlmm."].iter().any(|prefix| key.starts_with(prefix)) => {
            Known::WithoutEffect("tiered storage is built in, see docs/tiered-storage.md")
        }
        key if key.starts_with("replica.") => Known::WithoutEffect(STREAM),
        "client.quota.callback.class" => Known::WithoutEffect(
            "Ringlane cannot load Java plugins: `ringlane quota` limits rates, and the budgets of \
             `ringlane rule` protect the disks",
        ),
        key if key.starts_with("quota.") => {
            Known::WithoutEffect("quotas are set while the broker runs: see `ringlane quota`")
        }
        key if key.starts_with("group.streams.") && key.ends_with(".warmup.replicas") => {
            Known::WithoutEffect(NO_WARMUP)
        }
        key if COORDINATORS.iter().any(|prefix| key.starts_with(prefix)) => {
            Known::WithoutEffect("the coordinators have no such setting; see --list-settings")
        }
        "transaction.two.phase.commit.enable" => Known::WithoutEffect(NOT_YET),
        key if key.starts_with("transaction.") => Known::WithoutEffect(AT_ITS_TIME),
        "message.max.bytes.per.partition" => return None,
        key if NOT_BUILT_YET.iter().any(|prefix| key.starts_with(prefix)) => {
            Known::WithoutEffect(NOT_YET)
        }
        _ => return None,
    })
}

/// Returns the names of the broker's settings, with their aliases.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let secure = security::SECURITY_SETTINGS.iter().map(|row| &row.setting);
    let settings = BrokerConfig::SETTINGS.iter().chain(secure).map(|setting| setting.name);
    settings.chain(ALIASES.iter().map(|alias| alias.name))
}

/// Returns why `key` has no effect, if it is a broker setting of Kafka that Ringlane ignores.
pub(super) fn reason_without_effect(key: &str) -> Option<&'static str> {
    match find(key) {
        Some(Known::WithoutEffect(reason)) => Some(reason),
        Some(_) => None,
        None => security::reason_without_effect(key).or(KafkaOnly::find(key).map(|_| KAFKAS_OWN)),
    }
}

const CONTROLLERS: &[&str] = &[
    "controller.quorum.",
    "controller.performance.",
    "controller.socket.",
    "initial.broker.registration.",
    "metadata.log.",
    "metadata.max.",
];

const COORDINATORS: &[&str] =
    &["share.", "group.consumer.", "group.share.", "group.streams.", "group.coordinator."];

const NOT_BUILT_YET: &[&str] = &[
    "log.flush.",
    "metric",
    "kafka.metrics.",
    "offsets.commit.",
    "offsets.load.",
    "offsets.topic.",
];
