//! OffsetCommit, TxnOffsetCommit and OffsetFetch: a commit is checked, written, and visible when it
//! is stored. One in a transaction is visible when the transaction has committed, too.

use ringlane_batch::{Offset, ProducerId, TopicId};
use ringlane_wire::ErrorCode;

use super::appends::{Commit, InFlight};
use super::classic::GroupState;
use super::coordinator::Groups;
use super::effects::{AppendId, Effects, Response};
use super::error::{GroupError, classic_error};
use super::metadata::GroupType;
use super::offsets::{CommitPartition, CommitRequest, TopicCommit};
use super::origins::{self, CreationTimes};
use super::records::{CommittedOffset, OffsetRecords};
use super::request::{Generation, Now};
use super::transactions::{Marker, Producer};

impl Groups {
    /// OffsetCommit. The answer is among these effects or later ones.
    pub fn commit(&mut self, request: CommitRequest, now: Now) -> Effects {
        self.commit_as(None, request, now)
    }

    /// TxnOffsetCommit (KIP-98, KIP-447). It is answered when the offsets are stored; they count
    /// after [`complete_transaction`](Self::complete_transaction).
    pub fn commit_in_transaction(
        &mut self,
        producer: Producer,
        request: CommitRequest,
        now: Now,
    ) -> Effects {
        self.commit_as(Some(producer), request, now)
    }

    /// Checks the member epoch of a commit to a consumer or streams group. The commit does so too,
    /// but can only respond with the errors of the classic protocol.
    ///
    /// # Errors
    /// Kafka's, such as STALE_MEMBER_EPOCH.
    pub fn validate_commit(
        &self,
        request: &CommitRequest,
        in_transaction: bool,
    ) -> Result<(), ErrorCode> {
        let group = self.entries.get(&request.group_id).and_then(|entry| entry.group.modern());
        group.map_or(Ok(()), |it| it.validate_commit(request, in_transaction, &*self.metadata))
    }

    /// Checks the member and epoch of an OffsetFetch to a consumer or streams group.
    ///
    /// # Errors
    /// Kafka's, such as STALE_MEMBER_EPOCH.
    pub fn validate_fetch(
        &self,
        group_id: &str,
        member_id: Option<&str>,
        member_epoch: i32,
    ) -> Result<(), ErrorCode> {
        let group = self.entries.get(group_id).and_then(|entry| entry.group.modern());
        group.map_or(Ok(()), |group| group.validate_fetch(member_id, member_epoch))
    }

    fn commit_as(
        &mut self,
        producer: Option<Producer>,
        request: CommitRequest,
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        if let Err(error) = self.admit_commit(producer, &request, now, &mut effects) {
            self.forget_if_pristine(&request.group_id);
            effects.answers.push(Response::Commit(request.token, Err(error)));
            return effects;
        }
        let CommitRequest { token, group_id, retention_ms, mut partitions, .. } = request;
        let (mut outcomes, mut offsets) = (Vec::with_capacity(partitions.len()), Vec::new());
        let mut records = OffsetRecords::new(&group_id, partitions.len());
        for wanted in partitions.chunk_by_mut(CommitPartition::has_topic_of) {
            let topic = wanted[0].topic.clone();
            let topic_id = self.metadata.topic(&topic).map(|topic| topic.id);
            let mut valid = Vec::with_capacity(wanted.len());
            for wanted in wanted {
                let added = wanted.committed(retention_ms, now, &self.config).and_then(|offset| {
                    let encoded = records.add((&topic, topic_id), wanted.partition, &offset);
                    encoded.map_err(|_| GroupError::InvalidCommitOffsetSize)?;
                    valid.push((wanted.partition, offset));
                    Ok(())
                });
                outcomes.push(added.err());
            }
            if !valid.is_empty() {
                offsets.push(TopicCommit { topic, topic_id, offsets: valid });
            }
        }
        let records = records.finish();
        if offsets.is_empty() {
            self.forget_if_pristine(&group_id);
            effects.answers.push(Response::Commit(token, Ok(outcomes)));
            return effects;
        }
        let topics = Vec::from_iter(offsets.iter().map(|commit| &*commit.topic));
        self.begin_reading(&group_id, &topics, now, &mut effects);
        let entry = self.entries.get_mut(&group_id).expect("admitted");
        offsets.iter().for_each(|commit| entry.offsets.begin_commit(commit));
        let commit = Commit { token, producer, offsets, outcomes };
        self.append(records, InFlight::commit(group_id, commit), &mut effects);
        effects
    }

