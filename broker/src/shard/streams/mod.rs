//! The state of the streams that copy partitions between brokers (`crate::replication`).

pub(crate) mod feeds;
pub(crate) mod followings;
pub(crate) mod news;
pub(crate) mod throttles;

use ringlane_batch::LeaderEpoch;

use crate::partition::PartitionKey;

/// Names the subscription that a replication message belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub(crate) key: PartitionKey,
    pub(crate) leader_epoch: LeaderEpoch,
    /// Numbers the follower's subscriptions. Messages of an earlier one are ignored.
    pub(crate) round: u32,
}
