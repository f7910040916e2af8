//! The groups of one `__consumer_offsets` partition: finds the group that a request names, runs it,
//! and keeps the deadlines of all groups in order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use ringlane_batch::ProducerId;
use ringlane_reactor::Instant;

use super::appends::InFlight;
use super::classic::{ClassicGroup, Turn};
use super::config::GroupConfig;
use super::consumer::classic_members;
use super::effects::{AppendId, Effects, Response};
use super::entry::Entry;
use super::error::{AppendError, GroupError};
use super::events;
use super::expiry::Search;
use super::job::{FinishedJob, Job, Jobs};
use super::metadata::{GroupType, Metadata, NoTopics};
use super::request::{
    HeartbeatRequest, JoinRequest, LeaveRequest, MemberIdentity, Now, RequestToken, SyncRequest,
};
use super::transactions::Marker;

/// The groups of one partition of `__consumer_offsets`, from the moment this broker leads it until
/// it stops.
///
/// Bounded by `groups_max` groups of `max_size` members each; a group's offsets are bounded by the
/// partitions of the topics, whose existence the handler checks.
#[derive(Debug)]
pub struct Groups {
    pub(super) config: GroupConfig,
    pub(super) metadata: Arc<dyn Metadata>,
    pub(super) jobs: Jobs,
    pub(super) entries: BTreeMap<String, Entry>,
    /// When each group wants its tick; exactly the groups that have a `wake_at`.
    pub(super) timers: BTreeSet<(Instant, String)>,
    /// Appends not yet settled, in the order of the log.
    pub(super) in_flight: BTreeMap<AppendId, InFlight>,
    pub(super) next_append: u64,
    /// Set while an append that failed within a call waits for the next tick.
    pub(super) settle_at: Option<Instant>,
    /// The groups that each open transaction has committed offsets of.
    pub(super) transactions: BTreeMap<ProducerId, BTreeSet<String>>,
    /// Ends of transactions, each with the first append that was asked for after it.
    pub(super) markers: Vec<(Marker, AppendId)>,
    /// When expired offsets are looked for next.
    pub(super) expiry_at: Instant,
    pub(super) search: Search,
    /// Deleted topics whose offsets are still being removed, each with the last group that is done.
    pub(super) deleted_topics: VecDeque<(BTreeSet<String>, String)>,
    pub(super) removal_at: Instant,
}

/// What became of one member of a LeaveGroup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeaveOutcome {
    /// As the request named it.
    pub identity: MemberIdentity,
    /// None for success.
    pub error: Option<GroupError>,
}

impl Groups {
    /// A partition without groups; with records see [`Replay`](super::Replay).
    pub fn new(config: GroupConfig, now: Now) -> Self {
        let interval = std::time::Duration::from_millis(config.offsets_retention_check_interval_ms);
        Self {
            config,
            metadata: Arc::new(NoTopics),
            jobs: Jobs::default(),
            entries: BTreeMap::new(),
            timers: BTreeSet::new(),
            in_flight: BTreeMap::new(),
            next_append: 0,
            settle_at: None,
            transactions: BTreeMap::new(),
            markers: Vec::new(),
            expiry_at: now.instant + interval,
            search: Search::default(),
            deleted_topics: VecDeque::new(),
            removal_at: now.instant,
        }
    }

    /// Replaces the view of the cluster. Each group notices changes at its next heartbeat.
    pub fn set_metadata(&mut self, metadata: Arc<dyn Metadata>) {
        self.metadata = metadata;
    }

    /// Returns the view of the cluster, by which the names of topics get their ids.
    pub fn metadata(&self) -> &dyn Metadata {
        &*self.metadata
    }

    /// Returns the jobs that calls have started. The caller checks for them after every call.
    pub fn take_jobs(&mut self) -> Vec<Job> {
        std::mem::take(&mut self.jobs.queued)
    }

    /// Hands the result of a job to its group.
    pub fn finish_job(&mut self, job: FinishedJob, now: Now) -> Effects {
        let mut effects = Effects::default();
        events::with_any(self, &job.group_id, now, &mut effects, |group, cx| {
            group.finish_job(job.id, job.output, cx);
        });
        effects
    }

    /// Adds an empty [`Response::Commit`] to these or later effects, once the changes so far of a
    /// consumer, share or streams group are committed. After an error they are rolled back.
    pub fn await_records(&mut self, token: RequestToken, group_id: &str, effects: &mut Effects) {
        self.respond_after_records(group_id, Response::Commit(token, Ok(Vec::new())), effects);
    }

    pub(super) fn respond_after_records(
        &mut self,
        id: &str,
        with: Response,
        effects: &mut Effects,
    ) {
        match self.entries.get_mut(id) {
            Some(entry) => effects.answers.extend(entry.log.hold(with)),
            None => effects.answers.push(with),
        }
    }

