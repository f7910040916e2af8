//! How a producer forms batches and requests: as Java's does.

use std::time::Duration;

use ringlane_batch::{BatchView, Codec};
use ringlane_client::{Client, Producer, ProducerConfig, ProducerRecord, SendCounts};

use crate::fake::{PARTITIONS, Shared, TOPIC, world};

const LINGER: Duration = Duration::from_secs(1);

/// What came of a load.
struct Sent {
    counts: SendCounts,
    longest_wait: Duration,
    /// The records of each stored batch.
    batches: Vec<i32>,
}

/// Sends `count` values of 1 KiB, one every `gap`, each to the partition that `place` names.
fn send(codec: Codec, count: usize, gap: Duration, place: fn(usize) -> Option<i32>) -> Sent {
    let fake = Shared::default();
    let (mut simulation, _, host, config) = world(1, &fake);
    let (counts, longest_wait) = simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, config).await.expect("a broker");
        let config = ProducerConfig { linger: LINGER, codec, ..Default::default() };
        let (producer, mut waits) = (Producer::like_java(&client, config), Vec::new());
        for number in 0..count {
            let mut value = [0; 1024];
            value[..512].fill_with(|| reactor.random_u64() as u8);
            let record = ProducerRecord { value: Some(&value), ..Default::default() };
            let delivery = producer.send(TOPIC, place(number), &record).await.expect("a topic");
            let (clock, sent_at) = (reactor.clone(), reactor.now());
            waits.push(reactor.spawn(ringlane_reactor::Queue::Client, async move {
                delivery.await.expect("stored");
                clock.now() - sent_at
            }));
            reactor.sleep(gap).await;
        }
        producer.flush().await.expect("stored");
        let mut longest = Duration::ZERO;
        for wait in waits {
            longest = longest.max(wait.await);
        }
        (producer.sent(), longest)
    });
    let fake = fake.borrow();
    assert_eq!(counts.requests, fake.produce_count);
    let records = |bytes| BatchView::parse(bytes).expect("stored").record_count();
    let batches: Vec<i32> = fake.logs.iter().flatten().map(|bytes| records(&bytes[..])).collect();
    assert_eq!((counts.batches, counts.records), (batches.len() as u64, count as u64));
    Sent { counts, longest_wait, batches }
}

#[test]
fn the_batches_of_one_broker_share_a_linger_and_a_request() {
    let in_turn = |number| Some((number % PARTITIONS) as i32);
    let sent = send(Codec::None, 40, Duration::from_millis(300), in_turn);
    assert_eq!(sent.counts.requests, 10, "each linger collects four records");
}

#[test]
fn the_sticky_partitioner_leaves_no_fragment_to_linger() {
    let sent = send(Codec::None, 600, Duration::from_millis(10), |_| None);
    assert!(sent.longest_wait < LINGER / 4, "{:?}", sent.longest_wait);
    // A partition's first record leaves with the full batch of the partition before it.
    let full = sent.batches.iter().filter(|records| **records == 15).count();
    assert_eq!(full as u64 + 1, sent.counts.requests, "{:?}", sent.batches);
}

#[test]
fn the_size_of_a_batch_is_that_after_compression() {
    let sent = send(Codec::Lz4, 4_000, Duration::from_millis(1), |_| Some(0));
    let [first, late] = [0, sent.batches.len() - 2].map(|at| sent.batches[at]);
    assert!(first == 15 && (26..=30).contains(&late), "{:?}", sent.batches);
}

#[test]
fn each_batch_takes_its_whole_size_of_the_buffer() {
    let (mut simulation, _, host, config) = world(1, &Shared::default());
    let held = simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, config).await.expect("a broker");
        let producer = Producer::like_java(&client, ProducerConfig::default());
        for partition in [0, 1, 1] {
            producer.send(TOPIC, Some(partition), &Default::default()).await.expect("a topic");
        }
        let before = producer.buffered_bytes();
        producer.flush().await.expect("stored");
        [before, producer.buffered_bytes()]
    });
    assert_eq!(held, [2 * ProducerConfig::default().batch_bytes, 0]);
}
