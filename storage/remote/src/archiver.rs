//! A leader's work on the store. Each turn follows one order: upload segments, pages and a manifest
//! under new names; commit the head; delete what the new manifest has dropped. A crash or a lost
//! response at any point leaves only orphans.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{HighWatermark, LeaderEpoch, Offset};
use ringlane_reactor::Instant;
use ringlane_storage::{Log, LogKey, Retention};
use tracing::{error, warn};

use crate::cache::{Cache, OnMiss};
use crate::catalog;
use crate::comparison::Comparison;
use crate::error::Error;
use crate::format::{Directory, Entry, Manifest, ObjectId, TopicDescription, document};
use crate::head::Head;
use crate::sweep::{Cursor, sweep};
use crate::upload::Uploader;

/// One turn deletes at most about this many objects.
const TURN_DELETIONS: usize = 1024;

/// A future that stays on its shard.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// A replica that leads its partition in one epoch.
pub trait Leader {
    /// Returns its log.
    fn log(&self) -> &Log;

    /// Returns the epoch.
    fn epoch(&self) -> LeaderEpoch;

    /// Returns the last stable offset.
    fn stable_end(&self) -> Offset;

    /// Returns the newest committed head that this broker knows.
    fn head(&self) -> Option<Rc<Head>>;

    /// Checks that the cluster still owns the store, and that no later epoch is known.
    fn confirm(&self) -> LocalFuture<'_, Result<(), Error>>;

    /// Announces that the records before `expired_end` have expired. Returns the offset before
    /// which retention may delete.
    fn retention_limit(&self, _expired_end: Offset) -> LocalFuture<'_, Offset> {
        Box::pin(std::future::ready(Offset(i64::MAX)))
    }

    /// Returns whether the cluster was restored from a backup, and has taken the store over.
    fn has_replaced_original(&self) -> bool {
        false
    }

    /// Offers to restart the log after uploads that it lacks. Returns whether the replica is going
    /// to commit their head.
    fn continue_after(&self, _uploads: LaterUploads) -> bool {
        false
    }

    /// Durably replaces the head by what `change` makes of the current one. Fails with
    /// [`Error::Fenced`] if that is `None`, or if the epoch has ended.
    fn commit<'a>(
        &'a self,
        change: &'a dyn Fn(Head) -> Option<Head>,
    ) -> LocalFuture<'a, Result<(), Error>>;
}

/// Uploads that continue a log which was restored from a backup.
#[derive(Clone, Debug)]
pub struct LaterUploads {
    /// The head of the newest manifest.
    pub head: Head,
    /// Up to here, the log was found to have the uploaded records.
    pub log_end: Offset,
    /// The leader epoch that wrote the manifest.
    pub last_epoch: LeaderEpoch,
    /// Its cluster had assigned only lower producer ids.
    pub next_producer_id: i64,
}

/// What the settings ask of a partition.
#[derive(Clone, Debug)]
pub struct Policy {
    /// What its manifests say of the topic.
    pub topic: TopicDescription,
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// The opposite of `remote.log.copy.disable`.
    pub copies: bool,
    /// Segments are uploaded once they are beyond these bounds. `None` uploads them at once.
    pub copy_lag: Option<Retention>,
    /// The bounds of the whole log.
    pub retention: Retention,
    /// The cluster has assigned only lower producer ids.
    pub next_producer_id: i64,
    /// How often orphans are looked for when nothing has failed.
    pub sweep_interval: Duration,
}

impl Policy {
    /// Returns the policy that uploads everything at once, and keeps it.
    pub fn new(topic: TopicDescription) -> Self {
        Self {
            topic,
            is_enabled: true,
            copies: true,
            copy_lag: None,
            retention: Retention::UNLIMITED,
            next_producer_id: 0,
            sweep_interval: Duration::from_secs(3600),
        }
    }
}

/// What is known of a partition whose manifests were compared with its head.
#[derive(Clone)]
struct Progress {
    epoch: LeaderEpoch,
    /// When every object is examined next.
    next_sweep: Instant,
    /// A sweep has begun in this epoch.
    has_swept: bool,
    /// Of the sweep that is under way. Each turn takes one step, so that uploads never wait long.
    cursor: Option<Cursor>,
    /// A failed turn or an earlier leader may have left objects with this serial.
    orphan_serial: Option<u64>,
    /// The end of the head that such objects were to continue.
    orphans_from: Offset,
    /// The head must reach this serial even if the partition has nothing else to write.
    due_serial: u64,
}

