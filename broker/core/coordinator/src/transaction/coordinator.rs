//! The transactional ids of one `__transaction_state` partition: finds the one that a request
//! names, and takes each change through its steps.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, ProducerId};
use ringlane_reactor::{ClockSteps, Instant};

use super::add::{self, AddRequest};
use super::change::{Cause, Decision, Situation};
use super::config::TransactionConfig;
use super::effects::{Append, AppendId, Effects, Markers, MarkersId, ProducerIdRequest, Response};
use super::end::EndRequest;
use super::error::TransactionError;
use super::init::InitRequest;
use super::partitions::Partitions;
use super::records;
use super::request::{AppendError, Now, Producer, RequestToken};
use super::state::{Transaction, TransactionState};

/// The time after which the coordinator tries again what nobody else would ask for: to abort an old
/// transaction, to complete a prepared one, to forget an unused transactional id.
pub(super) const RETRY: Duration = Duration::from_secs(1);

/// A change that has been under way for longer is not waited for in [`Transactions::await_turn`].
/// Its markers may be stalled, and the responses to other producers would wait behind that request.
pub const TURN_WAIT_MAX: Duration = Duration::from_millis(25);

/// Nor is the next one, after a transaction whose end took this long. A slow partition would hold
/// up those responses again with each transaction.
const SLOW_MARKERS: Duration = Duration::from_millis(10);

/// A transactional id. See [`Entry::assert_consistent`] for what always holds between two events.
#[derive(Debug)]
pub(super) struct Entry {
    /// As it is stored, without the partitions that have their markers.
    pub(super) transaction: Transaction,
    pub(super) change: Option<Change>,
    /// When it wants its tick. Only if nothing changes.
    pub(super) wake_at: Option<Instant>,
    /// By then its state has lasted for its whole period, whatever the wall clock does.
    pub(super) due_by: Option<Instant>,
    /// The requests in [`Transactions::await_turn`].
    waiting: Vec<RequestToken>,
    /// The append of the last change.
    append: Option<AppendId>,
    had_slow_markers: bool,
}

impl Entry {
    /// Returns the completed transaction, if only its record is awaited.
    fn completing(&self) -> Option<&Transaction> {
        match &self.change {
            Some(Change::Decided(completed, Cause::Marked)) => Some(completed),
            _ => None,
        }
    }

    fn is_changing(&self) -> bool {
        self.change.is_some() || self.transaction.state.prepared().is_some()
    }

    /// Responds to those who wait for their turn, if an addition can begin now.
    fn release_waiting(&mut self, effects: &mut Effects) {
        if !self.is_changing() || self.completing().is_some() {
            effects
                .answers
                .extend(self.waiting.drain(..).map(|token| Response::Add(token, Ok(()))));
        }
    }
}

/// A change that is under way.
#[derive(Debug)]
pub(super) enum Change {
    /// Waits for a producer id.
    Undecided(Cause),
    /// Waits for its record.
    Decided(Box<Transaction>, Cause),
    /// The transactional id is forgotten when its tombstone is stored.
    Expiring,
}

/// Which report is still to come, and of which transactional ids.
#[derive(Debug)]
pub(super) enum Awaited {
    ProducerId(Rc<str>),
    Record(Rc<str>),
    /// The record of a completion, which a later record of its id has replaced.
    Replaced,
    Tombstones(Vec<Rc<str>>),
    Markers(Rc<str>),
}

