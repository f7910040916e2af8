//! Compares the logs that a starting broker has found with the replicas that it should have. A
//! replica whose log is outdated or gone leaves the ISR and the ELR before any log is opened or
//! created, so a crash at any point leaves the same evidence for the next startup.

use std::future::ready;
use std::io::ErrorKind;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{
    ClusterImage, Command, CommandError, ControllerError, Extension, Outcome, ReplicaRelease,
    StaleReplicas,
};
use ringlane_reactor::Disk;
use ringlane_sorted::SortedSet;
use ringlane_storage::{Log, StorageError};
use tracing::{info, warn};

use super::generations::{self, Generations};
use super::{id_of, is_electable, state_of};
use crate::logs::misnamed::logs_in;
use crate::logs::recovery::OpenDirectory;
use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

/// The file in a directory that was an old copy while another one was not there. The next startup
/// with all directories looks for the logs that it lacks. It also stays while two copies of a log
/// are undecided, because their generations become equal. It lists the logs that were kept offline.
const LACKS_LOGS: &str = "may-lack-logs";
const MARKER_BYTES_MAX: u64 = 64 << 20;

pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Why a replica leaves the ISR and the ELR.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Withdrawal {
    /// Its log is gone. If it was the last, an operator decides who leads.
    Lost,
    /// Its log is an old copy. If it was the last, the best log of all replicas leads.
    Stale,
    /// Its disk may come back, and is needed if no other replica has all records.
    UnlessLast,
}

