//! How groups and offsets go: DeleteGroups, OffsetDelete, deleted topics, and what has expired.
//! Memory follows the log: what has a tombstone on its way is still there until that is stored.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_reactor::ClockSteps;
use tracing::warn;

use super::appends::InFlight;
use super::classic::{ClassicGroup, GroupState};
use super::coordinator::Groups;
use super::effects::{Effects, Response};
use super::entry::{Entry, Group};
use super::error::{AppendError, GroupError};
use super::expiry::{Case, LogStarts, Verdict};
use super::group_log::GroupLog;
use super::metadata::GroupType;
use super::offsets::Removal;
use super::records::{GroupRecord, Record, RecordKey};
use super::request::{Now, RequestToken};
use super::{events, origins};

/// Tombstones in one append. The coordinator splits it into batches that fit the topic.
const TOMBSTONES_PER_APPEND: usize = 1_000;
/// Groups looked at in one go when searching for expired offsets, so that a shard with many groups
/// is not held up.
const EXPIRY_GROUPS_PER_TICK: usize = 100;
/// The time between two such goes of one search.
const EXPIRY_PAUSE: Duration = Duration::from_millis(10);
/// How soon the next search begins after a group was refused at the limit.
const SEARCH_AGAIN: Duration = Duration::from_secs(1);
/// Groups and offsets that one tick visits after a topic was deleted, and the time to the next.
const REMOVAL_STEPS_PER_TICK: usize = 2_000;
const REMOVAL_PAUSE: Duration = Duration::from_millis(2);

/// Returns the records of a removal.
fn tombstones(group_id: &str, removal: &Removal) -> Vec<Record> {
    let tombstone = |(topic, partition): &(String, i32)| GroupRecord::OffsetCommit {
        group_id: group_id.to_owned(),
        topic: topic.clone(),
        partition: *partition,
        value: None,
    };
    // A group whose id is too long for a record has only the offsets of added partitions.
    let offsets = removal.partitions.iter().filter_map(|it| tombstone(it).encode().ok());
    origins::records(group_id, &removal.origins).chain(offsets).collect()
}

fn validate_deletion(entry: Option<&Entry>) -> Result<(), GroupError> {
    let entry = entry.filter(|entry| !entry.group.is_dead()).ok_or(GroupError::GroupIdNotFound)?;
    let has_share_state = matches!(&entry.group, Group::Share(group) if group.kind.has_state());
    if !entry.group.is_empty() {
        Err(GroupError::NonEmptyGroup)
    } else if has_share_state || !entry.log.is_idle() {
        Err(GroupError::CoordinatorNotAvailable)
    } else {
        Ok(())
    }
}

fn validate_offset_deletion(entry: Option<&Entry>) -> Result<&Entry, GroupError> {
    let entry = entry.filter(|it| !it.group.is_dead() && it.group.group_type() != GroupType::Share);
    let entry = entry.ok_or(GroupError::GroupIdNotFound)?;
    let knows_topics = entry.group.classic().is_none_or(ClassicGroup::uses_consumer_protocol);
    if knows_topics || entry.group.is_empty() { Ok(entry) } else { Err(GroupError::NonEmptyGroup) }
}

impl Groups {
    /// DeleteGroups, for one group. The answer is among these effects or later ones. The state of a
    /// share group must be deleted first, with [`begin_deletion`](super::share::begin_deletion).
    pub fn delete(&mut self, token: RequestToken, group_id: &str, now: Now) -> Effects {
        let mut effects = Effects::default();
        match validate_deletion(self.entries.get(group_id)) {
            Ok(()) => self.start_deletion(group_id, Some(token), now, &mut effects),
            Err(error) => effects.answers.push(Response::Delete(token, Err(error))),
        }
        effects
    }

