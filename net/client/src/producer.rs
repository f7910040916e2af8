//! Sends records: collected into a batch for each partition, sent by partition leader, acknowledged or given up within the
//! delivery timeout.
//!
//! Contract: records that one task sends to one partition are stored in that order, also after retries; with idempotence
//! each is stored once (KIP-98). A record that fails with [`Error::NotDelivered`] may be stored,
//! but with idempotence neither twice nor after a later one.

mod batch;
mod compression;
mod coordinator;
mod ledger;
mod murmur2;
mod partitioner;
mod queue;
mod request;
mod sender;
mod state;
mod throttles;
mod transaction;
mod transactional;

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{BatchBuilder, BatchFields, Codec, Header, TimestampMs};
use ringlane_reactor::{Queue, Task};

pub use batch::{Acknowledged, Delivery};
pub use ledger::{FailedRecords, Ledger};
pub use murmur2::murmur2;
pub use throttles::Throttles;

use crate::client::Client;
use crate::error::Error;
use crate::offsets::no_such_partition;
use sender::Shared;
use state::State;
use throttles::UserThrottles;

/// When a broker acknowledges a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acks {
    /// Never: it counts as sent once the kernel has it.
    None,
    /// Once the leader has it.
    Leader,
    /// Once all in-sync replicas have it.
    All,
}

impl Acks {
    fn code(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

/// The settings of a producer. Kafka's name of each stands beside it.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// When a batch is acknowledged (`acks`).
    pub acks: Acks,
    /// Whether a retry is never stored twice (`enable.idempotence`). Has no effect with [`Acks::None`].
    pub idempotent: bool,
    /// How batches are compressed (`compression.type`).
    pub codec: Codec,
    /// How long a batch waits for more records, unless a request goes to its leader sooner
    /// (`linger.ms`).
    pub linger: Duration,
    /// A batch of this many bytes, before compression, waits no longer (`batch.size`).
    pub batch_bytes: usize,
    /// The most bytes of batches in one request (`max.request.size`).
    pub request_bytes_max: usize,
    /// Requests to a broker that are not answered yet (`max.in.flight.requests.per.connection`); 1 to 5.
    pub in_flight_max: usize,
    /// Bytes of records that are not acknowledged yet; at the bound [`Producer::send`] waits (`buffer.memory`).
    pub buffer_bytes_max: usize,
    /// How long a broker may wait for replicas (`request.timeout.ms` in its role inside the request).
    pub acks_timeout: Duration,
    /// How long a batch is tried (`delivery.timeout.ms`).
    pub delivery_timeout: Duration,
    /// Under which name it has transactions, if it has (`transactional.id`): one producer at a time. Wants [`Acks::All`] and
    /// idempotence.
    pub transactional_id: Option<String>,
    /// How long a transaction may take before the coordinator aborts it (`transaction.timeout.ms`).
    pub transaction_timeout: Duration,
}

impl Default for ProducerConfig {
    fn default() -> Self {
        Self {
            acks: Acks::All,
            idempotent: true,
            codec: Codec::None,
            linger: Duration::from_millis(5),
            batch_bytes: 16 << 10,
            request_bytes_max: 1 << 20,
            in_flight_max: 5,
            buffer_bytes_max: 32 << 20,
            acks_timeout: Duration::from_secs(30),
            delivery_timeout: Duration::from_secs(120),
            transactional_id: None,
            transaction_timeout: Duration::from_secs(60),
        }
    }
}

/// A record to send.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProducerRecord<'a> {
    /// Its key; the same key goes to the same partition.
    pub key: Option<&'a [u8]>,
    /// Its value; `None` is a tombstone.
    pub value: Option<&'a [u8]>,
    /// Its headers.
    pub headers: &'a [Header<'a>],
    /// Its timestamp in ms since the epoch; now, if there is none.
    pub timestamp: Option<i64>,
}

impl ProducerRecord<'_> {
    fn len_bytes(&self) -> usize {
        let headers = self.headers.iter();
        let headers = headers.map(|h| h.key.len() + h.value.map_or(0, <[u8]>::len));
        self.key.map_or(0, <[u8]>::len) + self.value.map_or(0, <[u8]>::len) + headers.sum::<usize>()
    }
}

/// What a producer has sent since it began, retries included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SendCounts {
    /// Produce requests.
    pub requests: u64,
    /// The batches in them.
    pub batches: u64,
    /// The records in those.
    pub records: u64,
}

/// The id of a producer that has ended, which one other producer may take over. Partitions remember
/// each id for a day, so a program that starts many producers reuses them.
#[derive(Debug)]
pub struct RetiredId(batch::Identity);

