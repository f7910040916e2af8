//! Spellings that people bring from Kafka's scripts and from kcat.

use std::fs;
use std::process::Command;

use crate::support::broker::{Directory, Launch, wait_until};

#[test]
fn a_broker_and_its_commands_take_the_spellings_of_other_tools() {
    let directory = Directory::new();
    let (file, data) = (directory.path("server.properties"), directory.path("data"));
    let settings = format!("listeners=PLAINTEXT://127.0.0.1:0\nlog.dirs={}\n", data.display());
    fs::write(&file, settings).expect("a file");
    let mut launch = Launch::new(&directory, &[file.display().to_string()]);
    let bootstrap = format!("PLAINTEXT://{}", wait_until("it is ready", || launch.address()));
    let introduction = format!("keeps its data in {}", data.display());
    wait_until("it names its directory", || launch.log().contains(&introduction).then_some(()));
    let run = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_ringlane"));
        let output = command.args(arguments.split(' ')).args(["-b", &bootstrap]).output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    run("topic create orders");
    run("topic alter orders --config retention.ms=123456");
    assert!(run("topic describe orders").contains("123456"));
    assert_eq!(run("consume orders --from 2026-05-01 --until-end"), "");
}