impl Progress {
    /// Notes that objects were left for the successor of `head`. No sweep may delete them before
    /// there is one, and their records may not be due again: replicas roll at different offsets,
    /// and settings change.
    fn abandon_successor(&mut self, head: &Head) {
        if self.orphan_serial.is_none() {
            self.orphans_from = head.end;
        }
        self.due_serial = head.serial + 1;
        self.orphan_serial = Some(self.due_serial);
    }
}

/// Uploads and expires the remote data of one shard's partitions.
pub struct Archiver {
    cache: Rc<Cache>,
    uploader: Uploader,
    progress: RefCell<BTreeMap<LogKey, Progress>>,
}

impl Archiver {
    /// Returns an archiver for the store of `cache`.
    pub fn new(cache: &Rc<Cache>) -> Self {
        let uploader =
            Uploader::new(cache.store(), cache.upload_pool.clone(), cache.memory.clone());
        Self { cache: cache.clone(), uploader, progress: RefCell::default() }
    }

    /// Limits the uploads of records, of all shards that share the pools of its cache.
    pub fn set_rate(&self, bytes_per_second: u64) {
        self.uploader.quota.set_rate(bytes_per_second);
    }

    /// Forgets the partitions that are not to be kept. Their next turn looks for orphans.
    pub fn retain(&self, is_kept: impl Fn(LogKey) -> bool) {
        self.progress.borrow_mut().retain(|key, _| is_kept(*key));
    }

    /// Lets the head name the newest manifest if another cluster has replaced its own. The head
    /// keeps its serial and its end, and the store is only read.
    ///
    /// # Errors
    /// The store's. [`Error::NotFound`] if no manifest has the head's records.
    pub async fn follow(&self, leader: &dyn Leader) -> Result<(), Error> {
        let Some(head) = leader.head().filter(|head| !head.is_empty()) else { return Ok(()) };
        let Some(own) = head.manifest else { return Ok(()) };
        let directory = Directory::new(&head.topic, leader.log().key());
        let ids = catalog::manifest_ids(self.cache.store(), &directory).await?;
        if ids.contains(&own) {
            return Ok(());
        }
        let missing = || Error::NotFound(directory.manifest(own));
        let newest = *ids.last().filter(|id| id.serial > own.serial).ok_or_else(missing)?;
        let manifest = self.cache.manifest(&directory, newest, OnMiss::Wait).await?;
        if manifest.end < head.end {
            return Err(missing());
        }
        // What the other cluster has deleted stays readable as far as the local log has it.
        let start = manifest.start.min(leader.log().log_start().offset());
        let change = |current: Head| {
            let is_same = current.serial == head.serial;
            is_same.then(|| Head { manifest: Some(newest), ..current.starting_at(start) })
        };
        leader.commit(&change).await?;
        if start > head.start {
            let log = leader.log().directory();
            warn!(log = %log.display(), "the cluster that owns the remote store has deleted the \
                offsets before {start}");
        }
        Ok(())
    }

    /// Does a bounded part of what is due, and returns whether more is. An idle partition causes no
    /// request. Turns of the same partition must not overlap.
    pub fn turn<'a>(
        &'a self,
        leader: &'a dyn Leader,
        policy: &'a Policy,
    ) -> LocalFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let key = leader.log().key();
            let directory = Directory::new(&policy.topic.name, key);
            let (cache, uploader) = (&self.cache, &self.uploader);
            let retention_limit = Cell::new(Offset(i64::MAX));
            let turn = Turn { cache, uploader, leader, policy, directory, retention_limit };
            let known = self.progress.borrow().get(&key).cloned();
            let mut progress = match known.filter(|known| known.epoch == leader.epoch()) {
                Some(known) => known,
                None => turn.begin_epoch().await?,
            };
            let result = turn.run(&mut progress).await;
            self.progress.borrow_mut().insert(key, progress);
            result
        })
    }
}

struct Turn<'a> {
    cache: &'a Rc<Cache>,
    uploader: &'a Uploader,
    leader: &'a dyn Leader,
    policy: &'a Policy,
    directory: Directory,
    retention_limit: Cell<Offset>,
}

