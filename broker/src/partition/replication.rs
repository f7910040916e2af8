//! What replication does to a partition: on the leader it tracks the followers, and on a follower
//! it brings the log in line with the leader's.

use std::time::Duration;

use ringlane_batch::{HighWatermark, LeaderEpoch, Offset};
use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_isr::{
    Ack, Check, Divergence, IncompleteCopy, LeaderLog, LogSummary, Replicas, Subscriber, WantedIsr,
};
use ringlane_reactor::Instant;
use ringlane_storage::{AcknowledgeableListener, AppendError, CopySource, Origin, StorageError};

use super::visible::VisibleBytes;
use super::{AppendGate, Partition, Status, Unacknowledged};

/// What a follower does to its log before it appends the leader's batches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Alignment {
    /// Truncates it to this offset.
    Truncate(Offset),
    /// Empties it at `start`, and inherits the leader's purged end.
    Reset { start: Offset, purged_end: Offset },
}

/// The leader's side.
impl Partition {
    /// Returns the log's append times as a follower or a mirror gets them, and where they end.
    pub(crate) fn append_ages(&self, now_ms: i64) -> (Offset, Vec<(i64, i64)>) {
        let dating = self.log.dating();
        let end = self.log_end().max(dating.copied_end().unwrap_or(Offset::ZERO));
        (end, dating.times().into_iter().map(|time| time.to_age(now_ms)).collect())
    }

    /// Takes the [`Self::append_ages`] of the log that this one copies. Without `ages`, the batches
    /// before `end` age by their timestamps alone.
    pub(crate) fn date_copies(&self, end: Offset, ages: Option<Vec<(i64, i64)>>, now_ms: i64) {
        let time = |age| ringlane_storage::AppendTime::from_age(age, now_ms);
        let times = ages.map(|ages| ages.into_iter().map(time).collect());
        self.log.dating().copy(times, self.leader_epoch(), end);
    }

    /// Returns what replicas compare of their logs.
    pub(crate) fn summary(&self) -> LogSummary {
        let (start, end) = (self.log.log_start().offset(), self.log.log_end().offset());
        LogSummary::new(start, Some(self.high_watermark().offset()), end, self.log.epochs())
    }

    /// Returns whether `other` is longer than this log, or as long and has deleted more records.
    /// The start of a tiered log is in the metadata.
    pub(crate) fn is_behind(&self, other: &LogSummary) -> bool {
        let starts_later = other.start > self.log_start() && !self.is_tiered();
        other.end > self.log_end() || other.end == self.log_end() && starts_later
    }

