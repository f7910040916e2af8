//! Gets the producer state for a follower that copies only the local tail of a tiered partition.
//! It comes from the leader, so replicas can be replaced while the store is down.

use std::error::Error;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_batch::Offset;
use ringlane_client::manage::{self, Call};
use ringlane_client::remote::ProducerState;
use ringlane_wire::messages::ManageRequest;

use crate::partition::Partition;
use crate::peers;
use crate::shard::Shard;

/// The leader may have to scan a segment.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns whether an aligned log may lack the state. This broker's image may be too old to know
/// that the topic is tiered, so the leader decides that.
pub(super) fn may_be_missing(shard: &Shard, partition: &Partition) -> bool {
    (shard.tiering.cache.is_some() || partition.is_tiered())
        && partition.log_end() > Offset::ZERO
        && partition.size_bytes() == 0
        && partition.log.producer_count() == 0
}

/// Copies the state at the start of the empty log, durably.
pub(super) async fn inherit(shard: &Shard, partition: &Partition) -> Result<(), Box<dyn Error>> {
    let (offset, epoch) = (partition.log_end(), partition.leader_epoch());
    let (topic_id, index) = (partition.key.0.0, partition.key.1.0);
    let call =
        ProducerState { topic_id, partition: index, leader_epoch: epoch.0, offset: offset.0 };
    let (leader, image) = (partition.followed().ok_or("no leader")?, shard.image.current());
    let endpoint = peers::endpoint(&image, &shard.config, leader, None).ok_or("no address")?;
    let request = ManageRequest { name: ProducerState::NAME, body: &manage::encode(&call)? };
    let response = shard.tiering.client.call(shard, leader, endpoint, 0, &request);
    let response = shard.reactor.timeout(TIMEOUT, response).await.map_err(|_| "timed out")??;
    let snapshot = manage::decode::<ProducerState>(&response)?;
    if let Some(snapshot) = snapshot.filter(|_| partition.leader_epoch() == epoch) {
        partition.log.inherit_producers(offset, &BASE64_STANDARD.decode(snapshot)?).await?;
    }
    Ok(())
}