/// The transactional ids of one partition of `__transaction_state`, from the moment this broker
/// leads it until it stops.
///
/// Bounded by `ids_max` transactional ids of `partitions_max` partitions each. One request waits
/// for a change of each at most, and those of its first milliseconds for their turn.
#[derive(Debug)]
pub struct Transactions {
    pub(super) config: TransactionConfig,
    coordinator_epoch: LeaderEpoch,
    pub(super) entries: BTreeMap<Rc<str>, Entry>,
    /// Exactly the entries that have a `wake_at`.
    pub(super) timers: BTreeSet<(Instant, Rc<str>)>,
    /// Exactly the entries whose transaction is ongoing or waits for its markers.
    pub(super) open: BTreeSet<Rc<str>>,
    pub(super) is_expiry_paused: bool,
    pub(super) was_expiry_paused: bool,
    pub(super) clock_steps: ClockSteps,
    /// The most partitions that a transaction has asked for since this was last taken.
    partitions_peak: usize,
    awaited: BTreeMap<u64, Awaited>,
    next_number: u64,
}

fn is_open(transaction: &Transaction) -> bool {
    transaction.state == TransactionState::Ongoing || transaction.state.prepared().is_some()
}

impl Transactions {
    /// Returns a partition without transactional ids. With records see [`Replay`](super::Replay).
    ///
    /// The coordinator's epoch is the leader epoch of the partition.
    pub fn new(config: TransactionConfig, coordinator_epoch: LeaderEpoch) -> Self {
        Self {
            config,
            coordinator_epoch,
            entries: BTreeMap::new(),
            timers: BTreeSet::new(),
            open: BTreeSet::new(),
            is_expiry_paused: false,
            was_expiry_paused: false,
            clock_steps: ClockSteps::default(),
            partitions_peak: 0,
            awaited: BTreeMap::new(),
            next_number: 0,
        }
    }

    /// Takes new settings, for requests and deadlines from now on.
    pub fn configure(&mut self, config: TransactionConfig) {
        self.config = config;
    }

    /// Returns the number of transactional ids, which `ids_max` limits.
    pub fn id_count(&self) -> usize {
        self.entries.len()
    }

    /// Returns about how much memory the transactional ids take, from a sample if they are many.
    pub fn memory_bytes(&self) -> usize {
        const ID_BYTES: usize = 400;
        const PARTITION_BYTES: usize = 16;
        let step = self.entries.len().div_ceil(1024).max(1);
        let sample = self.entries.iter().step_by(step).map(|(id, entry)| {
            ID_BYTES + id.len() + PARTITION_BYTES * entry.transaction.partitions.len()
        });
        step * sample.sum::<usize>()
    }

    /// Returns the most partitions that a transaction has asked for since the last call, up to
    /// `partitions_max`.
    pub fn take_partitions_peak(&mut self) -> usize {
        std::mem::take(&mut self.partitions_peak)
    }

    /// InitProducerId. The answer is among these effects or later ones.
    pub fn init(&mut self, request: InitRequest, now: Now) -> Effects {
        let mut effects = Effects::default();
        match self.admit(&request, now) {
            Ok(id) => self.change(&id, Cause::Init(request), None, now, &mut effects),
            Err(error) => effects.answers.push(Response::Init(request.token, Err(error))),
        }
        effects
    }

    /// AddPartitionsToTxn for one transaction, or AddOffsetsToTxn. The answer is among these
    /// effects or later ones.
    pub fn add(&mut self, request: AddRequest, now: Now) -> Effects {
        let mut effects = Effects::default();
        match self.find(&request.transactional_id) {
            Ok(id) => self.change(&id, Cause::Add(request), None, now, &mut effects),
            Err(error) => effects.answers.push(Response::Add(request.token, Err(error))),
        }
        effects
    }

    /// For a request that has met CONCURRENT_TRANSACTIONS. Responds with an empty [`Response::Add`]
    /// as soon as it is worth repeating, or with that error if it should not wait. After
    /// [`TURN_WAIT_MAX`] the caller should give up.
    pub fn await_turn(&mut self, token: RequestToken, transactional_id: &str, now: Now) -> Effects {
        let mut effects = Effects::default();
        let is_recent = |entry: &&mut Entry| {
            let updated_ms = match &entry.change {
                None => entry.transaction.updated_ms,
                Some(Change::Decided(next, _)) => next.updated_ms,
                Some(Change::Undecided(_) | Change::Expiring) => return false,
            };
            let age = Duration::from_millis(now.wall_clock_ms.abs_diff(updated_ms));
            let ends_soon = age < TURN_WAIT_MAX && !entry.had_slow_markers;
            !entry.transaction.is_new() && (ends_soon || !entry.is_changing())
        };
        match self.entries.get_mut(transactional_id).filter(is_recent) {
            Some(entry) => {
                entry.waiting.push(token);
                entry.release_waiting(&mut effects);
            }
            None => {
                let error = TransactionError::ConcurrentTransactions;
                effects.answers.push(Response::Add(token, Err(error)));
            }
        }
        effects
    }

