//! The share coordinator: the states that one partition of `__share_group_state` holds.
//!
//! An operation changes the state in memory, and gets its response once its record is committed.
//! A failed append is not rolled back. The next record of that key is a snapshot instead, so no
//! success ever depends on a record that is missing from the log.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use ringlane_batch::{LeaderEpoch, Offset, TopicId};
use ringlane_wire::ErrorCode;

use super::records::{Record, decode_key, decode_value, encode_key, encode_value};
use super::{Operation, Response, State, StateBatches, StateKey, UNRESOLVED};

/// A snapshot is followed by one update for this many batches, so small states need no updates.
const BATCHES_PER_UPDATE: usize = 16;
const UPDATES_MAX: usize = 500;
/// More than a leader can track, and less than fits into a record.
const BATCHES_MAX: usize = 150_000;

/// What the caller has to do.
#[derive(Default, Debug)]
pub struct Effects {
    /// By the token of their request.
    pub responses: Vec<(u64, Response)>,
    /// To be appended in order, and reported to [`ShareStates::appended`] by their id.
    pub appends: Vec<(u64, Vec<Record>)>,
}

#[derive(Default)]
struct Entry {
    /// `None` while tombstones are owed.
    state: Option<State>,
    /// The slot of the next update. `None` if the log may lack something that is in memory.
    next_slot: Option<u16>,
    /// How many slots may hold a record.
    slots_used: u16,
    last_append: u64,
}

/// An append whose result is not known yet.
struct Pending {
    key: StateKey,
    /// The entry's next slot if it succeeds.
    next_slot: u16,
    response: Option<(u64, State)>,
}

/// The states of one partition of the state topic.
#[derive(Default)]
pub struct ShareStates {
    entries: BTreeMap<StateKey, Entry>,
    pending: BTreeMap<u64, Pending>,
    append_count: u64,
}

impl ShareStates {
    /// Returns about how much memory the states take, from a sample if they are many.
    pub fn memory_bytes(&self) -> usize {
        const STATE_BYTES: usize = 300;
        const BATCH_BYTES: usize = 64;
        let step = self.entries.len().div_ceil(1024).max(1);
        let states = self.entries.values().step_by(step).filter_map(|entry| entry.state.as_ref());
        step * states.map(|it| STATE_BYTES + BATCH_BYTES * it.batches.len()).sum::<usize>()
    }

    /// Applies a record of the log.
    ///
    /// # Errors
    /// If it cannot be decoded. Skipping it could deliver acknowledged records again.
    pub fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), &'static str> {
        let (key, slot) = decode_key(key).ok_or("the record's key has an unknown format")?;
        let Some(value) = value else {
            // The snapshot's tombstone comes first, and that of slot 0 last.
            let entry = self.entries.entry(key.clone()).or_default();
            entry.state = None;
            entry.slots_used = entry.slots_used.min(slot.unwrap_or(u16::MAX));
            if entry.slots_used == 0 {
                self.entries.remove(&key);
            }
            return Ok(());
        };
        let value = decode_value(value).ok_or("the record's value has an unknown format")?;
        let entry = self.entries.entry(key).or_default();
        entry.slots_used = entry.slots_used.max(slot.map_or(0, |slot| slot.saturating_add(1)));
        match (slot, &mut entry.state) {
            (None, state) => *state = Some(value),
            (Some(_), Some(state)) => state.merge(&value),
            // Compaction has removed its snapshot, because a later one follows.
            (Some(_), None) => {}
        }
        Ok(())
    }

    /// Starts an operation. Its response carries `token`.
    pub fn apply(&mut self, token: u64, key: StateKey, op: Operation, now_ms: i64) -> Effects {
        let respond = |response| Effects { responses: vec![(token, response)], appends: vec![] };
        if key.group.is_empty() || key.group.len() > i16::MAX as usize {
            return respond(Err(ErrorCode::INVALID_GROUP_ID));
        }
        let state = self.entries.get_mut(&key).and_then(|entry| entry.state.as_mut());
        let response = match &op {
            Operation::Summarize => return respond(Ok(summary(state.as_deref()))),
            // It appends even if the epoch is known: only a commit proves that this coordinator
            // has no successor with a newer state.
            Operation::Read(epoch) => read(state, *epoch),
            Operation::Write(change) => write(state, change),
            &Operation::Initialize { state_epoch, start_offset } => {
                let new = initialize(state.as_deref(), state_epoch, start_offset);
                new.map(|new| self.replace(&key, Some(new)))
            }
            // Kafka's DeleteShareGroupState carries no epoch. So the late request of a group
            // coordinator that was frozen or cut off can remove the state that its successor has
            // made for new members. Their fetches then fail with UNKNOWN_TOPIC_OR_PARTITION, until
            // a reset, or until the next coordinator applies `share.auto.offset.reset` again.
            Operation::Delete => Ok(self.replace(&key, None)),
        };
        let change = if let Operation::Write(change) = &op { Some(change) } else { None };
        match response {
            Ok(response) => {
                let append = self.append(key, change, Some((token, response)), now_ms);
                Effects { responses: vec![], appends: vec![append] }
            }
            Err(error) => respond(Err(error)),
        }
    }

    /// Takes the result of an append.
    pub fn appended(&mut self, id: u64, result: Result<(), ErrorCode>) -> Effects {
        let pending = self.pending.remove(&id).expect("an append is reported once");
        let entry = self.entries.get_mut(&pending.key);
        if let Some(entry) = entry.filter(|entry| entry.last_append == id && result.is_ok()) {
            entry.next_slot = Some(pending.next_slot);
            if entry.state.is_none() {
                self.entries.remove(&pending.key);
            }
        }
        let response = pending.response.map(|(token, state)| (token, result.map(|()| state)));
        Effects { responses: response.into_iter().collect(), appends: vec![] }
    }

    /// Deletes the states of deleted topics, and repeats deletions that have failed.
    pub fn retain_topics(&mut self, exists: impl Fn(TopicId) -> bool) -> Effects {
        let obsolete = self.entries.iter().filter(|(key, entry)| {
            (entry.state.is_none() || !exists(key.partition.0))
                && !self.pending.contains_key(&entry.last_append)
        });
        let keys: Vec<_> = obsolete.map(|(key, _)| key.clone()).collect();
        let appends = keys.into_iter().map(|key| {
            self.replace(&key, None);
            self.append(key, None, None, 0)
        });
        Effects { responses: vec![], appends: appends.collect() }
    }

    /// Returns all states, including changes that are not committed yet.
    pub fn iter(&self) -> impl Iterator<Item = (&StateKey, &State)> {
        self.entries.iter().filter_map(|(key, entry)| Some((key, entry.state.as_ref()?)))
    }

    fn replace(&mut self, key: &StateKey, state: Option<State>) -> State {
        self.entries.entry(key.clone()).or_default().state = state;
        State::default()
    }

    fn append(
        &mut self,
        key: StateKey,
        change: Option<&State>,
        response: Option<(u64, State)>,
        now_ms: i64,
    ) -> (u64, Vec<Record>) {
        let entry = self.entries.get_mut(&key).expect("the operation found or made the entry");
        self.append_count += 1;
        entry.last_append = self.append_count;
        let (records, next_slot) = entry.records(&key, change, now_ms);
        self.pending.insert(self.append_count, Pending { key, next_slot, response });
        (self.append_count, records)
    }
}

