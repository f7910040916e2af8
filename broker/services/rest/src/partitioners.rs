//! Remembers how the producers of each topic hash their keys, so that a key which arrives over HTTP
//! goes to the partition of its other records.
//!
//! Only the hash is kept. Where a single key was seen differs from one sample to the next, and the
//! shards of all brokers have to choose the same partition for it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::TopicInfo;
use ringlane_client::keys::{KeySample, Partitioner};
use ringlane_reactor::{Instant, Semaphore};
use ringlane_wire::Uuid;

use crate::caller::Caller;

const ENTRIES_MAX: usize = 4096;
const IDLE_MAX: Duration = Duration::from_secs(3600);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// A topic without keys may be about to get its first ones.
const EMPTY_SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// The principal and the topic. A sample has only what its principal may read.
type Key = (String, Rc<str>);

#[derive(Default)]
pub(crate) struct Partitioners(RefCell<BTreeMap<Key, Rc<Entry>>>);

struct Entry {
    topic_id: Uuid,
    /// `None` before the first sample.
    partitioner: Cell<Option<Partitioner>>,
    sample_at: Cell<Instant>,
    sampling: Semaphore,
}

impl Partitioners {
    /// Returns the partitioner of `topic`. Only its first sample makes other requests wait.
    pub(crate) async fn of(&self, caller: &Caller, topic: &TopicInfo, now: Instant) -> Partitioner {
        let entry = self.entry(caller, topic);
        match entry.partitioner.get() {
            Some(known) if now < entry.sample_at.get() || entry.sampling.demand() > 0 => known,
            _ => Box::pin(entry.refresh(caller, topic, now)).await,
        }
    }

    fn entry(&self, caller: &Caller, topic: &TopicInfo) -> Rc<Entry> {
        let mut all = self.0.borrow_mut();
        let key = (caller.identity.principal.clone(), topic.name.clone());
        if let Some(entry) = all.get(&key).filter(|entry| entry.topic_id == topic.id) {
            return entry.clone();
        }
        if all.len() >= ENTRIES_MAX {
            let oldest = all.iter().min_by_key(|(_, entry)| entry.sample_at.get());
            oldest.map(|(key, _)| key.clone()).map(|key| all.remove(&key));
        }
        let entry = Rc::new(Entry {
            topic_id: topic.id,
            partitioner: Cell::new(None),
            sample_at: Cell::default(),
            sampling: Semaphore::new(1),
        });
        all.insert(key, entry.clone());
        entry
    }

    pub(crate) fn drop_idle(&self, now: Instant) {
        self.0.borrow_mut().retain(|_, entry| now < entry.sample_at.get() + IDLE_MAX);
    }
}

impl Entry {
    async fn refresh(&self, caller: &Caller, topic: &TopicInfo, now: Instant) -> Partitioner {
        let _turn = self.sampling.acquire().await;
        let known = self.partitioner.get();
        if let Some(known) = known.filter(|_| now < self.sample_at.get()) {
            return known;
        }
        // The client is not given back: after a timeout, it still has a request in flight.
        let client = caller.lease();
        let sample = KeySample::take(&client, topic).await;
        // A sample shows no hash during an outage, or just after partitions were added.
        let shown = sample.partitioner().filter(|_| !sample.is_empty());
        let partitioner = shown.or(known).unwrap_or(Partitioner::Murmur2);
        let interval = if sample.is_empty() { EMPTY_SAMPLE_INTERVAL } else { SAMPLE_INTERVAL };
        self.partitioner.set(Some(partitioner));
        self.sample_at.set(client.reactor().now() + interval);
        partitioner
    }
}
