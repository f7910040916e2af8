//! Arbitrary commands, and what holds of the image whatever they were.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn partition() -> impl Strategy<Value = PartitionId> {
    let id = |(topic, index)| PartitionId { topic: id(topic), partition: PartitionIndex(index) };
    (0u8..8, 0i32..6).prop_map(id)
}

/// What leaders ask for. The image of the moment puts in the epochs that fit.
fn isr_changes((broker, changes): (i32, Vec<(PartitionId, Vec<BrokerId>)>)) -> Command {
    let change = |(id, isr): (_, Vec<BrokerId>)| IsrChange {
        id,
        leader_epoch: 0,
        partition_epoch: 0,
        isr: isr.into_iter().map(|broker| (broker, 0)).collect(),
    };
    let changes = changes.into_iter().map(change).collect();
    Command::AlterIsrs { broker: BrokerId(broker), epoch: 0, changes }
}

/// Makes a report of in-sync replicas one that its leader could send now.
fn made_to_fit(image: &ClusterImage, command: &Command) -> Command {
    let Command::AlterIsrs { broker, changes, .. } = command else { return command.clone() };
    let epoch_of = |id| image.broker(id).map_or(0, |broker: &std::sync::Arc<_>| broker.epoch);
    let changes = changes.iter().map(|change| {
        let topic = image.topic_by_id(change.id.topic);
        let partition = topic.and_then(|topic| topic.partition(change.id.partition));
        let mut isr: Vec<_> = change.isr.iter().map(|&(id, _)| (id, epoch_of(id))).collect();
        if !isr.iter().any(|(id, _)| id == broker) {
            isr.push((*broker, epoch_of(*broker)));
        }
        IsrChange {
            id: change.id,
            leader_epoch: partition.map_or(0, |partition| partition.leader_epoch.0),
            partition_epoch: partition.map_or(0, |partition| partition.partition_epoch),
            isr,
        }
    });
    Command::AlterIsrs { broker: *broker, epoch: epoch_of(*broker), changes: changes.collect() }
}

fn command() -> impl Strategy<Value = Command> {
    let brokers = || vec((0i32..4).prop_map(BrokerId), 0..4);
    let name = || prop::sample::select(vec!["a", "b", "c.d", "c_d", "e"]).prop_map(str::to_owned);
    let assignment = (0i32..3, brokers()).prop_map(|(partition, brokers)| ManualAssignment {
        partition: PartitionIndex(partition),
        brokers,
    });
    let new_topic = (name(), 0u8..8, -1i32..6, -1i16..4, vec(assignment, 0..3)).prop_map(
        |(name, number, partition_count, replication_factor, assignments)| NewTopic {
            assignments,
            ..topic(number, &name, partition_count, replication_factor)
        },
    );
    let grow = (name(), 0i32..9, proptest::option::of(vec(brokers(), 0..3))).prop_map(
        |(topic, total_count, assignments)| NewPartitions { topic, total_count, assignments },
    );
    let core_move =
        (0u8..8, 0i32..6, 0i32..4, 0u16..5).prop_map(|(topic, partition, broker, core)| CoreMove {
            topic: id(topic),
            partition: PartitionIndex(partition),
            broker: BrokerId(broker),
            core: ShardIndex(core),
        });
    prop_oneof![
        3 => (0i32..4, 0u16..5).prop_map(|(broker, cores)| registration(broker, cores)),
        2 => (0i32..4, 1i64..40, any::<bool>()).prop_map(|(broker, epoch, fenced)| {
            Command::FenceBroker { broker: BrokerId(broker), epoch, fenced }
        }),
        4 => vec(new_topic, 1..4).prop_map(Command::CreateTopics),
        1 => vec((0u8..8).prop_map(id), 1..3).prop_map(Command::DeleteTopics),
        2 => vec(grow, 1..3).prop_map(Command::CreatePartitions),
        1 => (0i32..4).prop_map(|broker| Command::AllocateProducerIds { broker: BrokerId(broker) }),
        2 => vec(core_move, 1..4).prop_map(Command::SetPlacement),
        1 => (0i32..4, 1i64..40).prop_map(|(broker, epoch)| {
            Command::StopBroker { broker: BrokerId(broker), epoch }
        }),
        1 => (0i32..4).prop_map(|broker| Command::UnregisterBroker { broker: BrokerId(broker) }),
        4 => (0i32..4, vec((partition(), brokers()), 1..4)).prop_map(isr_changes),
        1 => (0i32..4, 1i64..40, vec(partition(), 1..4)).prop_map(|(broker, epoch, partitions)| {
            Command::ReportLostReplicas { broker: BrokerId(broker), epoch, partitions }
        }),
        1 => vec(partition(), 1..4).prop_map(|partitions| {
            Command::ElectLeaders { unclean: false, partitions }
        }),
        3 => (name(), 0i32..6, proptest::option::of(brokers())).prop_map(|(topic, index, brokers)| {
            let partition = PartitionIndex(index);
            let reassignments = vec![Reassignment { topic, partition, brokers }];
            Command::Reassign { may_change_replication: true, reassignments }
        }),
        1 => (0i32..4).prop_map(|min| Command::AlterConfigs(vec![ConfigAlteration {
            resource: ConfigResource::Broker(None),
            changes: vec![ConfigChange::Set {
                key: "min.insync.replicas".to_owned(),
                value: min.to_string(),
            }],
        }])),
    ]
}

