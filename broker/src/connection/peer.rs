//! Completes the handshake of another broker's connection and hands it to its service.

use std::io::ErrorKind;
use std::rc::Rc;

use ringlane_reactor::{Queue, race};
use tracing::{debug, info, warn};

use super::authentication::{Authentication, OUTDATED};
use super::limits::Ticket;
use super::revocation;
use crate::peers::{
    Link, Purpose, accept, answer_witness, authorize_node, call_back, node_revoked,
    serve_controller,
};
use crate::replication;
use crate::security::{Proof, Session};
use crate::shard::Shard;

/// Serves a connection that began with `preamble`, while its login is valid and its principal has
/// ClusterAction.
pub(super) async fn serve(
    shard: Rc<Shard>,
    session: Rc<Session>,
    sasl: Option<Box<Authentication>>,
    proof: Option<Box<Proof>>,
    preamble: &[u8],
    link: Link,
    ticket: &Ticket,
) {
    if let Err(reason) = authorize_node(&shard, &session).await {
        return warn!(peer = %session.address.ip(), "handshake failed: {reason}");
    }
    Queue::Controller.adopt();
    let login_revoked = async {
        let Some(proof) = proof else { return std::future::pending().await };
        let reason = if let Some(mut sasl) = sasl
            && !sasl.confirm().await
        {
            OUTDATED
        } else {
            revocation::revoked(&shard, &session.listener, *proof, true).await
        };
        warn!(peer = %session.address.ip(), "connection closed: {reason}");
    };
    let revoked = race(login_revoked, node_revoked(&shard, &session));
    race(revoked, dispatch(shard.clone(), &session, preamble, link, ticket)).await;
}

async fn dispatch(
    shard: Rc<Shard>,
    session: &Session,
    preamble: &[u8],
    mut link: Link,
    ticket: &Ticket,
) {
    let peer = session.address;
    let purpose = accept(&shard, session, preamble, &mut link).await;
    if purpose.is_ok() {
        ticket.confirm_node().await;
    }
    match purpose {
        Ok(Purpose::Callback(lane)) => call_back(shard, lane, link).await,
        Ok(Purpose::Controller(_)) => serve_controller(shard, link).await,
        Ok(Purpose::Replication(core)) => {
            Queue::Replication.adopt();
            replication::serve(shard, core, link).await;
        }
        Ok(Purpose::Probe) => while link.next().await.is_ok() {},
        Ok(Purpose::Witness) => answer_witness(shard, link).await,
        Err(error) => match error.kind() {
            ErrorKind::PermissionDenied => warn!(peer = %peer.ip(), "handshake failed: {error}"),
            ErrorKind::InvalidData => info!(%peer, "connection closed: {error}"),
            _ => debug!(%peer, "connection ended during the handshake: {error}"),
        },
    }
}
