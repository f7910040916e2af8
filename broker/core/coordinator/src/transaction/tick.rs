//! What time does to transactional ids: open transactions time out, unused ids expire, and what
//! could not be stored is tried again.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{ClockSteps, Instant};

use super::change::Cause;
use super::coordinator::{Awaited, Change, Entry, RETRY, Transactions};
use super::effects::Effects;
use super::records;
use super::request::{AppendError, Now};
use super::state::TransactionState;

/// Deadlines handled in one go, so that a shard with many transactional ids is not held up.
const DUE_PER_TICK: usize = 100;

impl Transactions {
    /// Returns when [`tick`](Self::tick) is due, if there is anything to wait for.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Handles deadlines that have passed. Harmless when none has. If there are many, the next
    /// deadline has passed, too.
    pub fn tick(&mut self, now: Now) -> Effects {
        let mut effects = Effects::default();
        let due = self.timers.iter().take_while(|(at, _)| *at <= now.instant);
        let due: Vec<Rc<str>> = due.take(DUE_PER_TICK).map(|(_, id)| id.clone()).collect();
        let mut unused = Vec::new();
        for id in due {
            if let Some(left) = self.held_back_for(&id, now) {
                self.set_timer(&id, Some(now.instant + left));
                continue;
            }
            match self.entries[&id].transaction.state {
                TransactionState::Ongoing => {
                    self.change(&id, Cause::TimedOut, None, now, &mut effects);
                }
                TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                    self.change(&id, Cause::Marked, None, now, &mut effects);
                }
                _ if self.may_expire(&id, now) => unused.push(id),
                _ => self.rest(&id, now.instant + RETRY, now),
            }
        }
        if !unused.is_empty() {
            self.expire(unused, &mut effects);
        }
        effects
    }

    /// While `is_paused`, no transactional id expires.
    pub fn pause_expiry(&mut self, is_paused: bool) {
        self.is_expiry_paused = is_paused;
        self.was_expiry_paused |= is_paused;
    }

    /// No transaction times out, and no transactional id expires, because of these steps of the
    /// wall clock.
    pub fn hold_back(&mut self, steps: ClockSteps) {
        self.clock_steps = steps;
    }

    /// Returns how much later to look again at a deadline that a step may have brought forward.
    fn held_back_for(&self, id: &str, now: Now) -> Option<Duration> {
        let (transaction, steps) = (&self.entries[id].transaction, &self.clock_steps);
        let (_, period_ms) = transaction.period_ms(&self.config)?;
        let newest = steps.all().last().filter(|_| steps.held_ms(now.instant, period_ms) > 0)?;
        let hold = Duration::from_millis((period_ms - newest.age_ms(now.instant)).unsigned_abs());
        let wall_clock_ms = steps.expiry_ms(now.instant, now.wall_clock_ms, period_ms);
        let left = transaction.time_left(&self.config, Now { wall_clock_ms, ..now })?;
        // Otherwise each further step could renew the period.
        let until_due = self.entries[id].due_by?.saturating_since(now.instant);
        Some(left.min(hold).min(until_due)).filter(|left| !left.is_zero())
    }

    /// After a pause, the id's deadline may have come from a wall clock that was corrected since.
    fn may_expire(&self, id: &str, now: Now) -> bool {
        let left = self.entries[id].transaction.time_left(&self.config, now);
        let is_early = self.was_expiry_paused && left.is_some_and(|left| left >= RETRY);
        !self.is_expiry_paused && !is_early
    }

    /// Writes the tombstones of transactional ids. Clients are told to retry until they are stored.
    fn expire(&mut self, ids: Vec<Rc<str>>, effects: &mut Effects) {
        let mut tombstones = Vec::with_capacity(ids.len());
        for id in &ids {
            self.begin(id, Change::Expiring);
            let tombstone = records::encode(id, None, self.config.version);
            tombstones.push(tombstone.expect("its record had the same key"));
        }
        self.append(tombstones, Awaited::Tombstones(ids), effects);
    }

    /// The tombstones are stored, or could not be.
    pub(super) fn forget(&mut self, ids: Vec<Rc<str>>, result: Result<(), AppendError>, now: Now) {
        for id in ids {
            if result.is_ok() {
                self.entries.remove(&id);
            } else {
                let entry = self.entries.get_mut(&id).expect("it stays until this moment");
                entry.change = None;
                self.rest(&id, now.instant + RETRY, now);
            }
        }
    }

    /// Nothing is under way for this transactional id any more. Sets its next deadline, not before
    /// `earliest`. One that was never stored is forgotten.
    pub(super) fn rest(&mut self, id: &Rc<str>, earliest: Instant, now: Now) {
        let transaction = &self.entries[id].transaction;
        if transaction.is_new() {
            self.entries.remove(id);
            return;
        }
        let left = transaction.time_left(&self.config, now);
        let deadline = left.map(|left| (now.instant + left).max(earliest));
        let period = transaction.period_ms(&self.config).map(|(_, ms)| ms.unsigned_abs());
        let entry = self.entries.get_mut(id).expect("it was just found");
        entry.due_by = period.map(|ms| now.instant + Duration::from_millis(ms));
        self.set_timer(id, deadline);
    }

    pub(super) fn set_timer(&mut self, id: &Rc<str>, at: Option<Instant>) {
        let entry = self.entries.get_mut(id).expect("the caller knows the transactional id");
        if let Some(before) = std::mem::replace(&mut entry.wake_at, at) {
            assert!(self.timers.remove(&(before, id.clone())), "a wake-up has its timer");
        }
        if let Some(at) = at {
            self.timers.insert((at, id.clone()));
        }
    }
}

impl Entry {
    /// Checks what holds between two events.
    #[cfg(test)]
    pub(super) fn assert_consistent(&self) {
        let transaction = &self.transaction;
        let idle = self.change.is_none();
        assert!(idle || self.wake_at.is_none(), "no deadline counts during a change");
        assert!(!idle || !transaction.is_new(), "what was never stored is being stored");
        let awaits_markers = transaction.state.prepared().is_some() && self.wake_at.is_none();
        if awaits_markers && idle {
            assert!(!transaction.partitions.is_empty(), "a prepared transaction has an end");
        }
        let is_over =
            transaction.state.completed().is_some() || transaction.state == TransactionState::Empty;
        assert!(
            !is_over || transaction.partitions.is_empty(),
            "no partitions between transactions"
        );
        assert!(!is_over || !idle || self.wake_at.is_some(), "an unused transactional id expires");
    }
}
