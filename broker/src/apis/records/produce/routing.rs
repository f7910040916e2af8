//! Reads a produce into lists, and finds the shard that leads each of its partitions.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::{BatchView, Codec, PartitionIndex};
use ringlane_config::DEAD_LETTERS_TOPIC;
use ringlane_controller::{ClusterImage, Topic};
use ringlane_reactor::ShardId;
use ringlane_wire::messages::produce::PartitionProduceData;
use ringlane_wire::streaming::{ProduceHead, ProduceVisitor, read_produce};
use ringlane_wire::{ErrorCode, Reader, Records, Uuid};

use super::append::{ACKS_ALL, AppendOptions};
use super::codecs::codec_of;
use crate::apis::{ProtocolError, Request, topics};
use crate::partition::PartitionKey;
use crate::registry;

/// The first version whose clients leave it to the broker to add partitions to their transactions.
const JOINS_TRANSACTIONS_FROM: i16 = 12;

/// The first version that allows zstd (KIP-110).
const ZSTD_FROM: i16 = 7;

/// The topics and partitions of a request, in its order. A partition's index here is its slot.
#[derive(Default)]
pub(super) struct Requested {
    /// The names of all topics. The frame that had them is given to the logs.
    names: String,
    topics: Vec<(Range<usize>, Uuid, Range<usize>)>,
    pub(super) partitions: Vec<RequestedPartition>,
}

/// One partition of a request.
pub(super) struct RequestedPartition {
    pub(super) index: i32,
    /// Where its records are in the frame.
    pub(super) records: Range<usize>,
    pub(super) route: Result<(ShardId, PartitionKey), ErrorCode>,
}

impl<'a> ProduceVisitor<'a> for Reading<'_> {
    fn topic(&mut self, name: &'a str, topic_id: Uuid, partition_count: usize) {
        let Requested { names, topics, partitions } = self.requested;
        let (start, first) = (names.len(), partitions.len());
        names.push_str(name);
        topics.push((start..names.len(), topic_id, first..first + partition_count));
    }

    fn partition(&mut self, PartitionProduceData { index, records }: PartitionProduceData<'a>) {
        let records = match records {
            Some(Records::Borrowed(bytes)) => {
                let start = self.request.position_of(bytes);
                start..start + bytes.len()
            }
            // Decoding yields only borrowed records.
            Some(Records::Parts(_) | Records::Elsewhere(_)) | None => 0..0,
        };
        let route = Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        self.requested.partitions.push(RequestedPartition { index, records, route });
    }
}

struct Reading<'a> {
    request: &'a Request,
    requested: &'a mut Requested,
}

impl Requested {
    /// Replaces the lists with those of `request`, whose partitions get a route or an error.
    pub(super) fn read(&mut self, request: &Request) -> Result<AppendOptions, ProtocolError> {
        self.names.clear();
        self.topics.clear();
        self.partitions.clear();
        let (mut body, version) = (Reader::new(request.body()), request.version);
        let head = read_produce(&mut body, version, &mut Reading { request, requested: self })?;
        self.route(request, &head);
        let reactor = &request.shard.reactor;
        let routed =
            self.partitions.iter().filter_map(|it| Some((it.route.ok()?, it.records.len())));
        request.peer.affinity.note(reactor, routed.clone().map(|(route, len)| (route.0, len)));
        let codec = |it: &RequestedPartition| codec_of(&request.frame[it.records.clone()]);
        if self.partitions.first().is_some_and(|it| codec(it) != Codec::None) {
            request.peer.affinity.note_compression();
        }
        if head.acks == 0 {
            request.peer.unacknowledged.borrow_mut().extend(routed.map(|(route, _)| route));
        }
        Ok(AppendOptions {
            decoded_at: reactor.coarse_now(),
            acks: head.acks,
            transactional_id: head.transactional_id.map(Arc::from),
            joins_transactions: version >= JOINS_TRANSACTIONS_FROM,
            timeout: Duration::from_millis(head.timeout_ms.max(0) as u64),
            allows_zstd: version >= ZSTD_FROM,
        })
    }

    /// Returns the name, the id and the slots of each topic.
    pub(super) fn topics(&self) -> impl ExactSizeIterator<Item = (&str, Uuid, Range<usize>)> {
        self.topics.iter().map(|(name, id, slots)| (&self.names[name.clone()], *id, slots.clone()))
    }

    /// Returns whether no list has room for more than `length` topics or partitions.
    pub(super) fn fits(&self, length: usize) -> bool {
        self.topics.capacity().max(self.partitions.capacity()) <= length
            && self.names.capacity() <= 64 * length
    }

    fn route(&mut self, request: &Request, head: &ProduceHead<'_>) {
        let (shard, image) = (&request.shard, request.shard.image.borrow());
        let authorized = self.authorize_transaction(request, head);
        for (name, topic_id, slots) in &self.topics {
            let name = &self.names[name.clone()];
            let topic =
                authorized.and_then(|()| find_topic(request, head, name, *topic_id, &image));
            for partition in &mut self.partitions[slots.clone()] {
                let index = PartitionIndex(partition.index);
                partition.route = topic.and_then(|topic| {
                    Ok((topics::owner(shard, topic, index.0)?, (topic.id, index)))
                });
                if partition.route.is_err_and(|error_code| error_code.is_retriable()) {
                    request.peer.has_refused_batch.set(true);
                }
            }
        }
    }

    /// A transactional batch needs Write on the transactional id. This is the only check before the
    /// broker adds the batch's partition to the transaction in its own name (KIP-890).
    fn authorize_transaction(
        &self,
        request: &Request,
        head: &ProduceHead<'_>,
    ) -> Result<(), ErrorCode> {
        let is_transactional = |partition: &RequestedPartition| {
            let batch = BatchView::parse(&request.frame[partition.records.clone()]);
            batch.is_ok_and(|batch| batch.is_transactional())
        };
        // Without an authorizer, the id is only noted for `connection list`.
        let is_needed = request.shard.authorizer.is_enabled() || head.transactional_id.is_some();
        if !is_needed || !self.partitions.iter().any(is_transactional) {
            return Ok(());
        }
        let id = head.transactional_id.ok_or(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)?;
        request.require_transactional_id(id)
    }
}

/// Returns the topic if the request may write to it, or the error for all its partitions.
fn find_topic<'a>(
    request: &Request,
    head: &ProduceHead<'_>,
    name: &str,
    topic_id: Uuid,
    image: &'a ClusterImage,
) -> Result<&'a Topic, ErrorCode> {
    let topic = topics::named(image, request.version, name, topic_id);
    // Brokers need no ACL of their own for a topic that nobody has asked for.
    let is_dead_letter = topic.map_or(name, |topic| &topic.name) == DEAD_LETTERS_TOPIC
        && request.is_allowed(Operation::ClusterAction, Resource::CLUSTER);
    if !is_dead_letter {
        topics::authorize(request, Operation::Write, name, topic)?;
    }
    if !(ACKS_ALL..=1).contains(&head.acks) {
        return Err(ErrorCode::INVALID_REQUIRED_ACKS);
    }
    let topic = topic?;
    if topics::is_internal(&topic.name) || registry::topic::is_closed(&request.shard, image, topic)
    {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    Ok(topic)
}