    /// Returns a count that rises by the size of each appended batch while this replica leads.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.visible_bytes.get().appended()
    }

    /// Returns whether the topic's settings allow committed records to be lost.
    pub(crate) fn accepts_loss(&self) -> bool {
        let config = self.config();
        !config.durable || config.unclean_leader_election_enable
    }

    /// Returns whether this leader may lack committed records, as far as other logs have shown. Its
    /// log end then says nothing to clients.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.append_gate.borrow().as_ref().is_some_and(|gate| gate.is_unconfirmed())
    }

    /// Waits at the append gate, and removes it after the last append that waited.
    ///
    /// # Errors
    /// When the gate refuses a client, which then retries as after a change of the leader.
    pub(super) async fn pass_append_gate(&self, origin: Origin) -> Result<(), AppendError> {
        let Some(gate) = self.append_gate.borrow().clone() else { return Ok(()) };
        let has_passed = gate.pass(matches!(origin, Origin::Client | Origin::Verified(_))).await;
        self.append_gate.borrow_mut().take_if(|gate| gate.is_clear());
        let epoch = self.leader_epoch();
        let refusal = AppendError::FencedLeaderEpoch { found: epoch, current: epoch };
        if has_passed { Ok(()) } else { Err(refusal) }
    }

    /// Ends the wait at this partition's `gate`.
    pub(crate) fn open_gate(&self, gate: &AppendGate) {
        gate.open();
        self.changed.notify_all();
    }

    /// Returns the offset that a follower must have reached to keep its log. If this leader was
    /// elected as an incomplete copy, any older log may have records that it lacks.
    pub(crate) fn purged_end(&self) -> Offset {
        let is_incomplete = self.log.required_end() > self.log.log_end().offset();
        if is_incomplete { self.elected.get().1.plus(1) } else { self.log.purged_end() }
    }

    /// Returns this log as it is compared with a follower's.
    pub(crate) fn leader_log(&self) -> LeaderLog {
        let (compacted_end, purged_end) = (self.log.compacted_end(), self.purged_end());
        LeaderLog { summary: self.summary(), compacted_end, purged_end }
    }

    /// Returns what a follower that begins to copy this log must remember of it.
    pub(crate) fn as_copy_source(&self) -> CopySource {
        let (leader_epoch, log_end) = (self.leader_epoch(), self.log.log_end().offset());
        let last = self.log.epochs().into_iter().rfind(|(_, start)| *start < log_end);
        let last_batch_epoch = last.map_or(leader_epoch, |(epoch, _)| epoch);
        // A complete copy is as clean as its sources were, wherever its own cleaner has come to.
        let compaction = self.log.compaction();
        let copied =
            compaction.source().map(|it| it.cleaned_end).filter(|it| *it <= self.elected.get().1);
        let cleaned_end = compaction.cleaned_end().max(copied.unwrap_or(Offset::ZERO));
        CopySource { leader_epoch, last_batch_epoch, log_end, cleaned_end }
    }

    /// Compares a follower's log with this one, and starts its subscription unless one of them has
    /// lost records. `None` when the subscription is rejected without a result.
    pub(crate) fn subscribe(&self, subscriber: Subscriber, log: &LogSummary) -> Option<Divergence> {
        let leader = self.leader_log();
        let divergence =
            self.with_replicas(|replicas| replicas.subscribe(subscriber, log, &leader));
        if let Some(gate) = &*self.append_gate.borrow()
            && divergence.flatten().is_some_and(|found| found != Divergence::LeaderLostRecords)
        {
            // Only an electable replica can show that a later log start comes from a deletion.
            let is_unclear = self.is_behind(log) && [log.start, self.log_end()].contains(&log.end);
            let has_committed = Some(log.end) >= leader.summary.high_watermark && !is_unclear;
            gate.compared_with(subscriber.broker, has_committed);
            self.changed.notify_all();
        }
        // The high watermark no longer waits for a joining follower that has restarted.
        if self.advance_high_watermark() {
            self.changed.notify_all();
            self.notify_waiting();
        }
        self.update_purge_limit();
        // Another stream of the follower may have lost its subscription.
        self.notify_observers();
        divergence.flatten()
    }

    /// Returns whether the subscription on that stream is still the follower's current one.
    pub(crate) fn is_subscribed(&self, subscriber: Subscriber) -> bool {
        self.with_replicas(|replicas| replicas.is_subscribed(subscriber)).unwrap_or(false)
    }

    /// Returns whether a stream's follower is in the ISR, if it is subscribed to this leader in
    /// `epoch`.
    pub(crate) fn is_stream_in_sync(&self, to: Subscriber, epoch: LeaderEpoch) -> Option<bool> {
        if self.status() != Status::Serving || self.leader_epoch() != epoch {
            return None;
        }
        self.with_replicas(|all| all.is_subscribed(to).then(|| all.is_in_sync(to.broker)))?
    }

    /// Ends the subscription on that stream.
    pub(crate) fn unsubscribe(&self, subscriber: Subscriber) {
        self.with_replicas(|replicas| replicas.unsubscribe(subscriber));
        self.changed.notify_all();
    }

    /// Notes that a follower's log cannot take records, so that it must leave the ISR.
    pub(crate) fn follower_failed(&self, broker: BrokerId) {
        let log_end = self.log.log_end().offset();
        self.with_replicas(|replicas| replicas.fail(broker, log_end));
        self.notify_observers();
    }

    /// Notes a follower's acknowledgement. Returns whether the ISR must be checked: the follower is
    /// outside it and has caught up or come close, or a proposal waits for acknowledgements.
    pub(crate) fn follower_acknowledged(&self, from: Subscriber, ack: Ack, now: Instant) -> bool {
        let log_end = self.log.log_end().offset();
        let Some((is_in_sync, is_close, was_deleting)) = self.with_replicas(|replicas| {
            let was_deleting = replicas.is_deleting(from.broker);
            replicas.acknowledge(from, ack, log_end, now);
            let is_close = replicas.may_start_joining(from.broker, now);
            (replicas.is_in_sync(from.broker), is_close, was_deleting)
        }) else {
            return false;
        };
        if self.advance_high_watermark() || was_deleting {
            self.changed.notify_all();
            self.notify_waiting();
            self.notify_observers();
        }
        !is_in_sync && (is_close || ack.end >= self.joins_at()) || self.needs_check()
    }

    /// Returns whether enough replicas stay in sync if one fails.
    pub(crate) fn can_spare_a_replica(&self) -> bool {
        self.with_replicas(|replicas| replicas.can_spare_one()).unwrap_or(false)
    }

    /// Returns how far a follower must be to join the ISR.
    fn joins_at(&self) -> Offset {
        // An earlier leader may have acknowledged anything from before the election.
        self.high_watermark.get().offset().max(self.elected.get().1)
    }

    /// Returns the ISR to propose, if any. To be followed by [`Partition::isr_proposal_ended`].
    pub(crate) fn wanted_isr(
        &self,
        image: &ClusterImage,
        now: Instant,
        lag_max: Duration,
    ) -> Option<WantedIsr> {
        // A reassignment could complete, and delete a longer log that has not been compared yet.
        let is_moving =
            || image.partition(&self.topic, self.key.1).is_some_and(|it| it.is_being_reassigned());
        // A follower that joined could be elected, and would not know that its log is unconfirmed.
        // A leader that shuts down must still hand over to one that is in sync.
        let is_handing_over = || {
            let leader = image.partition(&self.topic, self.key.1).and_then(|it| it.leader);
            leader.is_some_and(|it| !image.is_eligible(it)) && !self.others_in_sync().is_empty()
        };
        let must_wait = || is_moving() || self.is_unconfirmed() && !is_handing_over();
        if !self.has_others() || self.is_gated() && must_wait() {
            return None;
        }
        let high_watermark = self.high_watermark().offset();
        let (log_end, joins_at) = (self.log.log_end().offset(), self.joins_at());
        let wanted = |replicas: &mut Replicas| {
            if !replicas.uses_quorum() {
                return replicas.wanted_isr(image, log_end, joins_at, now, lag_max);
            }
            let (topic, durable_end) = (self.key.0, self.log.acknowledgeable_end());
            let state = image.topic_by_id(topic)?.partition(self.key.1)?;
            replicas.wanted_quorum(&Check {
                image,
                topic,
                state,
                durable_end,
                high_watermark,
                log_end,
                joins_at,
                now,
                lag_max,
            })
        };
        let had_joining = self.has_joining();
        let wanted = self.with_replicas(wanted).flatten();
        let has_moved = self.advance_high_watermark();
        if has_moved {
            self.notify_observers();
        }
        if had_joining && !self.has_joining() || has_moved {
            self.acknowledgeable_end_moved();
            self.changed.notify_all();
        }
        wanted
    }

    /// Returns how `state` changes the ISR, if this replica leads.
    pub(crate) fn isr_changes(
        &self,
        state: &ringlane_controller::Partition,
        image: &ClusterImage,
        now: Instant,
        lag_max: Duration,
    ) -> Vec<(BrokerId, ringlane_isr::IsrCause)> {
        let changes = |replicas: &mut Replicas| replicas.changes(state, image, now, lag_max);
        self.with_replicas(changes).unwrap_or_default()
    }

    /// Returns whether the high watermark waits for a follower outside the ISR. Only
    /// [`Partition::wanted_isr`] ends that wait.
    pub(crate) fn has_joining(&self) -> bool {
        self.with_replicas(|replicas| replicas.has_joining()).unwrap_or(false)
    }

    /// Returns whether the high watermark of a quorum may wait until [`Partition::wanted_isr`] is
    /// called again.
    pub(crate) fn needs_check(&self) -> bool {
        self.with_replicas(|replicas| replicas.needs_check()).unwrap_or(false)
    }

    /// Returns the followers outside the ISR that are copying, and how far each has come.
    pub(crate) fn catching_up(&self) -> Vec<(BrokerId, Offset)> {
        self.with_replicas(|replicas| replicas.catching_up()).unwrap_or_default()
    }

    /// Returns the members of the ISR that commits pass by, and by how long each lags.
    pub(crate) fn lagging_members(&self, now: Instant) -> Vec<(BrokerId, Duration)> {
        self.with_replicas(|replicas| replicas.lagging(now)).unwrap_or_default()
    }

    /// Notes whether the controller has accepted the proposed ISR.
    pub(crate) fn isr_proposal_ended(&self, is_accepted: bool) {
        self.with_replicas(|replicas| replicas.proposal_ended(is_accepted));
        self.acknowledgeable_end_moved();
        self.changed.notify_all();
    }

    /// Makes compaction retain the tombstones and markers that a live follower still needs.
    pub(crate) fn update_purge_limit(&self) {
        self.log.set_purge_limit(self.with_replicas(|replicas| replicas.purge_limit()).flatten());
    }

    /// Waits until no replica that could be elected now serves records before `offset`, which this
    /// leader has deleted (KIP-107).
    ///
    /// # Errors
    /// When the partition was deleted or another broker was elected first.
    pub(crate) async fn deleted_on_followers(&self, offset: Offset) -> Result<(), Unacknowledged> {
        self.with_replicas(|replicas| replicas.require_deleted_before(offset));
        loop {
            let changed = self.changed.notified();
            match self.with_replicas(|replicas| replicas.have_deleted_before(offset)) {
                _ if self.is_gone() => return Err(Unacknowledged::Gone),
                None => return Err(Unacknowledged::NotLeader),
                Some(true) => return Ok(()),
                Some(false) => changed.await,
            }
        }
    }
}

