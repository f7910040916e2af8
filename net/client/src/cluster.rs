//! The cluster as administrators see it: brokers, partitions, the quorum of controllers, what is moved.

use std::collections::BTreeMap;
use std::rc::Rc;

use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use ringlane_wire::messages::describe_quorum::response::ReplicaState;
use ringlane_wire::messages::describe_quorum::{PartitionData, TopicData};
use ringlane_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsResponsePartition,
};
use ringlane_wire::messages::{
    DescribeClusterRequest, DescribeConfigsRequest, DescribeQuorumRequest,
    DescribeTopicPartitionsRequest, ListPartitionReassignmentsRequest,
};
use ringlane_wire::{ApiKey, ErrorCode};
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::{NodeId, PartitionInfo, join_address};

/// The first version of DescribeCluster that names fenced brokers (KIP-1073).
const FENCED_FROM: i16 = 2;

/// The topic that Kafka takes for the controllers' log.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The registered brokers of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    /// The cluster's id.
    pub id: String,
    /// Its brokers, by id.
    pub brokers: Vec<BrokerDescription>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerDescription {
    /// Its id.
    pub id: NodeId,
    /// `host:port`.
    pub address: Rc<str>,
    /// Its rack, where it has one.
    pub rack: Option<String>,
    /// Whether the controller takes it for dead. Older clusters do not name such brokers.
    pub is_fenced: bool,
}

/// A partition that is on its way to other brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Who has it, those that get it included.
    pub replicas: Vec<NodeId>,
    /// Who gets it.
    pub adding: Vec<NodeId>,
    /// Who gives it up at the end.
    pub removing: Vec<NodeId>,
}

/// The controllers of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumDescription {
    /// The active one, if there is one.
    pub active: Option<NodeId>,
    /// The generation of its office.
    pub epoch: i32,
    /// Those that vote, by id.
    pub voters: Vec<ControllerDescription>,
    /// Those that only follow.
    pub observers: Vec<ControllerDescription>,
}

/// A controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerDescription {
    /// Its id.
    pub id: NodeId,
    /// Where its copy of the metadata log ends, if the active one knows.
    pub log_end: Option<i64>,
}

/// Returns the cluster's id and its brokers, also the fenced ones where the cluster tells them.
///
/// # Errors
/// When no broker can be asked.
pub async fn describe(client: &Client) -> Result<ClusterDescription, Error> {
    let mut retry = client.call_retry();
    loop {
        match ask(client).await {
            Ok(cluster) => return Ok(cluster),
            Err(error) => retry.after(error).await?,
        }
    }
}

/// The call of the console for a broker's counters, of which only the release is read.
#[derive(Serialize, Deserialize)]
struct TakeSample {}

/// The binary that a Ringlane broker runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Build {
    /// Its release.
    pub version: String,
    /// The commit that it was built from. Releases before 0.5.0 report none.
    pub commit: Option<String>,
}

impl std::fmt::Display for Build {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.commit {
            Some(commit) => write!(f, "{} ({commit})", self.version),
            None => f.write_str(&self.version),
        }
    }
}

impl Call for TakeSample {
    const NAME: &str = "monitor.sample";
    type Response = Build;
}

/// Returns the release that a Ringlane broker runs.
///
/// # Errors
/// As [`manage::call_node`].
pub async fn version(client: &Client, broker: NodeId) -> Result<String, Error> {
    Ok(build(client, broker).await?.version)
}

/// Returns the release that a Ringlane broker runs, with its commit.
///
/// # Errors
/// As [`manage::call_node`].
pub async fn build(client: &Client, broker: NodeId) -> Result<Build, Error> {
    manage::call_node(client, broker, &TakeSample {}).await
}

