//! Which log directory a log lives in (KIP-112, KIP-113): where it is found at the start. A new
//! one goes to a directory that its core prefers (`homes`), or else to one
//! with few logs for its free space, and few leaders of its topic. Decided on the controller's
//! shard; pure.
//!
//! A log of before that is found nowhere is not created anew while a directory is missing that may hold it: its records
//! would seem to be gone. A replica outside the ISR and the ELR is created, and replicated again.

mod conditions;
mod homes;

use std::cell::LazyCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage, Topic, TopicDelta};
use ringlane_sorted::{SortedMap, SortedSet};

use crate::partition::PartitionKey;
pub(crate) use conditions::Conditions;
pub(crate) use homes::{Homes, NumaNodes};

/// The file in a log directory by which an operator gives up the missing first segments of logs.
pub(crate) const ACCEPT_SEGMENT_LOSS: &str = "accept-segment-loss";

/// Where a log belongs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Place {
    /// In the directory of this index in `log.dirs`.
    In(usize),
    /// It was nowhere at the start, or not all of it, and the rest may be elsewhere: not every directory was there, or one of another
    /// name says that it is this log, or another's journal has records of it.
    Missing,
}

/// Where the logs of an image belong that are new in it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Places {
    /// There is one directory.
    #[default]
    Only,
    /// As assigned.
    Of(Arc<SortedMap<PartitionKey, Place>>),
}

impl Places {
    /// The place of a log that is new in the image.
    pub(crate) fn of(&self, key: PartitionKey) -> Option<Place> {
        match self {
            Self::Only => Some(Place::In(0)),
            Self::Of(places) => places.get(&key).copied(),
        }
    }
}

/// A log directory as the controller's shard knows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct LogDir {
    pub(crate) path: PathBuf,
    /// Why it is offline.
    offline: Option<String>,
    logs: usize,
    is_hung: bool,
}

/// See the module.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct LogDirs {
    all: Vec<LogDir>,
    /// The controller's data is in this one, if in any.
    metadata: Option<usize>,
    /// Where logs are; not kept while all that is asked for has the same answer.
    places: SortedMap<PartitionKey, Place>,
    /// Whether every directory that has held logs is there.
    is_complete: bool,
    /// Replicas that were assigned while the broker was down, so that no offline disk has them.
    new: SortedSet<PartitionKey>,
    /// Where clients want logs that are not here yet (KIP-113).
    wanted: SortedMap<(String, PartitionIndex), usize>,
    conditions: Conditions,
    numa_nodes: NumaNodes,
}

/// How many wishes are remembered.
const WANTED_MAX: usize = 10_000;

impl LogDirs {
    /// The directories of `log.dirs`, all online; `metadata` holds the controller's data.
    pub(crate) fn new(paths: Vec<PathBuf>, metadata: &Path) -> Self {
        let metadata = paths.iter().position(|path| path == metadata);
        let dir = |path| LogDir { path, offline: None, logs: 0, is_hung: false };
        let all = paths.into_iter().map(dir).collect();
        Self { all, metadata, is_complete: true, ..Self::default() }
    }

    pub(crate) fn on_nodes(self, numa_nodes: NumaNodes) -> Self {
        Self { numa_nodes, ..self }
    }

    /// All of them, in the order of `log.dirs`.
    pub(crate) fn all(&self) -> &[LogDir] {
        &self.all
    }

    /// Takes one offline; the first reason counts. Answers whether it was online until now.
    pub(crate) fn take_offline(&mut self, index: usize, reason: &str) -> bool {
        let dir = &mut self.all[index];
        let was_online = dir.offline.is_none();
        dir.offline.get_or_insert_with(|| reason.to_owned());
        was_online
    }

    /// Keeps new logs away from a directory whose disk hangs.
    pub(crate) fn set_hung(&mut self, path: &Path, is_hung: bool) {
        self.all.iter_mut().filter(|dir| dir.path == path).for_each(|dir| dir.is_hung = is_hung);
    }

    /// Whether it works.
    pub(crate) fn is_online(&self, index: usize) -> bool {
        self.all[index].offline.is_none()
    }

    /// Returns whether it works, and its disk does not hang.
    pub(crate) fn is_responsive(&self, index: usize) -> bool {
        self.is_online(index) && !self.all[index].is_hung
    }

    /// Returns the directory of a log that this broker has.
    pub(crate) fn directory_of(&self, key: PartitionKey) -> Option<usize> {
        match self.places.get(&key) {
            Some(Place::In(index)) => Some(*index),
            _ => self.is_single().then_some(0),
        }
    }

    /// Sets what the next [`Self::assign`] goes by.
    pub(crate) fn set_conditions(&mut self, conditions: Conditions) {
        self.conditions = conditions;
    }

