//! `ringlane.topic.shards.max` keeps the new replicas of a topic on a few cores.

use std::collections::BTreeSet;

use super::*;
use crate::features::MetadataLevel;
use crate::{Extension, apply_extension};

const KEY: &str = "ringlane.topic.shards.max";

fn cluster(level: MetadataLevel, core_counts: &[u16]) -> ClusterImage {
    let image = apply_extension(ClusterImage::default(), 1, &Extension::finalize(level)).0;
    run(image, (1..).zip(core_counts).map(|(id, cores)| registration(id, *cores))).0
}

fn create(number: u8, partitions: i32, limit: &str) -> Command {
    let configs = BTreeMap::from([(KEY.to_owned(), limit.to_owned())]);
    let new = topic(number, &format!("t{number}"), partitions, 2);
    Command::CreateTopics(vec![NewTopic { configs, ..new }])
}

fn cores(image: &ClusterImage, topic: &str, broker: i32) -> BTreeSet<u16> {
    let partitions = image.topic(topic).unwrap().partitions.iter();
    partitions.filter_map(|it| Some(it.core_on(BrokerId(broker))?.0)).collect()
}

#[test]
fn each_topic_gets_cores_of_its_own_which_are_the_same_on_brokers_that_are_alike() {
    let image = cluster(MetadataLevel::V10, &[32, 32, 32, 32, 12]);
    let image = run(image, (1..=3).map(|number| create(number, 100, "4"))).0;
    for broker in 1..=5 {
        let all = ["t1", "t2", "t3"].map(|topic| cores(&image, topic, broker));
        assert_eq!(all.each_ref().map(BTreeSet::len), [4; 3], "broker {broker}");
        assert_eq!(BTreeSet::from_iter(all.iter().flatten()).len(), 12, "broker {broker}");
        assert!(broker == 5 || all[0] == cores(&image, "t1", 1));
    }
}

#[test]
fn added_and_reassigned_partitions_keep_to_the_limit() {
    let image = run(cluster(MetadataLevel::V10, &[16, 16]), [create(1, 2, "3")]).0;
    let more = NewPartitions { topic: "t1".to_owned(), total_count: 40, assignments: None };
    let moves = (0..40).map(|index| Reassignment {
        topic: "t1".to_owned(),
        partition: PartitionIndex(index),
        brokers: Some(vec![BrokerId(3), BrokerId(4)]),
    });
    let reassign =
        Command::Reassign { may_change_replication: true, reassignments: moves.collect() };
    let commands =
        [Command::CreatePartitions(vec![more]), registration(3, 16), registration(4, 8), reassign];
    let image = run(image, commands).0;
    assert_eq!([1, 2, 3, 4].map(|broker| cores(&image, "t1", broker).len()), [3; 4]);
}

#[test]
fn the_brokers_default_counts_unless_the_topic_lifts_it() {
    let Command::RegisterBroker(mut limited) = registration(2, 8) else { unreachable!() };
    limited.settings.insert(KEY.to_owned(), "2".to_owned());
    let plain = Command::CreateTopics(vec![topic(1, "t1", 32, 2)]);
    let commands = [Command::RegisterBroker(limited), plain, create(2, 32, "-1")];
    let image = run(cluster(MetadataLevel::V10, &[8]), commands).0;
    assert_eq!(["t1", "t2"].map(|topic| cores(&image, topic, 1).len()), [2, 8]);
}

/// Each node places for itself, and earlier releases do not know the setting.
#[test]
fn below_level_10_the_limit_changes_nothing() {
    let image = run(cluster(MetadataLevel::V9, &[8, 8]), [create(1, 32, "2")]).0;
    assert_eq!(cores(&image, "t1", 1).len(), 8);
}
