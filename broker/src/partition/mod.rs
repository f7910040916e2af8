//! A partition that this shard has a replica of: its log, its role, and what of it is acknowledged
//! and visible.
//!
//! Three things are kept apart. *Appended*: in the log, with an offset. *Durable*: on disk.
//! *Visible*: below the high watermark, so consumers see it. On a durable topic
//! (`ringlane.durable`, the default) a replica counts only its durable end towards the high
//! watermark. Elsewhere it counts its log end, as Kafka does, as far as `flush.messages` lets it.
//!
//! The leader alone decides the high watermark: the least end of all replicas in sync, or of a
//! quorum of them (the crate `broker/core/isr`). A follower receives it.
//! Invariant, asserted where it moves: log start ≤ high watermark ≤ log end. It goes back only
//! where an unclean election has truncated the log.

use std::cell::{Cell, OnceCell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use ringlane_batch::{
    HighWatermark, LastStableOffset, LeaderEpoch, Offset, PartitionIndex, Sequence, TopicId,
};
use ringlane_config::TopicConfig;
use ringlane_controller::BrokerId;
use ringlane_coordinator::group::Producer;
use ringlane_isr::{CommitRule, Doubts, Replicas};
use ringlane_mirror::Access;
use ringlane_reactor::{Instant, Notified, Notify, Reactor};
use ringlane_storage::{
    AcknowledgeableListener, AppendError, Appended, BatchBuffer, Log, LogConfig, Origin,
    ProducerAges, StorageError, TransactionVersion, Verification,
};

mod append_gate;
mod full_disks;
mod handle;
mod handoff;
mod readers;
mod reading;
mod remote;
mod replication;
mod usage;
mod visible;
mod waiting;

pub(crate) use append_gate::AppendGate;
pub(crate) use full_disks::FullDisks;
pub(crate) use handle::PartitionHandle;
pub(crate) use handoff::{Handoff, Handoffs};
use readers::Readers;
pub(crate) use readers::Watch;
pub(crate) use reading::{Allowed, Batches, Read, ReadPoint};
pub(crate) use remote::RemoteLog;
pub(crate) use replication::Alignment;
use usage::Usage;
use visible::VisibleBytes;
use waiting::{Acknowledged, Waiting};
pub(crate) use waiting::{Acks, Outcome, Wait, Waiter};

/// Which partition: its topic's id and its index.
pub(crate) type PartitionKey = (TopicId, PartitionIndex);

/// What this replica does.
enum Role {
    /// Leads the partition and tracks each follower's progress.
    Leader(Box<Replicas>),
    /// It follows that broker, or waits for an election.
    Follower(Option<BrokerId>),
}

/// Whether this shard still serves the replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Status {
    Serving,
    /// The broker shuts down. What becomes durable until the log is closed is still acknowledged.
    Stopping,
    /// Another shard takes it over, so clients must retry.
    HandedOver,
    /// Its topic was deleted, or this replica was reassigned or is being replaced.
    Deleted,
}

/// Notified when a leader's log end or high watermark moves, or what a follower may acknowledge.
pub(crate) trait Observer {
    /// Called with nothing of the partition borrowed.
    fn notify(&self, partition: &Partition, appended: Option<&NewBatch>);
}

/// The batch with which a leader's log ends.
pub(crate) struct NewBatch {
    pub(crate) base: Offset,
    pub(crate) bytes: Bytes,
}

/// What the cluster image says of a partition to one of its replicas.
#[derive(Clone, Copy)]
pub(crate) struct Assignment<'a> {
    /// This broker.
    pub(crate) own: BrokerId,
    pub(crate) state: &'a ringlane_controller::Partition,
    /// `min.insync.replicas`, at most as many as there are.
    pub(crate) min_in_sync: usize,
    pub(crate) rule: CommitRule,
}

