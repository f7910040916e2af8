//! The partitions that a shard owns, and those that it cannot serve.

use std::cell::{OnceCell, RefCell};
use std::ops::RangeInclusive;
use std::rc::Rc;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_reactor::Device;
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_storage::LogManager;
use slab::Slab;

use super::log_dirs::Place;
use crate::partition::{Partition, PartitionHandle, PartitionKey};

/// The partitions of one shard.
#[derive(Default)]
pub(crate) struct Partitions {
    open: RefCell<Slab<Rc<Partition>>>,
    /// Their slots in `open`.
    by_key: RefCell<SortedMap<PartitionKey, u32>>,
    /// Those that the shard owns and cannot serve.
    offline: RefCell<SortedMap<PartitionKey, Offline>>,
    /// What the logs of the shard share in each directory that was online at the start, by its
    /// index in `log.dirs`.
    logs: OnceCell<SortedMap<usize, LogManager>>,
    /// Those that had records here before the start, and began empty.
    lost: RefCell<Vec<PartitionKey>>,
    /// Those whose role has changed, or that were removed, since replication last looked.
    changed: RefCell<SortedSet<PartitionKey>>,
}

/// A partition whose log cannot be opened.
#[derive(Clone)]
pub(crate) struct Offline {
    place: Place,
    reason: String,
    retry: Retry,
}

/// When a shard tries again to open or create a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Retry {
    /// Every second. The log is new, and the device was full.
    WithSpace,
    /// When its topic changes.
    WithTopic,
    /// Not before a restart or a repair. Only startup puts kept journal entries back, and tells the
    /// controller of a log that is gone.
    Never,
}

impl Partitions {
    /// Says in which directories partitions live; before the first image is applied.
    ///
    /// # Panics
    /// The second time.
    pub(crate) fn live_in(&self, logs: SortedMap<usize, LogManager>) {
        assert!(self.logs.set(logs).is_ok(), "the log directories are read once");
    }

    /// Returns what the logs of the shard share in each directory that was online at the start.
    ///
    /// # Panics
    /// Before [`Partitions::live_in`].
    pub(crate) fn directories(&self) -> impl Iterator<Item = (usize, &LogManager)> {
        let logs = self.logs.get().expect("log directories are read before an image is applied");
        logs.iter().map(|(index, logs)| (*index, logs))
    }

    /// Returns the bytes that have bypassed the shard's journals.
    pub(crate) fn written_once_bytes(&self) -> u64 {
        let all = self.logs.get().into_iter().flat_map(SortedMap::values);
        all.map(|logs| logs.write_once_stats().bytes).sum()
    }

    /// Returns the path and the device of each directory. None before startup has opened them.
    pub(crate) fn devices(&self) -> impl Iterator<Item = (&std::path::Path, &Device)> {
        let all = self.logs.get().into_iter().flat_map(SortedMap::values);
        all.map(|logs| (logs.directory(), logs.device()))
    }

    /// Returns the logs of one directory, if it was online at the start.
    pub(crate) fn directory(&self, index: usize) -> Option<&LogManager> {
        self.logs.get()?.get(&index)
    }

    /// Takes a directory offline that has failed.
    pub(crate) fn take_offline(&self, index: usize, reason: &str) {
        if let Some(logs) = self.directory(index) {
            logs.take_offline(reason);
        }
    }

    /// Returns whether a log in this place has but itself to blame.
    pub(crate) fn is_directory_online(&self, place: Place) -> bool {
        match place {
            Place::In(index) => self.directory(index).is_some_and(|logs| logs.is_online()),
            Place::Missing => true,
        }
    }

    /// Returns whether the shard owns the partition and cannot open its log.
    pub(crate) fn is_offline(&self, key: PartitionKey) -> bool {
        self.offline.borrow().contains_key(&key)
    }

    /// Returns the partitions that the shard owns and whose logs it cannot open.
    pub(crate) fn offline_keys(&self) -> Vec<PartitionKey> {
        self.offline.borrow().keys().copied().collect()
    }

