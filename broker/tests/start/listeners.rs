//! Where a broker listens, and what it tells the clients of each listener.

use std::fs;
use std::net::{TcpListener, TcpStream};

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

/// Returns the loopback addresses of this host, as hosts in an address.
fn loopback_hosts() -> Vec<&'static str> {
    let has = |host: &&str| TcpListener::bind(format!("{host}:0")).is_ok();
    ["127.0.0.1", "[::1]"].into_iter().filter(has).collect()
}

#[test]
fn localhost_is_served_on_each_of_its_addresses() {
    for (host, driver) in [("localhost", "auto"), ("0.0.0.0", "epoll")] {
        let directory = Directory::new();
        let own = set(&[
            &format!("listeners=PLAINTEXT://{host}:0"),
            "advertised.listeners=PLAINTEXT://localhost:0",
            &format!("ringlane.reactor={driver}"),
            "ringlane.core.endpoints=true",
            &format!("ringlane.metrics.listener={host}:0"),
            "ringlane.console.listener=localhost:0",
        ]);
        let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
        let address = wait_until("it is ready", || launch.address());
        let http_ports = ["metrics: http://", "console: http://"].map(|prefix| {
            wait_until("it names the service", || {
                Some(port(launch.log().split_once(prefix)?.1.split_once('/')?.0).to_owned())
            })
        });
        for loopback in loopback_hosts() {
            for (_, port) in told(&format!("{loopback}:{}", port(&address))) {
                assert_serves(&format!("{loopback}:{port}"));
            }
            for port in &http_ports {
                TcpStream::connect(format!("{loopback}:{port}")).expect("it listens there");
            }
        }
        let named = format!("PLAINTEXT is advertised as localhost:{}\n", port(&address));
        wait_until("it names that address", || launch.log().contains(&named).then_some(()));
    }
}

#[test]
fn a_port_that_is_taken_on_the_second_address_costs_only_a_warning() {
    // A host without IPv6 has no second address.
    let Ok(other) = TcpListener::bind("[::1]:0") else { return };
    let taken = other.local_addr().expect("it is bound");
    let directory = Directory::new();
    let own = set(&[&format!("listeners=PLAINTEXT://localhost:{}", taken.port())]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    assert_serves(&wait_until("it is ready", || launch.address()));
    let warning = format!("PLAINTEXT cannot listen on {taken}");
    wait_until("it warns", || launch.log().contains(&warning).then_some(()));
}

#[test]
fn a_file_that_only_advertises_is_served_there_with_a_warning() {
    let directory = Directory::new();
    let file = directory.path("server.properties");
    let settings = "advertised.listeners=CLIENTS://kafka.example.com:0\n\
                    listener.security.protocol.map=CLIENTS:PLAINTEXT\n";
    fs::write(&file, settings).expect("a good disk");
    let data = format!("log.dirs={}", directory.path("data").display());
    let config = vec![format!("--config={}", file.display())];
    let mut launch =
        Launch::new(&directory, &[config, set(&[&data, "ringlane.shards=1"])].concat());
    let address = wait_until("it is ready", || launch.address());
    // A listener on 127.0.0.1 alone would refuse this.
    assert_eq!(told(&format!("127.0.0.2:{}", port(&address)))[0].0, "kafka.example.com");
    for warning in ["listeners is not set", "the listener CLIENTS is open"] {
        wait_until("it warns", || launch.log().contains(warning).then_some(()));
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
