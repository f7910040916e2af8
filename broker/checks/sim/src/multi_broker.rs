//! A simulated cluster of several brokers and the hosts of its clients. Each broker has a host with
//! a disk, a clock and shards of its own. A story starts and ends them one by one, cuts their
//! networks and takes their disks away.
//!
//! Order of reading: this file harms the brokers; [`seeds`] draws whole runs; `disks`
//! reads what stopped brokers leave behind, which the invariants of this folder compare.

pub mod backups;
mod balancing;
mod browser;
mod clones;
#[cfg(test)]
mod contradictions;
mod crowding;
mod disks;
mod endpoints;
mod growing;
mod guarded;
mod images_are_equal;
mod library;
mod logins;
mod managed;
mod mirroring;
mod mixed_group;
pub mod network;
mod object_store;
mod one_leader_in_an_epoch;
mod operator;
mod proxies;
mod queues;
mod replicas_are_equal;
mod rest;
pub mod scale;
#[cfg(test)]
mod scenarios;
mod schemas;
mod secured;
pub mod seeds;
mod streams;
mod tables;
mod tenants;
#[cfg(test)]
mod tests;
mod watcher;
mod widening;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use ringlane_controller::ClusterImage;
use ringlane_reactor::Queue;
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, DiskFaults, HostId, Options, Simulation};

use crate::client::{Bootstrap, Client, Elections, PartitionDescription};
use crate::cluster::{World, add_client_host, add_story_host};
use crate::member::{self, CONTROLLER_PORT, Member, START_MAX, STOP_MAX, address};
use crate::oracle::PartitionName;
use disks::StoredLog;

/// The virtual time that replicas may take to be in sync once nothing keeps them from it.
const SYNC_MAX: Duration = Duration::from_secs(120);
/// Further brokers are no controllers.
const CONTROLLERS_MAX: i32 = 5;
/// Part of the error with which a broker exits that could not hand over.
const NO_SUCCESSOR: &str = "are left without a new leader";
/// How often it is looked whether they are.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Several brokers, numbered from 1 by their `node.id`, and the hosts of their clients.
pub struct Brokers {
    /// The world that they are in.
    pub simulation: Simulation,
    members: Vec<Member>,
    settings: Vec<String>,
    elections: Elections,
    clients: Vec<HostId>,
    story: HostId,
}

/// What a `server.properties` for a cluster of `count` brokers says.
fn settings(count: i32) -> Vec<String> {
    let voter = |node| format!("{node}@{}", address(node, CONTROLLER_PORT));
    let voters: Vec<String> = (1..=count.min(CONTROLLERS_MAX)).map(voter).collect();
    let replicas = count.min(3);
    vec![
        "process.roles=broker,controller".to_owned(),
        format!("controller.quorum.voters={}", voters.join(",")),
        "controller.listener.names=CONTROLLER".to_owned(),
        "inter.broker.listener.name=PLAINTEXT".to_owned(),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned(),
        format!("default.replication.factor={replicas}"),
        format!("offsets.topic.replication.factor={replicas}"),
        format!("min.insync.replicas={}", count.min(2)),
    ]
}

impl Brokers {
    /// A world with `count` brokers of two shards each, not started.
    pub fn new(options: Options, count: i32) -> Self {
        let mut brokers = Self::of(options, (1..=count).map(Some), settings(count));
        let others = brokers.members.iter_mut().skip(CONTROLLERS_MAX as usize);
        others.for_each(|member| member.is_controller = false);
        brokers
    }

    /// A world with one broker that has no quorum configured, not started. It is node 1 here.
    fn standalone(options: Options) -> Self {
        Self::of(options, [None].into_iter(), Vec::new())
    }

    fn of(options: Options, ids: impl Iterator<Item = Option<i32>>, settings: Vec<String>) -> Self {
        let mut simulation = Simulation::new(options);
        let members = ids.map(|node| Member::new(&mut simulation, node, 2)).collect();
        let (story, elections) = (add_story_host(&mut simulation), Elections::default());
        Self { simulation, members, settings, elections, clients: vec![story], story }
    }

