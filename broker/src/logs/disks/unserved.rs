//! Finds the partitions that a broker leads and cannot serve. A faulty leader stays if no other
//! replica can take over, so the metadata shows such a partition with a leader and a full ISR.

use std::future::ready;
use std::path::Path;
use std::rc::Rc;

use ringlane_balancer::health::{Cause, Unserved};
use ringlane_controller::ReplicaFault;
use ringlane_storage::reserve_bytes;

use super::reporting::assess;
use crate::partition::{Partition, PartitionKey};
use crate::shard::Shard;

/// Asks every shard.
pub(crate) async fn unserved(shard: &Rc<Shard>) -> Vec<Unserved> {
    shard.router.call_all(shard, |shard: &Rc<Shard>| ready(unserved_on_shard(shard))).await.concat()
}

pub(crate) fn unserved_on_shard(shard: &Shard) -> Vec<Unserved> {
    let directories = shard.partitions.devices().map(|(path, _)| path);
    let full: Vec<_> = directories.filter(|path| lacks_space(shard, path)).collect();
    let open = shard.partitions.all().into_iter().filter(|partition| partition.leads());
    let faulty = open.filter_map(|led| Some((led.key, cause(shard, &led, &full)?)));
    let closed = shard.partitions.offline_keys().into_iter().map(|key| (key, Cause::Offline));
    let image = shard.image.current();
    let report = |((topic, index), cause): (PartitionKey, Cause)| {
        let topic = image.topic_by_id(topic)?;
        let leads = topic.partition(index)?.leader == Some(shard.broker());
        leads.then(|| Unserved::new(topic.name.clone(), index, cause))
    };
    faulty.chain(closed).filter_map(report).collect()
}

fn cause(shard: &Shard, partition: &Partition, full: &[&Path]) -> Option<Cause> {
    let disks = &shard.logs.disks;
    let health = disks.watched.borrow().get(&partition.key).copied().unwrap_or_default();
    let is_on_full_disk =
        || full.iter().any(|path| partition.log.directory().parent() == Some(path));
    match assess(shard, partition.key, &health) {
        Some(ReplicaFault::Full) if disks.hangs.affects(&partition.log) => Some(Cause::Hung),
        Some(ReplicaFault::Full) => Some(Cause::Full),
        Some(ReplicaFault::Damaged) => Some(Cause::Damaged),
        Some(_) => Some(Cause::Offline),
        None => is_on_full_disk().then_some(Cause::Full),
    }
}

/// Returns whether the next append would be refused, also if no producer has tried one yet.
fn lacks_space(shard: &Shard, directory: &Path) -> bool {
    let configured = shard.config.disk_reserve_bytes.unsigned_abs();
    // Asking a hung file system could block the shard. Some FUSE file systems report no size.
    shard.logs.disks.hangs.is_empty()
        && shard.reactor.disk().space(directory).is_ok_and(|space| {
            space.total_bytes > 0 && space.free_bytes <= reserve_bytes(configured, space)
        })
}