impl Entry {
    /// Returns the records that bring the log up to date, and the next slot after them.
    fn records(&mut self, key: &StateKey, change: Option<&State>, ms: i64) -> (Vec<Record>, u16) {
        let slot = self.next_slot.take();
        let Some(state) = &self.state else {
            let slots = std::iter::once(None).chain((0..self.slots_used).rev().map(Some));
            return (slots.map(|slot| (encode_key(key, slot), None)).collect(), 0);
        };
        let updates_max = (state.batches.len() / BATCHES_PER_UPDATE).min(UPDATES_MAX);
        let update = slot.filter(|slot| usize::from(*slot) < updates_max).zip(change);
        let (slot, value) = update.map_or((None, state), |(slot, change)| (Some(slot), change));
        let next_slot = slot.map_or(0, |slot| slot + 1);
        self.slots_used = self.slots_used.max(next_slot);
        (vec![(encode_key(key, slot), Some(encode_value(value, ms)))], next_slot)
    }
}

fn summary(state: Option<&State>) -> State {
    state.map(|state| State { batches: StateBatches::default(), ..*state }).unwrap_or_default()
}

fn initialize(old: Option<&State>, state_epoch: i32, start_offset: Offset) -> Response {
    if state_epoch < 0 || start_offset < UNRESOLVED {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    match old {
        Some(old) if old.state_epoch > state_epoch => Err(ErrorCode::FENCED_STATE_EPOCH),
        Some(old) if old.state_epoch == state_epoch => Ok(old.clone()),
        // Without a leader epoch, because the start offset may lie in a later leader's records.
        _ => Ok(State { state_epoch, start_offset, settled_count: 0, ..State::default() }),
    }
}

fn read(state: Option<&mut State>, epoch: LeaderEpoch) -> Response {
    let state = state.ok_or(ErrorCode::INVALID_REQUEST)?;
    if epoch != LeaderEpoch::NONE && epoch < state.leader_epoch {
        return Err(ErrorCode::FENCED_LEADER_EPOCH);
    }
    state.leader_epoch = state.leader_epoch.max(epoch);
    Ok(state.clone())
}

fn write(state: Option<&mut State>, change: &State) -> Response {
    let state = state.ok_or(ErrorCode::INVALID_REQUEST)?;
    match change.leader_epoch.cmp(&state.leader_epoch) {
        Ordering::Less => return Err(ErrorCode::FENCED_LEADER_EPOCH),
        Ordering::Equal if change.state_epoch == state.state_epoch => {}
        // With a higher leader epoch, the writer read a state that has been deleted since.
        _ => return Err(ErrorCode::FENCED_STATE_EPOCH),
    }
    if state.batches.len() + change.batches.len() > BATCHES_MAX {
        return Err(ErrorCode::MESSAGE_TOO_LARGE);
    }
    state.merge(change);
    Ok(State::default())
}
