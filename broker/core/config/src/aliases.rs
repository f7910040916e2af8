//! Kafka's other names for broker settings, and what was written under which name at startup.

use std::collections::BTreeMap;

use super::value::Type;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// Another name for a setting. It can only be given at startup.
pub struct Alias {
    /// The name as Kafka spells it.
    pub name: &'static str,
    /// The setting that it stands for.
    pub setting: &'static str,
    /// The type that DescribeConfigs reports.
    pub kind: Type,
    /// Kafka's default, where the alias has one of its own.
    pub default: Option<&'static str>,
    /// The milliseconds in its unit, if it is a duration.
    pub unit_ms: Option<i64>,
}

/// The aliases of one setting are in order of precedence.
pub const ALIASES: &[Alias] = &[
    Alias {
        name: "broker.id",
        setting: "node.id",
        kind: Type::Int,
        default: Some("-1"),
        unit_ms: None,
    },
    Alias { name: "log.dir", setting: "log.dirs", kind: Type::List, default: None, unit_ms: None },
    duration("log.retention.minutes", "log.retention.ms", None, MINUTE_MS),
    duration("log.retention.hours", "log.retention.ms", Some("168"), HOUR_MS),
    duration("log.roll.hours", "log.roll.ms", Some("168"), HOUR_MS),
    duration("log.roll.jitter.hours", "log.roll.jitter.ms", Some("0"), HOUR_MS),
    Alias {
        name: "log.flush.scheduler.interval.ms",
        setting: "log.flush.interval.ms",
        kind: Type::Long,
        default: Some("9223372036854775807"),
        unit_ms: Some(1),
    },
];

const fn duration(
    name: &'static str,
    setting: &'static str,
    default: Option<&'static str>,
    unit_ms: i64,
) -> Alias {
    Alias { name, setting, kind: Type::Int, default, unit_ms: Some(unit_ms) }
}

impl Alias {
    /// Returns the alias called `name`.
    pub fn find(name: &str) -> Option<&'static Self> {
        ALIASES.iter().find(|alias| alias.name == name)
    }

    /// Returns the aliases that stand for `setting`.
    pub fn all_of(setting: &str) -> impl Iterator<Item = &'static Self> + Clone {
        ALIASES.iter().filter(move |alias| alias.setting == setting)
    }
}

/// The values that a broker was started with, under the names that were used: settings, aliases,
/// and settings of Kafka that have no effect. It holds no secret.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StartupValues(BTreeMap<&'static str, String>);

impl StartupValues {
    /// Returns the value that was given under `name`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(super) fn insert(&mut self, name: &'static str, value: &str) {
        self.0.insert(name, value.to_owned());
    }

    /// Forgets the names of `setting` that normally win over `chosen`, the name that did win.
    /// `--set` can overrule them, and a client would otherwise take them for the ones in force.
    pub(super) fn forget_overruled(&mut self, setting: &str, chosen: &str) {
        if chosen.eq_ignore_ascii_case(setting) {
            return;
        }
        self.0.remove(setting);
        let is_stronger = |alias: &&Alias| !alias.name.eq_ignore_ascii_case(chosen);
        for alias in Alias::all_of(setting).take_while(is_stronger) {
            self.0.remove(alias.name);
        }
    }
}
