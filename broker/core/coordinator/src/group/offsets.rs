//! A group's committed offsets: what is stored, what is on its way, and what a removal changes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ringlane_batch::{Offset, TopicId};

use super::config::GroupConfig;
use super::error::GroupError;
use super::metadata::Metadata;
use super::origins::{FIRST_RECORD, OriginChanges, Origins};
use super::records::{CommittedOffset, Origin};
use super::request::{Generation, MemberIdentity, Now, RequestToken};
use super::transactions::{Marker, Producer, Transactions};

/// OffsetCommit, or TxnOffsetCommit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitRequest {
    /// Names the waiting request.
    pub token: RequestToken,
    /// The group; may be empty, as in Kafka.
    pub group_id: String,
    /// Who commits; empty for a consumer that manages its partitions itself.
    pub identity: MemberIdentity,
    /// [`Generation::NONE`] for such a consumer.
    pub generation: Generation,
    /// How long to keep the offsets, for versions 2 to 4 that say so.
    pub retention_ms: Option<i64>,
    /// The offsets.
    pub partitions: Vec<CommitPartition>,
    /// OffsetCommit 9 and TxnOffsetCommit 6, and later ones: a generation of an unknown group is
    /// answered with GROUP_ID_NOT_FOUND, not ILLEGAL_GENERATION.
    pub knows_group_id_not_found: bool,
}

/// One offset of an OffsetCommit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitPartition {
    /// The topic's name; that it exists is the handler's to check. Neighbours should share it.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The next offset to consume.
    pub offset: i64,
    /// KIP-320; none for -1.
    pub leader_epoch: Option<i32>,
    /// None counts as empty.
    pub metadata: Option<String>,
}

impl CommitPartition {
    /// Returns whether both are of one topic.
    pub fn has_topic_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.topic, &other.topic) || self.topic == other.topic
    }

    /// The offset as it is stored, or why it is not. `offset.metadata.max.bytes` counts, as Kafka
    /// does, UTF-16 code units.
    pub(super) fn committed(
        &mut self,
        retention_ms: Option<i64>,
        now: Now,
        config: &GroupConfig,
    ) -> Result<CommittedOffset, GroupError> {
        let metadata = self.metadata.take().unwrap_or_default();
        if metadata.encode_utf16().count() > config.offset_metadata_max_bytes {
            return Err(GroupError::OffsetMetadataTooLarge);
        }
        Ok(CommittedOffset {
            offset: self.offset,
            leader_epoch: self.leader_epoch,
            metadata,
            commit_timestamp_ms: now.wall_clock_ms,
            expire_timestamp_ms: retention_ms
                .map(|retention_ms| now.wall_clock_ms.saturating_add(retention_ms)),
        })
    }
}

/// The valid offsets that follow each other in a commit, and are of one topic. Never empty.
#[derive(Debug)]
pub(super) struct TopicCommit {
    pub(super) topic: Arc<str>,
    pub(super) topic_id: Option<TopicId>,
    pub(super) offsets: Vec<(i32, CommittedOffset)>,
}

/// Where a group is in one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Position {
    /// The topic's name.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset that clients see, if there is one.
    pub offset: Option<i64>,
    /// The time of the last commit, and of the first with that offset.
    pub times_ms: Option<(i64, i64)>,
    /// Whether a member subscribes to the topic.
    pub has_reader: bool,
}

/// From when the retention of an offset counts. Times are milliseconds since the Unix epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Expiry {
    Never,
    AfterCommit,
    /// From this time, at which the group became empty.
    After(i64),
    /// From the commit or from this time, whichever is later.
    AfterCommitAnd(i64),
}

impl Expiry {
    /// Returns from when the retention of an offset with this commit time counts.
    pub(super) fn start_ms(self, committed_ms: i64) -> i64 {
        match self {
            Self::Never | Self::AfterCommit => committed_ms,
            Self::After(since_ms) => since_ms,
            Self::AfterCommitAnd(since_ms) => since_ms.max(committed_ms),
        }
    }
}

/// The offsets and origins that one append removes.
#[derive(Debug, Default)]
pub(super) struct Removal {
    pub(super) partitions: Vec<(String, i32)>,
    pub(super) origins: OriginChanges,
}

