//! What version 1 wrote is read, and means what it meant.

use std::sync::Arc;

use openraft::EntryPayload;

use super::parts::{ConfigChange1, ConfigResource1, ManualAssignment1};
use super::*;
use crate::extension::Proposal;
use crate::image::ClusterImage;
use crate::raft::store::frame::{self, Kind};
use crate::raft::types::Entry;

fn endpoint() -> Endpoint1 {
    Endpoint1 { listener: "PLAINTEXT".to_owned(), host: "localhost".to_owned(), port: 9092 }
}

fn log_id(index: u64) -> LogId1 {
    LogId1 { term: 4, node: 1, index }
}

fn membership() -> Membership1 {
    Membership1 { configs: vec![vec![1]], nodes: vec![1, 2] }
}

/// Every command that there was.
fn commands() -> Vec<Command1> {
    let (id, broker) = ([5; 16], 1);
    let (partition, core) = (0, 1);
    let configs: BTreeMap<_, _> = [("k".to_owned(), "v".to_owned())].into();
    let changes = vec![
        ConfigChange1::Set { key: "k".to_owned(), value: "v".to_owned() },
        ConfigChange1::Delete { key: "l".to_owned() },
    ];
    let alteration = |resource| ConfigAlteration1 { resource, changes: changes.clone() };
    vec![
        Command1::SetClusterId { cluster_id: "c".to_owned() },
        Command1::RegisterBroker(Registration1 {
            broker,
            core_count: 2,
            endpoints: vec![endpoint()],
            core_endpoints: vec![CoreEndpoint1 { core, endpoint: endpoint() }],
            rack: Some("r".to_owned()),
        }),
        Command1::FenceBroker { broker, epoch: 3, fenced: true },
        Command1::CreateTopics(vec![NewTopic1 {
            name: "t".to_owned(),
            id,
            partition_count: 1,
            replication_factor: 1,
            assignments: vec![ManualAssignment1 { partition, brokers: vec![broker] }],
            configs,
        }]),
        Command1::DeleteTopics(vec![id]),
        Command1::CreatePartitions(vec![NewPartitions1 {
            topic: "t".to_owned(),
            total_count: 2,
            assignments: Some(vec![vec![broker]]),
        }]),
        Command1::AlterConfigs(vec![
            alteration(ConfigResource1::Topic("t".to_owned())),
            alteration(ConfigResource1::Broker(Some(broker))),
        ]),
        Command1::AllocateProducerIds { broker },
        Command1::SetPlacement(vec![CoreMove1 { topic: id, partition, broker, core }]),
    ]
}

fn group() -> LogGroup1 {
    let payloads = [Payload1::Blank, Payload1::Membership(membership())];
    let payloads = payloads.into_iter().chain(commands().into_iter().map(Payload1::Command));
    let entry = |(at, payload)| Entry1 { log_id: log_id(at as u64), payload };
    LogGroup1 {
        purged: Some(log_id(1)),
        committed: Some(log_id(2)),
        keep_through: Some(3),
        entries: payloads.enumerate().map(entry).collect(),
    }
}

fn snapshot() -> Snapshot1 {
    let configs: BTreeMap<_, _> = [("k".to_owned(), "v".to_owned())].into();
    let partition = Partition1 {
        leader: Some(1),
        leader_epoch: 2,
        partition_epoch: 3,
        replicas: vec![Replica1 { broker: 1, core: 1 }],
        isr: vec![1],
        elr: vec![2],
    };
    let broker = Broker1 {
        id: 1,
        epoch: 3,
        fenced: false,
        core_count: 2,
        endpoints: vec![endpoint()],
        core_endpoints: Vec::new(),
        rack: None,
    };
    let topic = Topic1 {
        id: [5; 16],
        name: "t.u".to_owned(),
        partitions: vec![partition],
        configs: configs.clone(),
    };
    let image = Image1 {
        version: 9,
        cluster_id: "c".to_owned(),
        brokers: vec![broker],
        topics: vec![topic],
        broker_configs: vec![(None, configs)],
        next_producer_id: 1000,
    };
    Snapshot1 {
        last_log_id: Some(log_id(9)),
        membership_log_id: Some(log_id(0)),
        membership: membership(),
        image,
    }
}

/// Makes a frame of today one of version 1.
fn as_version_1(mut frame: Vec<u8>) -> Vec<u8> {
    frame[8] = 1;
    let checksum = frame::checksum(&frame);
    frame[4..8].copy_from_slice(&checksum.to_le_bytes());
    frame
}

/// Length and checksum of what the first releases wrote. When these change, their directories are no
/// longer readable.
#[test]
fn the_bytes_of_version_1_stay_what_they_are() {
    let log = as_version_1(frame::encode(Kind::Log, &group()));
    let snapshot = as_version_1(frame::encode(Kind::Snapshot, &snapshot()));
    let fingerprint = |frame: &[u8]| (frame.len(), crc32c::crc32c(frame));
    assert_eq!(
        (fingerprint(&log), fingerprint(&snapshot)),
        ((1376, 794_772_332), (560, 1_088_475_273))
    );
}

#[test]
fn a_log_of_version_1_means_the_same_today() {
    let bytes = as_version_1(frame::encode(Kind::Log, &group()));
    let (read, _) = frame::decode::<LogGroup, LogGroup1>(Kind::Log, &bytes).expect("reads");
    let entries: Vec<Entry> =
        read.entries.into_iter().map(|entry| entry.into_entry().expect("is one")).collect();
    let commands: Vec<Command> = commands().into_iter().map(Command::from).collect();
    let read: Vec<Command> = entries
        .into_iter()
        .filter_map(|entry| match entry.payload {
            EntryPayload::Normal(Proposal::Command(command)) => Some(command),
            _ => None,
        })
        .collect();
    assert_eq!(read, commands);
}

#[test]
fn a_snapshot_of_version_1_means_the_same_today() {
    let bytes = as_version_1(frame::encode(Kind::Snapshot, &snapshot()));
    let (_, image) = crate::raft::store::snapshot::decode(&bytes).expect("reads");
    let broker = Broker {
        id: BrokerId(1),
        epoch: 3,
        core_count: 2,
        endpoints: vec![endpoint().into()],
        ..Broker::default()
    };
    let topic = Topic::from(snapshot().image.topics.remove(0));
    assert_eq!(image.brokers().collect::<Vec<_>>(), [&Arc::new(broker)]);
    assert_eq!(image.topics().collect::<Vec<_>>(), [&Arc::new(topic)]);
    let rest = ClusterImage { next_producer_id: 1000, ..ClusterImage::default() };
    assert_eq!(image.next_producer_id(), rest.next_producer_id());
}