    /// JoinGroup. The answer is among these effects or later ones.
    pub fn join(&mut self, request: &JoinRequest, now: Now) -> Effects {
        let mut effects = Effects::default();
        match self.prepare_join(request, now, &mut effects) {
            Ok(GroupType::Consumer) => return classic_members::join(self, request, now),
            Ok(_) => self.with_group(&request.group_id, now, &mut effects, |group, turn| {
                group.join(request, turn);
            }),
            Err(error) => {
                let mut turn = Turn::new(now, &self.config);
                turn.refuse_join(request.token, error, &request.identity.member_id);
                effects.answers = turn.answers;
            }
        }
        effects
    }

    /// Finds or creates the classic or consumer group of a JoinGroup, and returns its type.
    fn prepare_join(
        &mut self,
        request: &JoinRequest,
        now: Now,
        effects: &mut Effects,
    ) -> Result<GroupType, GroupError> {
        let id = request.group_id.as_str();
        let timeouts = self.config.min_session_timeout_ms..=self.config.max_session_timeout_ms;
        if id.is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        if !timeouts.contains(&request.session_timeout_ms) {
            return Err(GroupError::InvalidSessionTimeout);
        }
        let has_members = self.entries.get(id).is_some_and(|entry| !entry.group.is_empty());
        let lacks_protocol = request.protocol_type.is_empty() || request.protocols.is_empty();
        match self.group_type(id) {
            Some(GroupType::Classic) => {}
            Some(GroupType::Consumer) if has_members => return Ok(GroupType::Consumer),
            Some(other) if has_members || lacks_protocol || other == GroupType::Share => {
                return Err(GroupError::InconsistentGroupProtocol);
            }
            _ if !request.identity.member_id.is_empty() => return Err(GroupError::UnknownMemberId),
            Some(_) => events::reset_to_classic(self, id, now, effects),
            None => self.create(id, now, effects)?,
        }
        Ok(GroupType::Classic)
    }

    /// SyncGroup. The answer is among these effects or later ones.
    pub fn sync(&mut self, request: &SyncRequest, now: Now) -> Effects {
        let mut effects = Effects::default();
        match self.type_for_classic_member(&request.group_id) {
            Ok(GroupType::Consumer) => return classic_members::sync(self, request, now),
            Ok(_) => {}
            Err(error) => {
                effects.answers.push(Response::Sync(request.token, Err(error)));
                return effects;
            }
        }
        self.with_group(&request.group_id, now, &mut effects, |group, turn| {
            group.sync(request, turn);
        });
        effects
    }

    /// Heartbeat.
    ///
    /// # Errors
    /// Kafka's; REBALANCE_IN_PROGRESS tells the member to join again.
    pub fn heartbeat(&mut self, request: &HeartbeatRequest, now: Now) -> Result<(), GroupError> {
        if self.type_for_classic_member(&request.group_id)? == GroupType::Consumer {
            return classic_members::heartbeat(self, request, now);
        }
        let mut effects = Effects::default();
        let result = self.with_group(&request.group_id, now, &mut effects, |group, turn| {
            group.heartbeat(&request.identity, request.generation, turn)
        });
        assert_eq!(effects, Effects::default(), "a heartbeat changes no more than a deadline");
        result
    }

    /// LeaveGroup: an outcome for each member, in the request's order, or one error for the
    /// request.
    pub fn leave(
        &mut self,
        request: &LeaveRequest,
        now: Now,
    ) -> (Result<Vec<LeaveOutcome>, GroupError>, Effects) {
        let mut effects = Effects::default();
        let outcome =
            |identity: &MemberIdentity, error| LeaveOutcome { identity: identity.clone(), error };
        match self.type_for_classic_member(&request.group_id) {
            Ok(GroupType::Consumer) => return classic_members::leave(self, request, now),
            Ok(_) => {}
            Err(error @ GroupError::UnknownMemberId) => {
                let unknown = request.members.iter().map(|id| outcome(id, Some(error)));
                return (Ok(unknown.collect()), effects);
            }
            Err(error) => return (Err(error), effects),
        }
        let results = self.with_group(&request.group_id, now, &mut effects, |group, turn| {
            group.leave(&request.members, turn)
        });
        let results = results.map(|results| {
            let members = request.members.iter().zip(results);
            members.map(|(id, result)| outcome(id, result.err())).collect()
        });
        (results, effects)
    }

    /// When [`tick`](Self::tick) is due.
    pub fn next_deadline(&self) -> Instant {
        let timer = self.timers.first().map_or(self.expiry_at, |(at, _)| *at);
        let timer = if self.deleted_topics.is_empty() { timer } else { timer.min(self.removal_at) };
        self.settle_at.unwrap_or(timer.min(self.expiry_at))
    }

