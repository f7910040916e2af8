//! Behind a proxy that sends the PROXY protocol, ACLs, limits and the audit log see the client.

use std::net::SocketAddr;
use std::time::Duration;

use ringlane_acl::Operation::All;
use ringlane_acl::Permission::Allow;
use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, HostId, Options};
use ringlane_reactor::{Reactor, Stream};
use ringlane_transport::SecurityProtocol::{SaslPlaintext, SaslSsl, Ssl};
use ringlane_wire::ErrorCode;
use ringlane_wire::frame::encode_request;
use ringlane_wire::messages::ApiVersionsRequest;
use ringlane_wire::messages::create_acls::AclCreation;

use super::super::{SEEDS, TOPIC, all, create, insist, leader_and_follower, quotas};
use super::{secure, set};
use crate::client::{Acks, Client, ProduceSpec, batch_of, proxy_of};
use crate::multi_broker::{Brokers, address, guarded, network, proxies};

/// The version 2 header of a health check.
const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

/// The first frames of a node that only watches whether the broker runs.
const NODE_PROBE: &[u8] = b"\0\0\0\x06\x7fR\x01\x05\xff\xff\
    \0\0\0\x11\xff\xff\xff\xff\0\x07\0\x08\x04\0\0\xff\xff\xff\xff\0\0";

const SECOND: Duration = Duration::from_secs(1);

/// Nodes get a listener of their own, and the one for clients trusts 10.0.3.0/24.
fn trusting(seed: u64, count: i32) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), count);
    network::use_names(&mut brokers);
    proxies::trust(&mut brokers);
    brokers
}

fn host(brokers: &mut Brokers, ip: [u8; 4]) -> HostId {
    brokers.simulation.host(&format!("host-{}-{}", ip[2], ip[3]), ip.into(), 1)
}

/// The address of a broker's own proxy.
fn front(brokers: &Brokers, node: i32) -> SocketAddr {
    proxy_of(brokers.member(node).address)
}

