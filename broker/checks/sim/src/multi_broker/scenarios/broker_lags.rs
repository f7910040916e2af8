//! A broker applies changes of a topic late, or several at once: a deletion and a creation under
//! the same name, or a longer retention.

use std::time::Duration;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_client::{GroupConfig, GroupConsumer, Position, Subscription};
use ringlane_reactor::sim::{CrashKind, Options};

use super::{SEEDS, TOPIC, all, create, describe_quorum, insist};
use crate::client::{Acks, Member, PartitionDescription, ProduceSpec, TopicSpec, admin};
use crate::multi_broker::{Brokers, operator};

const GROUP: &str = "billing";

/// Returns the active controller and another broker.
fn active_and_other(brokers: &mut Brokers) -> (i32, i32) {
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
    (active, active % 3 + 1)
}

fn create_through(brokers: &mut Brokers, node: i32, name: &'static str, partitions: i32) {
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(name, partitions) };
    let created = brokers.client_of(node, async move |mut it| it.create_topic(&topic).await);
    created.expect("no broker is fenced");
}

/// The new topic has two partitions.
fn recreate(brokers: &mut Brokers, through: i32) {
    let deleted = brokers.client_of(through, async |mut it| it.delete_topic(TOPIC).await);
    deleted.expect("it exists");
    create_through(brokers, through, TOPIC, 2);
}

fn commit(brokers: &mut Brokers, offset: i64) {
    let member = Member { group: GROUP.into(), id: String::new(), generation: -1 };
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| client.commit(&member, TOPIC, 0, offset).await).await;
    });
}

fn committed(brokers: &mut Brokers) -> Option<i64> {
    brokers.client(async |mut client| {
        insist(&mut client, async |client| client.committed(GROUP, TOPIC, 0).await).await
    })
}

/// Returns a cluster with a committed offset, its active controller, and the group's coordinator.
fn with_offset() -> (Brokers, i32, i32) {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    commit(&mut brokers, 5);
    let (active, coordinator) = active_and_other(&mut brokers);
    operator::lead_everything(&mut brokers, coordinator);
    assert_eq!(committed(&mut brokers), Some(5));
    (brokers, active, coordinator)
}

/// Keeps `node` from applying later changes to its logs for a while.
fn delay_logs(brokers: &mut Brokers, node: i32, through: i32, latency_max: Duration) {
    brokers.set_disk_latency(node, latency_max);
    create_through(brokers, through, "other", 16);
}

#[test]
fn a_new_topic_inherits_no_offset_from_a_coordinator_that_missed_the_deletion() {
    let (mut brokers, active, coordinator) = with_offset();
    brokers.stall(coordinator);
    recreate(&mut brokers, active);
    brokers.crash(coordinator, CrashKind::Process);
    brokers.heal();
    assert_eq!(committed(&mut brokers), None);
    commit(&mut brokers, 2);
    brokers.stop(brokers.nodes().filter(|node| *node != coordinator));
    brokers.start();
    assert_eq!(committed(&mut brokers), Some(2));
}

/// Returns where a new member, whose client starts at `node`, begins in the first partition.
fn start_of_member(brokers: &mut Brokers, node: i32) -> Position {
    brokers.client_of(node, async |client| {
        let config = GroupConfig { start: Position::Latest, ..GroupConfig::new(GROUP, [TOPIC]) };
        let mut member = GroupConsumer::new(&client.library().await, config);
        member.subscribe(Subscription::Partitions([(TOPIC.to_owned(), vec![0])].into()));
        member.join().await.unwrap().expect("it had not started")[0].position
    })
}

#[test]
fn a_member_that_starts_while_its_topic_is_deleted_reads_the_next_one_from_its_start() {
    let (mut brokers, active, coordinator) = with_offset();
    assert_eq!(start_of_member(&mut brokers, active), Position::Offset(5));
    brokers.stall(coordinator);
    let deleted = brokers.client_of(active, async |mut client| client.delete_topic(TOPIC).await);
    deleted.expect("it exists");
    brokers.crash(coordinator, CrashKind::Process);
    brokers.heal();
    assert_eq!(committed(&mut brokers), Some(5), "the next coordinator has missed the deletion");
    assert_eq!(start_of_member(&mut brokers, active), Position::Earliest);
}

#[test]
fn a_member_starts_at_its_offset_although_its_first_broker_does_not_know_the_topic_yet() {
    let (mut brokers, active, coordinator) = with_offset();
    let lagging = brokers.nodes().find(|node| ![active, coordinator].contains(node)).unwrap();
    let deleted = brokers.client_of(active, async |mut client| client.delete_topic(TOPIC).await);
    deleted.expect("it exists");
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers.isolate(lagging);
    create_through(&mut brokers, active, TOPIC, 1);
    commit(&mut brokers, 7);
    let known = brokers.client_of(lagging, async |mut client| client.partitions().await).unwrap();
    assert!(known.iter().all(|partition| partition.topic != TOPIC));
    assert_eq!(start_of_member(&mut brokers, lagging), Position::Offset(7));
}

