//! Removes the second copies of records that no log owns: those that were saved for an operator,
//! and the remote cache. Each journal erases its own.
//!
//! A saved copy goes when its topic was deleted, or when it is older than the topic's
//! `retention.ms`. Its age counts from when it was noticed, which `saved-copies` in the log
//! directory remembers. A copy of a topic or partition that the cluster merely lacks stays.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{ClusterImage, Topic};
use ringlane_reactor::{Instant, join_all};
use ringlane_storage::{LogManager, SavedCopy, TRUNCATED_DIRECTORY, TopicOfCopy, saved_copies};
use tracing::{info, warn};

use super::disks::is_in_cluster;
use super::retention::delete_delay;
use crate::cluster::{self, clocks};
use crate::shard::Shard;
use crate::shard::tiering::{CACHE_DIRECTORY, cache_directory};

const FILE_NAME: &str = "saved-copies";
const FILE_BYTES_MAX: u64 = 64 << 20;

/// A compacted topic may inherit a short `retention.ms` that nobody has chosen for it.
const UNUSED_RETENTION_MS_MIN: i64 = 7 * 24 * 3_600_000;

/// Returns the time between two passes. One pass notices what the next one erases, and the last
/// third of the deadline is left for the work.
pub(super) fn interval(config: &BrokerConfig) -> Duration {
    Duration::from_millis(config.erase_deadline_ms.unsigned_abs().into()) / 3
}

/// Limits how long this shard caches a remote block on disk.
pub(crate) async fn expire_remote_cache(shard: Rc<Shard>) {
    while let Some(cache) = &shard.tiering.cache {
        shard.reactor.sleep(interval(&shard.config)).await;
        cache.expire_disk().await;
    }
}

/// Looks after the saved copies of all log directories, for as long as the shard lives.
pub(crate) async fn expire_saved_copies(shard: Rc<Shard>) {
    // A disk that hangs must not hold up the others.
    let directories = shard.partitions.directories();
    join_all(directories.map(|(_, logs)| Box::pin(run_in(&shard, logs))).collect()).await;
}

async fn run_in(shard: &Rc<Shard>, logs: &LogManager) {
    let mut copies = Copies { shard, logs, noticed: None, deleted_at: BTreeMap::new() };
    // The first pass comes early, so that frequent restarts do not keep the copies for ever.
    shard.reactor.sleep(interval(&shard.config) / 20).await;
    while logs.is_online() {
        if let Err(error) = copies.expire().await {
            let directory = logs.directory().display();
            warn!("cannot remove the expired copies of records in {directory}: {error}");
        }
        shard.reactor.sleep(interval(&shard.config)).await;
    }
}

/// Until when a copy stays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Term {
    /// Until the delay of its topic's deletion is over.
    Deleted,
    /// For this `retention.ms`.
    Retention(i64),
    Unlimited,
}

fn topic_of<'a>(image: &'a ClusterImage, copy: &SavedCopy) -> Option<&'a Arc<Topic>> {
    match &copy.topic {
        TopicOfCopy::Name(name) => image.topic(name),
        TopicOfCopy::Id(id) => image.topic_by_id(*id),
    }
}

fn term(image: &ClusterImage, settings: &BrokerConfig, copy: &SavedCopy) -> Term {
    let Some(topic) = topic_of(image, copy) else {
        let is_deleted = image.deleted_topic_ids().any(|id| copy.topic == TopicOfCopy::Id(id));
        return if is_deleted { Term::Deleted } else { Term::Unlimited };
    };
    if copy.is_salvage {
        return Term::Unlimited;
    }
    // Without a leader, the copy may be all that is left of the partition.
    let is_served = topic.partition(copy.partition).is_some_and(|state| state.leader.is_some());
    let config = TopicConfig::resolve(settings, &topic.configs);
    match config.retention_ms {
        ms if ms < 0 || !is_served => Term::Unlimited,
        ms if config.cleanup_policy.delete => Term::Retention(ms),
        ms => Term::Retention(ms.max(UNUSED_RETENTION_MS_MIN)),
    }
}

/// The saved copies of one log directory.
struct Copies<'a> {
    shard: &'a Rc<Shard>,
    logs: &'a LogManager,
    /// The content of the file: when each copy was noticed. `None` before the first pass.
    noticed: Option<BTreeMap<PathBuf, i64>>,
    /// When the deletion of a copy's topic was noticed.
    deleted_at: BTreeMap<PathBuf, Instant>,
}

