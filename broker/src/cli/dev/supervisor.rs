//! Starts the brokers of `ringlane dev`, merges their logs, and restarts those that were killed.

use std::io;
use std::net::SocketAddr;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_config::FROM_ENV;
use ringlane_reactor::{ChildEvent, Children, termination_requested};

use super::parent::Parent;

/// How soon a signal or the parent's end is noticed. A broker's lines are taken at once.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const RESTART_DELAY: Duration = Duration::from_secs(10);
pub(super) const READY: &str = "ringlane ready on ";

/// A broker of the cluster.
pub(super) struct Node {
    address: SocketAddr,
    /// For the log: the user's `listeners`, which replace `address`, or else that.
    listens_on: String,
    settings: Vec<String>,
    /// On the clock of [`Children::elapsed`]. `None` while it runs.
    start_at: Option<Duration>,
    process_id: u32,
    /// The address in its first ready line.
    reported: Option<SocketAddr>,
}

impl Node {
    pub(super) fn new(address: SocketAddr, listeners: Option<&str>, settings: Vec<String>) -> Self {
        let listens_on = listeners.map_or_else(|| address.to_string(), str::to_owned);
        Self {
            address,
            listens_on,
            settings,
            start_at: Some(Duration::ZERO),
            process_id: 0,
            reported: None,
        }
    }
}

/// Why [`Supervisor::run`] has returned.
pub(super) enum Outcome {
    /// All brokers have become ready for the first time, and have reported these addresses.
    Ready(Vec<SocketAddr>),
    /// A signal has arrived, or the parent has ended.
    Ended,
}

/// Dropping it kills the brokers.
pub(super) struct Supervisor {
    nodes: Vec<Node>,
    children: Children,
    /// The index in `nodes` of each child.
    node_of_child: Vec<usize>,
    /// The process with which the cluster ends.
    parent: Option<Parent>,
    is_verbose: bool,
}

impl Supervisor {
    pub(super) fn new(nodes: Vec<Node>, parent: Option<Parent>, is_verbose: bool) -> Self {
        Self { nodes, children: Children::default(), node_of_child: Vec::new(), parent, is_verbose }
    }

    pub(super) fn process_ids(&self) -> Vec<u32> {
        self.nodes.iter().map(|node| node.process_id).collect()
    }

    /// Runs until there is an outcome or a broker fails.
    pub(super) fn run(&mut self) -> Result<Outcome, Failure> {
        while !termination_requested() {
            if self.parent.is_some_and(Parent::has_ended) {
                eprint_line("the parent process has ended, so the brokers are being stopped");
                break;
            }
            self.start_due().map_err(|error| format!("cannot start a broker: {error}"))?;
            let Some((child, event)) = self.children.wait(POLL_INTERVAL) else { continue };
            let index = self.node_of_child[child];
            match event {
                ChildEvent::Line(line) if line.starts_with(READY) => {
                    if let Some(reported) = self.on_ready(index, &line[READY.len()..]) {
                        return Ok(Outcome::Ready(reported));
                    }
                }
                ChildEvent::Line(line) if self.is_verbose || is_notable(&line) => {
                    show(index, &line)
                }
                ChildEvent::Line(_) => {}
                ChildEvent::Exited(status) => self.on_exit(index, status)?,
            }
        }
        Ok(Outcome::Ended)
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
            node.process_id = self.children.spawn(command)?;
            show(index, &format!("starting on {} as process {}", node.listens_on, node.process_id));
        }
        Ok(())
    }

    /// Returns the addresses of all brokers if this one was the last to become ready.
    fn on_ready(&mut self, index: usize, address: &str) -> Option<Vec<SocketAddr>> {
        let node = &mut self.nodes[index];
        if node.reported.is_some() {
            show(index, "ready again");
            return None;
        }
        node.reported = Some(address.parse().unwrap_or(node.address));
        self.nodes.iter().map(|node| node.reported).collect()
    }

    fn on_exit(&mut self, index: usize, status: io::Result<ExitStatus>) -> Result<(), String> {
        let (id, node) = (index + 1, &mut self.nodes[index]);
        let status = status.map_err(|error| format!("cannot wait for broker {id}: {error}"))?;
        if node.reported.is_none() || status.code().is_some_and(|code| code != 0) {
            return Err(format!("broker {id} failed ({status}); its last line gives the cause"));
        }
        node.start_at = Some(self.children.elapsed() + RESTART_DELAY);
        show(index, &format!("stopped ({status}); it starts again in {RESTART_DELAY:?}"));
        Ok(())
    }

    /// Shuts all brokers down cleanly. Their warnings about losing each other are not shown.
    pub(super) fn shut_down(mut self) {
        eprint_line("stopping the brokers");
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
    eprint_line(format!("broker {} | {line}", index + 1));
}
