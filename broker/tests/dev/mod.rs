//! `ringlane dev` as the broker of a test suite.

mod data;
mod groups;
mod parent;
mod ready_line;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use serde_json::Value;

use crate::support::broker::{Directory, wait_until};
use crate::support::command;

const BINARY: &str = env!("CARGO_BIN_EXE_ringlane");

/// `ringlane dev --port 0`, or a shell that starts it. Dropping it kills that process.
struct Run {
    process: Child,
    output: Directory,
}

impl Run {
    /// `temporary` is its `$TMPDIR`.
    fn start(temporary: &Directory, arguments: &[&str]) -> Self {
        Self::by(Command::new(BINARY), temporary, arguments)
    }

    /// In `script`, `"$0" "$@"` is the command.
    fn by_shell(script: &str, temporary: &Directory, arguments: &[&str]) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", script, BINARY]);
        Self::by(shell, temporary, arguments)
    }

    fn by(mut command: Command, temporary: &Directory, arguments: &[&str]) -> Self {
        let output = Directory::new();
        let file = |name| File::create(output.path(name)).expect("a file for the output");
        command.args(["dev", "--port", "0"]).args(arguments).env("TMPDIR", temporary.path(""));
        command.stdin(Stdio::null()).stdout(file("out")).stderr(file("log"));
        Self { process: command.spawn().expect("the binary starts"), output }
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.output.path(name)).expect("the output")
    }

    fn log(&self) -> String {
        self.read("log")
    }

    fn ready_line(&mut self) -> String {
        wait_until("the cluster is ready", || {
            let status = self.process.try_wait().expect("a child");
            assert_eq!(status, None, "{}", self.log());
            Some(self.read("out")).filter(|out| out.ends_with('\n'))
        })
    }

    fn ready(&mut self) -> Value {
        let line = self.ready_line();
        assert_eq!(line.lines().count(), 1, "{line}");
        serde_json::from_str(&line).expect("JSON")
    }

    fn ended(&mut self) -> ExitStatus {
        wait_until("it ends", || self.process.try_wait().expect("a child"))
    }

    fn stop(&mut self) {
        signal(self.process.id().into(), "TERM");
        assert!(self.ended().success(), "{}", self.log());
    }

    /// Kills it as `kill -9` does, and waits for the end of its brokers. Returns their directory.
    fn kill(mut self) -> PathBuf {
        let ready = self.ready();
        drop(self);
        wait_for_the_end_of_the_brokers(&ready);
        text(&ready["data_dir"]).into()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no string"))
}

fn brokers(ready: &Value) -> &[Value] {
    ready["brokers"].as_array().expect("brokers")
}

/// Sends a signal, as `TERM`, to a process that the test started.
fn signal(process_id: u64, name: &str) {
    let status = Command::new("kill").args(["-s", name, &process_id.to_string()]).status();
    assert!(status.expect("a command of every system").success());
}

/// A process has closed its files when only a zombie of its first thread is left.
fn wait_for_the_end_of_the_brokers(ready: &Value) {
    for broker in brokers(ready) {
        let path = format!("/proc/{}/status", broker["pid"]);
        let is_zombie =
            |status: String| status.contains("(zombie)") && status.contains("Threads:\t1\n");
        let has_ended = || fs::read_to_string(&path).ok().is_none_or(is_zombie);
        wait_until("the broker ends", || has_ended().then_some(()));
    }
}

/// Runs a command against the cluster, and returns its output.
fn ringlane(ready: &Value, arguments: &[&str], input: &[u8]) -> String {
    let mut client = Command::new(BINARY);
    client.args(arguments).args(["--bootstrap", text(&ready["bootstrap"])]);
    client.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let ended = command::end(client, input);
    assert_eq!(ended.code, Some(0), "{arguments:?}: {}", ended.stderr);
    String::from_utf8(ended.stdout).expect("text")
}

fn is_empty(directory: &Path) -> bool {
    fs::read_dir(directory).expect("a directory").next().is_none()
}
