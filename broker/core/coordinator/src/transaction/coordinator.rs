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
use super::request::{AppendError, Now, Producer};
use super::state::{Transaction, TransactionState};

/// The time after which the coordinator tries again what nobody else would ask for: to abort an old
/// transaction, to complete a prepared one, to forget an unused transactional id.
pub(super) const RETRY: Duration = Duration::from_secs(1);

/// A transactional id. See [`Entry::assert_consistent`] for what always holds between two events.
#[derive(Debug)]
pub(super) struct Entry {
    /// As it is stored, without the partitions that have their markers.
    pub(super) transaction: Transaction,
    pub(super) change: Option<Change>,
    /// When it wants its tick. Only if nothing changes.
    pub(super) wake_at: Option<Instant>,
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
    Tombstones(Vec<Rc<str>>),
    Markers(Rc<str>),
}

/// The transactional ids of one partition of `__transaction_state`, from the moment this broker
/// leads it until it stops.
///
/// Bounded by `ids_max` transactional ids of `partitions_max` partitions each. One request waits
/// for each of them at most.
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
        let changes = self.entries.into_values().filter_map(|entry| entry.change);
        let answers = changes.filter_map(|change| match change {
            Change::Undecided(cause) | Change::Decided(_, cause) => {
                cause.answer(Err(TransactionError::NotCoordinator))
            }
            Change::Expiring => None,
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
        let entry = Entry { transaction, change: None, wake_at: None };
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
        let transaction = &entry.transaction;
        let is_changing = entry.change.is_some() || transaction.state.prepared().is_some();
        let config = &self.config;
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
                let record = records::encode(id, Some(&next), self.config.version);
                self.begin(id, Change::Decided(next, cause));
                match record {
                    Ok(record) => self.append(vec![record], Awaited::Record(id.clone()), effects),
                    Err(_) => self.settle(id, Err(AppendError::TooLarge), now, effects),
                }
            }
        }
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
    ) {
        let id = AppendId(self.expect_report(awaited));
        effects.appends.push(Append { id, records });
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
                effects.answers.extend(cause.answer(Err(error.into())));
                self.rest(id, now.instant + RETRY, now);
            }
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
