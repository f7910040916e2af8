//! The balancer with whole brokers: throttles, failovers, moves between cores, and ACLs.

mod disks;

use std::time::Duration;

use ringlane_acl::{Operation, Permission, Resource, ResourceType};
use ringlane_batch::Codec;
use ringlane_client::balance::{BrokerState, Change, Describe, DryRun, SetCore, THROTTLE_SETTING};
use ringlane_client::manage::Call;
use ringlane_reactor::Queue;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_acls::AclCreation;

use super::{TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put, tiered};
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, admin, batch_of};
use crate::multi_broker::balancing::{call, set, wait_for};
use crate::multi_broker::{Brokers, guarded};

const BATCH_BYTES: usize = 5000;

fn started(count: i32, settings: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), count);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    brokers
}

pub(super) fn ask<C: Call + 'static>(brokers: &mut Brokers, asked: C) -> C::Response {
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| call(client, &asked).await).await
    })
}

pub(super) fn set_core(broker: i32, core: u16) -> SetCore {
    SetCore { topic: TOPIC.into(), partition: 0, broker, core }
}

pub(super) fn assign(brokers: &mut Brokers, replicas: &[i32]) {
    let assignment = [(TOPIC, 0, Some(replicas.to_vec()))];
    brokers.client(async move |mut it| admin::reassign(&mut it, &assignment).await).unwrap();
    brokers.wait_in_sync();
}

/// Writes `count` batches to each partition, at most ten a second.
async fn load(mut client: Client, partitions: &'static [i32], count: usize) {
    let batch = batch_of(&[vec![b'x'; BATCH_BYTES]], Codec::None, None);
    for _ in 0..count {
        for &partition in partitions {
            let spec =
                ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch: batch.clone() };
            insist(&mut client, async |client| client.produce(&spec).await).await;
        }
        client.reactor().sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn a_throttled_decommission_finishes_under_a_load_above_the_throttle() {
    let mut brokers = started(3, &["ringlane.balance.throttled.rate=20000"]);
    create(&mut brokers, 1);
    assign(&mut brokers, &[3]);
    brokers.client_of(3, async |mut client| {
        let reactor = client.reactor().clone();
        let _load = reactor.spawn(Queue::Client, load(client.restarted(), &[0], 999));
        call(&mut client, &Change::Decommission(3)).await.unwrap();
        let mut sizes = Vec::new();
        while sizes.len() < 60 {
            let status = call(&mut client, &Describe::default()).await.unwrap();
            if status.brokers[2].replicas == 0 {
                break;
            }
            sizes.extend(status.moves.iter().map(|it| (reactor.now(), it.size_bytes as f64)));
            reactor.sleep(Duration::from_millis(250)).await;
        }
        let ((began, backlog), (ended, size)) = (sizes[0], sizes[sizes.len() - 1]);
        let allowed = 20_000.0 * (ended - began).as_secs_f64();
        assert!(size - backlog > allowed, "the load is too low: {sizes:?}");
        assert!((0.6..1.2).contains(&(allowed / backlog)), "{sizes:?}");
    });
}

#[test]
fn the_status_estimates_when_a_replaced_broker_will_be_in_sync() {
    let mut brokers =
        started(3, &["leader.replication.throttled.replicas=*", "log.segment.bytes=1000000"]);
    create(&mut brokers, 3);
    let (_, follower) = leader_and_follower(&mut brokers);
    brokers.client(async |mut client| {
        let batch = batch_of(&[vec![b'x'; 100_000]], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        for _ in 0..120 {
            insist(&mut client, async |client| client.produce(&spec).await).await;
        }
        set(&mut client, "leader.replication.throttled.rate", "300000").await.unwrap();
    });
    assert_eq!(ask(&mut brokers, Describe::default()).catching_up, []);
    brokers.crash(follower, CrashKind::Process);
    brokers.lose_disk(follower);
    brokers.boot(follower);
    brokers.simulation.run_for(Duration::from_secs(20));
    let [it] = &ask(&mut brokers, Describe::default()).catching_up[..] else { panic!("one copy") };
    assert_eq!((&*it.topic, it.broker), (TOPIC, follower));
    assert!((240_000..360_000).contains(&it.bytes_per_second.expect("a rate")), "{it:?}");
    let estimate = Duration::from_secs(it.seconds_left.expect("it gains"));
    for (share, count) in [(0.7, 1), (0.6, 0)] {
        brokers.simulation.run_for(estimate.mul_f64(share));
        assert_eq!(ask(&mut brokers, Describe::default()).catching_up.len(), count, "{it:?}");
    }
}

#[test]
fn deleted_segments_count_until_their_files_are_gone() {
    let mut brokers = started(1, &["log.segment.bytes=12000", "log.segment.delete.delay.ms=5000"]);
    create(&mut brokers, 1);
    brokers.client(|client| load(client, &[0], 10));
    let waiting = |brokers: &mut Brokers| -> u64 {
        ask(brokers, ringlane_client::log_dirs::DescribeDeletions::default()).values().sum()
    };
    assert_eq!(waiting(&mut brokers), 0);
    brokers.client(async |mut it| admin::delete_records(&mut it, TOPIC, 0, 8).await).unwrap();
    assert_eq!(waiting(&mut brokers) / BATCH_BYTES as u64, 8);
    brokers.simulation.run_for(Duration::from_secs(6));
    assert_eq!(waiting(&mut brokers), 0);
}

#[test]
fn a_throttle_outlasts_the_leader_and_the_balancer_and_can_be_raised() {
    let mut brokers = started(3, &["ringlane.balance.throttled.rate=0"]);
    create(&mut brokers, 2);
    assign(&mut brokers, &[1, 2]);
    put(&mut brokers, "one");
    ask(&mut brokers, Change::Decommission(1));
    wait_for(&mut brokers, |status| !status.moves.is_empty());
    brokers.crash(1, CrashKind::Process);
    brokers.simulation.run_for(Duration::from_secs(5));
    let moving = ask(&mut brokers, Describe::default()).moves.remove(0);
    assert!(moving.copied_bytes == 0 && moving.stuck.unwrap().contains("throttle"));
    brokers.client_of(2, async |mut it| set(&mut it, THROTTLE_SETTING, "1000").await).unwrap();
    wait_for(&mut brokers, |status| status.brokers[0].state == BrokerState::Decommissioned);
    assert_eq!(all(&mut brokers), ["one"]);
}

#[test]
fn a_decommission_redirects_a_reassignment_that_waits_for_the_dead_broker() {
    let mut brokers = started(4, &[]);
    create(&mut brokers, 2);
    assign(&mut brokers, &[1, 2]);
    put(&mut brokers, "one");
    brokers.crash(4, CrashKind::Process);
    let assignment = [(TOPIC, 0, Some(vec![1, 2, 4]))];
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &assignment).await).await
    });
    ask(&mut brokers, Change::Decommission(4));
    let status = wait_for(&mut brokers, |it| {
        it.brokers[3].state == BrokerState::Decommissioned && it.moves.is_empty()
    });
    assert_eq!(Vec::from_iter(status.brokers.iter().map(|it| it.replicas)), [1, 1, 1, 0]);
    assert_eq!(all(&mut brokers), ["one"]);
}

