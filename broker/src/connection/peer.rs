//! Completes the handshake of another broker's connection and hands it to its service.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;

use tracing::{debug, info, warn};

use crate::peers::{Link, Purpose, accept, answer_witness, serve_controller};
use crate::replication;
use crate::shard::Shard;

/// Serves a connection from `peer` that began with `preamble`, until it ends.
pub(super) async fn serve(shard: Rc<Shard>, peer: SocketAddr, preamble: &[u8], mut link: Link) {
    match accept(&shard, preamble, &mut link).await {
        Ok(Purpose::Controller(_)) => serve_controller(shard, link).await,
        Ok(Purpose::Replication(core)) => replication::serve(shard, core, link).await,
        Ok(Purpose::Probe) => while link.next().await.is_ok() {},
        Ok(Purpose::Witness) => answer_witness(shard, link).await,
        Err(error) => match error.kind() {
            ErrorKind::PermissionDenied => warn!(peer = %peer.ip(), "handshake failed: {error}"),
            ErrorKind::InvalidData => info!(%peer, "connection closed: {error}"),
            _ => debug!(%peer, "connection ended during the handshake: {error}"),
        },
    }
}
