//! Handshakes, pings and queues, between two simulated hosts.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_controller::{BrokerId, CallError, Endpoint, Lane, ShardIndex};
use ringlane_reactor::sim::{HostId, Options, Simulation};
use ringlane_reactor::{AddressReservation, Queue, Reactor};

use super::handshake::{dial, respond};
use super::hello::{Hello, PREAMBLE, Purpose, VERSIONS, is_preamble, negotiate};
use super::link::Link;
use super::transport::Channel;

const MINUTE: Duration = Duration::from_secs(60);

const PURPOSES: [Purpose; 6] = [
    Purpose::Controller(Lane::Log),
    Purpose::Controller(Lane::Control),
    Purpose::Controller(Lane::Snapshot),
    Purpose::Replication(ShardIndex(300)),
    Purpose::Probe,
    Purpose::Witness,
];

fn hello(cluster_id: &str, purpose: Purpose) -> Hello {
    let cluster_id = cluster_id.to_owned();
    Hello { versions: VERSIONS, purpose, node: BrokerId(1), cluster_id }
}

fn address() -> SocketAddr {
    ([10, 0, 0, 1], 9092).into()
}

/// Returns a world whose first host hands each connection to `serve`, and a second host.
fn world<F>(serve: fn(Reactor, Link) -> F) -> (Simulation, HostId, HostId)
where
    F: Future<Output = io::Result<()>> + 'static,
{
    let mut simulation = Simulation::new(Options::seed(1));
    let server = simulation.host("server", address().ip(), 1);
    let client = simulation.host("client", [10, 0, 0, 2].into(), 1);
    simulation.set_name("server", Some(address().ip()));
    simulation.start(server, move |reactor: Reactor| async move {
        let listener = reactor.listen(&AddressReservation::simulated(address()), 16)?;
        loop {
            let link = Link::new(listener.accept().await?);
            reactor.spawn(Queue::Client, serve(reactor.clone(), link)).detach();
        }
    });
    simulation.run_for(Duration::from_millis(1));
    (simulation, server, client)
}

/// A node of cluster "a" that echoes messages.
async fn current_node(reactor: Reactor, mut link: Link) -> io::Result<()> {
    let preamble = link.next().await?;
    respond(&reactor, &preamble, &mut link, async |purpose| Ok(hello("a", purpose))).await?;
    loop {
        link.send(&[link.next().await?]).await?;
    }
}

async fn connect(reactor: Reactor, own: Hello) -> io::Result<Link> {
    let endpoint = Endpoint { listener: "PLAINTEXT".into(), host: "server".into(), port: 9092 };
    dial(&reactor, &ringlane_transport::Dialer::default(), &endpoint, &own, Some(BrokerId(1))).await
}

async fn echo(link: &Link) -> io::Result<()> {
    link.send(&[Bytes::from_static(b"x")]).await?;
    assert_eq!(link.next().await?, "x");
    Ok(())
}

#[test]
fn handshake_messages_round_trip_and_may_grow() {
    for purpose in PURPOSES {
        let bytes = hello("a", purpose).encode();
        assert_eq!(Hello::decode(&[&bytes[..], b"more"].concat()), Some(hello("a", purpose)));
        assert!((0..bytes.len()).all(|len| Hello::decode(&bytes[..len]).is_none()));
    }
    assert!(is_preamble(PREAMBLE));
    assert!(ringlane_wire::ApiKey::ALL.iter().all(|key| !is_preamble(&key.code().to_be_bytes())));
}

#[test]
fn the_highest_common_version_is_negotiated() {
    let node = |versions| Hello { versions, ..hello("a", Purpose::Probe) };
    for (a, b, common) in [(2..=4, 3..=9, Some(4)), (2..=2, 2..=3, Some(2)), (2..=2, 3..=4, None)] {
        let (a, b) = (node(a), node(b));
        assert_eq!([negotiate(&a, &b).ok(), negotiate(&b, &a).ok()], [common; 2]);
    }
}

#[test]
fn both_sides_reject_another_cluster_for_every_purpose() {
    let (mut simulation, _, client) = world(current_node);
    simulation.block_on(client, |reactor| async move {
        for purpose in PURPOSES {
            for id in ["a", ""] {
                echo(&connect(reactor.clone(), hello(id, purpose)).await.unwrap()).await.unwrap();
            }
            let error = connect(reactor.clone(), hello("b", purpose)).await.err().unwrap();
            assert!(error.to_string().contains("belongs to cluster a"), "{error}");
            let link = Link::new(reactor.connect(address()).await.unwrap());
            link.send(&[PREAMBLE.into()]).await.unwrap();
            link.send(&[hello("b", purpose).encode()]).await.unwrap();
            link.next().await.unwrap();
            assert!(echo(&link).await.is_err());
        }
    });
}

#[test]
fn a_release_before_version_7_is_refused_with_the_remedy() {
    let (mut simulation, _, client) = world(current_node);
    let old = Hello { versions: 2..=6, ..hello("a", Purpose::Probe) };
    let error = simulation.block_on(client, |reactor| connect(reactor, old)).err().unwrap();
    assert!(error.to_string().contains("before 0.8.0"), "{error}");
}

#[test]
fn an_idle_link_stays_open_and_a_silent_one_times_out() {
    let (mut simulation, server, client) = world(current_node);
    let link = simulation.block_on(client, |reactor| async move {
        let link = connect(reactor.clone(), hello("a", Purpose::Probe)).await.unwrap();
        // Neither a busy reader nor a waiting one is a reason to close.
        reactor.sleep(MINUTE).await;
        assert!(reactor.timeout(MINUTE, link.next()).await.is_err());
        echo(&link).await.unwrap();
        link
    });
    simulation.silence(server, client);
    let deadline = simulation.now() + Duration::from_secs(7);
    let error = simulation.block_on(client, |_| async move { echo(&link).await.unwrap_err() });
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    assert!(simulation.now() < deadline);
}

#[test]
fn requests_for_a_hung_controller_are_bounded_and_freed() {
    let (mut simulation, _, client) = world(current_node);
    simulation.block_on(client, |reactor| async move {
        let channel = Rc::new(Channel::default());
        let call = || channel.clone().call(reactor.clone(), vec![0; 8 << 20], MINUTE);
        let unsent = |reason: &str| Err(CallError::Unreachable(reason.to_owned()));
        for _ in 0..3 {
            let (timed_out, _cancelled) = (call(), call());
            assert_eq!(call().await, unsent("the send queue is full"));
            assert_eq!(timed_out.await, unsent("no response within 60s"));
        }
    });
}