    /// Writes the tombstones of an Empty group, those of its offsets first. Until they are stored
    /// the group is Dead, and clients are told to retry.
    fn start_deletion(
        &mut self,
        group_id: &str,
        token: Option<RequestToken>,
        now: Now,
        effects: &mut Effects,
    ) {
        let entry = self.entries.get_mut(group_id).expect("the caller knows the group");
        assert!(entry.group.is_empty() && entry.log.is_idle(), "only an idle group is deleted");
        if entry.group.modern().is_some() {
            entry.group = ClassicGroup::new(group_id.to_owned(), now).into();
        }
        entry.group.classic_mut().expect("replaced above").transition_to(GroupState::Dead, now);
        let mut keys = entry.log.keys();
        keys.insert(RecordKey::CLASSIC);
        entry.deletion_failed = None;
        // Also those on their way: their records come before these tombstones in the log.
        let partitions = entry.offsets.partitions(|_| true);
        let origins = entry.offsets.origins.iter().map(|(it, _)| (it.to_owned(), None)).collect();
        self.append_removal(group_id, Removal { partitions, origins }, true, effects);
        self.update_timer(group_id);
        // A group whose id is too long for a record was never written.
        let keys = keys.iter().rev().filter_map(|key| key.encode(group_id).ok());
        let records: Vec<Record> = keys.map(|key| Record { key, value: None }).collect();
        if records.is_empty() {
            let answer = self.settle_delete(group_id, Ok(()), now, effects);
            effects.answers.extend(token.map(|token| Response::Delete(token, answer)));
        } else {
            self.append(records, InFlight::delete(group_id.to_owned(), token), effects);
        }
    }

    fn append_removal(
        &mut self,
        group_id: &str,
        Removal { partitions, origins }: Removal,
        deleting: bool,
        effects: &mut Effects,
    ) {
        // The origins go first, or an added partition would be at 0 again for a moment.
        let origins = origins.chunks(TOMBSTONES_PER_APPEND);
        let origins =
            origins.map(|chunk| Removal { origins: chunk.to_vec(), partitions: Vec::new() });
        let offsets = partitions.chunks(TOMBSTONES_PER_APPEND);
        let offsets =
            offsets.map(|chunk| Removal { partitions: chunk.to_vec(), origins: Vec::new() });
        for removal in origins.chain(offsets) {
            let records = tombstones(group_id, &removal);
            if records.is_empty() {
                self.entry_mut(group_id).offsets.origins.apply(removal.origins);
            } else {
                self.append(
                    records,
                    InFlight::forget(group_id.to_owned(), removal, deleting),
                    effects,
                );
            }
        }
    }

    /// The group's tombstone is stored, or could not be.
    pub(super) fn settle_delete(
        &mut self,
        group_id: &str,
        result: Result<(), AppendError>,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), GroupError> {
        let entry = self.entries.get_mut(group_id).expect("a Dead group stays until this moment");
        assert!(entry.group.is_dead(), "nothing revives a Dead group before");
        if result.is_ok() {
            entry.log = GroupLog::default();
        }
        let failed = entry.deletion_failed.take();
        match result.map_err(AppendError::for_metadata).and(failed.map_or(Ok(()), Err)) {
            Ok(()) => {
                assert!(!entry.offsets.has_pending(), "commits before the tombstone are settled");
                self.remove_entry(group_id);
                Ok(())
            }
            Err(error) if !entry.log.committed().is_empty() => {
                events::roll_back(self, group_id, now, effects);
                Err(error)
            }
            Err(error) => {
                let group = entry.group.classic_mut().expect("a Dead group is a classic one");
                group.transition_to(GroupState::Empty, now);
                self.forget_if_pristine(group_id);
                Err(error)
            }
        }
    }