    /// Returns the partitions that the shard cannot serve, or not write, though they have a place,
    /// by directory, and why.
    pub(crate) fn offline(&self) -> Vec<(usize, PartitionKey, String)> {
        let offline = self.offline.borrow();
        let placed = offline.iter().filter_map(|(key, offline)| match offline.place {
            Place::In(index) => Some((index, *key, offline.reason.clone())),
            Place::Missing => None,
        });
        let unwritable = self.directories().flat_map(|(index, logs)| {
            logs.unwritable_logs().into_iter().map(move |(key, reason)| (index, key, reason))
        });
        placed.chain(unwritable).collect()
    }

    /// Returns where a partition belongs that is offline.
    pub(crate) fn place_of_offline(&self, key: PartitionKey) -> Option<Place> {
        self.offline.borrow().get(&key).map(|offline| offline.place)
    }

    /// Notes that the log of a partition cannot be opened.
    pub(crate) fn stay_offline(&self, key: PartitionKey, place: Place, reason: &str, retry: Retry) {
        self.put_offline(key, Offline { place, reason: reason.to_owned(), retry });
    }

    /// Takes over an offline partition from another shard.
    pub(crate) fn put_offline(&self, key: PartitionKey, offline: Offline) {
        self.offline.borrow_mut().insert(key, offline);
    }

    /// Returns whether the partition is offline until a restart or a repair.
    pub(crate) fn needs_restart(&self, key: PartitionKey) -> bool {
        self.offline.borrow().get(&key).is_some_and(|offline| offline.retry == Retry::Never)
    }

    /// Notes that a new log finds no space. Returns whether that is news.
    pub(crate) fn begin_to_wait(&self, key: PartitionKey, place: Place, reason: &str) -> bool {
        let offline = Offline { place, reason: reason.to_owned(), retry: Retry::WithSpace };
        let before = self.offline.borrow_mut().insert(key, offline);
        before.is_none_or(|before| before.retry != Retry::WithSpace)
    }

    /// Returns the partitions whose logs found no space to be created in, and where they belong.
    pub(crate) fn waiting_for_space(&self) -> Vec<(PartitionKey, Place)> {
        let offline = self.offline.borrow();
        let waiting = offline.iter().filter(|(_, offline)| offline.retry == Retry::WithSpace);
        waiting.map(|(key, offline)| (*key, offline.place)).collect()
    }

    /// Returns whether there are any such partitions.
    pub(crate) fn wait_for_space(&self) -> bool {
        self.offline.borrow().values().any(|offline| offline.retry == Retry::WithSpace)
    }

    /// Returns whether that partition is one of them.
    pub(crate) fn waits_for_space(&self, key: PartitionKey) -> bool {
        self.offline.borrow().get(&key).is_some_and(|offline| offline.retry == Retry::WithSpace)
    }

    /// Notes a partition that had records here before the start, and begins empty.
    pub(crate) fn note_lost(&self, key: PartitionKey) {
        self.lost.borrow_mut().push(key);
    }

    /// Takes all such partitions.
    pub(crate) fn take_lost(&self) -> Vec<PartitionKey> {
        self.lost.take()
    }

    /// Returns the partition, when this shard owns it.
    pub(crate) fn find(&self, key: PartitionKey) -> Option<Rc<Partition>> {
        self.by_key.borrow().get(&key).map(|slot| self.at(*slot))
    }

    /// Like [`Self::find`]. It searches only if `handle` is outdated, and then renews it.
    pub(crate) fn find_by(&self, handle: &mut PartitionHandle) -> Option<Rc<Partition>> {
        let open = self.open.borrow();
        if open.get(handle.slot as usize).is_none_or(|partition| partition.key != handle.key) {
            handle.slot = *self.by_key.borrow().get(&handle.key)?;
        }
        Some(open[handle.slot as usize].clone())
    }

    /// Returns a handle that is current, if this shard owns the partition.
    pub(crate) fn handle(&self, key: PartitionKey) -> PartitionHandle {
        self.by_key.borrow().get(&key).map_or(key.into(), |&slot| PartitionHandle { key, slot })
    }