    /// EndTxn. The answer is among these effects or later ones.
    pub fn end(&mut self, request: EndRequest, now: Now) -> Effects {
        let mut effects = Effects::default();
        match self.find(&request.transactional_id) {
            Ok(id) => self.change(&id, Cause::End(request), None, now, &mut effects),
            Err(error) => effects.answers.push(Response::End(request.token, Err(error))),
        }
        effects
    }

    /// AddPartitionsToTxn that only verifies. Returns the partitions that are not in the
    /// transaction: they are refused with TRANSACTION_ABORTABLE.
    ///
    /// # Errors
    /// When the producer has no such transaction, for all partitions.
    pub fn verify(
        &self,
        transactional_id: &str,
        producer: Producer,
        partitions: &Partitions,
    ) -> Result<Partitions, TransactionError> {
        let id = self.find(transactional_id)?;
        add::verify(producer, partitions, &self.entries[&id].transaction)
    }

    /// Takes a producer id that nobody had, or `None` if there is none to be had now.
    ///
    /// # Panics
    /// When the request was reported before, or is not ours.
    pub fn allocated(
        &mut self,
        request: ProducerIdRequest,
        new_id: Option<ProducerId>,
        now: Now,
    ) -> Effects {
        let Some(Awaited::ProducerId(id)) = self.awaited.remove(&request.0) else {
            panic!("a wish for a producer id is reported once")
        };
        let mut effects = Effects::default();
        let entry = self.entries.get_mut(&id).expect("a change keeps its transactional id");
        let Some(Change::Undecided(cause)) = entry.change.take() else {
            panic!("a transactional id that waits for a producer id does nothing else")
        };
        if let Some(new_id) = new_id {
            if entry.transaction.is_new() {
                entry.transaction = Transaction::new(new_id, now);
            }
            self.change(&id, cause, Some(new_id), now, &mut effects);
        } else {
            effects.answers.extend(cause.answer(Err(TransactionError::CoordinatorLoadInProgress)));
            self.rest(&id, now.instant + RETRY, now);
        }
        effects
    }

    /// The append is stored, on all replicas in sync, or could not be. Each is reported once, in
    /// any order.
    ///
    /// # Panics
    /// When the append was reported before, or is not ours.
    pub fn appended(
        &mut self,
        append: AppendId,
        result: Result<(), AppendError>,
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        match self.awaited.remove(&append.0) {
            Some(Awaited::Record(id)) => self.settle(&id, result, now, &mut effects),
            Some(Awaited::Replaced) => {}
            Some(Awaited::Tombstones(ids)) => self.forget(ids, result, now),
            _ => panic!("an append is reported once"),
        }
        effects
    }

    /// These partitions have their markers, or are deleted. Partitions that were reported before
    /// change nothing.
    pub fn marked(&mut self, markers: MarkersId, partitions: &Partitions, now: Now) -> Effects {
        let mut effects = Effects::default();
        let Some(Awaited::Markers(id)) = self.awaited.get(&markers.0) else { return effects };
        let id = id.clone();
        let entry = self.entries.get_mut(&id).expect("a prepared transaction is kept");
        for (topic, index) in partitions.iter() {
            entry.transaction.partitions.remove(topic, index);
        }
        if entry.transaction.partitions.is_empty() {
            self.awaited.remove(&markers.0);
            self.change(&id, Cause::Marked, None, now, &mut effects);
        }
        effects
    }

