//! Replicas with a disk fault, as the cores of their brokers report them. Each core has one
//! metadata record, which counts until its broker registers again.
//!
//! ```text
//! key    broker i32, core u16
//! value  broker epoch i64, then in ascending order: topic id (16), partition i32, fault u8
//! ```

use ringlane_batch::{PartitionIndex, TopicId};
use rkyv::{Archive, Deserialize, Serialize};

use crate::command::PartitionId;
use crate::features::MetadataLevel;
use crate::image::{BrokerId, ClusterImage, Partition, Replica, ShardIndex};
use crate::record::{RecordKind, RecordValue};
use crate::slack::slack_of;

const ID_BYTES: usize = 20;
type Entry = [u8; ID_BYTES + 1];

/// What is wrong with a replica, the mildest first.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ReplicaFault {
    /// Some records cannot be read.
    Damaged = 0,
    /// Appends fail for lack of space or file descriptors.
    Full = 1,
    /// The log cannot be used.
    Offline = 2,
}

impl ReplicaFault {
    /// Returns the fault that was reported for `replica` of the partition `id`.
    pub fn of(image: &ClusterImage, id: PartitionId, replica: Replica) -> Option<Self> {
        let (entries, wanted) = (stored(image, replica), entry(id, Self::Damaged));
        let found = entries.binary_search_by(|entry| entry[..ID_BYTES].cmp(&wanted[..ID_BYTES]));
        Some(decode(&entries[found.ok()?]).1)
    }

    /// Returns what the cores of `broker` have last reported, also before its current registration.
    pub fn last_reported(image: &ClusterImage, broker: BrokerId) -> Vec<(PartitionId, Self)> {
        let all = image.records(RecordKind::REPLICA_FAULTS);
        let own = all.filter(|(key, _)| key.starts_with(&broker.0.to_be_bytes()));
        let entries = own.filter_map(|(_, record)| record.bytes.get(size_of::<i64>()..));
        entries.flat_map(|bytes| bytes.as_chunks().0).map(decode).collect()
    }
}

/// All faulty replicas of one core. It replaces the core's last report.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct FaultReport {
    /// The reporting broker.
    pub broker: BrokerId,
    /// Its broker epoch.
    pub epoch: i64,
    /// The core that owns the replicas.
    pub core: ShardIndex,
    /// The replicas and their faults.
    pub faults: Vec<(PartitionId, ReplicaFault)>,
}

impl FaultReport {
    /// Returns whether applying the report would change `image`: the faults are new, or a faulty
    /// replica is in an ISR although a healthier one can take over.
    pub fn is_due(&self, image: &ClusterImage) -> bool {
        let can_leave = |&(id, fault): &(PartitionId, ReplicaFault)| {
            let partition = image.topic_by_id(id.topic).and_then(|t| t.partition(id.partition));
            partition.is_some_and(|state| successor(image, id, state, self.broker, fault).is_some())
        };
        let is_obsolete = self.faults.is_empty()
            && image.record(RecordKind::REPLICA_FAULTS, &key(self.owner())).is_some();
        is_obsolete
            || stored(image, self.owner()) != self.entries()
            || self.faults.iter().any(can_leave)
    }

    /// Returns the partitions of the report that this one replaces.
    pub(crate) fn replaced(&self, image: &ClusterImage) -> Vec<PartitionId> {
        stored(image, self.owner()).iter().map(|entry| decode(entry).0).collect()
    }

    pub(crate) fn store(&self, image: &mut ClusterImage) {
        let key = key(self.owner());
        if self.faults.is_empty() {
            return image.records.remove(RecordKind::REPLICA_FAULTS, &key);
        }
        let bytes = [&self.epoch.to_be_bytes(), self.entries().as_flattened()].concat();
        let value = RecordValue { version: 0, bytes };
        image.records.put(RecordKind::REPLICA_FAULTS, key.to_vec(), value);
    }

    fn owner(&self) -> Replica {
        Replica { broker: self.broker, core: self.core }
    }

    fn entries(&self) -> Vec<Entry> {
        let mut entries: Vec<_> = self.faults.iter().map(|&(id, fault)| entry(id, fault)).collect();
        entries.sort_unstable();
        entries
    }
}

