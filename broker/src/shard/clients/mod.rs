//! A shard's state for its clients (`crate::connection`, `crate::apis`).

pub(crate) mod activity;
pub(super) mod connections;
mod cpu_usage;
pub(super) mod fetch_sessions;
pub(crate) mod open_connections;
pub(super) mod quotas;
pub(super) mod refused_producers;

use std::cell::RefCell;
use std::rc::Rc;

use fetch_sessions::FetchSessions;
use quotas::ClientQuotas;
use ringlane_batch::Decompressor;
use ringlane_client_metrics::Instances;
use ringlane_config::BrokerConfig;
use ringlane_reactor::{Reactor, Semaphore, SharedPool};
use ringlane_sorted::SortedMap;
use ringlane_wire::ApiKey;

use super::append_order::AppendOrder;
use super::limits::{decompression_memory, request_memory};
use super::memory::Ledger;

pub(crate) struct ClientsState {
    pub(crate) connections: connections::Connections,
    pub(crate) open: Rc<open_connections::OpenConnections>,
    /// The memory that requests and responses occupy.
    pub(crate) memory: Rc<Ledger>,
    pub(crate) fetch_sessions: RefCell<FetchSessions>,
    /// The last sample of `server::limit_usage`, in the order of its table.
    pub(crate) limit_usage: RefCell<Vec<usize>>,
    /// Bounds the plans that connections keep between fetches without a session.
    pub(crate) planned_partitions: SharedPool,
    /// Bounds the plans of fetches in progress that neither those nor the sessions count yet.
    pub(crate) new_partitions: SharedPool,
    pub(crate) quotas: ClientQuotas,
    /// The turns of `apis::large_responses`: of all clients, and of those that may have left.
    pub(crate) large_responses: RefCell<SortedMap<ApiKey, [Rc<Semaphore>; 2]>>,
    /// The pushed metrics of the client instances that hash to this shard.
    pub(crate) metrics: RefCell<Instances>,
    /// Producers that have to retry their first batch.
    pub(crate) refused_producers: refused_producers::RefusedProducers,
    pub(crate) cpu_usage: cpu_usage::CpuUsage,
    /// For validating compressed batches. Creating one for each batch is expensive.
    pub(crate) decompressor: RefCell<Decompressor>,
    /// What `ringlane.decompression.bytes` limits: the pool of producers, and that of the cleaners.
    pub(crate) decompression: [SharedPool; 2],
    /// The capacity of the first.
    pub(crate) decompression_bytes: u64,
    /// Keeps batches behind one that a compute thread validates or recompresses.
    pub(crate) compute_order: AppendOrder,
}

impl ClientsState {
    pub(super) fn new(
        reactor: &Reactor,
        config: &BrokerConfig,
        memory: [SharedPool; 5],
        decompression: [SharedPool; 2],
    ) -> Self {
        let shards = reactor.shard_count();
        let slots = config.max_incremental_fetch_session_cache_slots;
        let partitions_max = config.fetch_session_partitions_max as usize;
        let fetch_sessions = FetchSessions::new(reactor.shard(), shards, slots, partitions_max);
        let clients_max = config.telemetry_clients_max as usize;
        let metrics = Instances::with_limits(clients_max, config.telemetry_kept_bytes_max as usize);
        Self {
            connections: connections::Connections::new(config, reactor),
            open: Rc::default(),
            memory: Ledger::new(memory, request_memory(config, shards) as usize, shards.into()),
            limit_usage: RefCell::default(),
            fetch_sessions: RefCell::new(fetch_sessions),
            planned_partitions: SharedPool::default(),
            new_partitions: SharedPool::default(),
            quotas: ClientQuotas::new(config),
            metrics: RefCell::new(metrics),
            large_responses: RefCell::default(),
            cpu_usage: Default::default(),
            decompressor: RefCell::default(),
            decompression,
            decompression_bytes: decompression_memory(config)[0],
            compute_order: AppendOrder::default(),
            refused_producers: Default::default(),
        }
    }
}