/// An offset with the place of its record in the log.
#[derive(Clone, Debug)]
pub(super) struct StoredOffset {
    pub(super) committed: CommittedOffset,
    /// The topic that had the name at the commit. Older records do not say.
    pub(super) topic_id: Option<TopicId>,
    pub(super) at: Offset,
    /// The time of the first commit of this offset. A consumer that is stuck keeps committing it.
    pub(super) moved_ms: i64,
}

impl StoredOffset {
    pub(super) fn new(committed: CommittedOffset, topic_id: Option<TopicId>, at: Offset) -> Self {
        Self { moved_ms: committed.commit_timestamp_ms, committed, topic_id, at }
    }

    fn put(mut self, partitions: &mut BTreeMap<i32, Self>, partition: i32) {
        match partitions.entry(partition) {
            Entry::Occupied(mut before) => {
                if before.get().committed.offset == self.committed.offset {
                    self.moved_ms = before.get().moved_ms;
                }
                before.insert(self);
            }
            Entry::Vacant(place) => _ = place.insert(self),
        }
    }

    /// Returns whether another topic has taken the name. A coordinator that fails or is still
    /// loading misses a deletion, and consumers of the new topic would skip its first records.
    fn is_of_replaced_topic(&self, name: &str, metadata: &dyn Metadata) -> bool {
        self.topic_id.is_some_and(|id| metadata.topic(name).is_some_and(|topic| topic.id != id))
    }
}

/// The committed offsets of one group, by topic and partition. What is visible is stored; what is
/// on its way is counted.
#[derive(Clone, Debug, Default)]
pub(super) struct Offsets {
    committed: BTreeMap<String, BTreeMap<i32, StoredOffset>>,
    /// What becomes visible when its transaction commits.
    transactions: Transactions,
    /// How many commits of each partition are being written.
    pending: BTreeMap<Arc<str>, BTreeMap<i32, u32>>,
    pub(super) origins: Origins,
}

impl Offsets {
    /// Returns about how much memory they take. A topic's first offset stands for its others.
    pub(super) fn memory_bytes(&self) -> usize {
        const TOPIC_BYTES: usize = 1200;
        const OFFSET_BYTES: usize = 180;
        let of_topic = |offsets: &BTreeMap<i32, StoredOffset>| {
            let metadata = offsets.values().next().map_or(0, |it| it.committed.metadata.len());
            TOPIC_BYTES + offsets.len() * (OFFSET_BYTES + metadata)
        };
        self.committed.values().map(of_topic).sum::<usize>() + self.origins.len() * OFFSET_BYTES
    }

