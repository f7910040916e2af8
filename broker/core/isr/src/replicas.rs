//! The leader's view of its replicas, and what follows from it for the high watermark and the ISR.
//! Plain state over `now`.

mod changes;
mod quorum;

use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_controller::{BrokerId, ClusterImage, Partition, Replica};
use ringlane_reactor::Instant;
use ringlane_sorted::{SortedMap, SortedSet};

use crate::divergence::{self, Divergence, LeaderLog, LogSummary, Standing};
use crate::follower_progress::{Ack, FollowerProgress, Subscriber};
pub use changes::IsrCause;
use quorum::QuorumState;
pub use quorum::{Check, CommitRule};

/// An ISR that the leader proposes: each member with its broker epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WantedIsr {
    /// The state that it replaces. The controller rejects it in any other.
    pub partition_epoch: i32,
    /// The members, the leader first.
    pub isr: Vec<(BrokerId, i64)>,
    /// Under quorum commit, the slack that goes with it.
    pub slack: Option<u8>,
    /// With a slack: the member that shall take over.
    pub successor: Option<BrokerId>,
}

/// The replicas of a partition in one leader epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Replicas {
    own: BrokerId,
    followers: SortedMap<BrokerId, FollowerProgress>,
    /// As the controller has committed them.
    isr: Vec<BrokerId>,
    elr: Vec<BrokerId>,
    partition_epoch: i32,
    min_in_sync: usize,
    /// Those that the controller may yet add to the ISR. The high watermark waits for them.
    asked_for: SortedSet<BrokerId>,
    is_asking: bool,
    /// A follower joins the ISR only after it has deleted the records before this offset.
    deleted_before: Offset,
    quorum: QuorumState,
}

impl Replicas {
    /// Returns the view of a leader that has just been elected.
    pub fn new(own: BrokerId, state: &Partition, min_in_sync: usize) -> Self {
        let mut replicas = Self {
            own,
            followers: SortedMap::new(),
            isr: Vec::new(),
            elr: Vec::new(),
            partition_epoch: state.partition_epoch,
            min_in_sync,
            asked_for: SortedSet::new(),
            is_asking: false,
            deleted_before: Offset::ZERO,
            quorum: QuorumState::default(),
        };
        replicas.update(state, min_in_sync);
        replicas
    }

    /// Applies what the controller has committed. Returns whether anything changed.
    pub fn update(&mut self, state: &Partition, min_in_sync: usize) -> bool {
        let has_changed =
            state.partition_epoch != self.partition_epoch || min_in_sync != self.min_in_sync;
        self.followers.retain(|broker, _| state.is_on(*broker));
        for Replica { broker, .. } in state.replicas.iter().filter(|r| r.broker != self.own) {
            let follower = self.followers.entry(*broker).or_insert(FollowerProgress::UNKNOWN);
            if self.isr.contains(broker) && !state.isr.contains(broker) {
                // What it acknowledged before says nothing about whether it is still there.
                follower.unsubscribe();
            }
            if state.partition_epoch > self.partition_epoch
                && !state.isr.contains(broker)
                && !state.elr.contains(broker)
            {
                follower.note_removal();
            }
        }
        if state.partition_epoch > self.partition_epoch {
            // A proposal is for one partition epoch: it is in this state, or will be rejected.
            self.asked_for.clear();
            self.quorum.forget_proposals();
        }
        self.isr.clone_from(&state.isr);
        self.elr.clone_from(&state.elr);
        self.partition_epoch = state.partition_epoch;
        self.min_in_sync = min_in_sync;
        self.check_invariants();
        has_changed
    }

    /// Does nothing in a release build.
    pub fn check_invariants(&self) {
        debug_assert!(!self.followers.contains_key(&self.own), "a leader does not follow itself");
        debug_assert!(self.isr.contains(&self.own), "the leader is in the ISR: {self:?}");
        debug_assert!(
            self.isr.iter().enumerate().all(|(index, broker)| {
                (*broker == self.own || self.followers.contains_key(broker))
                    && !self.isr[..index].contains(broker)
                    && !self.elr.contains(broker)
            }),
            "a member of the ISR is a replica, is listed once, and is not in the ELR: {self:?}"
        );
    }

