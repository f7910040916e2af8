//! Keeps one set of topics for all trials of a broker under a load, while there is room.
//!
//! For seconds after a deletion a drive stalls durable writes, and only a broker that syncs would
//! pay for that. New topics for each trial would leave idle partitions behind, and only Kafka would
//! pay for those: each fetch of its followers goes through all of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};

use ringlane_reactor::space;

use super::contender::Contender;
use crate::agents::on_a_shard;
use crate::brokers::{drop_from_page_cache, has_data_in_memory, log_directories};
use crate::generator::KeptTopics;
use crate::workload::Durability;

/// This share of the space that was free at first stays free, because a full drive is slower.
const RESERVE_SHARE: f64 = 0.25;

/// A closed loop runs until the page cache is steady, so its trials differ in size.
const TRIAL_MARGIN: f64 = 2.0;

/// A broker's name, and the durability of its topics.
pub(super) type Owner = (String, Durability);

/// The topics that are still to be deleted.
pub(super) struct Keeper {
    /// The brokers' directories, each with the bytes that were free at first.
    drives: Vec<(PathBuf, u64)>,
    sender: Sender<KeptTopics>,
    receiver: Receiver<KeptTopics>,
    kept: BTreeMap<Owner, KeptTopics>,
    kept_bytes: u64,
    /// The most that one trial of this load has written, or is expected to write.
    trial_bytes: u64,
}

impl Keeper {
    /// `directories` is empty for running clusters, whose drives are not ours to fill. Nothing is
    /// kept in memory either, where a deletion stalls nothing.
    pub(super) fn new(directories: &[PathBuf], brokers: &[Contender]) -> Self {
        let pids = || brokers.iter().flat_map(|broker| broker.pids.iter().copied());
        let may_keep = !directories.is_empty() && !pids().any(has_data_in_memory);
        let all = directories.iter().cloned().chain(pids().flat_map(log_directories));
        let drives = all.filter(|_| may_keep).map(|path| (path.clone(), free_bytes(&path)));
        let (drives, (sender, receiver)) = (drives.collect(), channel());
        Self { drives, sender, receiver, kept: BTreeMap::new(), kept_bytes: 0, trial_bytes: 0 }
    }

    pub(super) fn start_load(&mut self, expected_trial_bytes: u64) {
        self.trial_bytes = expected_trial_bytes;
    }

    /// Where a trial sends its topics instead of deleting them.
    pub(super) fn sender(&self) -> Option<Sender<KeptTopics>> {
        (!self.drives.is_empty()).then(|| self.sender.clone())
    }

    /// The topics that the next trial of `owner` appends to.
    pub(super) fn topics_of(&self, owner: &Owner) -> Option<KeptTopics> {
        self.kept.get(owner).cloned()
    }

    /// Notes that a trial of `owner` has written `bytes`. Returns whether its topics remain.
    pub(super) fn collect(&mut self, owner: &Owner, bytes: u64) -> bool {
        self.kept.extend(self.receiver.try_iter().map(|topics| (owner.clone(), topics)));
        let is_kept = self.kept.contains_key(owner);
        self.kept_bytes += if is_kept { bytes } else { 0 };
        self.trial_bytes = self.trial_bytes.max(bytes);
        is_kept
    }

    /// Frees the pages of a trial, as its deletion would. Otherwise the next broker that writes to
    /// the page cache would have to reclaim them.
    pub(super) fn evict(&self, owner: &Owner, pids: &[u32]) {
        for topic in self.kept.get(owner).iter().flat_map(|kept| &kept.names) {
            // The files of another broker than Ringlane or Kafka may not be found.
            let _ = drop_from_page_cache(pids, topic);
        }
    }

    pub(super) fn has_room_for_a_trial(&self) -> bool {
        let fits = |(path, at_first): &(PathBuf, u64)| {
            has_space(free_bytes(path), *at_first, self.trial_bytes)
        };
        self.kept.is_empty() || self.drives.iter().all(fits)
    }

    /// Deletes all kept topics, and returns their size in bytes.
    pub(super) fn delete(&mut self) -> u64 {
        let mut failed: Vec<String> = Vec::new();
        for kept in std::mem::take(&mut self.kept).into_values().chain(self.receiver.try_iter()) {
            // A broker that has died would take its timeout for each trial.
            if failed.contains(&kept.bootstrap) {
                continue;
            }
            let target = kept.bootstrap.clone();
            let deleted = on_a_shard(kept, async |reactor, kept: KeptTopics| {
                kept.delete(&reactor).await.map_err(|error| error.to_string())
            });
            if let Err(why) = deleted {
                eprintln!(
                    "note: cannot delete this load's topics on {target}, so they remain until the \
                     comparison ends: {why}"
                );
                failed.push(target);
            }
        }
        std::mem::take(&mut self.kept_bytes)
    }
}

fn free_bytes(directory: &Path) -> u64 {
    space(directory).map_or(0, |space| space.free_bytes)
}

fn has_space(free_bytes: u64, free_at_first: u64, trial_bytes: u64) -> bool {
    free_bytes as f64 > RESERVE_SHARE * free_at_first as f64 + TRIAL_MARGIN * trial_bytes as f64
}

#[test]
fn a_trial_of_twice_the_size_leaves_a_quarter_of_the_space() {
    assert_eq!([46, 45].map(|free| has_space(free, 100, 10)), [true, false]);
    assert!(!has_space(0, 0, 0), "a drive whose space cannot be read");
}