    /// Whether nothing is stored, nor about to be.
    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.origins.len() == 0 && !self.has_pending()
    }

    /// Whether a commit is on its way, or waits for the end of its transaction.
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty() || !self.transactions.is_empty()
    }

    /// Whether a commit of this partition is on its way, or waits for the end of its transaction.
    pub(super) fn is_pending(&self, topic: &str, partition: i32) -> bool {
        self.pending.get(topic).is_some_and(|partitions| partitions.contains_key(&partition))
            || self.transactions.contains(topic, partition)
    }

    /// Whether a newer process of this producer has written to its open transaction.
    pub(super) fn is_fenced(&self, producer: Producer) -> bool {
        self.transactions.is_fenced(producer)
    }

    /// The offset of a partition that clients see.
    pub(super) fn committed(
        &self,
        topic: &str,
        partition: i32,
        metadata: &dyn Metadata,
    ) -> Option<&CommittedOffset> {
        let added = || self.origins.is_added(topic, partition, metadata).then_some(&FIRST_RECORD);
        self.stored(topic, partition, metadata).or_else(added)
    }

    /// The offset that the group has committed to the topic that now has this name.
    pub(super) fn stored(
        &self,
        topic: &str,
        partition: i32,
        metadata: &dyn Metadata,
    ) -> Option<&CommittedOffset> {
        let offset = self.committed.get(topic)?.get(&partition)?;
        (!offset.is_of_replaced_topic(topic, metadata)).then_some(&offset.committed)
    }

    /// The added partitions of a topic in which the group has not committed.
    fn unread(&self, topic: &str, metadata: &dyn Metadata) -> impl Iterator<Item = i32> {
        let added = self.origins.added(topic, metadata);
        added.filter(move |partition| self.stored(topic, *partition, metadata).is_none())
    }

    /// The partitions of a topic with a stored offset, or one that clients see.
    pub(super) fn partitions_of(
        &self,
        topic: &str,
        metadata: &dyn Metadata,
    ) -> impl Iterator<Item = i32> {
        let stored = self.committed.get(topic).into_iter().flat_map(BTreeMap::keys);
        stored.copied().chain(self.unread(topic, metadata))
    }

    /// The topics with a stored offset.
    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        self.committed.keys().map(String::as_str)
    }

    /// All offsets that clients see.
    pub(super) fn visible<'a>(
        &'a self,
        metadata: &'a dyn Metadata,
    ) -> impl Iterator<Item = (&'a str, i32, &'a CommittedOffset)> {
        let stored =
            self.iter().filter(|(topic, at, _)| self.stored(topic, *at, metadata).is_some());
        stored.chain(self.origins.iter().flat_map(move |(topic, _)| {
            self.unread(topic, metadata).map(move |partition| (topic, partition, &FIRST_RECORD))
        }))
    }

    /// Returns where the group is in each partition of the topics that it has begun to read. One
    /// without a commit is included if the group `reads_all` partitions of its topic.
    pub(super) fn positions(
        &self,
        metadata: &dyn Metadata,
        reads_all: impl Fn(&str, bool) -> bool,
    ) -> Vec<Position> {
        let names = BTreeSet::from_iter(self.topics().chain(self.origins.iter().map(|it| it.0)));
        let mut all = Vec::new();
        for topic in names.into_iter().filter_map(|name| metadata.topic(name)) {
            let (name, stored) = (topic.name, self.committed.get(topic.name));
            let partitions: BTreeSet<i32> = match reads_all(name, stored.is_some()) {
                true => (0..topic.partition_count).collect(),
                false => self.partitions_of(name, metadata).collect(),
            };
            all.extend(partitions.into_iter().map(|partition| {
                let stored = stored.and_then(|all| all.get(&partition));
                let stored = stored.filter(|it| !it.is_of_replaced_topic(name, metadata));
                Position {
                    topic: name.to_owned(),
                    partition,
                    offset: self.committed(name, partition, metadata).map(|it| it.offset),
                    times_ms: stored.map(|it| (it.committed.commit_timestamp_ms, it.moved_ms)),
                    has_reader: false,
                }
            }));
        }
        all
    }

    /// All offsets that can expire, each with its commit time. That of an added partition without a
    /// commit is the latest of its topic.
    pub(super) fn dated<'a>(
        &'a self,
        metadata: &'a dyn Metadata,
    ) -> impl Iterator<Item = (&'a str, i32, &'a CommittedOffset, i64)> {
        let stored = self.iter().map(|(topic, at, it)| (topic, at, it, it.commit_timestamp_ms));
        stored.chain(self.origins.iter().flat_map(move |(topic, origin)| {
            let others = self.committed.get(topic).into_iter().flat_map(BTreeMap::values);
            let last_ms =
                others.fold(origin.since_ms, |last, it| last.max(it.committed.commit_timestamp_ms));
            self.unread(topic, metadata).map(move |at| (topic, at, &FIRST_RECORD, last_ms))
        }))
    }

    /// All stored offsets.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, i32, &CommittedOffset)> {
        self.committed.iter().flat_map(|(topic, partitions)| {
            let all = partitions.iter();
            all.map(move |(partition, offset)| (topic.as_str(), *partition, &offset.committed))
        })
    }

    /// The partitions with a commit on its way, or in an open transaction.
    pub(super) fn pending(&self) -> impl Iterator<Item = (&str, i32)> {
        let written =
            self.pending.iter().flat_map(|(topic, all)| all.keys().map(|at| (&**topic, *at)));
        let open = self.transactions.partitions().map(|(topic, at)| (topic.as_str(), *at));
        BTreeSet::from_iter(written.chain(open)).into_iter()
    }

    /// The partitions of such topics with an offset, visible or not.
    pub(super) fn partitions(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<(String, i32)> {
        let stored = self.committed.iter().filter(|(topic, _)| is_wanted(topic));
        let stored = stored.flat_map(|(topic, all)| all.keys().map(|at| (topic.as_str(), *at)));
        let wanted = stored.chain(self.pending().filter(|(topic, _)| is_wanted(topic)));
        let wanted: BTreeSet<_> = wanted.collect();
        wanted.into_iter().map(|(topic, partition)| (topic.to_owned(), partition)).collect()
    }

    /// These offsets are on their way.
    pub(super) fn begin_commit(&mut self, commit: &TopicCommit) {
        let pending = self.pending.entry(commit.topic.clone()).or_default();
        for (partition, _) in &commit.offsets {
            *pending.entry(*partition).or_default() += 1;
        }
    }

    /// These offsets are stored, with the last record `at` this offset, or were refused.
    pub(super) fn finish_commit(
        &mut self,
        commit: TopicCommit,
        at: Option<Offset>,
        producer: Option<Producer>,
    ) {
        let TopicCommit { topic, topic_id, offsets } = commit;
        let pending = self.pending.get_mut(&topic).expect("a commit ends once");
        for (partition, _) in &offsets {
            match pending.entry(*partition) {
                Entry::Occupied(count) if *count.get() == 1 => _ = count.remove(),
                Entry::Occupied(mut count) => *count.get_mut() -= 1,
                Entry::Vacant(_) => panic!("a commit ends once"),
            }
        }
        if pending.is_empty() {
            self.pending.remove(&topic);
        }
        let Some(at) = at else { return };
        let stored = offsets
            .into_iter()
            .map(|(partition, committed)| (partition, StoredOffset::new(committed, topic_id, at)));
        match self.committed.get_mut(&*topic).filter(|_| producer.is_none()) {
            Some(known) => stored.for_each(|(partition, it)| it.put(known, partition)),
            None => stored.for_each(|(partition, it)| {
                self.insert(topic.to_string(), partition, it, producer)
            }),
        }
    }

    /// Takes in a stored offset. It is visible, unless it belongs to a transaction.
    pub(super) fn insert(
        &mut self,
        topic: String,
        partition: i32,
        offset: StoredOffset,
        producer: Option<Producer>,
    ) {
        match producer {
            Some(producer) => self.transactions.insert(producer, topic, partition, offset),
            None => offset.put(self.committed.entry(topic).or_default(), partition),
        }
    }

    /// Ends a transaction: its offsets become visible or are dropped. Of two commits the later one
    /// in the log counts, even if the earlier one's transaction has ended after it.
    pub(super) fn end_transaction(&mut self, marker: Marker) {
        for ((topic, partition), offset) in self.transactions.end(marker) {
            let before = self.committed.get(&topic).and_then(|all| all.get(&partition));
            if marker.committed && before.is_none_or(|before| before.at < offset.at) {
                self.insert(topic, partition, offset, None);
            }
        }
    }

    /// Removes an offset, as its tombstone is stored.
    pub(super) fn remove(&mut self, topic: &str, partition: i32) {
        self.transactions.remove(topic, partition);
        if let Some(partitions) = self.committed.get_mut(topic) {
            partitions.remove(&partition);
            if partitions.is_empty() {
                self.committed.remove(topic);
            }
        }
    }

    /// Returns what makes these partitions follow `auto.offset.reset` again. With its last offset
    /// in a topic, the group forgets that it has read that topic. A new origin replaces those of
    /// the `earlier` removals that are still on their way, so it includes their partitions.
    pub(super) fn removal(
        &self,
        mut partitions: Vec<(String, i32)>,
        earlier: &[&(String, i32)],
        metadata: &dyn Metadata,
    ) -> Removal {
        partitions.sort_unstable();
        partitions.dedup();
        let change = |of_topic: &[(String, i32)]| {
            let topic = &of_topic[0].0;
            let origin = self.origins.of(metadata.topic(topic)?)?;
            let all = of_topic.iter().chain(earlier.iter().copied().filter(|it| it.0 == *topic));
            let removed = BTreeSet::from_iter(all.map(|(_, partition)| *partition));
            if self.partitions_of(topic, metadata).all(|partition| removed.contains(&partition)) {
                return Some((topic.clone(), None));
            }
            let added = removed.into_iter().filter(|partition| origin.covers(*partition));
            let cleared = BTreeSet::from_iter(added.chain(origin.cleared.iter().copied()));
            (cleared != origin.cleared)
                .then(|| (topic.clone(), Some(Origin { cleared, ..origin.clone() })))
        };
        let origins = partitions.chunk_by(|a, b| a.0 == b.0).filter_map(change).collect();
        Removal { partitions, origins }
    }
}
