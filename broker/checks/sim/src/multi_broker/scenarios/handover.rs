//! Leaders that stop, die or step down: who takes over, how soon, and what the cluster says of it.

use std::time::Duration;

use ringlane_client::balance::{Change, DryRun};
use ringlane_client::health::{DescribeFaults, FaultKind};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::messages::ApiVersionsRequest;

use super::quorum_commit::{
    cluster, commit_without, configure, elect_preferred, leader_known_to, longest_pause, reassign,
};
use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, describe_quorum, insist, put};
use crate::multi_broker::{Brokers, NO_SUCCESSOR, balancing, network};

const SECOND: Duration = Duration::from_secs(1);
const MODES: [&[(&str, &str)]; 2] =
    [&[("ringlane.commit", "quorum")], &[("ringlane.commit", "isr")]];

/// Returns five brokers and the topic's three replicas, the leader first.
fn in_mode(seed: u64, mode: &'static [(&str, &str)]) -> (Brokers, [i32; 3]) {
    let (mut brokers, replicas) = cluster(seed, 5);
    assert_eq!(configure(&mut brokers, mode), Ok(()));
    brokers.simulation.run_for(SECOND);
    (brokers, replicas)
}

fn exit_error(brokers: &Brokers, node: i32) -> Option<String> {
    brokers.simulation.exit(brokers.member(node).host).expect("it has exited").err()
}

fn in_sync_at(brokers: &mut Brokers, node: i32) -> usize {
    brokers.client_of(node, async |mut client| {
        let partitions = insist(&mut client, async |client| client.partitions().await).await;
        partitions.iter().find(|it| it.topic == TOPIC).expect("it exists").in_sync.len()
    })
}

fn faults(brokers: &mut Brokers, node: i32) -> Vec<(FaultKind, Option<i32>)> {
    let ask = async |mut client| balancing::call(&mut client, &DescribeFaults::default()).await;
    let faults = brokers.client_of(node, ask).expect("it responds");
    faults.into_iter().map(|fault| (fault.kind, fault.node)).collect()
}

