//! A command that changes what may be written to topics. New leader epochs fence the appends that
//! began under the old rules.

use ringlane_batch::TopicId;
use rkyv::{Archive, Deserialize, Serialize};

use crate::command::NewTopic;
use crate::metadata::TopicIdRecord;
use crate::record::RecordChange;

/// Changes that take effect together or not at all.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug, Default)]
pub struct Transition {
    /// The records that hold the new rules.
    pub records: Vec<RecordChange>,
    /// Topics that must never exist without those records.
    pub created: Vec<NewTopic>,
    /// Topics whose partitions all start a new leader epoch.
    pub fenced: Vec<Fence>,
}

/// Raises the leader epochs of a topic. Leaders and ISRs stay.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct Fence {
    /// The topic.
    #[rkyv(with = TopicIdRecord)]
    pub topic: TopicId,
    /// The lowest epoch that a partition may get.
    pub epoch_min: i32,
}