    /// A world without faults and three brokers that serve: where most scenarios begin.
    pub fn serving(seed: u64) -> Self {
        let mut brokers = Self::new(Options::seed(seed), 3);
        brokers.start();
        brokers
    }

    /// The `node.id` of each broker.
    pub fn nodes(&self) -> RangeInclusive<i32> {
        1..=self.members.len() as i32
    }

    /// The `node.id` of each broker that is a controller, too.
    fn controllers(&self) -> RangeInclusive<i32> {
        1..=CONTROLLERS_MAX.min(*self.nodes().end())
    }

    /// The `node.id` of the broker with that address.
    ///
    /// # Panics
    /// When none has it.
    pub fn node_at(&self, address: SocketAddr) -> i32 {
        let found = self.nodes().find(|node| self.member(*node).address == address);
        found.expect("it is a broker's address")
    }

    fn member(&self, node: i32) -> &Member {
        &self.members[node as usize - 1]
    }

    fn member_mut(&mut self, node: i32) -> &mut Member {
        &mut self.members[node as usize - 1]
    }

    // Lives of brokers.

    /// From their next start on all brokers have this setting, whatever they had.
    pub fn set(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    /// From their next start on the brokers have their own defaults for the numbers of replicas.
    pub fn unset_replication(&mut self) {
        let keys = ["default.replication.factor", "offsets.topic.replication.factor", "min.insync"];
        self.settings.retain(|setting| !keys.iter().any(|key| setting.starts_with(key)));
    }

    /// From their next start on all brokers have a second log directory. Returns the paths of both.
    pub fn add_directories(&mut self) -> [String; 2] {
        self.members.iter_mut().for_each(|member| member.has_second = true);
        [self.members[0].data.clone(), self.members[0].second()]
    }

    /// From its next start on that broker has `shards` shards.
    pub fn set_shards(&mut self, node: i32, shards: u16) {
        self.members[node as usize - 1].set_shards(&mut self.simulation, shards);
    }

    /// Starts a broker without waiting for it to serve.
    ///
    /// # Panics
    /// When its last process ended by itself with an error.
    pub fn boot(&mut self, node: i32) {
        self.assert_well(node);
        self.members[node as usize - 1].boot(&mut self.simulation, node, &self.settings);
    }

    /// Starts the brokers that do not run, and waits until all serve.
    ///
    /// # Panics
    /// When one ends, or does not serve in time.
    pub fn start(&mut self) {
        for node in self.nodes() {
            if !self.is_running(node) {
                self.boot(node);
            }
        }
        let decided = member::wait_until_ready(&mut self.simulation, &self.members);
        for node in self.nodes() {
            self.assert_well(node);
            let serves = self.is_running(node) && self.member(node).is_ready();
            assert!(
                serves,
                "bounded: broker {node} does not serve; {START_MAX:?} decided: {decided}"
            );
        }
    }

    /// Whether a broker's process is there.
    pub fn is_running(&self, node: i32) -> bool {
        self.simulation.is_running(self.member(node).host)
    }

    /// Panics when a broker has ended by itself with an error.
    fn assert_well(&self, node: i32) {
        if let Some(Err(why)) = self.simulation.exit(self.member(node).host) {
            // A shutdown beside other faults may find no successor, which its exit reports.
            let may_fail = self.member(node).may_fail || why.contains(NO_SUCCESSOR);
            assert!(may_fail, "bounded: broker {node} has ended by itself: {why}");
        }
    }

    /// Ends a broker's process at once.
    pub fn crash(&mut self, node: i32, kind: CrashKind) {
        self.assert_well(node);
        let host = self.member(node).host;
        self.simulation.crash(host, kind);
    }

    /// Ends a broker's process at its next disk operation but `operations`. Waits for that, or for
    /// `limit`.
    pub fn crash_at(&mut self, node: i32, operations: u64, kind: CrashKind, limit: Duration) {
        self.members[node as usize - 1].crash_at(&mut self.simulation, operations, kind, limit);
    }

    /// Asks brokers to stop, all at the same time, and waits until they have.
    ///
    /// # Panics
    /// When one does not, or ends with an error.
    pub fn stop(&mut self, nodes: impl IntoIterator<Item = i32>) {
        let members =
            Vec::from_iter(nodes.into_iter().map(|node| &self.members[node as usize - 1]));
        let stopped = member::stop(&mut self.simulation, &members, STOP_MAX);
        assert!(stopped, "bounded: a broker does not stop");
        self.nodes().for_each(|node| self.assert_well(node));
    }

    /// Asks a broker to stop, and kills it if that takes longer than `patience`. Service managers
    /// do the same.
    pub fn stop_or_kill(&mut self, node: i32, patience: Duration) {
        if !member::stop(&mut self.simulation, &[&self.members[node as usize - 1]], patience) {
            self.crash(node, CrashKind::Process);
        }
        self.assert_well(node);
    }

    /// Takes the disk of a broker that does not run. It comes back with an empty one.
    ///
    /// # Panics
    /// When it runs.
    pub fn lose_disk(&mut self, node: i32) {
        assert!(!self.is_running(node), "broker {node} still uses its disk");
        let member = &mut self.members[node as usize - 1];
        member.data.push_str("-again");
        self.simulation.create_dir(member.host, &member.data).expect("an empty disk");
    }

    /// What a broker that has stopped in order leaves of clients' topics.
    fn logs(&self, node: i32) -> BTreeMap<PartitionName, StoredLog> {
        let member = self.member(node);
        let of = |data: &str| disks::logs(&self.simulation, member.host, data);
        of(&member.data).into_iter().chain(of(&member.second())).collect()
    }

    /// The cluster image that a broker leaves that has stopped.
    fn image(&mut self, node: i32) -> ClusterImage {
        let (host, data) = (self.member(node).host, self.member(node).data.clone());
        let read = move |reactor| images_are_equal::read(reactor, data);
        let image = self.simulation.block_on(host, read);
        // The process that read it.
        self.simulation.crash(host, CrashKind::Process);
        image
    }

    // What happens to their hosts.

    /// Holds all that one broker sends to another. Both ways takes two calls.
    pub fn cut(&mut self, from: i32, to: i32) {
        let hosts = (self.member(from).host, self.member(to).host);
        self.simulation.partition_one_way(hosts.0, hosts.1);
    }

    /// Holds all that a broker and the other brokers send each other. Clients still reach it.
    pub fn isolate(&mut self, node: i32) {
        for other in self.nodes().filter(|other| *other != node) {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    /// Holds all that a broker sends and is sent, as if its process stood still.
    pub fn stall(&mut self, node: i32) {
        self.isolate(node);
        let host = self.member(node).host;
        for client in &self.clients {
            self.simulation.partition(host, *client);
        }
    }

    /// Lets everything through again.
    pub fn heal(&mut self) {
        let brokers = self.members.iter().map(|member| member.host);
        let all: Vec<HostId> = brokers.chain(self.clients.iter().copied()).collect();
        for (index, a) in all.iter().enumerate() {
            // A broker may also have been cut off from its own listeners.
            all[..=index].iter().for_each(|b| self.simulation.heal(*a, *b));
        }
    }

    /// From now on the longest ordinary operation of a broker's disk takes that long.
    pub fn set_disk_latency(&mut self, node: i32, latency_max: Duration) {
        let host = self.member(node).host;
        let faults = DiskFaults { latency_max, ..self.simulation.disk_faults(host) };
        self.simulation.set_disk_faults(host, faults);
    }

    /// From now on each step of a broker's tasks takes that long, one after the other.
    pub fn set_step_time(&mut self, node: i32, step_time: Duration) {
        let host = self.member(node).host;
        self.simulation.set_step_time(host, step_time);
    }

    /// From now on each step for a client waits that long on every shard of a broker.
    pub fn set_crowd(&mut self, node: i32, wait: Duration) {
        // The broker may have more shards after its next start.
        let (host, shards) = (self.member(node).host, 0..128);
        for shard in shards.map(ringlane_reactor::ShardId) {
            for priority in [Queue::Client, Queue::Bulk] {
                self.simulation.set_crowd(host, (shard, priority), wait);
            }
        }
    }

    /// Moves a broker's wall clock.
    pub fn jump_wall_clock(&mut self, node: i32, by_ms: i64) {
        let host = self.member(node).host;
        self.simulation.jump_wall_clock(host, by_ms);
    }

    // Their clients.

    /// Runs `act` as a client that follows leaders, until it is done.
    pub fn client<T, F>(&mut self, act: impl FnOnce(Client) -> F + 'static) -> T
    where
        T: 'static,
        F: Future<Output = T> + 'static,
    {
        let bootstrap = self.bootstrap();
        self.simulation.block_on(self.story, move |reactor| act(Client::of(&reactor, &bootstrap)))
    }

    /// Runs `act` as a client that speaks with one broker alone, until it is done.
    pub fn client_of<T, F>(&mut self, node: i32, act: impl FnOnce(Client) -> F + 'static) -> T
    where
        T: 'static,
        F: Future<Output = T> + 'static,
    {
        let address = self.member(node).address;
        self.simulation.block_on(self.story, move |reactor| act(Client::new(&reactor, address)))
    }

    /// Waits until every running broker says that all partitions have leaders and all replicas are
    /// in sync, and returns the partitions.
    ///
    /// # Panics
    /// When that takes too long.
    pub fn wait_in_sync(&mut self) -> Vec<PartitionDescription> {
        let running = self.nodes().filter(|node| self.is_running(*node));
        let addresses: Vec<SocketAddr> = running.map(|node| self.member(node).address).collect();
        let waited = self.client(|client| in_sync(client.reactor().clone(), addresses));
        waited.unwrap_or_else(|mut last| {
            last.retain(|partition| !partition.is_whole());
            panic!("bounded: not in sync after {SYNC_MAX:?}: {last:?}")
        })
    }

    /// Waits until every running broker knows that `node` is gone. Others lead in its place then.
    ///
    /// # Panics
    /// When that takes too long.
    pub fn wait_without(&mut self, node: i32) {
        let others: Vec<i32> = self.nodes().filter(|other| self.is_running(*other)).collect();
        for other in others {
            let missed = self.client_of(other, move |mut client| async move {
                let reactor = client.reactor().clone();
                let missed = async {
                    while client.brokers().await.is_none_or(|brokers| brokers.contains(&node)) {
                        client.back_off().await;
                    }
                };
                reactor.timeout(SYNC_MAX, missed).await
            });
            assert!(missed.is_ok(), "bounded: broker {other} takes {node} for alive");
        }
    }
}

impl World for Brokers {
    fn simulation(&mut self) -> &mut Simulation {
        &mut self.simulation
    }

    fn client_host(&mut self) -> HostId {
        let host = add_client_host(&mut self.simulation, self.clients.len());
        self.clients.push(host);
        host
    }

    fn bootstrap(&self) -> Bootstrap {
        if self.members[0].is_standalone {
            return Bootstrap::One(self.members[0].address);
        }
        let addresses = self.members.iter().map(|member| member.address);
        Bootstrap::Several(addresses.collect(), self.elections.clone())
    }
}

/// Waits until all of these brokers tell the same, and no replica is missing. Else returns what the
/// last one said.
async fn in_sync(
    reactor: Reactor,
    brokers: Vec<SocketAddr>,
) -> Result<Vec<PartitionDescription>, Vec<PartitionDescription>> {
    let deadline = reactor.now() + SYNC_MAX;
    let mut clients: Vec<Client> =
        brokers.iter().map(|broker| Client::new(&reactor, *broker)).collect();
    loop {
        let mut answers = Vec::new();
        for client in &mut clients {
            answers.push(client.partitions().await.ok());
        }
        let last = answers.pop().expect("a broker runs");
        let are_equal = answers.iter().all(|other| *other == last);
        match last {
            Some(last) if are_equal && last.iter().all(PartitionDescription::is_whole) => {
                return Ok(last);
            }
            last if reactor.now() >= deadline => return Err(last.unwrap_or_default()),
            _ => reactor.sleep(LOOK_INTERVAL).await,
        }
    }
}
