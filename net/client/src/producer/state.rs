//! What a producer holds: the queues of its partitions, which of them have something to send, and how much it all is.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_batch::{BatchHeader, Codec, TimestampMs};
use ringlane_reactor::Instant;
use ringlane_wire::ErrorCode;

use super::batch::{Batch, Delivery, Identity};
use super::compression::CompressionRatio;
use super::partitioner::{self, Sticky};
use super::queue::{BatchOutcome, PartitionQueue};
use super::sender::Shared;
use super::transaction::Transaction;
use super::transactional::batch_failed;
use super::{ProducerConfig, ProducerRecord, SendCounts};
use crate::backoff::pause;
use crate::client::Client;
use crate::error::{Error, ErrorResponse};
use crate::metadata::{NodeId, TopicInfo};
use crate::offsets::no_such_partition;

/// What a record without a key or headers takes in a batch besides its value: usually, and at most.
const RECORD_OVERHEAD_BYTES: usize = 9;
const RECORD_OVERHEAD_BYTES_MAX: usize = 28;

/// A buffer holds so many allocated batches at least, even if it is smaller than one.
const BUFFER_BATCHES_MIN: usize = 8;

/// A partition's place in [`State::queues`].
pub(super) type QueueIndex = usize;

/// See the file's head.
#[derive(Default)]
pub(super) struct State {
    pub(super) queues: Vec<PartitionQueue>,
    topics: BTreeMap<Rc<str>, TopicQueues>,
    /// Queues with something to send.
    pub(super) active: BTreeSet<QueueIndex>,
    pub(super) nodes: BTreeMap<NodeId, NodeState>,
    pub(super) identity: Option<Identity>,
    /// A task asks for an identity.
    pub(super) identifying: bool,
    /// Topics whose leaders must be asked for anew, and whether a task does so.
    pub(super) stale: BTreeSet<Rc<str>>,
    pub(super) refreshing: bool,
    /// Batches that are neither acknowledged nor given up, and their bytes.
    pub(super) batch_count: usize,
    buffered_bytes: usize,
    /// How many wait for all of it.
    pub(super) flushes: usize,
    /// Of the first batch given up since the last flush.
    pub(super) first_error: Option<Error>,
    fatal: Option<Error>,
    /// Of a transactional producer.
    pub(super) transaction: Option<Transaction>,
    pub(super) isolates_invalid_records: bool,
    /// Whether records without a key go round the partitions, whatever the size of a batch.
    pub(super) takes_turns: bool,
    /// See [`super::Producer::like_java`].
    pub(super) is_like_java: bool,
    pub(super) sent: SendCounts,
}

#[derive(Default)]
struct TopicQueues {
    first_queue: Vec<QueueIndex>,
    /// A topic that was created again may have fewer partitions than queues.
    partition_count: usize,
    /// Of the client's metadata, when it was learned.
    metadata_version: u64,
    sticky: Sticky,
    /// `None` if batches are sized by their uncompressed bytes.
    compression: Option<CompressionRatio>,
}

impl TopicQueues {
    fn weight(&self) -> f32 {
        self.compression.map_or(1.0, CompressionRatio::weight)
    }
}

/// What is under way to a broker.
#[derive(Default)]
pub(super) struct NodeState {
    pub(super) in_flight: usize,
    /// The next request begins with this queue or the next one that is ready.
    pub(super) next_queue: QueueIndex,
    /// A task connects.
    pub(super) connecting: bool,
}

impl State {
    /// Nothing sent yet, with transactions or without.
    pub(super) fn new(transaction: Option<Transaction>) -> Self {
        Self { transaction, ..Self::default() }
    }

    /// Has a queue for each partition of a topic. A topic that was created anew with fewer keeps those it had.
    pub(super) fn learn(&mut self, topic: &TopicInfo, metadata_version: u64, codec: Codec) {
        let known = self.topics.entry(topic.name.clone()).or_default();
        if self.is_like_java && codec != Codec::None {
            known.compression.get_or_insert_default();
        }
        known.partition_count = topic.partitions.len();
        known.metadata_version = metadata_version;
        for index in known.first_queue.len()..topic.partitions.len() {
            known.first_queue.push(self.queues.len());
            let mut queue = PartitionQueue::new(topic.name.clone(), index as i32);
            queue.isolates_invalid_records = self.isolates_invalid_records;
            self.queues.push(queue);
        }
    }

