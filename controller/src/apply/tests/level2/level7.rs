//! What metadata level 7 adds: quorum commit.

use super::level3::restart;
use super::*;
use crate::{QuorumChange, QuorumChanges, ReplicaRelease, slack_of, successor_of};

/// Replicas 1, 2 and 3 are in sync, with a slack of 1.
pub(super) fn with_slack() -> Cluster {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    cluster.apply(Extension::finalize(MetadataLevel::V7));
    cluster.set(ConfigResource::Broker(None), "ringlane.commit", "quorum");
    propose(&mut cluster, &[1, 2, 3], 1, None);
    cluster
}

pub(super) fn propose(cluster: &mut Cluster, isr: &[i32], slack: u8, successor: Option<i32>) {
    let &Partition { leader, leader_epoch, partition_epoch, .. } = cluster.state();
    let (broker, epoch) = cluster.registered(leader.expect("it has a leader").0);
    let isr = isr.iter().map(|&broker| cluster.registered(broker)).collect();
    let isr = IsrChange { id: FIRST, leader_epoch: leader_epoch.0, partition_epoch, isr };
    let changes = vec![QuorumChange { isr, slack, successor: successor.map(BrokerId) }];
    cluster.apply(Extension::AlterQuorums(QuorumChanges { broker, epoch, changes }));
    assert!(cluster.state().partition_epoch > partition_epoch);
    assert_eq!(slack_of(&cluster.0, FIRST), usize::from(slack));
}

/// Reports a log end, and returns who leads then.
pub(super) fn report(cluster: &mut Cluster, broker: i32, end: i64) -> Option<i32> {
    cluster.report(broker, Some((Some(0), end)), false);
    cluster.state().leader.map(|leader| leader.0)
}

#[test]
fn the_majority_counts_only_for_durable_topics_from_level_7_on() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    let minimum = |it: &Cluster| it.0.min_in_sync_of(it.0.topic("t").expect("exists"), it.state());
    cluster.set(ConfigResource::Broker(None), "ringlane.commit", "quorum");
    assert_eq!(minimum(&cluster), 1);
    cluster.apply(Extension::finalize(MetadataLevel::V7));
    assert_eq!(minimum(&cluster), 2);
    assert!(cluster.reassign(Some(&[1, 2, 3, 4])));
    assert_eq!(minimum(&cluster), 2, "the new replica has no records yet");
    cluster.set(ConfigResource::Broker(None), "ringlane.durable", "false");
    assert_eq!(minimum(&cluster), 1);
}

#[test]
fn the_longer_of_two_reported_logs_is_elected_and_the_old_leader_stays_eligible() {
    let mut cluster = with_slack();
    cluster.fence(1, true);
    assert_eq!(report(&mut cluster, 3, 9), None);
    assert_eq!(report(&mut cluster, 2, 8), Some(3));
    assert_eq!((&cluster.state().isr, &cluster.state().elr), (&ids(&[2, 3]), &ids(&[1])));
    propose(&mut cluster, &[2, 3], 0, None);
    cluster.fence(3, true);
    assert_eq!((cluster.state().leader, &cluster.state().elr), (Some(BrokerId(2)), &ids(&[3])));
}

#[test]
fn a_report_does_not_count_after_a_restart_or_the_loss_of_the_log() {
    let mut cluster = with_slack();
    cluster.fence(1, true);
    report(&mut cluster, 3, 9);
    restart(&mut cluster, 3, false);
    assert_eq!(report(&mut cluster, 2, 8), None);
    let (broker, epoch) = cluster.registered(3);
    cluster.apply(Command::ReportLostReplicas { broker, epoch, partitions: vec![FIRST] });
    assert_eq!(report(&mut cluster, 3, 0), None);
    assert_eq!(cluster.elect_uncleanly(), Some(2));
    assert_eq!(slack_of(&cluster.0, FIRST), 0);
}

#[test]
fn a_leader_that_shuts_down_is_not_elected_again_while_another_may_report() {
    let mut cluster = with_slack();
    let (broker, epoch) = cluster.registered(1);
    cluster.apply(Command::StopBroker { broker, epoch });
    report(&mut cluster, 1, 9);
    assert_eq!(report(&mut cluster, 2, 7), None);
    assert_eq!(report(&mut cluster, 3, 8), Some(3));
}

#[test]
fn a_preferred_election_waits_for_the_leader() {
    let mut cluster = with_slack();
    assert!(cluster.reassign(Some(&[2, 1, 3])));
    cluster.apply(Command::ElectLeaders { unclean: false, partitions: vec![FIRST] });
    let successor = |it: &Cluster| successor_of(&it.0, FIRST, it.state().leader_epoch);
    assert_eq!(
        (cluster.state().leader, successor(&cluster)),
        (Some(BrokerId(1)), Some(BrokerId(2)))
    );
    propose(&mut cluster, &[1, 2, 3], 1, Some(2));
    assert_eq!((cluster.state().leader, successor(&cluster)), (Some(BrokerId(2)), None));
}

#[test]
fn no_copy_is_given_up_that_may_be_the_last() {
    let mut cluster = with_slack();
    for (broker, members) in [(3, 2), (2, 2)] {
        let (broker, epoch) = cluster.registered(broker);
        let release = ReplicaRelease { broker, epoch, partitions: vec![FIRST] };
        cluster.apply(Extension::ReleaseReplicas(release));
        assert_eq!(cluster.state().isr.len(), members);
    }
    let mut cluster = with_slack();
    assert!(cluster.reassign(Some(&[3])));
    assert_eq!(cluster.replicas(), [3, 1, 2]);
    propose(&mut cluster, &[1, 2, 3], 0, None);
    assert_eq!((cluster.replicas(), cluster.state().leader), (vec![3], Some(BrokerId(3))));
}

#[test]
fn a_deleted_topic_leaves_no_slack() {
    let mut cluster = with_slack();
    cluster.apply(Command::DeleteTopics(vec![FIRST.topic]));
    assert_eq!(cluster.0.records(RecordKind::COMMIT_SLACK).count(), 0);
}

#[test]
fn after_a_recovery_of_the_controllers_one_log_is_not_enough() {
    let mut cluster = with_slack();
    propose(&mut cluster, &[1, 2, 3], 0, None);
    let recovery = crate::apply::recovery::Recovery { from: 0, to: 1, wall_clock_ms: 0 };
    cluster.0 = recovery.apply(cluster.0.clone()).expect("the epochs fit");
    for (broker, end, leader) in [(1, 7, None), (2, 9, Some(BrokerId(2)))] {
        cluster.fence(broker, false);
        cluster.report(broker, Some((Some(0), end)), true);
        assert_eq!(cluster.state().leader, leader);
    }
}
