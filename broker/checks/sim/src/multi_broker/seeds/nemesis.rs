//! Injects faults into a cluster and ends them. No acknowledged record may be lost, so a fault
//! that destroys data waits until other replicas have that data.

mod disks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, DiskFaults, NetworkFaults, Options};

use super::tiered;
use crate::cleanup::UNCLEAN_TOPIC;
use crate::client::PartitionDescription;
use crate::coverage;
use crate::faults::Fault;
use crate::member::{CLIENT_PORT, CONTROLLER_PORT, START_MAX};
use crate::multi_broker::backups::Backup;
use crate::multi_broker::clones::Clones;
use crate::multi_broker::{Brokers, network, operator};
use crate::oracle::Oracle;
use crate::seeds::{draw_shards, run_turns};

/// The longest time between two faults. Some pass before anybody notices.
const PAUSE_MS_MAX: u64 = 4_000;
/// A crash falls on one of so many disk operations.
pub(super) const CRASH_OPERATIONS_MAX: u64 = 250;
/// How long it may take until that operation comes.
const CRASH_WAIT_MAX: Duration = Duration::from_millis(1_500);
/// How long a broker that has failed may take to exit.
const EXIT_MAX: Duration = Duration::from_secs(2);
/// A cluster with faults may not respond at all.
const METADATA_WAIT_MAX: Duration = Duration::from_secs(2);
/// A broker starts, and the controller waits 3 s for the other replicas.
const UNCLEAN_ELECTION_DELAY: Duration = Duration::from_secs(4);
/// Long enough for a broker to be fenced because it gets no metadata.
const FIREWALL_DURATION: Duration = Duration::from_secs(13);
/// systemd waits that long (`TimeoutStopSec`).
const STOP_PATIENCE: Duration = Duration::from_secs(90);

pub(super) struct Nemesis {
    pub(super) brokers: Brokers,
    pub(super) rng: Rng,
    pub(super) deaths: u64,
    oracle: Oracle,
    options: Options,
    /// A page cache was lost, and not all replicas were in sync since.
    has_lost_power: bool,
    /// Brokers whose disks return errors.
    failing: BTreeSet<i32>,
    /// Brokers that have met EIO, which takes logs offline until a restart.
    need_restart: BTreeSet<i32>,
    /// Brokers whose disk failed during startup. A directory or a log that cannot be recovered,
    /// even for lack of space, is offline until a restart.
    started_badly: BTreeSet<i32>,
    /// Each with whether its node may have been the only voter.
    backups: BTreeMap<i32, (Backup, bool)>,
    /// A segment was damaged, and may not be repaired yet.
    has_damage: bool,
    /// All brokers have served together since the last change of an address.
    have_all_served: bool,
    /// The controllers that may have lost their votes.
    removed_voters: BTreeSet<i32>,
    clones: Option<Clones>,
}

impl Nemesis {
    pub(super) fn new(brokers: Brokers, options: Options, oracle: Oracle, rng: Rng) -> Self {
        Self {
            brokers,
            rng,
            deaths: 0,
            oracle,
            options,
            has_lost_power: false,
            failing: BTreeSet::new(),
            need_restart: BTreeSet::new(),
            started_badly: BTreeSet::new(),
            backups: BTreeMap::new(),
            has_damage: false,
            have_all_served: false,
            removed_voters: BTreeSet::new(),
            clones: None,
        }
    }

    pub(super) fn draw_node(&mut self) -> i32 {
        // In a large cluster, few faults would meet a controller otherwise.
        let (all, controllers) = (self.brokers.nodes(), self.brokers.controllers());
        let nodes = if all != controllers && self.rng.one_in(3) { controllers } else { all };
        1 + self.rng.below(nodes.count() as u64) as i32
    }

    pub(super) fn pause(&mut self) {
        let ms = self.rng.below(PAUSE_MS_MAX);
        self.brokers.simulation.run_for(Duration::from_millis(ms));
    }

