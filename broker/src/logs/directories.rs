//! The log directories of a broker, from its start to its end, on the controller's shard (KIP-112).
//! One that fails takes its logs offline, one line says which and what to do, and the others go on;
//! with the last of them, or with the one that holds the controller's data, the broker ends.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{ClusterImage, Command, MetadataLevel, PartitionId, slack_of};
use ringlane_reactor::{Queue, join_all};
use ringlane_sorted::SortedMap;
use ringlane_storage::{
    ClaimedDirectory, Found, IoConfig, LogDirectory, LogKey, LogManager, LogManagerConfig,
    OpenLogs, StorageError, journal::JournalConfig, partition_directory_name,
};
use tracing::{error, warn};

use super::disks::generations::{self, Generations};
use super::disks::inventory::{self, Withdrawal};
use super::disks::{missing, state_of};
use super::misnamed::{is_missing, logs_in, take_misnamed};
use super::misplaced::moved;
use super::recovery::{FoundDirectory, OpenDirectory, everywhere};
use super::{duplicates, journal_size, links};
use crate::config::cordons;
use crate::config::write_once_config;
use crate::shard::log_dirs::LogDirs;
use crate::shard::{CONTROLLER_SHARD, Shard};
use crate::start_error::{StartError, failed};

/// The file beside the controller's data by which an operator gives up missing directories.
const ACCEPT_LOSS: &str = "accept-directory-loss";

/// The directories that this broker holds.
pub(crate) struct LogDirectories {
    /// Those of `log.dirs` that are online, in its order.
    open: Vec<OpenDirectory>,
    /// The one of the controller's data, where `log.dirs` does not have it.
    apart: Option<LogDirectory>,
    metadata: PathBuf,
    /// The ids of directories that an earlier run had, and that are not online.
    missing: BTreeSet<TopicId>,
    /// None of the directories that the cluster remembers is there.
    are_all_new: bool,
}

impl LogDirectories {
    /// Takes all of them for the cluster `cluster_id`; `claimed` is the one of the controller's
    /// data.
    ///
    /// # Errors
    /// One sentence: a directory is another's, or nothing is left to run on.
    pub(crate) async fn open(
        shard: &Rc<Shard>,
        claimed: Result<ClaimedDirectory, StorageError>,
        cluster_id: &str,
    ) -> Result<Self, StartError> {
        let (paths, metadata) = (shard.config.log_directories(), shard.config.metadata_directory());
        let cordoned = shard.config.show(cordons::SETTING).unwrap_or_default();
        cordons::check(&cordoned, &paths)
            .map_err(|why| failed(format!("{}={cordoned}: {why}", cordons::SETTING)))?;
        let nodes = shard.logs.numa_nodes.borrow().clone();
        *shard.logs.dirs.borrow_mut() = LogDirs::new(paths.clone(), &metadata).on_nodes(nodes);
        let node = shard.config.node_id;
        let first = match claimed {
            Ok(claimed) => claimed.identify(cluster_id).await,
            Err(error) => Err(error),
        };
        let cluster = first.as_ref().map(|first| first.meta().cluster_id.clone()).ok();
        let mut all = Self {
            open: Vec::new(),
            apart: None,
            metadata: metadata.clone(),
            missing: BTreeSet::new(),
            are_all_new: false,
        };
        let mut first = Some(first);
        for (index, path) in paths.iter().enumerate() {
            let opened = match (&cluster, *path == metadata) {
                (_, true) => first.take().expect("log.dirs names a directory once"),
                (Some(id), false) => LogDirectory::open(&shard.reactor, path, node, Some(id)).await,
                // The broker is not going to start.
                (None, false) => continue,
            };
            match opened {
                Ok(directory) => all.open.push(OpenDirectory::new(index, directory)),
                Err(error @ (StorageError::InUse(_) | StorageError::Foreign { .. })) => {
                    return Err(failed(error));
                }
                Err(error) => go_offline(shard, index, &error.to_string()).await,
            }
        }
        all.apart = first.transpose().map_err(failed)?;
        all.check(shard)?;
        all.remember(shard).await?;
        Ok(all)
    }

    /// Returns whether all of them were left in order.
    pub(crate) fn were_left_cleanly(&self) -> bool {
        self.open.iter().all(|open| open.directory.was_left_cleanly())
    }