async fn ask(client: &Client) -> Result<ClusterDescription, Error> {
    let connection = client.any_broker().await?;
    let include_fenced_brokers = connection.version(ApiKey::DescribeCluster)? >= FENCED_FROM;
    let request = DescribeClusterRequest { include_fenced_brokers, ..Default::default() };
    let answer = connection.call(&request).await?;
    let response = answer.decode::<DescribeClusterRequest>()?;
    answer.check(response.error_code, "", response.error_message)?;
    let brokers = response.brokers.iter().map(|broker| BrokerDescription {
        id: broker.broker_id,
        address: join_address(broker.host, broker.port),
        rack: broker.rack.map(str::to_owned),
        is_fenced: broker.is_fenced,
    });
    let mut brokers: Vec<_> = brokers.collect();
    brokers.sort_by_key(|broker| broker.id);
    Ok(ClusterDescription { id: response.cluster_id.to_owned(), brokers })
}

/// Returns every partition of the cluster, by topic and index. Replicas are named by broker.
///
/// # Errors
/// When no broker can be asked.
pub async fn partitions(client: &Client) -> Result<BTreeMap<(String, i32), PartitionInfo>, Error> {
    let mut all = BTreeMap::new();
    let mut next: Option<(String, i32)> = None;
    loop {
        let cursor = next.as_ref().map(|(topic_name, partition_index)| Cursor {
            topic_name,
            partition_index: *partition_index,
        });
        let request = DescribeTopicPartitionsRequest { cursor, ..Default::default() };
        let page = client.call_any(&request, |answer| {
            let response = answer.decode::<DescribeTopicPartitionsRequest<'_>>()?;
            let mut page = Vec::new();
            // A topic in error is one that was deleted meanwhile.
            for topic in response.topics.iter().filter(|topic| topic.error_code.is_none()) {
                let name = topic.name.unwrap_or_default();
                let partitions = topic.partitions.iter();
                page.extend(partitions.map(|partition| {
                    ((name.to_owned(), partition.partition_index), info(partition))
                }));
            }
            let next = response.next_cursor.as_ref();
            let next = next.map(|next| (next.topic_name.to_owned(), next.partition_index));
            Ok((page, next))
        });
        let (page, behind) = page.await?;
        all.extend(page);
        // Whoever answers with the same page for ever is not asked for ever.
        if behind.is_none() || behind <= next {
            return Ok(all);
        }
        next = behind;
    }
}

/// Returns `min.insync.replicas` of each of `topics` that exists.
///
/// # Errors
/// When no broker can be asked.
pub async fn min_in_sync(
    client: &Client,
    topics: &[&str],
) -> Result<BTreeMap<String, usize>, Error> {
    let all = topic_setting(client, topics, "min.insync.replicas").await?.into_iter();
    Ok(all.filter_map(|(topic, value)| Some((topic, value.parse().ok()?))).collect())
}

/// Like [`min_in_sync`], without the topics whose minimum is only the brokers' built-in default.
///
/// # Errors
/// When no broker can be asked.
pub async fn given_min_in_sync(
    client: &Client,
    topics: &[&str],
) -> Result<BTreeMap<String, usize>, Error> {
    const DEFAULT: i8 = 5;
    let all = setting_from(client, topics, "min.insync.replicas", |it| it != DEFAULT).await?;
    Ok(all.into_iter().filter_map(|(topic, value)| Some((topic, value.parse().ok()?))).collect())
}

/// Returns those of `topics` that have `ringlane.commit=quorum`, and are durable.
///
/// # Errors
/// When no broker can be asked.
pub async fn committing_by_quorum(client: &Client, topics: &[&str]) -> Result<Vec<String>, Error> {
    let modes = topic_setting(client, topics, "ringlane.commit").await?;
    let topics = modes.iter().filter(|(_, mode)| *mode == "quorum").map(|(topic, _)| &**topic);
    let durable = topic_setting(client, &Vec::from_iter(topics), "ringlane.durable").await?;
    Ok(durable.into_iter().filter(|(_, value)| value == "true").map(|(topic, _)| topic).collect())
}

