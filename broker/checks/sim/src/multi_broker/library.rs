//! A workload for `ringlane-client`: a producer, a consumer and two members of a group, under
//! quotas whose throttle times exceed their timeouts. The readers seek and pause, and the topic is
//! deleted and created again once.
//!
//! Invariants: a record that got an offset is at that offset. Each partition has its records once
//! and in the order of sending, failed ones included. The consumer skips and repeats nothing, the
//! group skips nothing, and both reach the end of every partition.

mod readers;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Acknowledged, Client as Library, ClientConfig, Error, Fetched, Producer, ProducerConfig,
    ProducerRecord,
};
use ringlane_reactor::{Queue, Rng};
use ringlane_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use ringlane_wire::messages::delete_topics::DeleteTopicState;
use ringlane_wire::messages::{AlterClientQuotasRequest, DeleteTopicsRequest};
use ringlane_wire::{ErrorCode, Uuid};

use super::Brokers;
use crate::client::{Client, TopicSpec, decode};
use crate::oracle::TopicState;
use crate::workload::{Work, create_topic_with, pause};

const TOPIC: &str = "library";
const PARTITIONS: i32 = 3;
/// It keeps one run short.
const RECORDS_MAX: u64 = 120;
/// So many are sent even if the run ends early.
const RECORDS_MIN: u64 = 40;

fn rng_of(seed: u64) -> Rng {
    Rng::new(seed ^ 0x6c69_6272_6172_7900)
}

/// One seed in four has the workload.
fn is_drawn(seed: u64) -> bool {
    rng_of(seed).one_in(4)
}

/// A topic's id and a partition.
type Log = (Uuid, i32);

#[derive(Default)]
struct Facts {
    /// The numbers of the records that were read, by their offsets.
    read: BTreeMap<Log, BTreeMap<i64, u64>>,
    acknowledged: Vec<(Log, i64, u64)>,
    /// Where the partitions of the last topic end, once the producer is done.
    ends: Option<BTreeMap<Log, i64>>,
    /// The group has read everything before these offsets.
    group: BTreeMap<Log, i64>,
}

impl Facts {
    fn note(&mut self, fetched: &Fetched) {
        let log = self.read.entry((fetched.topic_id(), fetched.partition)).or_default();
        let noted = fetched.for_each(|record| {
            let key = record.key.and_then(|key| key.try_into().ok());
            let number = u64::from_be_bytes(key.expect("its key is its number"));
            let earlier = log.insert(record.offset.0, number);
            assert!(earlier.is_none_or(|earlier| earlier == number), "library: a log has changed");
        });
        noted.expect("valid batches");
    }

    fn is_at_end(&self, positions: &BTreeMap<Log, i64>) -> bool {
        let mut ends = self.ends.iter().flatten();
        self.ends.is_some() && ends.all(|(log, end)| positions.get(log) >= Some(end))
    }

    fn check(&self) {
        for (log, records) in &self.read {
            let is_ordered = records.values().is_sorted_by(|earlier, later| earlier < later);
            assert!(is_ordered, "library: {log:?} has doubled or reordered records: {records:?}");
        }
        let ends = self.ends.as_ref().expect("the producer is done");
        for (log, offset, number) in &self.acknowledged {
            let found = self.read.get(log).and_then(|records| records.get(offset));
            // The old topic may be deleted before it is read.
            if found.is_some() || ends.contains_key(log) {
                assert_eq!(found, Some(number), "library: offset {offset} of {log:?} is lost");
            }
        }
    }
}

pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let seed = brokers.simulation.seed();
    if is_drawn(seed) {
        tracing::info!("starting the client library");
        work.spawn(brokers, TOPIC.into(), rng_of(seed ^ 1), move |work, client, rng| {
            run(work, client, rng, replicas)
        });
    }
}

/// The topic uses its leader epochs twice.
pub(super) fn forget_elections(brokers: &Brokers) {
    brokers.elections.forget(TOPIC);
}

async fn run(work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
    let spec = TopicSpec { replicas, ..TopicSpec::durable(TOPIC, PARTITIONS) };
    create_topic_with(&work, &mut client, &spec, &settings()).await;
    set_quota(&mut client, "library-writer", "producer_byte_rate", 400.0).await;
    set_quota(&mut client, "library-reader", "consumer_byte_rate", 2000.0).await;
    let facts = Rc::new(RefCell::new(Facts::default()));
    let reactor = client.reactor().clone();
    let mut readers = Vec::new();
    for index in 0..3 {
        let library = connect(&client, "library-reader").await;
        let own = Rng::new(rng.next_u64());
        readers.push(match index {
            0 => reactor.spawn(Queue::Client, readers::consume(library, facts.clone(), own)),
            _ => reactor.spawn(Queue::Client, readers::take_part(library, facts.clone(), own)),
        });
    }
    produce(&work, &mut client, &mut rng, &spec, &facts).await;
    for reader in readers {
        reader.await;
    }
    facts.borrow().check();
}

