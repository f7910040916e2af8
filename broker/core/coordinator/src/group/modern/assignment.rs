//! Computes the target assignment, and moves each member towards its part.

use std::sync::Arc;

use ringlane_wire::group_records::TargetAssignmentMetadataValue;

use super::context::Context;
use super::group::{ModernGroup, RunningAssignment};
use super::kind::{Kind, Plan, Targets};
use super::member::{Assignment, Current, Held, Member, MemberState};
use crate::group::config::millis;
use crate::group::job::JOB_TIMEOUT;
use crate::group::records::encode_value;

/// Assignments up to this cost take well under a millisecond. They run within the heartbeat, whose
/// response then already has the result.
const INLINE_COST_MAX: usize = 2_000;

impl<K: Kind> ModernGroup<K> {
    /// Runs the assignor if the target is outdated and the assignment interval has passed.
    pub(crate) fn assign(&mut self, cx: &mut Context<'_>) {
        let (now, interval) = (cx.now.instant, millis(cx.settings.assignment_interval_ms));
        if self.target_epoch == self.epoch
            || self.running.is_some_and(|running| now < running.deadline)
            || self.assigned_at.is_some_and(|at| now < at + interval)
        {
            return;
        }
        let Some(Plan { cost, run }) = K::plan(self, cx) else { return };
        if cost > INLINE_COST_MAX && cx.settings.offloads_assignor {
            let job = cx.start_job(Box::new(move || Box::new(run())));
            let deadline = now + JOB_TIMEOUT;
            self.assigned_at = Some(now);
            self.running = Some(RunningAssignment { job, epoch: self.epoch, deadline });
        } else {
            self.install(self.epoch, run(), cx);
        }
    }

    /// Lets the next heartbeat compute an assignment, however recent the last one is.
    pub(crate) fn skip_assignment_interval(&mut self) {
        self.assigned_at = None;
    }

    /// Stores the targets for a group epoch. They may span batches, so a group's size is not bound
    /// by `max.message.bytes`: the epoch comes last, and a successor without it assigns again.
    pub(super) fn install(&mut self, epoch: i32, mut all: Targets<K::Key>, cx: &mut Context<'_>) {
        assert!(self.target_epoch < epoch && epoch <= self.epoch, "the target follows the group");
        for (member_id, member) in &mut self.members {
            let target = all.remove(member_id).unwrap_or_default();
            if *member.target != target {
                cx.split();
                cx.put(K::RECORDS.target, Some(member_id), K::encode_target(&target));
                member.target = Arc::new(target);
            }
        }
        self.set_target_epoch(epoch, cx);
        cx.split();
        self.running = None;
        (self.assigned_at, self.changed_at) = (Some(cx.now.instant), Some(cx.now.instant));
    }

    pub(super) fn set_target_epoch(&mut self, epoch: i32, cx: &mut Context<'_>) {
        self.target_epoch = epoch;
        let value = TargetAssignmentMetadataValue {
            assignment_epoch: epoch,
            assignment_timestamp: cx.now.wall_clock_ms,
        };
        cx.put(K::RECORDS.target_epoch, None, encode_value(&value));
    }

    /// Notes that [`Kind::wants`] has changed for a member whose profile has not.
    pub(crate) fn subscription_changed(&mut self, member_id: &str) {
        self.member_mut(member_id).must_reconcile = true;
    }

    /// Takes a member one step towards its target. `owned` is what it reports to own, if it
    /// reports. Returns whether its assigned partitions changed.
    pub(crate) fn reconcile(
        &mut self,
        member_id: &str,
        owned: Option<&Assignment<K::Key>>,
        cx: &mut Context<'_>,
    ) -> bool {
        let member = &self.members[member_id];
        let is_done = member.is_reconciled_to(self.target_epoch) && !member.must_reconcile;
        let is_revoking = may_own_any(owned, &member.current.revoking);
        if is_done || (is_revoking && !member.must_reconcile) {
            return false;
        }
        let mut next = if is_revoking {
            self.revoke_unwanted(member, cx)
        } else {
            self.next_step(member_id, owned, cx)
        };
        let has_changed = next.assigned != member.current.assigned;
        if next != member.current {
            next.previous_epoch = member.current.epoch;
            self.stop_rebalance_timer(member_id);
            if next.state == MemberState::Unrevoked {
                self.start_rebalance_timer(member_id, cx);
            }
            self.set_current(member_id, next, cx);
        }
        self.member_mut(member_id).must_reconcile = false;
        has_changed
    }

