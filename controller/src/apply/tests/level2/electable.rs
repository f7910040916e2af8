//! From metadata level 3 on, no command makes a replica electable that lacks committed records.

use super::*;
use crate::{AFTER_CRASH, BEGAN, ReplicaRelease};

fn crash(cluster: &mut Cluster, broker: i32) {
    let Command::RegisterBroker(plain) = registration(broker, 2) else { unreachable!() };
    let settings = [(BEGAN.to_owned(), AFTER_CRASH.to_owned())].into();
    let crashed = BrokerRegistration { is_clean: false, settings, ..plain };
    cluster.apply(Command::RegisterBroker(crashed));
}

/// Broker 1 has lost its page cache. Broker 2, which is being added, has all records and is down.
fn waiting_for_added_replica(level: MetadataLevel) -> Cluster {
    let mut cluster = Cluster::new(&[1]);
    cluster.apply(Extension::finalize(level));
    (1..=4).for_each(|broker| crash(&mut cluster, broker));
    cluster.set(ConfigResource::Broker(None), "ringlane.durable", "false");
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    assert!(cluster.reassign(Some(&[1, 2, 3])));
    cluster.set_isr(&[1, 2]);
    cluster.fence(2, true);
    cluster.fence(1, true);
    crash(&mut cluster, 1);
    assert_eq!((cluster.state().leader, &cluster.state().elr), (None, &ids(&[2])));
    cluster
}

#[test]
fn a_lower_minimum_does_not_empty_the_elr_of_a_leaderless_partition() {
    for (level, leader) in [(MetadataLevel::V2, 1), (MetadataLevel::V3, 2)] {
        let mut cluster = waiting_for_added_replica(level);
        cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "1");
        cluster.fence(1, true);
        cluster.fence(1, false);
        cluster.fence(2, false);
        assert_eq!(cluster.state().leader, Some(BrokerId(leader)));
        assert!(cluster.state().elr.is_empty(), "the leader now commits alone");
    }
}

#[test]
fn a_cancellation_does_not_remove_the_only_replica_that_has_not_crashed() {
    for (level, is_cancelled) in [(MetadataLevel::V2, true), (MetadataLevel::V3, false)] {
        assert_eq!(waiting_for_added_replica(level).reassign(None), is_cancelled);
    }
}

#[test]
fn a_delayed_proposal_does_not_add_a_replica_that_has_deleted_its_log() {
    for (level, isr) in [(MetadataLevel::V2, &[1, 2][..]), (MetadataLevel::V3, &[1])] {
        let mut cluster = Cluster::new(&[1, 2]);
        cluster.apply(Extension::finalize(level));
        cluster.set_isr(&[1]);
        let &Partition { leader_epoch, partition_epoch, .. } = cluster.state();
        let (leader, (broker, epoch)) = (cluster.registered(1), cluster.registered(2));
        let partitions = vec![FIRST];
        cluster.apply(Extension::ReleaseReplicas(ReplicaRelease { broker, epoch, partitions }));
        // The leader may propose it again on the strength of the same acknowledgement.
        for partition_epoch in [partition_epoch, cluster.state().partition_epoch] {
            let (leader_epoch, isr) = (leader_epoch.0, vec![leader, (broker, epoch)]);
            let changes = vec![IsrChange { id: FIRST, leader_epoch, partition_epoch, isr }];
            cluster.apply(Command::AlterIsrs { broker: leader.0, epoch: leader.1, changes });
        }
        assert_eq!(cluster.state().isr, ids(isr));
    }
}
