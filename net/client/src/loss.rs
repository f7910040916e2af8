//! Estimates what a change would delete at once. The commands and the console ask before it.

mod defaults;

use std::collections::BTreeMap;

pub use defaults::Defaults;
use defaults::{SETTINGS, as_topic_values};
use ringlane_properties::rounded::size;

use crate::configs::Resource;
use crate::{
    Admin, Client, ConfigEntry, ConfigResource, ConfigSource, Position, log_dirs, remote, route,
};

const TIERING: &str = "remote.storage.enable";
const BY_TIMESTAMP: &str = "ringlane.retention.by.timestamp";

/// A change that may delete records.
pub enum Change<'a> {
    /// The deletion of a topic.
    Delete(&'a str),
    /// With the new start offsets by partition.
    DeleteRecords(&'a str, BTreeMap<i32, i64>),
    /// New settings of a topic.
    Alter {
        /// Its name.
        topic: &'a str,
        /// The new values.
        set: &'a [(String, String)],
        /// The settings that go back to their defaults.
        unset: &'a [String],
    },
    /// New broker settings, which all topics follow.
    Defaults(Defaults<'a>),
}

/// What a topic would lose.
pub struct Loss {
    topic: String,
    /// Of one replica. `None` if it cannot be estimated, as without the permission to see sizes.
    bytes: Option<u64>,
    /// The offsets before the new start. 0 if their number is unknown.
    records: i64,
    is_tiered: bool,
}

impl Loss {
    /// Of a change of the brokers' settings whose effect is unknown.
    pub fn by_defaults() -> Self {
        let topic = "every topic that has no such setting of its own".to_owned();
        Self { topic, bytes: None, records: 0, is_tiered: false }
    }

    /// Says what is lost.
    pub fn sentence(&self) -> String {
        let sentence = match self.bytes {
            Some(bytes) => format!("this deletes up to about {} of {}", size(bytes), self.topic),
            None => format!("this may delete records of {}", self.topic),
        };
        let sentence = match self.records {
            0 => sentence,
            1 => format!("{sentence} (1 record)"),
            count => format!("{sentence} ({count} records)"),
        };
        let remote = "; what it deletes from the remote store cannot be brought back";
        sentence + if self.is_tiered { remote } else { "" }
    }
}

/// Returns what `changes` would delete.
pub async fn estimate(client: &Client, changes: &[Change<'_>]) -> Vec<Loss> {
    let mut losses = Vec::new();
    if !changes.iter().any(Change::may_delete) {
        return losses;
    }
    let sizes = Sizes::read(client).await;
    for change in changes.iter().filter(|change| change.may_delete()) {
        match change {
            Change::Delete(topic) => {
                losses.extend(sizes.loss(topic, |_| Some(Position::Latest), u64::MAX).await);
            }
            Change::DeleteRecords(topic, starts) => {
                let start = |index| starts.get(&index).map(|start| Position::Offset(*start));
                losses.extend(sizes.loss(topic, start, u64::MAX).await);
            }
            Change::Alter { topic, set, unset } => {
                let values = [set.to_vec(), defaults_of(client, unset).await].concat();
                losses.extend(sizes.by_values(topic, &values, None).await);
            }
            Change::Defaults(change) => {
                let found = sizes.by_defaults(change).await;
                losses.extend(found.unwrap_or_else(|| vec![Loss::by_defaults()]));
            }
        }
    }
    losses
}

impl Change<'_> {
    fn may_delete(&self) -> bool {
        let is_listed = |key: &String| {
            SETTINGS.contains(&key.as_str()) || key == TIERING || key == BY_TIMESTAMP
        };
        match self {
            Self::Delete(_) | Self::DeleteRecords(..) => true,
            Self::Alter { set, unset, .. } => {
                set.iter().map(|it| &it.0).chain(*unset).any(is_listed)
            }
            Self::Defaults(change) => change.may_delete(),
        }
    }
}

/// Returns a topic's settings, or none if the user may not see them.
async fn settings_of(client: &Client, topic: &str) -> Vec<ConfigEntry> {
    let resource = ConfigResource::Topic(topic.to_owned());
    Admin::new(client).describe_configs(&resource).await.unwrap_or_default()
}

/// Returns whether a topic is known to have `remote.storage.enable=true`.
pub async fn is_tiered(client: &Client, topic: &str) -> bool {
    let settings = settings_of(client, topic).await;
    settings.iter().any(|it| it.name == TIERING && it.value.as_deref() == Some("true"))
}

/// Estimates losses from the sizes that the brokers report.
struct Sizes<'a> {
    client: &'a Client,
    /// Of the largest replica of each partition. `None` if a broker does not say.
    bytes: Option<BTreeMap<(String, i32), u64>>,
    /// In the remote store, by tiered topic. `None` if a broker does not say.
    remote_bytes: Option<BTreeMap<String, u64>>,
}

impl<'a> Sizes<'a> {
    async fn read(client: &'a Client) -> Self {
        let read = async {
            let mut bytes = BTreeMap::new();
            for broker in route::live_brokers(client).await.ok()? {
                let directories = log_dirs::describe(client, broker).await.ok()?;
                for log in directories.into_iter().flat_map(|directory| directory.logs) {
                    let known: &mut u64 = bytes.entry((log.topic, log.partition)).or_default();
                    *known = log.bytes.max(*known);
                }
            }
            Some(bytes)
        };
        let status = remote::status(client).await.ok().filter(|it| it.unreachable.is_empty());
        let topics = status.map(|status| status.topics.into_iter());
        let remote_bytes =
            topics.map(|all| all.map(|(name, it)| (name, it.remote_bytes)).collect());
        Self { client, bytes: read.await, remote_bytes }
    }

    /// Returns whether the topic is tiered, and its size in the remote store if that is known.
    async fn remote(&self, topic: &str) -> (bool, Option<u64>) {
        if let Some(bytes) = self.remote_bytes.as_ref().and_then(|all| all.get(topic)) {
            return (true, Some(*bytes));
        }
        let is_tiered = is_tiered(self.client, topic).await;
        (is_tiered, (!is_tiered).then_some(0))
    }

    /// Returns the loss if each partition kept its records from `start` on, and `bytes_max` of them
    /// at most. `start` returns `None` for a partition that keeps all.
    async fn loss(
        &self,
        topic: &str,
        start: impl Fn(i32) -> Option<Position>,
        bytes_max: u64,
    ) -> Option<Loss> {
        let (is_tiered, remote_bytes) = self.remote(topic).await;
        let loss = |bytes| Loss { topic: topic.to_owned(), bytes, records: 0, is_tiered };
        let Ok(info) = self.client.topic(topic).await else { return None };
        let partitions = (0..).zip(&info.partitions);
        if partitions.clone().any(|(_, it)| it.leader.is_none()) {
            return Some(loss(None));
        }
        let mut offsets = Vec::new();
        for place in [None, Some(Position::Earliest), Some(Position::Latest)] {
            let at = |(index, _)| (index, place.or(start(index)).unwrap_or(Position::Earliest));
            let wanted = Vec::from_iter(partitions.clone().map(at));
            let Ok(found) = self.client.list_offsets(topic, &wanted).await else {
                return Some(loss(None));
            };
            offsets.push(found);
        }
        let (mut total, mut records, mut has_records) = (0, 0, false);
        let is_known = self.bytes.is_some() && remote_bytes.is_some();
        let counts =
            offsets[1].iter().zip(&offsets[2]).map(|(first, end)| end.offset - first.offset);
        // The brokers report only the sum over a topic's partitions.
        let remote_per_offset =
            remote_bytes.unwrap_or(0) as f64 / counts.sum::<i64>().max(1) as f64;
        for ((kept, first), end) in offsets[0].iter().zip(&offsets[1]).zip(&offsets[2]) {
            let key = (topic.to_owned(), first.partition);
            let bytes = self.bytes.as_ref().and_then(|all| all.get(&key)).copied().unwrap_or(0);
            let bytes = bytes + (remote_per_offset * (end.offset - first.offset) as f64) as u64;
            let kept = if kept.offset < 0 { end.offset } else { kept.offset };
            let share =
                (kept - first.offset).max(0) as f64 / (end.offset - first.offset).max(1) as f64;
            total += ((bytes as f64 * share.min(1.0)) as u64).max(bytes.saturating_sub(bytes_max));
            records += (kept.min(end.offset) - first.offset).max(0);
            has_records |= share > 0.0 || !is_known && bytes_max < u64::MAX;
        }
        // A limit in bytes may delete more records than these.
        let records = if bytes_max == u64::MAX { records } else { 0 };
        (has_records || total > 0).then(|| Loss { records, ..loss(is_known.then_some(total)) })
    }

    /// Returns the greatest loss of each topic on any broker, or `None` if that is unknown.
    async fn by_defaults(&self, change: &Defaults<'_>) -> Option<Vec<Loss>> {
        let (effects, mut losses) = (change.effects(self.client).await?, Vec::new());
        for topic in self.client.all_topics().await.ok()? {
            let mut found = Vec::new();
            for (before, after) in effects.iter().filter(|(before, after)| before != after) {
                found.extend(self.by_values(&topic.name, after, Some(before)).await);
            }
            losses.extend(found.into_iter().max_by_key(|loss| loss.bytes.unwrap_or(u64::MAX)));
        }
        Some(losses)
    }

    /// Returns the loss if the topic had these `values` instead of its own. With `old_defaults`,
    /// they replace those, and its own settings stay.
    async fn by_values(
        &self,
        topic: &str,
        values: &[(String, String)],
        old_defaults: Option<&[(String, String)]>,
    ) -> Option<Loss> {
        let ends_tiering = |(key, value): &(String, String)| {
            key == TIERING && value.trim().eq_ignore_ascii_case("false")
        };
        if values.iter().any(ends_tiering)
            && let (true, bytes @ (None | Some(1..))) = self.remote(topic).await
        {
            return Some(Loss { topic: topic.to_owned(), bytes, records: 0, is_tiered: true });
        }
        let current = settings_of(self.client, topic).await;
        let entry = |key: &str| current.iter().find(|it| it.name == key);
        let value = |key: &str, given: &[(String, String)]| {
            let is_own = entry(key).is_some_and(|it| it.source == ConfigSource::Topic);
            let stays = is_own && old_defaults.is_some();
            let given = given.iter().find(|(name, _)| name == key && !stays);
            let known = given.map(|it| it.1.clone()).or_else(|| entry(key)?.value.clone());
            // A topic whose settings are hidden counts as one that expires, without a limit so far.
            known.unwrap_or_else(|| if key == SETTINGS[2] { "delete" } else { "" }.to_owned())
        };
        let [mut old, new] = [old_defaults.unwrap_or_default(), values]
            .map(|given| SETTINGS.map(|key| value(key, given)));
        let by_timestamp = |given| value(BY_TIMESTAMP, given).trim().eq_ignore_ascii_case("true");
        if by_timestamp(values) && !by_timestamp(&[]) {
            // Records with old timestamps had no limit so far.
            old[0].clear();
        }
        let ([ms, bytes], policy) = ([0, 1].map(|at| tightened(&old, &new, at)), &new[2]);
        if policy.contains("compact") && !old[2].contains("compact") {
            // Any record may be replaced by a later one with its key.
            return self.loss(topic, |_| Some(Position::Latest), u64::MAX).await;
        }
        let now_ms = self.client.reactor().wall_clock_ms();
        let start = ms.map(|ms| Position::Timestamp(now_ms.saturating_sub_unsigned(ms).max(0)));
        ms.or(bytes)?;
        self.loss(topic, |_| start, bytes.unwrap_or(u64::MAX)).await
    }
}

/// Returns the new limit `SETTINGS[at]`, if it deletes more than the old one.
fn tightened(old: &[String; 3], new: &[String; 3], at: usize) -> Option<u64> {
    let limit =
        |of: &[String; 3]| of[at].trim().parse::<u64>().ok().filter(|_| of[2].contains("delete"));
    limit(new).filter(|new| limit(old).is_none_or(|old| *new < old))
}

/// Returns the values that a topic gets for the settings that it `unset`s.
async fn defaults_of(client: &Client, unset: &[String]) -> Vec<(String, String)> {
    let mut defaults = vec![(TIERING.to_owned(), "false".to_owned())];
    if unset.iter().any(|key| SETTINGS.contains(&key.as_str())) {
        let broker = route::live_brokers(client).await.unwrap_or_default().first().copied();
        let rows = Resource::broker(broker).describe(client).await.unwrap_or_default();
        let pair = |row: &serde_json::Value| {
            Some((row["name"].as_str()?.into(), row["value"].as_str()?.into()))
        };
        defaults.extend(as_topic_values(&Vec::from_iter(rows.iter().filter_map(pair))));
    }
    defaults.retain(|(key, _)| unset.contains(key));
    defaults
}
