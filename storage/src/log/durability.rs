//! Tracks which part of a log is durable. No I/O.
//!
//! The durable end passes a batch only if recovery would find it and every batch before it. There
//! are three proofs:
//!
//! - A checkpoint proves everything before its recovery point.
//! - A sync of the segments proves everything before the end that the log had when it began. If it
//!   left out a remainder (`write/remainder.rs`), it counts once the journal holds that durably.
//!   The journal then gets a *sync entry*, for which no acknowledgement waits. By that entry,
//!   recovery tells lost batches from a torn tail.
//! - A batch in a durable journal group proves itself, and nothing else. It counts only when all
//!   batches that are in no journal are proven.

use std::collections::VecDeque;
use std::time::Duration;

use ringlane_batch::Offset;

/// How long to wait before a sync is tried again that found no free descriptor.
pub(crate) const DESCRIPTORS_INTERVAL: Duration = Duration::from_millis(100);

/// A sync that `flush.messages` or `flush.ms` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FlushDue {
    /// Nothing from here on is acknowledged before the sync. The largest offset if no request
    /// waits.
    from: Offset,
    /// What the sync must cover.
    end: Offset,
}

/// An entry that the journal has taken and not yet made durable.
struct InFlight {
    entry: u64,
    /// The end of its batch, or of what its sync covered.
    end: Offset,
    /// [`Durability::appended_bytes`] at that end.
    appended_bytes: u32,
    proves: Proves,
}

/// What an entry proves once it is durable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Proves {
    /// Its own batch.
    Batch,
    /// Nothing: it is the remainder of a sync that has not completed.
    Nothing,
    /// Everything before its end: it is the remainder of a completed sync.
    Log,
}

/// The proof of one log's durable end, and the entries that are not proven yet.
pub(crate) struct Durability {
    /// The number of the log's last journal entry, whichever shard's journal it is in.
    last_entry: u64,
    in_flight: VecDeque<InFlight>,
    /// Counts the bytes of durable appends, and those that are proven. Both wrap around.
    appended_bytes: u32,
    proven_bytes: u32,
    last_durable_entry: u64,
    /// Every batch from here on is in the journal.
    journal_from: Offset,
    /// The journal is durable up to here.
    journaled_to: Offset,
    /// Records since the last sync, of a log that is not durable.
    unflushed_records: u64,
    flush_due: Option<FlushDue>,
    pub(super) is_flush_timer_armed: bool,
    /// The log waits in the group of syncs that fills now.
    pub(crate) is_sync_registered: bool,
    /// The log adds no sync entries: see [`super::write::sync::without_sync_entries`].
    pub(super) is_paused: bool,
    /// Counts the changes of names in the directory, and how many of them are durable.
    names_changed: u64,
    names_synced: u64,
}

impl Durability {
    pub(crate) fn new() -> Self {
        Self {
            last_entry: 0,
            in_flight: VecDeque::new(),
            appended_bytes: 0,
            proven_bytes: 0,
            last_durable_entry: 0,
            journal_from: Offset::ZERO,
            journaled_to: Offset::ZERO,
            unflushed_records: 0,
            flush_due: None,
            is_flush_timer_armed: false,
            is_sync_registered: false,
            is_paused: false,
            names_changed: 0,
            names_synced: 0,
        }
    }

    /// Starts again after a recovery, with a log that ends at `end` and has `last_entry` as its
    /// last entry.
    pub(crate) fn restart(&mut self, last_entry: u64, end: Offset) {
        assert!(last_entry >= self.last_entry, "a log's sequence only grows");
        // Recovery may have removed names.
        self.names_changed += 1;
        (self.last_entry, self.last_durable_entry) = (last_entry, last_entry);
        self.in_flight.clear();
        self.proven_bytes = self.appended_bytes;
        self.cut_flush(end);
        // Recovered batches that are not synced are in no journal, or soon in none.
        (self.journal_from, self.journaled_to) = (end, Offset::ZERO);
    }

    /// Forgets what came after `end`, where the log is truncated.
    pub(crate) fn cut(&mut self, end: Offset) {
        self.journaled_to = self.journaled_to.min(end);
        self.journal_from = self.journal_from.min(end);
        self.cut_flush(end);
    }

    /// Limits the due sync to the log's new end. Otherwise the syncs would go on for ever.
    fn cut_flush(&mut self, end: Offset) {
        let due = self.flush_due.filter(|due| due.from < end);
        self.flush_due = due.map(|due| FlushDue { end: due.end.min(end), ..due });
    }

    /// Returns the number of the next journal entry.
    pub(crate) fn next_entry(&mut self) -> u64 {
        self.last_entry += 1;
        self.last_entry
    }

    pub(crate) fn last_entry(&self) -> u64 {
        self.last_entry
    }

    /// Returns the number of the journal entry for a batch of `len` bytes that ends at `end`.
    pub(crate) fn add_entry(&mut self, end: Offset, len: usize) -> u64 {
        self.appended_bytes = self.appended_bytes.wrapping_add(len as u32);
        let (entry, appended_bytes) = (self.next_entry(), self.appended_bytes);
        self.in_flight.push_back(InFlight { entry, end, appended_bytes, proves: Proves::Batch });
        entry
    }

    /// Notes a batch of a durable log that only a sync will prove.
    pub(super) fn add_bypassing(&mut self, end: Offset, len: usize) {
        self.appended_bytes = self.appended_bytes.wrapping_add(len as u32);
        self.journal_from = end;
    }

    /// Returns the number of the journal entry for the remainder of a log that ends at `end`.
    pub(super) fn add_remainder_entry(&mut self, end: Offset) -> u64 {
        let (entry, appended_bytes) = (self.next_entry(), self.appended_bytes);
        self.in_flight.push_back(InFlight { entry, end, appended_bytes, proves: Proves::Nothing });
        entry
    }

