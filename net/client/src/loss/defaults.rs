//! Works out which retention the topics would inherit after a change of the brokers' settings.

use std::collections::BTreeSet;

use crate::configs::{Layer, Resource};
use crate::{Client, NodeId, route};

/// The topic settings by which records are deleted. A broker's have the prefix `log.`.
pub(super) const SETTINGS: [&str; 3] = ["retention.ms", "retention.bytes", "cleanup.policy"];

/// Topic settings with their values.
pub(super) type Values = Vec<(String, String)>;

/// A change of the settings of one broker, or of all.
#[derive(Clone, Copy)]
pub struct Defaults<'a> {
    /// `None` for all.
    pub broker: Option<NodeId>,
    /// The new values.
    pub set: &'a [(String, String)],
    /// The settings whose values are removed.
    pub unset: &'a [String],
}

impl Defaults<'_> {
    /// Returns whether it can delete records, whatever the brokers have now.
    pub fn may_delete(&self) -> bool {
        let is_limit = |(_, value): &(String, String)| !value.starts_with('-') && !value.is_empty();
        as_topic_values(self.set).iter().any(is_limit)
            || self.unset.iter().any(|name| topic_key(name).is_some())
    }

    /// Returns the distinct pairs of what topics inherit from a broker before and after the change,
    /// or `None` if a broker does not say. Each broker deletes by its own values.
    pub(super) async fn effects(&self, client: &Client) -> Option<BTreeSet<(Values, Values)>> {
        let brokers = match self.broker {
            Some(broker) => vec![broker],
            None => route::live_brokers(client).await.ok()?,
        };
        let keys = SETTINGS.map(|key| format!("log.{key}"));
        let (keys, mut effects) = (keys.each_ref().map(String::as_str), BTreeSet::new());
        for broker in brokers {
            let all = Resource::broker(Some(broker)).layers(client, &keys).await.ok()?;
            let before = all.values().flat_map(|layers| in_force(layers)).collect();
            let after = all.iter().flat_map(|(name, layers)| in_force(&self.apply(name, layers)));
            effects.insert((before, after.collect()));
        }
        Some(effects)
    }

    /// Returns the `layers` of the setting `name` after the change.
    fn apply(&self, name: &str, layers: &[Layer]) -> Vec<Layer> {
        let source = if self.broker.is_some() { "broker" } else { "cluster" };
        let mut layers = layers.to_vec();
        layers.retain(|it| it.source != source || !self.unset.contains(&it.name));
        // A broker's own value overrides the cluster's.
        let at = layers.iter().take_while(|it| it.source == "broker" && source != "broker").count();
        let set = as_topic_values(self.set);
        if let Some((_, value)) = set.into_iter().find(|(key, _)| topic_key(name) == Some(key)) {
            layers.insert(at, Layer { name: name.to_owned(), value, source });
        }
        layers
    }
}

fn in_force(layers: &[Layer]) -> Values {
    as_topic_values(&Vec::from_iter(layers.first().map(|it| (it.name.clone(), it.value.clone()))))
}

/// Returns which of [`SETTINGS`] a broker's setting is the default of.
fn topic_key(name: &str) -> Option<&'static str> {
    match name.strip_prefix("log.")? {
        "retention.minutes" | "retention.hours" => Some("retention.ms"),
        name => SETTINGS.into_iter().find(|key| *key == name),
    }
}

/// Translates broker settings. The finest unit of the retention time comes first, and wins.
pub(super) fn as_topic_values(settings: &[(String, String)]) -> Values {
    let given = |name: &str| settings.iter().find(|(key, _)| key == name).map(|(_, it)| it.trim());
    let plain = SETTINGS.into_iter().filter_map(|key| {
        // An empty policy keeps every record.
        let value = given(&format!("log.{key}")).filter(|it| !it.is_empty() || key == SETTINGS[2]);
        Some((key.to_owned(), value?.to_owned()))
    });
    let coarse =
        [("minutes", 60_000), ("hours", 3_600_000)].into_iter().filter_map(|(unit, ms)| {
            let count: i64 = given(&format!("log.retention.{unit}"))?.parse().ok()?;
            Some(("retention.ms".to_owned(), count.saturating_mul(ms).to_string()))
        });
    plain.chain(coarse).collect()
}

#[test]
fn a_change_uncovers_the_next_value_and_leaves_stronger_ones() {
    let name = "log.retention.ms";
    let layer =
        |name: &str, value: &str, source| Layer { name: name.into(), value: value.into(), source };
    let layers = [
        layer(name, "-1", "broker"),
        layer(name, "5", "cluster"),
        layer("log.retention.hours", "1", "startup"),
    ];
    let (set, unset) = ([(name.to_owned(), "7".to_owned())], [name.to_owned()]);
    for (broker, set, unset, from, expected) in [
        (Some(1), &[][..], &unset[..], 0, "5"),
        (Some(1), &[], &unset, 1, "5"),
        (None, &[], &unset, 0, "-1"),
        (None, &[], &unset, 1, "3600000"),
        (Some(1), &set, &[], 0, "7"),
        (None, &set, &[], 0, "-1"),
        (None, &set, &[], 1, "7"),
    ] {
        let after = Defaults { broker, set, unset }.apply(name, &layers[from..]);
        assert_eq!(in_force(&after), [("retention.ms".to_owned(), expected.to_owned())]);
    }
}
