//! A shard's state for share groups. Their tasks are in `crate::share`.

mod queue;
mod settings;
mod writes;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_share::sessions::Sessions;
use ringlane_share::state::ShareStates;
use ringlane_wire::ErrorCode;

use super::InterBrokerClient;
use crate::coordinator::Coordinators;
use crate::partition::PartitionKey;

pub(crate) use queue::ShareQueue;
pub(crate) use settings::ShareSettings;

type ByGroup = BTreeMap<Arc<str>, Rc<ShareQueue>>;

#[derive(Default)]
pub(crate) struct ShareState {
    /// One for each partition of `__share_group_state` that the shard leads.
    pub(crate) coordinators: Coordinators<ShareStates>,
    pub(crate) sessions: RefCell<Sessions>,
    /// Responses come in request order, so requests that wait for replication have connections of
    /// their own.
    pub(crate) state_client: InterBrokerClient,
    pub(crate) dead_letter_client: InterBrokerClient,
    /// Each queue holds a reference until its state is loaded.
    pub(crate) loading: Rc<()>,
    queues: RefCell<BTreeMap<PartitionKey, ByGroup>>,
    settings: settings::Cache,
}

impl ShareState {
    pub(crate) fn find(&self, group: &str, key: PartitionKey) -> Option<Rc<ShareQueue>> {
        self.queues.borrow().get(&key)?.get(group).cloned()
    }

    pub(crate) fn of_group(&self, group: &str) -> Vec<Rc<ShareQueue>> {
        self.queues.borrow().values().filter_map(|groups| groups.get(group)).cloned().collect()
    }

    pub(crate) fn all(&self) -> Vec<Rc<ShareQueue>> {
        self.queues.borrow().values().flat_map(BTreeMap::values).cloned().collect()
    }

    /// Adds a queue, and closes the one that it replaces.
    pub(crate) fn insert(&self, queue: Rc<ShareQueue>) {
        let key = queue.key.clone();
        let old =
            self.queues.borrow_mut().entry(key.partition).or_default().insert(key.group, queue);
        if let Some(old) = old {
            old.close(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
    }

    /// Removes a queue, unless another has replaced it.
    pub(crate) fn remove(&self, queue: &Rc<ShareQueue>) {
        let mut queues = self.queues.borrow_mut();
        let Some(groups) = queues.get_mut(&queue.key.partition) else { return };
        if groups.get(&queue.key.group).is_some_and(|found| Rc::ptr_eq(found, queue)) {
            groups.remove(&queue.key.group);
        }
        if groups.is_empty() {
            queues.remove(&queue.key.partition);
        }
    }

    /// Ends the queues and the coordinator of a partition that this shard no longer leads.
    pub(crate) fn resign(&self, key: PartitionKey) {
        self.coordinators.resign(key);
        let groups = self.queues.borrow_mut().remove(&key).unwrap_or_default();
        groups.values().for_each(|queue| queue.close(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    }
}
