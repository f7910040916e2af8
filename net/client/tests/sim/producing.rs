//! What a producer promises: every record once, in order, and the truth about each.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::BatchView;
use ringlane_client::{
    Acks, Client, ClientConfig, Error, Ledger, Producer, ProducerConfig, ProducerRecord, Throttles,
};
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;

use crate::fake::{Fake, PARTITIONS, Shared, TOPIC, start, world};

const RECORDS: usize = 300;

fn config() -> ProducerConfig {
    ProducerConfig { linger: Duration::from_millis(1), batch_bytes: 120, ..Default::default() }
}

/// Sends numbered records, in turn to each partition; what became of each.
async fn send_all(client: Client, config: ProducerConfig) -> Vec<Result<(usize, i64), Error>> {
    let producer = Producer::new(&client, config);
    let mut deliveries = Vec::new();
    for number in 0..RECORDS {
        let value = number.to_string();
        let record = ProducerRecord { value: Some(value.as_bytes()), ..Default::default() };
        let partition = Some((number % PARTITIONS) as i32);
        deliveries.push(producer.send(TOPIC, partition, &record).await.expect("a known topic"));
    }
    let _ = producer.flush().await;
    let mut ends = Vec::new();
    for delivery in deliveries {
        ends.push(delivery.await.map(|stored| (stored.partition as usize, stored.offset)));
    }
    ends
}

/// The numbers stored in a partition, with their offsets.
fn stored(fake: &Shared, partition: usize) -> Vec<(i64, usize)> {
    let mut numbers = Vec::new();
    for bytes in &fake.borrow().logs[partition] {
        let batch = BatchView::parse(bytes).expect("stored");
        for record in batch.records(1 << 20).expect("records").iter() {
            let record = record.expect("whole");
            let value = std::str::from_utf8(record.value.expect("a value")).expect("a number");
            numbers.push((record.offset.0, value.parse().expect("a number")));
        }
    }
    numbers
}

fn run(seed: u64, fake: &Shared, config: ProducerConfig) -> Vec<Result<(usize, i64), Error>> {
    let (mut simulation, _, host, client_config) = world(seed, fake);
    simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, client_config).await.expect("a broker");
        send_all(client, config).await
    })
}

#[test]
fn every_record_is_stored_once_and_in_order_whatever_fails() {
    for seed in 0..40 {
        let fake: Shared = Rc::new(RefCell::new(Fake {
            hangs_up_one_in: 9,
            refuses_one_in: 6,
            ..Default::default()
        }));
        let ends = run(seed, &fake, config());
        for partition in 0..PARTITIONS {
            let expected: Vec<usize> = (partition..RECORDS).step_by(PARTITIONS).collect();
            let stored = stored(&fake, partition);
            let numbers: Vec<usize> = stored.iter().map(|&(_, number)| number).collect();
            assert_eq!(numbers, expected, "seed {seed}");
            for (offset, number) in stored {
                assert_eq!(ends[number], Ok((partition, offset)), "seed {seed}");
            }
        }
    }
}

/// Kafka's producer splits a batch that is refused as too large.
#[test]
fn batches_are_as_small_as_the_broker_takes_them() {
    for seed in 0..40 {
        for idempotent in [true, false] {
            let fake: Shared = Rc::new(RefCell::new(Fake {
                // Not without idempotence, where a retry may store records twice.
                hangs_up_one_in: if idempotent { 9 } else { 0 },
                refuses_one_in: if idempotent { 6 } else { 0 },
                batch_bytes_max: Some(150),
                ..Default::default()
            }));
            let ends =
                run(seed, &fake, ProducerConfig { batch_bytes: 2000, idempotent, ..config() });
            for partition in 0..PARTITIONS {
                let expected: Vec<usize> = (partition..RECORDS).step_by(PARTITIONS).collect();
                let stored = stored(&fake, partition);
                let numbers: Vec<usize> = stored.iter().map(|&(_, number)| number).collect();
                assert_eq!(numbers, expected, "seed {seed}");
                for (offset, number) in stored {
                    assert_eq!(ends[number], Ok((partition, offset)), "seed {seed}");
                }
            }
        }
    }
}

