//! Rules for topics: what the topics with a prefix may be, and how much they may take together.

use std::collections::BTreeMap;
use std::fmt;

use ringlane_properties::Unit;
use serde::{Deserialize, Serialize};

use crate::manage::Call;

/// The subject that bounds a topic's replication factor.
pub const REPLICAS: &str = "replicas";
/// The subject that bounds a topic's partitions.
pub const PARTITIONS: &str = "partitions";
/// The budget for the partitions of all topics with the prefix.
pub const TOTAL_PARTITIONS: &str = "total.partitions";
/// The budget for the disk space that their retention reserves.
pub const TOTAL_BYTES: &str = "total.bytes";

/// Bounds by their subject: one of this module's constants, or a topic setting.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rule {
    /// The rule holds for the topics whose names begin with it. It may be empty.
    pub prefix: String,
    /// The lowest values.
    pub min: BTreeMap<String, String>,
    /// The highest values.
    pub max: BTreeMap<String, String>,
    /// The only values.
    pub allow: BTreeMap<String, Vec<String>>,
}

impl Rule {
    /// Returns what it bounds. A subject with several bounds is repeated.
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        self.min.keys().chain(self.max.keys()).chain(self.allow.keys()).map(String::as_str)
    }

    /// Returns whether it bounds nothing, and so stands for no rule.
    pub fn is_empty(&self) -> bool {
        self.subjects().next().is_none()
    }

    /// Returns the budget [`TOTAL_PARTITIONS`] or [`TOTAL_BYTES`].
    pub fn budget(&self, subject: &str) -> Option<u64> {
        self.max.get(subject)?.parse().ok()
    }
}

/// Writes a value of `subject`, and after a large time or size what that is in words.
pub fn amount(subject: &str, value: &str) -> String {
    match Unit::of_setting(subject).zip(value.parse().ok().filter(|number| *number >= 100_000)) {
        Some((unit, number)) => format!("{value} ({})", unit.describe(number)),
        None => value.to_owned(),
    }
}

impl fmt::Display for Rule {
    /// Writes the bounds, as in `replicas>=3, cleanup.policy=delete or compact`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let min = self.min.iter().map(|(key, value)| format!("{key}>={}", amount(key, value)));
        let max = self.max.iter().map(|(key, value)| format!("{key}<={}", amount(key, value)));
        let allow =
            self.allow.iter().map(|(subject, all)| format!("{subject}={}", all.join(" or ")));
        f.write_str(&Vec::from_iter(min.chain(max).chain(allow)).join(", "))
    }
}

/// Returns all rules, in order of prefix. Needs DescribeConfigs on the cluster.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ListRules {}

impl Call for ListRules {
    const NAME: &str = "rules.list";
    type Response = Vec<Rule>;
}

/// Replaces the rule of a prefix. An empty one deletes it. Needs AlterConfigs on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetRule {
    /// The new rule.
    pub rule: Rule,
    /// Checks it, and changes nothing.
    pub validate_only: bool,
}

impl Call for SetRule {
    const NAME: &str = "rules.set";
    type Response = ();
}

/// Asks what the topics with each prefix reserve. Needs DescribeConfigs on the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DescribeReservations {
    /// They need not have a rule.
    pub prefixes: Vec<String>,
}

impl Call for DescribeReservations {
    const NAME: &str = "rules.reservations";
    type Response = Vec<Reservation>;
}

/// What the topics with one prefix count against its budgets. Internal topics do not count.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Reservation {
    /// How many topics there are.
    pub topics: u64,
    /// Their partitions.
    pub partitions: u64,
    /// The most that retention lets all their replicas keep on disks.
    pub bytes: u64,
    /// The topics without a limit in bytes, which `bytes` leaves out.
    pub unlimited_topics: u64,
}

/// Lists the topics that break a rule, such as those that are older than it. Needs DescribeConfigs
/// on the cluster, and leaves out the topics that the caller may not describe.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListViolations {
    /// Only topics with this prefix.
    pub prefix: String,
}

impl Call for ListViolations {
    const NAME: &str = "rules.violations";
    const IS_LARGE: bool = true;
    /// Each topic, with a sentence for each bound that it breaks.
    type Response = Vec<(String, Vec<String>)>;
}

/// Checks several changes of topics together, and changes nothing. It fails with POLICY_VIOLATION.
/// Needs Describe on each topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckTopics {
    /// They replace the stored rules of their prefixes for this check.
    pub rules: Vec<Rule>,
    /// The topics as they would be.
    pub topics: Vec<PlannedTopic>,
}

impl Call for CheckTopics {
    const NAME: &str = "rules.check";
    type Response = ();
}

/// A new topic, or the change of one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PlannedTopic {
    /// Its name.
    pub name: String,
    /// `None` keeps their number, or takes the default.
    pub partitions: Option<i32>,
    /// `None` keeps their number, or takes the default.
    pub replicas: Option<i16>,
    /// The settings that it gets.
    pub set: Vec<(String, String)>,
    /// The settings that go back to their defaults.
    pub unset: Vec<String>,
}
