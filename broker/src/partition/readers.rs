//! The fetches that have read a partition, and the ready lists on which it reports its changes.
//!
//! The partition's shard fills the list of a fetch on any shard, its own included, before a
//! response can reveal the change. So a fetch that follows such a response finds the partition on
//! its list, and need not read any other.

use std::cell::{Cell, RefCell};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

use ringlane_reactor::ReadyList;

use super::{Handoff, Handoffs, Partition, PartitionHandle, PartitionKey, ReadPoint};

/// One partition of a fetch plan. The partition stops reporting when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Watch(Arc<Shared>);

struct Shared {
    list: ReadyList,
    handoffs: Weak<Handoffs>,
    slot: usize,
    /// How often the partition has changed.
    changes: AtomicU64,
    /// The list has `slot`. That bounds the list of a client that has stopped fetching.
    is_listed: AtomicBool,
    /// Where the partition last had this watch among its readers.
    position: AtomicUsize,
    /// See [`PartitionHandle::slot`].
    partition_slot: AtomicU32,
}

impl Watch {
    /// Returns a watch that reports a change by putting `slot` on `list`.
    pub(crate) fn new(list: ReadyList, handoffs: &Arc<Handoffs>, slot: usize) -> Self {
        Self(Arc::new(Shared {
            list,
            handoffs: Arc::downgrade(handoffs),
            slot,
            changes: 0.into(),
            is_listed: false.into(),
            position: 0.into(),
            partition_slot: PartitionHandle::NO_SLOT.into(),
        }))
    }

    /// Returns whether `handoff` shows the present state of this partition. After
    /// [`Watch::rearm`], such a handoff counts as a read.
    pub(crate) fn is_current(&self, handoff: &Handoff) -> bool {
        Arc::ptr_eq(&self.0, &handoff.watch.0) && self.0.changes.load(SeqCst) == handoff.change
    }

    /// Calls `find` with the handle that it keeps for the partition, on the partition's shard.
    pub(crate) fn with_handle<T>(
        &self,
        key: PartitionKey,
        find: impl FnOnce(&mut PartitionHandle) -> T,
    ) -> T {
        let mut handle = PartitionHandle { key, slot: self.0.partition_slot.load(Relaxed) };
        let found = find(&mut handle);
        self.0.partition_slot.store(handle.slot, Relaxed);
        found
    }

    /// Notes that its slot was taken from the list. The partition must be read after this call.
    pub(crate) fn rearm(&self) {
        self.0.is_listed.store(false, SeqCst);
    }
}

struct Reader {
    watch: Weak<Shared>,
    /// The state at its last read, and the growth since then that it has been told.
    point: ReadPoint,
    reported_bytes: u64,
}

/// The readers of one partition.
#[derive(Default)]
pub(super) struct Readers {
    all: RefCell<Vec<Reader>>,
    /// Since the last append, one of them has read to the end.
    is_awaited: Cell<bool>,
}

impl Readers {
    /// Adds a reader, or replaces its point.
    pub(super) fn insert(&self, Watch(watch): &Watch, point: ReadPoint) {
        let mut all = self.all.borrow_mut();
        let is_same = |reader: &Reader| reader.watch.as_ptr() == Arc::as_ptr(watch);
        let mut position = watch.position.load(Relaxed);
        if !all.get(position).is_some_and(is_same) {
            // An idle partition would otherwise keep every reader that it has ever had.
            all.retain(|reader| reader.watch.strong_count() > 0);
            position = all.iter().position(is_same).unwrap_or(all.len());
            watch.position.store(position, Relaxed);
        }
        match all.get_mut(position) {
            Some(reader) => (reader.point, reader.reported_bytes) = (point, 0),
            None => {
                // Most partitions have one reader.
                let additional = usize::from(all.is_empty());
                all.reserve_exact(additional);
                all.push(Reader { watch: Arc::downgrade(watch), point, reported_bytes: 0 });
            }
        }
    }

    /// Lists the partition for every reader, and adds its new bytes to what that reader waits for.
    pub(super) fn notify(&self, partition: &Partition) {
        let mut all = self.all.take();
        all.retain_mut(|reader| {
            let Some(watch) = reader.watch.upgrade().map(Watch) else { return false };
            let (shared, growth) = (&watch.0, reader.point.growth(partition));
            let new_bytes = match growth {
                Some(bytes) => bytes.saturating_sub(reader.reported_bytes),
                None => u64::from(u32::MAX),
            };
            reader.reported_bytes += new_bytes;
            let change = shared.changes.fetch_add(1, SeqCst) + 1;
            if !shared.is_listed.swap(true, SeqCst) {
                if growth > Some(0)
                    && let Some(handoffs) = shared.handoffs.upgrade()
                    && let Some(point) = handoffs.offer(partition, &reader.point, &watch, change)
                {
                    (reader.point, reader.reported_bytes) = (point, 0);
                }
                shared.list.push(shared.slot);
            }
            if new_bytes > 0 {
                shared.list.add(u32::try_from(new_bytes).unwrap_or(u32::MAX));
            }
            true
        });
        self.all.replace(all);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.borrow().iter().all(|reader| reader.watch.strong_count() == 0)
    }

    pub(super) fn set_is_awaited(&self) {
        self.is_awaited.set(true);
    }

    pub(super) fn take_is_awaited(&self) -> bool {
        self.is_awaited.take()
    }
}
