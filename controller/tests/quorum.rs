//! Several controllers: they found one cluster, keep what they answered, and replace each other.

mod common {
    pub(crate) mod commands;
    pub(crate) mod quorum;
}

mod membership {
    mod copies;
    mod network;
    mod voters;
}

mod liveness {
    mod overload;
    mod progress;
}

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use common::commands::{self, create_topic};
use common::quorum::{Controllers, endpoint};
use ringlane_batch::TopicId;
use ringlane_controller::{
    BrokerId, BrokerRegistration, Command, Controller, ControllerError, Heartbeat, HeartbeatReply,
    Outcome, Quorum,
};
use ringlane_reactor::sim::{CrashKind, NetworkFaults, Options, Simulation};
use ringlane_reactor::{Instant, Queue, Reactor, Rng};

/// A broker starts, fenced until it says that it is ready.
fn register(broker: i32) -> Command {
    let Command::RegisterBroker(one) = commands::register(2) else { unreachable!("it is that") };
    let settings = [("min.insync.replicas".to_owned(), "2".to_owned())].into();
    let broker = BrokerId(broker);
    Command::RegisterBroker(BrokerRegistration { broker, fenced: true, settings, ..one })
}

fn three(seed: u64) -> Controllers {
    let mut cluster = Controllers::new(Simulation::new(Options::seed(seed)), 3);
    (0..3).for_each(|at| cluster.start(at));
    wait_for_all(&mut cluster);
    cluster
}

fn wait_for_all(cluster: &mut Controllers) {
    cluster.wait("all are part of the cluster", |members| {
        members.iter().all(|member| member.controller.borrow().is_some())
    });
}

/// Submits a command at one of the hosts.
fn submit(cluster: &mut Controllers, at: usize, command: Command) -> Outcome {
    let controller = cluster.controller(at).expect("it runs");
    let host = cluster.members[at].host;
    let submitted =
        cluster.simulation.block_on(host, move |_| async move { controller.submit(command).await });
    submitted.expect("is taken")
}

#[test]
fn nodes_that_start_together_share_changes_of_the_membership() {
    let mut cluster = Controllers::new(Simulation::new(Options::seed(0)), 23);
    let voters = Vec::from_iter((1..=3).map(|node| (BrokerId(node), endpoint(node))));
    (0..23).for_each(|at| cluster.set_quorum(at, Quorum::Voters(voters.clone())));
    (0..3).for_each(|at| cluster.start(at));
    cluster.wait("the founders serve", |all| {
        all[..3].iter().all(|it| it.controller.borrow().is_some())
    });
    let founder = cluster.controller(0).expect("it runs");
    let before = founder.quorum().committed;
    (3..23).for_each(|at| cluster.start(at));
    wait_for_all(&mut cluster);
    let entries = founder.quorum().committed - before;
    assert!((1..=6).contains(&entries), "20 nodes took {entries} entries");
}

#[test]
fn three_empty_controllers_found_one_cluster_within_a_second() {
    for seed in 0..20 {
        let mut cluster = three(seed);
        assert!(cluster.simulation.now() - Instant::default() < Duration::from_secs(1));
        let id = |at: usize| cluster.controller(at).expect("runs").image().cluster_id().to_owned();
        assert_eq!((id(0), id(1)), (id(1), id(2)), "seed {seed}");
        let quorum = cluster.controller(2).expect("runs").quorum();
        assert_eq!(quorum.members.iter().filter(|member| member.votes).count(), 3);
        // A command is in force where it was submitted, whoever is active.
        for at in 0..3 {
            let name = format!("t{at}");
            submit(&mut cluster, at, register(at as i32 + 1));
            let command = create_topic(&name, TopicId([at as u8 + 1; 16]), 1);
            submit(&mut cluster, at, command);
            let image = cluster.controller(at).expect("runs").image();
            assert!(image.broker(BrokerId(at as i32 + 1)).is_some(), "seed {seed}");
        }
    }
}

/// It might found a second one beside a cluster that is only away.
#[test]
fn a_controller_that_is_not_listed_founds_no_cluster() {
    let mut cluster = Controllers::new(Simulation::new(Options::seed(1)), 2);
    (0..2).for_each(|at| cluster.set_quorum(at, Quorum::Servers(vec![endpoint(1)])));
    cluster.start(1);
    cluster.simulation.run_for(Duration::from_secs(20));
    assert!(cluster.controller(1).is_none());
    cluster.start(0);
    cluster.wait("the second one has joined", |members| members[1].controller.borrow().is_some());
    let id = |at: usize| cluster.controller(at).expect("runs").image().cluster_id().to_owned();
    assert_eq!(id(0), id(1));
}

/// Tells a controller that the process of another one has ended.
fn note_end(cluster: &mut Controllers, at: usize, ended: usize) {
    let controller = cluster.controller(at).expect("runs");
    let (host, node) = (cluster.members[at].host, BrokerId(ended as i32 + 1));
    cluster.simulation.block_on(host, move |_| async move { controller.note_end(node, true) });
}