    /// Extends a revocation in progress by the topics that the member no longer subscribes to.
    fn revoke_unwanted(&self, member: &Member<K>, cx: &Context<'_>) -> Current<K::Key> {
        let mut next = Current { assigned: Held::new(), ..member.current.clone() };
        for (key, held) in &member.current.assigned {
            let keeps = self.kind.wants(member, key, cx);
            let side = if keeps { &mut next.assigned } else { &mut next.revoking };
            side.entry(key.clone()).or_default().extend(held);
        }
        next
    }

    /// Returns what a member holds next, given that it has completed its last revocation.
    fn next_step(
        &self,
        member_id: &str,
        owned: Option<&Assignment<K::Key>>,
        cx: &Context<'_>,
    ) -> Current<K::Key> {
        let member = &self.members[member_id];
        let Current { epoch, previous_epoch, .. } = member.current;
        let mut next = Current { epoch, previous_epoch, ..Current::default() };
        let is_target = |key: &K::Key, partition| {
            member.target.get(key).is_some_and(|target| target.contains(&partition))
        };
        for (key, held) in &member.current.assigned {
            let is_wanted = self.kind.wants(member, key, cx);
            let (promoted, demoted) = (K::promoted(key), K::demoted(key));
            for (&partition, &since) in held {
                let keeps =
                    is_wanted && promoted.iter().chain([key]).any(|it| is_target(it, partition));
                let side = if keeps { &mut next.assigned } else { &mut next.revoking };
                side.entry(key.clone()).or_default().insert(partition, since);
                if let Some(key) = demoted.as_ref().filter(|key| is_target(key, partition))
                    && !K::is_blocked(self, member_id, key, partition)
                {
                    next.assigned.entry(key.clone()).or_default().insert(partition, epoch);
                }
            }
        }
        if K::IS_EXCLUSIVE && may_own_any(owned, &next.revoking) {
            return Current { state: MemberState::Unrevoked, ..next };
        }
        next.revoking.clear();
        next.epoch = self.target_epoch;
        for (key, partition) in self.missing(member_id, cx) {
            if K::is_blocked(self, member_id, key, partition) {
                next.state = MemberState::Unreleased;
            } else {
                next.assigned.entry(key.clone()).or_default().insert(partition, next.epoch);
            }
        }
        drop_promoted::<K>(&mut next.assigned);
        next
    }

    /// Returns the partitions of a member's target that it is not assigned yet.
    pub(crate) fn missing(&self, member_id: &str, cx: &Context<'_>) -> Vec<(&K::Key, i32)> {
        let member = &self.members[member_id];
        let wanted = member.target.iter().filter(|(key, _)| self.kind.wants(member, key, cx));
        let all = wanted.flat_map(|(key, partitions)| partitions.iter().map(move |it| (key, *it)));
        all.filter(|(key, partition)| !member.current.is_assigned(key, *partition)).collect()
    }
}

/// Removes the partitions that are also held under their [`Kind::promoted`] key.
fn drop_promoted<K: Kind>(held: &mut Held<K::Key>) {
    let promoted =
        held.keys().filter_map(|key| Some((key.clone(), held.get(&K::promoted(key)?)?.clone())));
    for (key, promoted) in promoted.collect::<Vec<_>>() {
        held.entry(key).or_default().retain(|partition, _| !promoted.contains_key(partition));
    }
    held.retain(|_, partitions| !partitions.is_empty());
}

/// A member that does not report its partitions may still own all of them.
fn may_own_any<Key: Ord>(owned: Option<&Assignment<Key>>, held: &Held<Key>) -> bool {
    let Some(owned) = owned else { return !held.is_empty() };
    held.iter().any(|(key, held)| {
        owned.get(key).is_some_and(|owned| held.keys().any(|partition| owned.contains(partition)))
    })
}