    /// This broker no longer leads the partition: whoever waits is answered with NOT_COORDINATOR.
    /// Nothing that is under way need be reported any more.
    pub fn unload(self) -> Vec<Response> {
        let error = TransactionError::NotCoordinator;
        let answers = self.entries.into_values().flat_map(|entry| {
            let of_change = match entry.change {
                Some(Change::Undecided(cause) | Change::Decided(_, cause)) => {
                    cause.answer(Err(error))
                }
                Some(Change::Expiring) | None => None,
            };
            let waiting =
                entry.waiting.into_iter().map(move |token| Response::Add(token, Err(error)));
            of_change.into_iter().chain(waiting)
        });
        answers.collect()
    }

    /// Finds the transactional id of an InitProducerId, or makes room for a new one.
    fn admit(&mut self, request: &InitRequest, now: Now) -> Result<Rc<str>, TransactionError> {
        let found = self.find(&request.transactional_id);
        if found == Err(TransactionError::InvalidRequest) {
            return found;
        }
        request.check(&self.config)?;
        if found.is_err() && self.entries.len() >= self.config.ids_max {
            return Err(TransactionError::CoordinatorNotAvailable);
        }
        found.or_else(|_| {
            let id: Rc<str> = request.transactional_id.as_str().into();
            self.insert(id.clone(), Transaction::new(ProducerId::NONE, now));
            Ok(id)
        })
    }

    fn find(&self, transactional_id: &str) -> Result<Rc<str>, TransactionError> {
        if transactional_id.is_empty() {
            return Err(TransactionError::InvalidRequest);
        }
        let found = self.entries.get_key_value(transactional_id);
        found.map(|(id, _)| id.clone()).ok_or(TransactionError::InvalidProducerIdMapping)
    }

    pub(super) fn insert(&mut self, id: Rc<str>, transaction: Transaction) {
        if is_open(&transaction) {
            self.open.insert(id.clone());
        }
        let entry = Entry {
            transaction,
            change: None,
            wake_at: None,
            due_by: None,
            waiting: Vec::new(),
            append: None,
            had_slow_markers: false,
        };
        let before = self.entries.insert(id, entry);
        assert!(before.is_none(), "a transactional id is made once");
    }

    /// Decides what follows from `cause`, and begins that.
    pub(super) fn change(
        &mut self,
        id: &Rc<str>,
        cause: Cause,
        new_id: Option<ProducerId>,
        now: Now,
        effects: &mut Effects,
    ) {
        let entry = self.entries.get_mut(id).expect("the caller knows the transactional id");
        // The next transaction need not wait for the record of the last one's completion. All
        // markers are written, and each record has the whole state of its id. So the later record
        // replaces the earlier one, whether or not that is stored.
        let completed = entry.completing().filter(|_| matches!(cause, Cause::Add(_)));
        let (transaction, config) = (completed.unwrap_or(&entry.transaction), &self.config);
        let is_changing = entry.is_changing() && completed.is_none();
        match cause.decide(Situation { transaction, is_changing, new_id, config, now }) {
            Err(error) => {
                if let (Cause::Add(_), TransactionError::TransactionAbortable) = (&cause, error) {
                    self.partitions_peak = config.partitions_max;
                }
                effects.answers.extend(cause.answer(Err(error)));
            }
            Ok(Decision::Keep) => effects.answers.extend(cause.answer(Ok(transaction))),
            Ok(Decision::WantProducerId) => {
                assert!(new_id.is_none(), "one producer id is enough");
                self.begin(id, Change::Undecided(cause));
                let request = self.expect_report(Awaited::ProducerId(id.clone()));
                effects.producer_ids.push(ProducerIdRequest(request));
            }
            Ok(Decision::Become(next)) => {
                if completed.is_some() {
                    let append = entry.append.take().expect("a decided change has its append");
                    self.awaited.insert(append.0, Awaited::Replaced);
                    entry.change = None;
                } else if matches!(cause, Cause::Marked) {
                    let took_ms = now.wall_clock_ms.abs_diff(transaction.updated_ms);
                    entry.had_slow_markers = Duration::from_millis(took_ms) >= SLOW_MARKERS;
                }
                self.store(id, next, cause, now, effects);
            }
        }
    }