    /// Handles every deadline that has passed. Harmless when none has.
    pub fn tick(&mut self, now: Now) -> Effects {
        let mut effects = Effects::default();
        self.settle_reported(now, &mut effects);
        let due = self.timers.iter().take_while(|(at, _)| *at <= now.instant);
        let due: Vec<String> = due.map(|(_, id)| id.clone()).collect();
        for id in due {
            if self.group_type(&id) == Some(GroupType::Classic) {
                self.with_group(&id, now, &mut effects, ClassicGroup::tick);
            } else {
                events::with_any(self, &id, now, &mut effects, |group, cx| group.tick(cx));
            }
        }
        if self.removal_at <= now.instant {
            self.continue_removal(now, &mut effects);
        }
        if self.expiry_at <= now.instant {
            self.expire_offsets(now, &mut effects);
        }
        effects
    }

    /// This broker no longer leads the partition: everything that waits is answered with
    /// NOT_COORDINATOR. Appends that are under way need not be reported any more.
    pub fn unload(mut self, now: Now) -> Vec<Response> {
        let mut turn = Turn::new(now, &self.config);
        for entry in self.entries.values_mut() {
            turn.answers.extend(entry.log.fail(AppendError::NotLeader, now.instant));
            if let Some(group) = entry.group.classic_mut() {
                group.refuse_all(GroupError::NotCoordinator, &mut turn);
            }
        }
        let mut answers = turn.answers;
        let waiting = self.in_flight.into_values();
        answers.extend(waiting.filter_map(|f| f.refuse(GroupError::NotCoordinator)));
        answers
    }

    /// Makes an Empty group.
    pub(super) fn create(
        &mut self,
        id: &str,
        now: Now,
        effects: &mut Effects,
    ) -> Result<(), GroupError> {
        if self.entries.len() >= self.config.groups_max && !self.evict_abandoned(now, effects) {
            return Err(GroupError::CoordinatorNotAvailable);
        }
        let group = ClassicGroup::new(id.to_owned(), now);
        let entry = Entry { since: Some(now.instant), ..Entry::new(group) };
        let before = self.entries.insert(id.to_owned(), entry);
        assert!(before.is_none(), "a group is made once");
        Ok(())
    }

    /// Returns the type of a group that can have classic members.
    fn type_for_classic_member(&self, id: &str) -> Result<GroupType, GroupError> {
        match self.group_type(id) {
            _ if id.is_empty() => Err(GroupError::InvalidGroupId),
            Some(found @ (GroupType::Classic | GroupType::Consumer)) => Ok(found),
            _ => Err(GroupError::UnknownMemberId),
        }
    }

    pub(super) fn entry_mut(&mut self, id: &str) -> &mut Entry {
        self.entries.get_mut(id).expect("the caller knows the group")
    }

    /// Runs one event of a classic group that exists, gathers its effects, and keeps its timer. A
    /// group that comes out of it as if it had never been is forgotten.
    pub(super) fn with_group<R>(
        &mut self,
        id: &str,
        now: Now,
        effects: &mut Effects,
        act: impl FnOnce(&mut ClassicGroup, &mut Turn<'_>) -> R,
    ) -> R {
        let entry = self.entries.get_mut(id).expect("the caller knows the group");
        let group = entry.group.classic_mut().expect("the caller knows the group's type");
        let mut turn = Turn::new(now, &self.config);
        let result = act(group, &mut turn);
        let mut records = super::appends::encode_persists(group, &mut turn);
        if cfg!(debug_assertions) {
            group.assert_consistent();
        }
        effects.answers.append(&mut turn.answers);
        if !entry.log.is_idle() {
            entry.log.deferred.append(&mut records);
        }
        for (record, then) in records {
            let group_id = id.to_owned();
            self.append(vec![record], InFlight::metadata(group_id, then), effects);
        }
        self.update_timer(id);
        self.forget_if_pristine(id);
        result
    }

    /// Moves a group's timer to its next deadline.
    pub(super) fn update_timer(&mut self, id: &str) {
        let Some(entry) = self.entries.get_mut(id) else { return };
        let after = entry.group.wake_at();
        let before = std::mem::replace(&mut entry.timer, after);
        self.set_timer(id, before, after);
    }

    fn set_timer(&mut self, id: &str, before: Option<Instant>, after: Option<Instant>) {
        if before == after {
            return;
        }
        if let Some(at) = before {
            assert!(self.timers.remove(&(at, id.to_owned())), "a group's wake-up has its timer");
        }
        if let Some(at) = after {
            self.timers.insert((at, id.to_owned()));
        }
    }

    /// Forgets a group that nobody joined and that has no offsets.
    pub(super) fn forget_if_pristine(&mut self, id: &str) {
        if self.entries.get(id).is_some_and(Entry::is_pristine) {
            self.remove_entry(id);
        }
    }

    /// Removes a group and its timer.
    pub(super) fn remove_entry(&mut self, id: &str) {
        let entry = self.entries.remove(id).expect("only a group that exists is removed");
        assert!(
            entry.group.is_empty() || entry.group.is_dead(),
            "a group with members is not removed"
        );
        self.set_timer(id, entry.timer, None);
    }
}