fn settings() -> [(&'static str, String); 1] {
    // Clocks jump.
    [("message.timestamp.after.max.ms", i64::MAX.to_string())]
}

async fn connect(client: &Client, client_id: &str) -> Library {
    let library = client.library().await;
    let config = ClientConfig {
        client_id: client_id.to_owned(),
        request_timeout: Duration::from_secs(3),
        backoff_min: Duration::from_millis(200),
        metadata_max_age: Duration::from_secs(20),
        ..library.config().clone()
    };
    Library::new_with(client.reactor(), config, library.dialer().clone())
}

async fn set_quota(client: &mut Client, client_id: &str, key: &str, value: f64) {
    let entity = vec![EntityData { entity_type: "client-id", entity_name: Some(client_id) }];
    let entries = vec![EntryData { entity, ops: vec![OpData { key, value, remove: false }] }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    while !client.ask(&request).await.is_ok_and(|frame| {
        decode::<AlterClientQuotasRequest<'_>>(&frame).entries[0].error_code.is_none()
    }) {
        client.back_off().await;
    }
}

/// Returns the topic's id, once a broker names another one than `old_id`. It deletes by id, so that
/// a request that is carried out late does no harm.
async fn recreate(client: &mut Client, spec: &TopicSpec, old_id: Uuid) -> Uuid {
    let library = client.library().await;
    let topics = vec![DeleteTopicState { name: None, topic_id: old_id }];
    let request = DeleteTopicsRequest { topics, timeout_ms: 5000, ..Default::default() };
    loop {
        if let Some(broker) = library.controller()
            && let Ok(connection) = library.connection(broker).await
        {
            _ = connection.call(&request).await;
        }
        _ = client.create_topic_with(spec, &settings()).await;
        _ = library.refresh(&[TOPIC]).await;
        match library.known_topic(TOPIC) {
            Some(topic) if topic.id != old_id => return topic.id,
            _ => client.back_off().await,
        }
    }
}

async fn produce(
    work: &Work,
    client: &mut Client,
    rng: &mut Rng,
    spec: &TopicSpec,
    facts: &Rc<RefCell<Facts>>,
) {
    let library = connect(client, "library-writer").await;
    let delivery_timeout = Duration::from_secs(4 + rng.below(12));
    let config = ProducerConfig { delivery_timeout, batch_bytes: 200, ..Default::default() };
    let producer = Producer::new(&library, config);
    let mut topic_id = loop {
        match library.topic(TOPIC).await {
            Ok(topic) => break topic.id,
            Err(_) => client.back_off().await,
        }
    };
    let recreate_at = rng.below(RECORDS_MIN);
    let mut deliveries = Vec::new();
    for number in (0..RECORDS_MAX).take_while(|sent| *sent < RECORDS_MIN || !work.is_stopping()) {
        if number == recreate_at {
            work.oracle.topic_is(TOPIC, TopicState::Deleting);
            topic_id = recreate(client, spec, topic_id).await;
        }
        let partition = rng.below(PARTITIONS as u64) as i32;
        let len = if rng.one_in(12) { 5000 } else { 10 };
        let delivery = send(&producer, &library, facts, (partition, number, len)).await;
        deliveries.push(library.reactor().spawn(Queue::Client, delivery));
        pause(client, rng, 600).await;
    }
    let mut failures = 0;
    for delivery in deliveries {
        failures += u32::from(delivery.await.is_none());
    }
    let mut ends = BTreeMap::new();
    let mut number = RECORDS_MAX;
    while ends.len() < PARTITIONS as usize {
        number += 1;
        let record = (ends.len() as i32, number, 0);
        match send(&producer, &library, facts, record).await.await {
            Some((log, offset)) if log.0 == topic_id => drop(ends.insert(log, offset + 1)),
            _ => client.back_off().await,
        }
    }
    let mut facts = facts.borrow_mut();
    tracing::info!(acknowledged = facts.acknowledged.len(), failures, "the library has produced");
    facts.ends = Some(ends);
}

/// Hands a record to the producer. The future yields where it was stored, if that is known.
async fn send(
    producer: &Producer,
    library: &Library,
    facts: &Rc<RefCell<Facts>>,
    (partition, number, len): (i32, u64, usize),
) -> impl Future<Output = Option<(Log, i64)>> + use<> {
    let key = number.to_be_bytes();
    let value = vec![0; len];
    let record = ProducerRecord { key: Some(&key), value: Some(&value), ..Default::default() };
    let delivery = producer.send(TOPIC, Some(partition), &record).await;
    let library = library.clone();
    let topic_id = move || library.known_topic(TOPIC).map(|topic| topic.id);
    let id_before = topic_id();
    let facts = facts.clone();
    async move {
        let result = async { delivery?.await }.await;
        let Acknowledged { offset, .. } = result.inspect_err(check_failure).ok()?;
        // An acknowledgement does not say which of the two topics has the record.
        let log = (id_before.filter(|_| id_before == topic_id())?, partition);
        facts.borrow_mut().acknowledged.push((log, offset, number));
        Some((log, offset))
    }
}

/// The new topic takes any first sequence, so an earlier batch may be out of order there.
fn check_failure(error: &Error) {
    let is_expected = error.is_retriable()
        || matches!(error, Error::NotDelivered { .. })
        || error.code() == Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    assert!(is_expected, "library: producing: {error}");
}

#[test]
fn every_invariant_holds_with_the_client_library() {
    let first = (0..).find(|seed| is_drawn(*seed)).expect("some seed has it");
    crate::tests::run_seeds(first + 1, is_drawn, |seed| super::seeds::try_run(seed, 3));
}
