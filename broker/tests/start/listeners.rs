//! Where a broker listens, and what it tells the clients of each listener.

use std::net::TcpStream;

use ringlane_wire::messages::metadata::MetadataRequest;

use super::arguments;
use crate::support::broker::{Directory, Launch, set, wait_until};
use crate::support::raw::{Raw, ask, assert_serves};

const VERSION: i16 = 9;

/// The addresses of all nodes, as the broker tells who asks at `address`.
fn told(address: &str) -> Vec<(String, i32)> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    ask(&mut Raw::connect(address), VERSION, &request, |metadata| {
        metadata.brokers.iter().map(|node| (node.host.to_owned(), node.port)).collect()
    })
}

fn port(address: &str) -> &str {
    address.rsplit_once(':').expect("host:port").1
}

#[test]
fn without_a_host_a_listener_takes_ipv4_and_ipv6() {
    let directory = Directory::new();
    let own = set(&["listeners=PLAINTEXT://:0", "advertised.listeners=PLAINTEXT://kafka:0"]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    let address = wait_until("it is ready", || launch.address());
    assert!(address.starts_with("0.0.0.0:"), "an address that all can connect to: {address}");
    let port = port(&address);
    let expected = vec![("kafka".to_owned(), port.parse().expect("a port"))];
    assert_eq!(told(&format!("127.0.0.1:{port}")), expected);
    let v6 = format!("[::1]:{port}");
    match TcpStream::connect(&v6) {
        Ok(_) => assert_eq!(told(&v6), expected),
        // A host without IPv6 has nothing to connect from either.
        Err(error) => assert!(matches!(error.raw_os_error(), Some(97 | 99)), "{error}"),
    }
}

/// Each client is told the addresses of the listener that it has reached.
#[test]
fn listeners_of_any_name_are_served_side_by_side() {
    let directory = Directory::new();
    let own = set(&[
        "listeners=CLIENTS://127.0.0.1:0,INTERNAL://127.0.0.1:0",
        "advertised.listeners=CLIENTS://kafka.example.com:9092,INTERNAL://127.0.0.1:0",
        "listener.security.protocol.map=CLIENTS:PLAINTEXT,INTERNAL:PLAINTEXT",
        "ringlane.core.endpoints=true",
    ]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    let address = wait_until("it is ready", || launch.address());
    let clients = told(&address);
    assert_eq!(clients[0], ("kafka.example.com".to_owned(), 9092));
    assert_eq!(clients.len(), 3, "and its two cores: {clients:?}");
    assert!(clients.iter().all(|(host, _)| host == "kafka.example.com"), "{clients:?}");

    let log = launch.log();
    let internal = log.split_once("INTERNAL listens on ").expect("the log says where").1;
    let internal = internal.split_whitespace().next().expect("an address");
    let told = told(internal);
    assert_eq!(format!("{}:{}", told[0].0, told[0].1), internal);
    for (host, port) in &told {
        assert_serves(&format!("{host}:{port}"));
    }
    assert!(told.iter().all(|node| !clients.contains(node)), "{told:?} {clients:?}");
}

#[test]
fn a_file_of_a_cluster_starts_and_says_what_one_broker_cannot() {
    let directory = Directory::new();
    let own = set(&["default.replication.factor=3", "min.insync.replicas=2"]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    assert_serves(&wait_until("it is ready", || launch.address()));
    let log = launch.log();
    assert!(log.contains("default.replication.factor is 3, and the cluster has 1 broker"), "{log}");
}
