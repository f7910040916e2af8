//! Decides which of a source topic's settings its copy gets.

use std::collections::BTreeMap;

use crate::source::admin::Setting;

/// These decide which records are accepted and kept. They are copied even where the source's topic
/// inherits them from its brokers: a shorter default retention here would delete records.
const ESSENTIAL: [&str; 12] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
];

/// These describe one cluster's brokers and storage.
const LOCAL_PREFIXES: [&str; 5] =
    ["follower.replication.", "leader.replication.", "local.", "remote.", "ringlane."];

#[derive(Default)]
pub(crate) struct Translated {
    /// The override of each setting that follows the source. `None` leaves it to the default.
    pub(crate) overrides: BTreeMap<String, Option<String>>,
    /// What the source's topic relies on and the copy lacks.
    pub(crate) dropped: Vec<String>,
}

pub(crate) fn translate(
    settings: &[Setting],
    defaults: &BTreeMap<String, String>,
    reject: &dyn Fn(&str, &str) -> Option<String>,
) -> Translated {
    let mut translated = Translated::default();
    for Setting { key, value, is_explicit } in settings {
        let differs = defaults.get(key) != Some(value);
        let is_wanted = *is_explicit || differs && ESSENTIAL.contains(&key.as_str());
        if LOCAL_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) {
            let text = || format!("{key}={value} is not copied: each cluster sets it for itself");
            translated.dropped.extend((is_wanted && differs).then(text));
        } else if let Some(reason) = is_wanted.then(|| reject(key, value)).flatten() {
            translated.dropped.push(format!("{key}={value} is not copied: {reason}"));
        } else {
            translated.overrides.insert(key.clone(), is_wanted.then(|| value.clone()));
        }
    }
    translated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inherited_retention_is_copied_and_an_unknown_setting_is_reported() {
        let settings = [
            ("retention.ms", "-1", false),
            ("retention.bytes", "-1", false),
            ("segment.bytes", "1000", false),
            ("remote.storage.enable", "true", true),
            ("vendor.feature", "on", true),
        ]
        .map(|(key, value, is_explicit)| Setting {
            key: key.into(),
            value: value.into(),
            is_explicit,
        });
        let defaults = [("retention.ms", "604800000"), ("retention.bytes", "-1")];
        let defaults = defaults.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let reject = |key: &str, _: &str| key.starts_with("vendor").then(|| "unknown".to_owned());
        let translated = translate(&settings, &defaults, &reject);
        let set = translated.overrides.iter().filter(|(_, value)| value.is_some());
        assert_eq!(set.map(|(key, _)| key).collect::<Vec<_>>(), ["retention.ms"]);
        assert_eq!(translated.dropped.len(), 2);
    }
}