#[test]
fn the_deletion_of_a_topic_removes_no_offset_of_the_next_one() {
    let (mut brokers, active, coordinator) = with_offset();
    delay_logs(&mut brokers, coordinator, active, Duration::from_millis(200));
    recreate(&mut brokers, active);
    brokers.client_of(coordinator, async |mut client| {
        let is_new = |it: &PartitionDescription| it.topic == TOPIC && it.partition == 1;
        while !insist(&mut client, async |it| it.partitions().await).await.iter().any(is_new) {
            client.back_off().await;
        }
    });
    commit(&mut brokers, 7);
    brokers.set_disk_latency(coordinator, Duration::from_millis(1));
    brokers.wait_in_sync();
    brokers.simulation.run_for(Duration::from_secs(1));
    assert_eq!(committed(&mut brokers), Some(7));
}

/// One shard must not open the directory that another is about to delete.
#[test]
fn partitions_that_are_recreated_on_other_cores_come_online() {
    for seed in SEEDS {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        brokers.nodes().for_each(|node| brokers.set_shards(node, 2));
        brokers.start();
        let (active, lagging) = active_and_other(&mut brokers);
        // With more replicas, a change of the ISR would make the broker try again.
        let create = |brokers: &mut Brokers| {
            let topic = TopicSpec { replicas: 1, ..TopicSpec::durable(TOPIC, 3) };
            brokers.client_of(active, async move |mut it| it.create_topic(&topic).await).unwrap();
        };
        create(&mut brokers);
        brokers.wait_in_sync();
        delay_logs(&mut brokers, lagging, active, Duration::from_millis(20 << seed));
        brokers.client_of(active, async |mut it| it.delete_topic(TOPIC).await).expect("it exists");
        create_through(&mut brokers, active, "takes-its-core", 1);
        create(&mut brokers);
        brokers.simulation.run_for(Duration::from_secs(20));
        for partition in 0..3 {
            let end = brokers.client(async move |mut it| it.end_offset(TOPIC, partition).await);
            assert!(end.is_ok(), "seed {seed}, partition {partition}: {end:?}");
        }
    }
}

#[test]
fn a_topic_that_is_deleted_while_a_broker_recovers_makes_way_for_the_next_one() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    // The deletion comes at each stage of the startup in turn.
    for delay in (0..12).map(|step| Duration::from_millis(250 * step)) {
        let (active, starting) = active_and_other(&mut brokers);
        brokers.stop([starting]);
        brokers.set_disk_latency(starting, Duration::from_millis(50));
        brokers.boot(starting);
        brokers.simulation.run_for(delay);
        brokers.client_of(active, async |mut it| it.delete_topic(TOPIC).await).expect("it exists");
        brokers.set_disk_latency(starting, Duration::from_millis(1));
        brokers.start();
        brokers.wait_in_sync();
        create_through(&mut brokers, active, TOPIC, 1);
        brokers.simulation.run_for(Duration::from_secs(2));
        brokers.wait_in_sync();
    }
}

#[test]
fn retention_waits_for_a_longer_retention_time_that_a_slow_disk_delays() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.set("log.retention.check.interval.ms=200");
    brokers.start();
    let (active, lagging) = active_and_other(&mut brokers);
    let set_retention = |brokers: &mut Brokers, ms: &'static str| {
        brokers.client_of(active, async move |mut client| {
            admin::configure(&mut client, TOPIC, &[("retention.ms", ms)]).await.expect("exists");
        });
    };
    create(&mut brokers, 3);
    operator::lead_everything(&mut brokers, lagging);
    set_retention(&mut brokers, "2000");
    let spec = |timestamp| {
        let mut builder = BatchBuilder::new(Codec::None);
        builder.append(TimestampMs(timestamp), None, Some(b"one"), &[]);
        let batch = builder.finish(&BatchFields::default());
        ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }
    };
    brokers.client(async move |mut client| {
        let spec = spec(client.reactor().wall_clock_ms());
        insist(&mut client, async |client| client.produce(&spec).await).await;
    });
    brokers.simulation.run_for(Duration::from_millis(500));
    delay_logs(&mut brokers, lagging, active, Duration::from_secs(2));
    set_retention(&mut brokers, "-1");
    brokers.simulation.run_for(Duration::from_secs(20));
    brokers.set_disk_latency(lagging, Duration::from_millis(1));
    operator::lead_everything(&mut brokers, lagging);
    assert_eq!(all(&mut brokers), ["one"]);
}
