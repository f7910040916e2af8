//! Delivers the markers of one transaction to its partitions' leaders. Each leader is served by a
//! task of its own, so one that hangs delays no other. A partition whose leader changes is rerouted
//! at once, without waiting for the old leader's response.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_coordinator::transaction::{
    self, Markers, MarkersId, Partitions, TransactionResult, Transactions,
};
use ringlane_reactor::{Backoff, Queue, race};
use ringlane_sorted::SortedMap;
use ringlane_storage::TransactionVersion;

use super::{Channels, Marker, is_final, submit};
use crate::coordinator::Coordinator;

/// The backoff between attempts at the same leader, which doubles.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// Where a partition's marker goes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Route {
    Leader(BrokerId),
    NoLeader,
    Deleted,
}

impl Route {
    fn of(image: &ClusterImage, topic: &str, index: PartitionIndex) -> Self {
        let Some(partition) = image.partition(topic, index) else { return Self::Deleted };
        partition.leader.map_or(Self::NoLeader, Self::Leader)
    }
}

struct Delivery {
    channels: Rc<Channels>,
    coordinator: Rc<Coordinator<Transactions>>,
    id: MarkersId,
    marker: Marker,
}

/// Starts tasks that run until each partition has its marker or is deleted, or until the
/// coordinator resigns.
pub(crate) fn deliver(
    channels: &Rc<Channels>,
    coordinator: Rc<Coordinator<Transactions>>,
    markers: &Markers,
) {
    let marker = Marker {
        producer: markers.producer,
        committed: markers.result == TransactionResult::Commit,
        coordinator_epoch: markers.coordinator_epoch.0,
        version: match markers.version {
            transaction::TransactionVersion::V2 => TransactionVersion::V2,
            _ => TransactionVersion::V1,
        },
    };
    let delivery = Delivery { channels: channels.clone(), coordinator, id: markers.id, marker };
    Rc::new(delivery).dispatch(&markers.partitions, None);
}

impl Delivery {
    /// Starts a task for each route but `kept`, and returns the partitions of that one.
    fn dispatch(self: &Rc<Self>, partitions: &Partitions, kept: Option<Route>) -> Partitions {
        let shard = &self.channels.shard;
        let image = shard.image.current();
        let mut routes = SortedMap::<Route, Partitions>::new();
        for (topic, index) in partitions.iter() {
            routes.entry(Route::of(&image, topic, index)).or_default().insert(topic, index);
        }
        let kept = kept.and_then(|route| routes.remove(&route)).unwrap_or_default();
        for (route, partitions) in routes {
            let (this, pending) = (self.clone(), Rc::new(RefCell::new(partitions)));
            let task = async move {
                race(this.follow_elections(route, &pending), this.write(route, &pending)).await;
            };
            shard.reactor.spawn(Queue::Replication, task).detach();
        }
        kept
    }

    /// Hands partitions that leave `route` to new tasks. Returns when none is left, or when the
    /// coordinator has resigned.
    async fn follow_elections(self: &Rc<Self>, route: Route, pending: &RefCell<Partitions>) {
        while self.coordinator.is_loaded() {
            let changed = self.channels.shard.image.changed();
            let kept = self.dispatch(&pending.take(), Some(route));
            if kept.is_empty() {
                return;
            }
            pending.replace(kept);
            changed.await;
        }
    }

    async fn write(&self, route: Route, pending: &Rc<RefCell<Partitions>>) {
        let shard = &self.channels.shard;
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        loop {
            let finished = match route {
                Route::Deleted => pending.borrow().clone(),
                Route::NoLeader => Partitions::default(),
                Route::Leader(broker) if broker == shard.broker() => self.append(pending).await,
                Route::Leader(broker) => self.channels.send(broker, self.marker, pending).await,
            };
            if !self.report(&finished, pending) {
                return;
            }
            shard.reactor.sleep(backoff.next_delay()).await;
        }
    }

    /// Appends to partitions of this broker. Returns those that no longer need the marker.
    async fn append(&self, pending: &RefCell<Partitions>) -> Partitions {
        let partitions = pending.borrow().clone();
        let mut replies = Vec::with_capacity(partitions.len());
        for (topic, index) in partitions.iter() {
            replies.push(submit(&self.channels.shard, topic, index, self.marker).await);
        }
        let mut finished = Partitions::default();
        for ((topic, index), reply) in partitions.iter().zip(replies) {
            if is_final(reply.await) {
                finished.insert(topic, index);
            }
        }
        finished
    }

    /// Reports finished partitions to the coordinator. Returns whether to retry the others.
    fn report(&self, finished: &Partitions, pending: &RefCell<Partitions>) -> bool {
        let mut pending = pending.borrow_mut();
        // A rerouted partition is reported by its new task, so that the transaction cannot
        // complete while that task's marker is in flight.
        let own = finished.iter().filter(|(topic, index)| pending.contains(topic, *index));
        let own: Partitions = own.collect();
        own.iter().for_each(|(topic, index)| pending.remove(topic, index));
        let reported = self.coordinator.with(|state, now| ((), state.marked(self.id, &own, now)));
        reported.is_ok() && !pending.is_empty()
    }
}