#[test]
fn one_partition_gets_all_of_kafkas_replication_throttle() {
    let mut brokers = started(2, &["leader.replication.throttled.rate=20000"]);
    let (spec, all) = (TopicSpec::durable(TOPIC, 1), "*".to_owned());
    let settings = [("leader.replication.throttled.replicas", all)];
    brokers.client(async move |mut it| it.create_topic_with(&spec, &settings).await).unwrap();
    brokers.client(|client| load(client, &[0], 24));
    let began = brokers.simulation.now();
    assign(&mut brokers, &[1, 2]);
    let seconds = (brokers.simulation.now() - began).as_secs();
    assert!((3..7).contains(&seconds), "{seconds} s");
}

#[test]
fn a_throttled_move_does_not_begin_with_a_burst() {
    for (replicas, rate) in [
        ("leader.replication.throttled.replicas", "leader.replication.throttled.rate"),
        ("follower.replication.throttled.replicas", "follower.replication.throttled.rate"),
    ] {
        let mut brokers = started(2, &[]);
        let (spec, settings) = (TopicSpec::durable(TOPIC, 1), [(replicas, "*".to_owned())]);
        brokers.client(async move |mut it| it.create_topic_with(&spec, &settings).await).unwrap();
        brokers.client(async move |mut it| set(&mut it, rate, "1000").await).unwrap();
        // All of it would fit into one read, and takes 15 s after the first batch.
        brokers.client(|client| load(client, &[0], 4));
        let began = brokers.simulation.now();
        assign(&mut brokers, &[1, 2]);
        let seconds = (brokers.simulation.now() - began).as_secs();
        assert!((12..22).contains(&seconds), "{rate}: {seconds} s");
    }
}

#[test]
fn continuous_balancing_replaces_a_dead_broker() {
    let settings = ["ringlane.balance.continuous=true", "ringlane.balance.dead.broker.ms=2000"];
    let mut brokers = started(3, &settings);
    create(&mut brokers, 2);
    put(&mut brokers, "one");
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.crash(leader, CrashKind::Power);
    put(&mut brokers, "two");
    assert_eq!(all(&mut brokers), ["one", "two"]);
}

#[test]
fn the_hot_partitions_of_one_core_are_separated() {
    started(1, &[]).client(async |mut client| {
        client.create_topic(&TopicSpec::durable(TOPIC, 4)).await.unwrap();
        let _load = client.reactor().spawn(Queue::Client, load(client.restarted(), &[0, 2], 999));
        let dry_run = DryRun(Change::RebalanceCores);
        let planned = call(&mut client, &dry_run).await.unwrap().core_moves;
        assert_eq!(planned.iter().filter(|it| it.bytes_per_second > 0).count(), 1, "{planned:?}");
        call(&mut client, &Change::RebalanceCores).await.unwrap();
        while call(&mut client, &Describe::default()).await.unwrap().rebalancing {
            client.back_off().await;
        }
        assert_eq!(call(&mut client, &dry_run).await.unwrap().core_moves, []);
    });
}