async fn topic_setting(
    client: &Client,
    topics: &[&str],
    key: &str,
) -> Result<BTreeMap<String, String>, Error> {
    setting_from(client, topics, key, |_| true).await
}

/// Leaves out the topics whose value has a source that `is_wanted` rejects.
async fn setting_from(
    client: &Client,
    topics: &[&str],
    key: &str,
    is_wanted: fn(i8) -> bool,
) -> Result<BTreeMap<String, String>, Error> {
    const TOPIC: i8 = 2;
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let resources = topics.iter().map(|topic| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic,
        configuration_keys: Some(vec![key]),
    });
    let resources = resources.collect();
    let request = DescribeConfigsRequest { resources, ..Default::default() };
    let described = client.call_any(&request, |answer| {
        let response = answer.decode::<DescribeConfigsRequest<'_>>()?;
        let of_topics = response.results.iter().filter_map(|result| {
            let config =
                result.configs.iter().find(|it| it.name == key && is_wanted(it.config_source))?;
            Some((result.resource_name.to_owned(), config.value?.to_owned()))
        });
        Ok(of_topics.collect())
    });
    described.await
}

/// Returns the partitions that are on their way to other brokers.
///
/// # Errors
/// When no broker can be asked, or it does not know.
pub async fn reassignments(client: &Client) -> Result<Vec<Reassignment>, Error> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let listed = client.call_any(&request, |answer| {
        let response = answer.decode::<ListPartitionReassignmentsRequest<'_>>()?;
        answer.check(response.error_code, "", response.error_message)?;
        let moving = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| Reassignment {
                topic: topic.name.to_owned(),
                partition: partition.partition_index,
                replicas: partition.replicas.clone(),
                adding: partition.adding_replicas.clone(),
                removing: partition.removing_replicas.clone(),
            })
        });
        Ok(moving.collect())
    });
    listed.await
}

/// Returns the controllers, as the broker that is asked knows them.
///
/// # Errors
/// When no broker can be asked, or it does not know.
pub async fn quorum(client: &Client) -> Result<QuorumDescription, Error> {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: METADATA_TOPIC, partitions }];
    let request = DescribeQuorumRequest { topics };
    let described = client.call_any(&request, |answer| {
        let response = answer.decode::<DescribeQuorumRequest<'_>>()?;
        answer.check(response.error_code, METADATA_TOPIC, response.error_message)?;
        let topic = response.topics.first().and_then(|topic| topic.partitions.first());
        let quorum = topic.ok_or_else(|| answer.lacks(METADATA_TOPIC))?;
        // Without an active controller the others are known all the same.
        if quorum.error_code != ErrorCode::NOT_LEADER_OR_FOLLOWER {
            answer.check(quorum.error_code, METADATA_TOPIC, quorum.error_message)?;
        }
        Ok(QuorumDescription {
            active: known(quorum.leader_id),
            epoch: quorum.leader_epoch,
            voters: controllers(&quorum.current_voters),
            observers: controllers(&quorum.observers),
        })
    });
    described.await
}

fn known(id: NodeId) -> Option<NodeId> {
    (id >= 0).then_some(id)
}

fn info(partition: &DescribeTopicPartitionsResponsePartition) -> PartitionInfo {
    PartitionInfo {
        leader: known(partition.leader_id),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes.clone(),
        isr: partition.isr_nodes.clone(),
        offline: partition.offline_replicas.clone(),
    }
}

fn controllers(replicas: &[ReplicaState]) -> Vec<ControllerDescription> {
    let controller = |replica: &ReplicaState| ControllerDescription {
        id: replica.replica_id,
        log_end: (replica.log_end_offset >= 0).then_some(replica.log_end_offset),
    };
    let mut all: Vec<_> = replicas.iter().map(controller).collect();
    all.sort_by_key(|controller| controller.id);
    all
}