/// Returns the names in the file [`LACKS_LOGS`] of a directory, if it has one.
///
/// # Errors
/// The disk's.
pub(crate) async fn read_marker(
    disk: &Disk,
    directory: &Path,
) -> Result<Option<SortedSet<String>>, StorageError> {
    let path = directory.join(LACKS_LOGS);
    match disk.read(&path, MARKER_BYTES_MAX).await {
        Ok(text) => Ok(Some(String::from_utf8_lossy(&text).lines().map(str::to_owned).collect())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(StorageError::Io { tried: "read", path, source }),
    }
}

/// Returns the name of a log in the file [`LACKS_LOGS`].
pub(super) fn marker_name((topic, index): PartitionKey) -> String {
    format!("{topic}-{index}")
}

/// Withdraws the replicas in directories that are old copies, or that start without their journal.
/// The operator has then accepted the loss of this copy, not of the other replicas.
/// `misses_one` also counts a directory that was just given up: it may only be unmounted.
///
/// # Errors
/// When the controller has failed, or a directory takes no marker file.
pub(crate) async fn withdraw_stale(
    shard: &Shard,
    all: &[OpenDirectory],
    misses_one: bool,
) -> Result<(), StartError> {
    let image = shard.controller().image();
    let recorded = Generations::recorded(&image, shard.broker());
    let are_all_there = shard.logs.dirs.borrow().are_all_there();
    let (mut keys, mut may_lack_logs) = (Vec::new(), false);
    for open in all {
        let is_old_copy = recorded.is_old_copy(open, all);
        let is_stale = is_old_copy || open.recovered.accepts_loss();
        let lacks_logs = open.has_undecided_log || is_stale && !are_all_there;
        let restored_at = (is_old_copy && misses_one).then(|| image.version());
        mark(shard, open, lacks_logs, restored_at).await?;
        may_lack_logs |= is_stale || open.may_lack_logs;
        let logs = if is_stale { logs_in(&open.found, &image) } else { Vec::new() };
        if is_old_copy && !logs.is_empty() {
            warn!(
                "the log directory {} is an old copy: its replicas catch up before they lead, and \
                 partitions without another replica lack the records written since",
                open.directory.path().display()
            );
        }
        keys.extend(logs.into_iter().map(|(key, _)| key).filter(|k| !open.refused.contains_key(k)));
    }
    if are_all_there && may_lack_logs {
        // A copy has no trace of logs that were created after it.
        keys.extend(absent(shard, &image, all));
    }
    withdraw(shard, &keys, Withdrawal::Stale).await?;
    if are_all_there && !all.iter().any(|open| open.has_undecided_log) {
        for open in all.iter().filter(|open| open.may_lack_logs) {
            // One that stays only repeats the search for absent logs.
            let _ = shard.reactor.disk().remove_file(&open.directory.path().join(LACKS_LOGS)).await;
        }
    }
    Ok(())
}

/// Writes down what the directory's generation no longer shows once it has advanced.
async fn mark(
    shard: &Shard,
    open: &OpenDirectory,
    lacks_logs: bool,
    restored_at: Option<u64>,
) -> Result<(), StartError> {
    let (disk, path) = (shard.reactor.disk(), open.directory.path());
    let unwritten = |error| failed(format!("cannot write to {}: {error}", path.display()));
    if lacks_logs {
        let names: String = open.refused.keys().map(|key| marker_name(*key) + "\n").collect();
        disk.replace(&path.join(LACKS_LOGS), names.as_bytes()).await.map_err(unwritten)?;
    }
    match restored_at {
        Some(version) => generations::note_restored(&disk, path, version).await.map_err(unwritten),
        None => Ok(()),
    }
}

/// Withdraws the replicas whose logs startup found corrupt or gone, unless they are the last. An
/// operator may give up records to bring such a log back, and it must not overrule a complete one.
///
/// # Errors
/// When the controller has failed.
pub(crate) async fn withdraw_corrupt(shard: &Rc<Shard>) -> Result<(), StartError> {
    let corrupt = |shard: &Rc<Shard>| {
        ready(shard.logs.disks.select(|it| it.is_corrupt || it.lacks_directory))
    };
    let all = shard.router.call_all(shard, corrupt).await.into_iter().flatten();
    let keys: Vec<PartitionKey> = all.map(|(key, _)| key).collect();
    withdraw(shard, &keys, Withdrawal::UnlessLast).await.map(drop)
}

/// Returns this broker's replicas whose logs are in none of the directories.
pub(crate) fn absent(
    shard: &Shard,
    image: &ClusterImage,
    all: &[OpenDirectory],
) -> Vec<PartitionKey> {
    let found = all.iter().flat_map(|open| logs_in(&open.found, image));
    let found: SortedSet<_> = found.map(|(key, _)| key).collect();
    let assigned = image.topics().flat_map(|topic| {
        let here = (0..).zip(&topic.partitions).filter(|(_, state)| state.is_on(shard.broker()));
        here.map(|(index, _)| (topic.id, PartitionIndex(index)))
    });
    assigned.filter(|key| !found.contains(key)).collect()
}

/// Removes replicas from their ISRs and ELRs, except those of unreplicated partitions. Returns how
/// many of them the cluster still relies on.
///
/// # Errors
/// When the controller has failed.
pub(crate) async fn withdraw(
    shard: &Shard,
    keys: &[PartitionKey],
    how: Withdrawal,
) -> Result<usize, StartError> {
    let (controller, broker) = (shard.controller(), shard.broker());
    let relied_on = |replicas_min: usize| -> Vec<_> {
        let image = controller.image();
        let is_wanted = |key: &PartitionKey| {
            let state = state_of(&image, *key).filter(|s| s.replicas.len() >= replicas_min);
            state.is_some_and(|state| is_electable(state, broker))
        };
        keys.iter().copied().filter(is_wanted).map(id_of).collect()
    };
    while let Some(epoch) = controller.image().broker(broker).map(|own| own.epoch) {
        let partitions = relied_on(2);
        if partitions.is_empty() {
            break;
        }
        let outcome = match how {
            Withdrawal::Lost => {
                controller.submit(Command::ReportLostReplicas { broker, epoch, partitions }).await
            }
            Withdrawal::Stale => {
                let stale = StaleReplicas { broker, epoch, partitions };
                controller.submit_extension(Extension::ReportStaleReplicas(stale)).await
            }
            Withdrawal::UnlessLast => {
                let release = ReplicaRelease { broker, epoch, partitions };
                controller.submit_extension(Extension::ReleaseReplicas(release)).await
            }
        };
        match outcome {
            Ok(Outcome::Refused(CommandError::StaleBrokerEpoch(_)))
            | Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {
                shard.reactor.sleep(RETRY_INTERVAL).await;
            }
            Ok(_) => break,
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(relied_on(1).len())
}

/// Deletes the logs of partitions that were reassigned to other brokers while this one was down.
pub(crate) async fn delete_reassigned(shard: &Shard, open: &OpenDirectory) {
    let Some(logs) = shard.partitions.directory(open.index) else { return };
    for found in &open.reassigned {
        let Some(key) = found.topic_id.map(|id| (id, found.partition)) else { continue };
        let path = found.path.display();
        match Log::delete_unopened(logs, &found.path, key).await {
            Ok(()) => {
                shard.logs.dirs.borrow_mut().forget_keys(key..=key);
                info!("deleted {path}: its partition was reassigned to other brokers");
            }
            Err(error) => warn!("cannot delete {path}, whose partition was reassigned: {error}"),
        }
    }
}
