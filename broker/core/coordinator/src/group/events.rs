//! Runs the events of consumer, share and streams groups: finds or creates the group, queues its
//! records, changes its type, and rolls it back when an append fails.

use ringlane_wire::ErrorCode;
use tracing::{debug, info};

use super::appends::InFlight;
use super::classic::{ClassicGroup, Turn};
use super::consumer::{self, Consumer};
use super::coordinator::Groups;
use super::effects::Effects;
use super::entry::{Entry, Group, Variant};
use super::error::{AppendError, Error, GroupError};
use super::group_log::{Changes, GroupLog, Stored, fits_one_batch};
use super::metadata::GroupType;
use super::modern::{AnyGroup, Context, ModernGroup};
use super::records::{GroupMetadata, RecordKey};
use crate::common::Now;

/// The result of a request, and its effects. The caller sends the result only after
/// [`Groups::await_records`], because the group changes before its records are committed.
pub type Written<T> = (Result<T, Error>, Effects);

/// Returns a group of type `K`.
pub(crate) fn read<'a, K: Variant>(
    groups: &'a Groups,
    id: &str,
) -> Result<&'a ModernGroup<K>, Error> {
    let entry = groups.entries.get(id).ok_or_else(|| Error::not_found(id))?;
    K::of(&entry.group).ok_or_else(|| Error::wrong_type(id, K::TYPE))
}

/// Runs a request on a group of type `K`. With `creates`, a missing or classic group becomes one,
/// unless `act` fails. Other changes stay even then, so `act` validates first.
pub(crate) fn write<K: Variant, T>(
    groups: &mut Groups,
    id: &str,
    creates: bool,
    now: Now,
    act: impl FnOnce(&mut ModernGroup<K>, &mut Context<'_>) -> Result<T, Error>,
) -> Written<T> {
    let mut effects = Effects::default();
    if let Err(error) = prepare::<K>(groups, id, creates, now, &mut effects) {
        return (Err(error), effects);
    }
    let (entry, mut cx) = open(groups, id, K::TYPE, now);
    if let Some(group) = K::of_mut(&mut entry.group) {
        let result = act(group, &mut cx);
        let writes = cx.take_writes();
        finish(groups, id, writes, now, &mut effects);
        return (result, effects);
    }
    let created = convert::<K>(entry, &mut cx)
        .and_then(|mut group| Ok((act(&mut group, &mut cx)?, K::wrap(group))));
    let writes = cx.take_writes();
    let result = created.map(|(value, group)| {
        replace_classic(groups, id, group, now, &mut effects);
        finish(groups, id, writes, now, &mut effects);
        value
    });
    groups.forget_if_pristine(id);
    (result, effects)
}

/// Runs an event on a group, if it exists and is not a classic one.
pub(super) fn with_any(
    groups: &mut Groups,
    id: &str,
    now: Now,
    effects: &mut Effects,
    act: impl FnOnce(&mut dyn AnyGroup, &mut Context<'_>),
) {
    let Some(group_type) = groups.group_type(id) else { return };
    let (entry, mut cx) = open(groups, id, group_type, now);
    let Some(group) = entry.group.modern_mut() else { return };
    act(group, &mut cx);
    let writes = cx.take_writes();
    finish(groups, id, writes, now, effects);
}

/// Makes sure that the group has an entry that accepts requests.
fn prepare<K: Variant>(
    groups: &mut Groups,
    id: &str,
    creates: bool,
    now: Now,
    effects: &mut Effects,
) -> Result<(), Error> {
    if !creates {
        read::<K>(groups, id)?;
    }
    let unavailable = |message| Error::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, message);
    match groups.entries.get(id) {
        Some(entry) if entry.group.is_dead() => Err(unavailable("The group is being deleted.")),
        Some(entry) if entry.log.is_paused(now.instant) => Err(unavailable(
            "The group's last change could not be written to __consumer_offsets; retry.",
        )),
        Some(_) => Ok(()),
        None => groups.create(id, now, effects).map_err(|_| {
            unavailable("Too many groups: see ringlane.group.max.groups.per.partition.")
        }),
    }
}

fn open<'a>(
    groups: &'a mut Groups,
    id: &'a str,
    group_type: GroupType,
    now: Now,
) -> (&'a mut Entry, Context<'a>) {
    let entry = groups.entries.get_mut(id).expect("the caller has found the group");
    let mut cx = Context::new(group_type, id, &groups.metadata, &mut groups.jobs, now);
    cx.is_full = entry.log.is_full();
    (entry, cx)
}

fn finish(groups: &mut Groups, id: &str, writes: Vec<Changes>, now: Now, effects: &mut Effects) {
    if !writes.is_empty() {
        let log = &mut groups.entry_mut(id).log;
        writes.into_iter().for_each(|changes| log.push(changes));
        downgrade_if_due(groups, id, now, effects);
        flush(groups, id, now, effects);
    }
    groups.update_timer(id);
}

/// Builds the group that replaces a classic one, which stays unchanged.
fn convert<K: Variant>(entry: &Entry, cx: &mut Context<'_>) -> Result<ModernGroup<K>, Error> {
    let classic = entry.group.classic();
    let classic = classic.filter(|_| K::TYPE != GroupType::Share || entry.is_pristine());
    let classic = classic.ok_or_else(|| Error::wrong_type(cx.group_id, K::TYPE))?;
    if !classic.is_pristine() {
        cx.delete(RecordKey::CLASSIC.record_type, None);
    }
    if entry.group.is_empty() { Ok(ModernGroup::create(0, cx)) } else { K::upgrade(classic, cx) }
}

