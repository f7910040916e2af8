//! Divides a broker's memory for tiered storage. Transfers wait for theirs, and the shards whose
//! caches are in use share the rest equally.

use std::cell::{Cell, RefCell};

use ringlane_reactor::Loan;

use crate::pools::MemoryPools;

/// What the limits of one shard's cache add up to.
const CACHE_BYTES_MAX: u64 = 68 << 20;
const CACHE_EIGHTHS: u64 = 3;
const OVERLAPPING: u64 = 5;

/// What holds a buffer for a while.
#[derive(Clone, Copy)]
pub(crate) enum Transfer {
    Upload,
    Download,
    DiskRead,
}

/// One shard's view of that memory.
pub(crate) struct Memory {
    pools: MemoryPools,
    /// Of all shards together.
    bytes_max: u64,
    cache_use: RefCell<Option<Loan>>,
    withheld_percent: Cell<u8>,
}

impl Memory {
    pub(crate) fn new(pools: MemoryPools, bytes_max: Option<u64>) -> Self {
        Self {
            pools,
            bytes_max: bytes_max.unwrap_or(u64::MAX),
            cache_use: RefCell::default(),
            withheld_percent: Cell::new(0),
        }
    }

    /// Waits until `bytes` are free for a `transfer`.
    pub(crate) async fn borrow(&self, transfer: Transfer, bytes: u64) -> Loan {
        let capacity = self.capacity(transfer);
        self.pools.transfers[transfer as usize].claim_whole(bytes, capacity).granted().await
    }

    /// Returns the size at which several such transfers can overlap.
    pub(crate) fn transfer_bytes_max(&self, transfer: Transfer) -> u64 {
        self.capacity(transfer) / OVERLAPPING
    }

    fn capacity(&self, transfer: Transfer) -> u64 {
        let eighths = match transfer {
            Transfer::Upload | Transfer::Download => 2,
            Transfer::DiskRead => 1,
        };
        (self.bytes_max / 8 * eighths).max(1)
    }

    /// Notes whether this shard's cache is in use.
    pub(crate) fn set_cache_used(&self, is_used: bool) {
        let mut cache_use = self.cache_use.borrow_mut();
        if cache_use.is_some() != is_used {
            *cache_use = is_used.then(|| self.pools.caches.borrow(0, 0));
        }
    }

    pub(crate) fn withhold(&self, percent: u8) {
        self.withheld_percent.set(percent.min(100));
    }

    /// Returns what a limit of the cache of `bytes` is now.
    pub(crate) fn scale(&self, bytes: u64) -> u64 {
        let share = self.bytes_max / 8 * CACHE_EIGHTHS / self.pools.caches.sharers();
        let scaled = bytes * share.min(CACHE_BYTES_MAX) / CACHE_BYTES_MAX;
        scaled * u64::from(100 - self.withheld_percent.get()) / 100
    }
}

#[test]
fn the_caches_that_are_in_use_share_their_memory() {
    let pools = MemoryPools::default();
    let shards = [(); 4].map(|()| Memory::new(pools.clone(), Some(64 << 20)));
    let mib = || shards[0].scale(CACHE_BYTES_MAX) >> 20;
    shards[0].set_cache_used(true);
    assert_eq!(mib(), 24);
    shards.iter().for_each(|shard| shard.set_cache_used(true));
    assert_eq!(mib(), 6);
    shards[0].withhold(50);
    shards[3].set_cache_used(false);
    assert_eq!(mib(), 4);
    assert_eq!(Memory::new(pools, None).scale(1000), 1000);
}
