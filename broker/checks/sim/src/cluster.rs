//! One standalone broker, for scenarios that need no cluster, and the hosts of clients.

use std::future::Future;
use std::net::IpAddr;
use std::rc::Rc;
use std::slice;
use std::time::Duration;

use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, HostId, Options, Simulation};

use crate::client::{Bootstrap, Client};
use crate::member::{self, Member, START_MAX, STOP_MAX};
pub use crate::member::{BROKER, DATA};

/// How long [`Cluster::crash_at`] waits for its disk operation, which an idle broker never does.
pub(crate) const CRASH_WAIT_MAX: Duration = Duration::from_secs(70);

/// A simulation with brokers, in which each client has a host of its own.
pub trait World {
    /// The simulation.
    fn simulation(&mut self) -> &mut Simulation;

    /// Makes a new host for a client.
    fn client_host(&mut self) -> HostId;

    /// What a client knows of the brokers when it starts.
    fn bootstrap(&self) -> Bootstrap;
}

/// One broker and the hosts of its clients.
pub struct Cluster {
    /// The world that they are in.
    pub simulation: Simulation,
    /// The broker's host.
    pub broker: HostId,
    member: Member,
    settings: Vec<String>,
    clients: usize,
    story: Option<HostId>,
}

impl Cluster {
    /// A world with a broker of `shards` shards, not started.
    pub fn new(options: Options, shards: u16, settings: &[&str]) -> Self {
        let mut simulation = Simulation::new(options);
        let member = Member::new(&mut simulation, None, shards);
        let settings = settings.iter().map(|setting| (*setting).to_owned()).collect();
        Self { simulation, broker: member.host, member, settings, clients: 0, story: None }
    }

    /// A world without faults and a broker of two shards that serves: where most scenarios begin.
    pub fn serving(seed: u64) -> Self {
        let mut cluster = Self::new(Options::seed(seed), 2, &[]);
        cluster.start();
        cluster
    }

    /// A new host for a client.
    pub fn client_host(&mut self) -> HostId {
        self.clients += 1;
        add_client_host(&mut self.simulation, self.clients)
    }

    // The broker's life.

    /// From its next start on the broker has `shards` shards.
    pub fn set_shards(&mut self, shards: u16) {
        self.member.set_shards(&mut self.simulation, shards);
    }

    /// From its next start on the broker has this setting, whatever it had.
    pub fn set(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    /// Starts the broker without waiting for it to serve.
    pub fn boot(&mut self) {
        self.member.boot(&mut self.simulation, 1, &self.settings);
    }

    /// Starts the broker and waits until it serves.
    ///
    /// # Panics
    /// When it ends or does not serve in time.
    pub fn start(&mut self) {
        self.boot();
        assert!(self.wait_until_ready(), "the broker died while it started: {:?}", self.exit());
    }

    /// Waits for a broker that was booted: whether it serves, rather than died.
    ///
    /// # Panics
    /// When it does neither in time.
    pub fn wait_until_ready(&mut self) -> bool {
        let decided = member::wait_until_ready(&mut self.simulation, slice::from_ref(&self.member));
        assert!(decided, "bounded: the broker does not start within {START_MAX:?}");
        self.is_running()
    }

    /// Whether the broker has said that it serves.
    pub fn is_ready(&self) -> bool {
        self.member.is_ready()
    }

    /// Whether the broker's process is there.
    pub fn is_running(&self) -> bool {
        self.simulation.is_running(self.broker)
    }

    /// How the broker ended, where it ended by itself.
    pub fn exit(&self) -> Option<Result<(), String>> {
        self.simulation.exit(self.broker)
    }

    /// Ends the broker's process at once.
    pub fn crash(&mut self, kind: CrashKind) {
        self.simulation.crash(self.broker, kind);
    }

    /// Ends the broker's process at its next disk operation but `operations`. Waits for that,
    /// but at most 70 s.
    pub fn crash_at(&mut self, operations: u64, kind: CrashKind) {
        self.member.crash_at(&mut self.simulation, operations, kind, CRASH_WAIT_MAX);
    }

    /// Stops the broker in order.
    ///
    /// # Panics
    /// When it does not end.
    pub fn stop(&mut self) {
        let stopped = member::stop(&mut self.simulation, &[&self.member], STOP_MAX);
        assert!(stopped, "bounded: the broker does not stop");
    }

    /// Crashes and starts again.
    pub fn restart(&mut self, kind: CrashKind) {
        self.crash(kind);
        self.start();
    }

    // Its clients.

    /// Runs `act` as a client on a host of its own, until it is done.
    pub fn client<T, F>(&mut self, act: impl FnOnce(Client) -> F + 'static) -> T
    where
        T: 'static,
        F: Future<Output = T> + 'static,
    {
        let host = *self.story.get_or_insert_with(|| add_story_host(&mut self.simulation));
        self.simulation.block_on(host, move |reactor| act(Client::new(&reactor, BROKER)))
    }

    /// Starts a process on a client's host that runs `main`.
    pub fn spawn<F>(&mut self, host: HostId, main: impl Fn(Reactor) -> F + 'static)
    where
        F: Future<Output = ()> + 'static,
    {
        run_process(&mut self.simulation, host, main);
    }
}

impl World for Cluster {
    fn simulation(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn client_host(&mut self) -> HostId {
        self.client_host()
    }

    fn bootstrap(&self) -> Bootstrap {
        Bootstrap::One(BROKER)
    }
}

/// Adds the host of a workload's client. They are numbered from 1.
pub(crate) fn add_client_host(simulation: &mut Simulation, number: usize) -> HostId {
    simulation.host(&format!("client-{number}"), IpAddr::from([10, 0, 1, number as u8]), 1)
}

/// Adds the host of the clients that a scenario waits for.
pub(crate) fn add_story_host(simulation: &mut Simulation) -> HostId {
    simulation.host("story", IpAddr::from([10, 0, 2, 1]), 1)
}

/// Starts a process on `host` that runs `main`.
pub fn run_process<F>(
    simulation: &mut Simulation,
    host: HostId,
    main: impl Fn(Reactor) -> F + 'static,
) where
    F: Future<Output = ()> + 'static,
{
    let main = Rc::new(main);
    simulation.start(host, move |reactor| {
        let main = main.clone();
        async move {
            main(reactor).await;
            Ok(())
        }
    });
}