    /// Finds or makes the group and checks that this client may commit to it. A commit keeps a
    /// member's session, unless it is one in a transaction.
    fn admit_commit(
        &mut self,
        producer: Option<Producer>,
        request: &CommitRequest,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), GroupError> {
        let id = request.group_id.as_str();
        if producer.is_some() && id.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        if !self.entries.contains_key(id) {
            if request.generation >= Generation(0) {
                return Err(if request.knows_group_id_not_found {
                    GroupError::GroupIdNotFound
                } else {
                    GroupError::IllegalGeneration
                });
            }
            self.create(id, now, effects)?;
            // Made for these offsets: there is no member to check or to keep.
            return Ok(());
        }
        let in_transaction = producer.is_some();
        self.validate_commit(request, in_transaction).map_err(classic_error)?;
        if self.entries[id].group.classic().is_some() {
            self.with_group(id, now, effects, |group, turn| {
                group.validate_commit(&request.identity, request.generation, in_transaction)?;
                let has_sessions =
                    matches!(group.state(), GroupState::Stable | GroupState::PreparingRebalance);
                if has_sessions && !in_transaction {
                    group.renew_session(&request.identity.member_id, turn);
                }
                Ok(())
            })?;
        }
        if !self.entries.contains_key(id) {
            // Nobody had joined it, so it was forgotten.
            self.create(id, now, effects)?;
        }
        let offsets = self.entries.get(id).map(|entry| &entry.offsets);
        match producer {
            Some(producer) if offsets.is_some_and(|offsets| offsets.is_fenced(producer)) => {
                Err(GroupError::InvalidProducerEpoch)
            }
            _ => Ok(()),
        }
    }

    /// A transaction has ended, and its marker is stored at `at`. The offsets that it committed
    /// become visible, or are dropped. To be called before anyone is told of the end, so that the
    /// producer's next transaction begins later.
    pub fn complete_transaction(&mut self, producer: ProducerId, committed: bool, at: Offset) {
        let marker = Marker { producer, committed, at };
        for id in self.transactions.remove(&producer).unwrap_or_default() {
            if let Some(entry) = self.entries.get_mut(&id) {
                entry.offsets.end_transaction(marker);
                self.forget_if_pristine(&id);
            }
        }
        // Commits that stand before the marker may not be reported yet.
        if !self.in_flight.is_empty() {
            self.markers.push((marker, AppendId(self.next_append)));
        }
    }

    /// Counts a group with a stored commit at `at` to a transaction, which may have ended since.
    pub(super) fn join_transaction(&mut self, group_id: &str, producer: ProducerId, at: Offset) {
        let markers = self.markers.iter().map(|(marker, _)| *marker);
        let ends = markers.filter(|marker| marker.producer == producer && marker.at > at);
        match ends.min_by_key(|marker| marker.at) {
            Some(marker) => {
                let entry = self.entries.get_mut(group_id).expect("it has the commit");
                entry.offsets.end_transaction(marker);
            }
            None => {
                let groups = self.transactions.entry(producer).or_default();
                groups.insert(group_id.to_owned());
            }
        }
    }

    /// Forgets the markers that no commit on its way can stand before.
    pub(super) fn forget_markers(&mut self) {
        let first = self.in_flight.keys().next().copied();
        self.markers.retain(|(_, next)| first.is_some_and(|first| first < *next));
    }

    /// Notes an OffsetFetch for these topics. The group begins to read those that its members
    /// subscribe to: they may skip records from now on, and commit only much later.
    /// `created` is about the [unread](Self::unread_topics) ones.
    pub fn note_fetch(
        &mut self,
        group_id: &str,
        topics: &[&str],
        created: &CreationTimes,
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        if let Some(entry) = self.entries.get(group_id) {
            let consumed = topics.iter().copied().filter(|topic| entry.group.consumes(topic));
            let (consumed, since) = (Vec::from_iter(consumed), entry.since);
            let is_added = |id| created.get(&id).is_some_and(|at| since < Some(*at));
            self.store_origins(group_id, &consumed, is_added, now, &mut effects);
        }
        effects
    }