fn replace_classic(groups: &mut Groups, id: &str, new: Group, now: Now, effects: &mut Effects) {
    let entry = groups.entry_mut(id);
    let classic = entry.group.classic().expect("only a classic group is converted");
    if !classic.members.is_empty() {
        info!(group = id, "upgrading a classic group to a consumer group");
    }
    entry.log.deferred.clear();
    if entry.log.is_idle() && !classic.is_pristine() {
        // What a rollback returns to.
        let record = classic.conversion_record().encode().map(Into::into);
        entry.log = GroupLog::new(Stored::from_iter(record.map(|it| (RecordKey::CLASSIC, it))));
    }
    replace(groups, id, new, GroupError::RebalanceInProgress, now, effects);
}

/// Puts `new` in the place of a group, whose waiting JoinGroups and SyncGroups get `error`.
fn replace(
    groups: &mut Groups,
    id: &str,
    new: Group,
    error: GroupError,
    now: Now,
    effects: &mut Effects,
) {
    let mut old = std::mem::replace(&mut groups.entry_mut(id).group, new);
    if let Some(classic) = old.classic_mut() {
        let mut turn = Turn::new(now, &groups.config);
        classic.refuse_all(error, &mut turn);
        effects.answers.append(&mut turn.answers);
    }
    groups.update_timer(id);
}

/// Turns a consumer group into a classic one when only classic members are left.
fn downgrade_if_due(groups: &mut Groups, id: &str, now: Now, effects: &mut Effects) {
    let Some(group) = Consumer::of(&groups.entries[id].group) else { return };
    let (metadata, max_size) = (&*groups.metadata, groups.config.max_size);
    let downgraded = consumer::downgrade(group, id, metadata, max_size, now);
    let Some((classic, must_rebalance)) = downgraded else { return };
    let mut record = classic.conversion_record();
    record.leader.take_if(|_| must_rebalance);
    let mut changes = groups.entries[id].log.tombstones();
    changes.push((RecordKey::CLASSIC, Some(record.encode().map(Into::into))));
    if !fits_one_batch(&changes, id, metadata.batch_bytes_max()) {
        // Classic members work in a consumer group, too.
        return;
    }
    info!(group = id, "downgrading a consumer group to a classic group");
    become_classic(groups, id, classic, changes);
    groups.with_group(id, now, effects, |group, turn| group.resume(must_rebalance, turn));
}

/// Turns a group without members into a classic one, for a classic member that joins it.
pub(super) fn reset_to_classic(groups: &mut Groups, id: &str, now: Now, effects: &mut Effects) {
    assert!(groups.entries[id].group.is_empty(), "members are never dropped");
    let classic = ClassicGroup::new(id.to_owned(), now);
    let tombstones = groups.entries[id].log.tombstones();
    become_classic(groups, id, classic, tombstones);
    flush(groups, id, now, effects);
}

fn become_classic(groups: &mut Groups, id: &str, new: ClassicGroup, changes: Changes) {
    let entry = groups.entry_mut(id);
    entry.log.push(changes);
    entry.group = new.into();
    groups.update_timer(id);
}

/// Starts the group's next append, if it has one.
fn flush(groups: &mut Groups, id: &str, now: Now, effects: &mut Effects) {
    let batch_bytes_max = groups.metadata.batch_bytes_max();
    match groups.entry_mut(id).log.next_append(id, batch_bytes_max) {
        Some(Ok(records)) => groups.append(records, InFlight::writes(id.to_owned()), effects),
        Some(Err(_)) => groups.fail_append(InFlight::writes(id.to_owned()), now),
        None => {}
    }
}

/// The group's append is committed, or has failed.
pub(super) fn settle(
    groups: &mut Groups,
    id: &str,
    result: Result<(), AppendError>,
    now: Now,
    effects: &mut Effects,
) {
    let entry = groups.entry_mut(id);
    if let Err(error) = result {
        debug!(group = id, ?error, "rolling back to the group's committed records");
        effects.answers.extend(entry.log.fail(error, now.instant));
        return roll_back(groups, id, now, effects);
    }
    effects.answers.extend(entry.log.commit());
    if entry.log.is_idle() && entry.group.classic().is_some() {
        for (record, then) in std::mem::take(&mut entry.log).deferred {
            groups.append(vec![record], InFlight::metadata(id.to_owned(), then), effects);
        }
        groups.forget_if_pristine(id);
    } else {
        flush(groups, id, now, effects);
    }
}

/// Rebuilds a group from its committed records.
pub(super) fn roll_back(groups: &mut Groups, id: &str, now: Now, effects: &mut Effects) {
    let (entry, error) = (&groups.entries[id], GroupError::CoordinatorNotAvailable);
    assert!(entry.log.is_idle(), "no write outlives the state that it was made for");
    let stored = entry.log.committed();
    if let Some(group) = Group::load(id, stored, entry.group.modern(), &groups.metadata, now) {
        return replace(groups, id, group, error, now, effects);
    }
    let record = stored.get(&RecordKey::CLASSIC).and_then(|it| GroupMetadata::decode(it).ok());
    let must_rebalance = record.as_ref().is_some_and(|record| record.leader.is_none());
    let classic = match record {
        Some(record) => ClassicGroup::restore(id.to_owned(), record, now),
        None => ClassicGroup::new(id.to_owned(), now),
    };
    groups.entry_mut(id).log = GroupLog::default();
    replace(groups, id, classic.into(), error, now, effects);
    groups.with_group(id, now, effects, |group, turn| group.resume(must_rebalance, turn));
}
