//! Two of three voters are lost, and the quorum is rebuilt from the third.

use std::path::Path;
use std::time::Duration;

use ringlane_controller::{BrokerId, DIRECTORY_NAME, RecoveryPlan};
use ringlane_reactor::sim::CrashKind;

use super::{
    SEEDS, TOPIC, all, assert_equal_replicas, create, describe_quorum, insist, put, wait_for_error,
};
use crate::client::TopicSpec;
use crate::multi_broker::backups::Backup;
use crate::multi_broker::{Brokers, operator};

fn recover(brokers: &mut Brokers, node: i32) {
    let host = brokers.member(node).host;
    let dir = Path::new(&brokers.member(node).data).join(DIRECTORY_NAME);
    brokers.simulation.block_on(host, move |reactor| async move {
        let plan = RecoveryPlan::read(&reactor.disk(), &dir, node).await.expect("it has data");
        assert!(!plan.has_quorum());
        plan.execute(&reactor).await.expect("a good disk");
    });
    brokers.simulation.crash(host, CrashKind::Power);
}

fn voter_count(brokers: &mut Brokers, node: i32) -> usize {
    brokers.client_of(node, async |mut client| describe_quorum(&mut client).await).voters.len()
}

#[test]
fn the_survivor_serves_and_empty_voters_join_it() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let survivor = 1 + seed as i32 % 3;
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
        brokers.nodes().filter(|node| *node != survivor).for_each(|node| brokers.lose_disk(node));
        recover(&mut brokers, survivor);
        brokers.start();
        brokers.wait_in_sync();
        assert_eq!(voter_count(&mut brokers, survivor), 3, "seed {seed}");
        brokers.crash(survivor, CrashKind::Process);
        put(&mut brokers, "two");
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
    }
}

/// Leaves node 1 behind: the others elect leaders, give out producer ids and create a topic.
fn with_a_stale_survivor(seed: u64) -> Brokers {
    let mut brokers = Brokers::serving(seed);
    create(&mut brokers, 3);
    put(&mut brokers, "one");
    brokers.crash(1, CrashKind::Process);
    brokers.wait_without(1);
    for node in [2, 3] {
        brokers.client_of(node, async |mut client| {
            insist(&mut client, async |client| client.init_producer_id().await).await
        });
    }
    let late = TopicSpec { replicas: 2, ..TopicSpec::durable("late", 1) };
    let created = brokers.client_of(2, async move |mut client| client.create_topic(&late).await);
    created.expect("two brokers run");
    brokers.stop([2, 3]);
    brokers
}

#[test]
fn old_voters_give_way_and_nothing_is_reused_or_deleted() {
    for seed in SEEDS {
        let mut brokers = with_a_stale_survivor(seed);
        let old = brokers.image(2);
        recover(&mut brokers, 1);
        let new = brokers.image(1);
        assert!(new.next_producer_id() > old.next_producer_id());
        assert!(new.version() as i64 > old.broker(BrokerId(2)).expect("registered").epoch);
        let [old, new] =
            [old, new].map(|of| of.topic(TOPIC).expect("exists").partitions[0].clone());
        assert!(new.leader_epoch > old.leader_epoch && new.partition_epoch > old.partition_epoch);

        // While they cannot reach the survivor, nothing tells them of the recovery.
        if seed % 2 == 0 {
            brokers.isolate(1);
        }
        brokers.nodes().for_each(|node| brokers.boot(node));
        brokers.simulation.run_for(Duration::from_secs(10));
        brokers.heal();
        (2..=3).for_each(|node| wait_for_error(&mut brokers, node, "cluster recover"));

        brokers.stop([1]);
        (2..=3).for_each(|node| brokers.boot(node));
        brokers.simulation.run_for(Duration::from_secs(15));
        assert!((2..=3).all(|node| !brokers.member(node).is_ready()), "seed {seed}: two clusters");

        brokers.start();
        put(&mut brokers, "two");
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
        assert_eq!(voter_count(&mut brokers, 1), 3, "seed {seed}");
        let files = brokers.simulation.files(brokers.member(2).host);
        assert!(files.iter().any(|file| file.contains("/late-0") && file.contains("-stray/")));
        assert_equal_replicas(brokers);
    }
}

