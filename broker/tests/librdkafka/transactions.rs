//! Transactions: all of one or nothing of it, also over a `kill -9`, and with the offsets of a group.

use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use crate::support::broker::{Broker, wait_until};
use crate::support::clients::{TIMEOUT, create_topic};

const TOPIC: &str = "payments";
const PARTITIONS: i32 = 3;

/// A producer that has begun to use its transactional id.
fn producer(address: &str) -> BaseProducer {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address).set("transactional.id", "cashier");
    let producer: BaseProducer = config.create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("the id is ours");
    producer
}

/// Writes a record to each partition in a transaction, and leaves that open.
fn write(producer: &BaseProducer, value: &str) -> Result<(), KafkaError> {
    producer.begin_transaction()?;
    for partition in 0..PARTITIONS {
        let record: BaseRecord<'_, str, str> = BaseRecord::to(TOPIC).partition(partition);
        producer.send(record.payload(value)).map_err(|(error, _)| error)?;
    }
    producer.flush(TIMEOUT)
}

/// Returns the values up to the end that a consumer with this `isolation.level` sees.
fn read(address: &str, isolation: &str) -> Vec<String> {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", address).set("group.id", "auditors");
    config.set("isolation.level", isolation).set("enable.partition.eof", "true");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    let mut all = TopicPartitionList::new();
    for partition in 0..PARTITIONS {
        all.add_partition_offset(TOPIC, partition, Offset::Beginning).expect("a partition");
    }
    consumer.assign(&all).expect("assigned");
    let (mut values, mut ended) = (Vec::new(), 0);
    wait_until("all partitions are read", || {
        match consumer.poll(Duration::from_millis(100)) {
            Some(Ok(message)) => {
                let value = message.payload().expect("a value").to_vec();
                values.push(String::from_utf8(value).expect("text"));
            }
            Some(Err(KafkaError::PartitionEOF(_))) => ended += 1,
            Some(Err(error)) => panic!("{error}"),
            None => {}
        }
        (ended == PARTITIONS).then_some(())
    });
    values.sort();
    values
}

fn thrice(values: &[&str]) -> Vec<String> {
    values.iter().flat_map(|value| [*value; 3]).map(str::to_owned).collect()
}

#[test]
fn consumers_get_whole_transactions_or_nothing_of_them_also_after_a_crash() {
    let broker = Broker::start(&[]);
    create_topic(&broker.address, TOPIC, PARTITIONS, &[]).expect("created");
    let cashier = producer(&broker.address);
    write(&cashier, "a").expect("written");
    cashier.commit_transaction(TIMEOUT).expect("committed");
    write(&cashier, "b").expect("written");
    cashier.abort_transaction(TIMEOUT).expect("aborted");
    write(&cashier, "c").expect("written");
    assert_eq!(read(&broker.address, "read_committed"), thrice(&["a"]));
    assert_eq!(read(&broker.address, "read_uncommitted"), thrice(&["a", "b", "c"]));

    let broker = broker.kill_and_restart();
    assert_eq!(read(&broker.address, "read_committed"), thrice(&["a"]));
    // The next cashier ends what the first has left open.
    let next = producer(&broker.address);
    write(&next, "d").expect("written");
    next.commit_transaction(TIMEOUT).expect("committed");
    assert_eq!(read(&broker.address, "read_committed"), thrice(&["a", "d"]));
}

#[test]
fn an_older_producer_of_a_transactional_id_is_fenced() {
    let broker = Broker::start(&[]);
    create_topic(&broker.address, TOPIC, PARTITIONS, &[]).expect("created");
    let old = producer(&broker.address);
    write(&old, "late").expect("written");
    let _new = producer(&broker.address);
    assert!(old.commit_transaction(TIMEOUT).is_err());
    assert_eq!(read(&broker.address, "read_committed"), Vec::<String>::new());
}

#[test]
fn offsets_of_a_group_count_with_their_transaction() {
    let broker = Broker::start(&["group.initial.rebalance.delay.ms=0"]);
    create_topic(&broker.address, TOPIC, PARTITIONS, &[]).expect("created");
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &broker.address).set("group.id", "clerks");
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&[TOPIC]).expect("subscribed");
    wait_until("the group has its partitions", || {
        consumer.poll(Duration::from_millis(50));
        consumer.assignment().ok().filter(|all| all.count() > 0)
    });
    let group = consumer.group_metadata().expect("a member");
    let offset_of = |partition| {
        let mut asked = TopicPartitionList::new();
        asked.add_partition(TOPIC, partition);
        let found = consumer.committed_offsets(asked, TIMEOUT).expect("offsets");
        found.elements()[0].offset()
    };
    let cashier = producer(&broker.address);
    for (position, commits) in [(1, true), (2, false)] {
        write(&cashier, "x").expect("written");
        let mut offsets = TopicPartitionList::new();
        offsets.add_partition_offset(TOPIC, 0, Offset::Offset(position)).expect("a partition");
        cashier.send_offsets_to_transaction(&offsets, &group, TIMEOUT).expect("stored");
        match commits {
            true => cashier.commit_transaction(TIMEOUT).expect("committed"),
            false => cashier.abort_transaction(TIMEOUT).expect("aborted"),
        }
        assert_eq!(offset_of(0), Offset::Offset(1));
    }
}
