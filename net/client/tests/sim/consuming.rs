//! What a consumer promises: every record of its partitions once, in order.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Client, Consumer, ConsumerConfig, Error, OffsetReset, Position, Producer, ProducerConfig,
    ProducerRecord,
};
use ringlane_wire::ErrorCode;

use crate::fake::{Fake, PARTITIONS, Shared, TOPIC, world};

const RECORDS: usize = 200;

pub(crate) async fn fill(client: &Client) {
    let producer = Producer::new(client, ProducerConfig { batch_bytes: 120, ..Default::default() });
    for number in 0..RECORDS {
        let value = number.to_string();
        let record = ProducerRecord { value: Some(value.as_bytes()), ..Default::default() };
        let partition = Some((number % PARTITIONS) as i32);
        producer.send(TOPIC, partition, &record).await.expect("a known topic");
    }
    producer.flush().await.expect("all is stored");
}

#[test]
fn every_record_is_read_once_and_in_order_whatever_fails() {
    for seed in 0..40 {
        let fake: Shared = Rc::default();
        let (mut simulation, _, host, config) = world(seed, &fake);
        let faults = fake.clone();
        let read = simulation.block_on(host, move |reactor| async move {
            let client = Client::connect(&reactor, config).await.expect("a broker");
            fill(&client).await;
            {
                let mut fake = faults.borrow_mut();
                (fake.hangs_up_one_in, fake.refuses_one_in) = (8, 6);
            }
            let mut consumer = Consumer::new(&client, ConsumerConfig::default());
            consumer.assign((0..PARTITIONS as i32).map(|p| (TOPIC, p, Position::Earliest)));
            let mut read: [Vec<usize>; PARTITIONS] = Default::default();
            while read.iter().map(Vec::len).sum::<usize>() < RECORDS {
                let fetched = consumer.poll().await.expect("what fails passes");
                let numbers = &mut read[fetched.partition as usize];
                let from = numbers.len();
                fetched
                    .for_each(|record| {
                        let value = std::str::from_utf8(record.value.expect("a value"));
                        numbers.push(value.expect("text").parse().expect("a number"));
                    })
                    .expect("whole batches");
                assert!(numbers.len() > from, "a piece has records");
                let position = consumer.position(TOPIC, fetched.partition);
                assert_eq!(position, Some(numbers.len() as i64), "seed {seed}");
            }
            read
        });
        for (partition, numbers) in read.iter().enumerate() {
            let expected: Vec<usize> = (partition..RECORDS).step_by(PARTITIONS).collect();
            assert_eq!(*numbers, expected, "seed {seed}");
        }
    }
}

#[test]
fn it_starts_in_the_middle_of_a_batch() {
    let fake: Shared = Rc::default();
    let (mut simulation, _, host, config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, config).await.expect("a broker");
        fill(&client).await;
        let mut consumer = Consumer::new(&client, ConsumerConfig::default());
        for start in 0..20 {
            consumer.assign([(TOPIC, 2, Position::Offset(start))]);
            let mut offsets = Vec::new();
            let fetched = consumer.poll().await.expect("records");
            fetched.for_each(|record| offsets.push(record.offset.0)).expect("whole batches");
            assert_eq!(offsets[0], start);
        }
    });
}

#[test]
fn an_offset_that_is_gone_is_told() {
    let fake: Shared = Rc::new(RefCell::new(Fake::default()));
    let (mut simulation, _, host, config) = world(2, &fake);
    let error = simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, config).await.expect("a broker");
        let mut consumer = Consumer::new(&client, ConsumerConfig::default());
        consumer.assign([(TOPIC, 0, Position::Offset(99))]);
        consumer.poll().await.expect_err("nothing is there")
    });
    assert_eq!(error.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
    assert!(matches!(&error, Error::Refused(refusal) if refusal.subject == "t-0"), "{error}");
}