/// Produces from `host` to the broker at `to`. Returns the broker's error, if any.
fn produce(brokers: &mut Brokers, host: HostId, to: SocketAddr) -> Option<ErrorCode> {
    brokers.simulation.block_on(host, async move |reactor| {
        let batch = batch_of(&[b"proxied".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        let failure = Client::new(&reactor, to).produce(&spec).await.err();
        failure.map(|failure| failure.code().expect("the connection is served"))
    })
}

/// Connects from `host` to each address in turn, and returns the clients that are served.
fn crowd(brokers: &mut Brokers, host: HostId, addresses: Vec<SocketAddr>) -> Vec<Client> {
    brokers.simulation.block_on(host, async move |reactor| {
        let mut served = Vec::new();
        for address in addresses {
            let mut client = Client::new(&reactor, address);
            served.extend(client.brokers().await.map(|_| client));
        }
        served
    })
}

#[test]
fn acls_limits_and_the_audit_log_see_the_client_before_and_after_a_failover() {
    for (seed, protocol) in
        SEEDS.into_iter().flat_map(|it| [Ssl, SaslPlaintext, SaslSsl].map(|p| (it, p)))
    {
        let mut brokers = trusting(seed, 3);
        secure(&mut brokers, protocol);
        brokers.set("ringlane.audit.log.file=/audit/log");
        brokers.set("max.connections.per.ip=4");
        brokers.set("max.connections.per.ip.overrides=10.0.2.1:100");
        proxies::start(&mut brokers);
        brokers.start();
        create(&mut brokers, 3);
        brokers.client(async |mut client| {
            let grant = [AclCreation { host: "10.0.2.0/30", ..guarded::acl(Allow, All, TOPIC) }];
            // A new cluster takes ACLs once it has raised its metadata level.
            while guarded::create(&mut client, &grant).await.is_err() {
                client.back_off().await;
            }
        });
        let [allowed, denied] = [[10, 0, 2, 2], [10, 0, 2, 9]].map(|ip| host(&mut brokers, ip));
        for _ in 0..2 {
            let (leader, _) = leader_and_follower(&mut brokers);
            let (front, direct) = (front(&brokers, leader), brokers.member(leader).address);
            brokers.simulation.run_for(SECOND);
            assert_eq!(produce(&mut brokers, allowed, front), None, "{protocol}");
            let error = produce(&mut brokers, denied, front);
            assert_eq!(error, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED), "{protocol}");
            brokers.simulation.run_for(SECOND);

            let first = crowd(&mut brokers, allowed, vec![front; 6]);
            let second = crowd(&mut brokers, denied, [front, direct].repeat(3));
            assert_eq!((first.len(), second.len()), (4, 4), "{protocol}");
            drop((first, second));

            let log = brokers.simulation.read_file(brokers.member(leader).host, "/audit/log");
            let log = String::from_utf8(log.unwrap()).unwrap();
            let has = |parts: [&str; 2]| log.lines().any(|it| parts.iter().all(|p| it.contains(p)));
            assert!(has(["\"login\"", "\"10.0.2.2\""]), "{log}");
            assert!(has(["\"denied\"", "\"10.0.2.9\""]), "{log}");
            assert!(!log.contains("10.0.3."), "{log}");

            brokers.crash(leader, CrashKind::Process);
            brokers.wait_without(leader);
            brokers.client(async |mut client| {
                insist(&mut client, async |client| client.end_offset(TOPIC, 0).await).await
            });
            brokers.start();
        }
        assert_eq!(all(&mut brokers), ["proxied"; 2]);
    }
}

/// One broker without security, and a host that it trusts.
fn alone(settings: &[&str]) -> (Brokers, HostId) {
    let mut brokers = trusting(0, 1);
    brokers.set_shards(1, 1);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    let proxy = host(&mut brokers, [10, 0, 3, 1]);
    (brokers, proxy)
}

fn naming(client: &str) -> Vec<u8> {
    format!("PROXY TCP4 {client} 10.0.3.1 4000 9092\r\n").into_bytes()
}

async fn open(reactor: &Reactor, parts: &[&[u8]]) -> Stream {
    let stream = reactor.connect(address(1, 9092)).await.unwrap();
    // The broker may close it before all is sent.
    let _ = stream.write_all(vec![parts.concat().into()]).await;
    stream
}

/// Returns how many of `count` connections with `header` get a response, while all stay open. They
/// have the client id of a node.
async fn served(reactor: &Reactor, header: &[u8], count: usize) -> usize {
    let request = encode_request(0, 1, Some("ringlane-node"), &ApiVersionsRequest::default());
    let (request, mut streams) = (request.unwrap().concat(), Vec::new());
    for _ in 0..count {
        let stream = open(reactor, &[header, &request]).await;
        let has_response = stream.read().await.is_ok_and(|chunk| !chunk.is_empty());
        streams.extend(has_response.then_some(stream));
    }
    streams.len()
}

async fn closes_within(reactor: &Reactor, stream: &Stream, limit: Duration) -> bool {
    let closed = async { while stream.read().await.is_ok_and(|bytes| !bytes.is_empty()) {} };
    reactor.timeout(limit, closed).await.is_ok()
}

#[test]
fn a_trusted_address_must_send_a_header_and_no_other_may() {
    let (mut brokers, proxy) = alone(&[]);
    for (host, is_trusted) in [(proxy, true), (brokers.story, false)] {
        brokers.simulation.block_on(host, async move |reactor| {
            let expected = usize::from(is_trusted);
            assert_eq!(served(&reactor, &naming("192.0.2.7"), 1).await, expected);
            assert_eq!(served(&reactor, LOCAL, 1).await, expected);
            assert_eq!(served(&reactor, b"", 1).await, 1 - expected);
            // A client's own header, which a proxy passes on after the true one.
            assert_eq!(served(&reactor, &naming("192.0.2.7").repeat(2), 1).await, 0);
        });
    }
}

#[test]
fn a_header_with_the_address_of_a_node_gains_nothing() {
    let (mut brokers, proxy) = alone(&["max.connections.per.ip=2"]);
    brokers.simulation.block_on(proxy, async |reactor| {
        for node in ["10.0.0.1", "127.0.0.1"] {
            let stream = open(&reactor, &[&naming(node), NODE_PROBE]).await;
            assert!(closes_within(&reactor, &stream, SECOND).await, "{node}");
            reactor.sleep(SECOND).await;
            assert_eq!(served(&reactor, &naming(node), 4).await, 2, "{node}");
        }
    });
    brokers.client(async |client| {
        let stream = open(client.reactor(), &[NODE_PROBE]).await;
        assert!(!closes_within(client.reactor(), &stream, SECOND).await, "a valid handshake");
    });
}

#[test]
fn the_limits_of_an_address_spare_the_proxy_and_those_of_the_broker_do_not() {
    let (mut brokers, proxy) = alone(&["max.connections=30"]);
    quotas::limit(&mut brokers, ("ip", "connection_creation_rate"), None, Some(1.0));
    brokers.simulation.block_on(proxy, async |reactor| {
        // The rate is averaged over 10 s.
        assert_eq!(served(&reactor, &naming("192.0.2.7"), 11).await, 10);
        assert_eq!(served(&reactor, &naming("192.0.2.8"), 11).await, 10);
    });
    brokers.client(async |mut client| set(&mut client, "max.connections.per.ip", "2").await);
    brokers.simulation.block_on(proxy, async |reactor| {
        for own in [LOCAL, b"PROXY UNKNOWN\r\n", &naming("10.0.3.1")] {
            reactor.sleep(SECOND).await;
            assert_eq!(served(&reactor, own, 35).await, 30);
        }
    });
}

#[test]
fn connections_without_a_header_are_bounded_and_lock_no_client_out() {
    let (mut brokers, proxy) = alone(&["socket.listen.backlog.size=2"]);
    brokers.simulation.block_on(proxy, async |reactor| {
        let (began, mut waiting) = (reactor.now(), Vec::new());
        for _ in 0..10 {
            waiting.push(open(&reactor, &[b"PROXY TCP4 "]).await);
            reactor.sleep(SECOND / 100).await;
        }
        assert_eq!(served(&reactor, &naming("192.0.2.7"), 1).await, 1);
        for (index, stream) in waiting.iter().enumerate() {
            assert_eq!(closes_within(&reactor, stream, SECOND / 10).await, index < 3, "{index}");
        }
        assert!(closes_within(&reactor, &waiting[9], 20 * SECOND).await);
        assert_eq!((reactor.now() - began).as_secs(), 10);
    });
}
