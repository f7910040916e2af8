//! Starts several nodes of Ringlane or Kafka on this host, each a broker and a controller.

use std::any::Any;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ringlane_reactor::termination_requested;

use super::{Broker, end_of, free_ports};
use crate::proc::process;

/// Several JVMs on one core start slowly.
const START_MAX: Duration = Duration::from_secs(180);

/// Distance between the nodes' client ports, as in the script that starts Kafka.
const PORT_STEP: u16 = 10;

/// A Metadata v1 request for no topics. Its response has the number of brokers at byte 8.
const METADATA_REQUEST: &[u8] = b"\0\0\0\x0e\0\x03\0\x01\0\0\0\0\xff\xff\0\0\0\0";

/// In a setting, stands for the id of each node.
pub(crate) const NODE: &str = "{node}";

/// In a setting, these stand for a node's client port and the two ports after it.
pub(crate) const PORTS: [&str; 3] = ["{port}", "{port+1}", "{port+2}"];

/// `setting` for the node whose client port is `port`.
pub(super) fn with_ports(setting: &str, port: u16) -> String {
    let replace = |text: String, (name, port): (&str, u16)| text.replace(name, &port.to_string());
    PORTS.into_iter().zip(port..).fold(setting.to_owned(), replace)
}

/// Where the nodes of a cluster run. Node ids start at 1.
pub(super) struct Layout<'a> {
    pub(super) count: u16,
    /// Holds a directory for each node, named after its id.
    pub(super) directory: &'a Path,
    /// `KEY=VALUE`, for all nodes.
    settings: Vec<String>,
    cpus: &'a [usize],
    first_port: u16,
}

/// A process that was started, and may not serve yet.
pub(super) struct Node {
    pub(super) pid: u32,
    pub(super) log: PathBuf,
    /// Ends the process when dropped.
    pub(super) process: Box<dyn Any>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(
        count: u16,
        directory: &'a Path,
        cpus: &'a [usize],
        settings: &[&str],
    ) -> Result<Self, String> {
        let replicated = ["default", "offsets.topic", "transaction.state.log"]
            .map(|topic| format!("{topic}.replication.factor={}", count.min(3)));
        let given = settings.iter().map(|&setting| setting.to_owned());
        let settings = replicated.into_iter().chain(given).collect();
        Ok(Self { count, directory, settings, cpus, first_port: free_ports(count * PORT_STEP)? })
    }

    pub(super) fn settings(&self, id: u16) -> Vec<String> {
        let own =
            |setting: &String| with_ports(setting, self.port(id)).replace(NODE, &id.to_string());
        self.settings.iter().map(own).collect()
    }

    /// The client port of a node. Its controller listens on the next.
    pub(super) fn port(&self, id: u16) -> u16 {
        self.first_port + PORT_STEP * (id - 1)
    }

    /// An equal part of the CPUs, or all of them if there are fewer than nodes.
    pub(super) fn cpus(&self, id: u16) -> &[usize] {
        match self.cpus.len() / usize::from(self.count) {
            0 => self.cpus,
            each => &self.cpus[usize::from(id - 1) * each..][..each],
        }
    }

    /// Starts the nodes and waits until each lists all brokers.
    pub(super) fn start(
        &self,
        name: String,
        start_node: fn(&Self, u16) -> Result<Node, String>,
    ) -> Result<Broker, String> {
        let (began, ids) = (Instant::now(), 1..=self.count);
        let nodes = ids.clone().map(|id| start_node(self, id)).collect::<Result<Vec<_>, _>>()?;
        let is_ready = |id| listed_brokers(self.port(id)).is_ok_and(|it| it >= self.count.into());
        while !ids.clone().all(is_ready) {
            let ended = nodes.iter().find(|node| !is_running(node.pid));
            if ended.is_some() || began.elapsed() > START_MAX || termination_requested() {
                let log = end_of(&ended.unwrap_or(&nodes[0]).log);
                return Err(format!("the cluster of {name} did not start: {log}"));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        let addresses: Vec<String> = ids.map(|id| format!("127.0.0.1:{}", self.port(id))).collect();
        Ok(Broker {
            name,
            address: addresses.join(","),
            pid: nodes[0].pid,
            other_pids: nodes[1..].iter().map(|node| node.pid).collect(),
            start_s: began.elapsed().as_secs_f64(),
            declared: None,
            process: Box::new(nodes.into_iter().map(|node| node.process).collect::<Vec<_>>()),
        })
    }
}

/// A zombie has no executable.
fn is_running(pid: u32) -> bool {
    process(pid).is_some_and(|it| it.exe().is_ok())
}

fn listed_brokers(port: u16) -> io::Result<u32> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(METADATA_REQUEST)?;
    let mut words = [[0; 4]; 3];
    stream.read_exact(words.as_flattened_mut())?;
    Ok(u32::from_be_bytes(words[2]))
}

#[test]
fn nodes_share_cpus_only_if_there_are_too_few() {
    let layout = |cpus: &'static [usize]| Layout {
        count: 3,
        directory: Path::new(""),
        settings: Vec::new(),
        cpus,
        first_port: 0,
    };
    assert_eq!(layout(&[0, 1]).cpus(3), [0, 1]);
    assert_eq!(layout(&[0, 1, 2, 3, 4, 5, 6]).cpus(3), [4, 5]);
}