/// It cannot win, and its attempts must not keep the other from winning.
#[test]
fn a_controller_that_lacks_entries_leaves_the_election_to_the_other() {
    for seed in 0..40 {
        let mut cluster = three(seed);
        let dead = cluster.active();
        let (behind, ahead) = ((dead + 1) % 3, (dead + 2) % 3);
        let host = |at: usize| cluster.members[at].host;
        let (cut, from) = (host(behind), host(dead));
        cluster.simulation.partition(cut, from);
        submit(&mut cluster, dead, register(1));
        cluster.simulation.run_for(Duration::from_millis(200));
        cluster.crash(dead, CrashKind::Process);
        note_end(&mut cluster, behind, dead);
        cluster.simulation.run_for(Duration::from_millis(300));
        note_end(&mut cluster, ahead, dead);
        let before = cluster.simulation.now();
        assert_eq!(cluster.active(), ahead, "seed {seed}");
        let took = cluster.simulation.now().saturating_since(before);
        assert!(took < Duration::from_secs(1), "seed {seed}: {took:?}");
    }
}

#[test]
fn another_controller_takes_over_at_once_where_the_process_has_ended() {
    for seed in 0..40 {
        let mut cluster = three(seed);
        submit(&mut cluster, 0, register(1));
        let dead = cluster.active();
        cluster.crash(dead, CrashKind::Process);
        let before = cluster.simulation.now();
        for at in (0..3).filter(|&at| at != dead) {
            note_end(&mut cluster, at, dead);
        }
        let next = cluster.active();
        assert_ne!(next, dead);
        let took = cluster.simulation.now().saturating_since(before);
        assert!(took < Duration::from_millis(500), "seed {seed}: {took:?}");
        submit(&mut cluster, next, register(2));
    }
}

/// Takes the disk of a controller.
fn lose_disk(cluster: &mut Controllers, lost: usize) {
    cluster.crash(lost, CrashKind::Power);
    let host = cluster.members[lost].host;
    for file in cluster.simulation.files(host) {
        cluster.simulation.remove_file(host, &file).expect("is there");
    }
}

fn wait_for_three_votes(cluster: &mut Controllers) {
    cluster.wait("all vote", |members| {
        let quorum = |controller: &Controller| {
            let members = controller.quorum().members;
            members.len() == 3 && members.iter().all(|member| member.votes)
        };
        members.iter().all(|member| member.controller.borrow().as_ref().is_some_and(quorum))
    });
}

#[test]
fn a_controller_that_lost_its_disk_comes_back_and_votes() {
    let mut cluster = three(7);
    submit(&mut cluster, 0, register(1));
    let lost = 2;
    lose_disk(&mut cluster, lost);
    cluster.start(lost);
    wait_for_three_votes(&mut cluster);
    // Its vote counts: with the first two gone one after the other, no majority is left without it.
    let image = cluster.controller(lost).expect("runs").image();
    assert!(image.broker(BrokerId(1)).is_some());
    let other = (0..2).find(|&at| at != cluster.active()).unwrap_or(0);
    cluster.crash(other, CrashKind::Process);
    submit(&mut cluster, lost, register(3));
}

#[test]
fn a_controller_votes_again_though_its_admission_was_interrupted() {
    for seed in 0..20 {
        let mut cluster = three(seed);
        lose_disk(&mut cluster, 2);
        cluster.start(2);
        cluster.simulation.run_for(Duration::from_millis(2 * seed));
        let active = cluster.active();
        cluster.crash(active, CrashKind::Process);
        cluster.start(active);
        wait_for_three_votes(&mut cluster);
    }
}

#[test]
fn a_cluster_of_one_grows_to_three() {
    let mut cluster = Controllers::new(Simulation::new(Options::seed(3)), 3);
    cluster.set_quorum(0, Quorum::Alone);
    for at in 1..3 {
        cluster.set_quorum(at, Quorum::Servers(vec![endpoint(1)]));
    }
    cluster.start(0);
    cluster.active();
    submit(&mut cluster, 0, register(1));
    cluster.start(1);
    cluster.start(2);
    cluster.wait("all are there", |members| {
        members.iter().all(|member| member.controller.borrow().is_some())
    });
    assert!(cluster.controller(2).expect("runs").image().broker(BrokerId(1)).is_some());
    for at in 1..3 {
        let controller = cluster.controller(0).expect("runs");
        let host = cluster.members[0].host;
        let learners = controller.quorum().members;
        let member = learners.into_iter().find(|member| member.member.node == at + 1);
        let member = member.expect("it learns").member;
        let voted = cluster
            .simulation
            .block_on(host, move |_| async move { controller.change_voter(member, true).await });
        assert_eq!(voted, Ok(()));
    }
    cluster.crash(0, CrashKind::Process);
    let next = cluster.active();
    submit(&mut cluster, next, register(2));
}