    /// Injects `fault` at any broker.
    pub(super) fn inject(&mut self, fault: Fault) {
        let node = self.draw_node();
        tracing::info!(?fault, node, now = ?self.brokers.simulation.now(), "injecting");
        match fault {
            Fault::Kill => self.crash(node, CrashKind::Process),
            Fault::PowerCut => self.crash(node, CrashKind::Power),
            Fault::Stop => self.brokers.stop_or_kill(node, STOP_PATIENCE),
            Fault::Partition => self.partition(node),
            Fault::Isolation => self.brokers.isolate(node),
            Fault::Firewall | Fault::NewConnectionsBlocked | Fault::ConnectionsRefused => {
                self.add_firewall(node, fault)
            }
            Fault::BadReads => self.spoil_reads(node),
            Fault::Stall => self.brokers.stall(node),
            Fault::ClockJump => {
                let by_ms = self.rng.below(7_200_000) as i64 - 3_600_000;
                self.brokers.jump_wall_clock(node, by_ms);
                if by_ms % 4 == 0 {
                    // No broker can contradict this step, which would make every producer expire.
                    let nodes = self.brokers.nodes();
                    nodes.for_each(|node| self.brokers.jump_wall_clock(node, 2 * 86_400_000));
                }
            }
            Fault::SlowDisk => {
                let latency_max = Duration::from_millis(1 << self.rng.below(11));
                self.brokers.set_disk_latency(node, latency_max);
            }
            Fault::SlowCpu if self.rng.one_in(3) => self.crowd(node),
            Fault::SlowCpu => self.slow_down(node),
            Fault::Latency => self.add_latency(node),
            Fault::RouteChange => self.change_routes(node),
            Fault::NarrowLink | Fault::CompetingFlow => self.narrow_links(node, fault),
            Fault::LargePacketsDropped => {
                network::drop_large_packets(&mut self.brokers, node);
                (0..self.rng.below(6)).for_each(|_| self.pause());
            }
            Fault::SlowDns => {
                let delay = Duration::from_millis(self.rng.below(10_000));
                self.brokers.simulation.set_lookup_delay(&network::name(node), delay);
            }
            Fault::NewAddress => self.change_address(node),
            // These count themselves, because they may find nothing to act on.
            Fault::Silence => return self.silence(node),
            Fault::VoterChange => return self.change_voter(node),
            Fault::Damage => return self.damage(node),
            Fault::UncleanElection => return self.elect_uncleanly(UNCLEAN_TOPIC),
            Fault::ClonedNode => return self.run_clones(vec![node], fault),
            Fault::ClonedCluster => {
                return self.run_clones(self.brokers.controllers().collect(), fault);
            }
            Fault::Restore => self.restore(node),
            Fault::RecentSnapshot => self.restore_recent_snapshot(node),
            Fault::ForeignDirectory => self.boot_on_foreign_directory(node),
            Fault::LostDisk => self.lose_disk(node),
            Fault::RemovedDirectory => self.remove_directory(node),
            Fault::LinkedLogs => self.link_logs(node),
            Fault::HungDisk => self.hang_disk(node),
            Fault::Unmount => self.unmount(node),
            Fault::FullDisk | Fault::NoDescriptors | Fault::IoError => self.fail_disk(node, fault),
            _ => unreachable!("{fault:?} is continuous"),
        }
        coverage::count(fault);
    }

    /// Starts copies of the controllers among `nodes`, twice. They run on during the next faults.
    fn run_clones(&mut self, mut nodes: Vec<i32>, fault: Fault) {
        // A node that has never served may have no data that makes it a part of its cluster.
        nodes.retain(|node| {
            self.brokers.controllers().contains(node) && self.brokers.member(*node).is_ready()
        });
        let Some(&first) = nodes.first() else { return };
        let mut clones = self.clones.take().unwrap_or_else(|| Clones::new(&mut self.brokers));
        clones.restore(&mut self.brokers, nodes);
        clones.boot(&mut self.brokers);
        if self.rng.one_in(2) {
            self.end_process(first);
        }
        (0..2).for_each(|_| self.pause());
        if clones.delete_topics(&mut self.brokers) || fault == Fault::ClonedNode {
            coverage::count(fault);
        }
        self.pause();
        clones.boot(&mut self.brokers);
        self.clones = Some(clones);
    }

