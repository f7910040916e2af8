//! Changes of records that only a partition's current leader may make.

use rkyv::{Archive, Deserialize, Serialize};

use crate::command::PartitionId;
use crate::image::BrokerId;
use crate::record::RecordChange;

/// A change that is refused once its partition has another leader or epoch. A new leader thus finds
/// the final state of its predecessor in the image that elects it.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct LeaderRecord {
    /// The partition.
    pub id: PartitionId,
    /// The broker that proposes the change.
    pub leader: BrokerId,
    /// The epoch in which it leads.
    pub leader_epoch: i32,
    /// The change.
    pub change: RecordChange,
}
