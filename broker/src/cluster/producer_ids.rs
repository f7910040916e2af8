//! Producer ids for idempotent producers. The controller gives out blocks, so that an id costs no
//! Raft round trip and is never given twice, also after a crash (KIP-730).

use std::rc::Rc;

use ringlane_batch::ProducerId;
use ringlane_controller::{Command, Outcome};

use super::ControllerUnavailable;
use crate::cluster;
use crate::shard::Shard;
use crate::shard::tiering::producer_id_floor;

/// A producer id that nobody had before.
///
/// # Errors
/// When the controller cannot give out a block.
pub(crate) async fn allocate(shard: &Rc<Shard>) -> Result<ProducerId, ControllerUnavailable> {
    let floor = producer_id_floor(&shard.image.current());
    if let Some(id) = shard.cluster.producer_ids.take().filter(|id| id.0 >= floor) {
        return Ok(id);
    }
    let command = Command::AllocateProducerIds { broker: shard.broker() };
    let Outcome::ProducerIds { first, count } = cluster::submit(shard, command).await? else {
        return Err(ControllerUnavailable);
    };
    // Another request may have refilled meanwhile: the rest of its block is then given up, which
    // costs nothing.
    shard.cluster.producer_ids.refill(first, count);
    shard.cluster.producer_ids.take().ok_or(ControllerUnavailable)
}
