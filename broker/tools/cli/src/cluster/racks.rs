//! Finds the partitions that could span more racks than they do. They work, so this is advice, and
//! fails neither `cluster status --check` nor `cluster restart`.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::cluster::{ClusterDescription, Reassignment};
use ringlane_client::{NodeId, PartitionInfo};
use ringlane_command::output::{Table, list};
use serde_json::{Value, json};

/// A partition with several replicas in one rack, and none in another.
pub(super) struct Crowded<'a> {
    name: &'a (String, i32),
    replicas: &'a [NodeId],
    /// The rack of each replica. As in placement, brokers without a rack share one.
    racks: Vec<Option<&'a str>>,
}

pub(super) fn crowded<'a>(
    cluster: &'a ClusterDescription,
    partitions: &'a BTreeMap<(String, i32), PartitionInfo>,
    moving: &[Reassignment],
) -> Vec<Crowded<'a>> {
    let rack_of = BTreeMap::from_iter(cluster.brokers.iter().map(|it| (it.id, it.rack.as_deref())));
    let rack_count = BTreeSet::from_iter(rack_of.values()).len();
    let moving = BTreeSet::from_iter(moving.iter().map(|it| (&it.topic, it.partition)));
    let resting =
        partitions.iter().filter(|((topic, index), _)| !moving.contains(&(topic, *index)));
    let found = resting.filter_map(|(name, info)| {
        let racks = info.replicas.iter().map(|id| rack_of.get(id).copied());
        let racks: Vec<_> = racks.collect::<Option<_>>()?;
        let is_crowded = BTreeSet::from_iter(&racks).len() < racks.len().min(rack_count);
        is_crowded.then_some(Crowded { name, replicas: &info.replicas, racks })
    });
    found.collect()
}

/// Returns a table of the first `shown`, and the remedy.
pub(super) fn text(all: &[Crowded], shown: usize) -> String {
    let mut table = Table::new(&["IN TOO FEW RACKS", "REPLICAS", "RACKS"]);
    for Crowded { name: (topic, index), replicas, racks } in all.iter().take(shown) {
        let racks = Vec::from_iter(racks.iter().map(|rack| rack.unwrap_or("-")));
        table.row(vec![format!("{topic}-{index}"), list(replicas), racks.join(",")]);
    }
    let mut text = table.text();
    if shown < all.len() {
        text.push_str(&format!("and {} more: --all shows them\n", all.len() - shown));
    }
    text + "the loss of one rack can make these partitions unavailable: `ringlane cluster \
         rebalance` spreads them over more racks\n"
}

pub(super) fn json(all: &[Crowded]) -> Value {
    let one = |crowded: &Crowded| {
        let Crowded { name: (topic, partition), replicas, racks } = crowded;
        json!({ "topic": topic, "partition": partition, "replicas": replicas, "racks": racks })
    };
    all.iter().map(one).collect()
}
