//! The task of each shard that gives its tiered partitions their turns.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_config::TopicConfig;
use ringlane_config::tiering::{copy_lag, local_retention, total_retention};
use ringlane_controller::{RecordKind, Topic};
use ringlane_reactor::Queue;
use ringlane_remote::format::TopicDescription;
use ringlane_remote::{Archiver, Error, Head, LaterUploads, Leader, LocalFuture, Policy};
use ringlane_storage::Log;
use tracing::{error, info, warn};

use super::copies::{self, Behind};
use super::{deleted_topics, heads, local, ownership, scans};
use crate::partition::Partition;
use crate::shard::{CONTROLLER_SHARD, Shard};

const PARTITIONS_AT_ONCE: usize = 32;
/// The longest pause after a round that could not use the store.
const RETRY: Duration = Duration::from_secs(2);

/// Runs as long as the shard lives, unless the cluster has never used tiered storage.
pub(crate) async fn run(shard: Rc<Shard>) {
    let (reactor, cache) = (&shard.reactor, shard.tiering.cache.as_ref());
    if cache.is_none() && shard.image.current().records(RecordKind::REMOTE_HEADS).next().is_none() {
        return;
    }
    let archiver = cache.map(|cache| Rc::new(Archiver::new(cache)));
    let interval = Duration::from_millis(shard.config.remote_log_manager_task_interval_ms as u64);
    if let Some((cache, archiver)) = cache.zip(archiver.clone()) {
        reactor.spawn(Queue::Background, follow_quotas(shard.clone(), archiver)).detach();
        cache.clear_disk().await;
    }
    if cache.is_some() && reactor.shard() == CONTROLLER_SHARD {
        reactor.spawn(Queue::Background, deleted_topics::run(shard.clone(), interval)).detach();
        reactor.spawn(Queue::Background, ownership::keep_renewing(shard.clone())).detach();
    }
    loop {
        let (archiver, store_error, behind) =
            (archiver.clone(), RefCell::default(), RefCell::default());
        let round = Rc::new(Round { shard: shard.clone(), archiver, store_error, behind });
        let has_more = round.run().await;
        scans::expire(&shard);
        if round.store_error.borrow().is_some() {
            reactor.sleep(interval.min(RETRY)).await;
        } else if !has_more {
            reactor.sleep(interval).await;
        }
    }
}

async fn follow_quotas(shard: Rc<Shard>, archiver: Rc<Archiver>) {
    while let Some(cache) = &shard.tiering.cache {
        let (changed, settings) = (shard.image.changed(), shard.current_settings());
        archiver.set_rate(settings.remote_copy_max_bytes_per_second as u64);
        cache.set_rate(settings.remote_fetch_max_bytes_per_second as u64);
        changed.await;
    }
}

struct Round {
    shard: Rc<Shard>,
    archiver: Option<Rc<Archiver>>,
    /// Once the store has failed, the remaining partitions do only their local work.
    store_error: RefCell<Option<Error>>,
    /// One command serves all of them, because each command fences whole topics.
    behind: RefCell<Vec<Behind>>,
}

impl Round {
    /// Returns whether a partition has more to do.
    async fn run(self: &Rc<Self>) -> bool {
        let (shard, mut partitions) = (&self.shard, self.shard.partitions.all());
        partitions.retain(|one| one.is_tiered() || one.remote_head().is_some());
        let is_led = |key| shard.partitions.find(key).is_some_and(|partition| partition.leads());
        shard.tiering.errors.borrow_mut().retain(|key, _| is_led(*key));
        if let Some((cache, archiver)) = shard.tiering.cache.as_ref().zip(self.archiver.as_ref()) {
            archiver.retain(is_led);
            cache.yield_space().await;
        }
        let needs_store = self.archiver.is_some() || partitions.iter().any(|one| one.is_tiered());
        let checked = if needs_store { ownership::check(shard).await } else { Ok(()) };
        shard
            .tiering
            .cannot_read
            .set(matches!(checked, Err(Error::Unavailable(_) | Error::Config(_))));
        checked.unwrap_or_else(|error| self.fail(error));
        // A partition whose objects always fail must not always come before the same others.
        let first = shard.reactor.random_u64() as usize % partitions.len().max(1);
        partitions.rotate_left(first);
        if partitions.iter().any(|partition| partition.leads()) {
            crate::cluster::clocks::confirm(shard).await;
        }
        let round = self.clone();
        let visit = async move |partition: Rc<Partition>| round.visit(&partition).await;
        let all = shard.reactor.for_each(Queue::Replication, PARTITIONS_AT_ONCE, partitions, visit);
        let has_more = all.await.contains(&Some(true));
        if let Err(error) = copies::continue_after(shard, self.behind.take()).await {
            warn!(
                "cannot yet advance the logs of restored partitions past their records in the \
                 remote store: {error}"
            );
        }
        if self.store_error.borrow().is_none() && shard.tiering.store_error.take().is_some() {
            info!("the remote store is available again");
        }
        has_more
    }

