//! Which changes of the ISR the controller accepts, and what the report of a lost log changes.

use super::*;
use crate::IsrState;

/// Returns a request for `isr` in the partition's current epochs.
fn change(cluster: &Cluster, isr: &[i32]) -> IsrChange {
    let &Partition { leader_epoch, partition_epoch, .. } = cluster.state();
    let isr = isr.iter().map(|&broker| cluster.registered(broker)).collect();
    IsrChange { id: FIRST, leader_epoch: leader_epoch.0, partition_epoch, isr }
}

fn submit(cluster: &mut Cluster, from: i32, change: IsrChange) -> Result<IsrState, CommandError> {
    let (broker, epoch) = cluster.registered(from);
    match cluster.apply(Command::AlterIsrs { broker, epoch, changes: vec![change] }) {
        Outcome::IsrsAltered(mut results) => results.remove(0),
        other => panic!("{other}"),
    }
}

/// Returns the error for a request of `from`. Broker 2 leads in epoch 1 with 3, and 1 is fenced.
#[track_caller]
fn rejection(from: i32, isr: &[i32], edit: fn(&mut IsrChange)) -> CommandError {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.fence(1, true);
    let (before, mut change) = (cluster.state().clone(), change(&cluster, isr));
    edit(&mut change);
    let error = submit(&mut cluster, from, change).expect_err("it is rejected");
    assert_eq!(cluster.state(), &before);
    error
}

#[test]
fn only_the_leader_changes_the_isr_and_only_in_the_current_epochs() {
    use CommandError::{FencedLeaderEpoch, InvalidUpdateVersion};
    assert_eq!(rejection(3, &[3], |_| {}), FencedLeaderEpoch);
    assert_eq!(rejection(2, &[2], |change| change.leader_epoch -= 1), FencedLeaderEpoch);
    assert_eq!(rejection(2, &[2], |change| change.leader_epoch += 1), InvalidUpdateVersion);
    assert_eq!(rejection(2, &[2], |change| change.partition_epoch -= 1), InvalidUpdateVersion);
}

#[test]
fn an_isr_has_its_leader_and_names_only_replicas_and_each_once() {
    for isr in [&[3][..], &[2, 4], &[2, 3, 3]] {
        assert!(matches!(rejection(2, isr, |_| {}), CommandError::InvalidRequest(_)), "{isr:?}");
    }
}

/// KIP-841, KIP-903.
#[test]
fn an_isr_has_no_broker_that_is_fenced_or_has_restarted() {
    let fenced = rejection(2, &[2, 3, 1], |_| {});
    let restarted = rejection(2, &[2, 3], |change| change.isr[1].1 -= 1);
    for error in [fenced, restarted] {
        assert!(matches!(error, CommandError::IneligibleReplica(_)), "{error}");
    }
}

#[test]
fn the_response_has_the_new_state_and_level_1_keeps_the_epoch_of_an_unchanged_isr() {
    let mut cluster = Cluster::at_level_1(&[1, 2, 3]);
    let partition_epoch = cluster.state().partition_epoch + 1;
    let (leader, leader_epoch, isr) = (Some(BrokerId(1)), LeaderEpoch(0), ids(&[1, 3]));
    let expected = Ok(IsrState { leader, leader_epoch, partition_epoch, isr });
    for _ in 0..2 {
        let change = change(&cluster, &[1, 3]);
        assert_eq!(submit(&mut cluster, 1, change), expected);
    }
}

/// Reports a lost log, and returns by how much the leader epoch and the partition epoch rise.
fn lose(cluster: &mut Cluster, broker: i32) -> (i32, i32) {
    let (before, (broker, epoch)) = (cluster.state().clone(), cluster.registered(broker));
    cluster.apply(Command::ReportLostReplicas { broker, epoch, partitions: vec![FIRST] });
    let after = cluster.state();
    (after.leader_epoch.0 - before.leader_epoch.0, after.partition_epoch - before.partition_epoch)
}

#[test]
fn a_replica_that_has_lost_its_log_leaves_the_isr_and_the_leadership() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    assert_eq!(lose(&mut cluster, 2), (0, 1));
    assert_eq!(lose(&mut cluster, 2), (0, 0));
    assert_eq!((cluster.state().leader, &cluster.state().isr), (Some(BrokerId(1)), &ids(&[1, 3])));
    assert_eq!(lose(&mut cluster, 1), (2, 2), "it steps down, and an election follows");
    assert_eq!((cluster.state().leader, &cluster.state().isr), (Some(BrokerId(3)), &ids(&[3])));
}

#[test]
fn a_replica_that_has_lost_its_log_leaves_the_elr() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
    cluster.set_isr(&[1]);
    lose(&mut cluster, 2);
    assert_eq!(cluster.state().elr, ids(&[3]));
}