    /// Returns the paths of those that are online.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        self.open.iter().map(|open| open.directory.path().to_path_buf()).collect()
    }

    /// Returns the ids and paths of those that are online.
    pub(crate) fn identities(&self) -> generations::Directories {
        self.open.iter().map(|open| (open.id(), open.directory.path().to_path_buf())).collect()
    }

    fn first(&self) -> &LogDirectory {
        let mut open = self.open.iter().map(|open| &open.directory);
        let among = open.find(|directory| directory.path() == self.metadata);
        among.or(self.apart.as_ref()).expect("without it the broker does not start")
    }

    /// Remembers which directories there are, and notices when one is missing that was there
    /// before.
    async fn remember(&mut self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let own = self.first().meta().directory_id;
        let ids = self.open.iter().map(|open| open.directory.meta().directory_id);
        let ids: BTreeSet<TopicId> = ids.filter(|id| *id != own).collect();
        let before = self.first().meta().other_directory_ids.clone();
        self.missing = &before - &ids;
        if !self.missing.is_empty() {
            shard.logs.dirs.borrow_mut().note_missing();
        }
        self.remember_others(&ids | &before).await
    }

    /// Adds the missing directories that only the cluster's metadata remembers: the first one
    /// lists the others, and may itself have been replaced or removed from `log.dirs`.
    async fn note_recorded(
        &mut self,
        shard: &Shard,
        image: &ClusterImage,
    ) -> Result<(), StartError> {
        let recorded = Generations::recorded(image, shard.broker()).ids();
        let absent = &recorded - &self.open.iter().map(OpenDirectory::id).collect();
        if absent.is_subset(&self.missing) {
            return Ok(());
        }
        self.are_all_new = absent == recorded;
        self.missing.extend(absent);
        shard.logs.dirs.borrow_mut().note_missing();
        self.remember_others(&self.first().meta().other_directory_ids | &self.missing).await
    }

    /// Gives up missing directories once no partition depends on them, or the operator accepts the
    /// loss. A replaced disk and one that is not mounted look the same.
    async fn give_up_missing(&mut self, shard: &Shard) -> Result<(), StartError> {
        if !shard.logs.dirs.borrow().are_all_online() {
            self.refuse_outdated(shard);
            return Ok(());
        }
        let (disk, acceptance) = (shard.reactor.disk(), self.metadata.join(ACCEPT_LOSS));
        let is_accepted = disk.metadata(&acceptance).await.is_ok();
        if self.missing.is_empty() {
            // The directory is back. The file must not apply to a later loss.
            return if is_accepted {
                disk.remove_file(&acceptance).await.map_err(failed)
            } else {
                Ok(())
            };
        }
        let absent = inventory::absent(shard, &shard.controller().image(), &self.open);
        // A broker that starts empty hands even a last replica over to an unclean election. Only
        // its unreplicated partitions wait.
        let is_lost = is_accepted || self.are_all_new;
        let how = if is_lost { Withdrawal::Lost } else { Withdrawal::UnlessLast };
        let outdated = if is_accepted { 0 } else { self.refuse_outdated(shard) };
        let needed = outdated + inventory::withdraw(shard, &absent, how).await?;
        let ids = self.missing.iter().map(TopicId::to_string).collect::<Vec<_>>().join(", ");
        if needed > 0 && !is_accepted {
            warn!(
                "log directories of this broker are missing (directory.id {ids}): {needed} \
                 partition(s) have no other complete replica and stay offline; mount the disk, or \
                 run `touch {}` to give their records up, and restart the broker",
                acceptance.display()
            );
            return Ok(());
        }
        match absent.len() {
            0 => warn!("log directories were removed (directory.id {ids}); they had no logs"),
            count => warn!(
                "log directories of this broker are missing (directory.id {ids}) and are given up: \
                 {count} log(s) are created again"
            ),
        }
        if is_accepted {
            // First, so that it can never apply to a later loss.
            disk.remove_file(&acceptance).await.map_err(failed)?;
        }
        shard.logs.dirs.borrow_mut().forget_missing();
        self.remember_others(&self.first().meta().other_directory_ids - &self.missing).await
    }

    /// Keeps the logs offline that a missing directory may supersede, and returns their number.
    fn refuse_outdated(&mut self, shard: &Shard) -> usize {
        let outdated = missing::outdated_logs(shard, &shard.controller().image(), &self.open);
        self.refuse(shard, &outdated);
        outdated.len()
    }

    /// Keeps logs offline after the journals were replayed.
    fn refuse(&mut self, shard: &Shard, logs: &SortedMap<LogKey, String>) {
        for (key, reason) in logs {
            error!("{reason}");
            shard.logs.dirs.borrow_mut().note_elsewhere(*key);
        }
        for open in &mut self.open {
            open.refused.extend(logs.clone());
        }
    }

    async fn remember_others(&mut self, all: BTreeSet<TopicId>) -> Result<(), StartError> {
        let mut open = self.open.iter_mut().map(|open| &mut open.directory);
        let first = open.find(|directory| directory.path() == self.metadata);
        let first = first.or(self.apart.as_mut()).expect("without it the broker does not start");
        first.remember_others(all).await.map_err(failed)
    }

    /// Looks what is in each, and has every shard replay the journals: the logs that the image has
    /// can then be opened.
    ///
    /// # Errors
    /// When nothing is left to run on.
    pub(crate) async fn recover(
        &mut self,
        shard: &Rc<Shard>,
        image: &ClusterImage,
    ) -> Result<(), StartError> {
        self.note_recorded(shard, image).await?;
        for at in 0..self.open.len() {
            if let Err(error) = look(shard, &mut self.open[at]).await {
                go_offline(shard, self.open[at].index, &error.to_string()).await;
            }
        }
        self.leave_failed(shard);
        links::ignore_aliases(&shard.reactor.disk(), &mut self.open).await;
        self.end_moves(shard, image).await;
        self.refuse_misnamed(shard, image);
        if !shard.logs.dirs.borrow().are_all_there() {
            missing::report(shard).await?;
        }
        duplicates::supersede_empty(shard, image, &mut self.open).await;
        let doubtful = duplicates::resolve(shard, image, &mut self.open).await;
        inventory::withdraw(shard, &doubtful, Withdrawal::Lost).await?;
        self.place(shard, image);
        let mut recovering = Vec::new();
        for open in &mut self.open {
            recovering.push(Box::pin(async {
                let recovered = open.recover(shard).await;
                recovered.map_err(|reason| (open.index, reason))?;
                let set_aside = open.set_aside(shard, image).await;
                set_aside.map_err(|error| (open.index, error.to_string()))
            }));
        }
        for recovered in join_all(recovering).await {
            if let Err((index, reason)) = recovered {
                go_offline(shard, index, &reason).await;
            }
        }
        self.leave_failed(shard);
        let moved = self.refuse_moved(shard, image);
        self.check(shard)?;
        // The operator may give up their journal entries, but not the other replicas' records.
        inventory::withdraw(shard, &moved, Withdrawal::UnlessLast).await?;
        if let Some(known) = shard.logs.disks.image_at_startup.take() {
            shard.logs.dirs.borrow_mut().note_new(shard.broker(), &known, image);
        }
        let was_held = |key: &LogKey| self.open.iter().any(|open| open.recovered.knows(*key));
        if inventory::absent(shard, image, &self.open).iter().any(was_held) {
            // It may only have been moved away, also if the replica is not electable.
            missing::report(shard).await?;
        }
        let misses_one = !shard.logs.dirs.borrow().are_all_there();
        self.give_up_missing(shard).await?;
        inventory::withdraw_stale(shard, &self.open, misses_one).await?;
        missing::record_awaited(shard, &self.open).await
    }

    /// Ends the moves between directories that a crash interrupted. A whole copy is the log if no
    /// directory has that any more. Otherwise the log is as it was, and the copy goes. If the log
    /// may be in a missing directory, the copy is set aside if another broker leads the partition.
    async fn end_moves(&mut self, shard: &Rc<Shard>, image: &ClusterImage) {
        let all_there = shard.logs.dirs.borrow().are_all_there();
        for at in 0..self.open.len() {
            for copy in std::mem::take(&mut self.open[at].found.copies) {
                let name = (copy.topic.clone(), copy.partition);
                let has_log = self.open.iter().any(|open| has_partition(&open.found, &name));
                let open = &mut self.open[at];
                let leader = copy.topic_id.and_then(|id| state_of(image, (id, name.1))?.leader);
                let has_other_leader = leader.is_some_and(|leader| leader != shard.broker());
                let ended = match copy.topic_id {
                    Some(id) if !has_log && !all_there && !has_other_leader => {
                        let path = copy.path.display();
                        let reason = format!(
                            "{path} may be all that there is of its log: the partition stays \
                             offline until every log directory is there"
                        );
                        error!("{reason}");
                        // This retains its checkpoint record for the startup that takes the copy.
                        open.refused.insert((id, copy.partition), reason);
                        shard.logs.dirs.borrow_mut().note_elsewhere((id, copy.partition));
                        Ok(())
                    }
                    Some(_) if !has_log && !all_there => {
                        let said = format!(
                            "{} is of a move from a missing directory: it is set aside",
                            copy.path.display()
                        );
                        open.rename_aside(&shard.reactor.disk(), vec![(copy, said)]).await
                    }
                    Some(_) if !has_log => {
                        let taken = open.directory.take_copy(copy).await;
                        taken.map(|log| open.found.partitions.push(log))
                    }
                    _ => open.directory.remove_copy(&copy).await,
                };
                if let Err(error) = ended {
                    go_offline(shard, self.open[at].index, &error.to_string()).await;
                }
            }
        }
        self.leave_failed(shard);
    }

    /// Leaves out logs that were moved away from the journal that has records of them. Those are
    /// kept, for when the log is back. Returns the logs.
    ///
    /// A replica that cannot be elected is opened, because replication brings the records back.
    fn refuse_moved(&mut self, shard: &Shard, image: &ClusterImage) -> Vec<LogKey> {
        let mut moved = moved(&self.open);
        moved.retain(|(id, index), _| {
            let state = image.topic_by_id(*id).and_then(|topic| topic.partition(*index));
            let mut electable = state.iter().flat_map(|state| state.isr.iter().chain(&state.elr));
            electable.clone().next().is_none() || electable.any(|broker| *broker == shard.broker())
        });
        self.refuse(shard, &moved);
        moved.into_keys().collect()
    }

    /// Ignores misnamed directories. If a log exists only under a wrong name, it stays offline, and
    /// its journal entries are kept. Begun empty, it would lose acknowledged records.
    fn refuse_misnamed(&mut self, shard: &Shard, image: &ClusterImage) {
        let all = self.open.iter_mut();
        let all: Vec<_> = all.map(|open| take_misnamed(&mut open.found, image)).collect();
        let found = self.open.iter().flat_map(|open| logs_in(&open.found, image));
        let there: BTreeSet<LogKey> = found.map(|(key, _)| key).collect();
        let mut missing = SortedMap::new();
        for (open, misnamed) in self.open.iter_mut().zip(all) {
            for misnamed in misnamed {
                if is_missing(misnamed.key, &misnamed.belongs, &there) {
                    let (said, right) = (misnamed.sentence(), &misnamed.belongs.name);
                    let path = open.directory.path().display();
                    let reason = format!(
                        "{said} and is not there: it is neither served nor begun empty; rename it to {right} in {path} while the broker is stopped"
                    );
                    error!("{reason}");
                    missing.insert(misnamed.key, reason);
                } else if !misnamed.belongs.is_in_the_way {
                    open.misnamed.push(misnamed);
                }
            }
        }
        for key in missing.keys() {
            shard.logs.dirs.borrow_mut().note_elsewhere(*key);
        }
        for open in &mut self.open {
            // Whichever journal has entries of it.
            open.refused.extend(missing.clone());
        }
    }

    /// Notes where each log is. Of two directories with the same log, the one with the higher
    /// generation wins; `duplicates` has decided the other cases. A directory that only has a log's
    /// name counts by the order of `log.dirs`.
    fn place(&mut self, shard: &Shard, image: &ClusterImage) {
        let mut log_dirs = shard.logs.dirs.borrow_mut();
        if log_dirs.is_single() {
            return;
        }
        let generations: SortedMap<_, _> =
            self.open.iter().map(|open| (open.index, open.generation)).collect();
        let mut newest_first: Vec<_> = self.open.iter_mut().collect();
        newest_first.sort_by_key(|open| Reverse(open.generation));
        for open in newest_first {
            for ((id, partition), topic) in logs_in(&open.found, image) {
                let is_refused =
                    open.has_undecided_log && open.refused.contains_key(&(id, partition));
                if is_refused || open.superseded.contains(&(id, partition)) {
                    continue;
                }
                let Some(before) = log_dirs.found((id, partition), open.index) else { continue };
                let is_older = open.generation < generations[&before];
                if is_older && !open.found.unnamed.contains(&(topic.clone(), partition)) {
                    open.superseded.insert((id, partition));
                    continue;
                }
                let (name, path) =
                    (partition_directory_name(&topic, partition), open.directory.path());
                let first = log_dirs.all()[before].path.join(&name);
                let reason = format!(
                    "{} is not served: the same log is in {}, which comes first in log.dirs; remove the one that is not wanted while the broker is stopped",
                    path.join(&name).display(),
                    first.display()
                );
                error!("{reason}");
                open.refused.insert((id, partition), reason);
            }
        }
    }

    /// Tells every shard where its logs live and what was found there. Deletes reassigned logs.
    pub(crate) async fn tell(&self, shard: &Rc<Shard>) {
        let open: Vec<_> = self.open.iter().map(OpenDirectory::for_shards).collect();
        let generation = self.open.iter().map(|open| open.generation).max().unwrap_or(0);
        let image = shard.controller().image();
        let largest_batch = journal_size::largest_batch(&shard.settings(&image), &image);
        let tell = move |shard: &Rc<Shard>| {
            shard.logs.disks.generation_at_startup.set(generation);
            shard.partitions.live_in(take_up(shard, &open, largest_batch));
            std::future::ready(())
        };
        shard.router.call_all(shard, tell).await;
        for open in &self.open {
            inventory::delete_reassigned(shard, open).await;
        }
    }

    /// Has every shard make durable what was replayed, and when all have, lets them write their
    /// journals anew.
    ///
    /// # Errors
    /// When nothing is left to run on.
    pub(crate) async fn begin_writing(&mut self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let settled =
            everywhere(shard, |logs| async move { logs.checkpoint_recovered_logs().await }).await;
        self.leave(shard, settled).await;
        let mut offline = offline_logs(shard).await;
        let mut failed = Vec::new();
        for open in &self.open {
            let logs = offline.entry(open.index).or_default();
            logs.extend(open.refused.clone());
            let kept = match open.keep(shard, logs).await {
                Ok(()) => open.end_acceptance(shard).await,
                kept => kept,
            };
            failed.extend(kept.err().map(|error| (open.index, error.to_string())));
        }
        self.leave(shard, failed).await;
        let begun = everywhere(shard, |logs| async move { logs.open_journal().await }).await;
        self.leave(shard, begun).await;
        let mut failed = Vec::new();
        for open in &self.open {
            let removed = open.remove_leftovers(shard, &offline[&open.index]).await;
            failed.extend(removed.err().map(|error| (open.index, error.to_string())));
        }
        self.leave(shard, failed).await;
        self.check(shard)?;
        let open = |shard: &Rc<Shard>| {
            shard.lifecycle.journal_gate.open();
            std::future::ready(())
        };
        shard.router.call_all(shard, open).await;
        Ok(())
    }

    /// Marks the directories that were left in order, and lets go of them; `in_order` says it of
    /// each that is online.
    ///
    /// # Errors
    /// When one could not be marked, has logs that were not closed in order, or all have failed.
    pub(crate) async fn close(
        mut self,
        shard: &Shard,
        in_order: &SortedMap<usize, bool>,
    ) -> Result<(), StartError> {
        self.leave_failed(shard);
        let mut outcome = self.check(shard);
        for open in self.open {
            if !in_order.get(&open.index).copied().unwrap_or(false) {
                let sentence = "some logs could not be closed in order: the next start checks them";
                outcome = Err(failed(sentence));
                continue;
            }
            let closed = open.directory.close().await;
            outcome = outcome.and(closed.map_err(failed));
        }
        outcome
    }

    async fn leave(&mut self, shard: &Rc<Shard>, failed: Vec<(usize, String)>) {
        for (index, reason) in failed {
            go_offline(shard, index, &reason).await;
        }
        self.leave_failed(shard);
    }

    /// Lets go of the directories that are offline.
    fn leave_failed(&mut self, shard: &Shard) {
        let log_dirs = shard.logs.dirs.borrow();
        self.open.retain(|open| log_dirs.is_online(open.index));
    }

    fn check(&self, shard: &Shard) -> Result<(), StartError> {
        shard.logs.dirs.borrow().fatal().map_or(Ok(()), |reason| Err(failed(reason)))
    }
}

