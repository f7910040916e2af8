//! How a broker starts and ends: what it reads, where it listens, what it says, and what keeps neither from going on.

mod directories;
mod ending;
mod listeners;
mod log_limit;
mod metrics;
mod modes;
mod output;
mod security;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::broker::{Directory, set};

/// Arguments for a broker with a free port and its data in `directory`.
fn arguments(directory: &Directory) -> Vec<String> {
    let data = format!("log.dirs={}", directory.path("data").display());
    set(&["listeners=PLAINTEXT://127.0.0.1:0", "ringlane.shards=2", &data])
}

fn make_pipe(directory: &Directory, name: &str) -> PathBuf {
    let pipe = directory.path(name);
    run("mkfifo", &[&pipe]);
    pipe
}

fn run(program: &str, arguments: &[&Path]) {
    let status = Command::new(program).args(arguments).status();
    assert!(status.expect("a command of every system").success(), "{program} {arguments:?}");
}

/// Sends a signal, as `TERM`, to a process that the test started.
fn signal(process_id: u32, signal: &str) {
    let status = Command::new("kill").args(["-s", signal, &process_id.to_string()]).status();
    assert!(status.expect("a command of every system").success());
}