    /// Like [`Self::is_online`], for the directory at `path`.
    pub(crate) fn is_path_online(&self, path: &Path) -> bool {
        self.all.iter().any(|dir| dir.path == path && dir.offline.is_none())
    }

    /// Why the broker cannot go on: no directory is left, or not the one with the controller's data (as in Kafka).
    pub(crate) fn fatal(&self) -> Option<String> {
        let reason = |dir: &LogDir| dir.offline.clone();
        if let [only] = &self.all[..] {
            return reason(only);
        }
        let metadata = self.metadata.map(|index| &self.all[index]);
        if let Some((dir, reason)) = metadata.and_then(|dir| Some((dir, reason(dir)?))) {
            let path = dir.path.display();
            return Some(format!(
                "the log directory {path} holds the controller's data and cannot be used: {reason}"
            ));
        }
        let reasons: Option<Vec<String>> = self.all.iter().map(reason).collect();
        reasons.map(|reasons| format!("no log directory can be used: {}", reasons.join("; ")))
    }

    /// A directory that has held logs is not there: what is not found may be in it.
    pub(crate) fn note_missing(&mut self) {
        self.is_complete = false;
    }

    /// Whether every directory is there and works, so that a log that none has is nowhere.
    pub(crate) fn are_all_there(&self) -> bool {
        self.is_complete && self.are_all_online()
    }

    /// Returns whether every directory in `log.dirs` works.
    pub(crate) fn are_all_online(&self) -> bool {
        self.all.iter().all(|dir| dir.offline.is_none())
    }

    /// Notes that nothing in the missing directories is needed any more.
    pub(crate) fn forget_missing(&mut self) {
        self.is_complete = true;
    }

