//! What brokers have on their disks: the batches of each replica.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ringlane_batch::{BatchView, EndMarker, batches};
use ringlane_reactor::sim::{DiskView, HostId, Simulation};

use crate::oracle::PartitionName;

/// A batch as it lies in a segment.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StoredBatch {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    /// The epoch of the leader that appended it.
    pub(super) epoch: i32,
    /// It ends a transaction.
    pub(super) is_marker: bool,
    pub(super) bytes: Vec<u8>,
}

/// What tells batches apart, without their records.
impl fmt::Debug for StoredBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let batch = BatchView::parse(&self.bytes).map_err(|_| fmt::Error)?;
        let (first, last, epoch) = (self.first_offset, self.last_offset, self.epoch);
        write!(f, "offsets {first}..={last} of epoch {epoch}")?;
        let (producer, producer_epoch) = (batch.producer_id().0, batch.producer_epoch().0);
        write!(f, ", producer {producer} in epoch {producer_epoch}")?;
        if batch.is_control() {
            write!(f, ", {:?}", EndMarker::decode(&batch))?;
        }
        write!(f, ", {} bytes of {:?}", self.bytes.len(), batch.max_timestamp())
    }
}

/// The batches of one replica, in order.
pub(super) type StoredLog = Vec<StoredBatch>;

/// Returns the replicas of clients' topics in the data directory `data` of `host`.
///
/// # Panics
/// When a segment does not consist of whole batches.
pub(super) fn logs(
    simulation: &Simulation,
    host: HostId,
    data: &str,
) -> BTreeMap<PartitionName, StoredLog> {
    let mut logs = BTreeMap::<PartitionName, StoredLog>::new();
    // Segments are named by their first offset, so they come in order.
    for path in simulation.files(host) {
        let Some(partition) = partition_of(&path, data) else { continue };
        let bytes = simulation.read_file(host, &path).expect("it is listed");
        let log = logs.entry(partition).or_default();
        for batch in batches(&bytes) {
            let batch = batch.unwrap_or_else(|error| panic!("{path}: {error}"));
            log.push(StoredBatch {
                first_offset: batch.base_offset().0,
                last_offset: batch.last_offset().0,
                epoch: batch.leader_epoch().0,
                is_marker: batch.is_control(),
                bytes: batch.as_bytes().to_vec(),
            });
        }
    }
    logs
}

/// Returns the offsets that a replica lacks below the last record in its segments.
pub(super) fn removed_offsets(disk: &DiskView, (topic, partition): (&str, i32)) -> Vec<i64> {
    // The host also has the copies on the disks that it has lost.
    let (name, directories) = (format!("/{topic}-{partition}/"), RefCell::new(BTreeSet::new()));
    disk.read_files(|path| {
        directories.borrow_mut().extend(path.find(&name).map(|at| path[..at].to_owned() + &name));
        false
    });
    directories.take().iter().flat_map(|directory| removed_in(disk, directory)).collect()
}

fn removed_in(disk: &DiskView, directory: &str) -> Vec<i64> {
    let segments = |suffix: &str| {
        let files = disk.read_files(|path| path.starts_with(directory) && path.ends_with(suffix));
        Vec::from_iter(files.iter().map(|bytes| record_offsets(bytes)))
    };
    // Fetches read a compacted segment once it is named `.swap`, while the old ones still exist.
    let compacted = BTreeSet::from_iter(segments(".log.swap").into_iter().flatten());
    let others = segments(".log").into_iter().filter(|offsets| offsets.is_disjoint(&compacted));
    let stored = BTreeSet::from_iter(others.flatten().chain(compacted.iter().copied()));
    let last = stored.last().copied().unwrap_or(0);
    (0..last).filter(|offset| !stored.contains(offset)).collect()
}

/// The broker may be running, so `segment` may end with a torn batch or with zeros.
fn record_offsets(segment: &[u8]) -> BTreeSet<i64> {
    let mut offsets = BTreeSet::new();
    for batch in batches(segment).map_while(Result::ok) {
        let Ok(records) = batch.records(usize::MAX) else { break };
        offsets.extend(records.iter().map_while(Result::ok).map(|record| record.offset.0));
    }
    offsets
}

/// Returns the partition whose segment is at `path`. The brokers' own topics are left out: each
/// replica compacts them by itself.
fn partition_of(path: &str, data: &str) -> Option<PartitionName> {
    let (directory, file) = path.strip_prefix(data)?.strip_prefix('/')?.split_once('/')?;
    let (topic, partition) = directory.rsplit_once('-')?;
    let is_segment = file.ends_with(".log") && !topic.starts_with('_');
    is_segment.then_some((topic.to_owned(), partition.parse().ok()?))
}
