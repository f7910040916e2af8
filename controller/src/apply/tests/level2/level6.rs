//! What metadata level 6 changes: the cores of new partitions.

use std::collections::BTreeMap;

use super::*;

/// Three brokers with that many cores, and topics with that many partitions of three replicas.
fn placed(level: MetadataLevel, cores: [u16; 3], topics: &[i32]) -> Vec<Partition> {
    let brokers = (1..).zip(cores).map(|(broker, cores)| registration(broker, cores));
    let mut cluster = Cluster(run(ClusterImage::default(), brokers).0);
    cluster.apply(Extension::finalize(level));
    for (id, &partition_count) in (1..).zip(topics) {
        let topic = manual(id, &format!("t{id}"), &[]);
        let topic = crate::NewTopic { partition_count, replication_factor: 3, ..topic };
        cluster.apply(Command::CreateTopics(vec![topic]));
    }
    cluster.0.topics().flat_map(|topic| topic.partitions.clone()).collect()
}

/// Counts the first `replicas` of each partition on the cores of `broker` that have any.
fn by_core(partitions: &[Partition], broker: i32, replicas: usize) -> Vec<usize> {
    let mut counts = BTreeMap::<u16, usize>::new();
    let all = partitions.iter().flat_map(|partition| &partition.replicas[..replicas]);
    for replica in all.filter(|replica| replica.broker == BrokerId(broker)) {
        *counts.entry(replica.core.0).or_default() += 1;
    }
    counts.into_values().collect()
}

#[test]
fn every_core_leads_its_share_of_a_topic() {
    assert_eq!(by_core(&placed(MetadataLevel::V5, [12; 3], &[144]), 1, 1), [12; 4]);
    let partitions = placed(MetadataLevel::V6, [12; 3], &[144]);
    for broker in 1..=3 {
        assert_eq!(by_core(&partitions, broker, 1), [4; 12]);
        assert_eq!(by_core(&partitions, broker, 3), [12; 12]);
    }
    let has_one_core = |it: &Partition| it.replicas.iter().all(|at| at.core == it.replicas[0].core);
    assert!(partitions.iter().all(has_one_core));
}

#[test]
fn small_topics_spare_the_core_of_the_controller() {
    let leaders = by_core(&placed(MetadataLevel::V6, [8; 3], &[3; 75]), 1, 1);
    assert_eq!(leaders, [5, 10, 10, 10, 10, 10, 10, 10]);
}

#[test]
fn a_broker_with_more_cores_uses_all_of_them() {
    let partitions = placed(MetadataLevel::V6, [2, 2, 6], &[36]);
    let replicas = by_core(&partitions, 3, 3);
    assert!(replicas.len() == 6 && replicas.iter().all(|it| (5..=7).contains(it)), "{replicas:?}");
}