    /// Notes the replicas that `image` has on `broker`, and that its stored image `known` lacks.
    pub(crate) fn note_new(
        &mut self,
        broker: BrokerId,
        known: &ClusterImage,
        image: &ClusterImage,
    ) {
        if self.are_all_online() || known.broker(broker).is_none() {
            return;
        }
        for topic in image.topics() {
            for (index, state) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                let old = known.topic_by_id(topic.id).and_then(|old| old.partition(index));
                if state.is_on(broker) && !old.is_some_and(|old| old.is_on(broker)) {
                    self.new.insert((topic.id, index));
                }
            }
        }
    }

    /// Remembers where a log is to be created that is not here yet.
    pub(crate) fn want(&mut self, topic: &str, partition: PartitionIndex, index: usize) {
        if self.wanted.len() == WANTED_MAX {
            self.wanted.pop_first();
        }
        self.wanted.insert((topic.to_owned(), partition), index);
    }

    /// The log has moved to another directory.
    pub(crate) fn moved(&mut self, key: PartitionKey, index: usize) {
        if let Some(place) = self.places.get_mut(&key)
            && let Place::In(before) = std::mem::replace(place, Place::In(index))
        {
            self.all[before].logs -= 1;
            self.all[index].logs += 1;
        }
    }

    /// The log, or a part of it, is not where it belongs: a directory of another name says that it is this log, or it was moved away
    /// from its journal.
    pub(crate) fn note_elsewhere(&mut self, key: PartitionKey) {
        if let Some(Place::In(index)) = self.places.insert(key, Place::Missing) {
            self.all[index].logs -= 1;
        }
    }

    /// Whether there is but one answer to where a log belongs.
    pub(crate) fn is_single(&self) -> bool {
        self.all.len() == 1 && self.is_complete && self.places.is_empty()
    }

    /// A log was found in a directory. Answers the directory where it had been found before.
    pub(crate) fn found(&mut self, key: PartitionKey, index: usize) -> Option<usize> {
        if self.is_single() {
            return None;
        }
        if let Some(Place::In(before)) = self.places.get(&key) {
            return Some(*before);
        }
        self.places.insert(key, Place::In(index));
        self.all[index].logs += 1;
        None
    }

    /// Where the logs of `image` belong that the last image did not have on `broker`. `deltas` lead
    /// from that one, and may omit topics that have no replica on `broker` in either.
    pub(crate) fn assign(
        &mut self,
        broker: BrokerId,
        is_first: bool,
        image: &ClusterImage,
        deltas: &[TopicDelta],
    ) -> Places {
        if self.is_single() {
            return Places::Only;
        }
        for topic in deltas.iter().filter(|delta| delta.new.is_none()).flat_map(|delta| &delta.old)
        {
            self.forget(topic);
        }
        let core_count = image.broker(broker).map_or(1, |own| usize::from(own.core_count));
        let (nodes, directories) = (self.numa_nodes.clone(), self.all.len());
        let homes = LazyCell::new(|| Homes::new(&nodes, core_count, directories));
        let mut assigned = SortedMap::new();
        for TopicDelta { old, new, .. } in deltas {
            let Some(topic) = new else { continue };
            for (index, partition) in (0..).zip(old.iter().flat_map(|old| &old.partitions)) {
                let index = PartitionIndex(index);
                let is_here = topic.partition(index).is_some_and(|now| now.is_on(broker));
                if partition.is_on(broker) && !is_here {
                    self.forget_keys((topic.id, index)..=(topic.id, index));
                }
            }
            let mut leaders = vec![0; self.all.len()];
            for (index, partition) in (0..).zip(&topic.partitions) {
                if let Some(core) = partition.core_on(broker) {
                    let key = (topic.id, PartitionIndex(index));
                    let wanted = match self.wanted.is_empty() {
                        true => None,
                        false => self.wanted.remove(&(topic.name.clone(), key.1)),
                    };
                    let is_needed =
                        partition.isr.iter().chain(&partition.elr).any(|b| *b == broker);
                    let is_new = self.new.remove(&key) || partition.adding.contains(&broker);
                    // A failed disk's logs would crowd the others, and exist twice later.
                    let may_be_elsewhere =
                        is_first && (is_needed || !is_new && !self.are_all_online());
                    let leads = partition.replicas[0].broker == broker;
                    let place = self.places.get(&key).copied().unwrap_or_else(|| {
                        let mut best = self.candidates(key);
                        homes.narrow(usize::from(core.0), &mut best);
                        let chosen = wanted
                            .filter(|index| self.is_usable(*index))
                            .or_else(|| emptiest(&best, |at| if leads { leaders[at] } else { 0 }));
                        self.place(key, may_be_elsewhere, chosen)
                    });
                    if let (Place::In(index), true) = (place, leads) {
                        leaders[index] += 1;
                    }
                    assigned.insert(key, place);
                }
            }
        }
        Places::Of(Arc::new(assigned))
    }

    /// Returns whether a new log may go there. A hung disk takes one only if no other can.
    fn is_usable(&self, index: usize) -> bool {
        let responds = |dir: &LogDir| dir.offline.is_none() && !dir.is_hung;
        responds(&self.all[index]) || self.is_online(index) && !self.all.iter().any(responds)
    }

    fn expected_size(&self, key: PartitionKey) -> u64 {
        self.conditions.sizes.get(&key).copied().unwrap_or(0)
    }

    /// Returns the best directories for a new log, each with its number of logs as weighed by its
    /// free space. A cordoned one takes the log only if no other can.
    fn candidates(&self, key: PartitionKey) -> Vec<(usize, usize)> {
        let (conditions, size) = (&self.conditions, self.expected_size(key));
        let rank = |at: usize| (conditions.is_cordoned(at), conditions.exceeded_limits(at, size));
        let usable = (0..self.all.len()).filter(|at| self.is_usable(*at));
        let best = usable.clone().map(rank).min();
        let equals = usable.filter(|at| Some(rank(*at)) == best);
        let most_free =
            equals.clone().filter_map(|at| conditions.free_bytes(at)).max().unwrap_or(0);
        equals.map(|at| (at, conditions.weigh(at, self.all[at].logs, most_free))).collect()
    }

    fn place(&mut self, key: PartitionKey, may_be_elsewhere: bool, chosen: Option<usize>) -> Place {
        let all_there = self.are_all_there();
        let place = match chosen {
            Some(index) if all_there || !may_be_elsewhere => {
                self.all[index].logs += 1;
                self.conditions.reserve(index, self.expected_size(key));
                Place::In(index)
            }
            _ => Place::Missing,
        };
        self.places.insert(key, place);
        place
    }

    fn forget(&mut self, topic: &Topic) {
        let first = (topic.id, PartitionIndex(0));
        self.forget_keys(first..=(topic.id, PartitionIndex(i32::MAX)));
    }

    /// Forgets where deleted logs were.
    pub(crate) fn forget_keys(&mut self, keys: std::ops::RangeInclusive<PartitionKey>) {
        let gone: Vec<_> = self.places.range(keys).map(|(key, place)| (*key, *place)).collect();
        for (key, place) in gone {
            self.places.remove(&key);
            if let Place::In(index) = place {
                let logs = &mut self.all[index].logs;
                assert!(*logs > 0, "a log is counted where it is");
                *logs -= 1;
            }
        }
    }
}

/// Returns the candidate with the fewest `leaders` among those with about the fewest logs.
fn emptiest(candidates: &[(usize, usize)], leaders: impl Fn(usize) -> usize) -> Option<usize> {
    let fewest = candidates.iter().map(|(_, logs)| *logs).min()?;
    let near = candidates.iter().copied().filter(|(_, logs)| *logs <= fewest + 1);
    near.min_by_key(|&(index, logs)| (leaders(index), logs)).map(|(index, _)| index)
}

#[cfg(test)]
mod tests;
