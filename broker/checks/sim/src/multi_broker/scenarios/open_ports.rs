//! A broker's port is open only while it serves, and no controller needs to reach that port.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{SEEDS, all, create, describe_quorum, put};
use crate::client::TopicSpec;
use crate::faults::Fault;
use crate::member::{CLIENT_PORT, Member};
use crate::multi_broker::{Brokers, seeds};

/// The first node that is no controller.
const BROKER: i32 = 6;

fn is_open(brokers: &mut Brokers, node: i32) -> bool {
    let address = brokers.member(node).address;
    brokers.client(async move |client| client.reactor().connect(address).await.is_ok())
}

/// Returns five controllers, and one broker whose firewall drops their connections.
fn behind_a_firewall(seed: u64) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), BROKER);
    brokers.set("process.roles=controller");
    for controller in brokers.controllers() {
        let (from, to) = (brokers.member(controller).host, brokers.member(BROKER).host);
        brokers.simulation.block_connections(from, to, Some(CLIENT_PORT));
    }
    brokers.start();
    brokers
}

fn create_through_the_broker(brokers: &mut Brokers, name: &str) {
    let topic = TopicSpec { replicas: 1, ..TopicSpec::durable(name, 1) };
    let created = brokers.client_of(BROKER, async move |mut it| it.create_topic(&topic).await);
    created.expect("the broker gets its metadata");
}

#[test]
fn a_broker_refuses_connections_until_it_serves() {
    for seed in SEEDS {
        let mut brokers = Brokers::new(Options::seed(seed), BROKER);
        brokers.start();
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Process));
        [1, BROKER].into_iter().for_each(|node| brokers.boot(node));
        brokers.simulation.run_for(Duration::from_secs(20));
        assert!(!is_open(&mut brokers, 1) && !is_open(&mut brokers, BROKER), "seed {seed}");
        brokers.start();
        assert!(is_open(&mut brokers, 1) && is_open(&mut brokers, BROKER), "seed {seed}");
        assert_eq!(all(&mut brokers), ["one"]);
    }
}

#[test]
fn a_broker_that_no_controller_can_reach_follows_them_through_failovers_and_restarts() {
    for seed in SEEDS {
        let mut brokers = behind_a_firewall(seed);
        for (round, kind) in [CrashKind::Process, CrashKind::Power].into_iter().enumerate() {
            let quorum = brokers.client_of(BROKER, async |mut it| describe_quorum(&mut it).await);
            brokers.crash(quorum.active, kind);
            brokers.simulation.run_for(Duration::from_secs(5));
            create_through_the_broker(&mut brokers, &format!("after-failover-{round}"));
            brokers.crash(BROKER, kind);
            brokers.start();
            create_through_the_broker(&mut brokers, &format!("after-restart-{round}"));
        }
    }
}

#[test]
fn a_second_process_with_a_brokers_settings_does_not_take_its_metadata() {
    for twin_id in [BROKER, BROKER + 1] {
        let mut brokers = behind_a_firewall(1);
        let mut twin = Member::new(&mut brokers.simulation, Some(200), 1);
        twin.is_controller = false;
        twin.advertised_ip = Some(brokers.member(BROKER).address.ip());
        twin.boot(&mut brokers.simulation, twin_id, &brokers.settings);
        for round in 0..10 {
            brokers.simulation.run_for(Duration::from_secs(2));
            create_through_the_broker(&mut brokers, &format!("beside-the-twin-{round}"));
        }
        brokers.stall(BROKER);
        brokers.simulation.run_for(Duration::from_secs(3));
        brokers.heal();
        brokers.simulation.run_for(Duration::from_secs(5));
        assert!(!twin.is_ready() && brokers.is_running(BROKER), "node {twin_id}");
        if twin_id != BROKER {
            brokers.stop([BROKER]);
            brokers.simulation.run_for(Duration::from_secs(5));
            brokers.start();
            create_through_the_broker(&mut brokers, "after-a-restart");
        }
    }
}

#[test]
fn brokers_that_are_no_controllers_meet_firewalls_full_links_and_restarts() {
    use Fault::{Firewall, Kill, NarrowLink, NewAddress, Silence, Stop, VoterChange};
    let (first, end) = crate::tests::range(1);
    for seed in first..end {
        seeds::run_with(
            seed,
            7,
            &[Firewall, Kill, NarrowLink, NewAddress, Silence, Stop, VoterChange],
        );
    }
}

#[test]
fn one_of_two_brokers_is_fenced_as_soon_as_it_has_shut_down() {
    let mut brokers = Brokers::new(Options::seed(0), BROKER + 1);
    brokers.set("process.roles=controller");
    brokers.set("broker.session.timeout.ms=20000");
    brokers.start();
    let listed = |brokers: &mut Brokers| {
        brokers.client_of(BROKER, async |mut client| client.brokers().await.expect("it serves"))
    };
    assert!(listed(&mut brokers).contains(&(BROKER + 1)));
    brokers.stop([BROKER + 1]);
    brokers.simulation.run_for(Duration::from_secs(1));
    assert!(!listed(&mut brokers).contains(&(BROKER + 1)));
}