    /// Returns its producer id with an epoch that no partition has seen, if there is one.
    pub(super) fn unused_identity(&self) -> Option<Identity> {
        let current = self.identity?;
        let used = self.queues.iter().filter_map(PartitionQueue::identity);
        let of_id = used.filter(|identity| identity.id == current.id).chain([current]);
        of_id.max_by_key(|identity| identity.epoch.0)?.bumped()
    }

    /// Returns whether `topic` was learned from this version of the metadata.
    pub(super) fn knows(&self, topic: &str, metadata_version: u64) -> bool {
        self.topics.get(topic).is_some_and(|known| known.metadata_version == metadata_version)
    }

    pub(super) fn partition_count(&self, topic: &str) -> usize {
        self.topics.get(topic).map_or(0, |known| known.partition_count)
    }

    /// The partition for a record without a key: one that has a leader, if any has.
    pub(super) fn choose_partition(
        &mut self,
        shared: &Shared,
        topic: &str,
        key: Option<&[u8]>,
        bytes: usize,
    ) -> usize {
        let count = self.partition_count(topic);
        if let Some(key) = key {
            return partitioner::of_key(key, count);
        }
        let info = shared.client.known_topic(topic);
        let is_led = |index: usize| {
            info.as_ref()
                .and_then(|it| it.partitions.get(index))
                .is_some_and(|it| it.leader.is_some())
        };
        let known = self.topics.get_mut(topic).expect("the topic was learned");
        let random = || shared.client.reactor().random_u64();
        if self.takes_turns {
            return known.sticky.next_in_turn(count, is_led, bytes, random);
        }
        let (batch_bytes, queues) = (shared.config.batch_bytes, &mut self.queues);
        let kept = known.sticky.current().filter(|&index| index < count && is_led(index));
        let kept = kept.filter(|_| !known.sticky.is_over(batch_bytes, false));
        let kept =
            kept.map(|at| (at, opens_batch(shared, &mut queues[known.first_queue[at]], bytes)));
        let kept = kept.filter(|&(_, opens_batch)| !known.sticky.is_over(batch_bytes, opens_batch));
        let (partition, opens_batch) = kept.unwrap_or_else(|| {
            let has_leaders = (0..count).any(is_led);
            let led = (0..count).filter(|&index| is_led(index) || !has_leaders);
            let waiting = |index: usize| (index, queues[known.first_queue[index]].waiting_count());
            let drawn = known.sticky.draw(&Vec::from_iter(led.map(waiting)), random());
            (drawn, opens_batch(shared, &mut queues[known.first_queue[drawn]], bytes))
        });
        let record_bytes = ((bytes + RECORD_OVERHEAD_BYTES) as f32 * known.weight()) as usize;
        known.sticky.add(record_bytes + if opens_batch { BatchHeader::LEN } else { 0 });
        partition
    }

    /// Takes the first batch of a queue that is ready, and returns it with its bytes on the wire.
    pub(super) fn take(&mut self, index: QueueIndex, idempotent: bool) -> (Batch, usize) {
        let queue = &mut self.queues[index];
        let mut batch = queue.take(idempotent);
        let sent_bytes = batch.seal().len();
        if self.is_like_java
            && batch.last_error.is_none()
            && let Some(known) = self.topics.get_mut(&queue.topic)
            && let Some(estimate) = &mut known.compression
        {
            let [compressed, plain] =
                [sent_bytes, batch.len_bytes()].map(|bytes| (bytes - BatchHeader::LEN) as f32);
            estimate.observe(compressed / plain);
        }
        self.sent.batches += 1;
        self.sent.records += u64::from(batch.record_count().unsigned_abs());
        (batch, sent_bytes)
    }

