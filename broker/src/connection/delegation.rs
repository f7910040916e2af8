//! Connections on which a broker acts for the caller of its REST proxy.
//!
//! The proxy has checked the caller's password, token or certificate, and a broker cannot repeat
//! that. So, as with Kafka's Envelope (KIP-590), a node names the principal and the address, and
//! is believed if it has ClusterAction. From then on the connection has only the caller's rights.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_acl::Principal;
use ringlane_reactor::{Part, Queue};
use ringlane_rest::Identity;
use ringlane_transport::{Error, Stream};
use ringlane_wire::frame::{decode_response, encode_request, encode_response};
use ringlane_wire::header::decode_request_header;
use ringlane_wire::messages::{ManageRequest, ManageResponse};
use ringlane_wire::{ApiKey, Decode, ErrorCode};

use super::{Connection, first_inbound, serve_everywhere};
use crate::apis::{Peer, ResponseAction, Started};
use crate::peers::authorize_node;
use crate::security::Session;
use crate::shard::memory::Pool;
use crate::shard::{ConnectionPermit, NODE_CLIENT_ID, Shard};

/// The name of a Manage call that only a connection's first request can make. An older release
/// responds with an error, so the connection is never used with the node's own rights.
const CALL: &str = "session.delegate";
const TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the session of `caller` on the inter-broker listener.
pub(crate) fn session_of(shard: &Shard, caller: &Identity) -> Session {
    let principal = Principal::parse(&caller.principal).unwrap_or_else(Principal::anonymous);
    let mechanism = (!principal.is_anonymous()).then_some("HTTP");
    let listener = shard.config.inter_broker_listener().into();
    // Like the holder of a delegation token, it must not make a credential for itself.
    Session { principal, mechanism, is_token: true, ..Session::anonymous(caller.address, listener) }
}

/// Opens a connection to this broker. It needs no login, which a lone broker may not have.
pub(crate) async fn connect_locally(shard: &Rc<Shard>, caller: &Identity) -> io::Result<Stream> {
    let reactor = &shard.reactor;
    let permit = ConnectionPermit::take(shard).filter(|permit| !permit.is_from_reserve());
    let permit = permit.ok_or_else(|| io::Error::other("the broker is out of file descriptors"))?;
    let address = reactor.reserve(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;
    let listener = reactor.listen(&address, 8)?;
    let ours = reactor.connect(address.address()).await?;
    let accept = async {
        loop {
            // Another process of this host may have connected, too.
            let accepted = listener.accept().await?;
            if accepted.peer() == ours.local() {
                return Ok(accepted);
            }
        }
    };
    let socket =
        ringlane_transport::tcp::within::<_, io::Error>(reactor, TIMEOUT, "connecting", accept)
            .await?;
    let session = session_of(shard, caller);
    let (shard, client) =
        (shard.clone(), Rc::new(Peer::new(caller.address, session.listener.clone())));
    client.set_session(session);
    let serving = async move {
        let inbound =
            first_inbound(&shard, &client, None, Vec::new()).expect("it has sent nothing");
        serve_everywhere(shard, socket.into(), client, None, None, inbound).await;
        drop(permit);
    };
    reactor.spawn(Queue::Client, serving).detach();
    Ok(ours.into())
}

/// Opens a connection to another broker's inter-broker listener.
pub(crate) async fn connect(
    shard: &Shard,
    to: (&str, u16),
    caller: &Identity,
) -> Result<Stream, Error> {
    let body = serde_json::to_vec(caller).map_err(io::Error::other)?;
    let request =
        encode_request(0, 0, Some(NODE_CLIENT_ID), &ManageRequest { name: CALL, body: &body });
    let dialer = shard.transport.dialer(&shard.config, "")?;
    let (stream, frame) =
        dialer.connect_for(&shard.reactor, to, TIMEOUT, request.map_err(io::Error::other)?).await?;
    match decode_response::<ManageRequest<'_>>(&frame, 0) {
        Ok((_, response)) if response.error_code.is_none() => Ok(stream),
        _ => Err(io::Error::other(
            "that broker's release is older than the REST proxy feature; upgrade it",
        )
        .into()),
    }
}

/// Returns the correlation id and the body of `frame`, if it asks for a delegation.
pub(super) fn request_in(frame: &Bytes) -> Option<(i32, &[u8])> {
    let (header, mut reader) = decode_request_header(frame).ok()?;
    let is_manage = header.api_key == ApiKey::Manage.code() && header.api_version == 0;
    let request = is_manage.then(|| ManageRequest::decode(&mut reader, 0))?.ok()?;
    (request.name == CALL).then_some((header.correlation_id, request.body))
}

/// Makes the caller in `body` the connection's principal, or returns why it has to be closed.
pub(super) async fn accept(
    connection: &Connection,
    correlation_id: i32,
    body: &[u8],
) -> io::Result<()> {
    let (shard, node) = (&connection.shard, connection.peer.session());
    let is_direct = connection.ticket.as_ref().is_some_and(|ticket| !ticket.is_proxied());
    if !is_direct
        || connection.login_limits().is_some()
        || *node.listener != shard.config.inter_broker_listener()
    {
        return Err(io::Error::other(
            "only a node of the cluster may send requests on behalf of other users, and only on \
             the inter-broker listener",
        ));
    }
    authorize_node(shard, &node).await.map_err(io::Error::other)?;
    connection.peer.set_session(session_of(shard, &serde_json::from_slice(body)?));
    let response = ManageResponse {
        throttle_time_ms: 0,
        error_code: ErrorCode::NONE,
        error_message: None,
        body: &[],
    };
    let parts = encode_response(0, correlation_id, &response).map_err(io::Error::other)?;
    let started = Started::Done(ResponseAction::Send(parts.into_iter().map(Part::from).collect()));
    let measured = shard.metrics.begin(&[], shard.reactor.now());
    connection.push(started, measured, None, Rc::new(connection.account.take(Pool::Requests, 0)));
    Ok(())
}
