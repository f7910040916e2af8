//! The log directories of a broker from startup to shutdown, on the controller's shard (KIP-112).
//! One that fails takes only its own logs offline. The broker exits when the last one fails, or the
//! one with the controller's data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;

use ringlane_batch::TopicId;
use ringlane_config::cordons;
use ringlane_controller::ClusterImage;
use ringlane_reactor::join_all;
use ringlane_sorted::SortedMap;
use ringlane_storage::{ClaimedDirectory, LogDirectory, LogKey, StorageError};
use tracing::{error, warn};

use super::copies::{assignment, duplicates, misplaced, moves, wrong_names};
use super::disks::absent::Absence;
use super::disks::generations::{self, Generations};
use super::disks::inventory::{self, Withdrawal};
use super::disks::missing;
use super::offline::take_offline;
use super::recovery::{OpenDirectory, everywhere};
use super::{journal_size, links, managers};
use crate::shard::Shard;
use crate::shard::log_dirs::LogDirs;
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
    /// Locks all of them for the cluster `cluster_id`; `claimed` is the one of the controller's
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
                Err(error) => take_offline(shard, index, &error.to_string()).await,
            }
        }
        all.apart = first.transpose().map_err(failed)?;
        all.check(shard)?;
        all.remember(shard).await?;
        Ok(all)
    }

    /// Returns whether all of them had a clean shutdown.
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
                 run `touch {}` to accept the loss of their records, and restart the broker",
                acceptance.display()
            );
            return Ok(());
        }
        match absent.len() {
            0 => warn!(
                "log directories were removed (directory.id {ids}); each of their logs has a copy \
                 in the remaining directories, which is served even if it was copied manually and \
                 is older"
            ),
            count => warn!(
                "log directories of this broker are missing (directory.id {ids}) and are treated \
                 as lost: {count} log(s) are created again, empty"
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
        let count = outdated.len();
        self.keep_offline(shard, outdated);
        count
    }

    /// Marks the logs in every directory, because any journal may have entries of them.
    fn keep_offline(&mut self, shard: &Shard, logs: impl IntoIterator<Item = (LogKey, String)>) {
        for (key, reason) in logs {
            error!("{reason}");
            shard.logs.dirs.borrow_mut().note_elsewhere(key);
            for open in &mut self.open {
                open.refused.insert(key, reason.clone());
            }
        }
    }

    async fn remember_others(&mut self, all: BTreeSet<TopicId>) -> Result<(), StartError> {
        let mut open = self.open.iter_mut().map(|open| &mut open.directory);
        let first = open.find(|directory| directory.path() == self.metadata);
        let first = first.or(self.apart.as_mut()).expect("without it the broker does not start");
        first.remember_others(all).await.map_err(failed)
    }

    /// Chooses the copy of each log by the steps of `copies::decision`, and replays the journals.
    /// The logs that the image has can then be opened.
    ///
    /// # Errors
    /// When all directories have failed, or the one with the controller's data.
    pub(crate) async fn recover(
        &mut self,
        shard: &Rc<Shard>,
        image: &ClusterImage,
    ) -> Result<(), StartError> {
        self.note_recorded(shard, image).await?;
        self.scan_all(shard).await;
        moves::finish(shard, image, &mut self.open).await;
        self.drop_offline(shard);
        let misnamed = wrong_names::exclude(image, &mut self.open);
        self.keep_offline(shard, misnamed);
        if !shard.logs.dirs.borrow().are_all_there() {
            missing::report(shard).await?;
        }
        let doubtful = duplicates::resolve(shard, image, &mut self.open).await;
        inventory::withdraw(shard, &doubtful, Withdrawal::Lost).await?;
        self.replay_and_set_aside(shard, image).await;
        let misplaced = misplaced::find(shard.broker(), image, &self.open);
        let keys = Vec::from_iter(misplaced.keys().copied());
        self.keep_offline(shard, misplaced);
        self.check(shard)?;
        // The operator may give up their journal entries, but not the other replicas' records.
        inventory::withdraw(shard, &keys, Withdrawal::UnlessLast).await?;
        self.account_for_missing(shard, image).await
    }

    async fn scan_all(&mut self, shard: &Rc<Shard>) {
        for open in &mut self.open {
            if let Err(error) = scan(shard, open).await {
                take_offline(shard, open.index, &error.to_string()).await;
            }
        }
        self.drop_offline(shard);
        links::ignore_aliases(&shard.reactor.disk(), &mut self.open).await;
    }

    async fn replay_and_set_aside(&mut self, shard: &Rc<Shard>, image: &ClusterImage) {
        let mut recovering = Vec::new();
        for open in &mut self.open {
            recovering.push(Box::pin(async {
                let recovered = open.recover(shard).await;
                recovered.map_err(|reason| (open.index, reason))?;
                let set_aside = assignment::set_aside(shard, image, open).await;
                set_aside.map_err(|error| (open.index, error.to_string()))
            }));
        }
        let failed = join_all(recovering).await.into_iter().filter_map(Result::err).collect();
        self.fail(shard, failed).await;
    }

    /// Withdraws or keeps offline the replicas whose logs are missing, or may be old copies.
    async fn account_for_missing(
        &mut self,
        shard: &Shard,
        image: &ClusterImage,
    ) -> Result<(), StartError> {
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

    /// Creates the log managers of all shards, and deletes the logs that were reassigned.
    pub(crate) async fn create_managers(&self, shard: &Rc<Shard>) {
        let open = Vec::from_iter(self.open.iter().map(OpenDirectory::for_shards));
        let generation = self.open.iter().map(|open| open.generation).max().unwrap_or(0);
        let image = shard.controller().image();
        let largest_batch = journal_size::largest_batch(&shard.settings(&image), &image);
        let recorded = Generations::recorded(&image, shard.broker()).latest();
        let absence = Absence::at_startup(&image, shard.broker(), recorded);
        let create = move |shard: &Rc<Shard>| {
            shard.logs.disks.generation_at_startup.set(generation);
            absence.install(shard);
            shard.partitions.live_in(managers::create(shard, &open, largest_batch));
            std::future::ready(())
        };
        shard.router.call_all(shard, create).await;
        for open in &self.open {
            inventory::delete_reassigned(shard, open).await;
        }
    }

    /// Checkpoints the replayed records on every shard, and only then lets the shards overwrite
    /// their journals.
    ///
    /// # Errors
    /// When all directories have failed, or the one with the controller's data.
    pub(crate) async fn begin_writing(&mut self, shard: &Rc<Shard>) -> Result<(), StartError> {
        let settled =
            everywhere(shard, |logs| async move { logs.checkpoint_recovered_logs().await }).await;
        self.fail(shard, settled).await;
        let mut offline = offline_logs(shard).await;
        let mut failed = Vec::new();
        for open in &self.open {
            let logs = offline.entry(open.index).or_default();
            logs.extend(open.refused.clone());
            let kept = match open.salvage_entries(shard, logs).await {
                Ok(()) => open.end_acceptance(shard).await,
                kept => kept,
            };
            failed.extend(kept.err().map(|error| (open.index, error.to_string())));
        }
        self.fail(shard, failed).await;
        let begun = everywhere(shard, |logs| async move { logs.open_journal().await }).await;
        self.fail(shard, begun).await;
        let mut failed = Vec::new();
        for open in &self.open {
            let removed = open.remove_leftovers(shard, &offline[&open.index]).await;
            failed.extend(removed.err().map(|error| (open.index, error.to_string())));
        }
        self.fail(shard, failed).await;
        self.check(shard)?;
        let open = |shard: &Rc<Shard>| {
            shard.lifecycle.journal_gate.open();
            std::future::ready(())
        };
        shard.router.call_all(shard, open).await;
        for open in &mut self.open {
            if let Some(logs) = shard.partitions.directory(open.index) {
                let settings = shard.settings(&shard.controller().image());
                logs.set_delete_delay(super::retention::delete_delay(&settings));
                logs.remove_later(std::mem::take(&mut open.deleted));
            }
        }
        Ok(())
    }

    /// Marks the clean shutdown of each online directory that `is_clean` names, and unlocks all.
    ///
    /// # Errors
    /// When one could not be marked, has logs that were not closed cleanly, or all have failed.
    pub(crate) async fn close(
        mut self,
        shard: &Shard,
        is_clean: &SortedMap<usize, bool>,
    ) -> Result<(), StartError> {
        self.drop_offline(shard);
        let mut outcome = self.check(shard);
        for open in self.open {
            if !is_clean.get(&open.index).copied().unwrap_or(false) {
                let sentence =
                    "some logs could not be closed cleanly: the next startup will check them";
                outcome = Err(failed(sentence));
                continue;
            }
            let closed = open.directory.close().await;
            outcome = outcome.and(closed.map_err(failed));
        }
        outcome
    }

    async fn fail(&mut self, shard: &Rc<Shard>, failed: Vec<(usize, String)>) {
        for (index, reason) in failed {
            take_offline(shard, index, &reason).await;
        }
        self.drop_offline(shard);
    }

    /// Unlocks the directories that are offline.
    fn drop_offline(&mut self, shard: &Shard) {
        let log_dirs = shard.logs.dirs.borrow();
        self.open.retain(|open| log_dirs.is_online(open.index));
    }

    fn check(&self, shard: &Shard) -> Result<(), StartError> {
        shard.logs.dirs.borrow().fatal().map_or(Ok(()), |reason| Err(failed(reason)))
    }
}

async fn scan(shard: &Shard, open: &mut OpenDirectory) -> Result<(), StorageError> {
    open.scan().await?;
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

/// The logs that could not be opened, or not be written since, by directory, and why.
async fn offline_logs(shard: &Rc<Shard>) -> BTreeMap<usize, BTreeMap<LogKey, String>> {
    let logs = |shard: &Rc<Shard>| std::future::ready(shard.partitions.offline());
    let mut all: BTreeMap<usize, BTreeMap<LogKey, String>> = BTreeMap::new();
    for (index, key, reason) in shard.router.call_all(shard, logs).await.into_iter().flatten() {
        all.entry(index).or_default().insert(key, reason);
    }
    all
}