    fn silence(&mut self, node: i32) {
        let other = node % self.brokers.nodes().end() + 1;
        if other != node && network::silence(&mut self.brokers, node, other) > 0 {
            coverage::count(Fault::Silence);
        }
    }

    /// Blocks one direction between a broker and one other or all, on one port or on all.
    fn add_firewall(&mut self, node: i32, fault: Fault) {
        let one = self.draw_node();
        let others = if self.rng.one_in(3) { one..=one } else { self.brokers.nodes() };
        let port = [None, Some(CONTROLLER_PORT), Some(CLIENT_PORT)][self.rng.below(3) as usize];
        let is_outgoing = self.rng.one_in(3);
        tracing::info!(node, ?others, port, is_outgoing, "a firewall drops connections");
        for other in others.filter(|other| *other != node) {
            let (own, other) = (self.brokers.member(node).host, self.brokers.member(other).host);
            let (from, to) = if is_outgoing { (own, other) } else { (other, own) };
            match fault {
                Fault::Firewall => self.brokers.simulation.block_connections(from, to, port),
                Fault::ConnectionsRefused => {
                    self.brokers.simulation.refuse_connections(from, to, port)
                }
                _ => self.brokers.simulation.block_new_connections(from, to, port),
            }
        }
        if self.rng.one_in(2) {
            self.brokers.simulation.run_for(FIREWALL_DURATION);
        }
    }

    /// From a link that the workload fills to one that it hardly notices.
    fn narrow_links(&mut self, node: i32, fault: Fault) {
        let (rate, queue) =
            (4_000 << self.rng.below(8), Duration::from_millis(50 << self.rng.below(7)));
        let is_outgoing = self.rng.one_in(2);
        for other in self.brokers.nodes().filter(|other| *other != node) {
            let (from, to) = if is_outgoing { (node, other) } else { (other, node) };
            network::narrow(&mut self.brokers, (from, to), rate, queue);
            if fault == Fault::CompetingFlow {
                network::add_competing_flow(&mut self.brokers, (from, to));
            }
        }
        self.pause();
    }

    /// The last route is short, and stays.
    fn change_routes(&mut self, node: i32) {
        for ms_max in [700, 200, 20] {
            let round_trip = Duration::from_millis(self.rng.below(ms_max));
            network::set_round_trip(&mut self.brokers, node, round_trip);
            self.pause();
        }
    }

    /// Moves one broker away from the others, or all from each other, for the rest of the run.
    fn add_latency(&mut self, node: i32) {
        let round_trip = Duration::from_millis(200 >> self.rng.below(4));
        for node in if self.rng.one_in(2) { node..=node } else { self.brokers.nodes() } {
            network::set_round_trip(&mut self.brokers, node, round_trip);
        }
    }

    /// From a busy host, with steps of 50 µs, to one that cannot even keep up with its timers.
    fn slow_down(&mut self, node: i32) {
        let step_time = Duration::from_micros(50 << self.rng.below(8));
        let all = [node..=node, self.brokers.controllers(), self.brokers.nodes()];
        let slow = all[self.rng.below(3) as usize].clone();
        slow.clone().for_each(|node| self.brokers.set_step_time(node, step_time));
        self.pause();
        if self.rng.one_in(2) {
            let victim = self.draw_node();
            self.kill(victim, CrashKind::Process);
        }
        (0..3).for_each(|_| self.pause());
        // The next faults meet brokers that are merely busy: some of those wait for a startup.
        let lasting = step_time.min(Duration::from_micros(100));
        slow.for_each(|node| self.brokers.set_step_time(node, lasting));
    }

