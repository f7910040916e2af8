//! How the logs of partitions that a shard has come to own are opened or created, each in the
//! directory it belongs in. One that cannot be is offline, and the others go on.

use std::path::Path;
use std::rc::Rc;

use ringlane_batch::{LeaderEpoch, PartitionIndex};
use ringlane_controller::BrokerId;
use ringlane_isr::Doubts;
use ringlane_reactor::{Queue, join_all};
use ringlane_sorted::{SortedMap, SortedSet};
use ringlane_storage::{Log, LogManager, NewLog, RecoveryReport, StorageError, remove_unfinished};
use tracing::{error, info, warn};

use super::logs::{AT_ONCE_MAX, TopicPart};
use super::roles::take_first_role;
use crate::partition::{Partition, PartitionKey};
use crate::shard::log_dirs::{ACCEPT_SEGMENT_LOSS, Place};
use crate::shard::{Retry, Shard};

/// From so many on, one look at all names is cheaper than one for each.
const LISTED_MIN: usize = 16;

/// A partition to open.
pub(super) struct Missing {
    pub(super) part: Rc<TopicPart>,
    pub(super) index: PartitionIndex,
    pub(super) place: Place,
}

impl Missing {
    fn key(&self) -> PartitionKey {
        (self.part.topic.id, self.index)
    }

    fn directory_name(&self) -> String {
        self.part.directory_name(self.index)
    }
}

/// Opens all of them, those of several directories at the same time.
pub(super) async fn open_all(shard: &Rc<Shard>, missing: Vec<Missing>) {
    let mut by_directory: SortedMap<usize, Vec<Missing>> = SortedMap::new();
    for missing in missing {
        match missing.place {
            Place::In(index) => by_directory.entry(index).or_default().push(missing),
            Place::Missing => {
                stay_offline(
                    shard,
                    &missing,
                    "no complete log found; check for an unmounted log directory, a renamed \
                     partition directory, or a log that was moved away from its journal",
                );
            }
        }
    }
    let opening = by_directory.into_iter().map(|(index, missing)| {
        let shard = shard.clone();
        Box::pin(async move {
            match shard.partitions.directory(index) {
                Some(logs) => open_in(&shard, logs, missing).await,
                None => missing.iter().for_each(|missing| {
                    stay_offline(&shard, missing, "its log directory is offline");
                }),
            }
        })
    });
    join_all(opening.collect()).await;
}

async fn open_in(shard: &Rc<Shard>, logs: &LogManager, missing: Vec<Missing>) {
    let there = directories(shard, logs, &missing).await;
    // A partition that waits for disk space may have a partly created log. Retry its creation,
    // which detects a complete one.
    let waits = |missing: &Missing| shard.partitions.waits_for_space(missing.key());
    let is_there = |missing: &Missing| there.contains(&missing.directory_name()) && !waits(missing);
    let (mut there, new): (Vec<_>, Vec<_>) = missing.into_iter().partition(is_there);
    there.extend(create(shard, logs, new).await);
    let (task_shard, task_logs) = (shard.clone(), logs.clone());
    let open = async move |missing: Missing| open(&task_shard, &task_logs, missing).await;
    shard.reactor.for_each(Queue::Replication, logs.at_a_time(AT_ONCE_MAX), there, open).await;
}

/// Which of the partitions' directories are there, by name; one that cannot be looked at counts as
/// there.
async fn directories(shard: &Shard, logs: &LogManager, of: &[Missing]) -> SortedSet<String> {
    let (disk, root) = (shard.reactor.disk(), logs.directory());
    if of.len() >= LISTED_MIN {
        match disk.list(root).await {
            Ok(names) => return names.into_iter().map(|entry| entry.name).collect(),
            Err(error) => error!(root = %root.display(), "cannot be listed: {error}"),
        }
    }
    let mut found = SortedSet::new();
    for missing in of {
        let name = missing.directory_name();
        let looked = disk.metadata(&root.join(&name)).await;
        if !looked.is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound) {
            found.insert(name);
        }
    }
    found
}

/// Creates the logs; answers which are there already.
async fn create(shard: &Rc<Shard>, logs: &LogManager, new: Vec<Missing>) -> Vec<Missing> {
    let wanted = new.iter().map(|missing| NewLog {
        directory: logs.directory().join(missing.directory_name()),
        key: missing.key(),
        config: missing.part.log_config.clone(),
    });
    let created = Log::create_all(logs, wanted.collect()).await;
    let mut there = Vec::new();
    let is_start = is_start(shard);
    for (missing, created) in new.into_iter().zip(created) {
        if is_start && !matches!(created, Err(StorageError::Salvaged(_))) {
            note_lost(shard, &missing);
        }
        match created {
            Err(error) if error.is_shortage() => {
                // Half a log is in the way of the next attempt, and of the next topic of the name.
                let directory = logs.directory().join(missing.directory_name());
                let _ = remove_unfinished(&shard.reactor.disk(), &directory).await;
                wait_for_space(shard, &missing, &error.to_string());
            }
            Err(StorageError::Exists(_)) => there.push(missing),
            created => take_up(shard, logs, &missing, created),
        }
    }
    there
}