    /// Puts a record into the last batch of a partition, or a new one. Also whether the sender has to look: there is a new
    /// batch, or one is full.
    pub(super) fn append(
        &mut self,
        shared: &Shared,
        topic: &str,
        partition: usize,
        record: &ProducerRecord<'_>,
        timestamp: TimestampMs,
    ) -> (Delivery, bool) {
        let ProducerConfig { batch_bytes, codec, .. } = shared.config;
        let index = self.topics[topic].first_queue[partition];
        let queue = &mut self.queues[index];
        let batch_bytes = queue.batch_bytes(batch_bytes);
        if let Some(last) = queue.last() {
            let before = last.held_bytes();
            if let Some(delivery) = last.append(record, timestamp, batch_bytes) {
                self.buffered_bytes += last.held_bytes() - before;
                return (delivery, last.is_full(batch_bytes));
            }
        }
        let fill = |batch: &mut Batch| {
            batch.append(record, timestamp, batch_bytes).expect("an open batch takes a record")
        };
        (self.push_batch(shared, (topic, partition), codec, fill), true)
    }

    /// Queues a new batch, into which `fill` puts the first record.
    pub(super) fn push_batch(
        &mut self,
        shared: &Shared,
        (topic, partition): (&str, usize),
        codec: Codec,
        fill: impl FnOnce(&mut Batch) -> Delivery,
    ) -> Delivery {
        let (form, now) = ((codec, self.transaction.is_some()), shared.client.reactor().now());
        let known = &self.topics[topic];
        let index = known.first_queue[partition];
        let queue = &mut self.queues[index];
        let batch = queue.push(|number| Batch::new(number, partition as i32, form, now));
        batch.weight = known.weight();
        let ProducerConfig { batch_bytes, buffer_bytes_max, .. } = shared.config;
        let allocated = batch_bytes.min(buffer_bytes_max / BUFFER_BATCHES_MIN);
        batch.allocated_bytes = self.is_like_java.then_some(allocated);
        let delivery = fill(batch);
        self.buffered_bytes += batch.held_bytes();
        self.batch_count += 1;
        self.active.insert(index);
        delivery
    }

    /// Takes in what became of a batch that was sent.
    pub(super) fn answered(
        &mut self,
        shared: &Shared,
        index: QueueIndex,
        batch: Batch,
        answer: Result<i64, Error>,
    ) {
        let reactor = shared.client.reactor();
        shared.client.delivered(&answer);
        if answer.is_err() {
            self.stale.insert(self.queues[index].topic.clone());
        }
        let config = shared.client.config();
        let pause = |n| pause(n, config.backoff_min, config.backoff_max, reactor.random_u64());
        let queue = &mut self.queues[index];
        match queue.answered(batch, answer, reactor.now(), pause) {
            BatchOutcome::Acknowledged(batch, offset) => self.end(batch, Ok(offset)),
            BatchOutcome::GivenUp(batch, error) => self.end(batch, Err(error)),
            BatchOutcome::Again => {}
            BatchOutcome::Split { before, after } => {
                let known = self.topics.get_mut(&self.queues[index].topic);
                if let Some(estimate) = known.and_then(|known| known.compression.as_mut()) {
                    *estimate = CompressionRatio::default();
                }
                self.batch_count += 1;
                self.buffered_bytes = self.buffered_bytes - before + after;
            }
        }
        for batch in self.queues[index].take_abandoned() {
            let error = batch.not_delivered(reactor.now());
            self.end(batch, Err(error));
        }
        if !self.queues[index].is_empty() {
            self.active.insert(index);
        }
    }

    /// The end of a batch.
    pub(super) fn end(&mut self, batch: Batch, end: Result<i64, Error>) {
        assert!(self.batch_count > 0, "a batch ends once");
        assert!(self.buffered_bytes >= batch.held_bytes(), "what ends was counted");
        self.batch_count -= 1;
        self.buffered_bytes -= batch.held_bytes();
        if let Err(error) = &end {
            self.first_error.get_or_insert_with(|| error.clone());
            let transaction = self.transaction.as_mut();
            let is_over = transaction.is_some_and(|own| batch_failed(own, error));
            if is_over && self.fatal.is_none() {
                self.fail(error.clone());
            }
        }
        batch.end(end);
    }

