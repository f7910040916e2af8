//! A shard's state for share groups. Their tasks are in `crate::share`.

mod claims;
mod holds;
mod moves;
mod queue;
mod settings;
mod unloaded;
mod writes;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

pub(crate) use claims::Claim;
pub(crate) use moves::{MovedQueue, pack_queues};
pub(crate) use queue::ShareQueue;
use ringlane_batch::LeaderEpoch;
use ringlane_config::BrokerConfig;
use ringlane_share::sessions::Sessions;
use ringlane_share::state::ShareStates;
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
pub(crate) use settings::{ShareSettings, dead_letter_groups};
pub(crate) use unloaded::Unloaded;

use super::InterBrokerClient;
use crate::coordinator::Coordinators;
use crate::partition::PartitionKey;

type ByGroup = SortedMap<Arc<str>, Rc<ShareQueue>>;

#[derive(Default)]
pub(crate) struct ShareState {
    /// One for each partition of `__share_group_state` that the shard leads.
    pub(crate) coordinators: Coordinators<ShareStates>,
    pub(crate) sessions: RefCell<Sessions>,
    /// Responses come in request order, so requests that wait for replication have connections of
    /// their own.
    pub(crate) state_client: InterBrokerClient,
    /// Also for calls that wait for a queue to load.
    pub(crate) dead_letter_client: InterBrokerClient,
    /// Each queue holds a reference until its state is loaded.
    pub(crate) loading: Rc<()>,
    /// The most queues that were loading at a time, since the last sample.
    pub(crate) loading_peak: Cell<usize>,
    pub(crate) leases: claims::Leases,
    pub(crate) exits: claims::Exits,
    pub(crate) holds: RefCell<SortedMap<PartitionKey, holds::Hold>>,
    /// Queues from another core, with the epoch of their arrival. The next request to any queue
    /// starts their tasks.
    pub(crate) arrived: RefCell<SortedMap<PartitionKey, (LeaderEpoch, Vec<MovedQueue>)>>,
    /// Those of `arrived` that move on before any request has come.
    passing: RefCell<SortedMap<PartitionKey, Vec<MovedQueue>>>,
    departing: RefCell<SortedMap<PartitionKey, Vec<Rc<ShareQueue>>>>,
    queues: RefCell<SortedMap<PartitionKey, ByGroup>>,
    pub(crate) unloaded: unloaded::UnloadedQueues,
    settings: settings::Cache,
}

impl ShareState {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let sessions = Sessions::with_partitions_max(config.share_session_partitions_max as usize);
        Self { sessions: RefCell::new(sessions), ..Self::default() }
    }

    /// Returns about how much memory the sessions and the loaded queues take.
    pub(crate) fn memory_bytes(&self) -> usize {
        let queues = self.queues.borrow();
        let all = queues.values().flat_map(SortedMap::values);
        let of_queues = all.filter_map(|queue| queue.inspect(|machine| machine.memory_bytes()));
        self.sessions.borrow().memory_bytes() + of_queues.sum::<usize>()
    }

    pub(crate) fn loading_count(&self) -> usize {
        Rc::strong_count(&self.loading) - 1
    }

    pub(crate) fn find(&self, group: &str, key: PartitionKey) -> Option<Rc<ShareQueue>> {
        self.queues.borrow().get(&key)?.get(group).cloned()
    }

    pub(crate) fn of_group(&self, group: &str) -> Vec<Rc<ShareQueue>> {
        self.queues.borrow().values().filter_map(|groups| groups.get(group)).cloned().collect()
    }

    pub(crate) fn of_partition(&self, key: PartitionKey) -> Vec<Rc<ShareQueue>> {
        self.queues.borrow().get(&key).into_iter().flat_map(SortedMap::values).cloned().collect()
    }

    /// Adds a queue, and closes the one that it replaces.
    pub(crate) fn insert(&self, queue: Rc<ShareQueue>) {
        let key = queue.key.clone();
        self.unloaded.remove(&key);
        let old =
            self.queues.borrow_mut().entry(key.partition).or_default().insert(key.group, queue);
        if let Some(old) = old {
            old.close(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
    }

    /// Removes a queue, unless another has replaced it.
    pub(crate) fn remove(&self, queue: &Rc<ShareQueue>) {
        self.departing.borrow_mut().retain(|_, all| {
            all.retain(|other| !Rc::ptr_eq(other, queue));
            !all.is_empty()
        });
        let mut queues = self.queues.borrow_mut();
        let Some(groups) = queues.get_mut(&queue.key.partition) else { return };
        if groups.get(&queue.key.group).is_some_and(|found| Rc::ptr_eq(found, queue)) {
            groups.remove(&queue.key.group);
        }
        if groups.is_empty() {
            queues.remove(&queue.key.partition);
        }
    }

    /// Prepares the queues for a new state of their partition. If its leader `changes_cores`, they
    /// wait for [`pack_queues`]. Otherwise their tasks look at the leader epoch.
    pub(crate) fn expect_role(&self, key: PartitionKey, changes_cores: bool) {
        let (queues, mut departing) = (self.of_partition(key), self.departing.borrow_mut());
        if !changes_cores {
            queues.iter().for_each(|queue| queue.work.notify_all());
            self.passing.borrow_mut().remove(&key);
            let stale = departing.remove(&key).unwrap_or_default();
            stale.iter().for_each(|queue| queue.close(ErrorCode::NOT_LEADER_OR_FOLLOWER));
            return;
        }
        self.unloaded.remove_partition(key);
        let unopened = self.arrived.borrow_mut().remove(&key);
        self.passing.borrow_mut().extend(unopened.map(|(_, all)| (key, all)));
        if self.queues.borrow_mut().remove(&key).is_some() {
            departing.insert(key, queues);
        }
    }

    /// Ends the queues and the coordinator of a partition that this shard no longer leads.
    pub(crate) fn resign(&self, key: PartitionKey) {
        self.coordinators.resign(key);
        self.unloaded.remove_partition(key);
        self.holds.borrow_mut().remove(&key);
        self.arrived.borrow_mut().remove(&key);
        let groups = self.queues.borrow_mut().remove(&key).unwrap_or_default();
        groups.values().for_each(|queue| queue.close(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }
}