/// See the file's head. Dropping it drops what was not acknowledged yet: [`Self::flush`] first.
pub struct Producer {
    shared: Rc<Shared>,
    _sender: Task<()>,
}

impl Producer {
    /// A producer on `client`.
    ///
    /// # Panics
    /// When `in_flight_max` is not 1 to 5: brokers remember five batches of a producer. When there is a `transactional_id`
    /// without idempotence and [`Acks::All`].
    pub fn new(client: &Client, config: ProducerConfig) -> Self {
        assert!((1..=5).contains(&config.in_flight_max), "1 to 5 requests in flight");
        let is_safe = config.idempotent && config.acks == Acks::All;
        assert!(config.transactional_id.is_none() || is_safe, "transactions want acks=all");
        let shared = Rc::new(Shared::new(client.clone(), config));
        let sender = client.reactor().spawn(Queue::Client, sender::run(shared.clone()));
        Self { shared, _sender: sender }
    }

    /// Like [`Self::new`], for measuring what Java's producer would send:
    ///
    /// - With compression, `batch_bytes` bounds an estimate of the compressed batch.
    /// - Each batch takes at least `batch_bytes` of the buffer, and a larger record lingers too.
    /// - A partition has several batches in flight from the start of a later transaction, and also
    ///   without idempotence, where a retry can then reorder its records.
    ///
    /// # Panics
    /// As [`Self::new`].
    pub fn like_java(client: &Client, config: ProducerConfig) -> Self {
        let producer = Self::new(client, config);
        producer.shared.state.borrow_mut().is_like_java = true;
        producer
    }

    /// Like [`Self::new`], for unrelated senders: a record that a broker rejects as invalid
    /// fails alone, and the rest of its batch is stored. Records without a key take the partitions
    /// in turn, 16 KiB at a time. It takes over `id`, if there is one.
    ///
    /// # Panics
    /// As [`Self::new`], and with a `transactional_id`.
    pub fn shared(client: &Client, config: ProducerConfig, id: Option<RetiredId>) -> Self {
        assert!(config.transactional_id.is_none(), "a transaction fails as a whole");
        let producer = Self::new(client, config);
        {
            let mut state = producer.shared.state.borrow_mut();
            (state.isolates_invalid_records, state.takes_turns) = (true, true);
            state.identity = id.map(|RetiredId(identity)| identity);
        }
        producer
    }

    /// Makes it share its throttle times with the other producers of `user` in `throttles`.
    pub fn share_throttles(&self, throttles: &Throttles, user: &str) {
        let own = UserThrottles { all: throttles.clone(), user_hash: murmur2(user.as_bytes()) };
        self.shared.throttles.replace(Some(own));
    }

    /// Drops the producer. Returns its id, unless that is transactional or has no epoch left.
    pub fn retire(self) -> Option<RetiredId> {
        let state = self.shared.state.borrow();
        state.unused_identity().filter(|_| state.transaction.is_none()).map(RetiredId)
    }

    /// Takes a record, for `partition` or the one that its key or chance decides. Waits while the buffer is full, and for
    /// what must be known of the topic. The future inside gives the acknowledgement and may be dropped.
    ///
    /// # Errors
    /// When the topic or partition does not exist, or cannot be asked for. With transactions: when none is open, or it has
    /// failed.
    pub async fn send(
        &self,
        topic: &str,
        partition: Option<i32>,
        record: &ProducerRecord<'_>,
    ) -> Result<Delivery, Error> {
        let shared = &self.shared;
        shared.wait_for_room().await;
        self.learn(topic).await?;
        let timestamp = record.timestamp.unwrap_or_else(|| shared.client.reactor().wall_clock_ms());
        let mut state = shared.state.borrow_mut();
        let partition = self.admit(&mut state, (topic, partition), record)?;
        let (delivery, is_news) =
            state.append(shared, topic, partition, record, TimestampMs(timestamp));
        drop(state);
        if is_news {
            shared.wake.notify_all();
        }
        Ok(delivery)
    }

