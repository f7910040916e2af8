//! `ringlane cluster recover` on the files of real processes.

use std::os::unix::fs::MetadataExt;
use std::process::Command;

use serde_json::Value;

use crate::support::broker::{Directory, Launch, wait_until};
use crate::support::members::{BROKERS, launch};
use crate::support::ports::free_ports;

/// Runs the command on the first broker's directory, and returns its JSON or its error.
fn recover(directory: &Directory, flags: &[&str]) -> Result<Value, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
    command.args(["cluster", "recover", "--json"]).arg(directory.path("data-0")).args(flags);
    let output = command.output().expect("the binary runs");
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(serde_json::from_slice(&output.stdout).expect("JSON"))
}

fn wait_until_ready(broker: &mut Launch) {
    wait_until("the broker is ready", || broker.address());
}

#[test]
fn a_quorum_is_rebuilt_only_when_it_is_lost_and_only_on_request() {
    let (directory, port) = (Directory::new(), free_ports(2 * BROKERS));
    let start = |index| launch(&directory, port, index, 1);
    let mut brokers: Vec<Launch> = (0..BROKERS).map(start).collect();
    brokers.iter_mut().for_each(wait_until_ready);
    assert!(recover(&directory, &["--execute"]).expect_err("it runs").contains("stop it first"));
    brokers.remove(0);
    assert!(recover(&directory, &["--execute"]).expect_err("two run").contains("is not lost"));
    brokers.clear();
    assert_eq!(recover(&directory, &[]).expect("a dry run")["executed"], false);
    // Only root can give the files away. The recovery must keep their owner either way.
    let data = directory.path("data-0");
    Command::new("chown").args(["-R", "54321"]).arg(&data).output().expect("chown runs");
    assert_eq!(recover(&directory, &["--execute"]).expect("it is lost")["generation"], 1);
    let owner = |name: &str| data.join(name).metadata().expect("it exists").uid();
    for name in ["vote", "snapshot", "before-recovery-1"] {
        assert_eq!(owner(&format!("__cluster_metadata-0/{name}")), owner("meta.properties"));
    }
    let mut survivor = start(0);
    wait_until_ready(&mut survivor);
    let (status, log) = start(1).ended();
    assert!(!status.success() && log.contains("the quorum was rebuilt"), "{log}");
    wait_until_ready(&mut start(1));
}