/// The follower's side.
impl Partition {
    /// Returns [`Partition::summary`], with what a leader needs to continue an incomplete copy.
    pub(crate) fn follower_summary(&self) -> LogSummary {
        let (log, mut summary) = (&self.log, self.summary());
        let copy = log.compaction().source().map(|source| IncompleteCopy {
            source_epoch: source.leader_epoch,
            last_batch_epoch: source.last_batch_epoch,
            source_end: source.log_end,
            required_end: log.required_end().max(source.cleaned_end),
            // Another replica may have purged the marker of an open transaction.
            cleaned_end: if self.open_from().is_some() { Offset::ZERO } else { source.cleaned_end },
        });
        summary.copy = copy.filter(|copy| summary.end < copy.required_end);
        summary
    }

    /// Returns the first offset of the oldest transaction that has no marker in this log.
    fn open_from(&self) -> Option<Offset> {
        let end = self.log.log_end().offset();
        Some(self.log.last_stable_offset(HighWatermark::at(end)).offset()).filter(|it| *it < end)
    }

    /// Returns where an incomplete copy must be truncated so that it does not end inside its oldest
    /// open transaction. Such a copy cannot be continued if the leader has purged anything.
    pub(crate) fn rewind_of_copy(&self) -> Option<Offset> {
        let source = self.log.compaction().source()?;
        let from = self.open_from().filter(|from| *from >= self.log.log_start().offset());
        from.filter(|_| self.log.log_end().offset() < source.cleaned_end)
    }

