//! Injects faults into a cluster and ends them. No acknowledged record may be lost, so a fault
//! that destroys data waits until other replicas have that data.

use std::collections::BTreeSet;
use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, DiskFaults, NetworkFaults, Options};

use crate::coverage;
use crate::faults::Fault;
use crate::oracle::Oracle;
use crate::seeds::{draw_shards, run_turns};
use crate::several::Brokers;

/// The longest time between two faults. Some pass before anybody notices.
const PAUSE_MS_MAX: u64 = 4_000;
/// A crash falls on one of so many disk operations.
const CRASH_OPERATIONS_MAX: u64 = 250;
/// How long it may take until that operation comes.
const CRASH_WAIT_MAX: Duration = Duration::from_millis(1_500);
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
        }
    }

    pub(super) fn draw_node(&mut self) -> i32 {
        1 + self.rng.below(self.brokers.nodes().count() as u64) as i32
    }

    pub(super) fn pause(&mut self) {
        let ms = self.rng.below(PAUSE_MS_MAX);
        self.brokers.simulation.run_for(Duration::from_millis(ms));
    }

    /// Injects `fault` at any broker.
    pub(super) fn inject(&mut self, fault: Fault) {
        let node = self.draw_node();
        tracing::info!(?fault, node, now = ?self.brokers.simulation.now(), "injecting");
        coverage::count(fault);
        match fault {
            Fault::Kill => self.crash(node, CrashKind::Process),
            Fault::PowerCut => self.crash(node, CrashKind::Power),
            Fault::Stop => self.brokers.stop_or_kill(node, STOP_PATIENCE),
            Fault::Partition => self.partition(node),
            Fault::Isolation => self.brokers.isolate(node),
            Fault::Stall => self.brokers.stall(node),
            Fault::ClockJump => {
                let by_ms = self.rng.below(7_200_000) as i64 - 3_600_000;
                self.brokers.jump_wall_clock(node, by_ms);
            }
            Fault::SlowDisk => {
                let latency_max = Duration::from_millis(1 << self.rng.below(11));
                self.brokers.set_disk_latency(node, latency_max);
            }
            Fault::LostDisk => self.lose_disk(node),
            Fault::FullDisk | Fault::NoDescriptors | Fault::IoError => self.fail_disk(node, fault),
            _ => unreachable!("{fault:?} is continuous"),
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
        self.has_lost_power |= kind == CrashKind::Power;
        if self.has_lost_power {
            self.oracle.power_went();
        }
    }

    /// Waits until the others have all that this broker has, and takes its disk. They notice that
    /// before anything else happens: with `min.insync.replicas=1` a second death in that moment
    /// costs records.
    fn lose_disk(&mut self, node: i32) {
        self.calm();
        self.wait_in_sync();
        self.kill(node, CrashKind::Power);
        self.brokers.lose_disk(node);
        self.brokers.wait_without(node);
        self.brokers.simulation.set_network_faults(self.options.network);
    }

    fn fail_disk(&mut self, node: i32, fault: Fault) {
        let host = self.brokers.member(node).host;
        let simulation = &mut self.brokers.simulation;
        let mut faults = simulation.disk_faults(host);
        let one_in = 1 << self.rng.below(8);
        match (fault, self.rng.below(4)) {
            (Fault::FullDisk, pages) => {
                faults.capacity_bytes = simulation.disk_bytes(host) + pages * 4096;
            }
            (Fault::NoDescriptors, _) => faults.no_descriptors = true,
            (_, 0) => faults.sync_error_one_in = one_in,
            (_, 1) => faults.read_error_one_in = one_in,
            _ => faults.write_error_one_in = one_in,
        }
        tracing::info!(node, ?faults, "the disk fails");
        simulation.set_disk_faults(host, faults);
        self.brokers.member_mut(node).may_fail = true;
        self.failing.insert(node);
        if fault == Fault::IoError {
            self.need_restart.insert(node);
        }
        // A short failure lets the append after a failed one succeed.
        if self.rng.one_in(3) {
            self.brokers.simulation.run_for(Duration::from_millis(self.rng.below(1_000)));
            self.repair_disk(node);
        }
    }

    fn repair_disk(&mut self, node: i32) {
        if self.failing.remove(&node) {
            tracing::info!(node, now = ?self.brokers.simulation.now(), "the disk works again");
            let host = self.brokers.member(node).host;
            self.brokers.simulation.set_disk_faults(host, self.options.disk);
        }
    }

    fn boot(&mut self, node: i32) {
        tracing::info!(node, now = ?self.brokers.simulation.now(), "booting");
        // A failed sync loses pages of the cache, and an exit with an error counts as a crash.
        self.has_lost_power |= self.need_restart.contains(&node);
        if self.has_lost_power && self.brokers.member(node).may_fail {
            self.oracle.power_went();
        }
        self.brokers.boot(node);
        if !self.failing.contains(&node) {
            self.brokers.member_mut(node).may_fail = false;
            self.need_restart.remove(&node);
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

    /// Ends all faults, and waits until every broker serves.
    pub(super) fn calm(&mut self) {
        tracing::info!(now = ?self.brokers.simulation.now(), "ending all faults");
        self.brokers.simulation.set_network_faults(NetworkFaults::default());
        self.brokers.heal();
        for node in self.brokers.nodes() {
            self.repair_disk(node);
            self.brokers.set_disk_latency(node, DiskFaults::default().latency_max);
        }
        for node in self.need_restart.clone() {
            self.brokers.stop_or_kill(node, STOP_PATIENCE);
        }
        self.boot_stopped();
        // A broker that has met a disk error may be on its way out.
        if self.brokers.members.iter().any(|member| member.may_fail) {
            self.brokers.simulation.run_for(Duration::from_secs(2));
            self.boot_stopped();
        }
        self.brokers.members.iter_mut().for_each(|member| member.may_fail = false);
        self.brokers.start();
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