/// Replicas whose logs their broker wants to replace with empty ones.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct ReplicaRelease {
    /// The broker of the replicas.
    pub broker: BrokerId,
    /// Its broker epoch.
    pub epoch: i64,
    /// The partitions.
    pub partitions: Vec<PartitionId>,
}

/// A leader that has stopped appending names a follower whose log contains all of its own.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderTransfer {
    /// The partition.
    pub id: PartitionId,
    /// The leader epoch that is to end.
    pub leader_epoch: i32,
    /// The follower.
    pub successor: BrokerId,
    /// The broker epoch in which the follower showed its log.
    pub successor_epoch: i64,
}

/// Returns who leads once the replica on `broker` has left the ISR because of `fault`. `None` if it
/// is not in the ISR, or must stay: no healthier live replica has every committed record.
pub(crate) fn successor(
    image: &ClusterImage,
    id: PartitionId,
    partition: &Partition,
    broker: BrokerId,
    fault: ReplicaFault,
) -> Option<BrokerId> {
    let leader = partition.leader.filter(|_| partition.isr.contains(&broker))?;
    let has_all = |other| partition.isr.contains(other) || partition.elr.contains(other);
    let others = partition.replicas.iter().filter(|other| {
        other.broker != broker && has_all(&other.broker) && image.is_eligible(other.broker)
    });
    let healthier = others
        .map(|other| (ReplicaFault::of(image, id, *other), other.broker))
        .filter(|(other_fault, _)| *other_fault < Some(fault));
    let (_, best) =
        healthier.clone().min_by_key(|(fault, other)| (*fault, !partition.isr.contains(other)))?;
    if leader != broker {
        return Some(leader);
    }
    // With fewer, the faulty leader might have to be elected again at once.
    (healthier.count() > slack_of(image, id)).then_some(best)
}

/// Returns the fault of the replica on `broker`, for decisions that delete other copies. Below
/// metadata level 4 they ignore faults.
pub(crate) fn fault_of(
    image: &ClusterImage,
    id: PartitionId,
    partition: &Partition,
    broker: BrokerId,
) -> Option<ReplicaFault> {
    let replica = partition.replicas.iter().find(|replica| replica.broker == broker)?;
    ReplicaFault::of(image, id, *replica).filter(|_| image.metadata_level() >= MetadataLevel::V4)
}

/// Returns whether the replica on `broker` can read all its records, as far as it has reported. A
/// report names one fault, so a full replica may be damaged, too.
pub(crate) fn is_intact(
    image: &ClusterImage,
    id: PartitionId,
    partition: &Partition,
    broker: BrokerId,
) -> bool {
    fault_of(image, id, partition, broker).is_none()
}

fn key(owner: Replica) -> [u8; 6] {
    let mut key = [0; 6];
    key[..4].copy_from_slice(&owner.broker.0.to_be_bytes());
    key[4..].copy_from_slice(&owner.core.0.to_be_bytes());
    key
}

fn entry(id: PartitionId, fault: ReplicaFault) -> Entry {
    let mut entry = [fault as u8; ID_BYTES + 1];
    entry[..16].copy_from_slice(&id.topic.0);
    entry[16..ID_BYTES].copy_from_slice(&id.partition.0.to_be_bytes());
    entry
}

fn decode(entry: &Entry) -> (PartitionId, ReplicaFault) {
    let [topic @ .., a, b, c, d, fault] = *entry;
    let partition = PartitionIndex(i32::from_be_bytes([a, b, c, d]));
    let fault = match fault {
        0 => ReplicaFault::Damaged,
        1 => ReplicaFault::Full,
        _ => ReplicaFault::Offline,
    };
    (PartitionId { topic: TopicId(topic), partition }, fault)
}

/// Returns what the core has reported since its broker registered.
fn stored(image: &ClusterImage, owner: Replica) -> &[Entry] {
    let current = image.record(RecordKind::REPLICA_FAULTS, &key(owner)).and_then(|record| {
        record.bytes.strip_prefix(&image.broker(owner.broker)?.epoch.to_be_bytes())
    });
    current.unwrap_or_default().as_chunks().0
}
