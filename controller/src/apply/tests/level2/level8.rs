//! What metadata level 8 adds: handovers at a shutdown, and elections that need no third command.

use super::level7::{propose, report};
use super::*;
use crate::slack_of;

/// Replicas 1, 2 and 3 are in sync, with a slack of 1.
fn with_slack() -> Cluster {
    let mut cluster = super::level7::with_slack();
    cluster.apply(Extension::finalize(MetadataLevel::V8));
    cluster
}

fn stop(cluster: &mut Cluster, broker: i32) {
    let (broker, epoch) = cluster.registered(broker);
    cluster.apply(Command::StopBroker { broker, epoch });
}

#[track_caller]
fn assert_state(cluster: &Cluster, leader: Option<i32>, isr: &[i32], elr: &[i32]) {
    let state = cluster.state();
    assert_eq!(
        (state.leader, &state.isr, &state.elr),
        (leader.map(BrokerId), &ids(isr), &ids(elr))
    );
}

#[test]
fn an_election_drops_the_dead_leader_and_keeps_the_slack() {
    let mut cluster = with_slack();
    cluster.fence(1, true);
    report(&mut cluster, 3, 9);
    report(&mut cluster, 2, 8);
    assert_state(&cluster, Some(3), &[2, 3], &[]);
    assert_eq!(slack_of(&cluster.0, FIRST), 1);
    cluster.fence(3, true);
    assert_eq!(report(&mut cluster, 2, 8), None, "it may lack the last record");
}

#[test]
fn an_isr_that_cannot_commit_keeps_its_eligible_replicas() {
    let mut cluster = with_slack();
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "3");
    cluster.fence(1, true);
    report(&mut cluster, 3, 9);
    report(&mut cluster, 2, 8);
    assert_state(&cluster, Some(3), &[2, 3], &[1]);
}

#[test]
fn a_leader_that_shuts_down_leads_until_it_names_a_successor() {
    for slack in [0, 1] {
        let mut cluster = with_slack();
        stop(&mut cluster, 1);
        assert_state(&cluster, Some(1), &[1, 2, 3], &[]);
        propose(&mut cluster, &[1, 2, 3], slack, Some(3));
        assert_state(&cluster, Some(3), &[2, 3], &[]);
    }
}

#[test]
fn a_successor_that_shuts_down_too_is_passed_over() {
    let mut cluster = with_slack();
    stop(&mut cluster, 1);
    stop(&mut cluster, 2);
    assert_state(&cluster, Some(1), &[1, 3], &[2]);
    propose(&mut cluster, &[1, 3], 0, Some(2));
    assert_state(&cluster, Some(3), &[3], &[1]);
}

#[test]
fn a_leader_that_exits_without_a_handover_is_replaced_by_an_election() {
    let mut cluster = with_slack();
    stop(&mut cluster, 1);
    cluster.fence(1, true);
    assert_state(&cluster, None, &[2, 3], &[1]);
}

#[test]
fn the_last_replica_in_sync_hands_over_to_a_follower_that_joins() {
    for (level, leader) in [(MetadataLevel::V7, 1), (MetadataLevel::V8, 2)] {
        let mut cluster = Cluster::new(&[1, 2, 3]);
        cluster.apply(Extension::finalize(level));
        cluster.set_isr(&[1]);
        stop(&mut cluster, 1);
        let &Partition { leader_epoch, partition_epoch, .. } = cluster.state();
        let ((broker, epoch), follower) = (cluster.registered(1), cluster.registered(2));
        let isr = vec![(broker, epoch), follower];
        let change = IsrChange { id: FIRST, leader_epoch: leader_epoch.0, partition_epoch, isr };
        cluster.apply(Command::AlterIsrs { broker, epoch, changes: vec![change] });
        assert_eq!(cluster.state().leader, Some(BrokerId(leader)));
    }
}