    /// Returns whether there are no others.
    pub fn is_alone(&self) -> bool {
        self.followers.is_empty()
    }

    /// Returns whether as many replicas are in sync as must have a record.
    pub fn has_enough_in_sync(&self) -> bool {
        self.isr.len() >= self.min_in_sync
    }

    /// Returns whether that still holds with one replica less.
    pub fn can_spare_one(&self) -> bool {
        self.isr.len() > self.min_in_sync
    }

    /// Returns whether the controller has committed that the replica of `broker` is in sync.
    pub fn is_in_sync(&self, broker: BrokerId) -> bool {
        self.isr.contains(&broker)
    }

    /// Returns all others that are in sync, or may have been added since.
    pub fn others_in_sync(&self) -> impl Iterator<Item = BrokerId> {
        let counted = self.isr.iter().chain(&self.asked_for).chain(self.quorum.asked_for());
        counted.copied().filter(|broker| *broker != self.own)
    }

    /// Returns which of the replicas in sync on `brokers` keeps most, if it keeps what is before
    /// `offset`.
    pub fn most_caught_up(&self, brokers: &[BrokerId], offset: Offset) -> Option<BrokerId> {
        let in_sync = brokers.iter().filter(|broker| self.is_in_sync(**broker));
        let in_sync = in_sync.filter(|broker| !self.is_left_behind(**broker));
        let ends = in_sync.filter_map(|broker| Some((self.followers.get(broker)?, *broker)));
        let ends = ends.map(|(follower, broker)| (follower.acknowledged(), broker));
        ends.max().filter(|(end, _)| *end >= offset).map(|(_, broker)| broker)
    }

    /// Returns how many replicas are not in sync.
    pub fn out_of_sync(&self) -> usize {
        (self.followers.len() + 1).saturating_sub(self.isr.len())
    }

    /// Returns the end of what enough replicas keep, where this one keeps everything before
    /// `own_end`. `None` while too few are in sync: nothing more is committed then.
    pub fn committed_end(&self, own_end: Offset) -> Option<Offset> {
        if self.is_alone() {
            return Some(own_end);
        }
        if !self.has_enough_in_sync() {
            return None;
        }
        let end = match self.quorum.slack() {
            0 => self.isr_end(own_end),
            _ => self.quorum_end(own_end)?,
        };
        Some(self.within_proposals(end, own_end))
    }

    fn isr_end(&self, own_end: Offset) -> Offset {
        let ends = self.isr.iter().chain(&self.asked_for).map(|broker| {
            // One that left the replicas waits for the controller to remove it.
            self.followers.get(broker).map_or(own_end, |follower| follower.acknowledged())
        });
        let joining = self.followers.values().filter(|follower| follower.is_joining());
        ends.chain(joining.map(FollowerProgress::acknowledged)).fold(own_end, Offset::min)
    }

    /// Returns whether the high watermark waits for a follower that has not been proposed yet.
    pub fn has_joining(&self) -> bool {
        self.followers.values().any(FollowerProgress::is_joining)
    }

    /// Returns whether the high watermark may wait for the follower on `broker`.
    pub fn is_awaited(&self, broker: BrokerId) -> bool {
        self.others_in_sync().any(|other| other == broker)
            || self.followers.get(&broker).is_some_and(FollowerProgress::is_joining)
    }

    /// Returns whether the follower on `broker` is close, and not waited for yet.
    pub fn may_start_joining(&self, broker: BrokerId, now: Instant) -> bool {
        self.followers.get(&broker).is_some_and(|one| one.is_close(now) && !one.is_joining())
    }

    /// Returns whether `broker` is in the ISR or the ELR, or may have been added to the ISR.
    fn is_electable(&self, broker: BrokerId) -> bool {
        self.others_in_sync().any(|other| other == broker) || self.elr.contains(&broker)
    }

