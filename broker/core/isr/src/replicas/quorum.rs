//! The leader's side of quorum commit: what is committed while some members lag, and which members
//! and slack to propose. `docs/internals/quorum-commit.md` says why these rules are safe.

use std::time::Duration;

use ringlane_batch::{Offset, TopicId};
use ringlane_controller::{BrokerId, BrokerMode, ClusterImage, Partition, has_synced};
use ringlane_reactor::Instant;

use super::{Replicas, WantedIsr, is_eligible};
use crate::follower_progress::{FollowerProgress, JOIN_LAG_MAX};

/// How long a follower that has not acknowledged in this leader epoch may hold up records. A
/// distant one needs two round trips for that, and up to seven with a new, secured connection.
const ALIGNMENT_WAIT: Duration = Duration::from_secs(1);

/// What the cluster image says about how a partition commits. The default is Kafka's rule.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CommitRule {
    /// Whether `ringlane.commit=quorum` is in force.
    pub is_quorum: bool,
    /// How many members of the ISR and the ELR may lack a committed record.
    pub slack: usize,
    /// The replica to which the leader shall hand over.
    pub successor: Option<BrokerId>,
}

impl CommitRule {
    /// Takes the fields in their order.
    pub fn new(is_quorum: bool, slack: usize, successor: Option<BrokerId>) -> Self {
        Self { is_quorum, slack, successor }
    }
}

/// An ISR of which all but `slack` replicas, and the successor, have every committed record.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Quorum {
    members: Vec<BrokerId>,
    slack: usize,
    successor: Option<BrokerId>,
}

/// A leader's state of quorum commit in one leader epoch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct QuorumState {
    /// As the controller has committed it.
    rule: CommitRule,
    /// Every member has acknowledged in this epoch, so none has a log that diverges.
    is_aligned: bool,
    /// Since when records wait only for that.
    blocked_since: Option<Instant>,
    /// When the followers' lag was last measured.
    measured_at: Option<Instant>,
    /// What will be proposed once its members have caught up. The high watermark waits for them.
    awaited: Option<Quorum>,
    /// Proposals that the controller may yet apply. The high watermark satisfies all of them.
    asked: Vec<Quorum>,
}

/// What a check of the ISR needs to know beside the followers.
pub struct Check<'a> {
    /// The current cluster image.
    pub image: &'a ClusterImage,
    /// The partition's topic.
    pub topic: TopicId,
    /// The partition in that image.
    pub state: &'a Partition,
    /// The end of what the leader's own log may acknowledge.
    pub durable_end: Offset,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log end offset.
    pub log_end: Offset,
    /// The end of what this or an earlier leader may have committed.
    pub joins_at: Offset,
    /// The time of the check.
    pub now: Instant,
    /// `replica.lag.time.max.ms`.
    pub lag_max: Duration,
}

impl QuorumState {
    pub(super) fn slack(&self) -> usize {
        self.rule.slack
    }

    /// Returns whether a member may lack committed records, now or once a proposal is applied.
    pub(super) fn may_lag(&self) -> bool {
        self.rule.slack > 0 || self.asked.iter().any(|asked| asked.slack > 0)
    }

    /// Returns the members of the proposals that may yet be applied.
    pub(super) fn asked_for(&self) -> impl Iterator<Item = &BrokerId> {
        self.asked.iter().flat_map(|asked| &asked.members)
    }

    /// Notes that no proposal of the last partition epoch can be applied any more.
    pub(super) fn forget_proposals(&mut self) {
        self.awaited = None;
        self.asked.clear();
    }
}

impl Replicas {
    /// Takes over the rule that the controller has committed. Returns whether it has changed.
    pub fn set_rule(&mut self, rule: CommitRule) -> bool {
        let has_changed = std::mem::replace(&mut self.quorum.rule, rule) != rule;
        self.note_alignment();
        has_changed
    }

