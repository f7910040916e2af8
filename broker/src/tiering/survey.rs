//! Compares the topic that has a name in this cluster with those that have it in the store, for a
//! takeover. It changes nothing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::remote::{LogCheck, Restore, Restored};
use ringlane_config::TopicConfig;
use ringlane_controller::{ClusterImage, Command, Topic};
use ringlane_remote::catalog::{self, Progress, StoredTopic};
use ringlane_remote::{Deletions, Error, Head};

use super::later_changes::{Changes, known_head, newer_heads};
use super::ownership::{self, Standing};
use super::{log_checks, restore, scans};
use crate::shard::Shard;

/// What all topics of a takeover share.
pub(super) struct Survey {
    pub(super) shard: Rc<Shard>,
    /// Applies to the wanted topics.
    pub(super) restore: Restore,
    /// The topics that the operator wants restored.
    pub(super) wanted: BTreeSet<String>,
    pub(super) standing: Standing,
    pub(super) deletions: Deletions,
    /// A topic fails after this time without progress.
    pub(super) timeout: Duration,
}

/// What a takeover means for one name.
#[derive(Default)]
pub(super) struct Finding {
    /// Of this cluster's topic.
    pub(super) changes: Changes,
    /// Why it would be incomplete, each with the remedy.
    pub(super) gaps: Vec<String>,
    /// Of this cluster's topic, if the store has it.
    pub(super) summary: Option<Restored>,
    /// The topic to create after the changes.
    pub(super) absent: Option<Box<StoredTopic>>,
}

type Counter = Rc<Cell<Progress>>;

impl Survey {
    pub(super) async fn examine(&self, name: &str) -> Result<Finding, Error> {
        let (progress, mut seen, timeout) = (Counter::default(), (0, 0), self.timeout);
        let mut work = pin!(self.compare(name, &progress));
        loop {
            if let Ok(finding) = self.shard.reactor.timeout(timeout, &mut work).await {
                return finding;
            }
            let now = (progress.get().partitions, progress.get().partitions_read);
            if std::mem::replace(&mut seen, now) == now {
                return Err(Error::Config(format!(
                    "the remote store has not responded for {timeout:?}; check the store, or raise \
                     --timeout"
                )));
            }
        }
    }

    async fn compare(&self, name: &str, progress: &Counter) -> Result<Finding, Error> {
        // The store must not be older than the heads that it is compared with.
        let (image, cache) = (self.shard.image.current(), scans::cache(&self.shard, name)?);
        let newest = catalog::topic_with_progress(&cache, name, progress).await?.map(Box::new);
        let is_wanted = self.wanted.contains(name);
        let may_restore = |it: &StoredTopic| is_wanted && !restore::is_deleted(&image, it);
        let Some(own) = image.topic(name) else {
            return Ok(Finding {
                absent: newest.filter(|it| may_restore(it)),
                ..Finding::default()
            });
        };
        let (stored, other) = match newest {
            Some(newest) if newest.id == own.id => (Some(*newest), None),
            Some(newest) if newest.older_ids.contains(&own.id) => {
                (catalog::topic_by_id(&cache, name, own.id, progress).await?, Some(newest))
            }
            other => (None, other),
        };
        if stored.is_none()
            && let Some(time_ms) = self.deletion_time(&image, own, other.as_deref()).await?
        {
            let absent = other.filter(|it| may_restore(it));
            return self.delete(own, time_ms, absent, progress).await;
        }
        let mut finding = Finding::default();
        finding.gaps.extend(self.lost_history(&image, own, stored.as_ref()));
        finding.gaps.extend(other.filter(|it| may_restore(it)).map(|other| {
            format!(
                "the remote store has another topic of this name, with id {}; save what you need \
                 of this cluster's topic with `ringlane consume`, and delete it",
                other.id
            )
        }));
        if let Some(stored) = stored {
            self.adopt(&image, (own, &stored), &mut finding, progress).await?;
        }
        Ok(finding)
    }

    /// Returns by when the original had deleted `own`, of which the store has nothing, if that is
    /// certain. The deletions of a cluster that took the store by mistake are not its owner's.
    async fn deletion_time(
        &self,
        image: &ClusterImage,
        own: &Topic,
        other: Option<&StoredTopic>,
    ) -> Result<Option<i64>, Error> {
        if !self.standing.is_copy {
            return Ok(None);
        }
        let uploaded_ms = heads(image, own).filter_map(|(_, head)| head.written_ms()).max();
        let replaced_ms = other.map(|other| other.written_ms);
        let replaced_ms = replaced_ms.filter(|ms| uploaded_ms.is_some_and(|own_ms| own_ms < *ms));
        if let Some(time_ms) = self.deletions.time_of(own.id).or(replaced_ms) {
            return Ok(Some(time_ms));
        }
        let store = ownership::cache(&self.shard)?.store();
        Ok(catalog::is_being_deleted(store, &own.name, own.id).await?.then_some(i64::MAX))
    }

