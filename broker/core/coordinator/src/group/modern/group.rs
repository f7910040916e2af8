//! The state of a group, and the changes that keep its indexes and records in step with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_reactor::Instant;

use super::context::Context;
use super::kind::Kind;
use super::member::{Current, Member, Profile};
use crate::group::job::JobId;

/// The epochs of a new group. A member that joins before the first assignment gets this epoch,
/// which must differ from the 0 that means "join".
const INITIAL_EPOCH: i32 = 1;

/// An assignment that another thread computes.
#[derive(Clone, Copy, Debug)]
pub(super) struct RunningAssignment {
    pub(super) job: JobId,
    pub(super) epoch: i32,
    pub(super) deadline: Instant,
}

/// The members that hold each partition.
#[derive(Debug)]
struct Owners<Key>(BTreeMap<Key, BTreeMap<i32, Vec<Arc<str>>>>);

impl<Key: Clone + Ord> Owners<Key> {
    fn update(&mut self, member_id: &str, old: &Current<Key>, new: &Current<Key>) {
        for (key, partition) in old.held().filter(|it| new.assignment_epoch(it.0, it.1).is_none()) {
            let Some(partitions) = self.0.get_mut(key) else { continue };
            let owners = partitions.entry(partition).or_default();
            owners.retain(|owner| **owner != *member_id);
            if owners.is_empty() {
                partitions.remove(&partition);
            }
            if partitions.is_empty() {
                self.0.remove(key);
            }
        }
        let owner: Arc<str> = member_id.into();
        for (key, partition) in new.held().filter(|it| old.assignment_epoch(it.0, it.1).is_none()) {
            let partitions = self.0.entry(key.clone()).or_default();
            partitions.entry(partition).or_default().push(owner.clone());
        }
    }
}

/// A consumer, share or streams group. Every change that a successor needs writes its record.
#[derive(Debug)]
pub(crate) struct ModernGroup<K: Kind> {
    pub(crate) kind: K,
    pub(super) epoch: i32,
    /// A hash of the topics that the current group epoch was raised for.
    pub(super) metadata_hash: i64,
    pub(super) target_epoch: i32,
    pub(super) members: BTreeMap<String, Member<K>>,
    /// Member ids by instance id.
    static_members: BTreeMap<String, String>,
    owners: Owners<K::Key>,
    pub(super) assigned_at: Option<Instant>,
    pub(super) running: Option<RunningAssignment>,
    /// When the group epoch or the target last changed, if that was under this coordinator.
    pub(super) changed_at: Option<Instant>,
    /// No deadline is earlier.
    pub(super) wake_at: Option<Instant>,
    pub(super) must_refresh: bool,
    /// When a member last left. After a load, the time of the last assignment stands in for it.
    pub(super) last_leave_ms: Option<i64>,
}

impl<K: Kind> Default for ModernGroup<K> {
    fn default() -> Self {
        Self {
            kind: K::default(),
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            target_epoch: INITIAL_EPOCH,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            owners: Owners(BTreeMap::new()),
            assigned_at: None,
            running: None,
            changed_at: None,
            wake_at: None,
            must_refresh: false,
            last_leave_ms: None,
        }
    }
}

impl<K: Kind> ModernGroup<K> {
    /// Creates a group without members, whose epochs are at least `epoch`.
    pub(crate) fn create(epoch: i32, cx: &mut Context<'_>) -> Self {
        let mut group = Self { epoch: epoch.max(INITIAL_EPOCH), ..Self::default() };
        group.store_group(cx);
        group.set_target_epoch(group.epoch, cx);
        group
    }

    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    pub(crate) fn target_epoch(&self) -> i32 {
        self.target_epoch
    }

    pub(crate) fn members(&self) -> &BTreeMap<String, Member<K>> {
        &self.members
    }

    pub(crate) fn static_member_id(&self, instance_id: &str) -> Option<&str> {
        self.static_members.get(instance_id).map(String::as_str)
    }

    /// Returns the members that are assigned a partition, or are revoking it.
    pub(crate) fn owners(&self, key: &K::Key, partition: i32) -> impl Iterator<Item = &str> {
        let owners = self.owners.0.get(key).and_then(|partitions| partitions.get(&partition));
        owners.into_iter().flatten().map(|owner| &**owner)
    }

    /// Returns whether every member has its target of the group epoch.
    pub(crate) fn is_stable(&self) -> bool {
        self.members.values().all(|member| member.is_reconciled_to(self.epoch))
    }

