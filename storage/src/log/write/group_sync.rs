//! Syncs the logs that have batches in no journal, in groups. One group is written and synced
//! while the next gathers. A third in between would only make the groups smaller.
//!
//! A log calls `register` at most once until its sync begins. Its durable end then moves to what
//! was appended when the sync began, and the syncs of a log end in the order in which they began.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{FlightRecord, Lane, Queue, Reactor};

use super::shard_state::{GroupSync, Groups};
use super::stats::TRACE;
use super::sync::{Written, finish_sync, flush_device, write_for_sync};
use crate::log::Log;

/// A sync of the file system also waits for the dirty pages of others, such as a backup. After this
/// time the group syncs its files, and so do the groups of a pause. The second pause applies if the
/// next sync is slow again.
const SHARED_TIMEOUT: Duration = Duration::from_millis(250);
const SHARED_PAUSES: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];

impl GroupSync {
    /// Returns the grouped syncs of `reactor`'s shard, with at most `concurrent_max` files at a
    /// time.
    pub(super) fn new(reactor: &Reactor, concurrent_max: usize) -> Self {
        assert!(concurrent_max > 0, "a group needs at least one sync at a time");
        Self(Rc::new(Groups {
            reactor: reactor.clone(),
            concurrent_max,
            filling: RefCell::default(),
            is_running: Cell::new(false),
            syncs_files_until: Cell::default(),
        }))
    }

    /// Puts `log` into the next group.
    pub(super) fn register(&self, log: &Log) {
        self.0.filling.borrow_mut().push(log.clone());
        if !self.0.is_running.replace(true) {
            self.0.reactor.spawn(Queue::Journal, self.clone().commit_groups()).detach();
        }
    }

    async fn commit_groups(self) {
        loop {
            let group = self.0.filling.take();
            let Some(first) = group.first() else { return self.0.is_running.set(false) };
            let device = first.0.manager().0.device.clone();
            let (syncs, mut record) = (device.begin_syncs(), FlightRecord::begin(&device));
            let written = record.wait_for_io(self.for_each(group, write_for_sync)).await;
            let written: Vec<_> = written.into_iter().flatten().collect();
            if !written.is_empty() {
                let (count, bytes) =
                    (written.len(), written.iter().filter_map(|it| it.bytes).sum());
                record.wait_for_io(self.sync_group(written)).await;
                record.finish("segments", bytes);
                device.synced(syncs, count, bytes);
            }
        }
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

    /// Returns whether the group has many durable logs of one directory.
    fn suits_one_sync(&self, group: &[Written]) -> bool {
        let Some(manager) = group.first().map(|first| &first.manager.0) else { return false };
        let is_covered = |written: &Written| {
            written.bytes.is_some()
                && Rc::ptr_eq(&written.manager.0, manager)
                && !written.is_separate()
        };
        group.len() >= manager.writer.write_once.config.shared_sync_logs_min
            && group.iter().all(is_covered)
            && self.0.syncs_files_until.get().is_none_or(|end| self.0.reactor.now() >= end)
            && !manager.device.syncs_each_file()
    }

    /// Returns whether it has succeeded in time. A failure takes the directory offline.
    async fn sync_file_system(&self, member: &Written) -> bool {
        let (reactor, manager) = (&self.0.reactor, member.manager.clone());
        let _operation = member.manager.0.device.begin(Lane::Flush);
        // A task, because its error must not be lost after a timeout.
        let mut sync =
            reactor.spawn(Queue::Journal, async move { manager.sync_file_system().await });
        let synced = reactor.timeout(SHARED_TIMEOUT, &mut sync).await;
        let was_slow = self.0.syncs_files_until.take().is_some();
        if synced.is_err() {
            sync.detach();
            let pause = SHARED_PAUSES[usize::from(was_slow)];
            self.0.syncs_files_until.set(Some(reactor.now() + pause));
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
        self.0.reactor.for_each(Queue::Journal, self.0.concurrent_max, items, work).await
    }
}