    fn at(&self, slot: u32) -> Rc<Partition> {
        self.open.borrow()[slot as usize].clone()
    }

    /// Returns all of them, in order of topic id and index.
    pub(crate) fn all(&self) -> Vec<Rc<Partition>> {
        self.by_key.borrow().values().map(|slot| self.at(*slot)).collect()
    }

    /// Returns how many are open.
    pub(crate) fn count(&self) -> usize {
        self.by_key.borrow().len()
    }

    /// Returns the open ones of a topic, in order of index.
    pub(crate) fn of_topic(&self, topic: TopicId) -> Vec<Rc<Partition>> {
        self.by_key.borrow().range(keys_of(topic)).map(|(_, slot)| self.at(*slot)).collect()
    }

    /// Returns the indexes of the offline ones of a topic.
    pub(crate) fn offline_of_topic(&self, topic: TopicId) -> Vec<PartitionIndex> {
        self.offline.borrow().range(keys_of(topic)).map(|(key, _)| key.1).collect()
    }

    /// Notes that a partition may have another leader to follow, or none.
    pub(crate) fn note_changed(&self, key: PartitionKey) {
        self.changed.borrow_mut().insert(key);
    }

    /// Takes all such partitions.
    pub(crate) fn take_changed(&self) -> SortedSet<PartitionKey> {
        self.changed.take()
    }

    /// Takes up a partition whose log is open. Returns whether it waited for space until now.
    pub(crate) fn take_up(&self, partition: Rc<Partition>) -> bool {
        // A hang may have ended while it was between cores. One that lasts interrupts it again.
        partition.log.set_interrupted(false);
        let before = self.offline.borrow_mut().remove(&partition.key);
        let key = partition.key;
        let slot = self.open.borrow_mut().insert(partition) as u32;
        let replaced = self.by_key.borrow_mut().insert(key, slot);
        drop(replaced.map(|slot| self.open.borrow_mut().remove(slot as usize)));
        before.is_some_and(|offline| offline.retry == Retry::WithSpace)
    }

    /// Takes out a partition, if it is open.
    pub(crate) fn remove_one(&self, key: PartitionKey) -> Option<Rc<Partition>> {
        let slot = self.by_key.borrow_mut().remove(&key)?;
        self.note_changed(key);
        Some(self.open.borrow_mut().remove(slot as usize))
    }

    /// Takes out the partitions that are gone.
    pub(crate) fn remove(&self, is_gone: impl Fn(PartitionKey) -> bool) -> Vec<Rc<Partition>> {
        let keys: Vec<_> = self.by_key.borrow().keys().copied().filter(|it| is_gone(*it)).collect();
        keys.into_iter().filter_map(|key| self.remove_one(key)).collect()
    }

    /// Forgets the offline partitions that another shard owns now. Returns those that it must not
    /// try to open.
    pub(crate) fn forget_offline(
        &self,
        has_moved: impl Fn(PartitionKey) -> bool,
    ) -> Vec<(PartitionKey, Offline)> {
        let (moved, own): (SortedMap<_, _>, _) =
            self.offline.take().into_iter().partition(|(key, _)| has_moved(*key));
        self.offline.replace(own);
        moved.into_iter().filter(|(_, offline)| offline.retry == Retry::Never).collect()
    }

    /// Takes out those of a topic that are offline and gone, and returns where they belong.
    pub(crate) fn remove_offline(
        &self,
        topic: TopicId,
        is_gone: impl Fn(PartitionKey) -> bool,
    ) -> Vec<(PartitionKey, Place)> {
        let mut offline = self.offline.borrow_mut();
        let of_topic = offline.range(keys_of(topic));
        let keys: Vec<_> = of_topic.map(|(key, _)| *key).filter(|key| is_gone(*key)).collect();
        keys.into_iter().filter_map(|key| Some((key, offline.remove(&key)?.place))).collect()
    }
}

fn keys_of(topic: TopicId) -> RangeInclusive<PartitionKey> {
    (topic, PartitionIndex(0))..=(topic, PartitionIndex(i32::MAX))
}
