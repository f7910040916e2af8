//! A shard's cache of remote objects, which never change. Metadata is kept in memory, and blocks
//! in memory and on disk. Readers of the same item share one download, which outlives them.

mod disk;
pub(crate) mod leases;
mod share;

use std::any::Any;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::Offset;
use ringlane_reactor::{Instant, Notify, Queue, Reactor, Semaphore, SharedPool, TokenBucket};
use ringlane_storage::LogKey;

use crate::error::Error;
use crate::format::{Block, Directory, Entry, Manifest, ObjectId, SegmentIndex, document};
use crate::lru::Lru;
use crate::memory::{Memory, Transfer};
use crate::pools::TieringPools;
use crate::quota::Quota;
use crate::store::{Parts, Store};
use disk::{DiskCache, FILE_BYTES_MIN};
use leases::{ConsumerId, Lease, Leases};
use share::Share;

const METADATA_BYTES_MAX: u64 = 8 << 20;
const BLOCK_BYTES_MAX: u64 = 32 << 20;
/// Where memory is short, a shard still keeps a few manifests and one block.
const METADATA_BYTES_MIN: u64 = 512 << 10;
const BLOCK_BYTES_MIN: u64 = (2 << 20) + OVERHEAD_BYTES;
/// Memory grows beyond that to hold this much of leased blocks, and `UNLEASED_BYTES` of others.
const LEASED_BYTES_MAX: u64 = 52 << 20;
const UNLEASED_BYTES: u64 = 8 << 20;
/// Blocks that can wait in memory for their consumer go to disk, too, at no more than this rate.
/// Files for all of a fast scan would slow it, and evict those of slower consumers.
const OPTIONAL_WRITES_PER_SECOND: f64 = 32.0 * 1024.0 * 1024.0;
/// Under a quota, a read-ahead request delays other downloads by about this long at most.
const RUN_TIME: Duration = Duration::from_millis(100);
/// A shard without leases that has not used a block for this long is idle.
const IDLE: Duration = Duration::from_secs(10);
/// How often a busy shard, and an idle one with files, looks at what other shards lack.
const REBALANCE_BUSY: Duration = Duration::from_millis(250);
const REBALANCE_IDLE: Duration = Duration::from_secs(1);
/// What an item's name and bookkeeping take.
const OVERHEAD_BYTES: u64 = 512;
const BLOCK_DOWNLOADS_MAX: u32 = 12;
const METADATA_DOWNLOADS_MAX: u32 = 32;
/// Read-ahead leaves the other downloads to reads that wait.
const READ_AHEAD_DOWNLOADS_MAX: usize = 10;

/// Where a shard caches blocks.
#[derive(Clone, Default, Debug)]
pub struct CacheConfig {
    /// A directory that the shards of one broker share.
    pub directory: PathBuf,
    /// The budget of all shards that share their [`TieringPools`]. 0 caches only in memory.
    pub disk_bytes_max: u64,
    /// Their memory for caches and transfers. Without it, each shard has only its own limits.
    pub memory_bytes_max: Option<u64>,
}

/// What a read does if it needs the store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnMiss {
    /// It waits for a download.
    Wait,
    /// It fails with [`Error::NotCached`].
    Fail,
}

/// A consumer, if the reader has one, and a partition.
type Scan = (Option<ConsumerId>, LogKey);
type Item = Rc<dyn Any>;
type Decode = Box<dyn FnOnce(&str, &[u8]) -> Result<Item, Error>>;

#[derive(Default)]
struct Download {
    result: OnceCell<Result<Item, Error>>,
    finished: Notify,
}

impl Download {
    async fn wait(&self) -> Result<Item, Error> {
        loop {
            if let Some(result) = self.result.get() {
                return result.clone();
            }
            self.finished.notified().await;
        }
    }
}