async fn look(shard: &Shard, open: &mut OpenDirectory) -> Result<(), StorageError> {
    open.look().await?;
    open.generation = generations::read(&shard.reactor.disk(), open.directory.path()).await?;
    open.restored_at =
        generations::restored_at(&shard.reactor.disk(), open.directory.path()).await?;
    let marker = inventory::read_marker(&shard.reactor.disk(), open.directory.path()).await?;
    open.may_lack_logs = marker.is_some();
    open.refused_before = marker.unwrap_or_default();
    let recorded = Generations::recorded(&shard.controller().image(), shard.broker());
    open.is_recorded = recorded.is_recorded(open.id(), open.generation);
    Ok(())
}

fn has_partition(found: &Found, name: &(String, PartitionIndex)) -> bool {
    let mut named = found.partitions.iter();
    named.any(|log| (&log.topic, log.partition) == (&name.0, name.1))
        || found.unnamed.contains(name)
}

/// Begins to use a shard's part of every directory, and to watch it.
fn take_up(
    shard: &Rc<Shard>,
    open: &[FoundDirectory],
    largest_batch: u64,
) -> SortedMap<usize, LogManager> {
    let config = manager_config(shard, open.len());
    let write_once = write_once_config(&shard.config);
    // Most of a shard's logs are in its home directory, so equal parts would go unused.
    let open_logs = OpenLogs::new(shard.descriptors.logs_of_each(shard.reactor.shard_count(), 1));
    let files_max =
        shard.descriptors.journal_files_of_each(shard.reactor.shard_count(), open.len());
    let logs = open.iter().map(|open| {
        let (recovered, mut config) = (open.recovered.clone(), config.clone());
        let mut io = io_config(shard, open.index);
        if shard.config.journal_auto_size
            && let Ok(space) = shard.reactor.disk().space(&open.path)
        {
            let shards = shard.reactor.shard_count();
            config.journal =
                journal_size::fit(config.journal, space.total_bytes, shards, largest_batch);
            let bytes_max = shard.config.journal_max_bytes.unsigned_abs();
            io.journal_files_max =
                journal_size::files_max(config.journal, bytes_max, space.total_bytes, shards)
                    .min(files_max);
        }
        let logs =
            LogManager::with_write_once(&shard.reactor, &open.path, recovered, config, write_once);
        logs.share_open_logs(&open_logs);
        logs.set_io_config(io);
        if let Ok(capacity) = u64::try_from(shard.config.log_buffer_bytes) {
            logs.borrow_memory_from(shard.logs.buffer_memory.clone(), capacity);
        }
        if shard.reactor.shard().0 == 0
            && let Some(bytes_per_second) = measured_bandwidth(&open.path)
        {
            logs.device().assume_bandwidth(bytes_per_second);
        }
        logs.keep_records(&open.refused);
        let watch = watch(shard.clone(), open.index, logs.clone());
        shard.reactor.spawn(Queue::Background, watch).detach();
        (open.index, logs)
    });
    logs.collect()
}