/// A partition that this shard has a replica of.
pub(crate) struct Partition {
    /// The topic's name.
    pub(crate) topic: Arc<str>,
    /// Its identity.
    pub(crate) key: PartitionKey,
    /// For replication and log maintenance. Handlers use the partition's methods instead.
    pub(crate) log: Log,
    /// The records before the local log, once the partition has been tiered.
    pub(crate) remote: OnceCell<Rc<RemoteLog>>,
    /// Set while a leader that restarted after a crash waits for its followers.
    pub(crate) append_gate: RefCell<Option<Rc<AppendGate>>>,
    /// Which logs may be snapshots.
    pub(crate) doubts: RefCell<Doubts>,
    /// The followers that this leader rejects, because they have committed records that it lacks.
    pub(crate) forked: RefCell<Vec<BrokerId>>,
    /// A metadata version at which this process was live and in the ISR, or 0.
    pub(crate) in_sync_at: Cell<u64>,
    /// Whether only a mirror may append.
    pub(crate) access: Cell<Access>,
    pub(crate) usage: Usage,
    role: RefCell<Role>,
    leader_epoch: Cell<LeaderEpoch>,
    /// The epoch since which this broker leads without a break, and where the log ended then.
    elected: Cell<(LeaderEpoch, Offset)>,
    /// Shared by the partitions of the topic.
    config: RefCell<Rc<TopicConfig>>,
    high_watermark: Cell<HighWatermark>,
    /// The log start that was last sent to clients.
    reported_log_start: Cell<Offset>,
    /// What the disk has read for consumers, and they have not fetched yet.
    read_ahead_bytes: Cell<u32>,
    readers: Readers,
    /// Where the log ended when it was opened.
    recovered_end: Offset,
    visible_bytes: Cell<VisibleBytes>,
    appended: Notify,
    /// Notified when the settings, the role or the status change, or followers commit records.
    changed: Notify,
    /// Its log is being truncated to match the leader's. It takes no other role until that ends.
    is_truncating: Cell<bool>,
    /// Its disk is full or failing, so it must stay out of the ISR.
    is_unfit: Cell<bool>,
    status: Cell<Status>,
    full_disks: Rc<FullDisks>,
    waiting: Waiting,
    observers: RefCell<Vec<Weak<dyn Observer>>>,
}

/// Ready at the next change of a partition; see [`Partition::changed`].
pub(crate) struct Changed {
    durable: Notified,
    /// Of a log that is not durable.
    appended: Option<Notified>,
    changed: Notified,
}