    /// Clients saturate a broker, and the work for other nodes overtakes theirs by up to 256 ms.
    fn crowd(&mut self, node: i32) {
        self.brokers.set_crowd(node, Duration::from_millis(2 << self.rng.below(8)));
        self.pause();
        if self.rng.one_in(2) {
            let victim = self.draw_node();
            self.kill(victim, CrashKind::Process);
        }
        self.pause();
        self.brokers.set_crowd(node, Duration::from_millis(1));
    }

    fn change_address(&mut self, node: i32) {
        // A cluster whose original nodes have all moved looks like a restored copy, and only reads
        // its bucket until an operator's takeover.
        if tiered::is_on(&self.brokers) && !self.have_all_served {
            self.calm();
        }
        self.have_all_served = false;
        self.end_process(node);
        // Resets and closes leave from the old address.
        self.brokers.simulation.run_for(Duration::from_millis(self.rng.below(500)));
        network::change_address(&mut self.brokers, node);
    }

    fn change_voter(&mut self, node: i32) {
        let node = (node - 1) % self.brokers.controllers().end() + 1;
        let votes = !self.removed_voters.insert(node);
        let changed = operator::try_set_voter(&mut self.brokers, node, votes);
        tracing::info!(node, votes, ?changed, "voter change");
        if changed.is_ok_and(|has_changed| has_changed) {
            coverage::count(Fault::VoterChange);
        }
    }

    /// Lets two replicas of a topic with unclean elections lead in turns, each while the other is
    /// down. The consumers of [`UNCLEAN_TOPIC`] count the fault when they detect a truncation.
    pub(super) fn elect_uncleanly(&mut self, topic: &str) {
        let partitions = self.brokers.client(async |mut client| {
            let reactor = client.reactor().clone();
            reactor.timeout(METADATA_WAIT_MAX, client.partitions()).await.ok()?.ok()
        });
        let found = partitions.into_iter().flatten().find(|one| one.topic == topic);
        let Some(PartitionDescription { leader: Some(mut leader), replicas, .. }) = found else {
            return;
        };
        let Some(mut follower) = replicas.into_iter().find(|node| *node != leader) else { return };
        self.end_process(follower);
        for _ in 0..=self.rng.below(3) {
            self.pause();
            self.end_process(leader);
            self.boot(follower);
            self.brokers.simulation.run_for(UNCLEAN_ELECTION_DELAY);
            std::mem::swap(&mut leader, &mut follower);
        }
    }

    /// Ends a broker's process in any way.
    fn end_process(&mut self, node: i32) {
        match self.rng.below(4) {
            0 => self.kill(node, CrashKind::Power),
            1 => self.kill(node, CrashKind::Process),
            _ => self.brokers.stop_or_kill(node, STOP_PATIENCE),
        }
    }

    fn partition(&mut self, node: i32) {
        let other = self.draw_node();
        self.brokers.cut(node, other);
        if self.rng.one_in(2) {
            self.brokers.cut(other, node);
        }
    }

    /// Crashes a broker at one of its next disk operations or at any turn, sometimes with another.
    fn crash(&mut self, node: i32, kind: CrashKind) {
        if self.brokers.is_running(node) && self.rng.one_in(2) {
            let operations = self.rng.below(CRASH_OPERATIONS_MAX);
            self.brokers.crash_at(node, operations, kind, CRASH_WAIT_MAX);
        } else {
            run_turns(&mut self.brokers.simulation, &mut self.rng);
        }
        self.kill(node, kind);
        if self.rng.one_in(4) {
            let other = self.draw_node();
            self.kill(other, kind);
        }
    }

