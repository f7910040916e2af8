//! Elections and counters after a recovery of the quorum.

use super::*;
use crate::apply::recovery::Recovery;

fn recover(cluster: &Cluster, to: i64, minute: i64) -> Cluster {
    let wall_clock_ms = 1_800_000_000_000 + minute * 60_000;
    let recovery = Recovery { from: to - 1, to, wall_clock_ms };
    let mut cluster = Cluster(recovery.apply(cluster.0.clone()).expect("epochs are left"));
    cluster.fence(1, false);
    cluster
}

#[test]
fn nothing_but_the_best_log_elects_a_leader() {
    let mut cluster = recover(&Cluster::at_level_1(&[1, 2, 3]), 1, 0);
    cluster.report(1, Some((Some(0), 5)), false);
    cluster.apply(Command::ElectLeaders { unclean: false, partitions: vec![FIRST] });
    cluster.reassign(Some(&[1, 3, 2]));
    let (broker, epoch) = cluster.registered(3);
    cluster.apply(Command::ReportLostReplicas { broker, epoch, partitions: vec![FIRST] });
    for (broker, end) in [(3, (None, 0)), (2, (Some(0), 9))] {
        cluster.fence(broker, false);
        assert_eq!(cluster.state().leader, None);
        cluster.report(broker, Some(end), false);
    }
    assert_eq!(cluster.state().leader, Some(BrokerId(2)));
    assert!(!crate::has_outdated_isr(&cluster.0, FIRST));
}

#[test]
fn the_wait_ends_unless_the_survivor_is_known_to_lack_records() {
    for (isr, leader) in [([2, 1], Some(BrokerId(1))), ([2, 3], None)] {
        let mut cluster = Cluster::new(&[2, 1, 3]);
        cluster.set_isr(&isr);
        let mut cluster = recover(&cluster, 1, 0);
        cluster.report(1, Some((Some(0), 5)), true);
        assert_eq!(cluster.state().leader, leader);
        assert_eq!(cluster.elect_uncleanly(), Some(1));
    }
}

#[test]
fn the_later_of_two_recoveries_from_one_image_has_higher_counters() {
    let mut cluster = Cluster::new(&[1]);
    for generation in 1..4 {
        let [first, second] = [0, 1].map(|n| recover(&cluster, generation, generation * 2 + n));
        assert_eq!(first.state().leader, Some(BrokerId(1)), "a single replica does not wait");
        assert!(second.state().leader_epoch.0 > first.state().leader_epoch.0 + 10);
        assert!(second.0.next_producer_id() > first.0.next_producer_id() + 1_000_000);
        cluster = second;
    }
}

#[test]
fn the_stored_slack_does_not_decide_an_election_after_a_recovery() {
    let mut cluster = recover(&level7::with_slack(), 1, 0);
    for (broker, end, leader) in [(1, 7, None), (2, 8, None), (3, 9, Some(3))] {
        cluster.fence(broker, false);
        assert_eq!(level7::report(&mut cluster, broker, end), leader);
    }
}