impl Future for Changed {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let events = [Some(&mut this.durable), this.appended.as_mut(), Some(&mut this.changed)];
        let mut is_ready = false;
        for event in events.into_iter().flatten() {
            is_ready |= Pin::new(event).poll(cx).is_ready();
        }
        if is_ready { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Why a record that was appended will not be acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Unacknowledged {
    /// The topic was deleted.
    Gone,
    /// The broker is being stopped.
    Stopping,
    /// The log went offline.
    LogOffline,
    /// Another broker leads, and may not have the record.
    NotLeader,
    /// Too few replicas are in sync since it was appended.
    NotEnoughReplicas,
}

impl Partition {
    /// Opens a replica, which gets its role from [`Partition::update`]. `committed` is the high
    /// watermark of an earlier run, or `None` for an only replica, which needs none.
    pub(crate) fn open(
        topic: Arc<str>,
        key: PartitionKey,
        log: Log,
        config: impl Into<Rc<TopicConfig>>,
        full_disks: Rc<FullDisks>,
        committed: Option<Offset>,
    ) -> Rc<Self> {
        let log_end = log.log_end().offset();
        let committed = match committed {
            // Only committed records are deleted or compacted.
            Some(committed) => {
                committed.min(log_end).max(log.log_start().offset()).max(log.compacted_end())
            }
            None => log.acknowledgeable_end(),
        };
        let visible_bytes = VisibleBytes::new(log.size_bytes(), committed >= log_end);
        let partition = Rc::new_cyclic(|this| Self {
            topic,
            key,
            recovered_end: log_end,
            read_ahead_bytes: Cell::new(0),
            reported_log_start: Cell::new(log.log_start().offset()),
            readers: Readers::default(),
            usage: Usage::new(log.reactor().now(), log.size_bytes()),
            log,
            remote: OnceCell::new(),
            append_gate: RefCell::default(),
            doubts: RefCell::default(),
            forked: RefCell::default(),
            in_sync_at: Cell::new(0),
            access: Cell::default(),
            role: RefCell::new(Role::Follower(None)),
            leader_epoch: Cell::new(LeaderEpoch::NONE),
            elected: Cell::new((LeaderEpoch::NONE, Offset::ZERO)),
            config: RefCell::new(config.into()),
            high_watermark: Cell::new(HighWatermark::at(committed)),
            visible_bytes: Cell::new(visible_bytes),
            appended: Notify::new(),
            changed: Notify::new(),
            is_truncating: Cell::new(false),
            is_unfit: Cell::new(false),
            status: Cell::new(Status::Serving),
            full_disks,
            waiting: Waiting::new(this.clone()),
            observers: RefCell::default(),
        });
        let listener: Weak<Self> = Rc::downgrade(&partition);
        partition.log.set_listener(listener);
        partition
    }

    /// Returns the epoch of the leader, whoever that is.
    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch.get()
    }

    /// Returns whether this replica leads.
    pub(crate) fn leads(&self) -> bool {
        matches!(&*self.role.borrow(), Role::Leader(_))
    }

    /// Returns whether this replica has led without interruption since `epoch`.
    pub(crate) fn has_led_since(&self, epoch: LeaderEpoch) -> bool {
        self.leads() && self.elected.get().0 <= epoch
    }

    /// Returns whether it belongs to a mirror, and so takes no other appends.
    pub(crate) fn is_mirror(&self) -> bool {
        self.access.get() != Access::Writable
    }

    /// Returns whether appends still wait for other replicas, which may have a longer log.
    pub(crate) fn is_gated(&self) -> bool {
        self.append_gate.borrow().as_ref().is_some_and(|gate| !gate.is_clear())
    }

    /// Returns whom this replica follows.
    pub(crate) fn followed(&self) -> Option<BrokerId> {
        match &*self.role.borrow() {
            Role::Leader(_) => None,
            Role::Follower(leader) => *leader,
        }
    }

    /// Calls `f` with the state of the followers, if this replica leads.
    fn with_replicas<T>(&self, f: impl FnOnce(&mut Replicas) -> T) -> Option<T> {
        match &mut *self.role.borrow_mut() {
            Role::Leader(replicas) => Some(f(replicas)),
            Role::Follower(_) => None,
        }
    }

    /// Returns whether so many replicas are in sync as `acks=all` asks for: `min.insync.replicas`,
    /// but no more than there are (Kafka's `Partition.effectiveMinIsr`).
    pub(crate) fn has_enough_in_sync(&self) -> bool {
        self.with_replicas(|replicas| replicas.has_enough_in_sync()).unwrap_or(false)
    }

    /// Returns whether a record must reach other brokers, too.
    pub(crate) fn has_others(&self) -> bool {
        self.with_replicas(|replicas| !replicas.is_alone()).unwrap_or(false)
    }

    /// Returns whether this replica leads, and that of `broker` is in sync.
    pub(crate) fn is_in_sync(&self, broker: BrokerId) -> bool {
        self.with_replicas(|replicas| replicas.is_in_sync(broker)).unwrap_or(false)
    }

    /// Returns whether producers may wait for the follower on `broker`.
    pub(crate) fn is_awaited(&self, broker: BrokerId) -> bool {
        self.with_replicas(|replicas| replicas.is_awaited(broker)).unwrap_or(false)
    }

    /// Returns the other brokers whose replica may be in sync by now. Nothing where another one
    /// leads.
    pub(crate) fn others_in_sync(&self) -> Vec<BrokerId> {
        self.with_replicas(|replicas| replicas.others_in_sync().collect()).unwrap_or_default()
    }

    /// Returns how many of the replicas that could be elected need not confirm that this one leads.
    pub(crate) fn spared_confirmations(&self) -> usize {
        self.with_replicas(|replicas| replicas.spared_confirmations()).unwrap_or(0)
    }

    /// Returns the replica on one of `brokers` from which a consumer at `offset` can go on
    /// (KIP-392). Nothing where another broker leads.
    pub(crate) fn nearest(&self, brokers: &[BrokerId], offset: Offset) -> Option<BrokerId> {
        if brokers.is_empty() || offset < self.log.log_start().offset() {
            return None;
        }
        self.with_replicas(|replicas| replicas.most_caught_up(brokers, offset)).flatten()
    }

    /// Returns how many replicas are not in sync, and the most records that one of them lacks.
    /// Nothing where another broker leads.
    pub(crate) fn lag(&self) -> Option<(usize, i64)> {
        let log_end = self.log.log_end().offset();
        self.with_replicas(|replicas| (replicas.out_of_sync(), replicas.lag(log_end)))
    }

    /// Returns the topic's settings.
    pub(crate) fn config(&self) -> Rc<TopicConfig> {
        self.config.borrow().clone()
    }

    /// Applies new settings.
    pub(crate) fn set_config(&self, config: Rc<TopicConfig>, log_config: Rc<LogConfig>) {
        self.log.set_config(log_config);
        *self.config.borrow_mut() = config;
        self.changed.notify_all();
    }

    /// Applies a new cluster image. Returns whether this replica has gained or lost leadership.
    pub(crate) fn update(&self, assignment: Assignment<'_>) -> bool {
        let Assignment { own, state, min_in_sync, rule } = assignment;
        let is_new_epoch = state.leader_epoch > self.leader_epoch.get();
        assert!(state.leader_epoch >= self.leader_epoch.get(), "a leader epoch never goes back");
        self.leader_epoch.set(state.leader_epoch);
        self.log.fence(state.leader_epoch);
        let sizes = (self.visible_bytes.get().appended(), self.log.size_bytes());
        self.usage.set_in_sync(state.isr.contains(&own), self.log.reactor().now(), sizes);
        let (led, leads) = (self.leads(), state.leader == Some(own));
        if leads && (is_new_epoch || !led) {
            self.log.assign_epoch(state.leader_epoch);
        }
        if leads && !led {
            self.elected.set((state.leader_epoch, self.log.log_end().offset()));
        }
        let mut has_changed = is_new_epoch || led != leads;
        if !leads {
            if let Some(gate) = self.append_gate.take() {
                gate.open();
            }
            self.forked.take();
            *self.role.borrow_mut() = Role::Follower(state.leader);
        } else if has_changed {
            // Also for a leader that stays: followers may have truncated in an epoch between.
            let mut replicas = Replicas::new(own, state, min_in_sync);
            replicas.set_rule(rule);
            replicas.require_deleted_before(self.log.log_start().offset());
            *self.role.borrow_mut() = Role::Leader(Box::new(replicas));
        } else {
            let update = |all: &mut Replicas| all.update(state, min_in_sync) | all.set_rule(rule);
            has_changed = self.with_replicas(update) == Some(true);
        }
        if leads {
            // A smaller ISR may have committed more, which waiting fetches must learn.
            self.advance_high_watermark();
        }
        self.notify_waiting();
        if has_changed {
            self.notify_readers();
            self.changed.notify_all();
            self.notify_observers();
        }
        self.check_invariants();
        led != leads
    }

    /// Does nothing in a release build.
    fn check_invariants(&self) {
        if !cfg!(debug_assertions) || self.is_truncating.get() || !self.log.is_online() {
            return;
        }
        let (start, end) = (self.log.log_start().offset(), self.log.log_end().offset());
        assert!(start <= end && self.log.acknowledgeable_end() <= end, "durable is appended");
        assert!(self.high_watermark.get().offset() <= end, "visible is appended");
        assert!(self.elected.get().0 <= self.leader_epoch.get(), "an election has its epoch");
        match &*self.role.borrow() {
            Role::Leader(replicas) => replicas.check_invariants(),
            Role::Follower(_) => assert!(!self.is_gated(), "only a leader gates its appends"),
        }
    }

    /// Returns whether the log went offline before all recovered records became visible. An earlier
    /// run may have served them, and a consumer that gets a lower end would reset its offset.
    pub(crate) fn hides_records(&self) -> bool {
        self.high_watermark().offset() < self.recovered_end && !self.log.is_online()
    }

    /// Returns whether an earlier leader's high watermark may have been above this one (KIP-207).
    pub(crate) fn is_undecided(&self) -> bool {
        self.has_others() && self.high_watermark().offset() < self.elected.get().1
            || self.is_unconfirmed()
    }

    /// Returns whether the coordinator must confirm the producer's transaction before an append.
    pub(crate) fn begin_verification(
        &self,
        producer: Producer,
        first_sequence: Sequence,
        version: TransactionVersion,
    ) -> Verification {
        self.log.begin_verification(producer.id, producer.epoch, first_sequence, version)
    }

    /// Advances the local log start to `offset`, durably, and returns it. Remote records stay:
    /// `tiering::delete_records_before` deletes in both tiers.
    pub(crate) async fn delete_records_before(
        &self,
        offset: Offset,
    ) -> Result<Offset, StorageError> {
        Ok(self.log.delete_records_before(offset, self.high_watermark()).await?.offset())
    }

    /// Appends one validated batch. It is neither durable nor visible yet: see
    /// [`Partition::acknowledged`]. Appends happen in the order in which their futures are first
    /// polled.
    ///
    /// # Errors
    /// As [`Log::append`].
    pub(crate) async fn append(
        &self,
        batch: &mut [u8],
        origin: Origin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.append_buffer(&mut batch.into(), origin, now_ms).await
    }

    /// Like [`Partition::append_buffer`], and `None` if that would have to wait.
    pub(crate) fn try_append(
        &self,
        batch: &mut BatchBuffer<'_>,
        origin: Origin,
        now_ms: i64,
    ) -> Option<Result<Appended, AppendError>> {
        let epoch = self.leader_epoch.get();
        if self.append_gate.borrow().is_some() {
            return None;
        }
        if let Err(error) = self.admit(origin, epoch) {
            return Some(Err(error));
        }
        let outcome = self.log.try_append(batch, epoch, origin, now_ms)?;
        Some(self.note_append(outcome, batch, now_ms))
    }

    /// Like [`Partition::append`], for a batch whose memory the log may keep.
    pub(crate) async fn append_buffer(
        &self,
        batch: &mut BatchBuffer<'_>,
        origin: Origin,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        let epoch = self.leader_epoch.get();
        if self.append_gate.borrow().is_some() {
            // Boxed, so that the usual append does not carry its state.
            Box::pin(self.pass_append_gate(origin)).await?;
        }
        self.admit(origin, epoch)?;
        let appended = self.log.append_buffer(batch, epoch, origin, now_ms).await;
        let appended = self.note_append(appended, batch, now_ms)?;
        // While it waited, the log was found to precede later uploads, and will restart after them.
        if origin != Origin::Replication
            && self.remote.get().is_some_and(|remote| remote.restarts_at.get().is_some())
        {
            return Err(AppendError::FencedLeaderEpoch { found: epoch, current: epoch });
        }
        Ok(appended)
    }

    /// Dates the producers of the mirrored batches before `end` by their timestamps, as Kafka does.
    pub(crate) fn date_mirrored(&self, end: Offset) {
        let ages = ProducerAges::by_timestamps(self.leader_epoch.get(), end);
        self.log.producer_state().date_copies(Some(ages));
    }

    /// Checks a batch that has passed the append gate, and has it cached if a fetch waits for it.
    fn admit(&self, origin: Origin, epoch: LeaderEpoch) -> Result<(), AppendError> {
        if origin != Origin::Replication && (!self.leads() || self.is_mirror()) {
            // Another was elected since the request was admitted. The batch must not get its epoch.
            let (found, current) = (self.elected.get().0, epoch);
            return Err(AppendError::FencedLeaderEpoch { found, current });
        }
        if self.readers.take_is_awaited() {
            self.log.enable_batch_cache();
        }
        Ok(())
    }

    fn note_append(
        &self,
        appended: Result<Appended, AppendError>,
        batch: &mut BatchBuffer<'_>,
        now_ms: i64,
    ) -> Result<Appended, AppendError> {
        self.full_disks.observe(&self.log, &appended, now_ms);
        let appended = appended?;
        let mut visible_bytes = self.visible_bytes.get();
        visible_bytes.append(batch.bytes().len(), appended.last_offset.plus(1));
        self.visible_bytes.set(visible_bytes);
        let now = self.log.reactor().coarse_now();
        self.usage.note_append(now, visible_bytes.appended(), || self.log.size_bytes());
        self.appended.notify_all();
        let is_committed = self.high_watermark.get().offset() > appended.last_offset;
        if is_committed || !self.config.borrow().durable {
            // No commit follows that would make its bytes visible.
            self.advance_high_watermark();
        }
        if self.has_others() {
            let bytes = self.log.share_appended(batch);
            self.notify_observers_of(Some(&NewBatch { base: appended.base_offset, bytes }));
        } else if self.log.acknowledgeable_end() > appended.last_offset {
            // No commit follows that would make a follower acknowledge it.
            self.notify_observers();
        }
        self.check_invariants();
        Ok(appended)
    }

    /// Waits until everything before `end`, which was appended in `epoch`, may be acknowledged as
    /// `acks` asks. After [`Acks::All`] a client may also read it.
    ///
    /// # Errors
    /// When the log went offline, the topic was deleted or another broker was elected first.
    pub(crate) fn acknowledged(
        &self,
        end: Offset,
        epoch: LeaderEpoch,
        acks: Acks,
    ) -> Acknowledged<'_> {
        Acknowledged::new(self, end, epoch, acks)
    }