    async fn delete(
        &self,
        own: &Topic,
        time_ms: i64,
        absent: Option<Box<StoredTopic>>,
        progress: &Counter,
    ) -> Result<Finding, Error> {
        let check = |index| (index as i32, LogCheck::UnusedAfter { time_ms });
        let checks = (0..own.partitions.len()).map(check).collect();
        let used = log_checks::failing(&self.shard, own, checks, progress).await?;
        if !used.is_empty() {
            let gap = format!(
                "the original cluster deleted it, but partitions {used:?} have newer records; save \
                 what you need with `ringlane consume`, and delete the topic"
            );
            return Ok(Finding { gaps: vec![gap], ..Finding::default() });
        }
        let note = match absent {
            Some(_) => "it is replaced, because the original cluster deleted and created it again",
            None => "it is deleted, because the original cluster deleted it",
        };
        let commands = vec![Command::DeleteTopics(vec![own.id])];
        let changes = Changes { commands, notes: vec![note.to_owned()] };
        Ok(Finding { changes, absent, ..Finding::default() })
    }

    /// Returns the gap of a topic whose heads name more than the store has.
    fn lost_history(
        &self,
        image: &ClusterImage,
        own: &Topic,
        stored: Option<&StoredTopic>,
    ) -> Option<String> {
        let stored = stored.iter().flat_map(|it| &it.heads).map(|(index, head)| (index.0, head));
        let stored = BTreeMap::from_iter(stored);
        let is_lost = |(index, known): &(i32, Head)| {
            let is_older =
                |it: &&Head| it.serial < known.serial || it.end < known.end && !known.is_empty();
            known.manifest.is_some() && stored.get(index).is_none_or(is_older)
        };
        let lost = Vec::from_iter(heads(image, own).filter(is_lost).map(|(index, _)| index));
        (!lost.is_empty() && self.config(image, own).remote_storage_enable).then(|| {
            format!(
                "the remote store lacks uploads of partitions {lost:?}; check that the store is \
                 complete, or, if the original cluster deleted the topic or stopped tiering it, \
                 delete it too, or set remote.storage.enable=false and \
                 remote.log.delete.on.disable=true to keep its local records"
            )
        })
    }

    fn config(&self, image: &ClusterImage, own: &Topic) -> TopicConfig {
        TopicConfig::resolve(&self.shard.settings(image), &own.configs)
    }

    async fn adopt(
        &self,
        image: &ClusterImage,
        (own, stored): (&Topic, &StoredTopic),
        finding: &mut Finding,
        progress: &Counter,
    ) -> Result<(), Error> {
        let (Standing { is_owner, is_copy }, count) = (self.standing, own.partitions.len() as i32);
        let newer = Vec::from_iter(newer_heads(image, own, stored));
        // Without a newer manifest, a copy may still have a shorter default retention.
        let may_differ = !is_owner && self.config(image, own).remote_storage_enable;
        if is_copy && (!newer.is_empty() || may_differ) {
            let (settings, none) = (self.shard.settings(image), BTreeMap::new());
            let is_wanted = self.wanted.contains(&own.name);
            let overrides = if is_wanted { &self.restore.configs } else { &none };
            finding.changes = Changes::adopting(&settings, image, (own, stored), overrides)?;
        } else if count < stored.description.partitions {
            finding.gaps.push(format!(
                "another cluster has added partitions; add them here too, with `ringlane topic \
                 alter --partitions {}`",
                stored.description.partitions
            ));
        }
        let checks = newer.iter().filter(|(index, _)| index.0 < count).map(|(index, head)| {
            let head = String::from_utf8_lossy(&head.encode()).into_owned();
            (index.0, LogCheck::Adopts { head, may_restart: is_copy })
        });
        let forked = log_checks::failing(&self.shard, own, checks.collect(), progress).await;
        // If this gap is accepted, the changes still apply.
        let forked =
            forked.map_err(|error| finding.gaps.push(error.to_string())).unwrap_or_default();
        if !forked.is_empty() {
            finding.gaps.push(format!(
                "partitions {forked:?} have other records here than in the remote store, and would \
                 never upload again; save those with `ringlane consume`, and restore the backup \
                 again before producers connect, or restore the store into an empty cluster"
            ));
        }
        finding.summary = Some(restore::summary_of_existing(image, own, stored));
        Ok(())
    }
}

fn heads<'a>(image: &'a ClusterImage, own: &'a Topic) -> impl Iterator<Item = (i32, Head)> {
    let head = |index| Some((index, known_head(image, own, index)?));
    (0..own.partitions.len() as i32).filter_map(head)
}