/// Lets responses and the write to the disk cache share a block.
struct SharedBlock(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedBlock {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// The cache. Calls may overlap and may be dropped.
pub struct Cache {
    store: Store,
    metadata: RefCell<Lru<Item>>,
    blocks: RefCell<Lru<Bytes>>,
    disk: DiskCache,
    downloads: RefCell<BTreeMap<String, Rc<Download>>>,
    /// The tasks that download. One of read-ahead has several items.
    requests: Cell<usize>,
    /// How far the scans with a running read-ahead have got.
    cursors: RefCell<BTreeMap<Scan, Weak<Cell<Offset>>>>,
    optional_writes: RefCell<TokenBucket>,
    /// When a block was last used. `None` while no task runs [`rebalance`].
    used: Cell<Option<Instant>>,
    pub(crate) upload_pool: SharedPool,
    pub(crate) memory: Rc<Memory>,
    metadata_permits: Rc<Semaphore>,
    block_permits: Rc<Semaphore>,
    quota: Quota,
    pub(crate) leases: RefCell<Leases>,
    /// Notified when a consumer has read a leased block.
    pub(crate) released: Notify,
    failed_reads: Cell<u64>,
}

impl Cache {
    /// Returns an empty cache of `store`.
    pub fn new(store: &Store, config: CacheConfig) -> Rc<Self> {
        Self::sharing(store, config, TieringPools::default())
    }

    /// Like [`Cache::new`], but shares the disk budget and the rates with all users of `pools`.
    pub fn sharing(store: &Store, config: CacheConfig, pools: TieringPools) -> Rc<Self> {
        let (share, now) = (Share::new(pools.disk, config.disk_bytes_max), store.reactor().now());
        let writes = TokenBucket::full(OPTIONAL_WRITES_PER_SECOND, Duration::from_secs(1), now);
        Rc::new(Self {
            store: store.clone(),
            metadata: RefCell::new(Lru::new(METADATA_BYTES_MAX)),
            blocks: RefCell::new(Lru::new(BLOCK_BYTES_MAX)),
            disk: DiskCache::new(store.reactor(), config.directory, share),
            downloads: RefCell::default(),
            requests: Cell::new(0),
            cursors: RefCell::default(),
            optional_writes: writes.into(),
            used: Cell::new(None),
            upload_pool: pools.uploads,
            memory: Memory::new(pools.memory, config.memory_bytes_max).into(),
            metadata_permits: Semaphore::new(METADATA_DOWNLOADS_MAX).into(),
            block_permits: Semaphore::new(BLOCK_DOWNLOADS_MAX).into(),
            quota: Quota::unlimited(pools.downloads),
            leases: RefCell::default(),
            released: Notify::new(),
            failed_reads: Cell::new(0),
        })
    }

    /// Returns the store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns the shard's reactor.
    pub fn reactor(&self) -> &Reactor {
        self.store.reactor()
    }

    /// Limits the downloads of records, of all shards that share its pools.
    pub fn set_rate(&self, bytes_per_second: u64) {
        self.quota.set_rate(bytes_per_second);
    }

    /// Returns how much of the disk budget is used.
    pub fn disk_bytes(&self) -> u64 {
        self.disk.bytes()
    }

    /// Returns how much memory the cached items take.
    pub fn memory_bytes(&self) -> u64 {
        self.metadata.borrow().bytes() + self.blocks.borrow().bytes()
    }

    /// Lowers the limits of its memory by `percent`, until the next call. It shrinks at once.
    pub fn withhold_memory(&self, percent: u8) {
        self.memory.withhold(percent);
        self.fit_into_memory();
    }

    /// Evicts what exceeds its share of the memory, which changes with that of other shards.
    fn fit_into_memory(&self) {
        let (mut metadata, mut blocks) = (self.metadata.borrow_mut(), self.blocks.borrow_mut());
        metadata.set_bytes_max(self.metadata_bytes_max());
        metadata.make_room(0, &|_| false);
        // The block that has just arrived stays, even if it is larger.
        if blocks.len() > 1 {
            blocks.set_bytes_max(self.block_bytes_max());
            blocks.make_room(0, &|name| self.is_leased(name));
        }
    }

    fn metadata_bytes_max(&self) -> u64 {
        self.memory.scale(METADATA_BYTES_MAX).max(METADATA_BYTES_MIN)
    }

    fn block_bytes_max(&self) -> u64 {
        let leased = self.leased_bytes().min(self.memory.scale(LEASED_BYTES_MAX));
        (leased + self.memory.scale(UNLEASED_BYTES)).max(self.memory_capacity())
    }

    /// Returns how many bytes of blocks its memory holds without leases.
    fn memory_capacity(&self) -> u64 {
        self.memory.scale(BLOCK_BYTES_MAX).max(BLOCK_BYTES_MIN)
    }

    /// Counts a read or a search that has failed for a client.
    pub fn count_failed_read(&self) {
        self.failed_reads.update(|count| count + 1);
    }

    /// Returns how many were counted.
    pub fn failed_reads(&self) -> u64 {
        self.failed_reads.get()
    }

    /// Returns how many bytes of blocks it can keep for consumers.
    pub(crate) fn capacity(&self) -> u64 {
        self.disk.capacity().max(self.memory_capacity())
    }

    /// Returns a lease of the offsets from `start` in a block of the segment at `key`.
    pub(crate) fn lease(&self, key: &str, segment: Entry, block: &Block, start: Offset) -> Lease {
        let (name, used) = (block_name(key, block).into(), self.reactor().now());
        let bytes = u64::from(block.bytes).max(FILE_BYTES_MIN);
        Lease { name, segment, start, bytes, used, is_loading: false, batch_bytes: 0 }
    }

    /// Removes the files of an earlier process.
    pub async fn clear_disk(&self) {
        self.disk.clear(self.reactor()).await;
    }

    /// Removes the files that existed at the previous call. The cache does not learn which objects
    /// another broker has deleted, so no block may stay for long.
    pub async fn expire_disk(&self) {
        self.disk.expire().await;
    }

    /// Evicts files while their file system is nearly full.
    pub async fn yield_space(&self) {
        self.disk.yield_space().await;
    }

    pub(crate) async fn manifest(
        self: &Rc<Self>,
        directory: &Directory,
        id: ObjectId,
        on_miss: OnMiss,
    ) -> Result<Rc<Manifest>, Error> {
        let decode: Decode = Box::new(move |key, bytes| {
            let manifest: Manifest = document::decode(key, bytes)?;
            if manifest.id != id {
                return Err(Error::corrupt(key, "the manifest in the object has an unexpected id"));
            }
            Ok(Rc::new(manifest))
        });
        self.metadata(directory.manifest(id), None, decode, on_miss).await.map(downcast)
    }

    pub(crate) async fn page(
        self: &Rc<Self>,
        directory: &Directory,
        page: Entry,
        on_miss: OnMiss,
    ) -> Result<Rc<Vec<Entry>>, Error> {
        let decode: Decode = Box::new(move |key, bytes| {
            let entries: Vec<Entry> = document::decode(key, bytes)?;
            if Entry::of_page(page.id, &entries) != Some(page) {
                return Err(Error::corrupt(
                    key,
                    "the page does not match its entry in the \
                    manifest",
                ));
            }
            Ok(Rc::new(entries))
        });
        self.metadata(page.key(directory), None, decode, on_miss).await.map(downcast)
    }

    pub(crate) async fn index(
        self: &Rc<Self>,
        key: &str,
        segment: Entry,
        on_miss: OnMiss,
    ) -> Result<Rc<SegmentIndex>, Error> {
        let decode: Decode =
            Box::new(move |key, bytes| Ok(Rc::new(SegmentIndex::decode(key, &segment, bytes)?)));
        let range = Some(SegmentIndex::range(&segment));
        self.metadata(key.to_owned(), range, decode, on_miss).await.map(downcast)
    }

    /// Caches a manifest or page that takes `bytes` in the store.
    pub(crate) fn insert(&self, key: &str, item: Item, bytes: usize) {
        let mut metadata = self.metadata.borrow_mut();
        metadata.set_bytes_max(self.metadata_bytes_max());
        metadata.insert(key, item, bytes as u64 + OVERHEAD_BYTES);
    }

    async fn metadata(
        self: &Rc<Self>,
        key: String,
        range: Option<Range<u64>>,
        decode: Decode,
        on_miss: OnMiss,
    ) -> Result<Item, Error> {
        if let Some(item) = self.metadata.borrow_mut().touch(&key) {
            return Ok(item);
        }
        if on_miss == OnMiss::Fail {
            return Err(Error::NotCached);
        }
        let (cache, name) = (self.clone(), key.clone());
        let download = async move {
            let _permit = cache.metadata_permits.acquire_owned().await;
            let result = cache.store.get(&key, range).await.and_then(|bytes| {
                decode(&key, &bytes).inspect(|item| cache.insert(&key, item.clone(), bytes.len()))
            });
            cache.finish(&key, result);
            cache.downloads.borrow_mut().remove(&key);
        };
        self.start(name, download).wait().await
    }

    /// Returns a block of the segment at `key`, with a verified checksum.
    pub(crate) async fn block(
        self: &Rc<Self>,
        key: &str,
        block: Block,
        on_miss: OnMiss,
    ) -> Result<Bytes, Error> {
        let name = block_name(key, &block);
        self.note_use();
        if let Some(bytes) = self.blocks.borrow_mut().touch(&name) {
            return Ok(bytes);
        }
        // Its file may still be being written.
        let download = self.downloads.borrow().get(&name).cloned();
        if let Some(Ok(item)) = download.as_ref().and_then(|download| download.result.get()) {
            return Ok((*downcast::<Bytes>(item.clone())).clone());
        }
        if let Some(bytes) = self.read_from_disk(key, &block, &name).await {
            return Ok(bytes);
        }
        if on_miss == OnMiss::Fail {
            return Err(Error::NotCached);
        }
        let download = self.start(name, self.clone().download_block(key.to_owned(), block));
        download.wait().await.map(|item| (*downcast::<Bytes>(item)).clone())
    }

    async fn read_from_disk(&self, key: &str, block: &Block, name: &str) -> Option<Bytes> {
        if !self.disk.contains(name) {
            return None;
        }
        let _loan = self.memory.borrow(Transfer::DiskRead, block.bytes.into()).await;
        // Another read may have brought it back meanwhile.
        if let Some(bytes) = self.blocks.borrow_mut().touch(name) {
            return Some(bytes);
        }
        let bytes = self.disk.read(name, block.bytes as usize).await?;
        block.check(key, &bytes).is_ok().then(|| self.keep_block(name, bytes.into()))
    }

    /// Returns whether there is capacity for downloads that no read waits for yet.
    pub(crate) fn may_read_ahead(&self) -> bool {
        self.requests.get() < READ_AHEAD_DOWNLOADS_MAX
    }

    /// Notes that `scan` has reached `offset`. Returns a cursor that follows its later calls, so
    /// that a read-ahead which it has overtaken neither leases nor downloads what it has read.
    pub(crate) fn advance(&self, scan: Scan, offset: Offset) -> Rc<Cell<Offset>> {
        let mut cursors = self.cursors.borrow_mut();
        cursors.retain(|_, cursor| cursor.strong_count() > 0);
        let running = cursors.get(&scan).and_then(Weak::upgrade);
        let cursor = running.unwrap_or_else(|| Rc::new(Cell::new(offset)));
        cursor.set(offset);
        cursors.insert(scan, Rc::downgrade(&cursor));
        cursor
    }

    /// Returns whether a block is neither cached nor on its way. One that is cached stays longer.
    pub(crate) fn lacks(&self, key: &str, block: &Block) -> bool {
        let name = block_name(key, block);
        let is_cached = self.blocks.borrow_mut().touch(&name).is_some() || self.disk.touch(&name);
        !is_cached && !self.downloads.borrow().contains_key(&name)
    }

    /// Returns the size at which a run of blocks is long enough for a request.
    pub(crate) fn run_bytes(&self) -> u64 {
        self.quota.bytes_in(RUN_TIME).min(self.memory.transfer_bytes_max(Transfer::Download))
    }

    /// Starts one download for a `run` of adjacent blocks, all of which the cache lacks.
    pub(crate) fn prefetch(self: &Rc<Self>, key: &str, run: Vec<Block>) {
        let Some((first, last)) = run.first().zip(run.last()) else { return };
        let range = first.position..last.range().end;
        for block in &run {
            self.downloads.borrow_mut().insert(block_name(key, block), Rc::default());
        }
        self.spawn(self.clone().download_run(key.to_owned(), range, run));
    }

    async fn download_block(self: Rc<Self>, key: String, block: Block) {
        self.disk.reserve(0, self.leased_bytes());
        let _permit = self.block_permits.acquire_owned().await;
        self.quota.take(self.reactor(), block.bytes.into()).await;
        let _loan = self.memory.borrow(Transfer::Download, block.bytes.into()).await;
        let bytes = self.store.get(&key, Some(block.range())).await;
        let delivered = self.deliver(&key, block, bytes.map(Vec::from));
        self.write_files(delivered).await;
    }

    async fn download_run(self: Rc<Self>, key: String, range: Range<u64>, run: Vec<Block>) {
        self.disk.reserve(0, self.leased_bytes());
        let _permit = self.block_permits.acquire_owned().await;
        self.quota.take(self.reactor(), range.end - range.start).await;
        let _loan = self.memory.borrow(Transfer::Download, range.end - range.start).await;
        let (mut parts, mut failure) = (Parts::open(&self.store, &key, range).await, None::<Error>);
        let mut delivered = Vec::with_capacity(run.len());
        for block in run {
            let bytes = match &failure {
                Some(error) => Err(error.clone()),
                None => parts.next(block.bytes).await,
            };
            failure = bytes.as_ref().err().cloned();
            delivered.extend(self.deliver(&key, block, bytes));
        }
        // Afterwards, because a write may wait for producers, and a consumer for the next block.
        drop(parts);
        self.write_files(delivered).await;
    }

    /// Hands a block to its readers. Returns it with its name if it is to get a file.
    fn deliver(
        self: &Rc<Self>,
        key: &str,
        block: Block,
        bytes: Result<Vec<u8>, Error>,
    ) -> Option<(String, Arc<Vec<u8>>)> {
        let name = block_name(key, &block);
        self.note_use();
        match bytes.and_then(|bytes| block.check(key, &bytes).map(|()| bytes)) {
            Ok(bytes) => {
                let shared = Arc::new(bytes);
                let bytes = self.keep_block(&name, Bytes::from_owner(SharedBlock(shared.clone())));
                self.finish(&name, Ok(Rc::new(bytes)));
                if self.admit_file(&name, block.bytes.into()) {
                    return Some((name, shared));
                }
            }
            Err(error) => self.finish(&name, Err(error)),
        }
        self.downloads.borrow_mut().remove(&name);
        None
    }

    /// Ends the downloads of `blocks`.
    async fn write_files(&self, blocks: impl IntoIterator<Item = (String, Arc<Vec<u8>>)>) {
        for (name, bytes) in blocks {
            let spared = |name: &str| self.is_leased(name);
            self.disk.write(&name, bytes, self.leased_bytes(), &spared).await;
            self.downloads.borrow_mut().remove(&name);
        }
    }

    /// Decides whether a downloaded block is written to disk.
    fn admit_file(&self, name: &str, bytes: u64) -> bool {
        if !self.is_leased(name) || self.leased_bytes() > self.memory.scale(LEASED_BYTES_MAX) {
            return true;
        }
        let (mut writes, now) = (self.optional_writes.borrow_mut(), self.reactor().now());
        let is_admitted = writes.delay(now).is_zero();
        writes.take(if is_admitted { bytes } else { 0 }, now);
        is_admitted
    }

    fn note_use(self: &Rc<Self>) {
        let reactor = self.reactor();
        self.memory.set_cache_used(true);
        if self.used.replace(Some(reactor.now())).is_none() {
            let task = rebalance(reactor.clone(), Rc::downgrade(self));
            reactor.spawn(Queue::Background, task).detach();
        }
    }

    fn is_busy(&self) -> bool {
        let is_recent = |used: Instant| self.reactor().now() - used < IDLE;
        self.leased_bytes() > 0 || self.requests.get() > 0 || self.used.get().is_some_and(is_recent)
    }

    fn leased_bytes(&self) -> u64 {
        self.leases.borrow().bytes()
    }

    fn is_leased(&self, name: &str) -> bool {
        self.leases.borrow().is_leased(name)
    }

    fn keep_block(&self, name: &str, bytes: Bytes) -> Bytes {
        // A leased block that the disk has, and has room for, need not stay in memory.
        let is_safe =
            |name: &str| self.disk.capacity() >= self.memory_capacity() && self.disk.contains(name);
        let is_spared = |name: &str| self.is_leased(name) && !is_safe(name);
        let mut blocks = self.blocks.borrow_mut();
        blocks.set_bytes_max(self.block_bytes_max());
        blocks.insert_sparing(name, bytes.clone(), bytes.len() as u64 + OVERHEAD_BYTES, &is_spared);
        bytes
    }

    /// Spawns `work`, unless the item is being downloaded. It calls [`Cache::finish`], and removes
    /// the item from `downloads` once it is cached.
    fn start(
        self: &Rc<Self>,
        name: String,
        work: impl Future<Output = ()> + 'static,
    ) -> Rc<Download> {
        if let Some(running) = self.downloads.borrow().get(&name) {
            return running.clone();
        }
        let download = Rc::<Download>::default();
        self.downloads.borrow_mut().insert(name, download.clone());
        self.spawn(work);
        download
    }

    fn spawn(self: &Rc<Self>, work: impl Future<Output = ()> + 'static) {
        self.requests.update(|count| count + 1);
        let (cache, work) = (self.clone(), Box::pin(work));
        let counted = async move {
            work.await;
            cache.requests.update(|count| count - 1);
        };
        self.reactor().spawn(Queue::Replication, counted).detach();
    }

    fn finish(&self, name: &str, result: Result<Item, Error>) {
        let download = self.downloads.borrow()[name].clone();
        assert!(download.result.set(result).is_ok(), "a download finishes once");
        download.finished.notify_all();
    }
}

/// Gives back what the shard no longer needs, for as long as it is busy or has files.
async fn rebalance(reactor: Reactor, cache: Weak<Cache>) {
    let mut interval = REBALANCE_BUSY;
    loop {
        reactor.sleep(interval).await;
        let Some(cache) = cache.upgrade() else { return };
        cache.leases.borrow_mut().expire(reactor.now());
        let is_busy = cache.is_busy();
        if !is_busy {
            cache.blocks.replace(Lru::new(BLOCK_BYTES_MAX));
            cache.memory.set_cache_used(false);
        } else if cache.memory.scale(BLOCK_BYTES_MAX) < BLOCK_BYTES_MAX {
            cache.fit_into_memory();
        }
        cache.disk.rebalance(is_busy, cache.leased_bytes(), &|name| cache.is_leased(name)).await;
        if !is_busy && !cache.is_busy() && cache.disk.bytes() == 0 {
            return cache.used.set(None);
        }
        interval = if is_busy { REBALANCE_BUSY } else { REBALANCE_IDLE };
    }
}

fn block_name(key: &str, block: &Block) -> String {
    format!("{key}#{}", block.position)
}

fn downcast<T: 'static>(item: Item) -> Rc<T> {
    item.downcast().expect("the name of an item determines its type")
}
