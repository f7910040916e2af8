//! Two of three voters are lost, and the quorum is rebuilt from the third.

use std::path::Path;
use std::time::Duration;

use ringlane_controller::{BrokerId, DIRECTORY_NAME, RecoveryPlan};
use ringlane_reactor::sim::CrashKind;

use super::{
    SEEDS, TOPIC, all, assert_equal_replicas, create, describe_quorum, insist, put, wait_for_error,
};
use crate::client::TopicSpec;
use crate::several::Brokers;

fn recover(brokers: &mut Brokers, node: i32) {
    let host = brokers.member(node).host;
    let dir = Path::new(&brokers.member(node).data).join(DIRECTORY_NAME);
    brokers.simulation.block_on(host, move |reactor| async move {
        let plan = RecoveryPlan::read(&reactor.disk(), &dir, node).await.expect("it has data");
        assert!(!plan.has_quorum());
        plan.execute(&reactor.disk()).await.expect("a good disk");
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
