//! What holds the memory of a broker. Buffers are counted, and state is estimated from its size.

use std::future::ready;
use std::rc::Rc;

use ringlane_storage::BufferMemory;

use crate::coordinator::{Coordinators, StateMachine};
use crate::shard::{CONTROLLER_SHARD, Shard};

/// With TLS, a connection takes about twice as much.
const CONNECTION_BYTES: usize = 8 << 10;
const REPLICA_BYTES: usize = 6 << 10;
/// For each partition of the cluster.
const METADATA_BYTES: usize = 300;
/// For each partition that a producer has written to, with its part of the checkpoint.
const PRODUCER_BYTES: usize = 280;
const FETCHED_PARTITION_BYTES: usize = 500;

/// A value of the label `use` of `ringlane_memory_bytes`.
pub(super) struct Holder {
    pub(super) name: &'static str,
    /// What an operator lowers to make it smaller.
    pub(super) limit: &'static str,
    /// Returns a shard's part.
    bytes: fn(&Shard) -> u64,
}

macro_rules! holders {
    ($($name:literal $limit:literal $bytes:expr;)+) => {
        pub(super) const HOLDERS: &[Holder] =
            &[$(Holder { name: $name, limit: $limit, bytes: $bytes }),+];
    };
}

// No pool limits the following, so the rule for sizing leaves room for them:
// - Each shard decompresses up to 4 MiB at a time by itself.
// - While the pool for requests is full, each connection can still hold 8 KiB of a request. With
//   io_uring, one whose requests have been small can have 256 KiB read ahead.
// - The validation of schemas and a share group's delays decompress one whole batch on each shard.
// - A search by timestamp holds one whole record, or one block of snappy, on each shard.
// - A producer that startup has loaded keeps about 50 bytes until a restart, even once it expires.
holders! {
    "requests" "queued.max.request.bytes" |shard| shard.clients.memory.held_bytes() as u64;
    "write_buffers" "ringlane.log.buffer.bytes" |shard| of_logs(shard, |it| it.write_buffer_bytes);
    "direct_writes" "ringlane.log.buffer.bytes" |shard| of_logs(shard, |it| it.direct_write_bytes);
    "batch_cache" "ringlane.log.buffer.bytes" |shard| of_logs(shard, |it| it.batch_cache_bytes);
    "remote_cache" "ringlane.remote.memory.bytes" remote_cache;
    "remote_transfers" "ringlane.remote.memory.bytes" remote_transfers;
    "io_buffers" "ringlane.journal.group.bytes" io_buffers;
    "compaction" "log.cleaner.dedupe.buffer.size" |shard| shard.logs.cleaner.memory_bytes();
    "decompression" "ringlane.decompression.bytes" decompression;
    "http" "ringlane.rest.buffer.bytes" http;
    "connections" "max.connections" |shard| CONNECTION_BYTES as u64 * shard.metrics.connections();
    "partitions" "the number of partitions" partitions;
    "producers" "producer.id.expiration.ms" producers;
    "groups" "offsets.retention.minutes" |shard| of_all(&shard.groups, |it| it.memory_bytes());
    "transactions" "transactional.id.expiration.ms" transactions;
    "share_groups" "group.share.partition.max.record.locks" share_groups;
    "fetch_sessions" "ringlane.fetch.session.max.partitions" fetch_sessions;
    "client_metrics" "ringlane.metrics.max.client.bytes" client_metrics;
}

/// Returns the bytes of each of [`HOLDERS`], on all shards together.
pub(super) async fn sample(shard: &Rc<Shard>) -> Vec<u64> {
    let of_shard =
        |shard: &Rc<Shard>| ready(Vec::from_iter(HOLDERS.iter().map(|it| (it.bytes)(shard))));
    let all = shard.router.call_all(shard, of_shard).await;
    (0..HOLDERS.len()).map(|index| all.iter().map(|bytes| bytes[index]).sum()).collect()
}

/// Counts what the shards share on only one of them.
fn once(shard: &Shard, bytes: impl FnOnce() -> u64) -> u64 {
    if shard.reactor.shard() == CONTROLLER_SHARD { bytes() } else { 0 }
}

fn of_logs(shard: &Shard, bytes: fn(&BufferMemory) -> u64) -> u64 {
    // A process that is only a controller has no logs.
    let directories = shard.config.is_broker().then(|| shard.partitions.directories());
    directories.into_iter().flatten().map(|(_, logs)| bytes(&logs.buffer_memory())).sum()
}

fn of_all<C: StateMachine>(all: &Coordinators<C>, bytes: fn(&mut C) -> usize) -> u64 {
    all.all().iter().filter_map(|coordinator| coordinator.sample(bytes)).sum::<usize>() as u64
}

fn remote_cache(shard: &Shard) -> u64 {
    shard.tiering.cache.as_ref().map_or(0, |cache| cache.memory_bytes())
}

fn remote_transfers(shard: &Shard) -> u64 {
    once(shard, || shard.tiering.pools.transfer_bytes())
}

fn io_buffers(shard: &Shard) -> u64 {
    once(shard, || shard.reactor.process_memory().map_or(0, |it| it.direct_buffer_bytes))
}

fn decompression(shard: &Shard) -> u64 {
    once(shard, || shard.clients.decompression.iter().map(|pool| pool.lent()).sum())
}

fn http(shard: &Shard) -> u64 {
    once(shard, || shard.rest.proxy().map_or(0, |proxy| proxy.statistics().buffered_bytes as u64))
}

fn partitions(shard: &Shard) -> u64 {
    let metadata = once(shard, || (METADATA_BYTES * shard.image.borrow().partition_count()) as u64);
    metadata + (REPLICA_BYTES * shard.partitions.count()) as u64
}

fn producers(shard: &Shard) -> u64 {
    let count: usize = shard.partitions.all().iter().map(|it| it.log.producer_count()).sum();
    (PRODUCER_BYTES * count) as u64
}

fn transactions(shard: &Shard) -> u64 {
    of_all(&shard.transactions.coordinators, |it| it.memory_bytes())
}

fn share_groups(shard: &Shard) -> u64 {
    shard.share.memory_bytes() as u64 + of_all(&shard.share.coordinators, |it| it.memory_bytes())
}

fn fetch_sessions(shard: &Shard) -> u64 {
    let in_sessions = shard.clients.fetch_sessions.borrow().partition_count() as u64;
    let others = shard.clients.planned_partitions.lent() + shard.clients.new_partitions.lent();
    FETCHED_PARTITION_BYTES as u64 * (in_sessions + others)
}

fn client_metrics(shard: &Shard) -> u64 {
    shard.clients.metrics.borrow().bytes() as u64
}
