//! The endpoint in a simulated network, with clients of every kind.

use std::net::{IpAddr, Ipv4Addr};

use ringlane_reactor::Stream;
use ringlane_reactor::sim::{HostId, Options, Simulation};

use super::*;

const SERVER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 2));
const ADDRESS: SocketAddr = SocketAddr::new(SERVER, 9404);

/// A host that serves the page `a 1`, and another for clients.
fn world() -> (Simulation, HostId) {
    let mut simulation = Simulation::new(Options::seed(7));
    let server = simulation.host("server", SERVER, 1);
    let client = simulation.host("client", CLIENT, 1);
    simulation.start(server, |reactor| async move {
        let page = |route, _| async move {
            match route {
                Route::Metrics => Ok("a 1\n".to_owned()),
                _ => Err("fenced\n".to_owned()),
            }
        };
        serve(&reactor, ADDRESS, None, page).await;
        Ok(())
    });
    simulation.run_for(Duration::from_millis(10));
    (simulation, client)
}

/// Reads to the end of the stream.
async fn rest(stream: &Stream) -> String {
    let mut answer = Vec::new();
    loop {
        match stream.read().await {
            Ok(chunk) if !chunk.is_empty() => answer.extend_from_slice(&chunk),
            _ => return String::from_utf8(answer).expect("text"),
        }
    }
}

#[test]
fn a_request_in_pieces_gets_the_page() {
    let (mut simulation, client) = world();
    let answer = simulation.block_on(client, |reactor| async move {
        let stream = reactor.connect(ADDRESS).await.expect("it listens");
        for piece in ["GET /met", "rics HTTP/1.1\r\nHost: a\r", "\n\r\n"] {
            stream.write_all(vec![piece.into()]).await.expect("it reads");
            reactor.sleep(Duration::from_millis(5)).await;
        }
        rest(&stream).await
    });
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n") && answer.ends_with("\r\n\r\na 1\n"));
}

#[test]
fn who_says_nothing_is_cut_off() {
    let (mut simulation, client) = world();
    let took = simulation.block_on(client, |reactor| async move {
        let (began, stream) = (reactor.now(), reactor.connect(ADDRESS).await.expect("it listens"));
        assert_eq!(rest(&stream).await, "");
        reactor.now() - began
    });
    assert!((EXCHANGE_TIME_MAX..EXCHANGE_TIME_MAX * 2).contains(&took), "{took:?}");
}

#[test]
fn there_are_only_so_many_connections() {
    let (mut simulation, client) = world();
    let answer = simulation.block_on(client, |reactor| async move {
        let mut idle = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            idle.push(reactor.connect(ADDRESS).await.expect("it listens"));
            reactor.sleep(Duration::from_millis(5)).await;
        }
        let refused = reactor.connect(ADDRESS).await.expect("the kernel takes it");
        let before = rest(&refused).await;
        drop(idle);
        reactor.sleep(Duration::from_millis(50)).await;
        let stream = reactor.connect(ADDRESS).await.expect("it listens");
        stream.write_all(vec!["GET /nothing HTTP/1.1\r\n\r\n".into()]).await.expect("it reads");
        (before, rest(&stream).await)
    });
    assert_eq!(answer.0, "");
    assert!(answer.1.starts_with("HTTP/1.1 404 Not Found\r\n"), "{}", answer.1);
}

#[test]
fn an_unhealthy_node_responds_with_503_and_the_cause() {
    let (mut simulation, client) = world();
    let response = simulation.block_on(client, |reactor| async move {
        let stream = reactor.connect(ADDRESS).await.expect("it listens");
        stream.write_all(vec!["GET /health HTTP/1.1\r\n\r\n".into()]).await.expect("it reads");
        rest(&stream).await
    });
    assert!(response.starts_with("HTTP/1.1 503 ") && response.ends_with("fenced\n"), "{response}");
}

#[test]
fn only_a_get_of_the_page_gets_it() {
    let (mut simulation, client) = world();
    simulation.block_on(client, |reactor| async move {
        let long = format!("GET /metrics HTTP/1.1\r\nA: {}", "a".repeat(8 << 10));
        for (line, status) in [
            ("GET /metrics?name=a HTTP/1.0", "200"),
            ("POST /metrics HTTP/1.1", "405"),
            ("GET /metrics", "400"),
            (&long, "431"),
        ] {
            let stream = reactor.connect(ADDRESS).await.expect("it listens");
            stream.write_all(vec![format!("{line}\r\n\r\n").into()]).await.expect("it reads");
            assert_eq!(rest(&stream).await.get(9..12), Some(status));
        }
    });
}