    /// OffsetDelete (KIP-496). The answer is among these effects or later ones. Members keep the
    /// offsets of the topics that they consume.
    pub fn delete_offsets(
        &mut self,
        token: RequestToken,
        group_id: &str,
        partitions: &[(String, i32)],
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        let entry = match validate_offset_deletion(self.entries.get(group_id)) {
            Ok(entry) => entry,
            Err(refusal) => {
                effects.answers.push(Response::DeleteOffsets(token, Err(refusal)));
                return effects;
            }
        };
        let refusal =
            |topic: &str| entry.group.consumes(topic).then_some(GroupError::GroupSubscribedToTopic);
        let outcomes: Vec<_> = partitions.iter().map(|(topic, _)| refusal(topic)).collect();
        let known = entry.offsets.partitions(|topic| refusal(topic).is_none());
        let is_known = |named: &&(String, i32)| {
            let is_added = || entry.offsets.origins.is_added(&named.0, named.1, &*self.metadata);
            known.binary_search(named).is_ok() || refusal(&named.0).is_none() && is_added()
        };
        let deleted = partitions.iter().filter(is_known).cloned().collect();
        let deleted = self.removal(group_id, deleted);
        let records = tombstones(group_id, &deleted);
        if records.is_empty() {
            effects.answers.push(Response::DeleteOffsets(token, Ok(outcomes)));
            return effects;
        }
        self.entry_mut(group_id).since = Some(now.instant);
        let group_id = group_id.to_owned();
        let in_flight = InFlight::delete_offsets(group_id, token, deleted, outcomes);
        self.append(records, in_flight, &mut effects);
        effects
    }

    /// These topics are deleted, so their offsets go. With many groups, later ticks finish that.
    pub fn forget_topics(&mut self, topics: &[&str]) -> Effects {
        let mut effects = Effects::default();
        self.remove_offsets(topics.iter().map(|it| it.to_string()).collect(), None, &mut effects);
        effects
    }

    pub(super) fn continue_removal(&mut self, now: Now, effects: &mut Effects) {
        if let Some((topics, done)) = self.deleted_topics.pop_front() {
            self.remove_offsets(topics, Some(done), effects);
            self.removal_at = now.instant + REMOVAL_PAUSE;
        }
    }

    /// Removes the offsets of deleted `topics` from some groups after `done`, and queues the rest.
    fn remove_offsets(
        &mut self,
        topics: BTreeSet<String>,
        done: Option<String>,
        effects: &mut Effects,
    ) {
        let (mut removals, mut steps) = (Vec::new(), 0);
        let from = done.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        for (id, Entry { offsets, .. }) in self.entries.range::<String, _>((from, Bound::Unbounded))
        {
            let mut gone = offsets.partitions(|topic| topics.contains(topic));
            steps += 1 + gone.len();
            // The group may have committed to a new topic of that name since the deletion.
            gone.retain(|(topic, index)| {
                done.is_none()
                    || self.metadata.topic(topic).is_none()
                    || !offsets.is_pending(topic, *index)
                        && offsets.stored(topic, *index, &*self.metadata).is_none()
            });
            let origins = offsets.origins.iter().filter(|(name, origin)| {
                let is_gone = || self.metadata.topic_by_id(origin.topic_id).is_none();
                topics.contains(*name) && (done.is_none() || is_gone())
            });
            let origins = Vec::from_iter(origins.map(|(name, _)| (name.to_owned(), None)));
            if !gone.is_empty() || !origins.is_empty() {
                removals.push((id.clone(), Removal { partitions: gone, origins }));
            }
            if steps >= REMOVAL_STEPS_PER_TICK {
                self.deleted_topics.push_back((topics, id.clone()));
                break;
            }
        }
        for (id, gone) in removals {
            self.append_removal(&id, gone, false, effects);
        }
    }

    /// While `is_paused`, the checks for expired offsets find none.
    pub fn pause_expiry(&mut self, is_paused: bool) {
        self.search.is_paused = is_paused;
    }

    /// No offset expires because of these steps of the wall clock.
    pub fn hold_back(&mut self, steps: ClockSteps) {
        self.search.clock_steps = steps;
    }

    /// Returns the topics whose log start offsets decide whether some offsets expire.
    pub fn take_wanted_log_starts(&mut self) -> BTreeSet<TopicId> {
        std::mem::take(&mut self.search.wanted)
    }

    /// Replaces the known log start offsets. An offset stays while its partition's is unknown.
    pub fn set_log_starts(&mut self, log_starts: Arc<LogStarts>) {
        self.search.log_starts = log_starts;
    }