    pub(crate) fn transient_mut(&mut self, member_id: &str) -> &mut K::Transient {
        &mut self.member_mut(member_id).transient
    }

    pub(super) fn member_mut(&mut self, member_id: &str) -> &mut Member<K> {
        self.members.get_mut(member_id).expect("the caller has found the member")
    }

    /// Writes the group's own record.
    pub(crate) fn store_group(&self, cx: &mut Context<'_>) {
        cx.put(K::RECORDS.group, None, self.kind.encode_group(self.epoch, self.metadata_hash));
    }

    /// Makes the target assignment outdated.
    pub(crate) fn bump_epoch(&mut self, cx: &mut Context<'_>) {
        self.epoch = self.epoch.saturating_add(1);
        self.changed_at = Some(cx.now.instant);
        self.store_group(cx);
    }

    /// Bumps the epoch once, if `must_bump` or if a recomputed hash of the topics differs.
    pub(crate) fn update_epoch(
        &mut self,
        must_bump: bool,
        hash: Option<i64>,
        cx: &mut Context<'_>,
    ) {
        let hash = hash.unwrap_or(self.metadata_hash);
        if std::mem::replace(&mut self.metadata_hash, hash) != hash || must_bump {
            self.bump_epoch(cx);
        }
    }

    /// Adds a member, and writes its records.
    pub(crate) fn add_member(&mut self, member_id: &str, member: Member<K>, cx: &mut Context<'_>) {
        cx.put(K::RECORDS.member, Some(member_id), K::encode_profile(&member.profile));
        if !member.target.is_empty() {
            cx.put(K::RECORDS.target, Some(member_id), K::encode_target(&member.target));
        }
        if member.current != Current::default() {
            cx.put(K::RECORDS.current, Some(member_id), K::encode_current(&member.current));
        }
        self.insert(member_id, member);
        self.renew_session(member_id, cx);
    }

    pub(super) fn insert(&mut self, member_id: &str, member: Member<K>) {
        self.kind.add_details(&member.profile.details);
        if let Some(instance_id) = &member.profile.instance_id {
            self.static_members.insert(instance_id.clone(), member_id.to_owned());
        }
        if K::IS_EXCLUSIVE {
            self.owners.update(member_id, &Current::default(), &member.current);
        }
        let replaced = self.members.insert(member_id.to_owned(), member);
        assert!(replaced.is_none(), "a member is added once");
    }

    /// Takes a member out, and deletes its records. The caller removes its details.
    pub(super) fn take_member(&mut self, member_id: &str, cx: &mut Context<'_>) -> Member<K> {
        let member = self.members.remove(member_id).expect("the caller has found the member");
        if let Some(instance_id) = &member.profile.instance_id {
            self.static_members.remove(instance_id);
        }
        self.owners.update(member_id, &member.current, &Current::default());
        for record_type in [K::RECORDS.current, K::RECORDS.target, K::RECORDS.member] {
            cx.delete(record_type, Some(member_id));
        }
        member
    }

    /// Replaces a member's profile, and returns the old one if it differs.
    pub(super) fn set_profile(
        &mut self,
        member_id: &str,
        profile: Profile<K::Details>,
        cx: &mut Context<'_>,
    ) -> Option<Profile<K::Details>> {
        if self.members[member_id].profile == profile {
            return None;
        }
        cx.put(K::RECORDS.member, Some(member_id), K::encode_profile(&profile));
        self.kind.add_details(&profile.details);
        let member = self.member_mut(member_id);
        assert_eq!(member.profile.instance_id, profile.instance_id, "an instance id is for life");
        member.must_reconcile = true;
        let old = std::mem::replace(&mut member.profile, profile);
        self.kind.remove_details(&old.details, cx);
        Some(old)
    }

    pub(super) fn set_current(&mut self, id: &str, current: Current<K::Key>, cx: &mut Context<'_>) {
        cx.put(K::RECORDS.current, Some(id), K::encode_current(&current));
        if K::IS_EXCLUSIVE {
            self.owners.update(id, &self.members[id].current, &current);
        }
        self.member_mut(id).current = current;
    }

    /// Schedules [`Kind::refresh`], for an event that may not write records itself.
    pub(crate) fn request_refresh(&mut self, cx: &Context<'_>) {
        self.must_refresh = true;
        self.arm(cx.now.instant);
    }

    pub(super) fn arm(&mut self, at: Instant) {
        self.wake_at = Some(self.wake_at.map_or(at, |wake_at| wake_at.min(at)));
    }
}
