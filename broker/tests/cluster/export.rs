//! `ringlane log dump --export` on a replica that may be behind.

use std::process::Command;

use super::check::{node, start};
use crate::support::broker::{Directory, wait_until};
use crate::support::ports::free_ports;

#[test]
fn an_export_fails_if_its_replica_was_not_in_sync() {
    let (directory, port) = (Directory::new(), free_ports(3));
    let _first = start(&directory, &node(&directory, 1, port));
    let second = start(&directory, &node(&directory, 2, port));
    let ringlane = || Command::new(env!("CARGO_BIN_EXE_ringlane"));
    let create = "topic create t --partitions 1 --replication-factor 2 -c min.insync.replicas=1";
    let bootstrap = format!("--bootstrap=127.0.0.1:{}", port + 1);
    assert!(ringlane().args(create.split(' ')).arg(bootstrap).status().unwrap().success());
    let export = |data: &str| {
        let mut command = ringlane();
        command.args(["log", "dump", "--export", "--topic=t"]).arg(directory.path(data));
        let output = command.arg("--metadata").arg(directory.path("data-1")).output().unwrap();
        (output.status.success(), String::from_utf8(output.stderr).expect("text"))
    };
    wait_until("the second broker has its replica", || export("data-2").0.then_some(()));
    drop(second);
    let warning = "t-0 was not in sync on this broker";
    let (is_success, said) = wait_until("it has left the ISR", || {
        Some(export("data-2")).filter(|(_, said)| said.contains(warning))
    });
    assert!(!is_success && said.contains("from one of the brokers 1"), "{said}");
    wait_until("the leader exports", || export("data-1").0.then_some(()));
}
