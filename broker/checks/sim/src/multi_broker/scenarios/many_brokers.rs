//! In a larger cluster, few brokers watch each other and report an exit, failover is still quick,
//! and overload ends by itself.

use std::ops::RangeInclusive;
use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{create, describe_quorum};
use crate::client::{PartitionDescription, TopicSpec};
use crate::member::CLIENT_PORT;
use crate::multi_broker::{Brokers, network};

const COUNT: i32 = 12;
/// A fenced broker stays listed for three of these seconds.
const FAILOVER_MAX: Duration = Duration::from_secs(5);

fn serving() -> Brokers {
    serving_with(COUNT)
}

fn serving_with(count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), count);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.start();
    create(&mut brokers, 3);
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers
}

/// Lets every broker lead a partition, and returns all partitions.
fn spread(brokers: &mut Brokers) -> Vec<PartitionDescription> {
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable("wide", *brokers.nodes().end()) };
    brokers.client(async move |mut client| client.create_topic(&topic).await).expect("a topic");
    brokers.wait_in_sync()
}

fn partitions(brokers: &mut Brokers) -> Vec<PartitionDescription> {
    brokers.client_of(1, async |mut client| client.partitions().await).expect("a response")
}

fn run_for_ms(brokers: &mut Brokers, ms: u64) {
    brokers.simulation.run_for(Duration::from_millis(ms));
}

/// Holds all that `nodes` send and are sent, for a while.
fn hold(brokers: &mut Brokers, nodes: RangeInclusive<i32>, ms: u64) {
    nodes.for_each(|node| brokers.stall(node));
    run_for_ms(brokers, ms);
    brokers.heal();
    run_for_ms(brokers, 500);
}

fn leads_any(brokers: &mut Brokers, nodes: &RangeInclusive<i32>) -> bool {
    partitions(brokers).iter().any(|one| one.leader.is_some_and(|node| nodes.contains(&node)))
}

/// Kills `victims`, and returns how many reports the brokers `asked` have made of that.
fn kill(brokers: &mut Brokers, victims: &[i32], asked: impl Iterator<Item = i32>) -> u64 {
    victims.iter().for_each(|node| brokers.crash(*node, CrashKind::Process));
    brokers.simulation.run_for(FAILOVER_MAX);
    let listed = brokers.client_of(1, async |mut client| client.brokers().await).expect("a list");
    assert!(victims.iter().all(|node| !listed.contains(node)), "{listed:?} are still listed");
    let hosts = Vec::from_iter(asked.map(|node| brokers.member(node).address.ip()));
    brokers.client(async move |client| {
        let mut sum = 0;
        for host in hosts {
            sum += client.metric(host, "ringlane_broker_exits_reported_total").await;
        }
        sum
    })
}

#[test]
fn three_brokers_report_an_exit() {
    let reports = kill(&mut serving(), &[COUNT], 1..COUNT);
    assert!((1..=3).contains(&reports), "{reports} reports");
}

#[test]
fn brokers_that_exit_with_all_their_reporters_are_reported() {
    let reports = kill(&mut serving(), &[8, 9, 10, 11, 12], 1..8);
    assert!((5..=25).contains(&reports), "{reports} reports");
}

#[test]
fn an_exit_is_reported_while_its_first_reporters_hang() {
    let mut brokers = serving();
    (7..=9).for_each(|node| brokers.stall(node));
    let reports = kill(&mut brokers, &[6], (1..6).chain(10..=COUNT));
    assert!((1..=2).contains(&reports), "{reports} reports");
}

#[test]
fn an_idle_broker_is_connected_to_few_others() {
    let mut brokers = Brokers::new(Options::seed(1), 30);
    brokers.start();
    run_for_ms(&mut brokers, 25_000);
    let connected = (6..30).filter(|other| network::silence(&mut brokers, 30, *other) > 0).count();
    assert!(
        connected <= 10,
        "it is connected to {connected} of 24 brokers that are no controllers"
    );
}

#[test]
fn a_death_takes_few_entries_of_the_metadata_log() {
    let mut brokers = serving_with(30);
    spread(&mut brokers);
    let log_end = |brokers: &mut Brokers| {
        run_for_ms(brokers, 2_000);
        let quorum = brokers.client_of(1, async |mut client| describe_quorum(&mut client).await);
        quorum.voters[0].log_end_offset
    };
    let before = log_end(&mut brokers);
    brokers.crash(20, CrashKind::Process);
    let entries = log_end(&mut brokers) - before;
    assert!((1..=6).contains(&entries), "{entries} entries");
}

#[test]
fn a_rack_of_neighbours_fails_over_long_before_its_sessions_expire() {
    let (mut brokers, rack) = (serving_with(30), 8..=21);
    spread(&mut brokers);
    rack.clone().for_each(|node| brokers.crash(node, CrashKind::Process));
    run_for_ms(&mut brokers, 300);
    assert!(!leads_any(&mut brokers, &rack));
}

#[test]
fn a_rack_without_power_fails_over_when_its_sessions_expire() {
    let (mut brokers, rack) = (serving(), 8..=11);
    spread(&mut brokers);
    rack.clone().for_each(|node| brokers.crash(node, CrashKind::Power));
    run_for_ms(&mut brokers, 2_500);
    assert!(!leads_any(&mut brokers, &rack));
}

#[test]
fn the_partitions_of_an_active_controller_without_power_wait_for_one_session() {
    for seed in 0..4 {
        let mut brokers = Brokers::serving(seed);
        spread(&mut brokers);
        run_for_ms(&mut brokers, 1_000 + 130 * seed);
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await).active;
        brokers.crash(active, CrashKind::Power);
        run_for_ms(&mut brokers, 2_600);
        let seen = brokers.client_of(active % 3 + 1, async |mut client| client.partitions().await);
        let mut leaders = seen.expect("a response").into_iter().map(|one| one.leader);
        assert!(leaders.all(|leader| leader.is_some_and(|node| node != active)), "seed {seed}");
    }
}