#[test]
fn a_ledger_names_the_records_that_were_not_stored() {
    const TOO_LONG: [u64; 3] = [0, 57, 58];
    let fake: Shared =
        Rc::new(RefCell::new(Fake { batch_bytes_max: Some(300), ..Default::default() }));
    let (mut simulation, _, host, client_config) = world(11, &fake);
    let mut ledger = simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, client_config).await.expect("a broker");
        let producer = Producer::new(&client, ProducerConfig { batch_bytes: 2000, ..config() });
        let mut ledger = Ledger::default();
        for number in 0..200 {
            let value = if TOO_LONG.contains(&number) { vec![b'x'; 400] } else { b"7".to_vec() };
            let record = ProducerRecord { value: Some(&value), ..Default::default() };
            let partition = Some((number / 20 % 2) as i32);
            ledger.add(&producer.send(TOPIC, partition, &record).await.expect("a topic"));
        }
        let refused = producer.flush().await.expect_err("three are refused");
        assert_eq!(refused.code(), Some(ErrorCode::MESSAGE_TOO_LARGE));
        ledger
    });
    let failed: Vec<u64> = ledger.failed().iter().flat_map(|f| f.records.clone()).collect();
    assert_eq!((failed, ledger.record_count()), (TOO_LONG.to_vec(), 200));
    assert_eq!(stored(&fake, 0).len() + stored(&fake, 1).len(), 197);
}

#[test]
fn without_idempotence_the_order_is_kept_too() {
    for seed in 0..20 {
        let fake: Shared = Rc::new(RefCell::new(Fake { refuses_one_in: 5, ..Default::default() }));
        let config = ProducerConfig { idempotent: false, acks: Acks::Leader, ..config() };
        let ends = run(seed, &fake, config);
        assert!(ends.iter().all(Result::is_ok), "seed {seed}");
        for partition in 0..PARTITIONS {
            let mut numbers: Vec<usize> = stored(&fake, partition).iter().map(|s| s.1).collect();
            // What was stored before an error is stored again by the retry.
            numbers.dedup();
            let mut batches = numbers.clone();
            batches.sort_unstable();
            batches.dedup();
            assert_eq!(batches.len(), RECORDS / PARTITIONS, "seed {seed}");
            let firsts: Vec<usize> = {
                let mut seen = std::collections::BTreeSet::new();
                numbers.into_iter().filter(|number| seen.insert(*number)).collect()
            };
            assert!(firsts.is_sorted(), "seed {seed}: {firsts:?}");
        }
    }
}

#[test]
fn a_rejected_batch_does_not_stop_the_others() {
    let fake: Shared =
        Rc::new(RefCell::new(Fake { rejects_partition: Some(1), ..Default::default() }));
    let ends = run(1, &fake, config());
    for (number, end) in ends.iter().enumerate() {
        let code = end.as_ref().err().and_then(Error::code);
        let expected = (number % PARTITIONS == 1).then_some(ErrorCode::INVALID_RECORD);
        assert_eq!(code, expected, "record {number}: {end:?}");
    }
}

/// A partition whose first batches were refused for good goes on under a new identity.
#[test]
fn what_follows_a_rejected_batch_is_stored() {
    let fake: Shared =
        Rc::new(RefCell::new(Fake { rejects_partition: Some(0), ..Default::default() }));
    let (mut simulation, _, host, client_config) = world(3, &fake);
    let own = fake.clone();
    simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, client_config).await.expect("a broker");
        let producer = Producer::new(&client, config());
        let record = ProducerRecord { value: Some(b"1"), ..Default::default() };
        let refused = producer.send(TOPIC, Some(0), &record).await.expect("a topic").await;
        assert_eq!(refused.expect_err("refused").code(), Some(ErrorCode::INVALID_RECORD));
        own.borrow_mut().rejects_partition = None;
        for _ in 0..5 {
            let stored = producer.send(TOPIC, Some(0), &record).await.expect("a topic").await;
            stored.expect("stored");
        }
    });
    assert_eq!(stored(&fake, 0).len(), 5);
}

#[test]
fn a_broker_that_dies_and_comes_back_is_found_again() {
    let fake: Shared = Rc::new(RefCell::new(Fake { refuses_one_in: 20, ..Default::default() }));
    let (mut simulation, broker, host, client_config) = world(5, &fake);
    simulation.block_on(host, {
        let client_config = client_config.clone();
        move |reactor| async move {
            let client = Client::connect(&reactor, client_config).await.expect("a broker");
            let sending = reactor.clone();
            let send = async move { drop(send_all(client, config()).await) };
            sending.spawn(ringlane_reactor::Queue::Client, send).detach();
        }
    });
    simulation.run_for(Duration::from_millis(3));
    simulation.crash(broker, CrashKind::Process);
    simulation.run_for(Duration::from_secs(5));
    start(&mut simulation, broker, &fake);
    simulation.run_for(Duration::from_secs(30));
    let total: usize = (0..PARTITIONS).map(|partition| stored(&fake, partition).len()).sum();
    assert_eq!(total, RECORDS);
}

