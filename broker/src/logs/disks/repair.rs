//! Repairs faulty replicas from other replicas, one at a time on each shard.
//!
//! A damaged range is overwritten in place. That drops no record, so replicas that are damaged in
//! different places repair each other. Any other log is deleted and replicated again, but only
//! after the leader has shown that it can read all of its own.

use std::rc::Rc;

use ringlane_batch::Offset;
use ringlane_controller::{Extension, ReplicaFault, ReplicaRelease};
use ringlane_storage::{DamagedRange, Log, LogManager, Patch, partition_directory_name};
use tracing::{info, warn};

use super::peer::Peer;
use super::probes::{is_readable, is_writable};
use super::{id_of, is_electable, next_tick, state_of, submit};
use crate::cluster;
use crate::partition::PartitionKey;
use crate::replication::save_segments;
use crate::shard::log_dirs::Place;
use crate::shard::{Health, InterBrokerClient, Shard};

pub(crate) async fn run(shard: &Rc<Shard>) {
    // Connections of its own, so that transactions never queue behind a repair.
    let client = InterBrokerClient::default();
    loop {
        next_tick(shard).await;
        let now = shard.reactor.now();
        for (key, health) in shard.logs.disks.select(|h| h.fault.is_some() && h.repairs.is_due(now))
        {
            Repair { shard, client: &client, key, health }.attempt().await;
            shard.logs.disks.watch(key, |health| {
                health.is_being_replaced = false;
                health.repairs.attempted(shard.reactor.now());
            });
        }
    }
}

/// Returns the damaged ranges that hold records which are not deleted.
pub(crate) fn needed_ranges(log: &Log) -> Vec<DamagedRange> {
    let (mut ranges, start) = (log.damaged_ranges(), log.log_start().offset());
    ranges.retain(|range| range.offsets.end > range.offsets.start.max(start));
    ranges
}

/// One attempt on one replica. Its steps return `None` when the next attempt has to go on.
struct Repair<'a> {
    shard: &'a Rc<Shard>,
    client: &'a InterBrokerClient,
    key: PartitionKey,
    health: Health,
}