/// Returns whether the logs are opened that were there before this process.
fn is_start(shard: &Shard) -> bool {
    shard.image.settled().version() == 0
}

async fn open(shard: &Rc<Shard>, logs: &LogManager, missing: Missing) {
    let directory = logs.directory().join(missing.directory_name());
    let key = missing.key();
    let check = async |report: &RecoveryReport| match report.start_lost {
        Some(_) => accept_lost_start(shard, logs, &missing).await,
        None => Ok(()),
    };
    let config = missing.part.log_config.clone();
    let opened = Log::open_checked(logs, &directory, key, config, check).await;
    if let Err(error) = &opened
        && !is_start(shard)
        && is_unfinished(shard, &directory, error).await
    {
        return wait_for_space(
            shard,
            &missing,
            "an earlier attempt to create the log was interrupted",
        );
    }
    // A start that was interrupted may have created it anew and not said so.
    let is_empty = opened.as_ref().is_ok_and(|(log, _)| log.log_end().0 == 0);
    if is_start(shard) && is_empty && logs.is_new() {
        note_lost(shard, &missing);
    } else if is_start(shard)
        && let Ok((log, _)) = &opened
    {
        note_old_copy(shard, logs, &missing, log);
    }
    take_up(shard, logs, &missing, opened.map(|(log, _report)| log));
}

/// Returns whether a log cannot be opened because its creation failed, and so did the cleanup.
async fn is_unfinished(shard: &Shard, directory: &Path, error: &StorageError) -> bool {
    let disk = shard.reactor.disk();
    match disk.list(directory).await {
        Ok(all) => all.iter().all(|file| {
            file.name == "partition.metadata.tmp"
                || file.name.starts_with('0') && !file.is_dir && file.len == 0
        }),
        // Without a descriptor, it is enough that a creation would overwrite no record.
        Err(_) if error.is_shortage() => {
            match disk.metadata(&directory.join(format!("{:020}.log", 0))).await {
                Ok(segment) => segment.len == 0,
                Err(error) => error.kind() == std::io::ErrorKind::NotFound,
            }
        }
        Err(_) => false,
    }
}

/// Decides whether a log may be opened without its first segments. Once it leads, other replicas
/// would follow its log start and delete their copies.
async fn accept_lost_start(
    shard: &Shard,
    logs: &LogManager,
    missing: &Missing,
) -> Result<(), String> {
    let state = missing.part.state(missing.index);
    if state.replicas.len() == 1 {
        return Ok(());
    }
    let acceptance = logs.directory().join(ACCEPT_SEGMENT_LOSS);
    let has_other_leader = state.leader.is_some_and(|leader| leader != shard.broker());
    if !has_other_leader && shard.reactor.disk().metadata(&acceptance).await.is_ok() {
        return Ok(());
    }
    Err(format!(
        "its first segments are missing: it will be replicated again once another replica is the \
         leader; if no other replica can lead, restore the segments, or run `touch {}` to delete \
         their records on all replicas, and restart the broker",
        acceptance.display()
    ))
}

/// Why a log must not be led in `epoch`, though it could be opened.
fn is_ahead(log: &Log, epoch: LeaderEpoch) -> Option<String> {
    let latest = log.latest_epoch();
    let reason = || {
        format!(
            "its log has records of leader epoch {latest}, but the cluster is only at epoch \
             {epoch}: the records are damaged, or the cluster's metadata is an old copy"
        )
    };
    (latest > epoch).then(reason)
}

/// Notes a log that was there before the start. Where others have its records this broker must not
/// count as one that keeps them.
fn note_lost(shard: &Shard, missing: &Missing) {
    let state = missing.part.state(missing.index);
    let mut directories = shard.partitions.directories();
    let never_held = directories.all(|(_, logs)| logs.never_held(missing.key()));
    if !may_have_lost(state, shard.broker(), never_held) {
        return;
    }
    let name = missing.directory_name();
    warn!(name, "the partition's log was not found in any log directory: creating an empty one");
    if state.replicas.len() > 1 {
        shard.partitions.note_lost(missing.key());
    }
}

/// Notes a log that was put into `logs` by hand, and is shorter than it was in another directory.
fn note_old_copy(shard: &Shard, logs: &LogManager, missing: &Missing, log: &Log) {
    let key = missing.key();
    let recorded = shard.partitions.directories().filter_map(|(_, other)| other.recorded_end(key));
    if logs.recorded_end(key).is_some() || recorded.max() <= Some(log.log_end().offset()) {
        return;
    }
    let name = missing.directory_name();
    warn!(name, "this log is an old copy: another log directory had a longer log of the partition");
    if missing.part.state(missing.index).replicas.len() > 1 {
        shard.partitions.note_lost(key);
    }
}