    /// Returns those of `topics` that an OffsetFetch would have the group begin to read.
    pub fn unread_topics(&self, group_id: &str, topics: &[&str]) -> Vec<TopicId> {
        let entry = self.entries.get(group_id).filter(|_| self.metadata.stores_origins());
        let Some(entry) = entry else { return Vec::new() };
        let consumed = topics.iter().filter(|name| entry.group.consumes(name));
        let found = consumed.filter_map(|name| self.metadata.topic(name));
        found.filter(|topic| entry.offsets.origins.of(*topic).is_none()).map(|it| it.id).collect()
    }

    /// Returns whether the offset of this partition depends on metadata that is newer than the
    /// coordinator's view, if there is any. Clients may learn of a partition first.
    pub fn is_beyond_view(&self, group_id: &str, name: &str, partition: i32) -> bool {
        let Some(entry) = self.entries.get(group_id) else { return false };
        let topic = self.metadata.topic(name);
        self.metadata.stores_origins()
            && topic.is_none_or(|topic| partition >= topic.partition_count)
            && (entry.group.consumes(name)
                || topic.is_some_and(|topic| entry.offsets.origins.of(topic).is_some()))
    }

    /// Stores an origin for those of `topics` that have none.
    pub(super) fn begin_reading(
        &mut self,
        group_id: &str,
        topics: &[impl AsRef<str>],
        now: Now,
        effects: &mut Effects,
    ) {
        self.store_origins(group_id, topics, |_| false, now, effects);
    }

    fn store_origins(
        &mut self,
        group_id: &str,
        topics: &[impl AsRef<str>],
        is_added: impl Fn(TopicId) -> bool,
        now: Now,
        effects: &mut Effects,
    ) {
        let entry = self.entries.get_mut(group_id).expect("the caller knows the group");
        let has_offsets = !entry.group.is_dead() && entry.group.group_type() != GroupType::Share;
        if !has_offsets || !self.metadata.stores_origins() {
            return;
        }
        let topics = topics.iter().filter_map(|name| self.metadata.topic(name.as_ref()));
        let changes = entry.offsets.origins.begin(topics, is_added, now.wall_clock_ms);
        let records = Vec::from_iter(origins::records(group_id, &changes));
        if !records.is_empty() {
            self.append(records, InFlight::origins(group_id.to_owned(), changes), effects);
        }
    }

    /// The offset of one partition: the stored one, or 0 in a partition that was added under the
    /// group. None if there is neither (the wire says -1), or no such group.
    pub fn committed(
        &self,
        group_id: &str,
        topic: &str,
        partition: i32,
    ) -> Option<&CommittedOffset> {
        self.entries.get(group_id)?.offsets.committed(topic, partition, &*self.metadata)
    }

    /// Whether a commit of this partition is on its way to the disk, or in an open transaction. A
    /// consumer that takes the partition over must wait, or it reads records twice (KIP-447).
    pub fn has_pending_commit(&self, group_id: &str, topic: &str, partition: i32) -> bool {
        let entry = self.entries.get(group_id);
        entry.is_some_and(|entry| entry.offsets.is_pending(topic, partition))
    }

    /// The partitions of a group with such a commit, ordered by topic and partition.
    pub fn pending_commits(&self, group_id: &str) -> impl Iterator<Item = (&str, i32)> {
        self.entries.get(group_id).into_iter().flat_map(|entry| entry.offsets.pending())
    }

    /// All offsets of a group, the stored ones first and in order; none for an unknown group.
    pub fn all_committed(
        &self,
        group_id: &str,
    ) -> impl Iterator<Item = (&str, i32, &CommittedOffset)> {
        let entry = self.entries.get(group_id);
        entry.into_iter().flat_map(|entry| entry.offsets.visible(&*self.metadata))
    }
}
