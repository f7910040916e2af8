//! An idempotent producer, whose records are numbered in each partition, and what became of them.

use rdkafka::admin::{NewTopic, TopicReplication};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::BaseRecord;
use rdkafka::{Offset, TopicPartitionList};

use crate::support::broker::wait_until;
use crate::support::clients::{Record, TIMEOUT, TestProducer, client, create, read};
use crate::support::members::BROKERS;

pub(crate) const PARTITIONS: usize = 6;

/// How many records a partition may have under way.
const UNDER_WAY_MAX: u64 = 300;

const PRODUCER: &[(&str, &str)] = &[
    ("enable.idempotence", "true"),
    ("acks", "all"),
    ("linger.ms", "1"),
    // It waits for a paused broker no longer.
    ("socket.timeout.ms", "1000"),
    ("retry.backoff.ms", "50"),
    ("retry.backoff.max.ms", "50"),
    ("reconnect.backoff.ms", "10"),
    ("reconnect.backoff.max.ms", "50"),
    ("log_level", "2"),
];

/// How many records of each partition.
pub(crate) type Counts = [u64; PARTITIONS];

/// See the module.
pub(crate) struct Load {
    address: String,
    pub(crate) topic: String,
    producer: TestProducer,
    pub(crate) sent: Counts,
    acknowledged: Counts,
}

/// Returns the number that a record holds.
fn number(record: &Record) -> i64 {
    let value = record.value.as_deref().unwrap_or_default();
    String::from_utf8_lossy(value).parse().expect("a number")
}

impl Load {
    /// Makes a topic with a replica on each broker, and its producer.
    pub(crate) fn new(address: &str, topic: &str) -> Self {
        let replicas = TopicReplication::Fixed(i32::from(BROKERS));
        create(address, &NewTopic::new(topic, PARTITIONS as i32, replicas)).expect("created");
        let producer = TestProducer::new(address, PRODUCER);
        producer.learn(topic);
        let (address, topic) = (address.to_string(), topic.to_string());
        Self { address, topic, producer, sent: [0; PARTITIONS], acknowledged: [0; PARTITIONS] }
    }

    /// Sends a record to each partition, and notes what was acknowledged.
    pub(crate) fn go_on(&mut self) {
        for (partition, sent) in self.sent.iter_mut().enumerate() {
            if *sent < self.acknowledged[partition] + UNDER_WAY_MAX {
                let number = sent.to_string();
                let record = BaseRecord::to(&self.topic).partition(partition as i32);
                self.producer.send(record.payload(number.as_bytes()));
                *sent += 1;
            }
        }
        self.note_reports();
    }

    fn note_reports(&mut self) {
        for report in self.producer.reported() {
            let record = report.expect("every record is delivered");
            // librdkafka is not told the offset of a record that the broker had already.
            let is_right = record.offset < 0 || record.offset == number(&record);
            assert!(is_right, "acknowledged {record:?}");
            self.acknowledged[record.partition as usize] += 1;
        }
    }

    /// Whether each partition acknowledged more records than these.
    pub(crate) fn is_beyond(&self, counts: &Counts) -> bool {
        self.acknowledged.iter().zip(counts).all(|(acknowledged, count)| acknowledged > count)
    }

    /// Waits for the last acknowledgements, and reads everything: each partition holds what was
    /// sent to it, once and in order.
    pub(crate) fn check(&mut self) {
        wait_until("everything is acknowledged", || {
            self.note_reports();
            (self.acknowledged == self.sent).then_some(())
        });
        let config = [("group.id", "unused"), ("enable.auto.commit", "false")];
        let consumer: BaseConsumer = client(&self.address, &config).create().expect("a consumer");
        let mut partitions = TopicPartitionList::new();
        for partition in 0..PARTITIONS as i32 {
            let added = partitions.add_partition_offset(&self.topic, partition, Offset::Beginning);
            added.expect("a valid offset");
        }
        consumer.assign(&partitions).expect("assigned");
        let mut found: Counts = [0; PARTITIONS];
        for record in read(&[&consumer], self.sent.iter().sum::<u64>() as usize) {
            let count = &mut found[record.partition as usize];
            let expected = *count as i64;
            assert_eq!((record.offset, number(&record)), (expected, expected), "{record:?}");
            *count += 1;
        }
        assert_eq!(found, self.sent, "everything can be read");
        for (partition, count) in (0..).zip(found) {
            let ends = consumer.fetch_watermarks(&self.topic, partition, TIMEOUT);
            assert_eq!(ends.expect("watermarks"), (0, count as i64), "partition {partition}");
        }
    }
}
