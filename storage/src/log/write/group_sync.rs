//! Syncs the logs that have batches in no journal, in groups. Three groups exist at a time: one
//! gathers, one is written, and one is synced.
//!
//! A log calls `register` at most once until its sync begins. Its durable end then moves to what
//! was appended when the sync began, and the syncs of a log end in the order in which they began.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{FlightRecord, Instant, Lane, Queue, Reactor, Task};

use super::stats::TRACE;
use super::sync::{Written, finish_sync, flush_device, write_for_sync};
use crate::log::Log;

/// A sync of the file system also waits for the dirty pages of others, such as a backup. After this
/// time the group syncs its files, and so do the groups of the next [`SHARED_PAUSE`].
const SHARED_TIMEOUT: Duration = Duration::from_millis(250);
const SHARED_PAUSE: Duration = Duration::from_secs(30);
/// From so many bytes for each log, its own sync costs little beside its write.
const LARGE_BYTES: u64 = 512 << 10;

/// One for each shard and log directory; cheap to clone.
#[derive(Clone)]
pub(super) struct GroupSync(Rc<Groups>);

struct Groups {
    reactor: Reactor,
    concurrent_max: usize,
    /// Logs that no earlier group covers.
    filling: RefCell<Vec<Log>>,
    is_writing: Cell<bool>,
    /// The sync of the last group that was written. It may have ended.
    syncing: Cell<Option<Task<()>>>,
    syncs_files_until: Cell<Instant>,
}

impl GroupSync {
    /// Returns the grouped syncs of `reactor`'s shard, with at most `concurrent_max` files at a
    /// time.
    pub(super) fn new(reactor: &Reactor, concurrent_max: usize) -> Self {
        assert!(concurrent_max > 0, "a group needs at least one sync at a time");
        Self(Rc::new(Groups {
            reactor: reactor.clone(),
            concurrent_max,
            filling: RefCell::default(),
            is_writing: Cell::new(false),
            syncing: Cell::default(),
            syncs_files_until: Cell::default(),
        }))
    }

    /// Puts `log` into the next group.
    pub(super) fn register(&self, log: &Log) {
        self.0.filling.borrow_mut().push(log.clone());
        if !self.0.is_writing.replace(true) {
            self.0.reactor.spawn(Queue::Client, self.clone().write_groups()).detach();
        }
    }

    async fn write_groups(self) {
        loop {
            let group = self.0.filling.take();
            let Some(first) = group.first() else { return self.0.is_writing.set(false) };
            let device = first.0.manager().0.device.clone();
            let (began, mut record) = (self.0.reactor.now(), FlightRecord::begin(&device));
            // A large group takes longer than a window of the model, so each log counts at once.
            let write = async |log| {
                let written = write_for_sync(log).await?;
                written.manager.0.device.count_sync();
                Some(written)
            };
            let written = record.wait_for_io(self.for_each(group, write)).await;
            let written: Vec<_> = written.into_iter().flatten().collect();
            if let Some(previous) = self.0.syncing.take() {
                record.wait_for_io(previous).await;
            }
            let syncing = self.clone().finish_group(written, began, record);
            self.0.syncing.set(Some(self.0.reactor.spawn(Queue::Client, syncing)));
        }
    }

    async fn finish_group(self, group: Vec<Written>, began: Instant, mut record: FlightRecord) {
        let Some(manager) = group.first().map(|first| first.manager.clone()) else { return };
        let bytes = group.iter().filter_map(|written| written.bytes).sum();
        record.wait_for_io(self.sync_group(group)).await;
        record.finish("segments", bytes);
        manager.0.device.synced_files(0, began);
    }

    async fn sync_group(&self, group: Vec<Written>) {
        if self.suits_one_sync(&group)
            && self.sync_file_system(&group[0]).await
            && flush_device(&group[0]).await
        {
            tracing::trace!(target: TRACE, step = "group-sync");
            for written in group {
                finish_sync(written, true).await;
            }
        } else {
            self.for_each(group, async |written| finish_sync(written, false).await).await;
        }
    }

    /// Returns whether the group has many logs of one directory, with few bytes each.
    fn suits_one_sync(&self, group: &[Written]) -> bool {
        let Some(manager) = group.first().map(|first| &first.manager.0) else { return false };
        let config = &manager.writer.write_once.config;
        let bytes =
            |written: &Written| written.bytes.filter(|_| Rc::ptr_eq(&written.manager.0, manager));
        let bytes: Option<u64> = group.iter().map(bytes).sum();
        group.len() >= config.shared_sync_logs_min
            && bytes.is_some_and(|bytes| bytes / (group.len() as u64) < LARGE_BYTES)
            && self.0.reactor.now() >= self.0.syncs_files_until.get()
            && !group.iter().any(Written::is_separate)
            && !manager.device.syncs_each_file()
    }

    /// Returns whether it has succeeded in time. A failure takes the directory offline.
    async fn sync_file_system(&self, member: &Written) -> bool {
        let (reactor, manager) = (&self.0.reactor, member.manager.clone());
        let _operation = member.manager.0.device.begin(Lane::Flush);
        // A task, because its error must not be lost after a timeout.
        let mut sync =
            reactor.spawn(Queue::Client, async move { manager.sync_file_system().await });
        let synced = reactor.timeout(SHARED_TIMEOUT, &mut sync).await;
        if synced.is_err() {
            sync.detach();
            self.0.syncs_files_until.set(reactor.now() + SHARED_PAUSE);
        }
        matches!(synced, Ok(Ok(())))
    }

    async fn for_each<T: 'static, R: 'static>(
        &self,
        mut items: Vec<T>,
        work: impl AsyncFn(T) -> R + Clone + 'static,
    ) -> Vec<R> {
        if items.len() == 1 {
            return vec![work(items.remove(0)).await];
        }
        self.0.reactor.for_each(Queue::Client, self.0.concurrent_max, items, work).await
    }
}
