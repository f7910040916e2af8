//! Sends markers to other brokers. All markers that are queued for a broker share one
//! WriteTxnMarkers request, and requests are pipelined.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use ringlane_batch::PartitionIndex;
use ringlane_controller::BrokerId;
use ringlane_coordinator::transaction::Partitions;
use ringlane_reactor::{OneshotSender, Queue, oneshot};
use ringlane_sorted::SortedMap;
use ringlane_storage::TransactionVersion;
use ringlane_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};

use super::{Marker, is_final};
use crate::peers;
use crate::shard::{InterBrokerClient, Shard};

/// The first version of WriteTxnMarkers that carries the transaction version.
const VERSION: i16 = 2;
/// Requests in flight from a shard to a broker.
const IN_FLIGHT_MAX: usize = 16;
/// A request takes no further marker once it has this many partitions.
const REQUEST_PARTITIONS: usize = 2_000;

/// The marker queues of a shard, one for each destination.
pub(crate) struct Channels {
    pub(super) shard: Rc<Shard>,
    /// Responses come in request order. On the shard's common connections, a marker that waits for
    /// a slow follower would delay the verification of unrelated produce requests.
    connections: InterBrokerClient,
    by_broker: RefCell<SortedMap<BrokerId, Channel>>,
}

#[derive(Default)]
struct Channel {
    queue: VecDeque<Queued>,
    /// Tasks that drain the queue, each with at most one request in flight.
    senders: usize,
}

struct Queued {
    marker: Marker,
    /// Read when the request is built. A marker that another leader has written meanwhile must not
    /// be sent again: it could end the producer's next transaction.
    partitions: Weak<RefCell<Partitions>>,
    written: OneshotSender<Partitions>,
}

impl Channels {
    /// Returns empty queues. Connections are opened on first use.
    pub(crate) fn new(shard: Rc<Shard>) -> Rc<Self> {
        Rc::new(Self {
            shard,
            connections: InterBrokerClient::default(),
            by_broker: RefCell::default(),
        })
    }

    /// Sends a marker once. Returns the partitions that no longer need it.
    pub(super) async fn send(
        self: &Rc<Self>,
        broker: BrokerId,
        marker: Marker,
        partitions: &Rc<RefCell<Partitions>>,
    ) -> Partitions {
        let (written, response) = oneshot();
        if self.enqueue(broker, Queued { marker, partitions: Rc::downgrade(partitions), written }) {
            self.shard.reactor.spawn(Queue::Replication, self.clone().drain(broker)).detach();
        }
        response.await.unwrap_or_default()
    }

    /// Returns whether the caller has to start another sender.
    fn enqueue(&self, broker: BrokerId, queued: Queued) -> bool {
        let mut all = self.by_broker.borrow_mut();
        let channel = all.entry(broker).or_default();
        channel.queue.push_back(queued);
        let needs_sender = channel.senders < IN_FLIGHT_MAX;
        channel.senders += usize::from(needs_sender);
        needs_sender
    }

    /// Takes the markers for one request. `None` ends the calling sender.
    fn next_batch(&self, broker: BrokerId) -> Option<Vec<(Queued, Partitions)>> {
        let mut all = self.by_broker.borrow_mut();
        let channel = all.get_mut(&broker)?;
        let (mut batch, mut count) = (Vec::new(), 0);
        while count < REQUEST_PARTITIONS
            && let Some(queued) = channel.queue.pop_front()
        {
            let Some(partitions) = queued.partitions.upgrade() else { continue };
            let partitions = partitions.borrow().clone();
            count += partitions.len();
            batch.push((queued, partitions));
        }
        channel.senders -= usize::from(batch.is_empty());
        (!batch.is_empty()).then_some(batch)
    }

    async fn drain(self: Rc<Self>, broker: BrokerId) {
        while let Some(batch) = self.next_batch(broker) {
            let markers =
                batch.iter().map(|(queued, partitions)| encode(queued.marker, partitions));
            let request = WriteTxnMarkersRequest { markers: markers.collect() };
            // After a failure no partition counts as written, and each delivery retries.
            let results = self.call(broker, &request).await.unwrap_or_default();
            for ((queued, _), written) in batch.into_iter().zip(results) {
                let _ = queued.written.send(written);
            }
        }
    }

    /// Returns the finished partitions of each marker, in the order of the request.
    async fn call(
        &self,
        broker: BrokerId,
        request: &WriteTxnMarkersRequest<'_>,
    ) -> Option<Vec<Partitions>> {
        let shard = &self.shard;
        let image = shard.image.current();
        let endpoint = peers::endpoint(&image, &shard.config, broker, None)?;
        let frame = self.connections.call(shard, broker, endpoint, VERSION, request).await.ok()?;
        let response = frame.decode::<WriteTxnMarkersRequest<'_>>().ok()?;
        Some(response.markers.iter().map(finished).collect())
    }
}

fn encode(marker: Marker, partitions: &Partitions) -> WritableTxnMarker<'_> {
    let topics = partitions.topics().map(|(name, indexes)| WritableTxnMarkerTopic {
        name,
        partition_indexes: indexes.map(|index| index.0).collect(),
    });
    WritableTxnMarker {
        producer_id: marker.producer.id.0,
        producer_epoch: marker.producer.epoch.0,
        transaction_result: marker.committed,
        topics: topics.collect(),
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version: match marker.version {
            TransactionVersion::V2 => 2,
            TransactionVersion::V1 => 1,
        },
    }
}

fn finished(result: &WritableTxnMarkerResult<'_>) -> Partitions {
    let topics = result.topics.iter();
    let results = topics.flat_map(|topic| topic.partitions.iter().map(|one| (topic.name, one)));
    let done = results.filter(|(_, result)| is_final(result.error_code));
    done.map(|(topic, result)| (topic, PartitionIndex(result.partition_index))).collect()
}
