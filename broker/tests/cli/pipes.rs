//! `ringlane consume` before a reader that stops early, and when it has nothing more to do.

use std::io::{BufRead, BufReader, Read};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};

use crate::support::broker::{Broker, Directory, wait_until};
use crate::support::command::{command, json, run, run_with};

fn assert_succeeds(mut process: Child) {
    let status = wait_until("it ends", || process.try_wait().expect("a child"));
    assert_eq!(status.code(), Some(0));
}

/// Returns what `head -COUNT` shows of the command.
fn head(broker: &Broker, arguments: &[&str], count: usize) -> String {
    let mut consume = command(broker, arguments).spawn().expect("a process");
    let pipe = consume.stdout.take().expect("a pipe");
    let head = Command::new("head").arg(format!("-{count}")).stdin(pipe).output();
    assert_succeeds(consume);
    String::from_utf8(head.expect("head(1)").stdout).expect("text")
}

#[test]
fn a_group_resumes_after_the_last_record_that_head_showed_whole() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let long = "x".repeat(100_000);
    let values =
        ["a", &long, "b", r"c\nd", "e"].map(|value| format!("{{\"value\":\"{value}\"}}\n"));
    run_with(&broker, &["produce", "t", "--json"], values.concat().as_bytes());
    let consume = ["consume", "t", "--group", "g", "--until-end"];
    assert!(head(&broker, &consume, 2) == format!("a\n{long}\n"));
    assert_eq!(head(&broker, &consume, 2), "b\nc\n");
    assert_eq!(run(&broker, &consume), "c\nd\ne\n");
}

#[test]
fn a_filled_pipe_commits_the_whole_records_that_its_reader_has_taken() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let lines = String::from_iter((0..2000).map(|number| format!("{number:09}\n")));
    run_with(&broker, &["produce", "t"], lines.as_bytes());
    let consume = ["consume", "t", "--group", "g", "--until-end", "--fill-pipe"];
    let mut process = command(&broker, &consume).spawn().expect("a process");
    // One read gets many lines, and ends within the 410th.
    let taken = process.stdout.take().expect("a pipe").read(&mut [0; 4096]).expect("lines");
    assert_succeeds(process);
    assert_eq!(taken, 4096);
    assert!(run(&broker, &consume) == lines[4090..]);
}

#[test]
fn it_ends_with_its_reader_although_no_record_comes() {
    let broker = Broker::start(&[]);
    run_with(&broker, &["produce", "t"], b"a\n");
    assert_eq!(head(&broker, &["consume", "t"], 1), "a\n");
    assert_eq!(head(&broker, &["consume", "t", "--group", "g"], 1), "a\n");
    assert_eq!(json(&broker, &["group", "describe", "g"])["state"], "Empty");

    // Node.js and ksh connect processes with sockets.
    let (mut reader, writer) = UnixStream::pair().expect("sockets");
    let stdout = Stdio::from(OwnedFd::from(writer));
    let consume = command(&broker, &["consume", "t"]).stdout(stdout).spawn().expect("a process");
    reader.read_exact(&mut [0; 2]).expect("a record");
    drop(reader);
    assert_succeeds(consume);
}

/// Starts a member of the group `g` with the client id `billing-7`. It ends with the pipe.
fn member(broker: &Broker) -> (Child, impl Sized + use<>) {
    run(broker, &["topic", "create", "t", "--partitions", "1"]);
    run_with(broker, &["produce", "t"], b"a\n");
    let directory = Directory::new();
    let properties = directory.path("client.properties");
    std::fs::write(&properties, "client.id=billing-7").expect("a file");
    let properties = properties.to_str().expect("text");
    let first = ["consume", "t", "--group", "g", "--command-config", properties];
    let mut first = command(broker, &first).spawn().expect("a process");
    let mut lines = BufReader::new(first.stdout.take().expect("a pipe")).lines();
    assert_eq!(lines.next().expect("a record").expect("text"), "a");
    (first, lines)
}

#[test]
fn a_group_is_described_with_its_client_ids() {
    let broker = Broker::start(&[]);
    let (first, pipe) = member(&broker);
    for more in [&[][..], &["--members"]] {
        let table = run(&broker, &[&["group", "describe", "g"], more].concat());
        assert!(table.contains("  CLIENT-ID\n") && table.contains("  billing-7\n"), "{table}");
    }
    drop(pipe);
    assert_succeeds(first);
}

#[test]
fn a_member_without_partitions_is_at_the_end() {
    let broker = Broker::start(&[]);
    // The range assignor prefers the lower member id, which begins with the client id.
    let (first, pipe) = member(&broker);
    let second = command(&broker, &["consume", "t", "--group", "g", "--until-end"]).spawn();
    assert_succeeds(second.expect("a process"));
    drop(pipe);
    assert_succeeds(first);
}

#[test]
fn it_ends_if_the_remaining_records_are_deleted_meanwhile() {
    let broker = Broker::start(&[]);
    run(&broker, &["topic", "create", "t", "--partitions", "1"]);
    let lines = format!("{}\n", "x".repeat(100_000)).repeat(50);
    run_with(&broker, &["produce", "t"], lines.as_bytes());
    let mut consume = command(&broker, &["consume", "t", "-e"]).spawn().expect("a process");
    let mut stdout = consume.stdout.take().expect("a pipe");
    // The pipe is full then, and most of the topic is not fetched.
    stdout.read_exact(&mut [0]).expect("a record");
    run(&broker, &["topic", "delete-records", "t", "--before", "latest"]);
    let reader = Command::new("cat").stdin(stdout).stdout(Stdio::null()).spawn();
    assert_succeeds(consume);
    assert_succeeds(reader.expect("cat(1)"));
}