#[test]
fn a_rebalance_applies_a_new_limit_of_shards() {
    let mut brokers = started(3, &[]);
    brokers.client(async |mut it| it.create_topic(&TopicSpec::durable(TOPIC, 6)).await).unwrap();
    put(&mut brokers, "one");
    let used_cores = brokers.client(async |mut client| {
        let limit = "ringlane.topic.shards.max";
        crate::multi_broker::balancing::set(&mut client, limit, "1").await.unwrap();
        call(&mut client, &Change::RebalanceCores).await.unwrap();
        loop {
            let status = call(&mut client, &Describe::default()).await.unwrap();
            if !status.rebalancing {
                let cores = status.brokers.into_iter().map(|it| it.core_replicas);
                break Vec::from_iter(cores.map(|it| it.iter().filter(|n| **n > 0).count()));
            }
            client.back_off().await;
        }
    });
    assert_eq!(used_cores, [1; 3]);
    put(&mut brokers, "two");
    assert_eq!(all(&mut brokers), ["one", "two"]);
}

#[test]
fn leaders_and_followers_change_cores_and_stay_in_sync() {
    let mut brokers = started(3, &[]);
    create(&mut brokers, 3);
    for (node, value) in (1..).zip(["one", "two", "three"]) {
        ask(&mut brokers, set_core(node, 1));
        put(&mut brokers, value);
        assert!(brokers.client(async |mut it| it.partitions().await).unwrap()[0].is_whole());
    }
    brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
    brokers.start();
    put(&mut brokers, "four");
    assert_eq!(all(&mut brokers), ["one", "two", "three", "four"]);
    assert_equal_replicas(brokers);
}

#[test]
fn a_tiered_partition_serves_its_remote_records_on_the_new_core() {
    let (mut brokers, _store) = tiered::cluster(1, 1, &[]);
    put(&mut brokers, "one");
    tiered::evict(&mut brokers, 1);
    ask(&mut brokers, set_core(1, 1));
    assert_eq!(tiered::committed(&mut brokers), ["one"]);
}

#[test]
fn a_log_that_cannot_be_closed_returns_to_its_core() {
    let mut brokers = started(3, &[]);
    create(&mut brokers, 1);
    assign(&mut brokers, &[3]);
    put(&mut brokers, "one");
    let host = brokers.member(3).host;
    let faults = DiskFaults { no_descriptors: true, ..DiskFaults::default() };
    brokers.simulation.set_disk_faults(host, faults);
    let asked = brokers.client_of(1, async |mut it| call(&mut it, &set_core(3, 1)).await);
    let version = asked.unwrap();
    wait_for(&mut brokers, |it| it.version >= version && it.brokers[2].core_replicas == [1, 0]);
    brokers.simulation.set_disk_faults(host, DiskFaults::default());
    put(&mut brokers, "two");
    assert_eq!(all(&mut brokers), ["one", "two"]);
}

#[test]
fn looking_needs_describe_and_changing_needs_alter() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    guarded::enable(&mut brokers);
    brokers.start();
    brokers.client(async |mut client| {
        let on_cluster = |permission, operation| AclCreation {
            resource_type: ResourceType::Cluster.code(),
            ..guarded::acl(permission, operation, Resource::CLUSTER.name)
        };
        let denied = Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
        let alter = on_cluster(Permission::Allow, Operation::Alter);
        let blind = on_cluster(Permission::Deny, Operation::Describe);
        guarded::create(&mut client, &[alter, blind.clone()]).await.unwrap();
        assert_eq!(call(&mut client, &Describe::default()).await.unwrap_err().code(), denied);
        assert_eq!(call(&mut client, &DryRun(Change::Rebalance)).await.unwrap_err().code(), denied);
        call(&mut client, &Change::CancelRebalance).await.unwrap();
        guarded::delete(&mut client, &blind).await.unwrap();
        let no_alter = on_cluster(Permission::Deny, Operation::Alter);
        guarded::create(&mut client, &[no_alter]).await.unwrap();
        assert_eq!(call(&mut client, &Change::Rebalance).await.unwrap_err().code(), denied);
        assert_eq!(call(&mut client, &set_core(1, 1)).await.unwrap_err().code(), denied);
        assert!(!call(&mut client, &Describe::default()).await.unwrap().rebalancing);
    });
}

#[test]
fn a_throttle_is_described_only_while_it_is_set() {
    use ringlane_wire::messages::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource,
    };
    let mut brokers = Brokers::new(Options::seed(1), 1);
    brokers.set("leader.replication.throttled.rate=20000");
    brokers.start();
    brokers.client(async |mut client| {
        let keys = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
        let (resource_type, resource_name, configuration_keys) = (4, "1", Some(keys.to_vec()));
        let resources =
            vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys }];
        let frame = client.ask(&DescribeConfigsRequest { resources, ..Default::default() }).await;
        let frame = frame.expect("a good network");
        let described =
            crate::client::decode::<DescribeConfigsRequest<'_>>(&frame).results.remove(0);
        assert_eq!(Vec::from_iter(described.configs.iter().map(|it| it.value)), [Some("20000")]);
    });
}
