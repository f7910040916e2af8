//! What a story does to a world from outside: faults, partitions, clocks, and the disks as an oracle sees them.

use std::io;
use std::net::IpAddr;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use super::{DiskFaults, HostId, NetworkFaults, Simulation, World};
use crate::sim::ReadFault;

/// The disk of a host, for an oracle that runs in a task and so cannot borrow the [`Simulation`].
#[derive(Clone)]
pub struct DiskView {
    world: Rc<World>,
    host: HostId,
}

impl DiskView {
    /// Returns the contents of the files whose paths are `wanted`, as processes see them now.
    pub fn read_files(&self, wanted: impl Fn(&str) -> bool) -> Vec<Vec<u8>> {
        self.world.with_host(self.host, |host| {
            let paths = host.disk.paths().into_iter().filter(|path| wanted(path));
            paths.filter_map(|path| host.disk.content(path.as_ref()).ok()).collect()
        })
    }
}

impl Simulation {
    /// Holds everything between two hosts, both ways.
    pub fn partition(&mut self, a: HostId, b: HostId) {
        self.partition_one_way(a, b);
        self.partition_one_way(b, a);
    }

    /// Holds everything that `from` sends to `to`.
    pub fn partition_one_way(&mut self, from: HostId, to: HostId) {
        self.world.network.borrow_mut().partition(from, to);
    }

    /// Has a firewall drop the new connections that `from` opens to `to`, on one `port` or on all.
    /// Open ones go on, and so do those that `to` opens.
    pub fn block_new_connections(&mut self, from: HostId, to: HostId, port: Option<u16>) {
        self.world.network.borrow_mut().block_new(from, to, port);
    }

    /// Like [`Simulation::block_new_connections`], and the open ones go silent, too.
    pub fn block_connections(&mut self, from: HostId, to: HostId, port: Option<u16>) {
        self.world.network.borrow_mut().block(from, to, port);
    }

    /// Like [`Simulation::block_connections`], but the new ones are refused, as if the process on
    /// `to` had exited.
    pub fn refuse_connections(&mut self, from: HostId, to: HostId, port: Option<u16>) {
        self.block_connections(from, to, port);
        self.world.network.borrow_mut().refuse(from, to, port);
    }

    /// Returns whether one host has ever tried to connect to another.
    pub fn has_dialed(&self, from: HostId, to: HostId) -> bool {
        self.world.network.borrow().dialed.contains(&(from, to))
    }

    /// Ends the partitions and the firewalls between two hosts, either way.
    pub fn heal(&mut self, a: HostId, b: HostId) {
        let mut network = self.world.network.borrow_mut();
        let timeline = &mut self.world.timeline.borrow_mut();
        network.heal(a, b, timeline);
        network.heal(b, a, timeline);
    }

    /// From now on the network fails like this.
    pub fn set_network_faults(&mut self, faults: NetworkFaults) {
        self.world.network.borrow_mut().set_faults(faults);
    }

    /// Adds half of `round_trip` to every delay between two hosts, in each direction.
    pub fn set_round_trip(&mut self, a: HostId, b: HostId, round_trip: Duration) {
        self.world.network.borrow_mut().set_round_trip(a, b, round_trip);
    }

    /// Gives the link from one host to another a bandwidth, and a queue of about that duration,
    /// until it is healed.
    ///
    /// # Panics
    /// If the bandwidth is 0.
    pub fn narrow_link(
        &mut self,
        from: HostId,
        to: HostId,
        bytes_per_second: u64,
        queue: Duration,
    ) {
        assert!(bytes_per_second > 0, "a link without bandwidth is a partition");
        self.world.network.borrow_mut().narrow((from, to), bytes_per_second, queue);
    }

    /// Lets a flow that slows down only on a loss compete for a narrow link, until that is healed.
    ///
    /// # Panics
    /// If the link is not narrow.
    pub fn add_competing_flow(&mut self, from: HostId, to: HostId) {
        let now = self.now();
        self.world.network.borrow_mut().compete((from, to), now);
    }

    /// Returns how many bytes the competing flow of a link has delivered.
    pub fn competing_bytes(&self, from: HostId, to: HostId) -> u64 {
        let now = self.now();
        self.world.network.borrow_mut().competing_bytes((from, to), now)
    }

    /// Makes the link from one host to another drop full packets until it is healed, as a wrong MTU
    /// does. Connections open, and pass small messages.
    pub fn drop_large_packets(&mut self, from: HostId, to: HostId) {
        self.world.network.borrow_mut().drop_large_packets(from, to);
    }