    /// Notes a completed sync, which began at `appended_bytes` and left out the remainder in the
    /// entry `remainder`. Returns whether it is a proof already. If not, that entry will be.
    pub(super) fn sync_completed(&mut self, appended_bytes: u32, remainder: Option<u64>) -> bool {
        if let Some(waiting) = self.in_flight.iter_mut().find(|it| Some(it.entry) == remainder) {
            waiting.proves = Proves::Log;
            return false;
        }
        self.prove_bytes(appended_bytes);
        true
    }

    /// Notes a commit of the appends up to `appended_bytes`, unless a later one has covered them.
    fn prove_bytes(&mut self, appended_bytes: u32) {
        if u64::from(self.appended_bytes.wrapping_sub(appended_bytes)) < self.pending_bytes() {
            self.proven_bytes = appended_bytes;
        }
    }

    pub(super) fn appended_bytes(&self) -> u32 {
        self.appended_bytes
    }

    /// Returns about how many appended bytes are not durable. It only steers the route of batches.
    pub(super) fn pending_bytes(&self) -> u64 {
        u64::from(self.appended_bytes.wrapping_sub(self.proven_bytes))
    }

    /// Returns the end of what needs no further sync, in a log that is durable up to `durable`.
    pub(super) fn synced_end(&self, durable: Offset) -> Offset {
        let newest = self.in_flight.iter().rev().find(|entry| entry.proves == Proves::Log);
        newest.map_or(durable, |entry| entry.end.max(durable))
    }

    /// Returns whether `flush.messages` or `flush.ms` asks for a sync beyond `synced`.
    pub(super) fn is_flush_due(&self, synced: Offset) -> bool {
        self.flush_due.is_some_and(|due| due.end > synced)
    }

    /// Asks for a sync up to `end` that no request waits for.
    pub(super) fn flush_soon(&mut self, end: Offset) {
        self.flush_due.get_or_insert(FlushDue { from: Offset(i64::MAX), end });
    }

    pub(super) fn are_names_synced(&self) -> bool {
        self.names_synced >= self.names_changed
    }

    /// Notes a batch that is in no journal, and has a sync come due after `flush_messages` records.
    pub(crate) fn add_unjournaled(&mut self, base: Offset, end: Offset, flush_messages: u64) {
        // Until a sync covers this batch, the journal proves nothing of what follows it.
        self.journal_from = end;
        self.unflushed_records += end.distance_from(base).unsigned_abs();
        if self.unflushed_records >= flush_messages {
            self.unflushed_records = 0;
            let from = self.flush_due.map_or(base, |due| due.from.min(base));
            self.flush_due = Some(FlushDue { from, end });
        }
    }

    /// Returns whether the journal proves everything after `durable`.
    pub(crate) fn is_proven_from(&self, durable: Offset) -> bool {
        durable >= self.journal_from
    }

    /// Returns whether the journal holds every entry of the log durably.
    pub(crate) fn is_journaled(&self) -> bool {
        self.last_durable_entry == self.last_entry
    }

    /// Returns how much a log that is not durable and ends at `end` may acknowledge.
    pub(crate) fn acknowledgeable_end(&self, end: Offset) -> Offset {
        self.flush_due.map_or(end, |due| end.min(due.from))
    }

    /// Notes that a name in the log's directory changed.
    pub(crate) fn change_names(&mut self) {
        self.names_changed += 1;
    }

    pub(crate) fn names_changed(&self) -> u64 {
        self.names_changed
    }

    /// Notes that the first `changes` changes of names are durable.
    pub(crate) fn names_synced(&mut self, changes: u64) {
        self.names_synced = self.names_synced.max(changes);
    }

    /// Frees memory that an idle log does not need.
    pub(crate) fn shrink(&mut self) {
        self.in_flight.shrink_to_fit();
    }

    /// Notes that the journal holds every entry up to `entry` durably. Returns the end of the
    /// completed syncs that have waited for their remainders.
    pub(super) fn journaled(&mut self, entry: u64) -> Option<Offset> {
        assert!(entry <= self.last_entry, "no entry is durable before it is made");
        self.last_durable_entry = self.last_durable_entry.max(entry);
        let (mut synced, mut committed) = (None, None);
        while let Some(done) = self.in_flight.front().filter(|done| done.entry <= entry) {
            match done.proves {
                Proves::Batch => self.journaled_to = self.journaled_to.max(done.end),
                Proves::Log => synced = synced.max(Some(done.end)),
                Proves::Nothing => {}
            }
            if done.proves != Proves::Nothing {
                committed = Some(done.appended_bytes);
            }
            self.in_flight.pop_front();
        }
        if let Some(appended_bytes) = committed {
            self.prove_bytes(appended_bytes);
        }
        synced
    }

    pub(super) fn is_entry_durable(&self, entry: u64) -> bool {
        self.last_durable_entry >= entry
    }

    /// Returns how far the journal extends the durable end `durable`.
    pub(super) fn proven_end(&self, durable: Offset) -> Offset {
        if self.is_proven_from(durable) { durable.max(self.journaled_to) } else { durable }
    }

    /// Notes that everything before `durable` is synced, in a log that ends at `end`.
    pub(super) fn synced(&mut self, durable: Offset, end: Offset) {
        if durable == end {
            self.proven_bytes = self.appended_bytes;
        }
        // Under load there is always more to sync. The synced part need not wait for that.
        let due = self.flush_due.filter(|due| due.end > durable);
        self.flush_due = due.map(|due| FlushDue { from: due.from.max(durable), ..due });
    }
}

#[cfg(test)]
mod tests;