    /// Returns whether anything but Kafka's rule applies.
    pub fn uses_quorum(&self) -> bool {
        let QuorumState { rule, awaited, asked, .. } = &self.quorum;
        rule.is_quorum || rule.slack > 0 || awaited.is_some() || !asked.is_empty()
    }

    /// Returns whether only a later check of the ISR can end a wait of the high watermark.
    pub fn needs_check(&self) -> bool {
        let is_unaligned = self.quorum.rule.slack > 0 && !self.quorum.is_aligned;
        self.quorum.awaited.is_some() || is_unaligned && self.has_enough_in_sync()
    }

    /// Returns how many other members need not confirm that this replica still leads.
    pub fn spared_confirmations(&self) -> usize {
        if self.quorum.asked.is_empty() { self.quorum.rule.slack } else { 0 }
    }

    pub(super) fn note_alignment(&mut self) {
        if self.quorum.rule.slack > 0 && !self.quorum.is_aligned {
            let is_aligned = self.members().all(|broker| self.has_acknowledged(broker));
            self.quorum.is_aligned = is_aligned;
        }
    }

    /// Returns the ISR, the ELR, and those that a proposal without a slack may have added.
    fn members(&self) -> impl Iterator<Item = BrokerId> + Clone {
        let is_new = |broker: &&BrokerId| !self.isr.contains(broker) && !self.elr.contains(broker);
        self.isr.iter().chain(&self.elr).chain(self.asked_for.iter().filter(is_new)).copied()
    }

    fn has_acknowledged(&self, broker: BrokerId) -> bool {
        broker == self.own || self.followers.get(&broker).is_some_and(|it| it.has_acknowledged())
    }

    fn end_of(&self, broker: BrokerId, own_end: Offset) -> Offset {
        match self.followers.get(&broker) {
            _ if broker == self.own => own_end,
            follower => follower.map_or(Offset::ZERO, FollowerProgress::acknowledged),
        }
    }

    /// Returns the end of what is committed while the slack is above 0.
    pub(super) fn quorum_end(&self, own_end: Offset) -> Option<Offset> {
        // A higher `min.insync.replicas` applies at once.
        let spare = self.members().count().saturating_sub(self.min_in_sync);
        let ends = self.members().map(|broker| self.end_of(broker, own_end));
        self.quorum.is_aligned.then(|| all_but(ends, self.quorum.rule.slack.min(spare)))
    }

    /// Lowers `end` to what satisfies every proposal that is planned or may yet be applied.
    pub(super) fn within_proposals(&self, end: Offset, own_end: Offset) -> Offset {
        let proposals = self.quorum.awaited.iter().chain(&self.quorum.asked);
        proposals.map(|quorum| self.end_in(quorum, own_end)).fold(end, Offset::min)
    }

    fn end_in(&self, quorum: &Quorum, own_end: Offset) -> Offset {
        let end_of = |broker: &BrokerId| self.end_of(*broker, own_end);
        let end = all_but(quorum.members.iter().map(end_of), quorum.slack);
        quorum.successor.iter().map(end_of).fold(end, Offset::min)
    }

    /// Like [`Replicas::wanted_isr`], where [`Replicas::uses_quorum`].
    pub fn wanted_quorum(&mut self, check: &Check<'_>) -> Option<WantedIsr> {
        let Check { image, log_end, joins_at, now, lag_max, .. } = *check;
        self.measure(image, log_end, now);
        (self.quorum.awaited, self.quorum.measured_at) = (None, Some(now));
        let Some(target) = self.target(check) else {
            return self.wanted_isr(image, log_end, joins_at, now, lag_max);
        };
        self.followers.values_mut().for_each(|follower| follower.update_joining(false, now));
        if self.is_in_force(&target) {
            return None;
        }
        if self.is_asking || self.end_in(&target, check.durable_end) < joins_at {
            self.quorum.awaited = Some(target);
            return None;
        }
        let with_epoch = |broker: &BrokerId| Some((*broker, image.broker(*broker)?.epoch));
        let wanted = WantedIsr {
            partition_epoch: self.partition_epoch,
            isr: target.members.iter().map(with_epoch).collect::<Option<_>>()?,
            slack: Some(target.slack as u8),
            successor: target.successor,
        };
        if !self.quorum.asked.contains(&target) {
            self.quorum.asked.push(target);
        }
        self.is_asking = true;
        Some(wanted)
    }

