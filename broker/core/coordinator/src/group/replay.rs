//! Builds the groups from the records of their partition, when this broker comes to lead it: the
//! later record of a key wins, and a tombstone removes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ringlane_batch::{Offset, ProducerId};

use super::classic::ClassicGroup;
use super::config::GroupConfig;
use super::coordinator::Groups;
use super::effects::Effects;
use super::entry::{Entry, Group};
use super::group_log::{GroupLog, Stored};
use super::metadata::{Metadata, NoTopics};
use super::offsets::{Offsets, StoredOffset};
use super::records::{DecodeError, GroupMetadata, GroupRecord, Origin, RecordKey};
use super::request::Now;
use super::transactions::{Marker, Producer};

/// The records of a partition so far.
#[derive(Debug, Default)]
pub struct Replay {
    metadata: BTreeMap<String, GroupMetadata>,
    /// The records of consumer, share and streams groups.
    modern: BTreeMap<String, Stored>,
    offsets: BTreeMap<String, Offsets>,
    /// The groups of each open transaction.
    transactions: BTreeMap<ProducerId, BTreeSet<String>>,
}

impl Replay {
    /// No records yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes in one record; to be called in the order of the log. `at` is its offset, and
    /// `producer` that of a transactional batch.
    ///
    /// # Errors
    /// When the record cannot be read; it then has no effect, and the caller may go on (after
    /// [`DecodeError::UnknownKeyVersion`]: that is a kind of group we do not have) or take the
    /// partition offline.
    pub fn apply(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        at: Offset,
        producer: Option<Producer>,
    ) -> Result<(), DecodeError> {
        if let Some((group_id, key)) = RecordKey::decode(key)? {
            self.apply_modern(group_id, key, value);
            return Ok(());
        }
        if let Some((group_id, topic)) = Origin::decode_key(key)? {
            let change = (topic.to_owned(), value.map(Origin::decode).transpose()?);
            self.offsets.entry(group_id.to_owned()).or_default().origins.apply(vec![change]);
            return Ok(());
        }
        let (record, topic_id) = GroupRecord::decode(key, value)?;
        match record {
            GroupRecord::OffsetCommit { group_id, topic, partition, value: Some(committed) } => {
                if let Some(producer) = producer {
                    let groups = self.transactions.entry(producer.id).or_default();
                    groups.insert(group_id.clone());
                }
                let offset = StoredOffset::new(committed, topic_id, at);
                let offsets = self.offsets.entry(group_id).or_default();
                offsets.insert(topic, partition, offset, producer);
            }
            GroupRecord::OffsetCommit { group_id, topic, partition, value: None } => {
                if let Some(offsets) = self.offsets.get_mut(&group_id) {
                    offsets.remove(&topic, partition);
                }
            }
            GroupRecord::GroupMetadata { group_id, value: Some(metadata) } => {
                self.metadata.insert(group_id, metadata);
            }
            GroupRecord::GroupMetadata { group_id, value: None } => {
                self.metadata.remove(&group_id);
            }
        }
        Ok(())
    }

    fn apply_modern(&mut self, group_id: &str, key: RecordKey, value: Option<&[u8]>) {
        let stored = self.modern.entry(group_id.to_owned()).or_default();
        match value {
            Some(value) => stored.insert(key, Bytes::copy_from_slice(value)),
            None => stored.remove(&key),
        };
        if stored.is_empty() {
            self.modern.remove(group_id);
        }
    }

    /// Takes in the marker that ends a transaction, in the order of the log.
    pub fn end_transaction(&mut self, producer: ProducerId, committed: bool, at: Offset) {
        for group_id in self.transactions.remove(&producer).unwrap_or_default() {
            if let Some(offsets) = self.offsets.get_mut(&group_id) {
                offsets.end_transaction(Marker { producer, committed, at });
            }
        }
    }

    /// The groups as the log leaves them. Every member's session begins now; a group that is larger
    /// than the settings now allow is rebalanced (KIP-389).
    pub fn finish(self, config: GroupConfig, now: Now) -> (Groups, Effects) {
        self.finish_with(config, Arc::new(NoTopics), now)
    }

    /// Like [`finish`](Self::finish), with a view of the cluster.
    pub fn finish_with(
        mut self,
        config: GroupConfig,
        metadata: Arc<dyn Metadata>,
        now: Now,
    ) -> (Groups, Effects) {
        let (mut groups, mut effects) = (Groups::new(config, now), Effects::default());
        groups.set_metadata(metadata);
        groups.transactions = self.transactions;
        for (id, stored) in self.modern {
            let Some(group) = Group::load(&id, &stored, None, &groups.metadata, now) else {
                continue;
            };
            self.metadata.remove(&id);
            let entry = Entry { log: GroupLog::new(stored), ..Entry::new(group) };
            groups.entries.insert(id.clone(), entry);
            groups.update_timer(&id);
        }
        for (id, record) in self.metadata {
            let rebalances = record.leader.is_none();
            let group = ClassicGroup::restore(id.clone(), record, now);
            groups.entries.insert(id.clone(), Entry::new(group));
            groups.with_group(&id, now, &mut effects, |group, turn| group.resume(rebalances, turn));
        }
        for (id, offsets) in self.offsets.into_iter().filter(|(_, offsets)| !offsets.is_empty()) {
            // Offsets without a group: a consumer that manages its partitions itself.
            let simple = || Entry::new(ClassicGroup::new(id.clone(), now));
            groups.entries.entry(id.clone()).or_insert_with(simple).offsets = offsets;
        }
        groups.give_origins(now);
        (groups, effects)
    }
}
