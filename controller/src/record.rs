//! Metadata records: state that the image carries without knowing its layout. A new feature stores
//! its state here, so the format of snapshots stays the same.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use rkyv::{Archive, Deserialize, Serialize};

/// What a record counts for beside its key and value, so that tiny records are bounded too.
const OVERHEAD_BYTES: usize = 128;

/// A table of records. A number is never used for another table.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct RecordKind(pub u16);

impl RecordKind {
    /// The [`crate::NodeFeatures`] of each node, by big-endian `node.id`.
    pub const NODE_FEATURES: Self = Self(2);
    /// The reported log ends of each leaderless partition, by topic id and big-endian index.
    pub(crate) const ELECTIONS: Self = Self(3);
    /// The highest replication factor that a [`crate::Growth`] has reached, by topic id.
    pub(crate) const GROWN_TOPICS: Self = Self(4);
    /// Empty markers of the topics that have the default replication factor and can still grow, by
    /// their present factor (one byte) and topic id.
    pub(crate) const GROWING_TOPICS: Self = Self(5);
    /// By name: when a topic was deleted that kept records longer than the brokers' defaults do,
    /// and its settings for that.
    pub const DELETED_TOPICS: Self = Self(6);
    /// The ids of the topics that were deleted last, 256 in each record, by a big-endian number.
    pub(crate) const DELETED_TOPIC_IDS: Self = Self(7);
    /// The [`crate::ReplicaFault`]s of each core.
    pub(crate) const REPLICA_FAULTS: Self = Self(10);
    /// By big-endian broker id: the id (16 bytes) and generation (u64) of each log directory.
    pub const DIRECTORY_GENERATIONS: Self = Self(11);
    /// By big-endian broker id and topic id: the image version (u64) of a
    /// [`crate::UnsyncedTopic`]'s change to durable.
    pub const UNSYNCED_TOPICS: Self = Self(12);
    /// By big-endian broker id: the brokers that have run without one of their log directories, and
    /// have not been in all their ISRs since. The value lists the ids of those that were offline.
    pub const MISSING_DIRECTORIES: Self = Self(13);
    /// By big-endian broker id: the topic id, big-endian index and directory id of each
    /// unreplicated log that waits for a missing directory.
    pub const AWAITED_DIRECTORIES: Self = Self(14);
    /// By topic id and big-endian index: the [`crate::slack_of`] a partition, if it is above 0.
    pub(crate) const COMMIT_SLACK: Self = Self(15);
    /// By big-endian broker id: the generation (u64) of its directories, whether it had logs that
    /// nothing had confirmed since a crash (u8), and the ids of the brokers that were down.
    pub const ABSENT_BROKERS: Self = Self(16);
    /// By topic id and big-endian index: the replicas whose logs a leader has not seen after a
    /// crash.
    pub const UNSEEN_LOGS: Self = Self(17);
    /// The `connection_creation_rate` of each IP address, by its text; the default has no text.
    pub const CONNECTION_QUOTAS: Self = Self(19);
    /// The key of each record is one ACL, and its value is empty.
    pub const ACLS: Self = Self(20);
    /// SCRAM credentials, by the mechanism's number (one byte) and the user name.
    pub const SCRAM_CREDENTIALS: Self = Self(21);
    /// With the same keys: empty markers of the credentials that came from a node's settings.
    pub const INITIAL_SCRAM_USERS: Self = Self(22);
    /// Delegation tokens, by the SHA-256 of their HMAC.
    pub const DELEGATION_TOKENS: Self = Self(23);
    /// Mirrors, by name. They hold the credentials for their sources.
    pub const MIRRORS: Self = Self(52);
    /// The source and phase of each topic that a mirror copies or has copied, by topic id.
    pub const MIRROR_TOPICS: Self = Self(53);
    /// The offsets at which the partitions of a mirror topic were promoted, by topic id.
    pub const MIRROR_FORKS: Self = Self(54);
    /// The truncations that made an existing topic a mirror topic, by topic id.
    pub const MIRROR_REWINDS: Self = Self(55);
    /// Why a mirrored partition is stopped, by topic id and big-endian index.
    pub const MIRROR_STOPS: Self = Self(56);
    /// The ACLs that mirrors have created, by the mirror's name, a zero byte and the ACL's key.
    pub const MIRROR_ACLS: Self = Self(57);
    /// By topic id: the offset at which the first copy of each mirrored partition is complete.
    pub const MIRROR_FIRST_COPIES: Self = Self(58);
    /// The offsets and settings of a group that a mirror has written, by the mirror's name, a zero
    /// byte and the group id.
    pub const MIRROR_GROUPS: Self = Self(60);
    /// The source's leader epoch of a recently mirrored batch, by topic id and big-endian index.
    pub const MIRROR_EPOCHS: Self = Self(61);
    /// The settings that each group overrides, by group id.
    pub const GROUP_CONFIGS: Self = Self(28);
    /// The [`crate::BrokerMode`] (one byte) of brokers, by big-endian id.
    pub(crate) const BROKER_MODES: Self = Self(36);
    /// The balancer's `state` and `findings`, as JSON, and its marks of throttled reassignments.
    pub const BALANCER: Self = Self(37);
    /// The committed remote state of each tiered partition, by topic id and big-endian index.
    pub const REMOTE_HEADS: Self = Self(46);
    /// With an empty key: which remote store the cluster owns. With the key `restored`: a marker
    /// that the cluster was a restored copy when it last took the store over.
    pub const REMOTE_CLAIM: Self = Self(47);
    /// By topic id: the name and deletion time of a topic whose remote objects are being deleted.
    pub const REMOTE_DELETIONS: Self = Self(48);
    /// With an empty key: the lowest producer id that no restored topic has used.
    pub const RESTORED_PRODUCER_IDS: Self = Self(49);
    /// By big-endian `node.id`: where each node runs, and whether it is known to be no copy.
    pub const NODE_ORIGINS: Self = Self(50);
    /// By topic id: empty markers of the topics that `ringlane apply` manages.
    pub const MANAGED_TOPICS: Self = Self(64);
    /// By user name: empty markers of the users that `ringlane apply` manages.
    pub const MANAGED_USERS: Self = Self(65);
    /// Webhook endpoints as JSON, by name. They hold the keys of signatures.
    pub const WEBHOOK_ENDPOINTS: Self = Self(66);
    /// By prefix: a revision (u64), and then the rule for topics as JSON.
    pub const TOPIC_RULES: Self = Self(67);
    /// By topic id: empty markers of the topics that clients have created lately.
    pub(crate) const NEW_TOPICS: Self = Self(68);
}

