//! Links between brokers are full, slow or drop large packets, and the name server is down.
//!
//! Invariant: a link that is merely slow causes no duplicate, no fencing and no change of an ISR.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, NetworkFaults, Options};
use ringlane_reactor::{Either, Rng, race};

use super::{SEEDS, TOPIC, create, describe_quorum, insist, put, sum_of_metric};
use crate::client::{Acks, Client, ProduceSpec, TopicSpec, admin, batch_of};
use crate::multi_broker::{Brokers, network, operator};

pub(super) const BULK: &str = "bulk";
const BATCH_BYTES: usize = 100_000;

/// As the queue of a container's bandwidth limit, which never drops.
const ENDLESS: Duration = Duration::from_secs(1_000);

/// Returns a cluster whose sockets take megabytes, and in which broker 1 leads both topics.
pub(super) fn cluster(seed: u64, partitions: i32, replicas: i16) -> Brokers {
    cluster_of([2; 3], seed, partitions, replicas)
}

pub(super) fn cluster_of(shards: [u16; 3], seed: u64, partitions: i32, replicas: i16) -> Brokers {
    let network = NetworkFaults { window_bytes: 4 << 20, ..NetworkFaults::default() };
    let mut options = Options::seed(seed);
    options.network = network;
    let mut brokers = Brokers::new(options, 3);
    (1..).zip(shards).for_each(|(node, shards)| brokers.set_shards(node, shards));
    for setting in [
        "ringlane.metrics.listener=0.0.0.0:9404",
        "ringlane.journal.file.bytes=1048576",
        "log.segment.bytes=1048576",
        "auto.leader.rebalance.enable=false",
    ] {
        brokers.set(setting);
    }
    brokers.start();
    create(&mut brokers, 3);
    let bulk = TopicSpec { replicas, ..TopicSpec::durable(BULK, partitions) };
    brokers.client(async move |mut client| client.create_topic(&bulk).await).expect("created");
    assign(&mut brokers, partitions, Vec::from_iter(1..=i32::from(replicas)));
    operator::lead_everything(&mut brokers, 1);
    brokers.wait_in_sync();
    brokers
}

pub(super) fn assign(brokers: &mut Brokers, partitions: i32, replicas: Vec<i32>) {
    let all = Vec::from_iter((0..partitions).map(|index| (BULK, index, Some(replicas.clone()))));
    brokers
        .client(async move |mut client| admin::reassign(&mut client, &all).await)
        .expect("taken");
}

/// Sends all batches without waiting for a response, as librdkafka does by default.
pub(super) async fn flood(mut client: Client, partitions: i32, batches: i32) {
    burst(&mut client, partitions, batches, 0).await;
}

/// The same on a connection that may have been used, to partitions that end at `end`.
pub(super) async fn burst(client: &mut Client, partitions: i32, batches: i32, end: i32) {
    let connection = client.connection().await.expect("the leader runs");
    let batch = batch_of(&[vec![7; BATCH_BYTES]], Codec::None, None);
    for number in 0..batches {
        let (partition, batch) = (number % partitions, batch.clone());
        let spec = ProduceSpec { topic: BULK, partition, acks: Acks::All, batch };
        connection.send_produce(&spec).await.expect("the leader goes on reading");
    }
    for number in 0..batches {
        let offset = connection.produced().await.expect("no error makes the producer repeat it");
        assert_eq!(offset, i64::from(end + number / partitions));
    }
}

/// Produces small records to the other topic until `until` ends. Returns the longest wait.
async fn longest_wait(mut client: Client, until: impl Future<Output = ()>) -> Duration {
    let (reactor, mut longest) = (client.reactor().clone(), Duration::ZERO);
    let produce = async {
        loop {
            let (batch, began) = (batch_of(&[vec![1]], Codec::None, None), reactor.now());
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
            client.produce(&spec).await.expect("its leader stays");
            longest = longest.max(reactor.now() - began);
            reactor.sleep(Duration::from_millis(300)).await;
        }
    };
    let (Either::First(()) | Either::Second(())) = race(until, produce).await;
    longest
}

/// Waits until all partitions have three replicas in sync.
pub(super) async fn all_have_three(mut client: Client) {
    let ask = async |client: &mut Client| client.partitions().await;
    while !insist(&mut client, ask).await.iter().all(|it| it.in_sync.len() == 3) {
        client.reactor().sleep(Duration::from_millis(100)).await;
    }
}

fn shrinks(brokers: &mut Brokers) -> u64 {
    sum_of_metric(brokers, "ringlane_isr_shrinks_total")
}