#[test]
fn what_cannot_be_delivered_is_given_up_in_time() {
    let fake = Shared::default();
    let (mut simulation, broker, host, client_config) = world(7, &fake);
    let client = simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, client_config).await.expect("a broker");
        client.topic(TOPIC).await.expect("a topic");
        client
    });
    simulation.crash(broker, CrashKind::Process);
    let delivery_timeout = Duration::from_secs(5);
    let (error, took) = simulation.block_on(host, move |reactor| async move {
        let began = reactor.now();
        let producer = Producer::new(&client, ProducerConfig { delivery_timeout, ..config() });
        let record = ProducerRecord { value: Some(b"1"), ..Default::default() };
        let delivery = producer.send(TOPIC, Some(0), &record).await.expect("a known topic");
        (delivery.await.expect_err("nobody is there"), reactor.now() - began)
    });
    assert!(matches!(error, Error::NotDelivered { .. }), "{error}");
    assert!(took < delivery_timeout + Duration::from_secs(1), "{took:?}");
}

#[test]
fn partitions_take_turns_when_not_all_fit_into_the_requests_in_flight() {
    let (mut simulation, _, host, client_config) = world(1, &Shared::default());
    simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, client_config).await.expect("a broker");
        let config = ProducerConfig { request_bytes_max: 150, in_flight_max: 1, ..config() };
        let (producer, mut first) = (Producer::new(&client, config), Vec::new());
        let record = ProducerRecord { value: Some(&[0; 50]), ..Default::default() };
        for _ in 0..50 {
            first.push(producer.send(TOPIC, Some(0), &record).await.expect("a known topic"));
        }
        let last = producer.send(TOPIC, Some(PARTITIONS as i32 - 1), &record).await;
        last.expect("a known topic").await.expect("is stored");
        let waited = reactor.now();
        first.pop().expect("there are 50").await.expect("is stored");
        assert!(reactor.now() > waited, "the first partition still had a backlog");
    });
}

/// Sends a record every 40 ms, so that batches of different ages are in flight together.
async fn trickle(client: Client, config: ProducerConfig) -> Vec<Result<i64, Error>> {
    let producer = Producer::new(&client, config);
    let mut deliveries = Vec::new();
    for number in 0..RECORDS {
        let value = number.to_string();
        let record = ProducerRecord { value: Some(value.as_bytes()), ..Default::default() };
        deliveries.push(producer.send(TOPIC, Some(0), &record).await.expect("a known topic"));
        client.reactor().sleep(Duration::from_millis(40)).await;
    }
    let mut results = Vec::new();
    for delivery in deliveries {
        results.push(delivery.await.map(|stored| stored.offset));
    }
    results
}

#[test]
fn requests_that_outlive_their_connection_neither_double_nor_reorder() {
    let mut failures = 0;
    for seed in 0..60 {
        let fake: Shared = Rc::new(RefCell::new(Fake { stalls_one_in: 8, ..Default::default() }));
        let (mut simulation, _, host, client_config) = world(seed, &fake);
        let results = simulation.block_on(host, move |reactor| async move {
            let request_timeout = Duration::from_millis(500);
            let client = Client::new(&reactor, ClientConfig { request_timeout, ..client_config });
            let delivery_timeout = Duration::from_millis(450 + seed % 4 * 100);
            trickle(client, ProducerConfig { delivery_timeout, ..config() }).await
        });
        simulation.run_for(Duration::from_secs(60));
        let stored = stored(&fake, 0);
        let disorder = stored.windows(2).find(|pair| pair[0].1 >= pair[1].1);
        assert_eq!(disorder, None, "seed {seed}");
        for (number, result) in results.iter().enumerate() {
            match result {
                Ok(offset) => assert!(stored.contains(&(*offset, number)), "seed {seed}"),
                Err(Error::NotDelivered { .. }) => failures += 1,
                Err(error) => panic!("seed {seed}: {error}"),
            }
        }
    }
    assert!((1..30 * RECORDS).contains(&failures), "{failures} records have expired");
}