/// Returns whether committed records may have been in the log of broker `own`, which is not there.
fn may_have_lost(state: &ringlane_controller::Partition, own: BrokerId, never_held: bool) -> bool {
    let is_alone = state.replicas.len() <= 1;
    let counted = is_alone || state.isr.contains(&own) || state.elr.contains(&own);
    // Nothing is appended to a log before its directory is durable: its creation was interrupted.
    counted && !never_held
}

/// Takes up a partition whose log is there now.
fn take_up(
    shard: &Rc<Shard>,
    logs: &LogManager,
    missing: &Missing,
    log: Result<Log, StorageError>,
) {
    let log = match log {
        Ok(log) => log,
        Err(error) => {
            if matches!(error, StorageError::Io { .. }) {
                logs.suspect_device();
            }
            // A directory that does not name this topic may be another log, and is never deleted.
            let is_corrupt = matches!(&error, StorageError::Corrupt { path, .. }
                if !path.ends_with("partition.metadata"));
            shard.logs.disks.watch(missing.key(), |health| {
                health.is_corrupt = is_corrupt;
                health.lacks_directory = matches!(error, StorageError::Salvaged(_));
            });
            let needs_restart = error.is_shortage() && is_start(shard);
            let remedy = if needs_restart { "; fix that, and restart the broker" } else { "" };
            return stay_offline(shard, missing, &format!("{error}{remedy}"));
        }
    };
    let Missing { part, index, .. } = missing;
    // The cluster may have gone on while the log was opened.
    let image = shard.image.current();
    let topic = image.topic_by_id(part.topic.id).unwrap_or(&part.topic);
    let state = topic.partition(*index).unwrap_or(part.state(*index));
    if let Some(reason) = is_ahead(&log, state.leader_epoch) {
        log.go_offline(&reason);
        return stay_offline(shard, missing, &reason);
    }
    let key = (part.topic.id, *index);
    let is_electable = state.isr.iter().chain(&state.elr).any(|other| *other == shard.broker());
    if is_start(shard) && is_electable && state.replicas.len() > 1 {
        shard.logs.disks.unverified.borrow_mut().insert(key, log.log_end().offset());
    }
    let (name, config) = (part.name.clone(), part.config.clone());
    let shown =
        (state.replicas.len() > 1).then(|| shard.logs.saved_high_watermarks.of(&name, *index));
    let partition = Partition::open(name, key, log, config, shard.logs.full_disks.clone(), shown);
    if is_start(shard) {
        let is_doubted = is_electable && shard.replication.gates.is_after_crash.get();
        let generation = shard.logs.disks.generation_at_startup.get();
        partition.doubts.replace(Doubts::at_startup(is_doubted, generation));
    }
    if shard.partitions.take_up(partition.clone()) {
        info!(
            name = missing.directory_name(),
            "created the partition's log: the partition is online"
        );
    }
    take_first_role(shard, &image, topic, &partition);
}

/// The log cannot be opened. Where the whole directory is offline, one line has said so.
fn stay_offline(shard: &Shard, missing: &Missing, reason: &str) {
    if shard.partitions.is_directory_online(missing.place) {
        let name = missing.directory_name();
        error!(name, "the partition stays offline: {reason}");
    }
    shard.logs.disks.watch(missing.key(), |_| ());
    let retry = if is_start(shard) { Retry::Never } else { Retry::WithTopic };
    shard.partitions.stay_offline(missing.key(), missing.place, reason, retry);
}

/// The device is full, or there is no descriptor. Said once.
fn wait_for_space(shard: &Shard, missing: &Missing, reason: &str) {
    shard.logs.disks.watch(missing.key(), |_| ());
    if shard.partitions.begin_to_wait(missing.key(), missing.place, reason) {
        let name = missing.directory_name();
        error!(name, "the partition is offline until there is space for its log: {reason}");
    }
}

#[cfg(test)]
mod tests {
    use ringlane_controller::{Partition, Replica, ShardIndex};

    use super::*;

    #[test]
    fn a_log_is_lost_where_others_may_have_its_records() {
        let partition = |isr: &[i32]| Partition {
            leader: None,
            leader_epoch: LeaderEpoch(1),
            partition_epoch: 1,
            replicas: [1, 2]
                .map(|id| Replica { broker: BrokerId(id), core: ShardIndex(0) })
                .to_vec(),
            isr: isr.iter().map(|id| BrokerId(*id)).collect(),
            elr: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
        };
        let is_lost = |isr, never_held| may_have_lost(&partition(isr), BrokerId(1), never_held);
        assert!(is_lost(&[1, 2], false), "its disk is gone");
        assert!(!is_lost(&[1, 2], true), "it was never made");
        assert!(!is_lost(&[2], false), "it did not count");
    }
}