    /// Compares a follower's log with the leader's, and starts its subscription unless one of them
    /// has lost records. `None` when the subscriber is no replica, or may be outdated.
    pub fn subscribe(
        &mut self,
        subscriber: Subscriber,
        log: &LogSummary,
        leader: &LeaderLog,
    ) -> Option<Divergence> {
        let is_electable = self.is_electable(subscriber.broker);
        let follower = self.followers.get_mut(&subscriber.broker)?;
        let standing = match follower.verified_end(subscriber.broker_epoch) {
            _ if is_electable && self.quorum.may_lag() => Standing::Member(follower.shown()),
            _ if is_electable => Standing::Electable,
            Some(end) => Standing::Copying(end),
            None => Standing::Unknown,
        };
        let has_other_stream = follower.broker_epoch() == subscriber.broker_epoch
            && follower.stream().is_some_and(|stream| stream != subscriber.stream);
        let divergence = divergence::compare(log, standing, leader);
        match divergence {
            Divergence::At(end) => follower.subscribe(subscriber, Some(end)),
            Divergence::Disjoint | Divergence::Purged => follower.subscribe(subscriber, None),
            // A message that was delayed on an abandoned connection describes an old log.
            _ if has_other_stream => return None,
            Divergence::FollowerLostRecords | Divergence::LeaderLostRecords => {
                follower.unsubscribe();
            }
            Divergence::MemberMustLeave => follower.expel(),
        }
        Some(divergence)
    }

    /// Returns whether the subscription on that stream is still the follower's current one.
    pub fn is_subscribed(&self, subscriber: Subscriber) -> bool {
        let follower = self.followers.get(&subscriber.broker);
        follower.is_some_and(|follower| follower.stream() == Some(subscriber.stream))
    }

    /// Ends the subscription on that stream, unless another has replaced it.
    pub fn unsubscribe(&mut self, subscriber: Subscriber) {
        if let Some(follower) = self.subscribed(subscriber) {
            follower.unsubscribe();
        }
    }

    /// Returns the follower whose current subscription is on the subscriber's stream.
    fn subscribed(&mut self, subscriber: Subscriber) -> Option<&mut FollowerProgress> {
        let follower = self.followers.get_mut(&subscriber.broker)?;
        (follower.stream() == Some(subscriber.stream)).then_some(follower)
    }

    /// Notes an acknowledgement, unless its subscription has ended.
    pub fn acknowledge(&mut self, from: Subscriber, ack: Ack, end: Offset, now: Instant) {
        if let Some(follower) = self.subscribed(from) {
            follower.acknowledge(ack, end, now);
            self.note_alignment();
            self.measure_passed_followers(end, now);
        }
    }

    /// Notes that the log of a follower cannot take records.
    pub fn fail(&mut self, broker: BrokerId, log_end: Offset) {
        if let Some(follower) = self.followers.get_mut(&broker) {
            follower.fail(log_end);
        }
    }

    /// Keeps followers out of the ISR that still have records before `offset`.
    pub fn require_deleted_before(&mut self, offset: Offset) {
        self.deleted_before = self.deleted_before.max(offset);
    }

    /// Returns whether the ISR and the connected members of the ELR have deleted the records before
    /// `offset`.
    pub fn have_deleted_before(&self, offset: Offset) -> bool {
        self.followers.iter().all(|(broker, follower)| {
            let is_away = self.elr.contains(broker) && follower.stream().is_none();
            !self.is_electable(*broker) || is_away || follower.has_deleted_before(offset)
        })
    }

    /// Returns whether a DeleteRecords may be waiting for that follower.
    pub fn is_deleting(&self, broker: BrokerId) -> bool {
        let follower = self.followers.get(&broker);
        follower.is_some_and(|follower| !follower.has_deleted_before(self.deleted_before))
    }

    /// Returns the offset from which tombstones and markers are retained for followers.
    pub fn purge_limit(&self) -> Option<Offset> {
        self.followers.values().filter_map(FollowerProgress::purge_limit).min()
    }

