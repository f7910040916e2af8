//! What metadata level 3 changes. Below it, images must equal those of the releases without it.

use super::*;
use crate::{AFTER_CRASH, AFTER_STOP, BEGAN, BalanceStep, Transition};

pub(super) fn restart(cluster: &mut Cluster, broker: i32, is_clean: bool) {
    let Command::RegisterBroker(plain) = registration(broker, 2) else { unreachable!() };
    let began = if is_clean { AFTER_STOP } else { AFTER_CRASH };
    let settings = [(BEGAN.to_owned(), began.to_owned())].into();
    cluster.apply(Command::RegisterBroker(BrokerRegistration { is_clean, settings, ..plain }));
}

/// Broker 1 was the last in sync and has lost its page cache. Broker 2 has all records and is down.
pub(super) fn in_doubt(level: MetadataLevel) -> Cluster {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.apply(Extension::finalize(level));
    (1..=4).for_each(|broker| restart(&mut cluster, broker, true));
    cluster.set_isr(&[1, 2]);
    cluster.set(ConfigResource::Broker(None), "ringlane.durable", "false");
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    cluster.fence(2, true);
    cluster.fence(1, true);
    restart(&mut cluster, 1, false);
    assert_eq!((cluster.state().leader, &cluster.state().elr), (None, &ids(&[2])));
    cluster
}

#[test]
fn a_preferred_election_waits_for_the_replica_that_has_not_crashed() {
    for (level, leader) in [(MetadataLevel::V2, Some(BrokerId(1))), (MetadataLevel::V3, None)] {
        let mut cluster = in_doubt(level);
        cluster.apply(Command::ElectLeaders { unclean: false, partitions: vec![FIRST] });
        assert_eq!(cluster.state().leader, leader);
    }
}

#[test]
fn a_reassignment_waits_for_the_replica_that_has_not_crashed() {
    for (level, leader) in [(MetadataLevel::V2, 1), (MetadataLevel::V3, 2)] {
        let mut cluster = in_doubt(level);
        assert!(cluster.reassign(Some(&[1, 3])));
        cluster.fence(2, false);
        assert_eq!(cluster.state().leader, Some(BrokerId(leader)));
    }
}

#[test]
fn partitions_that_are_added_during_a_move_get_the_replication_factor_of_its_target() {
    for (level, replicas) in [(MetadataLevel::V2, 3), (MetadataLevel::V3, 2)] {
        let mut cluster = Cluster::new(&[1, 2]);
        cluster.apply(Extension::finalize(level));
        assert!(cluster.reassign(Some(&[1, 3])));
        let more = NewPartitions { topic: "t".into(), total_count: 2, assignments: None };
        cluster.apply(Command::CreatePartitions(vec![more]));
        assert_eq!(cluster.0.topic("t").unwrap().partitions[1].replicas.len(), replicas);
    }
}

#[test]
fn a_replica_and_its_replacement_count_as_one_from_level_3_on() {
    let mut cluster = Cluster::new(&[1]);
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    cluster.reassign(Some(&[2, 3]));
    cluster.set_isr(&[1, 2]);
    cluster.reassign(Some(&[4]));
    cluster.set_isr(&[1]);
    assert_eq!(cluster.state().elr, ids(&[2]));
    cluster.apply(Extension::finalize(MetadataLevel::V3));
    assert!(cluster.state().elr.is_empty());
}

#[test]
fn level_2_refuses_the_commands_that_its_releases_cannot_read() {
    let mut cluster = Cluster::new(&[1]);
    let commands = [
        Extension::Balance(BalanceStep::default()),
        Extension::TransitionTopics(Transition::default()),
        Extension::AlterLeaderRecords(Vec::new()),
    ];
    for command in commands {
        assert!(matches!(cluster.apply(command.clone()), Outcome::Refused(_)), "{command}");
    }
}