    pub(super) fn kill(&mut self, node: i32, kind: CrashKind) {
        tracing::info!(node, ?kind, now = ?self.brokers.simulation.now(), "crash");
        self.deaths += 1;
        self.brokers.crash(node, kind);
        // The cluster cannot tell whether a crash has cost the page cache, and two replicas may be
        // all that had a record.
        if self.has_lost_power || kind == CrashKind::Power {
            self.lose_page_cache();
        }
    }

    fn lose_page_cache(&mut self) {
        // A standalone broker has no replica that could still lack what it has lost.
        self.has_lost_power = !self.brokers.member(1).is_standalone;
        self.oracle.power_went();
    }

    fn boot(&mut self, node: i32) {
        tracing::info!(node, now = ?self.brokers.simulation.now(), "booting");
        // A failed sync loses pages of the cache, and an exit with an error counts as a crash.
        self.has_lost_power |= self.need_restart.contains(&node);
        if self.has_lost_power && self.brokers.member(node).may_fail {
            self.oracle.power_went();
        }
        self.brokers.boot(node);
        if self.failing.contains(&node) {
            self.note_failing_startup(node);
        } else {
            self.started_badly.remove(&node);
            self.brokers.member_mut(node).may_fail = false;
            self.need_restart.remove(&node);
        }
    }

    fn note_failing_startup(&mut self, node: i32) {
        if !self.brokers.member(node).is_ready() {
            self.started_badly.insert(node);
        }
    }

    /// Ends some of the faults.
    pub(super) fn relieve(&mut self) {
        for node in self.brokers.nodes() {
            if self.rng.one_in(2) {
                self.repair_disk(node);
            }
            if !self.brokers.is_running(node) && self.rng.one_in(2) {
                if self.rng.one_in(4) {
                    self.brokers.set_shards(node, draw_shards(&mut self.rng));
                }
                self.boot(node);
            }
        }
        if self.rng.one_in(2) {
            tracing::info!("healing the network");
            self.brokers.heal();
        }
    }

    /// Ends all faults except latency, and waits until every broker serves.
    pub(super) fn calm(&mut self) {
        tracing::info!(now = ?self.brokers.simulation.now(), "ending all faults");
        self.brokers.simulation.set_network_faults(NetworkFaults::default());
        self.brokers.heal();
        for node in self.brokers.nodes() {
            self.repair_disk(node);
            self.brokers.simulation.set_lookup_delay(&network::name(node), Duration::ZERO);
            self.brokers.set_disk_latency(node, DiskFaults::default().latency_max);
            self.brokers.set_step_time(node, Duration::ZERO);
            self.brokers.set_crowd(node, Duration::ZERO);
        }
        for node in &self.need_restart | &self.started_badly {
            self.brokers.stop_or_kill(node, STOP_PATIENCE);
        }
        self.restart_failed();
        self.brokers.start();
        self.have_all_served = true;
        self.clones.iter().for_each(|clones| clones.stop(&mut self.brokers));
        if !std::mem::take(&mut self.removed_voters).is_empty() {
            self.brokers.wait_in_sync();
            operator::restore_voters(&mut self.brokers);
        }
    }

    /// Boots the stopped brokers, and those that still exit because of an earlier disk error.
    fn restart_failed(&mut self) {
        self.boot_stopped();
        let deadline = self.brokers.simulation.now() + START_MAX;
        while self.brokers.members.iter().any(|member| member.may_fail) {
            let is_late = self.brokers.simulation.now() >= deadline;
            let have_started = self.brokers.members.iter().all(|member| member.is_ready());
            self.brokers.simulation.run_for(EXIT_MAX);
            self.boot_stopped();
            if have_started || is_late {
                self.brokers.members.iter_mut().for_each(|member| member.may_fail = false);
            }
        }
    }

    pub(super) fn boot_stopped(&mut self) {
        for node in self.brokers.nodes() {
            if !self.brokers.is_running(node) {
                self.boot(node);
            }
        }
    }

    pub(super) fn wait_in_sync(&mut self) {
        self.brokers.wait_in_sync();
        self.has_lost_power = false;
    }
}
