//! Lists, describes, creates and deletes topics.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ringlane_client::{NewTopic, NodeId, cluster, manage};
use serde::{Deserialize, Serialize};

use super::settings::Typed;
use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::monitor::{DescribeHealth, DescribeUsage, Fault, ListOfflineLogs};
use crate::records;

/// With `ringlane.core.endpoints`, a core's node id is its broker's plus a multiple of this.
const CORE_STRIDE: NodeId = 1_000_000;

#[derive(Default, Serialize)]
struct Row<'a> {
    name: &'a str,
    partitions: usize,
    replication: usize,
    offline: usize,
    under_replicated: usize,
    /// A partition has too few replicas in sync to take `acks=all`.
    is_below_minimum: bool,
    records: Option<i64>,
    bytes: Option<u64>,
    /// A partition is offline or its leader has not reported, so `records` and `bytes` lack it.
    is_lower_bound: bool,
}

type Partitions = BTreeMap<(String, i32), ringlane_client::PartitionInfo>;
/// By the broker that has reported it.
type Usage = BTreeMap<NodeId, Vec<(String, i64, u64)>>;

pub(super) async fn list(context: Context) -> Reply {
    // Unlike Metadata, this comes in pages, between which the shard serves others.
    let mut partitions = cluster::partitions(&context.client).await?;
    let usage = usage(&context).await.unwrap_or_default();
    mark_offline_logs(&context, &usage, &mut partitions).await;
    let below_minimum = below_minimum(&context, &partitions).await;
    let encode = move || {
        let mut rows = rows(&partitions, &usage);
        rows.iter_mut().for_each(|row| row.is_below_minimum = below_minimum.contains(row.name));
        Json::of(&rows)
    };
    context.client.reactor().compute(encode).await.map_err(ApiError::unavailable)
}

/// Returns the topics that reject `acks=all`, or none without Describe on the cluster.
async fn below_minimum(context: &Context, partitions: &Partitions) -> BTreeSet<String> {
    if partitions.values().all(|partition| partition.isr.len() >= partition.replicas.len()) {
        return BTreeSet::new();
    }
    let call = DescribeHealth { topic: None, names_all_topics: true };
    let examples = manage::call(&context.client, &call).await.unwrap_or_default().examples;
    examples.into_iter().filter(|it| it.0 == Fault::BelowMinIsr).map(|it| it.1).collect()
}

async fn usage(context: &Context) -> Result<Usage, ApiError> {
    let client = &context.client;
    client.refresh(&[]).await?;
    let brokers = client.brokers().into_iter().filter(|broker| broker.id < CORE_STRIDE);
    let call = async |id| {
        Some((id, context.part(manage::call_node(client, id, &DescribeUsage {})).await.ok()?))
    };
    Ok(join_all(brokers.map(|it| call(it.id))).await.into_iter().flatten().collect())
}

/// Asks the brokers that have reported their `usage`.
async fn mark_offline_logs(context: &Context, usage: &Usage, partitions: &mut Partitions) {
    let call = async |id| {
        (id, context.part(manage::call_node(&context.client, id, &ListOfflineLogs {})).await)
    };
    for (id, logs) in join_all(usage.keys().map(|id| call(*id))).await {
        for key in logs.unwrap_or_default() {
            if let Some(partition) = partitions.get_mut(&key) {
                partition.offline.push(id);
            }
        }
    }
}

fn rows<'a>(partitions: &'a Partitions, usage: &Usage) -> Vec<Row<'a>> {
    let mut rows = BTreeMap::<&str, Row<'_>>::new();
    for ((name, _), partition) in partitions {
        let replication = partition.replicas.len();
        let (records, bytes) = (!usage.is_empty()).then_some((0, 0)).unzip();
        let new = Row { name, replication, records, bytes, ..Row::default() };
        let row = rows.entry(name).or_insert(new);
        row.partitions += 1;
        // A partition that is being moved has additional replicas.
        row.replication = row.replication.min(replication);
        row.offline +=
            usize::from(partition.leader.is_none_or(|id| partition.offline.contains(&id)));
        row.under_replicated += usize::from(partition.isr.len() < replication);
        let has_reported =
            partition.leader.is_some_and(|id| usage.contains_key(&(id % CORE_STRIDE)));
        row.is_lower_bound |= row.offline > 0 || !has_reported;
    }
    for (name, records, bytes) in usage.values().flatten() {
        if let Some(row) = rows.get_mut(name.as_str()) {
            row.records = Some(row.records.unwrap_or(0).saturating_add(*records));
            row.bytes = Some(row.bytes.unwrap_or(0).saturating_add(*bytes));
        }
    }
    rows.into_values().collect()
}

#[derive(Serialize)]
struct Partition {
    index: i32,
    leader: Option<NodeId>,
    leader_epoch: i32,
    replicas: Vec<NodeId>,
    isr: Vec<NodeId>,
    start: Option<i64>,
    end: Option<i64>,
}

pub(super) async fn describe(context: Context) -> Reply {
    let topic = context.topic().await?;
    let led = records::led_partitions(&topic);
    let bounds = records::bounds(&context.client, &topic.name, &led, Default::default());
    let bounds = context.part(bounds).await.unwrap_or_default();
    let brokers = |nodes: &[NodeId]| nodes.iter().map(|node| node % CORE_STRIDE).collect();
    let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| Partition {
        index,
        leader: partition.leader.map(|node| node % CORE_STRIDE),
        leader_epoch: partition.leader_epoch,
        replicas: brokers(&partition.replicas),
        isr: brokers(&partition.isr),
        start: bounds.get(&index).map(|offsets| offsets.start),
        end: bounds.get(&index).map(|offsets| offsets.end),
    });
    Ok(Json::of(&partitions.collect::<Vec<_>>()))
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Creation {
    partitions: Option<i32>,
    replication: Option<i16>,
    settings: Vec<(String, String)>,
}

pub(super) async fn create(context: Context) -> Reply {
    let creation: Creation = context.body()?;
    let typed = Typed::read(creation.settings)?;
    if typed.is_doubtful {
        context.confirm(&typed.meanings)?;
    }
    let topic = NewTopic {
        name: context.text("topic")?.to_owned(),
        partition_count: creation.partitions,
        replication_factor: creation.replication,
        configs: typed.set,
    };
    context.admin().create_topic(&topic).await?;
    Ok(Json::of(&typed.meanings))
}

pub(super) async fn delete(context: Context) -> Reply {
    let topic = context.topic().await?;
    if topic.is_internal {
        return Err(ApiError::invalid(
            "This is an internal topic, in which the cluster stores group or transaction state. To \
             delete it anyway, use ringlane topic delete --internal.",
        ));
    }
    context.admin().delete_topic(&topic.name).await?;
    Ok(Json::done())
}

pub(super) async fn add_partitions(context: Context) -> Reply {
    context.admin().create_partitions(context.text("topic")?, context.number("count")?).await?;
    Ok(Json::done())
}
