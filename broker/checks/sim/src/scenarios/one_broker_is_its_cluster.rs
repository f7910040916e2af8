//! A broker that is alone answers what administrators ask of clusters: its quorum, reassignments, elections, features.

use ringlane_reactor::sim::CrashKind;
use ringlane_wire::frame::decode_response;
use ringlane_wire::messages::alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignableTopic,
};
use ringlane_wire::messages::describe_quorum::{PartitionData, TopicData};
use ringlane_wire::messages::elect_leaders::TopicPartitions;
use ringlane_wire::messages::update_features::FeatureUpdateKey;
use ringlane_wire::messages::*;
use ringlane_wire::{ErrorCode, Request};

use super::create;
use crate::client::Client;
use crate::cluster::Cluster;

/// The answer to `R` in its newest version.
fn decode<R: Request>(frame: &[u8]) -> R::Response<'_> {
    let version = *R::API_KEY.versions().end();
    decode_response::<R>(frame, version).expect("an answer that decodes").1
}

/// Returns the broker's number, by what it says of its quorum.
async fn leader(client: &mut Client) -> i32 {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata", partitions }];
    let frame = client.ask(&DescribeQuorumRequest { topics }).await.expect("a good network");
    let answer = decode::<DescribeQuorumRequest<'_>>(&frame);
    let quorum = &answer.topics[0].partitions[0];
    assert_eq!((quorum.error_code, quorum.current_voters.len()), (ErrorCode::NONE, 1));
    let voter = &quorum.current_voters[0];
    assert_eq!((voter.replica_id, voter.log_end_offset), (quorum.leader_id, quorum.high_watermark));
    assert!(quorum.observers.is_empty(), "nobody learns");
    quorum.leader_id
}

/// Asks for a move of the topic's only partition, and returns the partition's code.
async fn reassign(client: &mut Client, replicas: Option<Vec<i32>>) -> ErrorCode {
    let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
    let topics = vec![ReassignableTopic { name: "orders", partitions }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    let frame = client.ask(&request).await.expect("a good network");
    let answer = decode::<AlterPartitionReassignmentsRequest<'_>>(&frame);
    answer.responses[0].partitions[0].error_code
}

async fn elect(client: &mut Client, partition: i32) -> ErrorCode {
    let topic = TopicPartitions { topic: "orders", partitions: vec![partition] };
    let request = ElectLeadersRequest { topic_partitions: Some(vec![topic]), ..Default::default() };
    let frame = client.ask(&request).await.expect("a good network");
    let answer = decode::<ElectLeadersRequest<'_>>(&frame);
    answer.replica_election_results[0].partition_result[0].error_code
}

#[test]
fn it_has_all_replicas_and_leads_them() {
    let mut cluster = Cluster::serving(1);
    create(&mut cluster, "orders");
    cluster.client(|mut client| async move {
        let own = leader(&mut client).await;
        assert_eq!(reassign(&mut client, Some(vec![own])).await, ErrorCode::NONE);
        let nowhere = reassign(&mut client, Some(vec![own + 1])).await;
        assert_eq!(nowhere, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
        let stopped = reassign(&mut client, None).await;
        assert_eq!(stopped, ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
        assert_eq!(elect(&mut client, 0).await, ErrorCode::ELECTION_NOT_NEEDED);
        assert_eq!(elect(&mut client, 1).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let everything = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
        let frame = client.ask(&everything).await.expect("a good network");
        let answer = decode::<ListPartitionReassignmentsRequest<'_>>(&frame);
        assert!(answer.topics.is_empty(), "nothing is on its way");
        let frame = client.ask(&UnregisterBrokerRequest { broker_id: own }).await;
        let frame = frame.expect("a good network");
        let refused = decode::<UnregisterBrokerRequest>(&frame).error_code;
        assert_eq!(refused, ErrorCode::INVALID_REQUEST, "it is alive");
    });
}

/// Finalizes the levels in force, and asks for one that is unknown.
async fn finalize(client: &mut Client) {
    let frame = client.ask(&asked_by_name()).await;
    let frame = frame.expect("a good network");
    let features = decode::<ApiVersionsRequest<'_>>(&frame).finalized_features;
    assert!(!features.is_empty(), "there are features");
    for (above, expected) in [(0, ErrorCode::NONE), (1, ErrorCode::INVALID_UPDATE_VERSION)] {
        let updates = features.iter().map(|feature| FeatureUpdateKey {
            feature: feature.name,
            max_version_level: feature.max_version_level + above,
            ..Default::default()
        });
        let feature_updates = updates.collect();
        let request = UpdateFeaturesRequest { feature_updates, ..Default::default() };
        let frame = client.ask(&request).await.expect("a good network");
        assert_eq!(decode::<UpdateFeaturesRequest<'_>>(&frame).error_code, expected);
    }
}

fn asked_by_name() -> ApiVersionsRequest<'static> {
    ApiVersionsRequest {
        client_software_name: "sim",
        client_software_version: "1",
        ..Default::default()
    }
}

/// Replaces the topic's settings by one.
async fn set_only(client: &mut Client, name: &str, value: &str) {
    let resource = AlterConfigsResource {
        resource_type: 2,
        resource_name: "orders",
        configs: vec![AlterableConfig { name, value: Some(value) }],
    };
    let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
    let frame = client.ask(&request).await.expect("a good network");
    let answer = decode::<AlterConfigsRequest<'_>>(&frame);
    assert_eq!(answer.responses[0].error_code, ErrorCode::NONE);
}

/// Returns the settings of the topic that are not the defaults.
async fn settings(client: &mut Client) -> Vec<(String, String)> {
    let resource = describe_configs::DescribeConfigsResource {
        resource_type: 2,
        resource_name: "orders",
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let frame = client.ask(&request).await.expect("a good network");
    let answer = decode::<DescribeConfigsRequest<'_>>(&frame);
    let of_topic = answer.results[0].configs.iter().filter(|config| config.config_source == 1);
    of_topic
        .map(|config| (config.name.to_owned(), config.value.unwrap_or_default().to_owned()))
        .collect()
}

#[test]
fn settings_that_replace_all_others_and_features_survive_a_crash() {
    let mut cluster = Cluster::serving(2);
    create(&mut cluster, "orders");
    cluster.client(|mut client| async move {
        finalize(&mut client).await;
        set_only(&mut client, "segment.ms", "60000").await;
        set_only(&mut client, "retention.ms", "70000").await;
    });
    cluster.restart(CrashKind::Power);
    cluster.client(|mut client| async move {
        let left = [("retention.ms".to_owned(), "70000".to_owned())];
        assert_eq!(settings(&mut client).await, left);
        finalize(&mut client).await;
    });
}