#[test]
fn a_throttle_time_is_no_request_timeout() {
    let throttle = Duration::from_secs(3);
    let fake: Shared = Rc::new(RefCell::new(Fake { throttle, ..Default::default() }));
    let (mut simulation, _, host, client_config) = world(1, &fake);
    let results = simulation.block_on(host, move |reactor| async move {
        let request_timeout = Duration::from_secs(1);
        let client = Client::new(&reactor, ClientConfig { request_timeout, ..client_config });
        // Without idempotence, every needless retry shows in the log.
        trickle(client, ProducerConfig { idempotent: false, ..Default::default() }).await
    });
    simulation.run_for(Duration::from_secs(60));
    assert_eq!(results, Vec::from_iter((0..RECORDS as i64).map(Ok)));
    assert_eq!(stored(&fake, 0).len(), RECORDS);
    assert!(fake.borrow().produce_count <= 6, "one request for each throttle time");
}

#[test]
fn producers_that_share_throttles_wait_for_each_other() {
    let throttle = Duration::from_secs(2);
    let fake: Shared = Rc::new(RefCell::new(Fake { throttle, ..Default::default() }));
    let (mut simulation, _, host, client_config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let mut waited = Vec::new();
        let throttles = Throttles::default();
        for user in ["shop", "till", "shop"] {
            let producer = Producer::new(&Client::new(&reactor, client_config.clone()), config());
            producer.share_throttles(&throttles, user);
            let record = ProducerRecord { value: Some(b"1"), ..Default::default() };
            let began = reactor.now();
            producer.send(TOPIC, Some(0), &record).await.expect("a topic").await.expect("stored");
            waited.push(reactor.now() - began > throttle / 2);
        }
        assert_eq!(waited, [false, false, true]);
    });
}

#[test]
fn a_throttle_time_does_not_extend_the_delivery_timeout() {
    let fake = Shared::default();
    let (mut simulation, _, host, client_config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let client = Client::new(&reactor, client_config);
        let producer = Producer::new(&client, config());
        let record = ProducerRecord { value: Some(&[0; 100]), ..Default::default() };
        producer.send(TOPIC, Some(0), &record).await.expect("a topic").await.expect("stored");
        fake.borrow_mut().throttle = Duration::from_secs(3600);
        let began = reactor.now();
        for _ in 0..10 {
            producer.send(TOPIC, Some(0), &record).await.expect("a topic");
        }
        let error = producer.flush().await.expect_err("the quota holds them back");
        assert!(matches!(error, Error::NotDelivered { .. }), "{error}");
        assert!(reactor.now() - began < config().delivery_timeout + Duration::from_secs(31));
    });
}

#[test]
fn a_record_for_a_deleted_topic_fails_soon() {
    let fake = Shared::default();
    let (mut simulation, _, host, client_config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let producer = Producer::new(&Client::new(&reactor, client_config), config());
        let record = ProducerRecord { value: Some(b"1"), ..Default::default() };
        producer.send(TOPIC, Some(0), &record).await.expect("a topic").await.expect("stored");
        fake.borrow_mut().is_deleted = true;
        let began = reactor.now();
        let delivery = producer.send(TOPIC, Some(0), &record).await.expect("still known");
        let error = delivery.await.expect_err("it is gone");
        assert_eq!(error.code(), Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
        assert!(reactor.now() - began < Duration::from_secs(3));
    });
}

#[test]
fn keys_follow_the_partitions_of_a_recreated_topic() {
    let fake = Shared::default();
    let (mut simulation, _, host, client_config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let client = Client::new(&reactor, client_config);
        let producer = Producer::new(&client, config());
        for count in [PARTITIONS, 1, 2] {
            fake.borrow_mut().recreate();
            fake.borrow_mut().missing_partitions = PARTITIONS - count;
            client.refresh(&[TOPIC]).await.expect("a topic");
            let mut partitions = std::collections::BTreeSet::new();
            for key in 0..20 {
                let record = ProducerRecord { key: Some(&[key]), ..Default::default() };
                let delivery = producer.send(TOPIC, None, &record).await.expect("a topic");
                partitions.insert(delivery.await.expect("stored").partition);
            }
            assert_eq!(partitions.len(), count);
        }
    });
}