    /// Like [`Partition::acknowledged`], without a task: `waiter` is called with the outcome, by
    /// this function or by the commit that decides it.
    pub(crate) fn when_acknowledged(&self, wait: Wait, waiter: Rc<dyn Waiter>) {
        self.waiting.add(self, wait, waiter);
    }

    /// Ends the waits with a deadline when that has passed.
    pub(crate) fn expire_waits_from(&self, reactor: &Reactor, deadline: Instant) {
        self.waiting.set_timer(reactor, deadline);
    }

    /// Returns how the wait for an acknowledgement has ended, if it has.
    fn acknowledgement(
        &self,
        end: Offset,
        epoch: LeaderEpoch,
        acks: Acks,
    ) -> Option<Result<(), Unacknowledged>> {
        let leads_still = self.has_led_since(epoch);
        if leads_still && self.acknowledged_end(acks) >= end {
            return Some(Ok(()));
        }
        // First, because a closed log is offline, too.
        match (self.status(), self.log.is_online()) {
            (Status::Deleted, _) => return Some(Err(Unacknowledged::Gone)),
            (Status::HandedOver, _) | (Status::Stopping, false) => {
                return Some(Err(Unacknowledged::Stopping));
            }
            (Status::Serving, false) => return Some(Err(Unacknowledged::LogOffline)),
            (Status::Serving | Status::Stopping, true) => {}
        }
        if !leads_still {
            return Some(Err(Unacknowledged::NotLeader));
        }
        if self.is_interrupted() {
            return Some(Err(Unacknowledged::LogOffline));
        }
        let is_refused = acks == Acks::All && !self.has_enough_in_sync();
        is_refused.then_some(Err(Unacknowledged::NotEnoughReplicas))
    }