#[test]
fn a_leader_that_stops_beside_a_hung_follower_hands_over_to_the_other() {
    for seed in SEEDS {
        let (mut brokers, [leader, hung, other]) = cluster(seed, 5);
        brokers.stall(hung);
        longest_pause(&mut brokers, leader, SECOND / 10);
        let expected = all(&mut brokers);
        brokers.stop([leader]);
        assert_eq!(exit_error(&brokers, leader), None, "seed {seed}");
        assert_eq!(leader_known_to(&mut brokers, other), Some(other), "seed {seed}");
        brokers.heal();
        brokers.start();
        assert_eq!(all(&mut brokers), expected, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn when_a_rack_stops_the_leader_stays_until_the_last_replica_has_every_record() {
    for seed in SEEDS {
        let (mut brokers, [leader, lagging, other]) = cluster(seed, 5);
        brokers.set_disk_latency(lagging, SECOND / 2);
        longest_pause(&mut brokers, leader, SECOND);
        let expected = all(&mut brokers);
        brokers.stop([leader, other]);
        assert_eq!([leader, other].map(|node| exit_error(&brokers, node)), [None, None]);
        brokers.simulation.run_for(5 * SECOND);
        assert_eq!(leader_known_to(&mut brokers, lagging), Some(lagging), "seed {seed}");
        brokers.start();
        assert_eq!(all(&mut brokers), expected, "seed {seed}");
    }
}

#[test]
fn the_last_replica_in_sync_waits_for_a_follower_that_returns() {
    // The leader sees the follower's connections close, or they go silent.
    for (mode, delay) in MODES.into_iter().flat_map(|mode| [(mode, SECOND), (mode, Duration::ZERO)])
    {
        let (mut brokers, [leader, dead, returning]) = in_mode(0, mode);
        brokers.stop([dead]);
        put(&mut brokers, "two have it");
        brokers.stop([returning]);
        brokers.simulation.run_for(delay);
        brokers.cut(returning, leader);
        brokers.boot(returning);
        brokers.simulation.run_for(5 * SECOND);
        assert_eq!(in_sync_at(&mut brokers, leader), 1);
        let host = brokers.member(leader).host;
        brokers.simulation.stop(host);
        brokers.simulation.run_for(3 * SECOND);
        assert!(brokers.is_running(leader), "{mode:?}");
        brokers.heal();
        assert!(brokers.simulation.run_until(|it| !it.is_running(host), 20 * SECOND));
        assert_eq!(exit_error(&brokers, leader), None, "{mode:?}");
        assert_eq!(leader_known_to(&mut brokers, returning), Some(returning), "{mode:?}");
    }
}

#[test]
fn a_leader_without_a_possible_successor_exits_with_an_error() {
    for mode in MODES {
        let (mut brokers, [leader, first, second]) = in_mode(0, mode);
        brokers.stop([first, second]);
        brokers.stop([leader]);
        let error = exit_error(&brokers, leader).unwrap_or_default();
        assert!(error.contains(NO_SUCCESSOR) && error.contains("orders-0"), "{mode:?}: {error}");
        brokers.start();
        assert_eq!(all(&mut brokers), ["before"]);
    }
}

#[test]
fn a_whole_cluster_stops_at_once_without_an_error_or_a_wait() {
    for seed in SEEDS {
        let (mut brokers, replicas) = cluster(seed, 3);
        let began = brokers.simulation.now();
        brokers.stop(replicas);
        assert_eq!(replicas.map(|node| exit_error(&brokers, node)), [None, None, None]);
        assert!(brokers.simulation.now() - began < 3 * SECOND, "seed {seed}");
    }
}

#[test]
fn brokers_that_stop_together_after_the_controllers_exit_without_an_error() {
    let (mut brokers, [leader, follower, _]) = cluster(0, 5);
    let majority = Vec::from_iter(brokers.nodes().filter(|it| ![leader, follower].contains(it)));
    majority.into_iter().for_each(|node| brokers.crash(node, CrashKind::Process));
    let began = brokers.simulation.now();
    brokers.stop([leader, follower]);
    assert_eq!([leader, follower].map(|node| exit_error(&brokers, node)), [None, None]);
    assert!(brokers.simulation.now() - began < 3 * SECOND);
}

#[test]
fn an_elected_leader_commits_without_another_metadata_commit() {
    // The controller is far away, so a broker waits two round trips for each of its commits.
    const ROUND_TRIP: Duration = Duration::from_millis(400);
    for mode in MODES {
        let (mut brokers, [leader, follower, _]) = in_mode(0, mode);
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        network::set_round_trip(&mut brokers, active, ROUND_TRIP);
        brokers.crash(leader, CrashKind::Process);
        let elected = (0..500).find_map(|_| {
            brokers.simulation.run_for(SECOND / 50);
            leader_known_to(&mut brokers, follower).filter(|it| *it != leader)
        });
        brokers.simulation.run_for(SECOND / 20);
        let pause = longest_pause(&mut brokers, elected.expect("one is"), SECOND / 1000);
        assert!(pause < ROUND_TRIP, "{mode:?}: {pause:?}");
    }
}

#[test]
fn an_election_keeps_a_distant_replica_in_the_isr() {
    let (mut brokers, [leader, other, distant]) = cluster(0, 5);
    network::set_round_trip(&mut brokers, distant, Duration::from_millis(150));
    reassign(&mut brokers, leader, vec![other, leader, distant]);
    elect_preferred(&mut brokers, leader);
    // The response shows only that the old leader has applied the election.
    assert!((0..100).any(|_| leader_known_to(&mut brokers, other) == Some(other)));
    for _ in 0..50 {
        longest_pause(&mut brokers, other, Duration::from_millis(1));
        assert_eq!(in_sync_at(&mut brokers, other), 3);
    }
}

#[test]
fn a_member_that_commits_pass_by_is_a_fault_and_blocks_a_maintenance() {
    let (mut brokers, [leader, lagging, other]) = cluster(0, 5);
    assert_eq!(faults(&mut brokers, other), []);
    brokers.simulation.silence(brokers.member(leader).host, brokers.member(lagging).host);
    commit_without(&mut brokers, leader, lagging);
    longest_pause(&mut brokers, leader, SECOND);
    assert_eq!(faults(&mut brokers, other), [(FaultKind::Lagging, Some(lagging))]);
    let is_blocked = |brokers: &mut Brokers, node| {
        let dry_run = DryRun(Change::StartMaintenance(node));
        let ask = async move |mut client| balancing::call(&mut client, &dry_run).await;
        brokers.client_of(other, ask).expect("it responds").waits_for_lag
    };
    assert!(is_blocked(&mut brokers, other) && !is_blocked(&mut brokers, lagging));
    brokers.heal();
    brokers.crash(lagging, CrashKind::Process);
    brokers.simulation.run_for(5 * SECOND);
    let expected = [
        (FaultKind::BrokerDown, Some(lagging)),
        (FaultKind::VoterDown, Some(lagging)),
        (FaultKind::OutOfSync, None),
    ];
    assert_eq!(faults(&mut brokers, other), expected);
}

#[test]
fn only_librdkafka_is_told_of_a_dead_broker_for_a_moment_longer() {
    let mut brokers = Brokers::serving(0);
    brokers.crash(3, CrashKind::Process);
    brokers.wait_without(3);
    let listed = |brokers: &mut Brokers| {
        brokers.client_of(1, async |mut client| {
            let versions = ApiVersionsRequest {
                client_software_name: "librdkafka",
                client_software_version: "2.16.0",
                ..Default::default()
            };
            client.ask(&versions).await.expect("it serves");
            client.brokers().await.expect("it serves")
        })
    };
    assert_eq!(listed(&mut brokers), [1, 2, 3]);
    brokers.simulation.run_for(3 * SECOND);
    assert_eq!(listed(&mut brokers), [1, 2]);
}

#[test]
fn three_sites_go_on_without_any_one_of_them() {
    for (mode, lost) in ["isr", "quorum"].into_iter().flat_map(|it| [(it, 1), (it, 2), (it, 3)]) {
        let mut brokers = Brokers::new(Options::seed(lost as u64), 3);
        brokers.set(&format!("ringlane.commit={mode}"));
        brokers
            .nodes()
            .for_each(|node| network::set_round_trip(&mut brokers, node, SECOND * 3 / 100));
        brokers.start();
        create(&mut brokers, 3);
        put(&mut brokers, "before");
        brokers.simulation.run_for(SECOND);
        brokers.isolate(lost);
        brokers.simulation.run_for(10 * SECOND);
        put(&mut brokers, "without");
        brokers.heal();
        assert_eq!(all(&mut brokers), ["before", "without"], "{mode}, site {lost}");
        assert_equal_replicas(brokers);
    }
}
