//! Names and records that others chose neither control a terminal nor forge a line.

use std::process::Command;

use crate::support::broker::Broker;
use crate::support::command::{command, end, json, run, run_with};

const NAME: &str = "a\nforged\x1b[2J\u{9b}";
const ESCAPED: &str = r"a\nforged\u001b[2J\u009b";

fn assert_escaped(text: &str) {
    assert!(text.contains(ESCAPED), "{text:?}");
    assert!(!text.contains(['\x1b', '\u{9b}']) && !text.contains("\nforged"), "{text:?}");
}

#[test]
fn a_name_is_escaped_in_tables_messages_and_errors_and_exact_in_json() {
    let broker = Broker::start(&["group.initial.rebalance.delay.ms=0"]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run(&broker, &["group", "reset", NAME, "--topic", "t", "--to", "earliest"]);
    assert_eq!(json(&broker, &["group", "list"])[0]["group"], NAME);
    assert_escaped(&run(&broker, &["group", "list", "--json"]));
    assert_escaped(&run(&broker, &["group", "list"]));
    assert_escaped(&run(&broker, &["group", "describe", NAME]));
    assert_escaped(&run(&broker, &["group", "reset", NAME, "--to", "latest"]));
    assert_escaped(&run(&broker, &["group", "delete", NAME]));
    for arguments in [&["group", "describe", NAME], &["group", "list", NAME]] {
        assert_escaped(&end(command(&broker, arguments), b"").stderr);
    }
}

#[test]
fn records_are_exact_in_a_pipe_and_escaped_on_a_terminal() {
    let broker = Broker::start(&[]);
    let record = b"a\x1b[2J\xff\n";
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(&broker, &["produce", "t"], record);
    assert_eq!(run_with(&broker, &["consume", "t", "--until-end"], b""), record);
    let mut terminal = Command::new("script");
    terminal.args(["-qec", r#""$RINGLANE" consume t --until-end --quiet"#, "/dev/null"]);
    terminal.env("RINGLANE", env!("CARGO_BIN_EXE_ringlane")).env("SHELL", "/bin/sh");
    let shown = terminal.env("RINGLANE_BOOTSTRAP", &broker.address).output().expect("script runs");
    assert_eq!(String::from_utf8_lossy(&shown.stdout), "a\\u001b[2J\\xff\r\n");
}

#[test]
fn an_event_is_one_line_of_the_log() {
    let log = Broker::start(&["a\nforged\rb=1"]).log();
    assert!(log.contains(r"a\nforged\rb") && !log.contains("\nforged"), "{log}");
}