/// Returns what `ringlane tune disk` has measured. The start has warned of a file that is unusable.
fn measured_bandwidth(directory: &Path) -> Option<u64> {
    let text = ringlane_reactor::read_to_string(&directory.join(ringlane_tuning::disk::FILE));
    ringlane_tuning::disk::parse_bandwidth(&text.ok()?)
}

fn io_config(shard: &Shard, directory: usize) -> IoConfig {
    let mut io = IoConfig::default();
    io.avoids_blocking = true;
    io.paces_commits = shard.config.journal_pacing;
    io.grows_journal = shard.config.journal_auto_size;
    io.keeps_journal_sparse = !shard.config.journal_preallocate;
    // Shard 0 keeps the reserve of every directory, and probes it.
    let own = usize::from(shard.reactor.shard().0);
    let is_home = own % shard.config.log_directories().len() == directory;
    io.defers_journal = shard.config.journal_auto_size && own > 0 && !is_home;
    if shard.config.log_buffer_bytes < 0 {
        io.direct_cache_bytes_max = shard.config.segment_direct_max_bytes.unsigned_abs();
    }
    io.checkpoint_base_bytes = shard.config.checkpoint_base_bytes.unsigned_abs().into();
    io.reserve_bytes = shard.config.disk_reserve_bytes.unsigned_abs();
    io
}

