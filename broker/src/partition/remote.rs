//! The part of a partition that is in the remote store. Only the leader serves it.
//!
//! A read never waits for the store, because one fetch reads many partitions. On a cache miss it
//! returns nothing and starts a download, whose end wakes the waiting fetches.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, LogStartOffset, Offset, TimestampMs};
use ringlane_reactor::{Instant, Queue};
use ringlane_remote::{Cache, Error, Head, OnMiss, ReadRequest, Reader, Records};
use ringlane_storage::{ReadError, TimestampedOffset};

use super::Partition;

/// Further offsets of a partition wait for one of these downloads to end.
const LOADS_MAX: usize = 32;
/// Delays the error of a download, because consumers retry at once.
const FAILURE_DELAY: Duration = Duration::from_millis(250);
/// An error that no read has collected by then is outdated.
const FAILURE_LIFETIME: Duration = Duration::from_secs(5);

pub(crate) struct RemoteLog {
    partition: Weak<Partition>,
    /// `None` if tiered storage is off on this broker.
    cache: Option<Rc<Cache>>,
    head: RefCell<Rc<Head>>,
    /// The latest epoch in which this leader has found that the store is not ahead of the head.
    pub(crate) compared_in: Cell<LeaderEpoch>,
    loading: RefCell<BTreeSet<Offset>>,
    failed: RefCell<BTreeMap<Offset, (Instant, Error)>>,
    /// The latest offset whose object was missing or corrupt, until it is read or deleted.
    damage: RefCell<Option<(Offset, Error)>>,
}

impl RemoteLog {
    /// Gives a partition its first head, or a newer one.
    pub(crate) fn update(partition: &Rc<Partition>, cache: Option<&Rc<Cache>>, head: Head) {
        let head = Rc::new(head);
        let remote = partition.remote.get_or_init(|| {
            Rc::new(Self {
                partition: Rc::downgrade(partition),
                cache: cache.cloned(),
                head: RefCell::new(head.clone()),
                compared_in: Cell::new(LeaderEpoch::NONE),
                loading: RefCell::default(),
                failed: RefCell::default(),
                damage: RefCell::default(),
            })
        });
        remote.damage.borrow_mut().take_if(|(at, _)| !(head.start..head.end).contains(at));
        remote.head.replace(head);
    }

    pub(crate) fn head(&self) -> Rc<Head> {
        self.head.borrow().clone()
    }

    /// Returns the damage that a consumer has met.
    pub(crate) fn damage(&self) -> Option<Error> {
        self.damage.borrow().as_ref().map(|(_, error)| error.clone())
    }

    /// Returns whether a read at `offset` must wait for a download.
    pub(super) fn is_loading(&self, offset: Offset) -> bool {
        let loading = self.loading.borrow();
        loading.contains(&offset) || loading.len() >= LOADS_MAX
    }

    /// Checks that the records between the head and the local log are lost. If the cluster's
    /// metadata went back in time, the store still has them.
    pub(super) fn confirm_gap(&self, partition: &Partition) -> Result<(), ReadError> {
        if self.compared_in.get() == partition.leader_epoch() {
            return Ok(());
        }
        let (from, to) = (self.head().end, partition.local_log_start());
        Err(ReadError::Disk(format!(
            "offsets {from}..{to} are yet to be found in the remote store"
        )))
    }

    fn cache(&self) -> Result<&Rc<Cache>, ReadError> {
        let reason = "the records are remote, but remote.log.storage.system.enable is false";
        self.cache.as_ref().ok_or_else(|| ReadError::Disk(reason.to_owned()))
    }

    fn reader(&self, partition: &Partition) -> Result<Reader, ReadError> {
        Ok(Reader::new(self.cache()?.clone(), partition.key, self.head()))
    }

    /// Reads from the cache. Returns `None` while the records are being downloaded.
    pub(super) async fn read(
        self: &Rc<Self>,
        partition: &Partition,
        request: ReadRequest,
    ) -> Result<Option<Records>, ReadError> {
        let (from, start) = (request.from, LogStartOffset::at(partition.log_start()));
        if from < start.offset() {
            return Err(ReadError::OffsetOutOfRange { start, end: partition.log.log_end() });
        }
        let (reader, reactor) = (self.reader(partition)?, self.cache()?.reactor());
        match reader.read(request, OnMiss::Fail).await {
            Err(Error::NotCached) => {}
            Err(error) => return Err(read_error(error)),
            Ok(records) => {
                // The damage is repaired, whichever read or read-ahead has downloaded the block.
                let served = from..records.next_offset;
                self.damage.borrow_mut().take_if(|(at, _)| served.contains(at));
                return Ok(Some(records));
            }
        }
        self.failed.borrow_mut().retain(|_, (at, _)| reactor.now() < *at + FAILURE_LIFETIME);
        if let Some((_, error)) = self.failed.borrow_mut().remove(&from) {
            return Err(read_error(error));
        }
        if !self.is_loading(from) {
            self.loading.borrow_mut().insert(from);
            let load = self.clone().load(self.cache()?.clone(), reader, request);
            reactor.spawn(Queue::Client, load).detach();
        }
        Ok(None)
    }

    /// Brings the records of `request` into the cache.
    async fn load(self: Rc<Self>, cache: Rc<Cache>, reader: Reader, request: ReadRequest) {
        let from = request.from;
        match reader.read(request, OnMiss::Wait).await {
            Ok(_) => _ = self.damage.borrow_mut().take_if(|(at, _)| *at == from),
            Err(error) if self.has_replaced(&reader, &error) => {}
            Err(error) => {
                if !error.is_of_store() {
                    self.damage.replace(Some((from, error.clone())));
                }
                cache.reactor().sleep(FAILURE_DELAY).await;
                self.failed.borrow_mut().insert(from, (cache.reactor().now(), error));
            }
        }
        self.loading.borrow_mut().remove(&from);
        if let Some(partition) = self.partition.upgrade() {
            partition.changed.notify_all();
        }
    }

    /// Returns whether the error may only mean that the reader's head is outdated.
    fn has_replaced(&self, reader: &Reader, error: &Error) -> bool {
        matches!(error, Error::NotFound(_)) && reader.serial() != self.head().serial
    }

    /// Finds the first record at or after `timestamp` in both tiers. Without a `timestamp`, finds
    /// the first record with the largest one. This does wait for the store.
    pub(super) async fn search(
        &self,
        partition: &Partition,
        timestamp: Option<TimestampMs>,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        loop {
            let local = match timestamp {
                Some(timestamp) => partition.log.offset_for_timestamp(timestamp).await?,
                None => partition.log.max_timestamp().await?,
            };
            // Read after the local search, so that segments evicted during it are searched here.
            let (reader, until) = (self.reader(partition)?, partition.local_log_start());
            let least = local.map_or(0, |local| local.timestamp.0);
            let remote = match timestamp {
                Some(timestamp) => reader.offset_for_timestamp(timestamp.0, until).await,
                None => reader.max_timestamp(least, until).await,
            };
            if !remote.as_ref().is_err_and(|error| self.has_replaced(&reader, error)) {
                let found = remote.map_err(read_error)?.or(local);
                let start = partition.log_start();
                return Ok(found.map(|at| TimestampedOffset { offset: at.offset.max(start), ..at }));
            }
        }
    }
}

fn read_error(error: Error) -> ReadError {
    ReadError::Disk(error.to_string())
}