/// Runs `test` with a consumer of all partitions of a filled topic.
pub(crate) fn with_consumer(
    reset: OffsetReset,
    test: impl AsyncFnOnce(&Client, &mut Consumer, &Shared) + 'static,
) {
    let fake = Shared::default();
    let (mut simulation, _, host, config) = world(1, &fake);
    simulation.block_on(host, move |reactor| async move {
        let client = Client::connect(&reactor, config).await.expect("a broker");
        fill(&client).await;
        let mut consumer = Consumer::new(&client, ConsumerConfig { reset, ..Default::default() });
        consumer.assign((0..PARTITIONS as i32).map(|index| (TOPIC, index, Position::Earliest)));
        let test = test(&client, &mut consumer, &fake);
        reactor.timeout(Duration::from_secs(600), test).await.expect("in time");
    });
}

/// Polls until nothing comes for 5 s, and returns the offsets of each partition.
pub(crate) async fn drain(client: &Client, consumer: &mut Consumer) -> [Vec<i64>; PARTITIONS] {
    let mut offsets: [Vec<i64>; PARTITIONS] = Default::default();
    while let Ok(fetched) = client.reactor().timeout(Duration::from_secs(5), consumer.poll()).await
    {
        let fetched = fetched.expect("records");
        let own = &mut offsets[fetched.partition as usize];
        fetched.for_each(|record| own.push(record.offset.0)).expect("whole batches");
    }
    offsets
}

/// Returns the offsets that [`fill`] gives each partition.
pub(crate) fn filled() -> [Vec<i64>; PARTITIONS] {
    std::array::from_fn(|index| (0..(RECORDS - index).div_ceil(PARTITIONS) as i64).collect())
}

#[test]
fn partitions_take_turns_when_one_fills_a_response() {
    with_consumer(OffsetReset::Fail, async |_, consumer, fake| {
        fake.borrow_mut().fills_responses = true;
        let mut order = Vec::new();
        for _ in 0..6 {
            order.push(consumer.poll().await.expect("records").partition);
        }
        assert_eq!(order, [0, 1, 2, 0, 1, 2]);
    });
}

#[test]
fn a_partition_without_a_leader_does_not_hold_up_the_others() {
    with_consumer(OffsetReset::Fail, async |client, consumer, fake| {
        fake.borrow_mut().leaderless = Some(0);
        client.refresh(&[TOPIC]).await.expect("a topic");
        assert_eq!(drain(client, consumer).await[1..], filled()[1..]);
        fake.borrow_mut().leaderless = None;
        assert_eq!(drain(client, consumer).await[0], filled()[0]);
    });
}

#[test]
fn a_throttled_fetch_is_no_error() {
    with_consumer(OffsetReset::Fail, async |_, consumer, fake| {
        fake.borrow_mut().throttle = Duration::from_secs(40);
        fake.borrow_mut().empty_fetches = 3;
        assert_eq!(consumer.poll().await.expect("records").from_offset(), 0);
    });
}

#[test]
fn a_recreated_topic_is_read_from_its_start() {
    for reset in [OffsetReset::Earliest, OffsetReset::Latest] {
        with_consumer(reset, async |client, consumer, fake| {
            assert_eq!(drain(client, consumer).await, filled());
            fake.borrow_mut().recreate();
            fill(client).await;
            assert_eq!(drain(client, consumer).await, filled());
        });
    }
}

#[test]
fn a_recreated_topic_is_an_error_if_offsets_must_not_be_reset() {
    with_consumer(OffsetReset::Fail, async |client, consumer, fake| {
        drain(client, consumer).await;
        fake.borrow_mut().recreate();
        fill(client).await;
        fill(client).await;
        let error = consumer.poll().await.expect_err("its offsets mean nothing");
        assert_eq!(error.code(), Some(ErrorCode::OFFSET_OUT_OF_RANGE));
        assert!(error.to_string().contains("deleted and created again"), "{error}");
    });
}