/// The value of a record.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq)]
pub struct RecordValue {
    /// The layout of `bytes`, numbered within the record's kind.
    pub version: u16,
    /// The encoded value.
    pub bytes: Vec<u8>,
}

impl fmt::Debug for RecordValue {
    /// Omits the bytes, which may be a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes of version {}", self.bytes.len(), self.version)
    }
}

/// What a record must be for a change to be made.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(crate) enum Precondition {
    Any,
    Is(Option<RecordValue>),
}

/// Writes or deletes one record.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct RecordChange {
    pub(crate) kind: RecordKind,
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<RecordValue>,
    pub(crate) precondition: Precondition,
}

impl RecordChange {
    /// Creates or replaces a record.
    pub fn put(kind: RecordKind, key: Vec<u8>, value: RecordValue) -> Self {
        Self { kind, key, value: Some(value), precondition: Precondition::Any }
    }

    /// Deletes a record, if it exists.
    pub fn delete(kind: RecordKind, key: Vec<u8>) -> Self {
        Self { kind, key, value: None, precondition: Precondition::Any }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.value.as_ref().map_or(OVERHEAD_BYTES, |value| size(&self.key, value))
    }

    /// Makes the command fail unless the record is still `current`, for a read-modify-write.
    #[must_use]
    pub fn expecting(self, current: Option<RecordValue>) -> Self {
        Self { precondition: Precondition::Is(current), ..self }
    }
}