impl Turn<'_> {
    fn head(&self) -> Result<Rc<Head>, Error> {
        self.leader.head().ok_or(Error::Fenced)
    }

    fn local_start(&self) -> Offset {
        self.leader.log().log_start().offset()
    }

    async fn begin_epoch(&self) -> Result<Progress, Error> {
        // The head exists before any object, so that the deletion of the topic finds them all.
        self.leader.commit(&Some).await?;
        let head = self.head()?;
        let manifests = catalog::manifest_ids(self.cache.store(), &self.directory).await?;
        // One serial ahead is usually a manifest that an earlier leader could not commit.
        let is_replaced = |id: ObjectId| id.serial != head.serial || !manifests.contains(&id);
        // After a restore, even a first manifest may have records that the log lacks.
        let is_restored = self.policy.is_enabled && self.leader.has_replaced_original();
        let is_outdated = head.manifest.map_or(is_restored, is_replaced)
            || !head.is_empty() && head.end < self.local_start();
        let expected = head.serial + u64::from(!is_outdated);
        if let Some(newest) = manifests.last().filter(|newest| newest.serial > expected) {
            self.adopt(&head, *newest).await?;
        }
        let head = self.head()?;
        Ok(Progress {
            epoch: self.leader.epoch(),
            next_sweep: self.cache.reactor().now() + self.policy.sweep_interval,
            has_swept: false,
            cursor: None,
            orphan_serial: Some(head.serial + 1),
            orphans_from: head.end,
            due_serial: 0,
        })
    }

    /// Catches up with the store after the cluster's metadata went back in time. The sweep would
    /// otherwise take the newer objects for orphans.
    async fn adopt(&self, old: &Head, id: ObjectId) -> Result<(), Error> {
        if !self.policy.is_enabled {
            // The setting may have gone back in time, too, so it is no permission to delete.
            return Err(Error::Log(format!(
                "{} is newer than this cluster's metadata, in which tiering is disabled, so \
                 nothing is deleted; set remote.storage.enable=true to read its records, or delete \
                 the partition's objects",
                self.directory.manifest(id)
            )));
        }
        let manifest = self.cache.manifest(&self.directory, id, OnMiss::Wait).await?;
        let (new, log_end) = (Head::of(&manifest), self.leader.log().log_end().offset());
        let (key, end) = (self.directory.manifest(id), new.end);
        if end < old.end && !old.is_empty() {
            return Err(Error::Log(format!(
                "{key} is newer than this cluster's manifest but lacks its records from offset \
                 {end}, so nothing is uploaded or deleted; delete that object if it was written by \
                 another cluster that had taken over the store"
            )));
        }
        let (log, epoch) = (self.leader.log(), self.leader.epoch());
        let comparison = Comparison { cache: self.cache, log, epoch };
        if log_end < end && comparison.precedes(log_end, &manifest).await? {
            let (head, next_producer_id) = (new.clone(), manifest.next_producer_id);
            let later = LaterUploads { head, log_end, last_epoch: id.epoch, next_producer_id };
            if self.leader.continue_after(later) {
                return Err(Error::Fenced);
            }
        }
        if !comparison.continues(&new).await? {
            return Err(Error::Log(format!(
                "{key} has records up to offset {end} that do not line up with the local log, so \
                 nothing is uploaded or deleted; if the cluster was started from a backup, use \
                 `ringlane remote restore` on an empty cluster instead"
            )));
        }
        self.commit(old, new).await?;
        warn!(
            "the cluster's metadata was older than the remote store; it now points to the newer \
            manifest {key}"
        );
        Ok(())
    }

    async fn run(&self, progress: &mut Progress) -> Result<bool, Error> {
        let head = self.head()?;
        let (is_enabled, is_owed) = (self.policy.is_enabled, head.serial < progress.due_serial);
        let has_more = if is_enabled { self.advance(&head, is_owed).await } else { Ok(false) };
        let has_more = has_more.inspect_err(|_| progress.abandon_successor(&head))?;
        let (head, now) = (self.head()?, self.cache.reactor().now());
        let has_orphans = progress.orphan_serial.is_some_and(|serial| serial <= head.serial);
        let is_periodic = progress.next_sweep <= now;
        let is_first = !std::mem::replace(&mut progress.has_swept, true);
        if progress.cursor.is_none() && (!has_more && has_orphans || is_periodic || is_first) {
            progress.cursor = Some(match is_periodic {
                true => Cursor::default(),
                false => Cursor::at_the_ends(&head, progress.orphans_from),
            });
            progress.orphan_serial.take_if(|_| has_orphans);
        }
        Ok(self.continue_sweep(progress, &head).await? || has_more)
    }

    /// Takes a step of the sweep, if one is under way. Returns whether the next turn is urgent.
    async fn continue_sweep(&self, progress: &mut Progress, head: &Head) -> Result<bool, Error> {
        let Some(cursor) = progress.cursor.clone() else { return Ok(false) };
        self.leader.confirm().await?;
        let swept = sweep(self.cache, &self.directory, head, cursor.clone()).await;
        if swept.as_ref().is_err_and(|error| !matches!(error, Error::Unavailable(_))) {
            // The store may have rejected the token of the listing.
            progress.cursor = Some(cursor.restarted());
        }
        let swept = swept?;
        progress.cursor = swept.next;
        if cursor.is_whole() {
            progress.next_sweep = self.cache.reactor().now() + self.policy.sweep_interval;
        }
        // A later epoch's objects are the work of a leader that has replaced this one.
        let is_owed = swept.undecided.is_some_and(|id| id.epoch <= self.leader.epoch());
        if self.policy.is_enabled && is_owed {
            progress.abandon_successor(head);
            return Ok(true);
        }
        // Without a manifest, the sweep deletes a history that a user wants to be rid of.
        Ok(head.manifest.is_none() && progress.cursor.is_some())
    }

    /// Writes and commits the next manifest if one is due, or owed to the sweep. Returns whether
    /// another one is due.
    async fn advance(&self, head: &Head, is_owed: bool) -> Result<bool, Error> {
        self.retention_limit.set(self.leader.retention_limit(self.expired_end(head).await?).await);
        let until = self.upload_end(head).await?;
        if !is_owed && !self.is_due(head, until) {
            return Ok(false);
        }
        let mut manifest = self.successor(head).await?;
        // The first manifest precedes all segments, so segments without one are known to be damage.
        let uploaded =
            if head.manifest.is_some() { self.upload(&mut manifest, until).await } else { Ok(()) };
        // An upload that keeps failing must not cause a manifest in each turn.
        let is_owed = is_owed && uploaded.is_ok();
        if manifest.end <= head.end && !is_owed && !self.is_due(head, Offset::ZERO) {
            return uploaded.map(|()| false);
        }
        let garbage = self.trim(&mut manifest).await?;
        let new = self.write(manifest).await?;
        self.commit(head, new).await?;
        if let Some(replaced) = head.manifest {
            self.cache.store().delete(&self.directory.manifest(replaced)).await?;
        }
        self.cache.store().delete_all(&garbage).await?;
        uploaded?;
        Ok(self.is_due(&*self.head()?, until))
    }

    /// Returns the end of the closed segments that are stable, durable and old enough.
    async fn upload_end(&self, head: &Head) -> Result<Offset, Error> {
        let (log, mut end) = (self.leader.log(), self.leader.stable_end());
        if !self.policy.copies {
            return Ok(Offset::ZERO);
        }
        if let Some(lag) = self.policy.copy_lag {
            end = log.expired_end(lag, HighWatermark::at(end)).await.map_err(Error::log)?;
        }
        let end = log.segment_base(end);
        if end > head.end.max(log.durable_end().offset()) {
            log.checkpoint().await.map_err(Error::log)?;
        }
        Ok(end)
    }

    /// Returns about where the log would start if retention had no limit. Pages count as a whole.
    async fn expired_end(&self, head: &Head) -> Result<Offset, Error> {
        let mut total_bytes = head.bytes + self.leader.log().bytes_from(head.end);
        let is_due = head.oldest.is_some_and(|it| self.is_expired(&it, head.start, total_bytes));
        let Some(id) = head.manifest.filter(|_| is_due) else { return Ok(head.start) };
        let mut end = head.start;
        for entry in &self.cache.manifest(&self.directory, id, OnMiss::Wait).await?.entries {
            if !self.is_expired(entry, head.start, total_bytes) {
                break;
            }
            (end, total_bytes) = (end.max(entry.end), total_bytes - entry.bytes);
        }
        Ok(end)
    }

    fn is_due(&self, head: &Head, until: Offset) -> bool {
        let total_bytes = head.bytes + self.leader.log().bytes_from(head.end);
        head.manifest.is_none()
            || head.end.max(self.local_start()) < until
            || head.manifest_start < head.log_start(self.local_start())
            || head.oldest.is_some_and(|oldest| self.is_expired(&oldest, head.start, total_bytes))
            || head.topic_checksum != self.policy.topic.checksum()
    }

    /// `total_bytes` counts each record once: failed uploads and local copies are not in it.
    fn is_expired(&self, oldest: &Entry, start: Offset, total_bytes: u64) -> bool {
        let Retention { ms, bytes } = self.policy.retention;
        let newest_ms = oldest.newest_ms(self.leader.log().config().retention_by_timestamp);
        let age_ms = self.cache.reactor().expiry_clock_ms(ms).saturating_sub(newest_ms);
        oldest.end <= start
            || oldest.end <= self.retention_limit.get()
                && (ms >= 0 && age_ms > ms
                    || u64::try_from(bytes).is_ok_and(|bytes| total_bytes - oldest.bytes >= bytes))
    }

    fn new_id(&self, serial: u64) -> ObjectId {
        ObjectId::new(self.cache.reactor(), serial, self.leader.epoch())
    }

    /// Returns a copy of the head's manifest with the next serial.
    async fn successor(&self, head: &Head) -> Result<Manifest, Error> {
        let (id, topic) = (self.new_id(head.serial + 1), self.policy.topic.clone());
        let mut manifest = match head.manifest {
            Some(old) => {
                let old = self.cache.manifest(&self.directory, old, OnMiss::Wait).await?;
                Manifest { id, topic, ..(*old).clone() }
            }
            None => Manifest::new(id, topic),
        };
        manifest.advance_start(head.log_start(self.local_start()));
        manifest.next_producer_id = manifest.next_producer_id.max(self.policy.next_producer_id);
        Ok(manifest)
    }

    async fn upload(&self, manifest: &mut Manifest, until: Offset) -> Result<(), Error> {
        let (log, from) = (self.leader.log(), manifest.end.max(self.local_start()));
        let end = self.head()?.end.max(manifest.end);
        if end < from && from < until {
            let log = log.directory();
            error!(log = %log.display(), "offsets {end}..{from} were lost before they could be \
                uploaded to the remote store");
        }
        let epochs = log.epochs();
        let uploaded = self.uploader.upload(log, from..until, &self.directory, manifest).await;
        manifest.add_epochs(&epochs);
        uploaded
    }

    /// Drops expired segments from the manifest. Returns the keys that it no longer names.
    async fn trim(&self, manifest: &mut Manifest) -> Result<Vec<String>, Error> {
        let local_bytes = self.leader.log().bytes_from(manifest.end);
        let mut garbage = Vec::new();
        while let Some(&oldest) = manifest.entries.first() {
            if oldest.is_page() {
                let entries = self.cache.page(&self.directory, oldest, OnMiss::Wait).await?;
                manifest.entries.splice(..1, entries.iter().copied());
            } else if garbage.len() < TURN_DELETIONS
                && self.is_expired(&oldest, manifest.start, manifest.bytes() + local_bytes)
            {
                manifest.entries.remove(0);
                manifest.advance_start(oldest.end);
            } else {
                break;
            }
            garbage.push(oldest.key(&self.directory));
        }
        Ok(garbage)
    }

    /// Stores the manifest after its new pages, and returns its head.
    async fn write(&self, mut manifest: Manifest) -> Result<Head, Error> {
        let store = self.cache.store();
        manifest.check_invariants();
        while let Some((page, entries)) = manifest.fold(self.new_id(manifest.id.serial)) {
            store.put(&page.key(&self.directory), document::encode(&entries)).await?;
        }
        manifest.check_invariants();
        // A restore may find the manifest although it is never committed.
        self.leader.confirm().await?;
        let (key, object) = (self.directory.manifest(manifest.id), document::encode(&manifest));
        store.put(&key, object.clone()).await?;
        let head = Head::of(&manifest);
        self.cache.insert(&key, Rc::new(manifest), object.len());
        Ok(head)
    }

    /// Replaces `old`, and keeps a log start that DeleteRecords has committed meanwhile.
    async fn commit(&self, old: &Head, mut new: Head) -> Result<(), Error> {
        assert!(new.serial > old.serial, "a serial is committed once");
        new.is_restored = old.is_restored && new.end == old.end;
        let change = |current: Head| {
            (current.serial == old.serial).then(|| new.clone().starting_at(current.start))
        };
        self.leader.commit(&change).await
    }
}