    /// Returns whether a proposal of `target` would change nothing, and fence no earlier one.
    fn is_in_force(&self, target: &Quorum) -> bool {
        target.members.len() == self.isr.len()
            && target.members.iter().all(|broker| self.is_in_sync(*broker))
            && target.slack == self.quorum.rule.slack
            // A proposal without the named successor declines the handover.
            && self.quorum.rule.successor.is_none()
            && target.successor.is_none()
            && self.elr.is_empty()
            && self.asked_for.is_empty()
            && self.quorum.asked.is_empty()
    }

    /// Returns the members and the slack that the partition should have. `None` if too few replicas
    /// keep up to commit anything: those that leave the ISR then stay eligible.
    fn target(&mut self, check: &Check<'_>) -> Option<Quorum> {
        let Check { image, state, joins_at, now, lag_max, .. } = *check;
        let drops_unaligned = self.measure_blocking(check) >= ALIGNMENT_WAIT;
        let belongs = |(broker, follower): &(&BrokerId, &FollowerProgress)| {
            let is_wanted = if self.is_in_sync(**broker) {
                follower.has_acknowledged() || !drops_unaligned
            } else {
                (follower.has_reached(joins_at) || follower.is_close(now))
                    && is_eligible(image, **broker, follower, self.deleted_before)
            };
            is_wanted && follower.is_keeping_up(now, lag_max) && !follower.must_leave()
        };
        let followers = self.followers.iter().filter(belongs).map(|(broker, _)| *broker);
        let mut members: Vec<_> = std::iter::once(self.own).chain(followers).collect();
        let is_stopping = image.broker(self.own).is_some_and(|own| own.is_stopping);
        if is_stopping || self.quorum.rule.is_quorum && may_lose_replicas(state, &members) {
            // The high watermark is about to wait for every member.
            let prompt = members.iter().copied().filter(|broker| self.is_prompt(*broker, now));
            if prompt.clone().count() >= self.min_in_sync {
                members = prompt.collect();
            }
        }
        let successor = match is_stopping {
            true => self.successor_at_shutdown(&members, check),
            false => self.successor(&members, check),
        };
        let is_complete = state.is_being_reassigned()
            && state.target().iter().all(|broker| members.contains(broker));
        let is_needed = is_complete && self.quorum.rule.slack > 0
            || is_stopping && successor.is_some()
            || self.followers.values().any(FollowerProgress::must_leave);
        if members.len() < self.min_in_sync && !is_needed {
            return None;
        }
        let may_have_slack = self.quorum.rule.is_quorum
            && !may_lose_replicas(state, &members)
            && members.iter().all(|broker| has_synced(image, *broker, check.topic));
        // The slack must suit the members that stay, so that the successor need not change it.
        let staying = members.len() - usize::from(is_stopping);
        let slack = if may_have_slack { staying.saturating_sub(self.min_in_sync) } else { 0 };
        Some(Quorum { members, slack: slack.min(u8::MAX.into()), successor })
    }

    /// Returns the member to hand over to, if one was named. Producers would wait for one that
    /// lags, so it is skipped. A leader in maintenance then takes any other.
    fn successor(&self, members: &[BrokerId], check: &Check<'_>) -> Option<BrokerId> {
        let named = self.quorum.rule.successor?;
        let is_in_maintenance = |broker| BrokerMode::Maintenance.is_on(check.image, broker);
        let others = members.iter().copied().filter(|_| is_in_maintenance(self.own));
        std::iter::once(named).chain(others).find(|broker| {
            members.contains(broker)
                && self.is_in_sync(*broker)
                && self.is_prompt(*broker, check.now)
                && !is_in_maintenance(*broker)
        })
    }