/// Persistent, because some kinds have a record for each partition.
type Table = OrdMap<Arc<[u8]>, Arc<RecordValue>>;

/// The records of one kind in one image. It lets a cache find what a later image has changed.
#[derive(Clone, Debug, Default)]
pub struct RecordTable(Option<Arc<Table>>);

impl RecordTable {
    /// Returns, in constant time, whether both share their records and so are equal.
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    /// Returns the keys that `other` lacks, in order and in linear time.
    pub fn keys_not_in<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a [u8]> {
        let mut others = other.keys().peekable();
        self.keys().filter(move |key| {
            while others.next_if(|other| other < key).is_some() {}
            others.next_if_eq(key).is_none()
        })
    }

    /// Returns, in order, the keys that have another value than in `earlier`, or had none. It skips
    /// what both tables share.
    pub fn keys_changed_since<'a>(&'a self, earlier: &'a Self) -> impl Iterator<Item = &'a [u8]> {
        let both = earlier.0.iter().zip(&self.0).flat_map(|(old, new)| old.diff(new));
        let changed = both.filter_map(|item| match item {
            DiffItem::Add(key, _) | DiffItem::Update { new: (key, _), .. } => Some(&**key),
            DiffItem::Remove(..) => None,
        });
        changed.chain(self.keys().take_while(|_| earlier.0.is_none()))
    }

    fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().flat_map(|table| table.keys()).map(|key| &**key)
    }
}

/// All records of an image. Images share the tables that did not change.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Records {
    tables: BTreeMap<RecordKind, Arc<Table>>,
    bytes: usize,
}

impl Records {
    pub(crate) fn get(&self, kind: RecordKind, key: &[u8]) -> Option<&RecordValue> {
        self.tables.get(&kind)?.get(key).map(Arc::as_ref)
    }

    pub(crate) fn table(&self, kind: RecordKind) -> RecordTable {
        RecordTable(self.tables.get(&kind).cloned())
    }

    pub(crate) fn count(&self, kind: RecordKind) -> usize {
        self.tables.get(&kind).map_or(0, |table| table.len())
    }

    pub(crate) fn kinds(&self) -> impl Iterator<Item = RecordKind> {
        self.tables.keys().copied()
    }

    pub(crate) fn of_kind(&self, kind: RecordKind) -> impl Iterator<Item = (&[u8], &RecordValue)> {
        let table = self.tables.get(&kind).into_iter().flat_map(|table| table.iter());
        table.map(|(key, value)| (&**key, &**value))
    }

    /// Returns roughly the memory that the records take, without the marks of new topics.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn put(&mut self, kind: RecordKind, key: Vec<u8>, value: RecordValue) {
        self.remove(kind, &key);
        self.bytes += counted_size(kind, &key, &value);
        Arc::make_mut(self.tables.entry(kind).or_default()).insert(key.into(), Arc::new(value));
    }

    pub(crate) fn remove(&mut self, kind: RecordKind, key: &[u8]) {
        let Some(table) = self.tables.get_mut(&kind) else { return };
        let Some(value) = table.get(key) else { return };
        self.bytes -= counted_size(kind, key, value);
        Arc::make_mut(table).remove(key);
        // An image that was read from a snapshot has no empty tables, and must compare equal.
        if table.is_empty() {
            self.tables.remove(&kind);
        }
    }
}

/// The topics bound the number of their marks, which must never cause a creation to be refused.
fn counted_size(kind: RecordKind, key: &[u8], value: &RecordValue) -> usize {
    if kind == RecordKind::NEW_TOPICS { 0 } else { size(key, value) }
}

fn size(key: &[u8], value: &RecordValue) -> usize {
    OVERHEAD_BYTES + key.len() + value.bytes.len()
}
