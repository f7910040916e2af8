//! What an operator sees of a cluster: its status and its logs.

use std::process::Command;

use crate::support::broker::{Directory, Launch, wait_until};
use crate::support::members::{BROKERS, launch, signal};
use crate::support::ports::free_ports;

/// Returns the exit code and the output of `ringlane cluster status`.
fn status(address: &str, flags: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    command.args(["cluster", "status", "--bootstrap", address]).args(flags);
    let output = command.output().expect("the binary starts");
    (output.status.code(), String::from_utf8(output.stdout).expect("text"))
}

#[test]
fn a_cluster_starts_without_errors_and_reports_a_lost_majority() {
    let directory = Directory::new();
    let first_port = free_ports(2 * BROKERS);
    let mut brokers: Vec<Launch> =
        (0..BROKERS).map(|index| launch(&directory, first_port, index, 1)).collect();
    let ready = brokers.iter_mut().map(|broker| wait_until("it is ready", || broker.address()));
    let addresses: Vec<String> = ready.collect();
    wait_until("all is well", || (status(&addresses[0], &["--check"]).0 == Some(0)).then_some(()));
    for log in brokers.iter().map(Launch::log) {
        assert!(!log.contains("ERROR"), "{log}");
    }
    brokers[1..].iter().for_each(|broker| signal(broker, "KILL"));
    let text = wait_until("the status fails", || {
        let (code, text) = status(&addresses[0], &[]);
        (code == Some(1)).then_some(text)
    });
    assert!(text.contains("no controller is active"), "{text}");
    assert!(!text.contains("all replicas are in sync"), "{text}");
    assert_eq!(text.matches(" live ").count(), 1, "{text}");
}