    /// Returns whether a coordinator keeps its state in the partition.
    pub(crate) fn is_internal(&self) -> bool {
        matches!(&*self.topic, "__consumer_offsets" | "__transaction_state" | "__share_group_state")
    }

    /// Returns whether producers must not wait, because the disk hangs.
    fn is_interrupted(&self) -> bool {
        self.log.is_interrupted() && !self.is_internal()
    }

    fn acknowledged_end(&self, acks: Acks) -> Offset {
        match acks {
            Acks::All => self.high_watermark().offset(),
            // What was visible of a topic that becomes durable stays acknowledged.
            Acks::Leader => self.log.acknowledgeable_end().max(self.high_watermark.get().offset()),
        }
    }

    /// Returns the end of what consumers may see.
    pub(crate) fn high_watermark(&self) -> HighWatermark {
        let stored = self.high_watermark.get();
        if self.is_truncating.get() {
            // The log's bounds move in several steps, and the stored value follows after the last.
            return self.within_log(stored.offset());
        }
        debug_assert_eq!(stored, self.within_log(self.committed_end()), "an advance is missing");
        stored
    }

    /// Kafka's `maybeIncrementHighWatermark`. It must follow every change of the log's ends, of the
    /// ISR, and of a follower's progress. Returns whether the high watermark has risen.
    fn advance_high_watermark(&self) -> bool {
        self.set_high_watermark(self.committed_end())
    }