    /// Truncates an incomplete copy, which then gets the same records again. As a step of
    /// [`Partition::as_truncation`].
    ///
    /// # Errors
    /// The disk's.
    pub(crate) async fn rewind_copy(&self, end: Offset) -> Result<(), StorageError> {
        self.high_watermark.set(HighWatermark::at(end.min(self.high_watermark().offset())));
        self.apply(Alignment::Truncate(end)).await
    }

    /// Marks this replica as unable to serve, or clears the mark. An unfit follower neither copies
    /// nor acknowledges, and its leader removes it from the ISR.
    pub(crate) fn set_unfit(&self, is_unfit: bool) {
        if self.is_unfit.replace(is_unfit) != is_unfit {
            self.notify_observers();
        }
    }

    /// Returns whether this replica is marked as unfit, or its log is offline.
    pub(crate) fn is_unfit(&self) -> bool {
        self.is_unfit.get() || !self.log.is_online()
    }

    /// Neither leads nor follows until the next update, and fences the epochs before `epoch`.
    pub(crate) fn suspend(&self, epoch: LeaderEpoch) {
        self.log.fence(epoch);
        *self.role.borrow_mut() = super::Role::Follower(None);
        self.notify_readers();
        self.notify_waiting();
        self.changed.notify_all();
    }