    /// Makes the open connections between two hosts drop everything without a reset, as when a
    /// firewall forgets them. New connections work. Returns how many were open.
    pub fn silence(&mut self, a: HostId, b: HostId) -> usize {
        self.world.network.borrow_mut().silence(|from, to| (from, to) == (a, b))
    }

    /// Moves `host` to another address. Its connections to other hosts go silent.
    ///
    /// # Panics
    /// When another host has the address.
    pub fn set_ip(&mut self, host: HostId, ip: IpAddr) {
        assert!(self.world.host_at(ip).is_none_or(|owner| owner == host), "{ip} is taken");
        self.world.with_host(host, |host| host.ip = ip);
        self.world.network.borrow_mut().silence(|from, to| from == host && to != host);
    }

    /// Sets or removes the address that `name` resolves to.
    pub fn set_name(&mut self, name: &str, ip: Option<IpAddr>) {
        self.world.network.borrow_mut().names.entry(name).ip = ip;
    }

    /// Sets how long a lookup of `name` takes, whether it succeeds or fails.
    pub fn set_lookup_delay(&mut self, name: &str, delay: Duration) {
        self.world.network.borrow_mut().names.entry(name).delay = delay;
    }

    /// From now on each step of a task takes `host` this long, and all its shards share one CPU.
    /// Zero ends that.
    pub fn set_step_time(&mut self, host: HostId, step_time: Duration) {
        self.world.with_host(host, |host| host.cpu.step_time = step_time);
    }

    /// Saturates one queue of a shard: from now on each step of a task with that `priority` waits
    /// this long for the others in it. The other queues have their own shares. Zero ends that.
    pub fn set_crowd(
        &mut self,
        host: HostId,
        (shard, priority): (crate::ShardId, crate::Queue),
        wait: Duration,
    ) {
        self.world.with_host(host, |host| host.cpu.crowds.insert((shard, priority.index()), wait));
    }

    /// Returns how long `host` needs for the steps that it has queued. A new step time does not
    /// shorten them, and later steps wait behind them.
    pub fn cpu_backlog(&self, host: HostId) -> Duration {
        let now = self.world.now();
        self.world.with_host(host, |host| host.cpu.backlog(now))
    }

    /// Returns how many steps the tasks of `host` have taken: a measure of its work.
    pub fn steps_of(&self, host: HostId) -> u64 {
        self.world.with_host(host, |host| host.cpu.steps)
    }

    /// From now on the disk of `host` fails like this.
    pub fn set_disk_faults(&mut self, host: HostId, faults: DiskFaults) {
        self.world.with_host(host, |host| host.disk.set_faults(faults));
    }

    /// From now on one in so many reads of `host` is [short](ReadFault::Short); 0 for none.
    pub fn set_short_reads(&mut self, host: HostId, one_in: u64) {
        self.world.with_host(host, |host| host.disk.reads.short_one_in = one_in);
    }

    /// Has the reads of `host` with these `numbers` go wrong. The next read has the number 0. An
    /// empty range ends that.
    pub fn fail_reads(&mut self, host: HostId, numbers: Range<u64>, fault: ReadFault) {
        let next = self.disk_reads(host);
        let numbers = next.saturating_add(numbers.start)..next.saturating_add(numbers.end);
        self.world.with_host(host, |host| host.disk.reads.planned = Some((numbers, fault)));
    }

    /// Returns how many reads the disk of `host` has seen: what [`Simulation::fail_reads`] counts.
    pub fn disk_reads(&self, host: HostId) -> u64 {
        self.world.with_host(host, |host| host.disk.reads.count)
    }

    /// Limits the bytes and the requests that the disk of `host` writes in a second, until
    /// [`Simulation::widen_disk`].
    ///
    /// # Panics
    /// If a limit is 0.
    pub fn narrow_disk(&mut self, host: HostId, bytes_per_second: u64, iops: u64) {
        assert!(bytes_per_second > 0 && iops > 0, "a disk that writes nothing hangs");
        self.world.with_host(host, |host| host.disk.speed.limits = Some((bytes_per_second, iops)));
    }

    /// Ends the limits of [`Simulation::narrow_disk`].
    pub fn widen_disk(&mut self, host: HostId) {
        self.world.with_host(host, |host| host.disk.speed = Default::default());
    }

    /// How the disk of `host` fails now.
    pub fn disk_faults(&self, host: HostId) -> DiskFaults {
        self.world.with_host(host, |host| host.disk.faults())
    }

