//! Serves a request of the broker's own tasks, without a connection. It needs neither a login nor
//! an ACL, nor an advertised address that the broker itself can reach.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use bytes::Bytes;
use ringlane_reactor::Part;

use super::{Client, LocalFuture, Peer, ResponseAction, start};
use crate::shard::Shard;
use crate::shard::memory::Pool;

/// Takes and returns a frame without its length. `None` where a connection would be closed.
pub(crate) fn call_locally(shard: Rc<Shard>, frame: Bytes) -> LocalFuture<Option<Bytes>> {
    Box::pin(async move {
        let listener: Rc<str> = shard.config.inter_broker_listener().into();
        let mut peer = Peer::new(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), listener.clone());
        peer.is_own_broker = true;
        let account = shard.clients.memory.open();
        account.leave();
        let held = Rc::new(account.take(Pool::Requests, frame.len()));
        let client = Client { peer: &Rc::new(peer), listener: &listener };
        let started = start(&shard, &client, &held, frame).await.ok()?;
        let ResponseAction::Send(parts) = started.finish().await else { return None };
        let mut response = Vec::new();
        for part in parts {
            let Part::Bytes(bytes) = part else { return None };
            response.extend_from_slice(&bytes);
        }
        Some(Bytes::from(response).slice(4..))
    })
}