    /// Truncates or empties the log. Calls must not overlap, and must be awaited to their end.
    ///
    /// # Errors
    /// The disk's.
    pub(crate) async fn align(&self, alignment: Alignment) -> Result<(), StorageError> {
        self.as_truncation(self.apply(alignment)).await
    }

    /// Runs a step of a truncation. The partition takes no other role or subscription meanwhile.
    pub(crate) async fn as_truncation<T>(&self, step: impl Future<Output = T>) -> T {
        assert!(!self.is_truncating.replace(true), "one truncation at a time");
        let result = step.await;
        self.advance_high_watermark();
        self.is_truncating.set(false);
        self.notify_readers();
        self.changed.notify_all();
        self.notify_observers();
        result
    }

    /// The rare steps are boxed: a returning broker aligns all of its partitions at once, and each
    /// task would be as large as the largest step.
    async fn apply(&self, alignment: Alignment) -> Result<(), StorageError> {
        let before = self.log.log_end();
        let aligned = match alignment {
            Alignment::Truncate(end) => self.truncate(end).await,
            Alignment::Reset { start, purged_end } => Box::pin(self.reset(start, purged_end)).await,
        };
        self.log.forget_unwritten_epochs();
        let is_all_visible = self.high_watermark().offset() >= self.log.log_end().offset();
        if self.log.log_end() != before {
            let size = self.log.size_bytes();
            self.visible_bytes.set(VisibleBytes::new(size, is_all_visible));
            self.usage.restart(self.log.reactor().now(), (size, size));
        }
        aligned
    }

    async fn truncate(&self, end: Offset) -> Result<(), StorageError> {
        if end >= self.log.log_end().offset() {
            return Ok(());
        }
        if end < self.high_watermark.get().offset() {
            let (topic, partition) = (&self.topic, self.key.1.0);
            tracing::warn!(
                %topic, partition, offset = end.0,
                "truncating below the high watermark: the leader does not have these records"
            );
            self.high_watermark.set(HighWatermark::at(end));
        }
        Box::pin(self.log.truncate_to(end)).await.map(drop)
    }

    async fn reset(&self, start: Offset, purged_end: Offset) -> Result<(), StorageError> {
        let log = &self.log;
        let has_state = log.producer_count() > 0 || log.required_end() > start.max(purged_end);
        if log.log_end().offset() != start || log.size_bytes() > 0 || has_state {
            log.reset_to(start).await?;
        }
        log.inherit_compaction(purged_end, purged_end).await
    }

    /// Returns whether its log is being truncated. It must not take another role then: a leader
    /// would serve records that are about to go.
    pub(crate) fn is_truncating(&self) -> bool {
        self.is_truncating.get()
    }

    /// Waits until its log is no longer being truncated.
    pub(crate) async fn truncation_ended(&self) {
        loop {
            let changed = self.changed.notified();
            if !self.is_truncating() {
                return;
            }
            changed.await;
        }
    }

    /// Adopts the leader's high watermark, as far as this log has come.
    pub(crate) fn follow_high_watermark(&self, leaders: Offset) {
        let before = self.high_watermark.get();
        let end = leaders.min(self.log.log_end().offset()).max(before.offset());
        if !self.leads() && self.set_high_watermark(end) {
            self.changed.notify_all();
        }
    }
}