    /// The device fails on which `directory` of `host` lies: from now on everything in there is EIO, until
    /// [`Simulation::repair_directories`].
    ///
    /// # Errors
    /// `NotFound`.
    pub fn fail_directory(&self, host: HostId, directory: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.fail_below(directory.as_ref()))
    }

    /// The device of `directory` stops responding: changes and syncs in there neither end nor fail,
    /// until [`Simulation::resume_directories`].
    ///
    /// # Errors
    /// `NotFound`.
    pub fn hang_directory(&self, host: HostId, directory: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.hang_below(directory.as_ref()))
    }

    /// The hung devices of `host` complete what they were asked to do.
    pub fn resume_directories(&self, host: HostId) {
        self.world.with_host(host, |host| host.disk.resume());
    }

    /// The file or directory `path` of `host` may not be changed from now on (`chattr +i`): EPERM, until
    /// [`Simulation::repair_directories`].
    ///
    /// # Errors
    /// `NotFound`.
    pub fn seal(&self, host: HostId, path: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.seal(path.as_ref()))
    }

    /// Moves `directory`, which has no directories in it, to a file system of its own, as if behind
    /// a symbolic link. A sync of the rest no longer covers its files.
    ///
    /// # Errors
    /// `NotFound`.
    pub fn link_to_volume(&self, host: HostId, directory: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.make_volume(directory.as_ref()))
    }

    /// Returns how many writes and truncations the shards of `host` have made themselves. On a real
    /// host each may wait for the file system.
    pub fn inline_writes(&self, host: HostId) -> u64 {
        self.world.with_host(host, |host| host.disk.inline_writes)
    }

    /// All devices of `host` work again, and everything may be changed.
    pub fn repair_directories(&mut self, host: HostId) {
        self.world.with_host(host, |host| host.disk.mend());
    }

    /// Moves the wall clock of `host` by `by_ms`, forwards or backwards.
    pub fn jump_wall_clock(&mut self, host: HostId, by_ms: i64) {
        self.world.with_host(host, |host| host.wall_clock.jump(by_ms));
    }

    /// From its next start on `host` runs `shards` shards: another number of cores.
    ///
    /// # Panics
    /// When it is to have none.
    pub fn set_shards(&mut self, host: HostId, shards: u16) {
        assert!(shards > 0, "a host has at least one shard");
        self.world.with_host(host, |host| host.shard_count = shards);
    }

    // The disk from outside, past all faults and at once: for scenarios and oracles.

    /// The paths of all files on the disk of `host`, in order.
    pub fn files(&self, host: HostId) -> Vec<String> {
        self.world.with_host(host, |host| host.disk.paths())
    }

    /// Returns a view of the disk of `host` that a task can keep.
    pub fn disk_view(&self, host: HostId) -> DiskView {
        DiskView { world: self.world.clone(), host }
    }

    /// The bytes that the files on the disk of `host` take or have reserved.
    pub fn disk_bytes(&self, host: HostId) -> u64 {
        self.world.with_host(host, |host| host.disk.used_bytes())
    }

    /// A file as processes see it.
    ///
    /// # Errors
    /// `NotFound`, `IsADirectory`.
    pub fn read_file(&self, host: HostId, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        self.world.with_host(host, |host| host.disk.content(path.as_ref()))
    }

    /// Puts a file there, with its directories, all durable.
    ///
    /// # Errors
    /// `IsADirectory`, `NotADirectory`.
    pub fn write_file(
        &mut self,
        host: HostId,
        path: impl AsRef<Path>,
        bytes: &[u8],
    ) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.put(path.as_ref(), bytes))
    }

    /// Puts a directory there, durable, as a mount point is.
    ///
    /// # Errors
    /// `NotADirectory`.
    pub fn create_dir(&mut self, host: HostId, path: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.put_directory(path.as_ref()))
    }

    /// Removes a file, durably.
    ///
    /// # Errors
    /// `NotFound`, `IsADirectory`.
    pub fn remove_file(&mut self, host: HostId, path: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.remove(path.as_ref()))
    }

    /// Removes a directory with all that is in it, durably. Open files stay usable.
    ///
    /// # Errors
    /// `NotFound`, `NotADirectory`.
    pub fn remove_dir_all(&mut self, host: HostId, path: impl AsRef<Path>) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.remove_tree(path.as_ref()))
    }

    /// Flips one bit of the byte at `offset`, in the cache and on the device.
    ///
    /// # Errors
    /// `NotFound`; `InvalidInput` behind the end of the file.
    pub fn corrupt(&mut self, host: HostId, path: impl AsRef<Path>, offset: u64) -> io::Result<()> {
        self.world.with_host(host, |host| host.disk.decay(path.as_ref(), offset))
    }
}
