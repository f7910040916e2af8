//! Faults of disks and directories: errors, damage, and an empty, old, missing or foreign one.

use std::mem;
use std::path::Path;
use std::time::Duration;

use ringlane_batch::batches;
use ringlane_controller::DIRECTORY_NAME;
use ringlane_reactor::sim::{CrashKind, Options, ReadFault};

use super::{Nemesis, STOP_PATIENCE};
use crate::coverage;
use crate::faults::Fault;
use crate::member::{CLIENT_PORT, INTERNAL_PORT};
use crate::multi_broker::Brokers;
use crate::multi_broker::backups::Backup;
use crate::writing::has_sparse_journals;

/// The scrubber has found damage by then, and the replica has left the ISR or is repaired.
const SCRUB_MAX: Duration = Duration::from_secs(10);
/// A broker notices within 5 s that its directory is gone, and then shuts down.
const EXIT_AFTER_REMOVAL_MAX: Duration = Duration::from_secs(15);
/// Where the CRC of a batch begins. Nothing protects the offset and the epoch before it.
const CRC_POSITION: usize = 17;
/// In the version of a transaction index's first entry. As in Kafka, a fetch cannot tell that
/// another field is wrong.
const VERSION_POSITION: u64 = 1;

fn transaction_index(segment: &str) -> String {
    format!("{}txnindex", segment.trim_end_matches("log"))
}

/// About as many reads as a recovery takes.
const STARTUP_READS: u64 = 150;

impl Nemesis {
    /// Waits until every record is intact on all its replicas, and calls `destroy`.
    fn with_redundancy(&mut self, destroy: impl FnOnce(&mut Self)) {
        self.calm();
        if mem::take(&mut self.has_damage) {
            self.brokers.simulation.run_for(SCRUB_MAX);
        }
        self.wait_in_sync();
        destroy(self);
        self.brokers.simulation.set_network_faults(self.options.network);
    }

    /// The others notice the broker's death before anything else happens: with
    /// `min.insync.replicas=1` a second death in that moment costs records.
    pub(super) fn lose_disk(&mut self, node: i32) {
        self.with_redundancy(|this| {
            this.kill(node, CrashKind::Power);
            this.brokers.lose_disk(node);
            this.brokers.wait_without(node);
        });
    }

    /// Removes the first log directory under the broker, which must exit by itself.
    pub(super) fn remove_directory(&mut self, node: i32) {
        self.with_redundancy(|this| {
            let member = this.brokers.member_mut(node);
            member.may_fail = true;
            let (host, data) = (member.host, member.data.clone());
            tracing::info!(node, data, "removing the directory");
            this.lose_page_cache();
            this.brokers.simulation.remove_dir_all(host, data).expect("the broker has started");
            this.brokers.simulation.run_for(EXIT_AFTER_REMOVAL_MAX);
            assert!(!this.brokers.is_running(node), "{node} goes on without its directory");
            this.brokers.lose_disk(node);
            this.brokers.wait_without(node);
        });
    }

    /// Ends a broker's process, and moves some of its logs to volumes of their own.
    pub(super) fn link_logs(&mut self, node: i32) {
        self.end_process(node);
        let member = self.brokers.member(node);
        for path in self.brokers.simulation.files(member.host) {
            if let Some(log) = path.strip_suffix("/partition.metadata")
                && self.rng.one_in(2)
            {
                tracing::info!(node, log, "linking a log to another volume");
                self.brokers.simulation.link_to_volume(member.host, log).expect("it was listed");
            }
        }
    }

    /// Restores the broker's first backup of this run.
    pub(super) fn restore(&mut self, node: i32) {
        let mut others = self.brokers.controllers().filter(|other| *other != node);
        let votes_alone = others.all(|other| self.removed_voters.contains(&other));
        self.backups
            .entry(node)
            .or_insert_with(|| (Backup::take(&self.brokers, node), votes_alone));
        self.pause();
        self.with_redundancy(|this| {
            this.end_process(node);
            this.lose_page_cache();
            tracing::info!(node, "restoring a backup");
            let (backup, votes_alone) = &this.backups[&node];
            backup.restore(&mut this.brokers, node);
            this.brokers.wait_without(node);
            if *votes_alone {
                // Only a node that it reaches at startup can tell it that it is no majority.
                this.brokers.start();
            }
        });
    }

