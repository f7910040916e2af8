//! A broker with many shards: a response keeps to its limit, a record costs few messages between
//! shards, and a connection moves to its partition.

use std::cell::OnceCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;
use ringlane_reactor::{Queue, Rng};
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ringlane_wire::{ErrorCode, Records, Uuid};

use crate::client::{Acks, Client, ProduceSpec, TopicSpec, batch_of, decode};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";
const PARTITIONS: usize = 16;

fn serving(seed: u64, shards: u16, settings: &[&str]) -> Cluster {
    let settings = [&["ringlane.metrics.listener=0.0.0.0:9404"], settings].concat();
    let mut cluster = Cluster::new(Options::seed(seed), shards, &settings);
    cluster.start();
    let topic = TopicSpec::durable(TOPIC, PARTITIONS as i32);
    cluster.client(async move |mut client| client.create_topic(&topic).await).expect("a new topic");
    cluster
}

/// Returns the sum of a counter over all shards.
async fn counter(client: &Client, name: &str) -> u64 {
    client.metric(BROKER.ip(), &format!("ringlane_{name}_total")).await
}

fn spec(partition: usize, value_bytes: usize) -> ProduceSpec<'static> {
    let batch = batch_of(&[vec![b'x'; value_bytes]], Codec::None, None);
    ProduceSpec { topic: TOPIC, partition: partition as i32, acks: Acks::All, batch }
}

/// Reads all partitions. Every batch has one record.
struct Consumer {
    client: Client,
    offsets: [i64; PARTITIONS],
    /// The id and the next epoch.
    session: (i32, i32),
    min_bytes: i32,
    max_bytes: i32,
    partition_max_bytes: i32,
}

impl Consumer {
    fn new(client: &Client, has_session: bool) -> Self {
        Self {
            client: Client::new(client.reactor(), BROKER),
            offsets: [0; PARTITIONS],
            session: (0, if has_session { 0 } else { -1 }),
            min_bytes: 1,
            max_bytes: 50 << 20,
            partition_max_bytes: 1 << 20,
        }
    }

    /// Returns the sizes of the batches of each partition that has any.
    async fn fetch(&mut self, max_wait_ms: i32) -> Vec<(usize, Vec<usize>)> {
        let partitions = (0..).zip(self.offsets).map(|(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: self.partition_max_bytes,
            ..Default::default()
        });
        let topic =
            FetchTopic { topic: TOPIC, topic_id: Uuid::ZERO, partitions: partitions.collect() };
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: self.min_bytes,
            max_bytes: self.max_bytes,
            session_id: self.session.0,
            session_epoch: self.session.1,
            topics: vec![topic],
            ..Default::default()
        };
        let frame = self.client.ask(&request).await.expect("a broker that serves");
        let response = decode::<FetchRequest<'_>>(&frame);
        assert_eq!(response.error_code, ErrorCode::NONE);
        self.session = (response.session_id, self.session.1 + i32::from(self.session.1 >= 0));
        let mut found = Vec::new();
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            assert_eq!(data.error_code, ErrorCode::NONE);
            let Some(Records::Borrowed(records @ [_, ..])) = data.records else { continue };
            let (partition, mut rest, mut sizes) = (data.partition_index as usize, records, vec![]);
            while let Some((head, _)) = rest.split_first_chunk::<12>() {
                assert_eq!(head[..8], self.offsets[partition].to_be_bytes());
                let size = 12 + u32::from_be_bytes(*head.last_chunk().expect("a length")) as usize;
                self.offsets[partition] += 1;
                sizes.push(size);
                rest = &rest[size..];
            }
            found.push((partition, sizes));
        }
        found
    }
}

#[test]
fn only_the_first_batch_of_a_response_exceeds_a_limit() {
    for seed in 0..6 {
        serving(seed, 8, &[]).client(async move |mut client| {
            let (mut rng, mut ends) = (Rng::new(seed), [0; PARTITIONS]);
            for _ in 0..60 {
                let partition = rng.below(PARTITIONS as u64) as usize;
                let bytes = [50, 600, 1500, 6000][rng.below(4) as usize];
                client.produce(&spec(partition, bytes)).await.expect("a good disk");
                ends[partition] += 1;
            }
            let mut consumer = Consumer::new(&client, seed % 2 == 0);
            (consumer.max_bytes, consumer.partition_max_bytes) = (4000, 1000);
            while consumer.offsets != ends {
                let found = consumer.fetch(500).await;
                let sizes = found.iter().map(|(_, sizes)| sizes);
                let (count, bytes) =
                    (sizes.clone().flatten().count(), sizes.clone().flatten().sum::<usize>());
                assert!(count == 1 || count > 1 && bytes <= 4000, "seed {seed}: {found:?}");
                let fits = |sizes: &Vec<usize>| sizes.iter().sum::<usize>() <= 1000;
                assert!(sizes.skip(1).all(fits), "seed {seed}: {found:?}");
            }
        });
    }
}

