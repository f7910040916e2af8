//! The page for Prometheus.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::arguments;
use crate::support::broker::{Directory, Launch, set, wait_until};
use crate::support::raw::assert_serves;

/// Where the log says that the page is.
pub(super) fn address(launch: &Launch) -> String {
    wait_until("it says where the metrics are", || {
        let log = launch.log();
        let (_, rest) = log.split_once("metrics: http://")?;
        Some(rest.split_once("/metrics")?.0.to_owned())
    })
}

fn get(address: &str, path: &str) -> String {
    get_with(address, path, "")
}

/// Each of the `headers` ends with its line break.
pub(super) fn get_with(address: &str, path: &str, headers: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("it listens");
    write!(stream, "GET {path} HTTP/1.1\r\nHost: {address}\r\n{headers}\r\n").expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("text");
    answer
}

#[test]
fn a_broker_counts_what_its_clients_do() {
    let directory = Directory::new();
    let own = set(&["ringlane.metrics.listener=127.0.0.1:0"]);
    let mut launch = Launch::new(&directory, &[arguments(&directory), own].concat());
    assert_serves(&wait_until("it is ready", || launch.address()));
    assert!(get(&address(&launch), "/health").starts_with("HTTP/1.1 200 OK\r\n"));
    let page = get(&address(&launch), "/metrics");
    assert!(page.starts_with("HTTP/1.1 200 OK\r\n"), "{page}");
    for line in [
        "ringlane_brokers{state=\"live\"} 1",
        "ringlane_active_controller 1",
        "ringlane_healthy 1",
        "ringlane_brokers_unreachable 0",
        "ringlane_partitions_without_leader 0",
        "ringlane_rows_left_out 0",
    ] {
        assert!(page.contains(&format!("\n{line}\n")), "{line}: {page}");
    }
    assert!(page.contains("ringlane_request_duration_seconds_count{api=\""), "{page}");
    assert!(page.contains("ringlane_log_directory_online{directory=\""), "{page}");
}

#[test]
fn a_port_that_is_taken_costs_the_metrics_and_nothing_else() {
    let first = Directory::new();
    let own = set(&["ringlane.metrics.listener=127.0.0.1:0"]);
    let taken = Launch::new(&first, &[arguments(&first), own].concat());
    let listener = format!("ringlane.metrics.listener={}", address(&taken));
    let second = Directory::new();
    let mut launch = Launch::new(&second, &[arguments(&second), set(&[&listener])].concat());
    assert_serves(&wait_until("it is ready", || launch.address()));
    wait_until("it says so", || {
        launch.log().contains("no metrics: cannot listen on").then_some(())
    });
}

#[test]
fn a_second_broker_starts_without_its_console() {
    let (first, second) = (Directory::new(), Directory::new());
    let own = set(&["ringlane.console.listener=127.0.0.1:0"]);
    let taken = Launch::new(&first, &[arguments(&first), own].concat());
    let console = wait_until("it says where the console is", || {
        Some(taken.log().split_once("console: http://")?.1.split_once('/')?.0.to_owned())
    });
    let same = set(&[&format!("ringlane.console.listener={console}")]);
    let mut launch = Launch::new(&second, &[arguments(&second), same].concat());
    let warning = "the console service is not running: cannot listen";
    wait_until("it says so", || launch.log().contains(warning).then_some(()));
    assert_serves(&wait_until("it is ready", || launch.address()));
}

#[test]
fn a_json_log_has_only_json_even_if_the_startup_fails() {
    let directory = Directory::new();
    let wrong = set(&["ringlane.http.broker.listener.name=OTHER"]);
    let way = ["env", "RINGLANE_LOG_FORMAT=json"];
    let launch = Launch::by_way_of(&way, &directory, &[arguments(&directory), wrong].concat());
    let has_failed = |log: &String| log.contains("must be one of") && log.ends_with('\n');
    for line in wait_until("it fails", || Some(launch.log()).filter(has_failed)).lines() {
        let event: serde_json::Value = serde_json::from_str(line).expect(line);
        assert!(["timestamp", "level", "message"].iter().all(|key| event[key].is_string()));
    }
}
