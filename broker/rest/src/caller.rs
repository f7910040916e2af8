//! The clients of one caller, on whose connections the brokers see that caller.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Client, ClientConfig, Dialer, Producer, ProducerConfig, TopicInfo};
use ringlane_reactor::{Instant, Reactor};

use crate::error::{self, Error, Result};
use crate::host::{Config, Identity};

const CALLERS_MAX: usize = 256;
const CALLER_IDLE_MAX: Duration = Duration::from_secs(300);
const IDLE_CLIENTS_MAX: usize = 2;
/// Less than the server's time for a request, so that the caller learns of each record.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// Java's producer sends so much to one partition before it moves on.
const STICKY_BYTES: u64 = 16 << 10;
/// What a record takes in its batch beside its key, value and headers, roughly.
const RECORD_OVERHEAD_BYTES: u64 = 16;
/// Kafka's limit.
const TOPIC_BYTES_MAX: usize = 249;

/// By principal and address.
#[derive(Default)]
pub(crate) struct Callers(RefCell<BTreeMap<(String, IpAddr), Rc<Caller>>>);

pub(crate) struct Caller {
    pub(crate) identity: Identity,
    /// Only produces. A broker responds in order, so a fetch that waits would hold records up.
    pub(crate) writer: Client,
    producer: RefCell<Option<Rc<Producer>>>,
    /// For all else. One request has one at a time.
    idle: RefCell<Vec<Client>>,
    used_at: Cell<Instant>,
    /// Counts the bytes of records without a key, from a random start.
    keyless_bytes: Cell<u64>,
}

impl Callers {
    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    /// Returns the caller, whom `create` makes if it is new. At the limit, that replaces the one
    /// that was used least recently, whose requests in progress keep it for as long as they need.
    pub(crate) fn get(
        &self,
        identity: Identity,
        now: Instant,
        create: impl FnOnce(Identity) -> Caller,
    ) -> Rc<Caller> {
        let (mut callers, Identity { principal, address }) = (self.0.borrow_mut(), identity);
        let key = (principal, address.ip());
        if let Some(caller) = callers.get(&key) {
            caller.used_at.set(now);
            return caller.clone();
        }
        if callers.len() >= CALLERS_MAX {
            let oldest =
                callers.iter().min_by_key(|(_, of)| of.used_at.get()).map(|of| of.0.clone());
            oldest.map(|key| callers.remove(&key));
        }
        let caller = Rc::new(create(Identity { principal: key.0.clone(), address }));
        callers.insert(key, caller.clone());
        caller
    }

    pub(crate) fn drop_idle(&self, now: Instant) {
        self.0.borrow_mut().retain(|_, caller| now - caller.used_at.get() < CALLER_IDLE_MAX);
    }
}

impl Caller {
    pub(crate) fn new(
        reactor: &Reactor,
        config: &Config,
        identity: Identity,
        dialer: Dialer,
    ) -> Self {
        let client = ClientConfig {
            client_id: "ringlane-rest".to_owned(),
            connect_timeout: Duration::from_secs(3),
            request_timeout: Duration::from_secs(20),
            retry_timeout: Duration::from_secs(10),
            unknown_topic_timeout: Duration::from_millis(200),
            metadata_max_age: Duration::from_secs(10),
            allow_auto_topic_creation: config.creates_topics,
            ..ClientConfig::new([&config.address])
        };
        let (writer, (producer, idle)) =
            (Client::new_with(reactor, client, dialer), Default::default());
        let keyless_bytes = Cell::new((reactor.random_u64() >> 32) * STICKY_BYTES);
        Self { identity, writer, producer, idle, used_at: Cell::new(reactor.now()), keyless_bytes }
    }

    /// Returns a partition with a leader for a record without a key. The producer would stay on one
    /// for a whole batch, and its batches are larger than Java's.
    pub(crate) fn sticky_partition(&self, topic: &TopicInfo, len_bytes: usize) -> Option<i32> {
        let (before, count) = (self.keyless_bytes.get(), topic.partitions.len());
        self.keyless_bytes.set(before + len_bytes as u64 + RECORD_OVERHEAD_BYTES);
        let mut order = (0..count).map(|step| ((before / STICKY_BYTES) as usize + step) % count);
        order.find(|index| topic.partitions[*index].leader.is_some()).map(|index| index as i32)
    }

    /// Returns the producer that the caller's requests share.
    pub(crate) fn producer(&self) -> Rc<Producer> {
        let new = || Producer::new(&self.writer, producer_config(128 << 10)).into();
        self.producer.borrow_mut().get_or_insert_with(new).clone()
    }

    /// Makes the next request use a new producer in place of one that has failed for good.
    pub(crate) fn replace_producer(&self, failed: &Rc<Producer>) {
        self.producer.borrow_mut().take_if(|current| Rc::ptr_eq(current, failed));
    }

    /// Returns a producer that puts each record into a batch of its own.
    pub(crate) fn lone_producer(&self) -> Producer {
        Producer::new(&self.writer, producer_config(1))
    }

    /// Returns a client that nobody else uses, and that creates no topic.
    pub(crate) fn lease(&self) -> Client {
        self.idle.borrow_mut().pop().unwrap_or_else(|| {
            let config =
                ClientConfig { allow_auto_topic_creation: false, ..self.writer.config().clone() };
            Client::new_with(self.writer.reactor(), config, self.writer.dialer().clone())
        })
    }

    /// Takes back a client that has no request in flight.
    pub(crate) fn give_back(&self, client: Client) {
        let mut idle = self.idle.borrow_mut();
        if idle.len() < IDLE_CLIENTS_MAX {
            idle.push(client);
        }
    }
}

fn producer_config(batch_bytes: usize) -> ProducerConfig {
    ProducerConfig {
        linger: Duration::from_millis(1),
        batch_bytes,
        acks_timeout: Duration::from_secs(15),
        delivery_timeout: DELIVERY_TIMEOUT,
        ..ProducerConfig::default()
    }
}

pub(crate) fn check_topic_name(topic: &str) -> Result<()> {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=TOPIC_BYTES_MAX).contains(&topic.len()) || !topic.bytes().all(is_legal) {
        return Err(Error::new(
            error::NO_TOPIC,
            format!("Topic {topic:.300} not found: no topic can have that name."),
        ));
    }
    Ok(())
}

/// Returns the topic as a broker describes it now. That also checks the caller's permission again.
pub(crate) async fn current_topic(client: &Client, topic: &str) -> Result<Rc<TopicInfo>> {
    check_topic_name(topic)?;
    match client.refresh(&[topic]).await {
        Err(error) if !error.is_retriable() => Err(error.into()),
        _ => Ok(client.topic(topic).await?),
    }
}

pub(crate) fn check_partition(topic: &TopicInfo, partition: i32) -> Result<()> {
    let exists = usize::try_from(partition).is_ok_and(|index| index < topic.partitions.len());
    if exists { Ok(()) } else { Err(Error::no_partition(&topic.name, partition)) }
}