    /// Restores a snapshot that looks like a crash, and lets the broker lead while the other
    /// replicas cannot show it their logs. They are back within the bound of its wait.
    pub(super) fn restore_recent_snapshot(&mut self, node: i32) {
        self.with_redundancy(|this| {
            let snapshot = Backup::take(&this.brokers, node);
            this.pause();
            let (all, companion) = (this.brokers.nodes(), this.draw_node());
            let spares_some = this.rng.one_in(3);
            let crashed = all.clone().filter(|it| !spares_some || [node, companion].contains(it));
            crashed.for_each(|crashed| this.kill(crashed, CrashKind::Power));
            tracing::info!(node, "restoring a recent snapshot");
            // The controllers retain their state, as separate ones would.
            let current = Backup::take(&this.brokers, node);
            snapshot.restore(&mut this.brokers, node);
            current.restore_part(&mut this.brokers, node, &format!("/{DIRECTORY_NAME}"));
            let host = this.brokers.member(node).host;
            for other in all.clone().filter(|other| *other != node) {
                let from = this.brokers.member(other).host;
                for port in [CLIENT_PORT, INTERNAL_PORT] {
                    this.brokers.simulation.block_connections(from, host, Some(port));
                }
            }
            let late = if spares_some { companion } else { this.draw_node() };
            for early in all.filter(|it| *it == node || *it != late) {
                if !this.brokers.is_running(early) {
                    this.boot(early);
                }
            }
            (0..4).for_each(|_| this.pause());
            if this.rng.one_in(3) {
                this.end_process(node);
                this.boot(node);
                (0..4).for_each(|_| this.pause());
            }
            this.calm();
            this.wait_in_sync();
        });
    }

    /// Runs a broker with an empty mount point in place of its second disk. The disk returns before
    /// or after the broker has caught up, and hides what was written to the mount point.
    pub(super) fn unmount(&mut self, node: i32) {
        self.with_redundancy(|this| {
            let (second, id) = (this.brokers.member(node).second(), this.rng.next_u64());
            let (disk, mount_point) = (format!("/disk-{id}"), format!("/mount-point-{id}"));
            let host = this.brokers.member(node).host;
            this.brokers.simulation.create_dir(host, &mount_point).expect("it is new");
            this.exchange(
                node,
                [(second.clone(), disk.clone()), (mount_point.clone(), second.clone())],
            );
            for _ in 0..=this.rng.below(2) {
                this.brokers.stop_or_kill(node, STOP_PATIENCE);
                this.boot(node);
                this.pause();
            }
            if this.rng.one_in(2) {
                this.brokers.start();
                this.wait_in_sync();
            }
            this.exchange(node, [(second.clone(), mount_point), (disk, second)]);
        });
    }

    /// Ends a broker's process, and renames directories on its host.
    fn exchange(&mut self, node: i32, renames: [(String, String); 2]) {
        self.end_process(node);
        self.lose_page_cache();
        tracing::info!(node, ?renames, "changing what is mounted");
        let host = self.brokers.member(node).host;
        self.brokers.simulation.block_on(host, |reactor| async move {
            let disk = reactor.disk();
            for (from, to) in &renames {
                disk.rename(from.as_ref(), to.as_ref()).await.expect("a good disk");
            }
            disk.sync_file_system(Path::new("/")).await.expect("a good disk");
        });
        // The process that renamed them.
        self.brokers.simulation.crash(host, CrashKind::Process);
        self.brokers.wait_without(node);
    }

    /// Runs a broker on the directory of another cluster for a while, then gives it its own back.
    pub(super) fn boot_on_foreign_directory(&mut self, node: i32) {
        let seed = self.rng.next_u64();
        let mut other = Brokers::new(Options::seed(seed), 3.max(node));
        other.start();
        self.end_process(node);
        let own = mem::replace(&mut self.brokers.member_mut(node).data, format!("/foreign-{seed}"));
        Backup::take(&other, node).restore(&mut self.brokers, node);
        self.brokers.boot(node);
        self.brokers.member_mut(node).may_fail = true;
        self.pause();
        assert!(!self.brokers.member(node).is_ready(), "{node} serves a foreign directory");
        self.brokers.crash(node, CrashKind::Process);
        self.brokers.member_mut(node).data = own;
    }

