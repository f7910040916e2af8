//! What metadata level 4 changes. Below it, images must equal those of the releases without it.

use super::level3::{in_doubt, restart};
use super::*;
use crate::{
    AFTER_CRASH, BEGAN, BalanceAction, FaultReport, ReplicaFault, ReplicaRelease, unsynced_topics,
};

const DURABLE: &str = "ringlane.durable";

fn confirm(cluster: &mut Cluster, broker: i32) -> Outcome {
    let all = unsynced_topics(&cluster.0, BrokerId(broker));
    cluster.apply(Extension::AlterRecords(all.into_iter().map(|one| one.confirmation).collect()))
}

#[test]
fn a_change_to_durable_does_not_end_the_wait_for_the_replica_that_has_not_crashed() {
    for (level, leader) in [(MetadataLevel::V3, 1), (MetadataLevel::V4, 2)] {
        let mut cluster = in_doubt(level);
        cluster.set(ConfigResource::Topic("t".to_owned()), DURABLE, "true");
        cluster.fence(2, false);
        assert_eq!(cluster.state().leader, Some(BrokerId(leader)));
    }
}

#[test]
fn a_broker_that_returns_with_the_durable_setting_is_not_trusted() {
    for (level, elr) in [(MetadataLevel::V3, &[2][..]), (MetadataLevel::V4, &[])] {
        let mut cluster = Cluster::new(&[1, 2]);
        cluster.apply(Extension::finalize(level));
        cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
        for durable in ["false", "true"] {
            let Command::RegisterBroker(plain) = registration(2, 2) else { unreachable!() };
            let settings = [(BEGAN, AFTER_CRASH), (DURABLE, durable)];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            cluster.set_isr(&[1, 2]);
            let crashed = BrokerRegistration { is_clean: false, settings, ..plain };
            cluster.apply(Command::RegisterBroker(crashed));
        }
        assert_eq!(cluster.state().elr, ids(elr));
    }
}

#[test]
fn a_crash_is_trusted_once_the_last_change_to_durable_is_confirmed() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.apply(Extension::finalize(MetadataLevel::V4));
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    let switch = |cluster: &mut Cluster| {
        cluster.set(ConfigResource::Broker(None), DURABLE, "false");
        cluster.set(ConfigResource::Broker(None), DURABLE, "true");
    };
    switch(&mut cluster);
    let outdated = unsynced_topics(&cluster.0, BrokerId(2)).remove(0).confirmation;
    switch(&mut cluster);
    assert_ne!(cluster.apply(Extension::AlterRecords(vec![outdated])), Outcome::Done);
    assert_eq!(confirm(&mut cluster, 2), Outcome::Done);
    restart(&mut cluster, 2, false);
    assert_eq!(cluster.state().elr, ids(&[2]));
}

/// Broker 1 is the last in sync. Broker 2, which is being added, has all records and is down.
fn moving(level: MetadataLevel) -> Cluster {
    let mut cluster = Cluster::new(&[1]);
    cluster.apply(Extension::finalize(level));
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    assert!(cluster.reassign(Some(&[2, 3])));
    cluster.set_isr(&[1, 2]);
    cluster.fence(2, true);
    assert_eq!(cluster.state().elr, ids(&[2]));
    cluster
}

fn take_offline(cluster: &mut Cluster, broker: i32) {
    report(cluster, broker, Some(ReplicaFault::Offline));
}

fn report(cluster: &mut Cluster, broker: i32, fault: Option<ReplicaFault>) {
    let (broker, epoch) = cluster.registered(broker);
    let core = cluster.state().core_on(broker).expect("it has a replica");
    let faults = Vec::from_iter(fault.map(|fault| (FIRST, fault)));
    cluster.apply(Extension::ReportFaults(FaultReport { broker, epoch, core, faults }));
}

#[test]
fn a_cancellation_does_not_rely_on_a_replica_that_is_down_or_offline() {
    for (level, is_cancelled) in [(MetadataLevel::V3, true), (MetadataLevel::V4, false)] {
        assert!(moving(level).reassign(None), "a healthy leader has every record");
        let (mut down, mut offline) = (moving(level), moving(level));
        down.fence(1, true);
        take_offline(&mut offline, 1);
        let revert = BalanceAction::Revert(ids(&[2, 3]));
        assert_eq!(revert.is_possible(&offline.0, FIRST), is_cancelled);
        assert_eq!([down.reassign(None), offline.reassign(None)], [is_cancelled; 2]);
    }
}

#[test]
fn a_replica_is_not_released_in_favour_of_an_offline_one() {
    for (level, elr) in [(MetadataLevel::V3, &[][..]), (MetadataLevel::V4, &[2])] {
        let mut cluster = moving(level);
        take_offline(&mut cluster, 1);
        let ((broker, epoch), partitions) = (cluster.registered(2), vec![FIRST]);
        cluster.apply(Extension::ReleaseReplicas(ReplicaRelease { broker, epoch, partitions }));
        assert_eq!(cluster.state().elr, ids(elr));
    }
}

#[test]
fn a_reassignment_retains_the_other_copies_until_its_target_is_repaired() {
    for fault in [ReplicaFault::Damaged, ReplicaFault::Full, ReplicaFault::Offline] {
        for (level, replicas) in [(MetadataLevel::V3, &[1][..]), (MetadataLevel::V4, &[1, 2])] {
            let mut cluster = Cluster::new(&[1, 2]);
            cluster.apply(Extension::finalize(level));
            cluster.fence(2, true);
            report(&mut cluster, 1, Some(fault));
            let replica = cluster.state().replicas[0];
            let core_move = BalanceAction::MoveCore(replica, crate::ShardIndex(1 - replica.core.0));
            let may_move = level == MetadataLevel::V3 || fault == ReplicaFault::Offline;
            assert_eq!(core_move.is_possible(&cluster.0, FIRST), may_move);
            assert!(cluster.reassign(Some(&[1])));
            assert_eq!(cluster.replicas(), replicas);
            assert_eq!(core_move.is_possible(&cluster.0, FIRST), level == MetadataLevel::V3);
            report(&mut cluster, 1, None);
            assert_eq!(cluster.replicas(), [1]);
        }
    }
}

#[test]
fn a_cancellation_does_not_delete_a_candidate_for_the_best_log() {
    for (level, is_cancelled) in [(MetadataLevel::V3, true), (MetadataLevel::V4, false)] {
        let mut cluster = moving(level);
        cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "1");
        let ((broker, epoch), partitions) = (cluster.registered(1), vec![FIRST]);
        cluster.apply(Extension::ReportStaleReplicas(StaleReplicas { broker, epoch, partitions }));
        assert!(cluster.state().isr.is_empty() && cluster.state().elr.is_empty());
        assert_eq!(cluster.reassign(None), is_cancelled);
    }
}
