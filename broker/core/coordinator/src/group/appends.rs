//! Records on their way to `__consumer_offsets`, and what takes effect when they are stored.
//! Reports may come in any order; they take effect in the order of the log, so that what is visible
//! is always what a replay would build.

use ringlane_batch::Offset;

use super::classic::{ClassicGroup, OnPersisted, Persist, Turn};
use super::coordinator::Groups;
use super::effects::{Append, AppendId, Effects, Response};
use super::error::{AppendError, GroupError};
use super::events;
use super::metadata::GroupType;
use super::offsets::{Removal, TopicCommit};
use super::origins::OriginChanges;
use super::records::{GroupRecord, Record};
use super::request::{Now, RequestToken};
use super::transactions::Producer;

/// What an append carries, and its result once reported.
#[derive(Debug)]
pub(super) struct InFlight {
    group_id: String,
    carries: Carries,
    result: Option<Result<Offset, AppendError>>,
}

#[derive(Debug)]
enum Carries {
    /// Writes from a group's `GroupLog`.
    Writes,
    /// A classic group's metadata.
    Metadata(OnPersisted),
    /// Committed offsets, and the answer.
    Commit(Commit),
    /// New origins.
    Origins(OriginChanges),
    /// Tombstones of offsets; `deleting` when the group's own follows.
    Forget { removal: Removal, deleting: bool },
    /// Tombstones of offsets that somebody wants deleted, and the answer.
    DeleteOffsets { token: RequestToken, removal: Removal, outcomes: Vec<Option<GroupError>> },
    /// The group's tombstone; somebody waits, unless the group has expired.
    Delete(Option<RequestToken>),
}

/// Committed offsets on their way.
#[derive(Debug)]
pub(super) struct Commit {
    pub(super) token: RequestToken,
    /// Whose transaction they belong to, if they do to one.
    pub(super) producer: Option<Producer>,
    /// In the order of their records.
    pub(super) offsets: Vec<TopicCommit>,
    pub(super) outcomes: Vec<Option<GroupError>>,
}

impl InFlight {
    fn new(group_id: String, carries: Carries) -> Self {
        Self { group_id, carries, result: None }
    }

    pub(super) fn writes(group_id: String) -> Self {
        Self::new(group_id, Carries::Writes)
    }

    pub(super) fn metadata(group_id: String, then: OnPersisted) -> Self {
        Self::new(group_id, Carries::Metadata(then))
    }

    pub(super) fn commit(group_id: String, commit: Commit) -> Self {
        assert!(!commit.offsets.is_empty(), "a commit without records is answered at once");
        Self::new(group_id, Carries::Commit(commit))
    }

    pub(super) fn origins(group_id: String, changes: OriginChanges) -> Self {
        Self::new(group_id, Carries::Origins(changes))
    }

    pub(super) fn forget(group_id: String, removal: Removal, deleting: bool) -> Self {
        Self::new(group_id, Carries::Forget { removal, deleting })
    }

    pub(super) fn delete_offsets(
        group_id: String,
        token: RequestToken,
        removal: Removal,
        outcomes: Vec<Option<GroupError>>,
    ) -> Self {
        Self::new(group_id, Carries::DeleteOffsets { token, removal, outcomes })
    }

    pub(super) fn delete(group_id: String, token: Option<RequestToken>) -> Self {
        Self::new(group_id, Carries::Delete(token))
    }

    /// The partitions whose offsets it removes from this group.
    pub(super) fn removed_from(&self, group_id: &str) -> &[(String, i32)] {
        match &self.carries {
            Carries::Forget { removal, .. } | Carries::DeleteOffsets { removal, .. }
                if self.group_id == group_id =>
            {
                &removal.partitions
            }
            _ => &[],
        }
    }

    /// Whose transaction the append belongs to.
    fn producer(&self) -> Option<Producer> {
        match &self.carries {
            Carries::Commit(commit) => commit.producer,
            _ => None,
        }
    }

    /// The answer to whoever waits for this append (and not for the group), with an error.
    pub(super) fn refuse(self, error: GroupError) -> Option<Response> {
        match self.carries {
            Carries::Commit(commit) => Some(Response::Commit(commit.token, Err(error))),
            Carries::Delete(token) => token.map(|token| Response::Delete(token, Err(error))),
            Carries::DeleteOffsets { token, .. } => {
                Some(Response::DeleteOffsets(token, Err(error)))
            }
            Carries::Writes
            | Carries::Metadata(_)
            | Carries::Origins(_)
            | Carries::Forget { .. } => None,
        }
    }
}

/// The records of what an event wants stored. What does not fit a record fails at once, which may
/// want more stored.
pub(super) fn encode_persists(
    group: &mut ClassicGroup,
    turn: &mut Turn<'_>,
) -> Vec<(Record, OnPersisted)> {
    let mut records = Vec::new();
    while !turn.persists.is_empty() {
        for Persist { record, then } in std::mem::take(&mut turn.persists) {
            let record =
                GroupRecord::GroupMetadata { group_id: group.id.clone(), value: Some(record) };
            match record.encode() {
                Ok(record) => records.push((record, then)),
                Err(_) => group.persisted(then, Err(AppendError::TooLarge), turn),
            }
        }
    }
    records
}