fn manager_config(shard: &Shard, directories: usize) -> LogManagerConfig {
    let (config, shards) = (&shard.config, shard.reactor.shard_count());
    LogManagerConfig {
        open_logs_max: shard.descriptors.logs_of_each(shards, directories),
        journal: JournalConfig {
            // Whole blocks.
            file_bytes: (config.journal_file_bytes as u64).next_multiple_of(4096),
            files: config.journal_files as u32,
            group_bytes_max: config.journal_group_bytes as usize,
        },
        batch_cache_bytes_max: config.tail_bytes as u64,
        ..LogManagerConfig::default()
    }
}

/// The logs that could not be opened, or not be written since, by directory, and why.
async fn offline_logs(shard: &Rc<Shard>) -> BTreeMap<usize, BTreeMap<LogKey, String>> {
    let logs = |shard: &Rc<Shard>| std::future::ready(shard.partitions.offline());
    let mut all: BTreeMap<usize, BTreeMap<LogKey, String>> = BTreeMap::new();
    for (index, key, reason) in shard.router.call_all(shard, logs).await.into_iter().flatten() {
        all.entry(index).or_default().insert(key, reason);
    }
    all
}

/// A directory has failed: on every shard its logs take and acknowledge nothing more. On the
/// controller's shard.
async fn go_offline(shard: &Rc<Shard>, index: usize, reason: &str) {
    let (is_news, path, is_last) = {
        let mut log_dirs = shard.logs.dirs.borrow_mut();
        let is_news = log_dirs.take_offline(index, reason);
        (is_news, log_dirs.all()[index].path.clone(), log_dirs.fatal().is_some())
    };
    if !is_news {
        return;
    }
    if !is_last {
        let path = path.display();
        error!(
            "the log directory {path} is offline: {reason}; its logs answer KAFKA_STORAGE_ERROR, the others go on; mend or replace its disk, and start the broker again"
        );
    }
    let reason = reason.to_owned();
    let tell = move |shard: &Rc<Shard>| {
        shard.partitions.take_offline(index, &reason);
        std::future::ready(())
    };
    shard.router.call_all(shard, tell).await;
    if is_last {
        shard.lifecycle.failed.notify_all();
    } else {
        let leave = leave_to_others(shard.clone(), path);
        shard.reactor.spawn(Queue::Controller, leave).detach();
    }
}