    /// Writes the record of a change.
    fn store(
        &mut self,
        id: &Rc<str>,
        next: Box<Transaction>,
        cause: Cause,
        now: Now,
        effects: &mut Effects,
    ) {
        let record = records::encode(id, Some(&next), self.config.version);
        self.begin(id, Change::Decided(next, cause));
        let Ok(record) = record else {
            return self.settle(id, Err(AppendError::TooLarge), now, effects);
        };
        let append = self.append(vec![record], Awaited::Record(id.clone()), effects);
        let entry = self.entries.get_mut(id).expect("the caller knows the transactional id");
        entry.append = Some(append);
        entry.release_waiting(effects);
    }

    /// Notes a change that is under way. No deadline counts until it has ended.
    pub(super) fn begin(&mut self, id: &Rc<str>, change: Change) {
        self.set_timer(id, None);
        let entry = self.entries.get_mut(id).expect("the caller knows the transactional id");
        assert!(entry.change.is_none(), "one change is under way at a time");
        entry.change = Some(change);
    }

    pub(super) fn append(
        &mut self,
        records: Vec<super::Record>,
        awaited: Awaited,
        effects: &mut Effects,
    ) -> AppendId {
        let id = AppendId(self.expect_report(awaited));
        effects.appends.push(Append { id, records });
        id
    }

    fn expect_report(&mut self, awaited: Awaited) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.awaited.insert(number, awaited);
        number
    }

    /// The record of a change is stored, so the change counts; or it could not be.
    fn settle(
        &mut self,
        id: &Rc<str>,
        result: Result<(), AppendError>,
        now: Now,
        effects: &mut Effects,
    ) {
        let entry = self.entries.get_mut(id).expect("a change keeps its transactional id");
        let Some(Change::Decided(next, cause)) = entry.change.take() else {
            panic!("a transactional id that waits for a record does nothing else")
        };
        match result {
            Ok(()) => {
                match is_open(&next) {
                    true => self.open.insert(id.clone()),
                    false => self.open.remove(id),
                };
                self.partitions_peak = self.partitions_peak.max(next.partitions.len());
                entry.transaction = *next;
                effects.answers.extend(cause.answer(Ok(&entry.transaction)));
                self.go_on(id, now, effects);
            }
            Err(error) => {
                // This addition may have replaced a completion that nothing was wrong with.
                let is_overdue = matches!(cause, Cause::Add(_)) && entry.is_changing();
                effects.answers.extend(cause.answer(Err(error.into())));
                self.rest(id, if is_overdue { now.instant } else { now.instant + RETRY }, now);
            }
        }
        if let Some(entry) = self.entries.get_mut(id) {
            entry.release_waiting(effects);
        }
    }

    /// Does what the state asks for: a prepared transaction wants its markers.
    pub(super) fn go_on(&mut self, id: &Rc<str>, now: Now, effects: &mut Effects) {
        let transaction = &self.entries[id].transaction;
        let Some(result) = transaction.state.prepared() else {
            return self.rest(id, now.instant, now);
        };
        if transaction.partitions.is_empty() {
            return self.change(id, Cause::Marked, None, now, effects);
        }
        let (producer, version) = (transaction.producer, transaction.client_version);
        let partitions = transaction.partitions.clone();
        effects.markers.push(Markers {
            id: MarkersId(self.expect_report(Awaited::Markers(id.clone()))),
            producer,
            coordinator_epoch: self.coordinator_epoch,
            result,
            version,
            partitions,
        });
    }
}