impl Groups {
    /// Numbers an append and adds it to the effects.
    pub(super) fn append(
        &mut self,
        records: Vec<Record>,
        in_flight: InFlight,
        effects: &mut Effects,
    ) {
        assert!(!records.is_empty(), "an append has records");
        let id = AppendId(self.next_append);
        self.next_append += 1;
        effects.appends.push(Append { id, records, producer: in_flight.producer() });
        self.in_flight.insert(id, in_flight);
    }

    /// Counts records that cannot be encoded as a failed append. It is settled in its turn, and not
    /// before the next call, so that the current request can still wait for it.
    pub(super) fn fail_append(&mut self, in_flight: InFlight, now: Now) {
        let failed = InFlight { result: Some(Err(AppendError::TooLarge)), ..in_flight };
        self.in_flight.insert(AppendId(self.next_append), failed);
        self.next_append += 1;
        self.settle_at = Some(now.instant);
    }

    /// The append is stored, as durable and replicated as the topic demands, or could not be. A
    /// stored one is reported with the offset of its last record. Each append is reported once.
    ///
    /// # Panics
    /// When the append was reported before, or is not ours.
    pub fn appended(
        &mut self,
        id: AppendId,
        result: Result<Offset, AppendError>,
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        let reported = self.in_flight.get_mut(&id).expect("an append is reported once");
        assert!(reported.result.is_none(), "an append is reported once");
        reported.result = Some(result);
        self.settle_reported(now, &mut effects);
        effects
    }

    /// Settles the appends whose results, and those of all earlier ones, are known.
    pub(super) fn settle_reported(&mut self, now: Now, effects: &mut Effects) {
        self.settle_at = None;
        while let Some(first) = self.in_flight.first_entry() {
            let Some(result) = first.get().result else { break };
            let InFlight { group_id, carries, .. } = first.remove();
            self.settle(&group_id, carries, result, now, effects);
        }
        self.forget_markers();
    }

    fn settle(
        &mut self,
        group_id: &str,
        carries: Carries,
        stored: Result<Offset, AppendError>,
        now: Now,
        effects: &mut Effects,
    ) {
        let result = stored.map(|_| ());
        match carries {
            Carries::Writes => events::settle(self, group_id, result, now, effects),
            // The upgrade has responded to the requests that waited for this record.
            Carries::Metadata(_) if self.group_type(group_id) != Some(GroupType::Classic) => {}
            Carries::Metadata(then) => self.with_group(group_id, now, effects, |group, turn| {
                group.persisted(then, result, turn);
            }),
            Carries::Commit(commit) => {
                effects.answers.push(self.settle_commit(group_id, commit, stored));
            }
            Carries::Origins(changes) => {
                if let Some(entry) = self.entries.get_mut(group_id) {
                    entry.offsets.origins.settle(changes, result);
                }
            }
            Carries::Forget { removal, deleting } => {
                self.settle_forget(group_id, removal, deleting, result);
            }
            Carries::DeleteOffsets { token, removal, outcomes } => {
                self.settle_forget(group_id, removal, false, result);
                let deleted = result.map(|()| outcomes).map_err(AppendError::for_metadata);
                effects.answers.push(Response::DeleteOffsets(token, deleted));
            }
            Carries::Delete(token) => {
                let answer = self.settle_delete(group_id, result, now, effects);
                effects.answers.extend(token.map(|token| Response::Delete(token, answer)));
            }
        }
    }

    fn settle_commit(
        &mut self,
        group_id: &str,
        commit: Commit,
        stored: Result<Offset, AppendError>,
    ) -> Response {
        let Commit { token, producer, offsets, outcomes } = commit;
        let entry = self.entries.get_mut(group_id).expect("a pending commit keeps its group");
        for of_topic in offsets {
            entry.offsets.finish_commit(of_topic, stored.ok(), producer);
        }
        // The client repeats the commit, which writes the origins again.
        let complete = match entry.offsets.origins.is_stored() {
            true => Ok(outcomes),
            false => Err(GroupError::CoordinatorNotAvailable),
        };
        if let (Some(producer), Ok(at)) = (producer, stored) {
            self.join_transaction(group_id, producer.id, at);
        }
        self.forget_if_pristine(group_id);
        Response::Commit(token, stored.map_err(AppendError::for_commit).and(complete))
    }

    fn settle_forget(
        &mut self,
        group_id: &str,
        removal: Removal,
        deleting: bool,
        result: Result<(), AppendError>,
    ) {
        // The group may be gone: a topic was deleted while the group was.
        let Some(entry) = self.entries.get_mut(group_id) else { return };
        match result {
            Ok(()) => {
                for (topic, partition) in &removal.partitions {
                    entry.offsets.remove(topic, *partition);
                }
                entry.offsets.origins.apply(removal.origins);
                self.forget_if_pristine(group_id);
            }
            Err(error) if deleting => entry.deletion_failed = Some(error.for_metadata()),
            // Expired offsets will be found again.
            Err(_) => {}
        }
    }
}