    /// Once the cluster stores origins, has the next ticks give them to the groups that lack some.
    pub fn give_origins(&mut self, now: Now) {
        if self.metadata.stores_origins() && !self.search.has_given_origins {
            (self.search.has_given_origins, self.search.is_for_origins) = (true, true);
            (self.search.cursor, self.expiry_at) = (None, now.instant);
        }
    }

    /// Continues the search for expired offsets, or begins one. A group without members and without
    /// offsets goes too.
    pub(super) fn expire_offsets(&mut self, now: Now, effects: &mut Effects) {
        let from = self.search.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
        let rest = self.entries.range((from, Bound::Unbounded));
        let ids = Vec::from_iter(rest.take(EXPIRY_GROUPS_PER_TICK).map(|(id, _)| id.clone()));
        for id in &ids {
            if self.search.is_for_origins {
                let topics = Vec::from_iter(self.entries[id].offsets.topics().map(str::to_owned));
                self.begin_reading(id, &topics, now, effects);
            } else if !self.search.is_paused {
                self.expire_group(id, now, effects);
            }
        }
        if ids.len() == EXPIRY_GROUPS_PER_TICK {
            self.search.cursor = ids.into_iter().last();
            self.expiry_at = now.instant + EXPIRY_PAUSE;
        } else {
            self.search.finish();
            let interval_ms = self.config.offsets_retention_check_interval_ms.max(1);
            self.expiry_at = now.instant + Duration::from_millis(interval_ms);
        }
    }

    fn expire_group(&mut self, id: &str, now: Now, effects: &mut Effects) {
        let entry = &self.entries[id];
        if entry.group.is_dead() {
            return;
        }
        let verdict = self.judge(entry, now);
        if !verdict.is_live && may_expire(entry) {
            if !verdict.is_held() {
                return self.start_deletion(id, None, now, effects);
            }
            self.search.note_abandoned(id, &verdict);
        }
        self.search.wanted.extend(verdict.held);
        let mut removal = self.removal(id, verdict.expired);
        removal.origins.extend(verdict.unused_origins.into_iter().map(|topic| (topic, None)));
        self.append_removal(id, removal, false, effects);
        // It repeats the writes of origins that have failed.
        self.begin_reading(id, &[""; 0], now, effects);
    }

    fn removal(&self, id: &str, partitions: Vec<(String, i32)>) -> Removal {
        let earlier = self.in_flight.values().flat_map(|append| append.removed_from(id));
        let earlier = if partitions.is_empty() { Vec::new() } else { earlier.collect() };
        self.entries[id].offsets.removal(partitions, &earlier, &*self.metadata)
    }

    fn judge(&self, Entry { group, offsets, .. }: &Entry, now: Now) -> Verdict {
        let (config, metadata, consumes) =
            (&self.config, &*self.metadata, &|it: &str| group.consumes(it));
        self.search.judge(&Case {
            offsets,
            expiry: group.expiry(),
            consumes,
            config,
            metadata,
            now,
        })
    }

    /// Deletes the longest abandoned of the groups whose retention is over, for a new group at the
    /// limit. Returns whether there was one.
    pub(super) fn evict_abandoned(&mut self, now: Now, effects: &mut Effects) -> bool {
        while let Some(id) = self.search.take_abandoned() {
            let entry = self.entries.get(&id).filter(|entry| may_expire(entry));
            if entry.is_some_and(|entry| !self.judge(entry, now).is_live) {
                warn!(
                    group = ?id,
                    "deleting the longest abandoned group and its offsets to make room for a new \
                     one: see ringlane.group.max.groups.per.partition"
                );
                self.start_deletion(&id, None, now, effects);
                return true;
            }
        }
        if self.config.extends_retention() {
            self.expiry_at = self.expiry_at.min(now.instant + SEARCH_AGAIN);
        }
        false
    }
}

fn may_expire(entry: &Entry) -> bool {
    entry.group.group_type() != GroupType::Share
        && entry.group.classic().is_none_or(|group| group.pending_members.is_empty())
        && validate_deletion(Some(entry)).is_ok()
}
