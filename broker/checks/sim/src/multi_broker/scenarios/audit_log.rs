//! The audit log has every change, rotates, and outlasts a failing disk and a torn line.

use std::time::Duration;

use ringlane_acl::Operation::Write;
use ringlane_acl::Permission::Allow;
use ringlane_reactor::sim::Options;
use ringlane_wire::messages::{CreateAclsRequest, ListGroupsRequest};

use super::wait_for_error;
use crate::multi_broker::Brokers;
use crate::multi_broker::guarded::{self, acl};

const PATH: &str = "/audit/log";

fn audited() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    guarded::enable(&mut brokers);
    brokers.set(&format!("ringlane.audit.log.file={PATH}"));
    brokers.set("ringlane.audit.log.max.bytes=4096");
    brokers.set("ringlane.audit.log.max.files=2");
    brokers.start();
    brokers
}

fn protect(brokers: &mut Brokers, topic: String) {
    let create = async move |mut it| guarded::create(&mut it, &[acl(Allow, Write, &topic)]).await;
    brokers.client(create).unwrap();
    brokers.simulation.run_for(Duration::from_secs(1));
}

fn read(brokers: &Brokers, suffix: &str) -> String {
    let bytes = brokers.simulation.read_file(brokers.member(1).host, format!("{PATH}{suffix}"));
    String::from_utf8(bytes.unwrap_or_default()).unwrap()
}

/// Returns the first value of `field` in each line that has one.
fn values<'a>(log: &'a str, field: &str) -> Vec<&'a str> {
    let key = format!("\"{field}\":\"");
    log.lines().filter_map(|line| line.split_once(&key)?.1.split('"').next()).collect()
}

#[test]
fn rotation_keeps_the_newest_lines_in_order() {
    let mut brokers = audited();
    let topics: Vec<String> = (0..50).map(|number| format!("t{number}")).collect();
    topics.iter().for_each(|topic| protect(&mut brokers, topic.clone()));
    let log = [".2", ".1", ""].map(|suffix| read(&brokers, suffix)).concat();
    let kept = values(&log, "resource_name");
    assert!(log.len() > 8192 && read(&brokers, ".3").is_empty());
    assert_eq!(kept, topics[50 - kept.len()..]);
}

#[test]
fn events_wait_for_a_failed_disk_and_a_startup_does_not() {
    let mut brokers = audited();
    let host = brokers.member(1).host;
    brokers.simulation.fail_directory(host, "/audit").unwrap();
    protect(&mut brokers, "orders".into());
    brokers.simulation.repair_directories(host);
    brokers.client_of(1, async |mut client| client.fetch("orders", 0, 0, 0).await).unwrap_err();
    brokers.stop([1]);
    assert_eq!(values(&read(&brokers, ""), "event"), ["start", "change", "denied", "stop"]);
    brokers.simulation.fail_directory(host, "/audit").unwrap();
    brokers.boot(1);
    wait_for_error(&mut brokers, 1, "cannot write the audit log");
}

#[test]
fn a_torn_line_does_not_swallow_the_next() {
    let mut brokers = audited();
    brokers.stop([1]);
    let host = brokers.member(1).host;
    brokers.simulation.write_file(host, PATH, b"{\"ti").unwrap();
    brokers.start();
    assert!(read(&brokers, "").starts_with("{\"ti\n{\"time\""));
}

#[test]
fn a_change_is_recorded_although_its_connection_closes() {
    let mut brokers = audited();
    brokers.stop([1]);
    brokers.set("connections.max.idle.ms=20");
    brokers.start();
    brokers.set_disk_latency(1, Duration::from_secs(1));
    let response = brokers.client(async |mut client| {
        client.ask(&ListGroupsRequest::default()).await.unwrap();
        client.ask(&CreateAclsRequest { creations: vec![acl(Allow, Write, "orders")] }).await
    });
    assert!(response.is_err(), "the connection closes while the change is being committed");
    brokers.simulation.run_for(Duration::from_secs(60));
    assert_eq!(values(&read(&brokers, ""), "resource_name"), ["orders"]);
}
