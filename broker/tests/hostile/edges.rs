//! Nulls, nothing at all, zero and the same thing twice: what Apache Kafka 4.4.0 answers to them.

use ringlane_wire::messages as m;
use ringlane_wire::messages::create_partitions::CreatePartitionsTopic;
use ringlane_wire::messages::create_topics::CreatableTopic;
use ringlane_wire::messages::delete_topics::DeleteTopicState;
use ringlane_wire::messages::describe_configs::DescribeConfigsResource;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic};
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::metadata::MetadataRequestTopic;
use ringlane_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use ringlane_wire::{ErrorCode, Uuid};

use crate::support::broker::Broker;
use crate::support::raw::{Raw, ask};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

fn create(connection: &mut Raw, names: &[&str]) -> Vec<(String, ErrorCode)> {
    let topic = |name| CreatableTopic {
        name,
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let topics = names.iter().copied().map(topic).collect();
    let request = m::CreateTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() };
    ask(connection, 7, &request, |answer| {
        answer.topics.iter().map(|topic| (topic.name.to_owned(), topic.error_code)).collect()
    })
}

/// The topic's error and id, as Metadata has them.
fn look(connection: &mut Raw, name: &str, may_create: bool) -> (ErrorCode, Uuid) {
    let topic = MetadataRequestTopic { name: Some(name), ..Default::default() };
    let request = m::MetadataRequest {
        topics: Some(vec![topic.clone(), topic]),
        allow_auto_topic_creation: may_create,
        ..Default::default()
    };
    ask(connection, 12, &request, |answer| {
        let [topic] = &answer.topics[..] else { panic!("one topic, once: {answer:?}") };
        (topic.error_code, topic.topic_id)
    })
}

#[test]
fn nobody_creates_a_topic_of_the_controllers_name() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    let name = "__cluster_metadata";
    let created = create(&mut connection, &[name, "a"]);
    let expected = [(name, ErrorCode::INVALID_REQUEST), ("a", ErrorCode::NONE)];
    assert_eq!(created, expected.map(|(name, code)| (name.to_owned(), code)));
    let unknown = (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Uuid::ZERO);
    assert_eq!(look(&mut connection, name, true), unknown);
    assert_eq!(look(&mut connection, "b", true).0, ErrorCode::NONE, "others are created");
}

#[test]
fn a_topic_that_is_named_twice_is_refused_once() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    let refused = |name: &str| vec![(name.to_owned(), ErrorCode::INVALID_REQUEST)];
    assert_eq!(create(&mut connection, &["a", "a", "a"]), refused("a"));
    create(&mut connection, &["a"]);
    let (_, id) = look(&mut connection, "a", false);

    let more = |count| CreatePartitionsTopic { name: "a", count, assignments: None };
    let topics = vec![more(2), more(3)];
    let request = m::CreatePartitionsRequest { topics, timeout_ms: 10_000, ..Default::default() };
    let results = ask(&mut connection, 3, &request, |answer| {
        let results = answer.results.iter();
        results.map(|result| (result.name.to_owned(), result.error_code)).collect::<Vec<_>>()
    });
    assert_eq!(results, refused("a"));

    let mut delete = |version, names: &[&'static str], states: &[(Option<&'static str>, Uuid)]| {
        let state = |(name, topic_id)| DeleteTopicState { name, topic_id };
        let request = m::DeleteTopicsRequest {
            topic_names: names.to_vec(),
            topics: states.iter().copied().map(state).collect(),
            timeout_ms: 10_000,
        };
        let codes = ask(&mut connection, version, &request, |answer| {
            answer.responses.iter().map(|response| response.error_code).collect::<Vec<_>>()
        });
        (codes, look(&mut connection, "a", false).0)
    };
    let stays = (vec![ErrorCode::INVALID_REQUEST], ErrorCode::NONE);
    let (name, no_id) = (Some("a"), Uuid::ZERO);
    assert_eq!(delete(5, &["a", "a"], &[]), stays);
    assert_eq!(delete(6, &[], &[(name, no_id), (name, no_id)]), stays);
    assert_eq!(delete(6, &[], &[(None, id), (None, id)]), stays);
    assert_eq!(delete(6, &[], &[(None, id), (name, no_id)]), stays);
    assert_eq!(delete(6, &[], &[(name, id)]), stays, "both name and id");
    assert_eq!(delete(6, &[], &[(None, no_id)]), stays, "neither");
    let gone = (vec![ErrorCode::NONE], ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(delete(6, &[], &[(None, id)]), gone);
}

