//! The records of today: they come back as they were, and their bytes stay what they are.

use ringlane_batch::{LeaderEpoch, TopicId};

use super::*;
use crate::image::{Endpoint, Partition, Replica, ShardIndex};
use crate::raft::store::format1::{LogGroup1, Snapshot1};
use crate::raft::store::frame::{self, Kind};

fn endpoint() -> Endpoint {
    Endpoint { listener: "PLAINTEXT".to_owned(), host: "localhost".to_owned(), port: 9092 }
}

fn log_id(index: u64) -> LogId {
    LogId { leader_id: LeaderId { term: 4, node_id: 1 }, index }
}

fn membership() -> Membership {
    let member = |node| Member { node, directory: [7; 16], endpoints: vec![endpoint()] };
    let nodes: BTreeMap<u64, Member> = [(1, member(1)), (2, member(2))].into();
    Membership::new(vec![[1].into()], nodes).expect("is valid")
}

fn group() -> LogGroup {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Membership(membership()),
        EntryPayload::Normal(Command::DeleteTopics(vec![TopicId([5; 16])]).into()),
    ];
    let entry = |(at, payload)| EntryRecord::from(&Entry { log_id: log_id(at as u64), payload });
    LogGroup {
        purged: Some((&log_id(1)).into()),
        committed: Some((&log_id(2)).into()),
        keep_through: Some(3),
        entries: payloads.into_iter().enumerate().map(entry).collect(),
    }
}

fn snapshot() -> (SnapshotMeta, ClusterImage) {
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(9)),
        last_membership: StoredMembership::new(Some(log_id(0)), membership()),
    };
    let configs: BTreeMap<_, _> = [("k".to_owned(), "v".to_owned())].into();
    let broker = Broker {
        id: BrokerId(1),
        epoch: 3,
        core_count: 2,
        endpoints: vec![endpoint()],
        settings: configs.clone(),
        ..Broker::default()
    };
    let partition = Partition {
        leader: Some(BrokerId(1)),
        leader_epoch: LeaderEpoch(2),
        partition_epoch: 3,
        replicas: vec![Replica { broker: BrokerId(1), core: ShardIndex(1) }],
        adding: vec![BrokerId(1)],
        removing: Vec::new(),
        isr: vec![BrokerId(1)],
        elr: vec![BrokerId(2)],
    };
    let mut image = ClusterImage {
        version: 9,
        cluster_id: "c".to_owned(),
        brokers: [(broker.id, Arc::new(broker))].into(),
        broker_configs: [(None, configs.clone())].into(),
        next_producer_id: 1000,
        features: [("metadata.version".to_owned(), 7)].into(),
        ..ClusterImage::default()
    };
    image.put_topic(Topic {
        id: TopicId([5; 16]),
        name: "t.u".to_owned(),
        partitions: vec![partition],
        configs,
    });
    (meta, image)
}

#[test]
fn entries_come_back_as_they_were() {
    let frame = frame::encode(Kind::Log, &group());
    let (read, _) = frame::decode::<LogGroup, LogGroup1>(Kind::Log, &frame).expect("reads");
    assert_eq!(read, group());
    for record in read.entries {
        let entry = record.clone().into_entry().expect("is an entry");
        assert_eq!(EntryRecord::from(&entry), record);
    }
}

#[test]
fn a_snapshot_comes_back_as_it_was() {
    let (meta, image) = snapshot();
    let frame = frame::encode(Kind::Snapshot, &SnapshotRecord::new(&meta, &image));
    let (read, _) =
        frame::decode::<SnapshotRecord, Snapshot1>(Kind::Snapshot, &frame).expect("reads");
    assert_eq!(read.into_parts(), Ok((meta, image)));
}

#[test]
fn a_snapshot_that_contradicts_itself_is_refused() {
    let (meta, image) = snapshot();
    let mut twice = SnapshotRecord::new(&meta, &image);
    twice.image.topics.push(twice.image.topics[0].clone());
    assert!(twice.into_parts().is_err());
    let mut empty = SnapshotRecord::new(&meta, &image);
    Arc::make_mut(&mut empty.image.topics[0]).partitions.clear();
    assert!(empty.into_parts().is_err());
}

#[test]
fn a_command_of_a_newer_version_is_refused() {
    let mut record = CommandRecord::from(&Command::SetClusterId { cluster_id: "c".to_owned() });
    record.version = COMMAND_VERSION + 1;
    assert!(matches!(Command::try_from(record), Err(FrameError::Foreign(_))));
}

#[test]
fn only_files_of_metadata_level_2_have_the_newer_format() {
    use crate::raft::store::snapshot::{decode, encode};
    use crate::record::{RecordKind, RecordValue};

    let (meta, image) = snapshot();
    let mut group = group();
    assert_eq!((encode(&meta, &image)[8], group.format_version()), (2, 2));
    let finalize = Extension::finalize(MetadataLevel::V2);
    let mut image = crate::apply_extension(image, 10, &finalize).0;
    image.records.put(RecordKind(999), vec![1], RecordValue { version: 5, bytes: vec![2] });
    group.entries[0].payload = PayloadRecord::Command((&Proposal::from(finalize)).into());
    let bytes = encode(&meta, &image);
    assert_eq!((bytes[8], group.format_version()), (3, 3));
    assert_eq!(decode(&bytes), Ok((meta, image)));
    let first_frame = frame::whole(&bytes).expect("it is whole");
    assert_eq!(decode(&bytes[..first_frame]), Err(FrameError::Broken));
}

#[test]
fn an_unknown_metadata_level_is_refused() {
    let finalize = |level| Proposal::from(Extension::finalize(level));
    let read = |level| Proposal::try_from(CommandRecord::from(&finalize(level)));
    assert_eq!(read(MetadataLevel::LATEST), Ok(finalize(MetadataLevel::LATEST)));
    assert!(matches!(read(MetadataLevel(MetadataLevel::LATEST.0 + 1)), Err(FrameError::Newer(_))));
}