    /// Like [`Self::send`], in a batch of its own that a compute thread compresses with `codec`. So
    /// a large record can fit `max.message.bytes`, and does not hold up the caller's thread.
    ///
    /// # Errors
    /// As [`Self::send`], and if no thread can be started.
    pub async fn send_compressed(
        &self,
        topic: &str,
        partition: Option<i32>,
        record: &ProducerRecord<'_>,
        codec: Codec,
    ) -> Result<Delivery, Error> {
        let (shared, reactor) = (&self.shared, self.shared.client.reactor());
        let timestamp = TimestampMs(record.timestamp.unwrap_or_else(|| reactor.wall_clock_ms()));
        let mut builder = BatchBuilder::new(codec);
        builder.append(timestamp, record.key, record.value, record.headers);
        let is_transactional = shared.config.transactional_id.is_some();
        let fields = BatchFields { is_transactional, ..Default::default() };
        let bytes = reactor.compute(move || builder.finish(&fields)).await;
        let bytes = bytes.map_err(|error| Error::Invalid(format!("cannot compress: {error}")))?;
        shared.wait_for_room().await;
        self.learn(topic).await?;
        let mut state = shared.state.borrow_mut();
        let partition = self.admit(&mut state, (topic, partition), record)?;
        let delivery = state.push_batch(shared, (topic, partition), codec, |it| it.fill(bytes));
        drop(state);
        shared.wake.notify_all();
        Ok(delivery)
    }

    /// Returns the partition of a record, if the producer takes one now.
    fn admit(
        &self,
        state: &mut State,
        (topic, partition): (&str, Option<i32>),
        record: &ProducerRecord<'_>,
    ) -> Result<usize, Error> {
        if let Some(error) = state.fatal() {
            return Err(error);
        }
        if let Some(transaction) = &state.transaction {
            transaction.check_open()?;
        }
        let count = state.partition_count(topic);
        match partition {
            Some(partition) => usize::try_from(partition)
                .ok()
                .filter(|&index| index < count)
                .ok_or_else(|| no_such_partition(topic, partition, count)),
            None => Ok(state.choose_partition(&self.shared, topic, record.key, record.len_bytes())),
        }
    }

    /// Chooses the partition for a record with this key and size, as [`Self::send`] would. The
    /// caller then names it there.
    ///
    /// # Errors
    /// When the topic does not exist, or cannot be asked for.
    pub async fn choose_partition(
        &self,
        topic: &str,
        key: Option<&[u8]>,
        len_bytes: usize,
    ) -> Result<i32, Error> {
        self.learn(topic).await?;
        let mut state = self.shared.state.borrow_mut();
        Ok(state.choose_partition(&self.shared, topic, key, len_bytes) as i32)
    }

    /// The client may have learned that the topic has other partitions now.
    async fn learn(&self, topic: &str) -> Result<(), Error> {
        let Shared { client, state, config, .. } = &*self.shared;
        let is_known = state.borrow().knows(topic, client.metadata_version());
        if !is_known || client.is_stale(topic) {
            let known = client.topic(topic).await?;
            state.borrow_mut().learn(&known, client.metadata_version(), config.codec);
        }
        Ok(())
    }

    /// Sends everything without lingering, and waits until all is acknowledged or given up.
    ///
    /// # Errors
    /// That of the first batch that was given up since the last flush.
    pub async fn flush(&self) -> Result<(), Error> {
        self.shared.flush().await
    }

    /// Makes this the producer with the transactional id (KIP-98): an earlier one is fenced, and what it left open aborted.
    /// Comes before the first transaction, once.
    ///
    /// # Errors
    /// `Invalid` without a transactional id; `Unsupported` and `Refused` where the cluster has no transactions or does not
    /// grant this one. Called again it may succeed.
    pub async fn init_transactions(&self) -> Result<(), Error> {
        self.shared.init_transactions().await
    }

    /// Begins a transaction: what is sent from now on belongs to it. Asks nobody.
    ///
    /// # Errors
    /// `Invalid` where none can begin; why the producer can do nothing any more, if it cannot.
    pub fn begin_transaction(&self) -> Result<(), Error> {
        self.shared.with_transaction(transaction::Transaction::begin)
    }

    /// Waits until all that was sent is acknowledged, and commits it. Readers of committed records see it soon after.
    ///
    /// # Errors
    /// Why it failed: then it has to be aborted. Or why the producer can do nothing any more (it was fenced, or whether the
    /// transaction was committed is unknown): then every call tells that.
    pub async fn commit_transaction(&self) -> Result<(), Error> {
        self.shared.commit_transaction().await
    }

    /// Gives up what was not sent yet, and has the transaction's records never be seen by readers of committed records.
    ///
    /// # Errors
    /// Why the producer can do nothing any more.
    pub async fn abort_transaction(&self) -> Result<(), Error> {
        self.shared.abort_transaction().await
    }

    /// Why the first batch was given up since the last flush, if one was.
    pub fn failed(&self) -> Option<Error> {
        self.shared.state.borrow().first_error.clone()
    }

    /// The requests, batches and records that it has sent.
    pub fn sent(&self) -> SendCounts {
        self.shared.state.borrow().sent
    }

    /// Bytes of records that are not acknowledged yet.
    pub fn buffered_bytes(&self) -> usize {
        self.shared.state.borrow().buffered_bytes()
    }
}