#[test]
fn brokers_that_run_are_not_fenced_because_they_refuse_others() {
    // Two brokers that are refused by all others, and all brokers, which have the voters' votes.
    for (refused, refusing) in [(7..=8, 1..=6), (2..=8, 1..=1)] {
        let mut brokers = serving_with(8);
        let (before, active) = (spread(&mut brokers), active_controller(&mut brokers));
        for (from, to) in refused.flat_map(|from| refusing.clone().map(move |to| (from, to))) {
            let (from, to) = (brokers.member(from).host, brokers.member(to).host);
            brokers.simulation.refuse_connections(from, to, Some(CLIENT_PORT));
        }
        run_for_ms(&mut brokers, 15_000);
        assert!(super::sum_of_metric(&mut brokers, "ringlane_broker_exits_reported_total") > 0);
        let leaders = |all: &[PartitionDescription]| Vec::from_iter(all.iter().map(|it| it.leader));
        assert_eq!(leaders(&partitions(&mut brokers)), leaders(&before));
        assert_eq!(active_controller(&mut brokers), active);
    }
}

fn active_controller(brokers: &mut Brokers) -> i32 {
    brokers.client_of(2, async |mut client| describe_quorum(&mut client).await).active
}

#[test]
fn the_exit_of_a_dedicated_controller_starts_an_election_at_once() {
    let mut brokers = Brokers::new(Options::seed(1), 6);
    brokers.set("process.roles=controller");
    brokers.start();
    run_for_ms(&mut brokers, 1_000);
    let active = |brokers: &mut Brokers| {
        brokers.client_of(6, async |mut client| describe_quorum(&mut client).await).active
    };
    let before = active(&mut brokers);
    brokers.crash(before, CrashKind::Process);
    run_for_ms(&mut brokers, 300);
    let after = active(&mut brokers);
    assert!(after > 0 && after != before, "{before}, then {after}");
}

#[test]
fn a_pause_of_most_brokers_elects_nobody() {
    let mut brokers = serving();
    let before = spread(&mut brokers);
    hold(&mut brokers, 6..=COUNT, 4_000);
    assert_eq!(brokers.wait_in_sync(), before);
}

#[test]
fn brokers_that_are_late_together_get_longer_sessions_until_they_are_punctual_again() {
    let (mut brokers, late) = (serving(), 6..=9);
    let before = spread(&mut brokers);
    [1_500, 2_500, 4_000].into_iter().for_each(|ms| hold(&mut brokers, late.clone(), ms));
    assert_eq!(brokers.wait_in_sync(), before);
    run_for_ms(&mut brokers, 15_000);
    brokers.stall(7);
    run_for_ms(&mut brokers, 2_500);
    assert!(!leads_any(&mut brokers, &(7..=7)));
}

#[test]
fn a_cluster_that_is_short_of_cpu_replaces_only_the_broker_that_died() {
    let mut brokers = serving_with(20);
    let before = spread(&mut brokers);
    for ms in [1, 2, 4, 8, 12, 16] {
        (6..=20).for_each(|node| brokers.set_step_time(node, Duration::from_millis(ms)));
        run_for_ms(&mut brokers, 3_000);
    }
    brokers.crash(10, CrashKind::Process);
    run_for_ms(&mut brokers, 15_000);
    for (before, after) in before.iter().zip(partitions(&mut brokers)) {
        assert_eq!(before.leader == Some(10), before.epoch != after.epoch, "{after:?}");
    }
}

#[test]
fn a_cluster_settles_once_its_overload_has_ended() {
    for slow in [1..=5, 1..=20] {
        let mut brokers = serving_with(20);
        spread(&mut brokers);
        slow.clone().for_each(|node| brokers.set_step_time(node, Duration::from_millis(10)));
        brokers.crash(10, CrashKind::Process);
        run_for_ms(&mut brokers, 30_000);
        slow.clone().for_each(|node| brokers.set_step_time(node, Duration::ZERO));
        // A host stays overloaded until it has run the slow steps that it had queued.
        let backlogs = slow.map(|node| brokers.simulation.cpu_backlog(brokers.member(node).host));
        let backlog = backlogs.max().expect("slow hosts");
        assert!(backlog < Duration::from_secs(10), "work has piled up for {backlog:?}");
        brokers.simulation.run_for(Duration::from_secs(6).max(backlog + Duration::from_secs(2)));
        for one in partitions(&mut brokers) {
            let running = one.replicas.iter().filter(|node| **node != 10).count();
            assert!(one.leader.is_some() && one.in_sync.len() == running, "{one:?}");
        }
    }
}

#[test]
fn a_leader_that_is_cut_off_with_its_neighbours_sends_its_clients_away() {
    let mut brokers = serving_with(20);
    let shared = spread(&mut brokers);
    for (inside, outside) in (10..=20).flat_map(|node| (1..10).map(move |other| (node, other))) {
        brokers.cut(inside, outside);
        brokers.cut(outside, inside);
    }
    run_for_ms(&mut brokers, 15_000);
    let is_split = |one: &&PartitionDescription| {
        one.leader >= Some(10) && one.in_sync.iter().any(|node| *node < 10)
    };
    assert!(shared.iter().any(|one| is_split(&one)));
    for (at, one) in shared.iter().enumerate().filter(|(_, one)| is_split(one)) {
        let leader = one.leader.expect("it was in sync");
        let told = brokers.client_of(leader, async |mut client| client.partitions().await);
        assert_eq!(told.expect("one response")[at].leader, None, "{one:?}");
    }
}
