//! Tells the partitions that were added under a group from those that it found when it began.
//!
//! A consumer without an offset follows `auto.offset.reset`, which by default skips all that its
//! partition has. So a group stores how many partitions each topic had when it began to read, and
//! has the offset 0 in any later partition until it commits there. All partitions of a topic that
//! was just created under the group count as added, because members find it only minutes later.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_batch::TopicId;
use ringlane_reactor::Instant;

use super::error::AppendError;
use super::metadata::{Metadata, Topic};
use super::records::{CommittedOffset, Origin, Record};

/// The offset of an added partition in which its group has not committed.
pub(super) static FIRST_RECORD: CommittedOffset = CommittedOffset {
    offset: 0,
    leader_epoch: None,
    metadata: String::new(),
    commit_timestamp_ms: 0,
    expire_timestamp_ms: None,
};

/// When topics were created. It has only the recent ones.
pub type CreationTimes = BTreeMap<TopicId, Instant>;

/// New origins by topic. `None` removes one.
pub(super) type OriginChanges = Vec<(String, Option<Origin>)>;

/// The origins of one group, by topic.
#[derive(Clone, Debug, Default)]
pub(super) struct Origins {
    /// A new origin counts before it is stored, because its topic may grow meanwhile.
    all: BTreeMap<String, Origin>,
    /// The topics whose new origin could not be stored.
    unstored: BTreeSet<String>,
}

impl Origins {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn is_stored(&self) -> bool {
        self.unstored.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Origin)> {
        self.all.iter().map(|(topic, origin)| (topic.as_str(), origin))
    }

    /// Returns the origin of `topic`, and not that of an earlier topic with its name.
    pub(super) fn of(&self, topic: Topic<'_>) -> Option<&Origin> {
        self.all.get(topic.name).filter(|origin| origin.topic_id == topic.id)
    }

    pub(super) fn is_added(&self, name: &str, partition: i32, metadata: &dyn Metadata) -> bool {
        let Some(topic) = metadata.topic(name) else { return false };
        partition < topic.partition_count && self.of(topic).is_some_and(|it| it.covers(partition))
    }

    /// Returns the partitions of `name` that start at 0 unless the group has committed there.
    pub(super) fn added(&self, name: &str, metadata: &dyn Metadata) -> impl Iterator<Item = i32> {
        let found = metadata.topic(name).and_then(|it| Some((self.of(it)?, it.partition_count)));
        found.into_iter().flat_map(|(origin, count)| {
            (origin.partition_count..count).filter(|partition| origin.covers(*partition))
        })
    }

    /// Gives an origin to those of `topics` that have none. Returns what must be written, with the
    /// origins whose write has failed.
    pub(super) fn begin<'a>(
        &mut self,
        topics: impl Iterator<Item = Topic<'a>>,
        is_added: impl Fn(TopicId) -> bool,
        now_ms: i64,
    ) -> OriginChanges {
        let mut due = std::mem::take(&mut self.unstored);
        for topic in topics {
            if self.of(topic).is_none() {
                let origin = Origin {
                    topic_id: topic.id,
                    partition_count: if is_added(topic.id) { 0 } else { topic.partition_count },
                    since_ms: now_ms,
                    cleared: BTreeSet::new(),
                };
                self.all.insert(topic.name.to_owned(), origin);
                due.insert(topic.name.to_owned());
            }
        }
        due.into_iter().map(|topic| (topic.clone(), self.all.get(&topic).cloned())).collect()
    }

    /// Takes in the result of writing what [`Self::begin`] has returned.
    pub(super) fn settle(&mut self, changes: OriginChanges, result: Result<(), AppendError>) {
        match result {
            Ok(()) => self.apply(changes),
            // No retry would fit, and commits must not wait for one.
            Err(AppendError::TooLarge) => {}
            Err(_) => self.unstored.extend(changes.into_iter().map(|(topic, _)| topic)),
        }
    }

    /// Takes in changes that are stored.
    pub(super) fn apply(&mut self, changes: OriginChanges) {
        for (topic, origin) in changes {
            self.unstored.remove(&topic);
            match origin {
                Some(origin) => self.all.insert(topic, origin),
                None => self.all.remove(&topic),
            };
        }
    }
}

pub(super) fn records<'a>(
    group_id: &'a str,
    changes: &'a OriginChanges,
) -> impl Iterator<Item = Record> {
    // A group whose id is too long for a record cannot commit either.
    changes.iter().filter_map(|(topic, origin)| Origin::record(group_id, topic, origin.as_ref()))
}