/// Starts an old voter, which records that it is superseded and exits.
fn supersede(brokers: &mut Brokers, node: i32) {
    brokers.boot(node);
    wait_for_error(brokers, node, "cluster recover");
}

#[test]
fn records_that_the_survivor_missed_are_kept_although_a_broker_is_gone() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        brokers.crash(1, CrashKind::Process);
        brokers.wait_without(1);
        put(&mut brokers, "two");
        (2..=3).for_each(|node| brokers.crash(node, CrashKind::Power));
        recover(&mut brokers, 1);
        brokers.boot(1);
        brokers.simulation.run_for(Duration::from_secs(15));
        supersede(&mut brokers, 2);
        brokers.boot(2);
        brokers.simulation.run_for(Duration::from_secs(35));
        put(&mut brokers, "three");
        assert_eq!(all(&mut brokers), ["one", "two", "three"], "seed {seed}");
    }
}

/// Node 1 runs a recovered quorum, and node 2 knows of it.
fn with_a_superseded_voter(seed: u64) -> Brokers {
    let mut brokers = with_a_stale_survivor(seed);
    recover(&mut brokers, 1);
    brokers.boot(1);
    supersede(&mut brokers, 2);
    brokers
}

fn has_file(brokers: &Brokers, node: i32, name: &str) -> bool {
    let files = brokers.simulation.files(brokers.member(node).host);
    files.iter().any(|file| file.ends_with(&format!("{DIRECTORY_NAME}/{name}")))
}

#[test]
fn a_voter_that_crashes_while_it_rejoins_gets_its_vote() {
    for seed in SEEDS {
        let mut brokers = with_a_superseded_voter(seed);
        brokers.boot(2);
        let has_snapshot = (0..100_000).any(|_| {
            brokers.simulation.run_for(Duration::from_micros(200));
            has_file(&brokers, 2, "generation") && has_file(&brokers, 2, "snapshot")
        });
        assert!(has_snapshot, "seed {seed}");
        brokers.crash(2, CrashKind::Process);
        brokers.simulation.run_for(Duration::from_secs(5));
        brokers.boot(2);
        brokers.simulation.run_for(Duration::from_secs(15));
        assert_eq!(voter_count(&mut brokers, 1), 2, "seed {seed}");
        assert!(!has_file(&brokers, 2, "joining"), "seed {seed}");
    }
}

#[test]
fn a_recovery_from_a_superseded_node_starts_a_later_generation() {
    let mut brokers = with_a_superseded_voter(1);
    brokers.crash(1, CrashKind::Power);
    recover(&mut brokers, 2);
    assert!(has_file(&brokers, 2, "superseded"), "an interrupted recovery would need it");
    brokers.boot(2);
    brokers.simulation.run_for(Duration::from_secs(10));
    assert!(brokers.member(2).is_ready());
    assert_eq!(ringlane_controller::quorum_generation(brokers.image(2).version()), 2);
}

#[test]
fn restored_voters_issue_no_producer_id_twice() {
    let mut brokers = Brokers::serving(1);
    brokers.simulation.run_for(Duration::from_secs(2));
    let backups: Vec<_> = brokers.nodes().map(|node| Backup::take(&brokers, node)).collect();
    let producer_id = |brokers: &mut Brokers| {
        brokers.client_of(1, async |mut client| {
            insist(&mut client, async |client| client.init_producer_id().await).await.0
        })
    };
    let forgotten = producer_id(&mut brokers);
    brokers.stop(brokers.nodes());
    brokers.nodes().zip(backups).for_each(|(node, backup)| backup.restore(&mut brokers, node));
    brokers.start();
    assert!(producer_id(&mut brokers) > forgotten);
}

#[test]
fn a_copy_of_a_single_voter_follows_the_quorum_that_has_grown_since() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        for node in [2, 3] {
            assert!((0..5).any(|_| operator::try_set_voter(&mut brokers, node, false).is_ok()));
        }
        let backup = Backup::take(&brokers, 1);
        operator::restore_voters(&mut brokers);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        brokers.stop([1]);
        backup.restore(&mut brokers, 1);
        brokers.start();
        assert_eq!(brokers.wait_in_sync().len(), 1, "seed {seed}");
        assert_eq!(all(&mut brokers), ["one"], "seed {seed}");
    }
}