    fn fail(&self, error: Error) {
        let before = self.shard.tiering.store_error.replace(Some(error.clone()));
        if !before.is_some_and(|before| before.has_same_cause(&error)) {
            error!("uploads are paused, and segments stay on the local disk: {error}");
        }
        if let (Error::NotOwner(_), Some(archiver)) = (&error, &self.archiver) {
            // If this cluster gets the store back, another one may have written manifests.
            archiver.retain(|_| false);
        }
        self.store_error.replace(Some(error));
    }

    async fn visit(&self, partition: &Rc<Partition>) -> Option<bool> {
        // The partition's own copy of the settings may be older than its head.
        let (shard, image) = (&self.shard, self.shard.image.current());
        let is_online = || partition.log.is_online();
        let topic = image.topic_by_id(partition.key.0).filter(|_| is_online())?;
        let config = TopicConfig::resolve(&shard.settings(&image), &topic.configs);
        let (epoch, behind) = (partition.leader_epoch(), &self.behind);
        let leader = LeaderInEpoch { shard, partition, epoch, behind };
        let has_more =
            partition.leads() && self.note(&leader, self.lead(&leader, topic, &config).await);
        let may_read = matches!(*self.store_error.borrow(), None | Some(Error::NotOwner(_)));
        if let Some(remote) = partition.remote.get().filter(|_| may_read) {
            remote.retry_failed_reads();
        }
        if config.remote_storage_enable
            && self.may_evict(partition)
            && let Err(error) = local::evict(shard, partition, &config).await
            && is_online()
        {
            let (topic, partition) = (&partition.topic, partition.key.1.0);
            warn!(%topic, partition,
                "cannot remove the local copies of uploaded segments: {error}"
            );
        }
        Some(has_more)
    }

    /// A local copy may be the last one if the store is not the one that was uploaded to, or has
    /// lost the partition's objects.
    fn may_evict(&self, partition: &Partition) -> bool {
        let errors = self.shard.tiering.errors.borrow();
        matches!(&*self.store_error.borrow(), None | Some(Error::Unavailable(_)))
            && !matches!(
                errors.get(&partition.key),
                Some(Error::NotFound(_) | Error::Corrupt { .. })
            )
    }

    async fn lead(
        &self,
        leader: &LeaderInEpoch<'_>,
        topic: &Topic,
        config: &TopicConfig,
    ) -> Result<bool, Error> {
        let LeaderInEpoch { shard, partition, .. } = leader;
        if config.remote_storage_enable {
            // Only closed segments are uploaded, so an idle log would otherwise never expire.
            let (retention, end) = (local_retention(config), partition.high_watermark());
            let rolled = partition.log.roll_if_expired(retention, end).await;
            rolled.map_err(|error| Error::Log(format!("cannot roll the log: {error}")))?;
        } else if leader.head().is_some_and(|head| head.manifest.is_some()) {
            self.archiver.iter().for_each(|archiver| archiver.retain(|key| key != partition.key));
            let clear = |old: Head| Head::empty(&old.topic, old.serial + 1).starting_at(old.start);
            leader.commit(&|old| Some(clear(old))).await?;
        }
        let store_error = self.store_error.borrow().clone();
        let Some(archiver) = &self.archiver else { return store_error.map_or(Ok(false), Err) };
        let turn = match store_error {
            Some(error) => Err(error),
            None => archiver.turn(leader, &policy(shard, topic, config)).await,
        };
        if matches!(turn, Err(Error::NotOwner(_) | Error::Log(_))) {
            copies::follow(shard, archiver, leader, partition).await;
        }
        turn
    }