    /// Returns the most preferred member that stays. One that lags is better than none.
    fn successor_at_shutdown(&self, members: &[BrokerId], check: &Check<'_>) -> Option<BrokerId> {
        let Check { image, state, now, .. } = *check;
        let brokers = state.replicas.iter().map(|replica| replica.broker);
        let able = brokers
            .filter(|it| members.contains(it) && self.is_in_sync(*it) && image.is_eligible(*it));
        able.min_by_key(|it| (!self.is_prompt(*it, now), BrokerMode::Maintenance.is_on(image, *it)))
    }

    /// Returns whether the high watermark would wait only briefly for that member.
    fn is_prompt(&self, broker: BrokerId, now: Instant) -> bool {
        let is_prompt = |it: &FollowerProgress| {
            it.is_keeping_up(now, JOIN_LAG_MAX) && it.lag(now) < JOIN_LAG_MAX
        };
        self.followers.get(&broker).is_none_or(is_prompt)
    }

    /// Measures all followers at the acknowledgement of one. Commits pass a slow one by, and it
    /// would otherwise go unnoticed until the next check of the ISR.
    pub(super) fn measure_passed_followers(&mut self, log_end: Offset, now: Instant) {
        if self.quorum.rule.slack > 0 {
            self.followers.values_mut().for_each(|follower| follower.measure(log_end, now));
            self.quorum.measured_at = Some(now);
        }
    }

    /// Returns whether commits pass `broker` by, so that its consumers would fall behind.
    pub(super) fn is_left_behind(&self, broker: BrokerId) -> bool {
        self.quorum.rule.slack > 0
            && self.quorum.measured_at.is_some_and(|at| !self.is_prompt(broker, at))
    }

    /// Returns the members of the ISR that commits pass by, and by how long each lags.
    pub fn lagging(&self, now: Instant) -> Vec<(BrokerId, Duration)> {
        let lags = self.followers.iter().map(|(broker, follower)| (*broker, follower.lag(now)));
        let is_passed = |broker| self.quorum.rule.slack > 0 && self.is_in_sync(broker);
        lags.filter(|(broker, lag)| *lag >= JOIN_LAG_MAX && is_passed(*broker)).collect()
    }

    /// Returns how long records have waited, although enough followers have acknowledged in this
    /// epoch to commit them.
    fn measure_blocking(&mut self, check: &Check<'_>) -> Duration {
        let aligned = self.isr.iter().filter(|broker| self.has_acknowledged(**broker));
        let is_blocked = self.quorum.rule.slack > 0
            && !self.quorum.is_aligned
            && check.high_watermark < check.log_end
            && aligned.count() >= self.min_in_sync;
        let since = self.quorum.blocked_since.or(Some(check.now)).filter(|_| is_blocked);
        self.quorum.blocked_since = since;
        since.map_or(Duration::ZERO, |since| check.now.saturating_since(since))
    }
}

/// Returns whether the completion or the cancellation of a reassignment could soon remove members.
fn may_lose_replicas(state: &Partition, members: &[BrokerId]) -> bool {
    state.is_being_reassigned()
        && (state.adding.iter().any(|broker| members.contains(broker))
            || state.adding.iter().all(|broker| state.removing.contains(broker)))
}

/// Returns the highest offset that all but `slack` of `ends` have reached.
fn all_but(ends: impl Iterator<Item = Offset> + Clone, slack: usize) -> Offset {
    let is_reached = |end: &Offset| ends.clone().filter(|other| other < end).count() <= slack;
    ends.clone().filter(is_reached).max().unwrap_or(Offset::ZERO)
}

#[cfg(test)]
mod tests;
