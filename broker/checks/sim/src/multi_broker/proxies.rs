//! A TCP proxy in front of each broker, which names its clients with the PROXY protocol.

use std::io;
use std::net::SocketAddr;

use ringlane_reactor::{AddressReservation, Queue, Reactor, Rng, Stream, race};

use super::{Brokers, network};
use crate::client::proxy_of;
use crate::faults::Fault;

const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";

/// Half of the seeds that change ACLs do so through proxies.
pub(super) fn is_drawn(seed: u64, faults: &[Fault]) -> bool {
    faults.contains(&Fault::AclChange) && Rng::new(seed ^ 0x70_726f_7879).one_in(2)
}

/// Makes the clients' listener expect a header from the proxies. Nodes need a listener of their
/// own for that: see [`network::use_names`].
pub(super) fn trust(brokers: &mut Brokers) {
    brokers.set("listener.name.plaintext.ringlane.proxy.protocol.trusted.addresses=10.0.3.0/24");
}

/// Starts the proxies, each on a host of its own.
pub(super) fn start(brokers: &mut Brokers) {
    for node in brokers.nodes() {
        let front = proxy_of(brokers.member(node).address);
        let host = brokers.simulation.host(&format!("proxy-{node}"), front.ip(), 1);
        brokers.simulation.start(host, move |reactor| serve(reactor, front, node));
    }
}

async fn serve(reactor: Reactor, front: SocketAddr, node: i32) -> io::Result<()> {
    let listener = reactor.listen(&AddressReservation::simulated(front), 100)?;
    loop {
        // The network injects errors of `accept` on every host.
        let Ok(client) = listener.accept().await else { continue };
        reactor.spawn(Queue::Client, relay(reactor.clone(), client, node, front.port())).detach();
    }
}

/// Uses either version, and sends the header alone or in one write with the client's first bytes.
async fn relay(reactor: Reactor, client: Stream, node: i32, port: u16) -> io::Result<()> {
    let broker = reactor.resolve(&network::name(node), port).await?[0];
    let (upstream, choice) = (reactor.connect(broker).await?, reactor.random_u64());
    let SocketAddr::V4(from) = client.peer() else { unreachable!("hosts have IPv4 addresses") };
    let mut first = if choice & 1 == 0 {
        format!("PROXY TCP4 {} 10.0.3.1 {} 1\r\n", from.ip(), from.port()).into_bytes()
    } else {
        let (ip, port) = (from.ip().octets(), from.port().to_be_bytes());
        [V2_SIGNATURE, &[0x21, 0x11, 0, 12], &ip, &[10, 0, 3, 1], &port, &[0, 1]].concat()
    };
    if choice & 2 == 0 {
        first.extend_from_slice(&client.read().await?);
    }
    upstream.write_all(vec![first.into()]).await?;
    race(copy(&client, &upstream), copy(&upstream, &client)).await;
    Ok(())
}

async fn copy(from: &Stream, to: &Stream) -> io::Result<()> {
    loop {
        let bytes = from.read().await?.to_vec();
        if bytes.is_empty() {
            return Ok(());
        }
        to.write_all(vec![bytes.into()]).await?;
    }
}