#[test]
fn a_backlog_of_small_batches_does_not_starve_a_large_one() {
    serving(1, 8, &[]).client(async |mut client| {
        for partition in (0..8).cycle().take(160) {
            client.produce(&spec(partition, 300)).await.expect("a good disk");
        }
        client.produce(&spec(15, 6000)).await.expect("a good disk");
        let mut consumer = Consumer::new(&client, true);
        consumer.max_bytes = 4000;
        for _ in 0..3 {
            consumer.fetch(500).await;
        }
        assert_eq!(consumer.offsets[15], 1, "{:?}", consumer.offsets);
    });
}

#[test]
fn a_backlog_fills_a_response_at_once_with_any_number_of_shards() {
    let limits = [(1, 1 << 20), (5_000, 1 << 20), (6_000, 1 << 20), (5_900, 6_000)];
    for shards in [1, 16] {
        serving(1, shards, &[]).client(async move |mut client| {
            for _ in 0..40 {
                client.produce(&spec(5, 400)).await.expect("a good disk");
            }
            for (min_bytes, partition_max_bytes) in limits {
                let (mut consumer, began) = (Consumer::new(&client, true), client.reactor().now());
                (consumer.min_bytes, consumer.max_bytes) = (min_bytes, 6_000);
                consumer.partition_max_bytes = partition_max_bytes;
                let found = consumer.fetch(60_000).await;
                assert_eq!(found[0].1.len(), 6_000 / found[0].1[0], "{shards}, {min_bytes}");
                assert!(client.reactor().now() - began < Duration::from_secs(1), "{min_bytes}");
            }
        });
    }
}

#[test]
fn a_fetch_waits_for_its_min_bytes_and_visits_only_the_shards_that_grow() {
    const FETCHES: u64 = 20;
    for shards in [4, 16] {
        serving(1, shards, &[]).client(async move |mut client| {
            let (reactor, mut consumer) = (client.reactor().clone(), Consumer::new(&client, true));
            (consumer.min_bytes, consumer.max_bytes) = (1800, 4000);
            let before = counter(&client, "cross_shard_jobs").await;
            for _ in 0..FETCHES {
                let fetch = async move { (consumer.fetch(60_000).await, consumer) };
                let (fetching, began) = (reactor.spawn(Queue::Client, fetch), reactor.now());
                for partition in [2, 3, 2, 3] {
                    client.produce(&spec(partition, 400)).await.expect("a good disk");
                }
                let found;
                (found, consumer) = fetching.await;
                assert_eq!(found.iter().flat_map(|(_, sizes)| sizes).count(), 4, "{found:?}");
                assert!(reactor.now() - began < Duration::from_secs(1));
            }
            let jobs = counter(&client, "cross_shard_jobs").await - before;
            assert!(jobs <= 20 * FETCHES + 9 * u64::from(shards), "{jobs} jobs on {shards} shards");
        });
    }
}

#[test]
fn a_record_and_its_fetch_cost_two_jobs_with_any_number_of_shards() {
    const RECORDS: u64 = 64;
    for (shards, has_session) in [(4, true), (16, true), (16, false)] {
        serving(1, shards, &[]).client(async move |mut client| {
            let (reactor, mut consumer) =
                (client.reactor().clone(), Consumer::new(&client, has_session));
            assert_eq!(consumer.fetch(1).await, []);
            let before = counter(&client, "cross_shard_jobs").await;
            for partition in (0..PARTITIONS).cycle().take(RECORDS as usize) {
                let fetch = async move { (consumer.fetch(60_000).await, consumer) };
                let (fetching, began) = (reactor.spawn(Queue::Client, fetch), reactor.now());
                client.produce(&spec(partition, 100)).await.expect("a good disk");
                let found;
                (found, consumer) = fetching.await;
                assert!(found.len() == 1 && found[0].0 == partition, "{found:?}");
                assert!(reactor.now() - began < Duration::from_secs(1));
            }
            let jobs = counter(&client, "cross_shard_jobs").await - before;
            // The scrape and the background tasks visit every shard a few times.
            assert!(jobs <= 2 * RECORDS + 8 * u64::from(shards), "{jobs} jobs on {shards} shards");
        });
    }
}

#[test]
fn a_record_costs_one_partition_read_on_its_own_shard_and_on_others() {
    const RECORDS: u64 = 48;
    for (shards, has_session) in [(1, true), (1, false), (4, true), (4, false)] {
        serving(1, shards, &[]).client(async move |mut client| {
            let mut consumer = Consumer::new(&client, has_session);
            assert_eq!(consumer.fetch(1).await, []);
            let before = counter(&client, "partitions_read").await;
            for partition in (0..PARTITIONS).cycle().take(RECORDS as usize) {
                client.produce(&spec(partition, 100)).await.expect("a good disk");
                assert_eq!(consumer.fetch(60_000).await.len(), 1);
                assert_eq!(consumer.fetch(5).await, [], "a fetch that waits in vain reads nothing");
            }
            let reads = counter(&client, "partitions_read").await - before;
            assert_eq!(reads, RECORDS, "{shards} shards, session: {has_session}");
        });
    }
}

