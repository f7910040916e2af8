//! The broker beside an agent: which process it is, and what it has cost, also across a restart.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ringlane_reactor::{Reactor, resolve};

use crate::brokers::{
    HostCounters, accepts, listening_addresses, listening_pid, log_directories, pending_deletions,
};
use crate::server::{Sample, Threads};

pub(super) struct WatchedBroker {
    /// The agent's own address decides between brokers that share the port.
    address: SocketAddr,
    /// The process that the operator has named.
    given_pid: Option<u32>,
    pid: Cell<Option<u32>>,
    /// Where the latest process listened.
    listeners: RefCell<Vec<SocketAddr>>,
    /// The latest sample of the running process.
    latest: Cell<Option<Sample>>,
    /// The sum over the processes that have ended.
    ended: Cell<Option<Sample>>,
    threads: Threads,
}

impl WatchedBroker {
    pub(super) fn new(agent: IpAddr, port: u16, given_pid: Option<u32>) -> Self {
        Self {
            address: (agent, port).into(),
            given_pid,
            pid: Cell::default(),
            listeners: RefCell::default(),
            latest: Cell::default(),
            ended: Cell::default(),
            threads: Threads::default(),
        }
    }

    fn find(&self) -> Option<u32> {
        let (ip, port) = (self.address.ip(), self.address.port());
        let on_any_address = || listening_pid(Ipv4Addr::UNSPECIFIED.into(), port);
        self.given_pid.or_else(|| listening_pid(ip, port)).or_else(on_any_address)
    }

    /// Whether the process on the port has no log directory, so that its costs are not a broker's.
    pub(super) fn is_proxy(&self) -> bool {
        self.given_pid.is_none() && self.find().is_some_and(|pid| log_directories(pid).is_empty())
    }

    /// The process that is the broker now.
    pub(super) fn pid(&self) -> io::Result<u32> {
        self.find().ok_or_else(|| io::Error::other(self.missing()))
    }

    /// Looks up the process again, and resets the figures of earlier ones.
    pub(super) fn attach(&self) -> io::Result<u32> {
        let pid = self.pid()?;
        self.latest.take();
        self.ended.take();
        self.follow(pid);
        Ok(pid)
    }

    fn follow(&self, pid: u32) {
        self.pid.set(Some(pid));
        self.listeners.replace(listening_addresses(pid));
    }

    fn missing(&self) -> String {
        if let Some(pid) = self.given_pid {
            return format!("the agent cannot find process {pid}: correct its --broker-pid");
        }
        format!(
            "the agent cannot find a process that listens on port {}: start the broker, and run \
             the agent as the broker's user",
            self.address.port()
        )
    }

    /// The figures of a broker that has ended stand still, and a new process adds to them.
    pub(super) async fn sample(&self, reactor: &Reactor, whole: bool) -> Result<Sample, String> {
        let threads = whole.then_some(&self.threads);
        let take = async || Sample::take_sum(reactor, &Vec::from_iter(self.pid.get()), threads);
        let mut running = take().await;
        if running.is_none() {
            let last =
                self.latest.take().map(|last| Sample { rss_kib: 0, busiest_thread: None, ..last });
            self.ended.set(Sample::sum(&Vec::from_iter(self.ended.get().into_iter().chain(last))));
            self.pid.set(None);
            let bound =
                self.listeners.borrow().iter().copied().find(|it| it.port() == self.address.port());
            if let Some(pid) = bound.and_then(|bound| listening_pid(bound.ip(), bound.port())) {
                self.follow(pid);
                running = take().await;
            }
        }
        self.latest.set(running);
        let all = Vec::from_iter(running.into_iter().chain(self.ended.get()));
        Sample::sum(&all).ok_or_else(|| self.missing())
    }

    /// Whether the broker listens on `HOST:PORT`, or did before it ended.
    pub(super) fn listens_on(&self, address: &str) -> bool {
        let resolved = address.rsplit_once(':').and_then(|(host, port)| {
            resolve(host.trim_matches(['[', ']']), port.parse().ok()?).ok()
        });
        resolved.is_some_and(|to| self.listeners.borrow().iter().any(|bound| accepts(*bound, to)))
    }

    pub(super) fn host_counters(&self) -> HostCounters {
        HostCounters::of_brokers(&Vec::from_iter(self.pid.get()))
    }

    pub(super) fn pending_deletions(&self) -> usize {
        self.pid.get().map_or(0, pending_deletions)
    }
}