    fn committed_end(&self) -> Offset {
        let own = self.log.acknowledgeable_end();
        let committed = self.with_replicas(|replicas| replicas.committed_end(own)).flatten();
        // What is visible stays so, also if a topic becomes durable and has not synced it yet.
        committed.unwrap_or(Offset::ZERO).max(self.high_watermark.get().offset())
    }

    fn within_log(&self, end: Offset) -> HighWatermark {
        HighWatermark::at(end.clamp(self.log.log_start().offset(), self.log.log_end().offset()))
    }

    /// Makes the records before `end` visible. Returns whether the high watermark has risen.
    fn set_high_watermark(&self, end: Offset) -> bool {
        let log_end = self.log.log_end().offset();
        assert!(end <= log_end || self.is_truncating.get(), "visible is appended");
        let new = self.within_log(end);
        let old = self.high_watermark.replace(new);
        let mut visible_bytes = self.visible_bytes.get();
        visible_bytes.make_visible(new.offset(), log_end);
        self.visible_bytes.set(visible_bytes);
        if new != old {
            self.log.forget_stable_transactions(new);
            self.notify_readers();
        }
        new > old
    }

    /// Returns the lower and the upper bound of the visible bytes. They are equal when everything
    /// is visible. They count from the same origin as long as the role stays.
    pub(crate) fn visible_bytes(&self) -> (u64, u64) {
        let visible_bytes = self.visible_bytes.get();
        (visible_bytes.least(), visible_bytes.most())
    }

