//! Starts the brokers of `ringlane dev`, merges their logs, and restarts those that were killed.

use std::io;
use std::net::SocketAddr;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use ringlane::config::FROM_ENV;
use ringlane_cli::failure::Failure;
use ringlane_cli::output::{print, tell};
use ringlane_reactor::{ChildEvent, Children, termination_requested};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const RESTART_DELAY: Duration = Duration::from_secs(10);
const READY: &str = "ringlane ready on ";

/// A broker of the cluster.
pub(super) struct Node {
    address: SocketAddr,
    settings: Vec<String>,
    /// On the clock of [`Children::elapsed`]. `None` while it runs.
    start_at: Option<Duration>,
    was_ready: bool,
}

impl Node {
    pub(super) fn new(address: SocketAddr, settings: Vec<String>) -> Self {
        Self { address, settings, start_at: Some(Duration::ZERO), was_ready: false }
    }
}

/// Dropping it kills the brokers.
pub(super) struct Supervisor {
    nodes: Vec<Node>,
    children: Children,
    /// The index in `nodes` of each child.
    node_of_child: Vec<usize>,
    is_verbose: bool,
}

impl Supervisor {
    pub(super) fn new(nodes: Vec<Node>, is_verbose: bool) -> Self {
        Self { nodes, children: Children::default(), node_of_child: Vec::new(), is_verbose }
    }

    /// Runs until a signal arrives or a broker fails.
    pub(super) fn run(&mut self) -> Result<(), Failure> {
        while !termination_requested() {
            self.start_due().map_err(|error| format!("cannot start a broker: {error}"))?;
            let Some((child, event)) = self.children.wait(POLL_INTERVAL) else { continue };
            let index = self.node_of_child[child];
            match event {
                ChildEvent::Line(line) if line.starts_with(READY) => self.on_ready(index)?,
                ChildEvent::Line(line) if self.is_verbose || is_notable(&line) => {
                    show(index, &line)
                }
                ChildEvent::Line(_) => {}
                ChildEvent::Exited(status) => self.on_exit(index, status)?,
            }
        }
        Ok(())
    }

    fn start_due(&mut self) -> io::Result<()> {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if node.start_at.take_if(|at| *at <= self.children.elapsed()).is_none() {
                continue;
            }
            let mut command = Command::new(std::env::current_exe()?);
            command.arg("start").env_remove(FROM_ENV).env_remove("NOTIFY_SOCKET");
            command.args(node.settings.iter().map(|setting| format!("--set={setting}")));
            self.node_of_child.push(index);
            let process_id = self.children.spawn(command)?;
            show(index, &format!("starting on {} as process {process_id}", node.address));
        }
        Ok(())
    }

    fn on_ready(&mut self, index: usize) -> Result<(), Failure> {
        if std::mem::replace(&mut self.nodes[index].was_ready, true) {
            show(index, "ready again");
        } else if self.nodes.iter().all(|node| node.was_ready) {
            let all: Vec<String> = self.nodes.iter().map(|node| node.address.to_string()).collect();
            print(format!("{READY}{}\n", all.join(",")))?;
        }
        Ok(())
    }

    fn on_exit(&mut self, index: usize, status: io::Result<ExitStatus>) -> Result<(), String> {
        let (id, node) = (index + 1, &mut self.nodes[index]);
        let status = status.map_err(|error| format!("cannot wait for broker {id}: {error}"))?;
        if !node.was_ready || status.code().is_some_and(|code| code != 0) {
            return Err(format!("broker {id} failed ({status}); its last line gives the cause"));
        }
        node.start_at = Some(self.children.elapsed() + RESTART_DELAY);
        show(index, &format!("stopped ({status}); it starts again in {RESTART_DELAY:?}"));
        Ok(())
    }

    /// Shuts all brokers down cleanly. Their warnings about losing each other are not shown.
    pub(super) fn shut_down(mut self) {
        tell("stopping the brokers");
        (0..self.node_of_child.len()).for_each(|child| self.children.terminate(child));
        while self.children.running_count() > 0 {
            if let Some((child, ChildEvent::Line(line))) = self.children.wait(POLL_INTERVAL)
                && (self.is_verbose || line.starts_with("ringlane: "))
            {
                show(self.node_of_child[child], &line);
            }
        }
    }
}

/// Of the informational lines, only the addresses of the HTTP services matter here.
fn is_notable(line: &str) -> bool {
    line.split_whitespace().nth(1) != Some("INFO") || line.contains(" http://")
}

fn show(index: usize, line: &str) {
    tell(format!("broker {} | {line}", index + 1));
}