#[test]
fn a_full_link_slows_its_producer_and_nothing_else() {
    for seed in SEEDS {
        let (mut brokers, mut rng) = (cluster(seed, 2, 3), Rng::new(seed));
        let (before, shrunk) = (brokers.wait_in_sync(), shrinks(&mut brokers));
        for follower in [2, 3] {
            network::narrow(&mut brokers, (1, follower), 150_000 + rng.below(30_000), ENDLESS);
        }
        let longest = brokers.client_of(1, async |client| {
            longest_wait(client.restarted(), flood(client, 2, 64)).await
        });
        assert!(longest < Duration::from_secs(3), "seed {seed}: {longest:?}");
        assert_eq!(
            (brokers.wait_in_sync(), shrinks(&mut brokers)),
            (before, shrunk),
            "seed {seed}"
        );
        assert!(sum_of_metric(&mut brokers, "ringlane_produce_held_back_seconds_count") > 0);
        let waits = "ringlane_replication_held_back_seconds_count{window=\"stream\"}";
        assert!(sum_of_metric(&mut brokers, waits) > 0);
    }
}

#[test]
fn a_small_record_waits_for_one_large_batch_where_the_link_keeps_a_short_queue() {
    for seed in SEEDS {
        let mut brokers = cluster_of([1; 3], seed, 2, 3);
        for follower in [2, 3] {
            network::narrow(&mut brokers, (1, follower), 500_000, Duration::from_millis(5));
        }
        let longest = brokers.client_of(1, async |client| {
            longest_wait(client.restarted(), flood(client, 2, 64)).await
        });
        // A batch takes 200 ms.
        assert!(longest < Duration::from_millis(250), "seed {seed}: {longest:?}");
    }
}

#[test]
fn a_copy_of_history_fills_its_link_and_delays_no_live_record() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 30, 2);
        brokers.client_of(1, |client| flood(client, 30, 90));
        let shrunk = shrinks(&mut brokers);
        network::narrow(&mut brokers, (1, 3), 500_000, ENDLESS);
        let began = brokers.simulation.now();
        assign(&mut brokers, 30, vec![1, 2, 3]);
        let longest = brokers.client_of(1, async |client| {
            longest_wait(client.restarted(), all_have_three(client)).await
        });
        // One turn of all partitions takes 12 s, and one batch on each of four streams 0.8 s.
        assert!(longest < Duration::from_secs(3), "seed {seed}: {longest:?}");
        let copy_time = brokers.simulation.now() - began;
        assert!(copy_time < Duration::from_secs(22), "seed {seed}: 18 s at best, {copy_time:?}");
        let waits = "ringlane_replication_held_back_seconds_count{window=\"history\"}";
        assert!(sum_of_metric(&mut brokers, waits) > 0);
        assert_eq!(shrinks(&mut brokers), shrunk, "seed {seed}");
    }
}

#[test]
fn a_broker_whose_responses_take_longer_than_a_session_is_not_fenced() {
    let mut brokers = cluster(0, 1, 3);
    let active = brokers.client(async |mut client| describe_quorum(&mut client).await).active;
    let (before, shrunk) = (brokers.wait_in_sync(), shrinks(&mut brokers));
    for step in 1..=15 {
        network::set_round_trip(&mut brokers, active % 3 + 1, Duration::from_millis(200 * step));
        brokers.simulation.run_for(Duration::from_secs(2));
    }
    network::set_round_trip(&mut brokers, active % 3 + 1, Duration::ZERO);
    assert_eq!((brokers.wait_in_sync(), shrinks(&mut brokers)), (before, shrunk));
}

#[test]
fn a_controller_whose_entries_do_not_reach_the_voters_resigns() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await).active;
        network::drop_large_packets(&mut brokers, active);
        let large = async |mut client: Client| {
            let settings =
                [("leader.replication.throttled.replicas", ["100:100"; 2_000].join(","))];
            let reactor = client.reactor().clone();
            let topic = TopicSpec::durable(BULK, 1);
            _ = reactor
                .timeout(Duration::from_secs(1), client.create_topic_with(&topic, &settings))
                .await;
            reactor.sleep(Duration::from_secs(10)).await;
        };
        brokers.client_of(active, large);
        let healthy = active % 3 + 1;
        let next = brokers.client_of(healthy, async |mut it| describe_quorum(&mut it).await).active;
        assert!(next != active && next > 0, "seed {seed}: {active}, then {next}");
        brokers.heal();
        create(&mut brokers, 3);
        put(&mut brokers, "one");
    }
}

#[test]
fn a_failover_needs_no_name_server() {
    for delay in [Duration::ZERO, Duration::from_secs(30)] {
        let mut brokers = Brokers::new(Options::seed(0), 3);
        network::use_names(&mut brokers);
        brokers.start();
        create(&mut brokers, 3);
        operator::lead_everything(&mut brokers, 1);
        for name in brokers.nodes().map(network::name) {
            brokers.simulation.set_name(&name, None);
            brokers.simulation.set_lookup_delay(&name, delay);
        }
        let began = brokers.simulation.now();
        brokers.crash(1, CrashKind::Process);
        put(&mut brokers, "one");
        assert!(brokers.simulation.now() - began < Duration::from_secs(2), "{delay:?}");
    }
}