    /// Records the result of a turn. Returns whether the partition has more to do.
    fn note(&self, leader: &LeaderInEpoch<'_>, result: Result<bool, Error>) -> bool {
        let (partition, errors) = (leader.partition, &self.shard.tiering.errors);
        match &result {
            Ok(_) => {
                errors.borrow_mut().remove(&partition.key);
                if let Some(remote) = partition.remote.get() {
                    remote.compared_in.set(leader.epoch);
                    remote.lost_history.take();
                }
            }
            Err(error) if self.store_error.borrow().as_ref() == Some(error) => {}
            Err(error) if error.is_of_store() => self.fail(error.clone()),
            Err(error) if *error == Error::Fenced || !heads::leads_in(partition, leader.epoch) => {}
            Err(error) => {
                if errors.borrow_mut().insert(partition.key, error.clone()).as_ref() != Some(error)
                {
                    let (topic, partition) = (&partition.topic, partition.key.1.0);
                    warn!(%topic, partition,
                        "cannot upload segments, so they stay on the local disk: {error}"
                    );
                }
            }
        }
        result.unwrap_or(false)
    }
}

/// Returns what the manifests say of a topic.
pub(super) fn description(topic: &Topic, config: &TopicConfig) -> TopicDescription {
    let mut configs = topic.configs.clone();
    configs.retain(|key, _| !key.ends_with(".throttled.replicas"));
    // The defaults of a cluster that restores the topic must not expire its records.
    let retention = total_retention(config);
    configs.entry("retention.ms".to_owned()).or_insert(retention.ms.to_string());
    configs.entry("retention.bytes".to_owned()).or_insert(retention.bytes.to_string());
    TopicDescription {
        name: topic.name.clone(),
        partitions: topic.partitions.len() as i32,
        replication_factor: topic.replication_factor() as i16,
        configs,
    }
}

fn policy(shard: &Shard, topic: &Topic, config: &TopicConfig) -> Policy {
    let (mut policy, retention) =
        (Policy::new(description(topic, config)), total_retention(config));
    policy.is_enabled = config.remote_storage_enable;
    policy.copies = !config.remote_log_copy_disable;
    policy.copy_lag = copy_lag(config);
    // A mirror's log start follows its source.
    let is_mirror = ringlane_mirror::is_mirror(&shard.image.current(), topic.id)
        && !ringlane_mirror::keeps_history(&shard.image.current(), topic.id);
    policy.retention = if is_mirror { ringlane_storage::Retention::UNLIMITED } else { retention };
    if !crate::cluster::clocks::is_trusted(shard) {
        policy.retention.ms = -1;
    }
    policy.next_producer_id = shard.image.current().next_producer_id();
    policy.sweep_interval = Duration::from_millis(shard.config.remote_sweep_interval_ms as u64);
    policy
}

struct LeaderInEpoch<'a> {
    shard: &'a Rc<Shard>,
    partition: &'a Rc<Partition>,
    epoch: LeaderEpoch,
    behind: &'a RefCell<Vec<Behind>>,
}

impl Leader for LeaderInEpoch<'_> {
    fn log(&self) -> &Log {
        &self.partition.log
    }

    fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    fn stable_end(&self) -> Offset {
        self.partition.last_stable_offset().offset()
    }

    fn head(&self) -> Option<Rc<Head>> {
        self.partition.remote_head()
    }

    fn confirm(&self) -> LocalFuture<'_, Result<(), Error>> {
        Box::pin(async {
            ownership::check(self.shard).await?;
            heads::leads_in(self.partition, self.epoch).then_some(()).ok_or(Error::Fenced)
        })
    }

    fn retention_limit(&self, expired_end: Offset) -> LocalFuture<'_, Offset> {
        Box::pin(crate::share::retention::limit(self.shard, self.partition, expired_end))
    }

    fn has_replaced_original(&self) -> bool {
        ownership::has_replaced_original(&self.shard.image.current()) && !self.partition.is_mirror()
    }

    fn continue_after(&self, uploads: LaterUploads) -> bool {
        let is_allowed = self.has_replaced_original();
        self.behind.borrow_mut().extend(is_allowed.then(|| (self.partition.clone(), uploads)));
        is_allowed
    }

    fn commit<'a>(
        &'a self,
        change: &'a dyn Fn(Head) -> Option<Head>,
    ) -> LocalFuture<'a, Result<(), Error>> {
        Box::pin(heads::commit(self.shard, self.partition, self.epoch, change))
    }
}