#[test]
fn no_topic_has_the_zero_id() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    let partition_data = vec![PartitionProduceData { index: 0, records: None }];
    let topic_data = vec![TopicProduceData { partition_data, ..Default::default() }];
    let request = m::ProduceRequest { acks: 1, topic_data, ..Default::default() };
    let produced = ask(&mut connection, 13, &request, |answer| {
        answer.responses[0].partition_responses[0].error_code
    });
    assert_eq!(produced, ErrorCode::UNKNOWN_TOPIC_ID);
    let partitions = vec![FetchPartition::default()];
    let topics = vec![FetchTopic { partitions, ..Default::default() }];
    let request = m::FetchRequest { topics, ..Default::default() };
    let fetched =
        ask(&mut connection, 13, &request, |answer| answer.responses[0].partitions[0].error_code);
    assert_eq!(fetched, ErrorCode::UNKNOWN_TOPIC_ID);
}

/// A setting, what to do with it, and its value.
type Change<'a> = (&'a str, i8, Option<&'a str>);

fn alter(connection: &mut Raw, resources: &[(i8, &str, &[Change])]) -> Vec<ErrorCode> {
    let config =
        |&(name, config_operation, value): &_| AlterableConfig { name, config_operation, value };
    let resources = resources.iter().map(|&(resource_type, resource_name, configs)| {
        let configs = configs.iter().map(config).collect();
        AlterConfigsResource { resource_type, resource_name, configs }
    });
    let resources = resources.collect();
    let request = m::IncrementalAlterConfigsRequest { resources, ..Default::default() };
    ask(connection, 1, &request, |answer| {
        answer.responses.iter().map(|response| response.error_code).collect()
    })
}

/// The settings of a resource that are asked for.
fn describe(
    connection: &mut Raw,
    resource_type: i8,
    resource_name: &str,
    keys: Option<Vec<&str>>,
) -> Result<Vec<(String, String)>, ErrorCode> {
    let resource =
        DescribeConfigsResource { resource_type, resource_name, configuration_keys: keys };
    let request = m::DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    ask(connection, 4, &request, |answer| {
        let result = &answer.results[0];
        let configs = result.configs.iter();
        let pair =
            |name: &str, value: Option<&str>| (name.to_owned(), value.unwrap_or("").to_owned());
        match result.error_code {
            ErrorCode::NONE => Ok(configs.map(|config| pair(config.name, config.value)).collect()),
            error_code => Err(error_code),
        }
    })
}

/// MirrorMaker 2 removes every setting that the other topic has not set, whatever version has it.
#[test]
fn a_setting_that_is_not_there_can_be_removed() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    create(&mut connection, &["a"]);
    let changes = [("retention.ms", SET, Some("5000000")), ("preallocate", DELETE, None)];
    assert_eq!(alter(&mut connection, &[(TOPIC, "a", &changes)]), [ErrorCode::NONE]);
    let retention = describe(&mut connection, TOPIC, "a", Some(vec!["retention.ms"]));
    assert_eq!(retention, Ok(vec![("retention.ms".to_owned(), "5000000".to_owned())]));
    let all = describe(&mut connection, TOPIC, "a", None).expect("it is there");
    assert!(all.len() > 10, "{all:?}");
    assert_eq!(describe(&mut connection, TOPIC, "a", Some(Vec::new())), Ok(all), "no key: all");
}

#[test]
fn a_resource_that_is_named_twice_stays_as_it_is() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    create(&mut connection, &["a", "b"]);
    let change = [("segment.ms", SET, Some("5000"))];
    let change = &change[..];
    let twice = [(TOPIC, "a", change), (TOPIC, "b", change), (TOPIC, "a", change)];
    let codes = [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::INVALID_REQUEST];
    assert_eq!(alter(&mut connection, &twice), codes);
    let mut segment_ms = |topic| {
        let found = describe(&mut connection, TOPIC, topic, Some(vec!["segment.ms"]));
        found.expect("it is there").remove(0).1
    };
    assert_eq!((&*segment_ms("a"), &*segment_ms("b")), ("604800000", "5000"));
    let nobodys = [(TOPIC, "", change), (TOPIC, "a b", change), (TOPIC, "c", change)];
    let codes = [
        ErrorCode::INVALID_REQUEST,
        ErrorCode::INVALID_TOPIC_EXCEPTION,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ];
    assert_eq!(alter(&mut connection, &nobodys), codes);
}