impl Repair<'_> {
    async fn attempt(&self) -> Option<()> {
        let partition = self.shard.partitions.find(self.key);
        if partition.is_some_and(|it| self.shard.logs.disks.hangs.affects(&it.log)) {
            // Its I/O would hold up the repairs on other disks.
            return None;
        }
        if self.health.fault == Some(ReplicaFault::Full) {
            return self.follow_log_start().await;
        }
        if !self.needs_new_log().await {
            return Some(());
        }
        let (index, logs) = self.directory()?;
        let leader = self.healthy_leader()?;
        is_writable(self.shard, logs.directory()).await.then_some(())?;
        let verified_end = self.verify(leader).await?;
        // The patch may have failed only because no peer was reachable.
        if self.needs_new_log().await {
            self.release(leader).await?;
            self.save_unverified(logs, verified_end).await?;
            cluster::recreate_log(self.shard, self.key, index).await;
        }
        Some(())
    }

    /// Applies the leader's DeleteRecords and retention. A full replica does not follow, and would
    /// otherwise never get the space that the operator has freed.
    async fn follow_log_start(&self) -> Option<()> {
        let start = self.leader()?.log_start().await?;
        let partition = self.shard.partitions.find(self.key)?;
        let high_watermark = partition.high_watermark();
        let start = start.min(high_watermark.offset());
        partition.log.delete_records_before(start, high_watermark).await.ok().map(drop)
    }

    /// Patches what can be patched. Returns whether a fault remains that a new log would end.
    async fn needs_new_log(&self) -> bool {
        let Some(partition) = self.shard.partitions.find(self.key) else {
            return self.health.is_corrupt || self.health.lacks_directory;
        };
        let log = &partition.log;
        if !log.is_online() {
            return true;
        }
        if self.health.needs_scan && log.find_damage().await.is_ok() {
            self.shard.logs.disks.watch(self.key, |health| health.needs_scan = false);
        }
        for range in needed_ranges(log) {
            self.patch(log, &range).await;
        }
        match self.health.unreadable.filter(|_| self.health.reads.is_confirmed()) {
            Some(offset) if !is_readable(log, offset).await => true,
            _ => !needed_ranges(log).is_empty(),
        }
    }

    async fn patch(&self, log: &Log, range: &DamagedRange) {
        let image = self.shard.image.current();
        let replicas = state_of(&image, self.key).into_iter().flat_map(|state| &state.replicas);
        let brokers = replicas.map(|replica| replica.broker);
        for broker in brokers.filter(|b| *b != self.shard.broker() && image.is_live(*b)) {
            let peer = Peer { shard: self.shard, client: self.client, broker, key: self.key };
            if patch_from(peer, log, range).await.is_some() {
                let (file, first, end) =
                    (range.file.display(), range.offsets.start.0, range.offsets.end.0);
                info!(%file, first, end, "damaged records were repaired from broker {}", broker.0);
                return self.shard.metrics.damaged_ranges_repaired.increment();
            }
        }
    }

    /// Returns the replica's log directory and its index, if it is online.
    fn directory(&self) -> Option<(usize, &LogManager)> {
        let partitions = &self.shard.partitions;
        let path = partitions.find(self.key).map(|partition| partition.log.directory());
        let mut online = partitions.directories().filter(|(_, logs)| logs.is_online());
        online.find(|(index, logs)| match &path {
            Some(path) => path.parent() == Some(logs.directory()),
            None => partitions.place_of_offline(self.key) == Some(Place::In(*index)),
        })
    }

    fn leader(&self) -> Option<Peer<'_>> {
        let broker = state_of(&self.shard.image.current(), self.key)?.leader?;
        let leader = Peer { shard: self.shard, client: self.client, broker, key: self.key };
        (broker != self.shard.broker()).then_some(leader)
    }

    fn healthy_leader(&self) -> Option<Peer<'_>> {
        let image = self.shard.image.current();
        let replica = state_of(&image, self.key)?.leader_core()?;
        let is_healthy = ReplicaFault::of(&image, id_of(self.key), replica).is_none();
        self.leader().filter(|_| is_healthy)
    }

    /// Reads all committed records of the leader. If that finds damage, the leader repairs itself
    /// from this replica before it is deleted. Returns the end of what was read.
    async fn verify(&self, leader: Peer<'_>) -> Option<Offset> {
        let (mut next, end) = (leader.log_start().await?, leader.high_watermark().await?);
        let earlier = self.health.verified.filter(|it| it.0 == leader.broker && it.1 <= end);
        next = earlier.map_or(next, |(_, offset)| offset.max(next));
        let note = |verified| self.shard.logs.disks.watch(self.key, |it| it.verified = verified);
        while next < end {
            next = match leader.read(next).await {
                Some(chunk) => chunk.next_offset,
                None => {
                    note(Some((leader.broker, next)));
                    leader.log_start().await.filter(|start| *start > next)?
                }
            };
        }
        if self.health.verified.is_some() {
            note(None);
        }
        Some(next)
    }

    /// Saves the segments with records that were committed here, but that the leader did not serve.
    async fn save_unverified(&self, logs: &LogManager, verified_end: Offset) -> Option<()> {
        let image = self.shard.image.current();
        let (topic, index) = (&image.topic_by_id(self.key.0)?.name, self.key.1);
        let partition = self.shard.partitions.find(self.key);
        let committed = partition.as_ref().map(|partition| partition.high_watermark().offset());
        if committed.unwrap_or_else(|| self.shard.logs.saved_high_watermarks.of(topic, index))
            <= verified_end
        {
            return Some(());
        }
        if let Some(partition) = partition {
            partition.log.go_offline("the faulty log is being replaced");
        }
        let name = partition_directory_name(topic, index);
        let directory = logs.directory().join(&name);
        let saved = save_segments(self.shard, &directory, self.key.0, verified_end).await;
        saved.inspect_err(|error| warn!(name, "cannot save a faulty log: {error}")).ok()
    }

    /// Leaves the ISR and the ELR, provided that the `verified` leader still leads.
    async fn release(&self, verified: Peer<'_>) -> Option<()> {
        let still_leads = || self.healthy_leader().filter(|now| now.broker == verified.broker);
        still_leads()?;
        self.shard.logs.disks.watch(self.key, |health| health.is_being_replaced = true);
        if let Some(partition) = self.shard.partitions.find(self.key) {
            partition.set_unfit(true);
        }
        let (broker, partitions) = (self.shard.broker(), vec![id_of(self.key)]);
        let epoch = self.shard.image.current().broker(broker)?.epoch;
        let release = Extension::ReleaseReplicas(ReplicaRelease { broker, epoch, partitions });
        submit(self.shard, release).await.then_some(())?;
        still_leads()?;
        let image = self.shard.image.current();
        (!is_electable(state_of(&image, self.key)?, broker)).then_some(())
    }
}

async fn patch_from(peer: Peer<'_>, log: &Log, range: &DamagedRange) -> Option<()> {
    let read = async |from: Offset| peer.read(from.max(log.log_start().offset())).await;
    let mut dry_run = Patch::new(log, range);
    // A file that was cut short has no bytes to overwrite.
    dry_run.next_offset()?;
    while let Some(from) = dry_run.next_offset() {
        dry_run.check(&read(from).await?.records)?;
    }
    let mut patch = Patch::new(log, range);
    while let Some(from) = patch.next_offset() {
        let written = patch.write(&read(from).await?.records).await;
        written.inspect_err(|error| warn!("{error}")).ok()?.then_some(())?;
    }
    Some(())
}