#[test]
fn a_silent_broker_is_fenced_and_a_ready_one_is_not() {
    let mut cluster = three(5);
    let Outcome::BrokerRegistered { epoch } = submit(&mut cluster, 0, register(1)) else {
        panic!("it is registered")
    };
    let controller = cluster.controller(0).expect("runs");
    let host = cluster.members[0].host;
    let live = controller.clone();
    let reply = cluster.simulation.block_on(host, move |reactor| async move {
        let heartbeat =
            Heartbeat { broker: BrokerId(1), epoch, is_ready: true, is_stopping: false };
        let mut reply = Err(ControllerError::NoQuorum);
        for _ in 0..20 {
            reply = live.heartbeat(heartbeat).await;
            reactor.sleep(Duration::from_millis(500)).await;
        }
        reply
    });
    assert_eq!(reply, Ok(HeartbeatReply::Known { is_fenced: false, may_stop: false }));
    assert!(controller.image().is_live(BrokerId(1)));
    cluster.simulation.run_for(Duration::from_secs(3));
    assert!(!controller.image().is_live(BrokerId(1)), "nobody heard of it for 3 s");
}

/// What was answered, for the oracle outside.
type Ledger = Rc<RefCell<Vec<TopicId>>>;

/// Creates topics as long as the host lives.
async fn create_topics(reactor: Reactor, controller: Controller, answered: Ledger) {
    loop {
        let id = controller.new_topic_id();
        match controller.submit(create_topic(&format!("t{id}"), id, 1)).await {
            Ok(Outcome::TopicsCreated(topics)) if topics[0].is_ok() => {
                answered.borrow_mut().push(id)
            }
            Ok(other) => panic!("not created: {other}"),
            Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {}
            Err(_) => return,
        }
        reactor.sleep(Duration::from_millis(100)).await;
    }
}

/// Crashes, power cuts and cut networks for a while, then peace: all that was answered is there.
fn survive(seed: u64) -> usize {
    let network = NetworkFaults { slow_one_in: 200, reset_one_in: 500, ..NetworkFaults::default() };
    let options = Options { network, ..Options::seed(seed) };
    let mut cluster = Controllers::new(Simulation::new(options), 3);
    // Nobody sends heartbeats for the broker.
    cluster.session_timeout = Duration::from_secs(100_000);
    (0..3).for_each(|at| cluster.start(at));
    let first = cluster.active();
    submit(&mut cluster, first, register(1));
    let epoch = cluster_epoch(&cluster, first);
    let unfence = Command::FenceBroker { broker: BrokerId(1), epoch, fenced: false };
    submit(&mut cluster, first, unfence);
    let answered = Ledger::default();
    let mut chance = Rng::new(seed);
    let mut at_work = [false; 3];
    for _ in 0..12 {
        for (at, is_at_work) in at_work.iter_mut().enumerate() {
            let Some(controller) = cluster.controller(at) else { continue };
            if std::mem::replace(is_at_work, true) {
                continue;
            }
            let answered = answered.clone();
            cluster.simulation.block_on(cluster.members[at].host, move |reactor| async move {
                let work = create_topics(reactor.clone(), controller, answered);
                reactor.spawn(Queue::Client, work).detach();
            });
        }
        let (a, b) = ((chance.next_u64() % 3) as usize, (chance.next_u64() % 3) as usize);
        let hosts = (cluster.members[a].host, cluster.members[b].host);
        match chance.next_u64() % 4 {
            0 => {
                cluster.crash(a, CrashKind::Power);
                at_work[a] = false;
            }
            1 => {
                cluster.crash(a, CrashKind::Process);
                at_work[a] = false;
            }
            2 if a != b => cluster.simulation.partition(hosts.0, hosts.1),
            _ if a != b => cluster.simulation.partition_one_way(hosts.0, hosts.1),
            _ => {}
        }
        cluster.simulation.run_for(Duration::from_millis(chance.next_u64() % 3000));
        if a != b {
            cluster.simulation.heal(hosts.0, hosts.1);
        }
        if !cluster.simulation.is_running(cluster.members[a].host) {
            cluster.start(a);
        }
    }
    cluster.simulation.set_network_faults(NetworkFaults::default());
    cluster.wait("all are back", |members| {
        members.iter().all(|member| member.controller.borrow().is_some())
    });
    let answered = answered.borrow().clone();
    cluster.wait("all have what was answered", |members| {
        members.iter().all(|member| {
            let controller = member.controller.borrow();
            let image = controller.as_ref().expect("runs").image();
            answered.iter().all(|&id| image.topic_by_id(id).is_some())
        })
    });
    answered.len()
}

fn cluster_epoch(cluster: &Controllers, at: usize) -> i64 {
    let image = cluster.controller(at).expect("runs").image();
    image.broker(BrokerId(1)).expect("it is registered").epoch
}

#[test]
fn what_a_majority_answered_survives_crashes_and_cut_networks() {
    let seeds = std::env::var("RINGLANE_SEEDS").ok().and_then(|seeds| seeds.parse().ok());
    let one = std::env::var("RINGLANE_SEED").ok().and_then(|seed| seed.parse::<u64>().ok());
    let seeds = one.map_or(0..seeds.unwrap_or(8), |seed| seed..seed + 1);
    let count = seeds.end - seeds.start;
    let answered: usize = seeds.map(survive).sum();
    assert!(answered as u64 > 50 * count, "the scenarios are about something: {answered}");
}