/// Administrators take the nodes of Metadata for brokers.
#[test]
fn the_settings_of_every_node_that_is_named_can_be_asked_for_and_altered() {
    let broker = Broker::start(&["ringlane.core.endpoints=true", "ringlane.shards=2"]);
    let mut connection = Raw::connect(&broker.address);
    let nodes = ask(&mut connection, 12, &m::MetadataRequest::default(), |answer| {
        answer.brokers.iter().map(|node| node.node_id).collect::<Vec<_>>()
    });
    assert_eq!(nodes.len(), 3, "the broker and its two cores: {nodes:?}");
    for node in nodes {
        let (name, value) = (node.to_string(), format!("{}", 2_000_000 + node));
        let change = [("message.max.bytes", SET, Some(&*value))];
        assert_eq!(alter(&mut connection, &[(BROKER, &name, &change)]), [ErrorCode::NONE]);
        let found = describe(&mut connection, BROKER, "1", Some(vec!["message.max.bytes"]));
        assert_eq!(found, Ok(vec![("message.max.bytes".to_owned(), value)]), "{name}");
        assert!(describe(&mut connection, BROKER, &name, None).is_ok(), "{name}");
    }
    for other in ["0", "2", "3000001", "1000002", "-1", "x"] {
        let found = describe(&mut connection, BROKER, other, None);
        assert_eq!(found, Err(ErrorCode::INVALID_REQUEST), "{other}");
    }
}

#[test]
fn what_a_client_may_do_is_told_when_it_asks() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    create(&mut connection, &["a"]);
    for (is_asked, topic, cluster) in [(true, 3576, 8096), (false, i32::MIN, i32::MIN)] {
        let request = m::MetadataRequest {
            topics: None,
            include_cluster_authorized_operations: is_asked,
            include_topic_authorized_operations: is_asked,
            ..Default::default()
        };
        let told = ask(&mut connection, 8, &request, |answer| {
            (answer.topics[0].topic_authorized_operations, answer.cluster_authorized_operations)
        });
        assert_eq!(told, (topic, cluster));
        let request = m::DescribeClusterRequest {
            include_cluster_authorized_operations: is_asked,
            ..Default::default()
        };
        let told = ask(&mut connection, 1, &request, |answer| answer.cluster_authorized_operations);
        assert_eq!(told, cluster);
    }
}

/// KIP-1242.
#[test]
fn a_client_that_means_another_broker_is_told() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    let cluster = ask(&mut connection, 12, &m::MetadataRequest::default(), |answer| {
        answer.cluster_id.expect("a cluster has an id").to_owned()
    });
    let mut error_code = |cluster_id, node_id| {
        let request = m::ApiVersionsRequest {
            client_software_name: "client",
            client_software_version: "1.0",
            cluster_id,
            node_id,
        };
        ask(&mut connection, 5, &request, |answer| answer.error_code)
    };
    let own = Some(&*cluster);
    assert_eq!(error_code(None, -1), ErrorCode::NONE);
    assert_eq!(error_code(own, 1), ErrorCode::NONE);
    for (cluster_id, node_id) in [(own, 2), (own, 0), (own, -2), (Some("other"), 1), (Some(""), 1)]
    {
        let expected = ErrorCode::REBOOTSTRAP_REQUIRED;
        assert_eq!(error_code(cluster_id, node_id), expected, "{cluster_id:?} {node_id}");
    }
    for (cluster_id, node_id) in [(own, -1), (None, 1), (Some(""), -1)] {
        let expected = ErrorCode::INVALID_REQUEST;
        assert_eq!(error_code(cluster_id, node_id), expected, "{cluster_id:?} {node_id}");
    }
}

#[test]
fn a_producer_knows_both_its_id_and_its_epoch_or_neither() {
    let broker = Broker::start(&[]);
    let mut connection = Raw::connect(&broker.address);
    let mut error_code = |transactional_id, producer_id, producer_epoch| {
        let request = m::InitProducerIdRequest {
            transactional_id,
            transaction_timeout_ms: 1000,
            producer_id,
            producer_epoch,
        };
        ask(&mut connection, 3, &request, |answer| answer.error_code)
    };
    assert_eq!(error_code(None, -1, -1), ErrorCode::NONE);
    assert_eq!(error_code(None, 3, 2), ErrorCode::NONE);
    assert_eq!(error_code(None, 3, -1), ErrorCode::INVALID_REQUEST);
    assert_eq!(error_code(None, -1, 2), ErrorCode::INVALID_REQUEST);
    assert_eq!(error_code(Some(""), -1, -1), ErrorCode::INVALID_REQUEST);
}
