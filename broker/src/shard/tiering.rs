//! A shard's state of tiered storage, and the keys of its records in the cluster's metadata.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::remote::TakeOverReport;
use ringlane_config::{BrokerConfig, store_config};
use ringlane_controller::{ClusterImage, Command, LeaderRecord, NewTopic, RecordKind, RecordValue};
use ringlane_reactor::{Instant, OneshotSender, Reactor, Task};
use ringlane_remote::catalog::{Progress, StoredTopic};
pub(crate) use ringlane_remote::head_key;
use ringlane_remote::{Cache, CacheConfig, Error, Store, TieringPools};
use ringlane_sorted::SortedMap;

use super::cluster::client::InterBrokerClient;
use crate::partition::PartitionKey;

/// No partition's directory can have this name.
pub(crate) const CACHE_DIRECTORY: &str = "remote.cache";

/// A change of a head, and who waits for its result.
pub(crate) type Proposal = (LeaderRecord, OneshotSender<Result<(), Error>>);

/// A task that reads manifests for a restore or a takeover.
pub(crate) struct Scan<T, P> {
    pub(crate) task: Task<Result<T, Error>>,
    pub(crate) progress: Rc<Cell<P>>,
    pub(crate) polled: Instant,
}

/// The client's attempt, the topic, and whether it is a dry run.
pub(crate) type ScanKey = (u64, String, bool);
pub(crate) type Scans<T, P> = RefCell<SortedMap<ScanKey, Scan<T, P>>>;

/// What a takeover changes in the metadata.
#[derive(Default)]
pub(crate) struct TakeoverPlan {
    pub(crate) commands: Vec<Command>,
    /// The topics that take the names of those which the commands delete.
    pub(crate) replacements: Vec<(NewTopic, Box<StoredTopic>)>,
    pub(crate) report: TakeOverReport,
}

#[derive(Default)]
pub(crate) struct TieringState {
    /// The way to the store. `None` if tiered storage is off.
    pub(crate) cache: Option<Rc<Cache>>,
    /// Why the latest round could not use the store.
    pub(crate) store_error: RefCell<Option<Error>>,
    /// Whether that error also keeps this shard from reading.
    pub(crate) cannot_read: Cell<bool>,
    /// On the controller's shard: the addresses that this node advertises to its clients.
    pub(crate) addresses: RefCell<BTreeSet<String>>,
    /// On the controller's shard: whether the metadata has the place at which this process runs.
    pub(crate) has_recorded_origin: Cell<bool>,
    /// The led partitions whose latest turn failed for a reason of their own.
    pub(crate) errors: RefCell<SortedMap<PartitionKey, Error>>,
    pub(crate) scans: Scans<Option<Box<StoredTopic>>, Progress>,
    /// Their progress counts the topics that are done, and all.
    pub(crate) takeovers: Scans<TakeoverPlan, (u64, u64)>,
    /// Changes of heads that will go to the controller together.
    pub(crate) proposals: RefCell<Vec<Proposal>>,
    pub(crate) is_proposing: Cell<bool>,
    pub(crate) pools: TieringPools,
    /// Connections of its own, so that transaction markers never queue behind a disk read.
    pub(crate) client: InterBrokerClient,
}

impl TieringState {
    pub(super) fn new(reactor: &Reactor, config: &BrokerConfig, pools: TieringPools) -> Self {
        let store = config.remote_log_storage_system_enable.then(|| store_config(config));
        let cache = store.flatten().map(|store| {
            let cache = CacheConfig {
                directory: cache_directory(config),
                disk_bytes_max: config.remote_cache_bytes as u64,
                memory_bytes_max: config.remote_memory_bytes.try_into().ok(),
            };
            Cache::sharing(&Store::new(reactor, store), cache, pools.clone())
        });
        Self { cache, pools, ..Self::default() }
    }
}

/// Returns where the shards cache remote blocks.
pub(crate) fn cache_directory(config: &BrokerConfig) -> PathBuf {
    let parents = [config.remote_cache_dir.as_str()].into_iter();
    let mut parents = parents.chain(config.log_dirs.split(',')).map(str::trim);
    PathBuf::from(parents.find(|path| !path.is_empty()).unwrap_or_default()).join(CACHE_DIRECTORY)
}

/// Reverses [`head_key`].
pub(crate) fn parse_head_key(key: &[u8]) -> Option<PartitionKey> {
    let (topic, index) = key.split_first_chunk()?;
    Some((TopicId(*topic), PartitionIndex(i32::from_be_bytes(index.try_into().ok()?))))
}

/// Returns the record with a partition's head.
pub(crate) fn head_record(image: &ClusterImage, key: PartitionKey) -> Option<&RecordValue> {
    image.record(RecordKind::REMOTE_HEADS, &head_key(key))
}

/// Returns the lowest producer id that no restored topic has used.
pub(crate) fn producer_id_floor(image: &ClusterImage) -> i64 {
    let record = image.record(RecordKind::RESTORED_PRODUCER_IDS, &[]);
    record.and_then(|record| serde_json::from_slice(&record.bytes).ok()).unwrap_or(0)
}