    /// Returns the followers outside the ISR that are copying, and how far each has come.
    pub fn catching_up(&self) -> Vec<(BrokerId, Offset)> {
        let outside = self.followers.iter().filter(|(broker, _)| !self.is_in_sync(**broker));
        outside.filter_map(|(broker, follower)| Some((*broker, follower.position()?))).collect()
    }

    /// Returns the most that a follower lacks, in records.
    pub fn lag(&self, log_end: Offset) -> i64 {
        let lags = self.followers.values().map(|f| log_end.distance_from(f.acknowledged()));
        lags.max().unwrap_or(0).max(0)
    }

    /// Returns the ISR to propose, if any. A follower that failed, or has lagged or been silent for
    /// `lag_max`, leaves. One that has just acknowledged `joins_at` joins. The high watermark
    /// starts to wait for one that is close to that.
    pub fn wanted_isr(
        &mut self,
        image: &ClusterImage,
        log_end: Offset,
        joins_at: Offset,
        now: Instant,
        lag_max: Duration,
    ) -> Option<WantedIsr> {
        self.measure(image, log_end, now);
        for (broker, follower) in &mut self.followers {
            let is_candidate = !self.isr.contains(broker)
                && !follower.has_reached(joins_at)
                && follower.is_keeping_up(now, lag_max)
                && is_eligible(image, *broker, follower, self.deleted_before);
            follower.update_joining(is_candidate, now);
        }
        let is_wanted = |(broker, follower): (&BrokerId, &FollowerProgress)| {
            follower.is_keeping_up(now, lag_max)
                && (self.is_in_sync(*broker) || self.may_join(image, *broker, joins_at))
        };
        let is_same = self.followers.iter().all(|one| is_wanted(one) == self.is_in_sync(*one.0));
        // A proposal that was not accepted may still be on its way. An accepted one raises the
        // partition epoch and fences it, even if it changes nothing.
        if self.is_asking || is_same && self.asked_for.is_empty() {
            return None;
        }
        let wanted = self.followers.iter().filter(|one| is_wanted(*one)).map(|one| *one.0);
        let with_epoch = |broker: BrokerId| Some((broker, image.broker(broker)?.epoch));
        let isr: Vec<_> = std::iter::once(self.own).chain(wanted).filter_map(with_epoch).collect();
        self.asked_for.extend(isr.iter().map(|(broker, _)| *broker));
        self.is_asking = true;
        debug_assert!(
            isr.iter().all(|(it, _)| *it == self.own || self.others_in_sync().any(|b| b == *it)),
            "the high watermark waits for every proposed member"
        );
        Some(WantedIsr { partition_epoch: self.partition_epoch, isr, slack: None, successor: None })
    }

    /// Updates the followers' lag, and stops retaining tombstones for those that are fenced.
    fn measure(&mut self, image: &ClusterImage, log_end: Offset, now: Instant) {
        for (broker, follower) in &mut self.followers {
            follower.measure(log_end, now);
            if !image.is_live(*broker) {
                follower.release_purge_limit();
            }
        }
    }

    fn may_join(&self, image: &ClusterImage, broker: BrokerId, joins_at: Offset) -> bool {
        let follower = &self.followers[&broker];
        follower.has_reached(joins_at) && is_eligible(image, broker, follower, self.deleted_before)
    }

    /// Notes how a proposal ended. `is_accepted`: its result has been applied here by now.
    pub fn proposal_ended(&mut self, is_accepted: bool) {
        self.is_asking = false;
        if is_accepted {
            self.asked_for.clear();
            self.quorum.forget_proposals();
        }
    }
}

/// Returns whether a follower meets the conditions of the ISR other than its log end.
fn is_eligible(
    image: &ClusterImage,
    broker: BrokerId,
    follower: &FollowerProgress,
    deleted_before: Offset,
) -> bool {
    follower.has_deleted_before(deleted_before)
        && image.is_eligible(broker)
        && image.broker(broker).is_some_and(|known| known.epoch == follower.broker_epoch())
}

#[cfg(test)]
mod tests;
