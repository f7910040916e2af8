//! Elections that an operator, a setting or a restart brings about.

use super::level3::{in_doubt, restart};
use super::level7::{propose, report, with_slack};
use super::*;
use crate::{AFTER_CRASH, AFTER_STOP, BEGAN, BrokerMode};

fn elect(cluster: &mut Cluster, unclean: bool) -> Result<(), CommandError> {
    match cluster.apply(Command::ElectLeaders { unclean, partitions: vec![FIRST] }) {
        Outcome::LeadersElected(mut results) => results.remove(0),
        other => panic!("{other}"),
    }
}

fn start_maintenance(cluster: &mut Cluster, broker: i32) {
    let change = BrokerMode::change(BrokerId(broker), Some(BrokerMode::Maintenance));
    cluster.apply(Extension::AlterRecords(vec![change]));
}

#[test]
fn the_preferred_replica_is_elected_only_when_it_is_in_sync_and_in_service() {
    let unavailable = Err(CommandError::PreferredLeaderNotAvailable);
    let mut cluster = Cluster::new(&[1, 2, 3]);
    assert_eq!(elect(&mut cluster, false), Err(CommandError::ElectionNotNeeded));
    cluster.fence(1, true);
    cluster.fence(1, false);
    assert_eq!(elect(&mut cluster, false), unavailable);
    cluster.set_isr(&[1, 2, 3]);

    let mut in_maintenance = Cluster(cluster.0.clone());
    start_maintenance(&mut in_maintenance, 1);
    assert_eq!(elect(&mut in_maintenance, false), unavailable);

    assert_eq!(elect(&mut cluster, false), Ok(()));
    assert_eq!(cluster.state().leader, Some(BrokerId(1)));
    assert_eq!(elect(&mut Cluster::leaderless(), false), unavailable, "it is fenced");
}

#[test]
fn a_preferred_election_needs_no_further_condition_at_later_levels() {
    let mut cluster = Cluster::new(&[1, 2]);
    cluster.apply(Extension::finalize(MetadataLevel::LATEST));
    assert!(cluster.reassign(Some(&[2, 1])));
    assert_eq!(elect(&mut cluster, false), Ok(()));
    assert_eq!(cluster.state().leader, Some(BrokerId(2)));
}

#[test]
fn a_broker_in_maintenance_takes_over_only_if_no_other_can() {
    let mut cluster = Cluster::new(&[1, 2, 3]);
    start_maintenance(&mut cluster, 2);
    for (fenced, leader) in [(1, 3), (3, 2)] {
        cluster.fence(fenced, true);
        assert_eq!(cluster.state().leader, Some(BrokerId(leader)));
    }
}

#[test]
fn naming_a_successor_raises_the_partition_epoch_once() {
    let mut cluster = with_slack();
    assert!(cluster.reassign(Some(&[2, 1, 3])));
    let before = cluster.state().partition_epoch;
    for _ in 0..2 {
        assert_eq!(elect(&mut cluster, false), Ok(()));
        assert_eq!(cluster.state().partition_epoch, before + 1);
    }
}

#[test]
fn only_level_1_elects_uncleanly_without_comparing_logs() {
    for (level, leader) in [(1, Some(BrokerId(2))), (2, None), (3, None)] {
        let mut cluster = Cluster::at_level_1(&[1, 2, 3]);
        cluster.apply(Extension::finalize(MetadataLevel(level)));
        cluster.set_isr(&[1]);
        cluster.fence(1, true);
        assert_eq!(cluster.state().leader, None);
        cluster.allow_unclean();
        assert_eq!(cluster.state().leader, leader, "level {level}");
    }
}

#[test]
fn elections_follow_only_the_settings_that_decide_them() {
    let decides = |level, key| elections::depend_on(level, [key].into_iter());
    assert!(decides(MetadataLevel::V1, "min.insync.replicas"));
    assert!(decides(MetadataLevel::V7, "ringlane.commit"));
    assert!(!decides(MetadataLevel::V6, "ringlane.commit"));
    assert!(!decides(MetadataLevel::V7, "retention.ms"));
}

#[test]
fn a_clean_restart_ends_the_distrust_of_a_broker_unless_a_partition_waits_because_of_it() {
    let mut cluster = in_doubt(MetadataLevel::V3);
    restart(&mut cluster, 3, false);
    for (broker, began) in [(1, AFTER_CRASH), (3, AFTER_STOP)] {
        restart(&mut cluster, broker, true);
        assert_eq!(cluster.0.broker(BrokerId(broker)).expect("it is back").settings[BEGAN], began);
    }
}

#[test]
fn without_durability_only_the_replica_that_crashes_stops_being_eligible() {
    for (is_clean, elr) in [(true, &[2, 3][..]), (false, &[3])] {
        let mut cluster = Cluster::new(&[1, 2, 3]);
        cluster.set(ConfigResource::Broker(None), "ringlane.durable", "false");
        cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
        cluster.set_isr(&[1]);
        restart(&mut cluster, 2, is_clean);
        assert_eq!(cluster.state().elr, ids(elr));
        assert_eq!(cluster.state().leader_epoch, LeaderEpoch(0), "the leader has not restarted");
    }
}

#[test]
fn the_last_replica_in_sync_leads_again_unless_it_may_have_lost_records() {
    for (durable, is_clean) in [("false", true), ("true", false)] {
        let mut cluster = Cluster::new(&[1, 2]);
        cluster.apply(Extension::finalize(MetadataLevel::V4));
        (1..=4).for_each(|broker| restart(&mut cluster, broker, true));
        cluster.set_isr(&[1, 2]);
        cluster.set(ConfigResource::Broker(None), "ringlane.durable", durable);
        cluster.set(ConfigResource::Broker(None), "min.insync.replicas", "2");
        cluster.fence(2, true);
        cluster.fence(1, true);
        restart(&mut cluster, 1, is_clean);
        assert_eq!(cluster.state().leader, Some(BrokerId(1)), "ringlane.durable={durable}");
    }
}

#[test]
fn an_election_keeps_the_elr_unless_the_isr_has_more_members_than_the_slack() {
    let mut cluster = Cluster::new(&[1, 2, 3, 4]);
    cluster.apply(Extension::finalize(MetadataLevel::V8));
    propose(&mut cluster, &[1, 2, 3, 4], 2, None);
    for broker in [4, 1] {
        cluster.fence(broker, true);
    }
    cluster.fence(4, false);
    for (broker, end) in [(4, 7), (3, 8), (2, 9)] {
        report(&mut cluster, broker, end);
    }
    let Partition { leader, isr, elr, .. } = cluster.state();
    assert_eq!((*leader, isr, elr), (Some(BrokerId(2)), &ids(&[2, 3]), &ids(&[1, 4])));
}

#[test]
fn without_a_slack_the_report_of_a_replica_that_has_crashed_does_not_elect_it() {
    assert_eq!(report(&mut in_doubt(MetadataLevel::V7), 1, 9), None);
}

#[test]
fn an_election_by_log_ends_removes_a_fenced_replica_from_the_isr() {
    let mut cluster = with_slack();
    for broker in [1, 2, 3] {
        cluster.fence(broker, true);
    }
    assert_eq!(cluster.state().isr, ids(&[3]), "the last one stays while nobody leads");
    for (broker, end) in [(1, 8), (2, 9)] {
        cluster.fence(broker, false);
        report(&mut cluster, broker, end);
    }
    assert_eq!((cluster.state().leader, &cluster.state().isr), (Some(BrokerId(2)), &ids(&[2])));
}
