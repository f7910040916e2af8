//! Each invariant of several brokers finds what contradicts it, and nothing where nothing does.

use std::collections::BTreeMap;

use ringlane_controller::{ClusterImage, Command, apply};

use super::disks::{StoredBatch, StoredLog};
use super::replicas_are_equal::Replicas;
use super::{images_are_equal, one_leader_in_an_epoch, replicas_are_equal};
use crate::client::{Elections, PartitionDescription, batch_of};
use crate::oracle::{Ledger, PartitionFacts, RecordId, SentRecord};

fn partition() -> (String, i32) {
    ("topic".into(), 0)
}

fn batch(offset: i64, value: &str, is_marker: bool) -> StoredBatch {
    let bytes = batch_of(&[value.as_bytes().to_vec()], ringlane_batch::Codec::None, None);
    let bytes = bytes.to_vec();
    StoredBatch { first_offset: offset, last_offset: offset, epoch: 3, is_marker, bytes }
}

fn replicas(logs: [StoredLog; 2]) -> Replicas {
    (1..).zip(logs.map(|log| BTreeMap::from([(partition(), log)]))).collect()
}

#[test]
fn replicas_differ_by_what_clients_wrote() {
    let described = [PartitionDescription {
        topic: "topic".into(),
        partition: 0,
        leader: Some(1),
        epoch: 3,
        replicas: vec![1, 2],
        in_sync: vec![1, 2],
    }];
    let check = |ours: &[StoredBatch], theirs: &[StoredBatch]| {
        replicas_are_equal::check(&described, &replicas([ours.to_vec(), theirs.to_vec()]))
    };
    let one = [batch(0, "one", false)];
    assert!(check(&one, &one).is_ok());
    assert!(check(&one, &[batch(0, "two", false)]).is_err(), "another record");
    assert!(check(&one, &[]).is_err(), "a record is missing");
    let with_marker = [batch(0, "one", false), batch(1, "", true)];
    assert!(check(&with_marker, &one).is_ok(), "a marker that was repeated");
}

#[test]
fn two_brokers_acknowledge_in_one_epoch() {
    let ledger = |brokers: [i32; 2]| {
        let mut ledger = Ledger::default();
        let facts = PartitionFacts {
            acknowledged: [(0, RecordId(0)), (1, RecordId(1))].into(),
            acknowledged_by: (0..).zip(brokers).collect(),
            ..PartitionFacts::default()
        };
        ledger.partitions.insert(partition(), facts);
        for id in 0..2 {
            let sent =
                SentRecord { partition: partition(), producer: 0, times: 1, idempotent: false };
            ledger.sent.insert(RecordId(id), sent);
        }
        ledger
    };
    let log = vec![batch(0, "one", false), batch(1, "two", false)];
    let check = |brokers| {
        let replicas = replicas([log.clone(), log.clone()]);
        one_leader_in_an_epoch::check(&Elections::default(), &ledger(brokers), &replicas)
    };
    assert!(check([1, 1]).is_ok());
    assert!(check([1, 2]).is_err());
}

#[test]
fn images_of_one_version_differ() {
    let image = |version, id: &str| {
        let command = Command::SetClusterId { cluster_id: id.to_owned() };
        apply(ClusterImage::default(), version, &command).0
    };
    assert!(images_are_equal::check(&[image(1, "a"), image(1, "a"), image(2, "b")]).is_ok());
    assert!(images_are_equal::check(&[image(1, "a"), image(2, "a"), image(1, "b")]).is_err());
}
