//! The state of the streams that copy partitions between brokers (`crate::replication`).

pub(crate) mod feeds;
pub(crate) mod followings;
mod paces;
pub(crate) mod ready_queue;
pub(crate) mod throttles;

use ringlane_batch::LeaderEpoch;
use ringlane_reactor::Notify;

use crate::partition::PartitionKey;

#[derive(Default)]
pub(crate) struct ReplicationState {
    /// As a leader: the streams to followers.
    pub(crate) feeds: feeds::Feeds,
    /// As a follower: the streams from leaders.
    pub(crate) followings: followings::Followings,
    pub(crate) throttles: throttles::Throttles,
    /// Notified when a follower outside the ISR has caught up, or the live brokers have changed.
    pub(crate) isr_may_expand: Notify,
}

/// Names the subscription that a replication message belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub(crate) key: PartitionKey,
    pub(crate) leader_epoch: LeaderEpoch,
    /// Numbers the follower's subscriptions. Messages of an earlier one are ignored.
    pub(crate) round: u32,
}
