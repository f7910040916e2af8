//! Counts a request's traffic for its client and for its partitions (`crate::load`).

use ringlane_batch::PartitionIndex;
use ringlane_controller::Topic;

use super::Request;
use crate::load::{ANY_PARTITION, ClientKey, PartitionSlot, Traffic};
use crate::partition::PartitionKey;

/// A partition, and where it was counted last.
type Counter<'a> = (PartitionKey, &'a mut Option<PartitionSlot>);

pub(super) fn count_for_client(request: &Request, count: impl FnOnce(&mut Traffic)) {
    // A later request of the connection may have brought another login or client id.
    let is_current = request.peer.has_session(&request.session)
        && request.peer.has_client_id(&request.client_id);
    let mut slot = request.peer.load_slot.get().filter(|_| is_current);
    let identify = || {
        let key = ClientKey::new(&request.session.principal, &request.client_id);
        (key, request.session.address.ip())
    };
    count(request.shard.load.recent.borrow_mut().client(&mut slot, identify));
    if is_current {
        request.peer.load_slot.set(slot);
    }
}

/// Counts an acknowledged batch.
pub(super) fn count_produced(request: &Request, key: PartitionKey, bytes: u64, records: u64) {
    count_records(request, (key, &mut None), |traffic| {
        traffic.produced_bytes += bytes;
        traffic.produced_records += records;
        traffic.produced_batches += 1;
    });
}

/// Counts one partition's records in a response.
pub(super) fn count_fetched(
    request: &Request,
    partition: Counter<'_>,
    bytes: usize,
    is_cold: bool,
) {
    count_records(request, partition, |traffic| {
        traffic.fetched_bytes += bytes as u64;
        traffic.cold_bytes += if is_cold { bytes as u64 } else { 0 };
    });
}

fn count_records(request: &Request, (key, slot): Counter<'_>, count: impl Fn(&mut Traffic)) {
    count_for_client(request, &count);
    let mut recent = request.shard.load.recent.borrow_mut();
    let partition = recent.partition_at(slot, key);
    partition.requests += 1;
    count(partition);
}

/// Counts an error for a partition. The client's errors are counted with its response. Names
/// and indexes that do not exist get no entry, because a client can make up any number.
pub(super) fn count_partition_error(request: &Request, topic: Option<&Topic>, index: i32) {
    let Some(topic) = topic else { return };
    let index = Some(PartitionIndex(index)).filter(|index| topic.partition(*index).is_some());
    let mut recent = request.shard.load.recent.borrow_mut();
    let partition = recent.partition((topic.id, index.unwrap_or(ANY_PARTITION)));
    partition.requests += 1;
    partition.errors += 1;
}