impl Copies<'_> {
    async fn expire(&mut self) -> io::Result<()> {
        let copies = self.list().await?;
        // A time that is noted by a wrong clock would shorten the retention.
        let has_clock = !copies.is_empty() && Box::pin(clocks::confirm(self.shard)).await;
        let (now, now_ms) = (self.shard.reactor.now(), self.shard.reactor.wall_clock_ms());
        let before = self.noticed.clone().unwrap_or_default();
        let (mut noticed, mut deleted_at) = (BTreeMap::new(), BTreeMap::new());
        let (mut result, mut has_current_settings) = (Ok(()), None);
        for mut copy in copies {
            result = result.and(self.add_topic_id(&mut copy).await);
            let since_ms = before.get(&copy.path).copied().filter(|ms| *ms != i64::MAX);
            let since_ms = since_ms.unwrap_or(if has_clock { now_ms } else { i64::MAX });
            let deleted = self.deleted_at.get(&copy.path).copied().unwrap_or(now);
            let reason = || self.reason(&copy, since_ms, deleted, has_clock);
            if reason().is_some() && has_current_settings.is_none() {
                let is_alone = !is_in_cluster(&self.shard.image.current());
                has_current_settings =
                    Some(is_alone || cluster::confirm_settings(self.shard).await);
            }
            if let Some(reason) = reason().filter(|_| has_current_settings == Some(true)) {
                match self.remove(&copy.path, &reason).await {
                    Ok(()) => continue,
                    Err(error) => result = Err(error),
                }
            }
            if self.term(&copy) == Term::Deleted {
                deleted_at.insert(copy.path.clone(), deleted);
            } else if !before.contains_key(&copy.path)
                && topic_of(&self.shard.image.current(), &copy).is_none()
            {
                let path = self.logs.directory().join(&copy.path);
                warn!(
                    "{} has records of an unknown topic: it stays until you remove it",
                    path.display()
                );
            }
            noticed.insert(copy.path, since_ms);
        }
        self.deleted_at = deleted_at;
        if noticed != before {
            result = result.and(self.save(&noticed).await);
        }
        self.noticed = Some(noticed);
        result
    }

    /// Renames a copy that release 0.9.0 has saved without its topic's id. Nothing would connect it
    /// with the topic after the deletion.
    async fn add_topic_id(&self, copy: &mut SavedCopy) -> io::Result<()> {
        let (TopicOfCopy::Name(topic), Some(name)) = (&copy.topic, copy.path.file_name()) else {
            return Ok(());
        };
        let id = self.shard.image.current().topic(topic).map(|topic| topic.id);
        let Some(id) = id.filter(|_| copy.path.starts_with(TRUNCATED_DIRECTORY)) else {
            return Ok(());
        };
        let path = copy.path.with_file_name(format!("{id}.{}", name.display()));
        let [from, to] = [&copy.path, &path].map(|path| self.logs.directory().join(path));
        self.shard.reactor.disk().rename(&from, &to).await?;
        info!("renamed {} to {}", from.display(), to.display());
        (copy.path, copy.topic) = (path, TopicOfCopy::Id(id));
        Ok(())
    }

    /// Only a startup leaves `*.torn` files, so only its first pass looks into every log.
    async fn list(&mut self) -> io::Result<Vec<SavedCopy>> {
        let (disk, directory) = (self.shard.reactor.disk(), self.logs.directory());
        if let Some(noticed) = &self.noticed {
            let parents: BTreeSet<_> = noticed.keys().filter_map(|path| path.parent()).collect();
            return saved_copies(&disk, directory, |log| parents.contains(Path::new(log))).await;
        }
        self.remove_unused_cache().await?;
        let copies = saved_copies(&disk, directory, |_| true).await?;
        let content = match disk.read(&directory.join(FILE_NAME), FILE_BYTES_MAX).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        // Without the file, every copy stays for a whole retention again.
        self.noticed = Some(serde_json::from_slice(&content).unwrap_or_default());
        Ok(copies)
    }

    async fn save(&self, noticed: &BTreeMap<PathBuf, i64>) -> io::Result<()> {
        let (disk, path) = (self.shard.reactor.disk(), self.logs.directory().join(FILE_NAME));
        disk.replace(&path, &serde_json::to_vec(noticed)?).await
    }

    /// A cache stays behind when tiered storage is turned off, or the cache is moved.
    async fn remove_unused_cache(&self) -> io::Result<()> {
        let (disk, cache) = (self.shard.reactor.disk(), Path::new(CACHE_DIRECTORY));
        let Ok(found) = disk.file_id(&self.logs.directory().join(cache)).await else {
            return Ok(());
        };
        let used = disk.file_id(&cache_directory(&self.shard.config)).await;
        if self.shard.tiering.cache.is_some() && used.is_ok_and(|used| used == found) {
            return Ok(());
        }
        self.remove(cache, "tiered storage does not use it any more").await
    }

    fn term(&self, copy: &SavedCopy) -> Term {
        term(&self.shard.image.current(), &self.shard.current_settings(), copy)
    }

    /// Returns why `copy` is due for removal, if it is.
    fn reason(
        &self,
        copy: &SavedCopy,
        since_ms: i64,
        deleted_at: Instant,
        has_clock: bool,
    ) -> Option<String> {
        let reactor = &self.shard.reactor;
        match self.term(copy) {
            Term::Deleted => (reactor.now() - deleted_at
                >= delete_delay(&self.shard.current_settings()))
            .then(|| "its topic was deleted".to_owned()),
            Term::Retention(ms) => (has_clock
                && reactor.expiry_clock_ms(ms).saturating_sub(since_ms) > ms)
                .then(|| format!("it is older than its topic's retention of {ms} ms")),
            Term::Unlimited => None,
        }
    }

    async fn remove(&self, relative: &Path, reason: &str) -> io::Result<()> {
        let (disk, path) = (self.shard.reactor.disk(), self.logs.directory().join(relative));
        let deletion = self.logs.device().announce_deletion(0);
        let removed = match disk.metadata(&path).await {
            Ok(found) if found.is_dir => deletion.remove_dir_all(&path).await,
            _ => deletion.remove_file(&path).await,
        };
        match removed {
            Ok(()) => info!("removed {}, because {reason}", path.display()),
            // It has gone with its log.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(io::Error::other(format!("{}: {error}", path.display()))),
        }
        Ok(())
    }
}