/// A leader's own report may put a replica in sync, and the end of a move make it the leader.
fn is_isr_change(command: &Command) -> bool {
    matches!(command, Command::AlterIsrs { .. })
}

/// What holds of every image.
fn check(image: &ClusterImage) {
    let mut ids = BTreeSet::new();
    let mut unified = BTreeSet::new();
    for topic in image.topics() {
        assert!(ids.insert(topic.id), "ids are unique");
        assert!(unified.insert(topic.name.replace('.', "_")), "names do not collide");
        assert_eq!(image.topic_by_id(topic.id), Some(topic));
        assert!(!topic.partitions.is_empty());
        for partition in &topic.partitions {
            assert!(!partition.replicas.is_empty());
            for replica in &partition.replicas {
                let broker = image.broker(replica.broker).expect("replicas are on brokers");
                assert!(replica.core.0 < broker.core_count, "replicas are on cores");
            }
            let brokers: BTreeSet<_> = partition.replicas.iter().map(|r| r.broker).collect();
            assert_eq!(brokers.len(), partition.replicas.len(), "one replica a broker");
            let in_sync = || partition.isr.iter().chain(&partition.elr);
            assert!(in_sync().all(|id| brokers.contains(id)));
            assert!(partition.elr.iter().all(|id| !partition.isr.contains(id)));
            let min_in_sync = image.min_in_sync_of(topic, partition);
            let commits = partition.leader.is_some() && partition.isr.len() >= min_in_sync;
            assert!(partition.elr.is_empty() || !commits);
            let moving = partition.adding.iter().chain(&partition.removing);
            assert!(moving.clone().all(|id| brokers.contains(id)), "what moves is a replica");
            let led = partition.leader.is_some();
            assert!(led || !in_sync().any(|&id| image.is_eligible(id)), "led if it can be");
            if let Some(leader) = partition.leader {
                assert!(image.is_live(leader) && partition.isr.contains(&leader));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn every_image_is_sound_and_every_epoch_rises(
        commands in vec(command(), 1..40),
        upgrade_at in 0usize..30,
    ) {
        let mut image = ClusterImage::default();
        for (at, command) in commands.iter().enumerate() {
            if at == upgrade_at {
                let level = [MetadataLevel::V2, MetadataLevel::V3][at % 2];
                let version = image.version() + 1;
                image = apply_extension(image, version, &Extension::finalize(level)).0;
            }
            let command = &made_to_fit(&image, command);
            let version = image.version() + 1;
            let (after, outcome) = apply(image.clone(), version, command);
            prop_assert_eq!(&apply(image.clone(), version, command), &(after.clone(), outcome));
            check(&after);
            prop_assert!(after.next_producer_id() >= image.next_producer_id());
            for topic in after.topics() {
                let Some(before) = image.topic_by_id(topic.id) else { continue };
                // Nobody leads who may lack a committed record.
                for (after, before) in topic.partitions.iter().zip(&before.partitions) {
                    let had_all = |id| before.isr.contains(id) || before.elr.contains(id);
                    let is_new = after.leader != before.leader && after.leader.is_some();
                    prop_assert!(!is_new || after.leader.iter().all(had_all) || is_isr_change(command));
                }
                prop_assert!(topic.partitions.len() >= before.partitions.len());
                for (after, before) in topic.partitions.iter().zip(&before.partitions) {
                    prop_assert!(after.leader_epoch >= before.leader_epoch);
                    prop_assert!(after.partition_epoch >= before.partition_epoch);
                    prop_assert!(after.leader == before.leader || after.leader_epoch > before.leader_epoch);
                }
            }
            image = after;
        }
    }
}
