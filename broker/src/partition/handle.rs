//! Finds a partition again without a search.

use super::PartitionKey;

/// A partition's key, and its slot in its shard's table. After a move or a deletion the slot has
/// another key or none, so an old handle finds what its key would find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PartitionHandle {
    pub(crate) key: PartitionKey,
    pub(crate) slot: u32,
}

impl PartitionHandle {
    pub(crate) const NO_SLOT: u32 = u32::MAX;
}

impl From<PartitionKey> for PartitionHandle {
    fn from(key: PartitionKey) -> Self {
        Self { key, slot: Self::NO_SLOT }
    }
}