    /// Returns the end of what `read_committed` consumers may see: what lies before all open
    /// transactions.
    pub(crate) fn last_stable_offset(&self) -> LastStableOffset {
        self.log.last_stable_offset(self.high_watermark())
    }

    /// Ready at the next change of what is visible, of the log's health, of the role or of the
    /// settings, or when the partition goes.
    pub(crate) fn changed(&self) -> Changed {
        let appended = (!self.config.borrow().durable).then(|| self.appended.notified());
        Changed { durable: self.log.durable_changed(), appended, changed: self.changed.notified() }
    }

    /// Ends the requests that wait, because the replica is deleted. Before its log is closed.
    pub(crate) fn end(&self) {
        // During a shutdown, clients are sent to another leader in any case.
        self.remove(if self.is_stopping() { Status::HandedOver } else { Status::Deleted });
    }

    /// Like [`Partition::end`], for a replica that moves to another shard.
    pub(crate) fn hand_over(&self) {
        self.remove(Status::HandedOver);
    }

    fn remove(&self, status: Status) {
        self.status.set(status);
        self.notify_readers();
        self.changed.notify_all();
        self.notify_waiting();
    }

    /// Sends clients to another leader, because the broker shuts down. Before its log is closed,
    /// which then does not count as a failed disk.
    pub(crate) fn stop(&self) {
        debug_assert!(!self.is_gone(), "the shard has removed it");
        self.status.set(Status::Stopping);
        self.notify_readers();
    }

    pub(crate) fn status(&self) -> Status {
        self.status.get()
    }

    /// Returns whether clients must look for the leader again.
    pub(crate) fn is_stopping(&self) -> bool {
        matches!(self.status(), Status::Stopping | Status::HandedOver)
    }

    /// Returns whether this shard no longer has the replica.
    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.status(), Status::Deleted | Status::HandedOver)
    }

    /// Notifies `observer` of changes until it is dropped.
    pub(crate) fn observe(&self, observer: Weak<dyn Observer>) {
        let mut observers = self.observers.borrow_mut();
        observers.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&observer));
        observers.push(observer);
    }

    fn notify_observers(&self) {
        self.notify_observers_of(None);
    }

    fn notify_observers_of(&self, appended: Option<&NewBatch>) {
        // By index, so that the list is neither copied nor borrowed during a call.
        let observers =
            (0..).map_while(|index: usize| self.observers.borrow().get(index).map(Weak::upgrade));
        observers.flatten().for_each(|observer| observer.notify(self, appended));
    }

    /// Ends the waits for an acknowledgement that have their outcome.
    fn notify_waiting(&self) {
        self.waiting.end_decided(self);
    }

    /// Puts the partition on the ready list of each fetch that has read it. To be called after a
    /// change of the high watermark, log start, role or health, before a response can reveal it.
    fn notify_readers(&self) {
        self.readers.notify(self);
    }
}

impl AcknowledgeableListener for Partition {
    fn acknowledgeable_end_moved(&self) {
        let has_moved = self.advance_high_watermark();
        if !self.log.is_online() {
            self.notify_readers();
        }
        self.notify_waiting();
        self.check_invariants();
        if has_moved || !self.leads() {
            self.notify_observers();
        }
    }

    fn start_moved(&self) {
        self.advance_high_watermark();
        self.notify_readers();
        self.notify_observers();
    }
}

#[cfg(test)]
pub(crate) mod tests;