    /// Flips a bit in a closed segment of a replicated partition, and often another in its
    /// transaction index, which then cannot be rebuilt until the segment is repaired.
    pub(super) fn damage(&mut self, node: i32) {
        self.with_redundancy(|this| {
            let host = this.brokers.member(node).host;
            if let Some((path, position)) = this.draw_byte(node) {
                tracing::info!(node, path, position, "damaging a segment");
                let simulation = &mut this.brokers.simulation;
                let index = transaction_index(&path);
                simulation.corrupt(host, path, position).expect("the byte exists");
                if this.rng.one_in(2) && simulation.corrupt(host, &index, VERSION_POSITION).is_ok()
                {
                    tracing::info!(node, index, "damaging a transaction index");
                }
                this.has_damage = true;
                coverage::count(Fault::Damage);
            }
        });
    }

    fn draw_byte(&mut self, node: i32) -> Option<(String, u64)> {
        let member = self.brokers.member(node);
        let all = self.brokers.simulation.files(member.host);
        let mut files = all.clone();
        files.retain(|path| path.starts_with(&member.data) && path.ends_with(".log"));
        files.retain(|path| !path.contains(DIRECTORY_NAME));
        let logs = files.chunk_by(|a, b| Path::new(a).parent() == Path::new(b).parent());
        let mut closed: Vec<&String> = logs.flat_map(|log| &log[..log.len() - 1]).collect();
        let has_aborts = |path: &&String| all.contains(&transaction_index(path));
        if closed.iter().any(has_aborts) && self.rng.one_in(2) {
            closed.retain(has_aborts);
        }
        let path = *closed.get(self.rng.below(closed.len() as u64) as usize)?;
        let bytes = self.brokers.simulation.read_file(member.host, path).ok()?;
        let sizes: Vec<usize> =
            batches(&bytes).map_while(|batch| Some(batch.ok()?.as_bytes().len())).collect();
        let index = self.rng.below(sizes.len() as u64) as usize;
        let covered = sizes.get(index)? - CRC_POSITION;
        let first = sizes[..index].iter().sum::<usize>() + CRC_POSITION;
        Some((path.clone(), first as u64 + self.rng.below(covered as u64)))
    }

    pub(super) fn fail_disk(&mut self, node: i32, fault: Fault) {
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
        self.note_failing_startup(node);
        // A journal without reserved space fails on a full disk, and so does its directory.
        let is_sparse = has_sparse_journals(self.options.seed);
        if fault == Fault::IoError || fault == Fault::FullDisk && is_sparse {
            self.need_restart.insert(node);
        }
        // A short failure lets the append after a failed one succeed.
        if self.rng.one_in(3) {
            self.brokers.simulation.run_for(Duration::from_millis(self.rng.below(1_000)));
            self.repair_disk(node);
        }
    }

    /// Makes the broker's reads short for the rest of the run, which it must not notice. Often it
    /// then crashes, and one read of its recovery fails.
    pub(super) fn spoil_reads(&mut self, node: i32) {
        let host = self.brokers.member(node).host;
        self.brokers.simulation.set_short_reads(host, 16);
        if self.rng.one_in(3) {
            return;
        }
        self.kill(node, CrashKind::Process);
        let number = self.rng.below(STARTUP_READS);
        tracing::info!(node, number, "a read of the startup fails");
        self.brokers.simulation.fail_reads(host, number..number + 1, ReadFault::Error);
        self.failing.insert(node);
        self.boot(node);
        self.brokers.member_mut(node).may_fail = true;
        self.need_restart.insert(node);
    }

    /// Hangs one of the broker's disks, usually for longer than its timeout.
    pub(super) fn hang_disk(&mut self, node: i32) {
        let member = self.brokers.member(node);
        let is_second = member.has_second && self.rng.one_in(2);
        let directory = if is_second { member.second() } else { member.data.clone() };
        tracing::info!(node, directory, "the disk hangs");
        // A broker that has never started has no second directory.
        _ = self.brokers.simulation.hang_directory(member.host, directory);
        let seconds = 1 << self.rng.below(5);
        self.brokers.simulation.run_for(Duration::from_secs(seconds) * 3 / 4);
    }

    pub(super) fn repair_disk(&mut self, node: i32) {
        self.brokers.simulation.resume_directories(self.brokers.member(node).host);
        if self.failing.remove(&node) {
            tracing::info!(node, now = ?self.brokers.simulation.now(), "the disk works again");
            let host = self.brokers.member(node).host;
            self.brokers.simulation.set_disk_faults(host, self.options.disk);
            self.brokers.simulation.fail_reads(host, 0..0, ReadFault::Error);
        }
    }
}
