//! How a broker that is cut off from its cluster makes clients look for leaders elsewhere.

use ringlane_controller::{ClusterImage, Partition};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::metadata::MetadataResponseTopic;

use super::{ProtocolError, Request};
use crate::shard::Shard;

/// Lets an isolated broker respond to one Metadata or FindCoordinator request per connection.
/// Clients keep asking the broker that they are connected to, so only a closed connection makes
/// them try another. The one response serves clients that can reach no other broker.
pub(super) fn limit_lookups(request: &Request) -> Result<(), ProtocolError> {
    let is_isolated = request.shard.cluster.isolation.is_isolated();
    if request.peer.has_stale_metadata.replace(is_isolated) && is_isolated {
        return Err(ProtocolError("this broker is cut off from the cluster".to_owned()));
    }
    Ok(())
}

/// Returns whether this broker must no longer name itself as the partition's leader.
pub(super) fn hides_leader(shard: &Shard, partition: &Partition) -> bool {
    shard.cluster.isolation.suspends(partition) && partition.leader == Some(shard.broker())
}

/// Applies [`hides_leader`] to the partitions of a Metadata response.
pub(super) fn hide_leaders(shard: &Shard, image: &ClusterImage, topic: &mut MetadataResponseTopic) {
    let name = topic.name.filter(|_| shard.cluster.isolation.is_isolated());
    let Some(known) = name.and_then(|name| image.topic(name)) else { return };
    for (described, partition) in topic.partitions.iter_mut().zip(&known.partitions) {
        if hides_leader(shard, partition) {
            (described.error_code, described.leader_id) = (ErrorCode::LEADER_NOT_AVAILABLE, -1);
        }
    }
}