/// Has other brokers lead the partitions whose logs are in a failed directory, where they have all
/// records. What only this broker has waits for the disk.
async fn leave_to_others(shard: Rc<Shard>, directory: PathBuf) {
    let Some(controller) = shard.controller_if_running() else { return };
    let image = controller.image();
    if image.metadata_level() >= MetadataLevel::V2 {
        // Each shard reports its faulty replicas.
        return;
    }
    let Some(own) = image.broker(shard.broker()) else { return };
    let in_directory = move |shard: &Rc<Shard>| {
        let all = shard.partitions.all();
        let here = all.iter().filter(|p| p.log.directory().parent() == Some(&*directory));
        std::future::ready(here.map(|partition| partition.key).collect::<Vec<_>>())
    };
    let keys = shard.router.call_all(&shard, in_directory).await.into_iter().flatten();
    let others_have = |(topic, index): &LogKey| {
        let partition = image.topic_by_id(*topic).and_then(|topic| topic.partition(*index));
        let in_sync = partition.into_iter().flat_map(|partition| &partition.isr);
        let others = in_sync.filter(|broker| **broker != own.id && image.is_eligible(**broker));
        others.count() > slack_of(&image, PartitionId { topic: *topic, partition: *index })
    };
    let partitions: Vec<PartitionId> = keys
        .filter(others_have)
        .map(|(topic, partition)| PartitionId { topic, partition })
        .collect();
    if partitions.is_empty() {
        return;
    }
    let command = Command::ReportLostReplicas { broker: own.id, epoch: own.epoch, partitions };
    if let Err(error) = controller.submit(command).await {
        warn!("other brokers do not take over the logs of a failed directory: {error}");
    }
}

/// Watches the shard's part of a directory, and tells the controller's shard when it has failed.
async fn watch(shard: Rc<Shard>, index: usize, logs: LogManager) {
    let reason = logs.failed().await;
    let tell = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { go_offline(&shard, index, &reason).await }
    };
    shard.router.call(&shard, CONTROLLER_SHARD, tell).await;
}
