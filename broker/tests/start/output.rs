//! What a broker says at its start. It serves although nobody can read its log or its ready line.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::{Command, Stdio};

use super::{arguments, make_pipe, signal};
use crate::support::broker::{Directory, Launch, set, wait_until};
use crate::support::raw::{Raw, assert_serves};

/// Sends what is no request, which is worth a line of the log, and waits until the broker has closed the connection.
fn cause_a_line(address: &str) {
    assert_eq!(Raw::send(address, b"GET / HTTP/1.0\r\n\r\n").answer(), None);
}

fn end(mut launch: Launch) {
    signal(launch.process_id(), "TERM");
    let status = wait_until("it ends", || launch.status());
    assert_eq!(status.code(), Some(0), "{}", launch.log());
}

#[test]
fn a_log_on_a_full_disk_ends_nothing() {
    let directory = Directory::new();
    let script = "exec \"$0\" \"$@\" 2> /dev/full";
    let mut launch = Launch::by_shell(script, &directory, &arguments(&directory));
    let address = wait_until("it is ready", || launch.address());
    cause_a_line(&address);
    assert_serves(&address);
    end(launch);
}

#[test]
fn a_log_that_nobody_reads_any_more_ends_nothing() {
    let directory = Directory::new();
    let pipe = make_pipe(&directory, "log");
    let script = format!("exec \"$0\" \"$@\" 2> {}", pipe.display());
    let mut launch = Launch::by_shell(&script, &directory, &arguments(&directory));
    drop(File::open(&pipe).expect("the shell opens the other end"));
    let address = wait_until("it is ready", || launch.address());
    cause_a_line(&address);
    assert_serves(&address);
    end(launch);
}

/// As `less` at the end of a pipe, or a terminal after Ctrl-S: the lines are more than the pipe holds.
#[test]
fn a_reader_of_the_log_that_stalls_holds_up_nobody() {
    const PIPE_BYTES: usize = 65_536;
    let directory = Directory::new();
    let pipe = make_pipe(&directory, "log");
    // Only debug lines have no rate limit.
    let filter = "export RINGLANE_LOG=ringlane::connection=debug";
    let script = format!("{filter}; exec \"$0\" \"$@\" 2> {}", pipe.display());
    let mut launch = Launch::by_shell(&script, &directory, &arguments(&directory));
    let mut reader = File::open(&pipe).expect("the shell opens the other end");
    let address = wait_until("it is ready", || launch.address());
    // A line has more than 80 bytes.
    for _ in 0..PIPE_BYTES / 80 {
        let mut stream = TcpStream::connect(&address).expect("it listens");
        stream.shutdown(Shutdown::Write).expect("it is connected");
        assert_eq!(stream.read(&mut [0]).expect("the broker closes it"), 0);
    }
    assert_serves(&address);
    // What was let wait is written when somebody reads.
    let mut log = vec![0; PIPE_BYTES + 1];
    reader.read_exact(&mut log).expect("more than the pipe held");
    drop(reader);
    end(launch);
}

#[test]
fn a_ready_line_that_cannot_be_written_ends_nothing() {
    let directory = Directory::new();
    let script = "exec \"$0\" \"$@\" > /dev/full";
    let launch = Launch::by_shell(script, &directory, &arguments(&directory));
    let address = wait_until("the log says what standard output could not", || {
        let log = launch.log();
        let rest = log.split_once("the broker is ready on ")?.1;
        Some(rest.split_once(',')?.0.to_owned())
    });
    assert_serves(&address);
    end(launch);
}

#[test]
fn a_low_limit_is_a_warning_only_if_other_hosts_can_connect() {
    for (host, level) in [("127.0.0.1", " INFO "), ("0.0.0.0", " WARN ")] {
        let directory = Directory::new();
        let mut arguments = arguments(&directory);
        arguments.extend(set(&[&format!("listeners=PLAINTEXT://{host}:0")]));
        let mut launch = Launch::limited(1024, &directory, &arguments);
        wait_until("it is ready", || launch.address());
        let line = wait_until("it names the limit", || {
            launch.log().lines().find(|line| line.contains("RLIMIT_NOFILE")).map(str::to_owned)
        });
        assert!(line.contains(level), "{line}");
        end(launch);
    }
}

#[test]
fn a_first_run_logs_neither_usual_limits_nor_counters() {
    let directory = Directory::new();
    let mut launch = Launch::limited(4096, &directory, &arguments(&directory));
    wait_until("it is ready", || launch.address());
    signal(launch.process_id(), "TERM");
    let (_, log) = launch.ended();
    assert!(log.contains("stopping"), "{log}");
    assert!(!log.contains("ulimit -n") && !log.contains("since the start"), "{log}");
}

#[test]
fn ctrl_c_prints_no_counters_on_a_terminal() {
    let directory = Directory::new();
    let command = format!("exec \"$RINGLANE\" start {}", arguments(&directory).join(" "));
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &command, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    terminal.env("RINGLANE", env!("CARGO_BIN_EXE_ringlane")).env("SHELL", "/bin/sh");
    let mut terminal = terminal.spawn().expect("script runs");
    let screen = BufReader::new(terminal.stdout.take().expect("piped"));
    let mut lines = screen.lines().map(|line| line.expect("text"));
    assert!(lines.any(|line| line.contains("ringlane ready on")));
    terminal.stdin.as_mut().expect("piped").write_all(b"\x03").expect("script reads keys");
    let rest = lines.collect::<Vec<_>>().join("\n");
    assert!(terminal.wait().expect("a child").success(), "{rest}");
    assert!(rest.contains("stopping") && !rest.contains("since the start"), "{rest}");
}