    /// Gives up what was tried for longer than the delivery timeout.
    pub(super) fn expire(&mut self, config: &ProducerConfig, index: QueueIndex, now: Instant) {
        let since_start = std::time::Duration::from_nanos(now.as_nanos());
        let Some(limit) = since_start.checked_sub(config.delivery_timeout) else { return };
        let limit = Instant::default() + limit;
        for batch in self.queues[index].expire(limit) {
            let (within, last) = (config.delivery_timeout, batch.last_error.clone());
            self.end(batch, Err(Error::NotDelivered { within, last }));
        }
    }

    /// Remembers why what waits for the leaders of `topics` cannot go, for whoever is told that it was given up.
    pub(super) fn explain(&mut self, topics: &BTreeSet<Rc<str>>, error: &Rc<Error>) {
        for &index in &self.active {
            let queue = &mut self.queues[index];
            if topics.contains(&queue.topic)
                && let Some(first) = queue.first_mut()
            {
                first.last_error = Some(error.clone());
            }
        }
    }

    /// Gives up what waits for partitions of `topics` that no longer exist. `refreshed` is the
    /// result of asking for them just now.
    pub(super) fn give_up_missing(
        &mut self,
        client: &Client,
        topics: &BTreeSet<Rc<str>>,
        refreshed: &Result<(), Error>,
    ) {
        let unknown = match refreshed {
            Ok(()) => None,
            Err(Error::Refused(refusal))
                if refusal.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION =>
            {
                Some(refusal)
            }
            Err(_) => return,
        };
        let now = client.reactor().now();
        for index in self.active.clone() {
            let queue = &mut self.queues[index];
            if !topics.contains(&queue.topic) {
                continue;
            }
            let count = client.known_topic(&queue.topic).map(|topic| topic.partitions.len());
            let error = match (count, unknown) {
                (Some(count), _) if count <= queue.index as usize => {
                    no_such_partition(&queue.topic, queue.index, count)
                }
                (None, Some(refusal)) => Error::Refused(ErrorResponse {
                    subject: queue.topic.to_string(),
                    ..refusal.clone()
                }),
                _ => {
                    queue.missing_since = None;
                    continue;
                }
            };
            // A broker that lags does not know a new topic yet.
            if now - *queue.missing_since.get_or_insert(now) < client.missing_topic_timeout() {
                continue;
            }
            queue.missing_since = None;
            for mut batch in queue.expire(now) {
                batch.last_error = Some(Rc::new(error.clone()));
                let error =
                    if batch.is_in_doubt { batch.not_delivered(now) } else { error.clone() };
                self.end(batch, Err(error));
            }
        }
    }

    /// Nothing can be sent any more, for `error`.
    pub(super) fn fail(&mut self, error: Error) {
        self.fatal.get_or_insert_with(|| error.clone());
        self.give_up(&error);
    }

    /// Gives up all that waits to be sent.
    pub(super) fn give_up(&mut self, error: &Error) {
        for index in std::mem::take(&mut self.active) {
            for batch in self.queues[index].expire(Instant::from_nanos(u64::MAX)) {
                self.end(batch, Err(error.clone()));
            }
        }
    }

    /// Every partition produces as `identity` from now on, from sequence 0; nothing is on its way.
    pub(super) fn become_identity(&mut self, identity: Identity) {
        assert_eq!(self.batch_count, 0, "nothing is on its way under the identity before");
        self.queues.iter_mut().for_each(|queue| queue.forget_identity(self.is_like_java));
        self.identity = Some(identity);
    }

    /// Whether a broker may wait for a sequence that will never come.
    pub(super) fn has_gap(&self) -> bool {
        self.queues.iter().any(PartitionQueue::has_gap)
    }

    pub(super) fn fatal(&self) -> Option<Error> {
        self.fatal.clone()
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }
}

/// Returns whether a value of `bytes` would begin a new batch in `queue`. A last batch without room
/// for it is closed, so that it does not linger if the record goes to another partition.
fn opens_batch(shared: &Shared, queue: &mut PartitionQueue, bytes: usize) -> bool {
    let batch_bytes = queue.batch_bytes(shared.config.batch_bytes);
    let Some(last) = queue.last() else { return true };
    let has_room = last.has_room_for(bytes + RECORD_OVERHEAD_BYTES_MAX, batch_bytes);
    if !has_room && !last.is_full(batch_bytes) {
        last.close();
        shared.wake.notify_all();
    }
    !has_room
}