#[test]
fn a_connection_moves_to_its_partition_with_its_order_and_its_fetch_session() {
    for (seed, is_enabled) in [(1, true), (2, true), (3, true), (1, false)] {
        let setting = format!("ringlane.connection.migration.enable={is_enabled}");
        serving(seed, 8, &[&setting]).client(async move |mut client| {
            let (mut consumer, mut jobs) = (Consumer::new(&client, true), Vec::new());
            let (mut end, reactor) = (0, client.reactor().clone());
            for _ in 0..3 {
                let before = counter(&client, "cross_shard_jobs").await;
                for _ in 0..60 {
                    let connection = client.connection().await.expect("a broker that serves");
                    for _ in 0..5 {
                        connection.send_produce(&spec(3, 10)).await.expect("it is open");
                    }
                    for _ in 0..5 {
                        assert_eq!(connection.produced().await.ok(), Some(end));
                        end += 1;
                    }
                    while consumer.offsets[3] < end {
                        consumer.fetch(500).await;
                    }
                    reactor.sleep(Duration::from_millis(20)).await;
                }
                jobs.push(counter(&client, "cross_shard_jobs").await - before);
            }
            let moves = counter(&client, "connections_migrated").await;
            assert_eq!((1..=2).contains(&moves), is_enabled, "seed {seed}: {moves} moves");
            assert!(!is_enabled || jobs[2] < 60, "seed {seed}: {jobs:?}");
        });
    }
}

/// Sends compressed batches to one partition for `seconds`, from eight connections. Returns how
/// many moves there have been, and the offsets that were acknowledged.
async fn send_compressed(client: Client, seconds: u64) -> (u64, Vec<i64>) {
    let reactor = client.reactor().clone();
    let end = reactor.now() + Duration::from_secs(seconds);
    let send = async move |mut producer: Client| {
        let (batch, mut offsets) = (batch_of(&[vec![b'x'; 900]], Codec::Lz4, None), Vec::new());
        let spec = ProduceSpec { batch, ..spec(3, 0) };
        while producer.reactor().now() < end {
            offsets.push(producer.produce(&spec).await.expect("a good disk"));
            producer.reactor().sleep(Duration::from_millis(15)).await;
        }
        offsets
    };
    let producers = (0..8).map(|_| Consumer::new(&client, false).client).collect();
    let offsets = reactor.for_each(Queue::Client, 8, producers, send).await.concat();
    (counter(&client, "connections_migrated").await, offsets)
}

#[test]
fn connections_that_need_decompression_keep_off_a_busy_shard() {
    // The host is slow from this second on.
    let moves = |busy_from: u64| {
        let mut cluster = serving(1, 8, &[]);
        let (host, outcome) = (cluster.client_host(), Rc::new(OnceCell::new()));
        let result = outcome.clone();
        cluster.spawn(host, move |reactor| {
            let (result, sending) =
                (result.clone(), send_compressed(Client::new(&reactor, BROKER), 6));
            async move { result.set(sending.await).expect("it runs once") }
        });
        cluster.simulation.run_for(Duration::from_secs(busy_from));
        cluster.simulation.set_step_time(cluster.broker, Duration::from_micros(200));
        cluster.simulation.run_until(|_| outcome.get().is_some(), Duration::from_secs(60));
        let (moves, mut offsets) = outcome.get().expect("the producers have ended").clone();
        offsets.sort_unstable();
        assert!(offsets.iter().copied().eq(0..offsets.len() as i64));
        moves
    };
    let if_idle = moves(10);
    assert!((4..=8).contains(&if_idle), "{if_idle}");
    assert_eq!((moves(0), moves(3)), (0, 2 * if_idle), "they stay away, or return");
}

#[test]
fn a_waiting_fetch_is_handed_a_small_batch_and_reads_a_large_one() {
    let large_files = ["log.segment.bytes=1048576", "ringlane.journal.file.bytes=1048576"];
    serving(1, 8, &large_files).client(async |client| {
        let mut consumer = Consumer::new(&client, true);
        consumer.fetch(0).await;
        for (partition, bytes, reads) in [(3, 100, 0), (3, 100, 0), (4, 100_000, 1), (4, 100, 0)] {
            let before = counter(&client, "partitions_read").await;
            let mut producer = Client::new(client.reactor(), BROKER);
            let produced = client.reactor().spawn(Queue::Client, async move {
                producer.reactor().sleep(Duration::from_millis(100)).await;
                producer.produce(&spec(partition, bytes)).await.expect("a good disk");
            });
            assert_eq!(consumer.fetch(500).await[0].0, partition);
            produced.await;
            assert_eq!(counter(&client, "partitions_read").await - before, reads);
        }
    });
}
