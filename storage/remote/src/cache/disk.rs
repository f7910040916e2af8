//! Keeps downloaded blocks in files, within a budget. Nothing is synced and any step may fail:
//! readers verify checksums, and a startup begins with an empty directory.

use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ringlane_reactor::{Device, Disk, OpenOptions, Reactor};

use super::share::Share;
use crate::lru::Lru;

/// What a file counts for at least, so that the number of files is bounded, too.
pub(super) const FILE_BYTES_MIN: u64 = 64 << 10;
/// The cache leaves this much of its file system to the logs.
const FREE_BYTES_MIN: u64 = 1 << 30;

pub(super) struct DiskCache {
    disk: Disk,
    device: Device,
    /// Holds one directory for each shard.
    root: PathBuf,
    directory: PathBuf,
    share: RefCell<Share>,
    /// The number that names each file.
    files: RefCell<Lru<u64>>,
    next_file: Cell<u64>,
    /// Files with lower numbers existed at the last [`DiskCache::expire`].
    old_end: Cell<u64>,
    /// Whether the latest write found no space, or failed.
    is_failing: Cell<bool>,
}

impl DiskCache {
    pub(super) fn new(reactor: &Reactor, root: PathBuf, share: Share) -> Self {
        let directory = root.join(format!("shard.{}", reactor.shard().0));
        let (files, share) = (RefCell::new(Lru::new(0)), RefCell::new(share));
        let (next_file, old_end, is_failing) = Default::default();
        let (disk, device) = (reactor.disk(), Device::new(reactor, &root));
        Self { disk, device, root, directory, share, files, next_file, old_end, is_failing }
    }

    /// Returns how much it can be expected to hold.
    pub(super) fn capacity(&self) -> u64 {
        if self.is_failing.get() { 0 } else { self.share.borrow().expected() }
    }

    /// Borrows space for `bytes` more, and for all `leased` bytes. Returns the limit of the files.
    pub(super) fn reserve(&self, bytes: u64, leased: u64) -> u64 {
        let mut share = self.share.borrow_mut();
        share.grow(leased.max(self.bytes() + bytes));
        share.limit()
    }

    /// Gives back the space that this shard does not need, or that others need more.
    pub(super) async fn rebalance(
        &self,
        is_busy: bool,
        leased: u64,
        spared: &dyn Fn(&str) -> bool,
    ) {
        if is_busy {
            self.reserve(0, leased);
        }
        self.share.borrow_mut().shrink(leased.max(self.bytes()), is_busy);
        self.files.borrow_mut().set_bytes_max(self.share.borrow().limit());
        let evicted = self.files.borrow_mut().make_room(0, spared);
        for file in evicted {
            self.remove(file).await;
        }
        self.share.borrow_mut().give_back();
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.files.borrow().contains(name)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.borrow().bytes()
    }

    /// Removes the files of an earlier process, which may have had more shards.
    pub(super) async fn clear(&self, reactor: &Reactor) {
        for entry in self.disk.list(&self.root).await.unwrap_or_default() {
            let shard = entry.name.strip_prefix("shard.").and_then(|id| id.parse::<u16>().ok());
            if shard.is_some_and(|shard| shard % reactor.shard_count() == reactor.shard().0) {
                _ = self.disk.remove_dir_all(&self.root.join(entry.name)).await;
            }
        }
    }

    /// Returns whether the block is cached, and protects it from the next evictions.
    pub(super) fn touch(&self, name: &str) -> bool {
        self.files.borrow_mut().touch(name).is_some()
    }

    pub(super) async fn read(&self, name: &str, len: usize) -> Option<Vec<u8>> {
        let file = self.files.borrow_mut().touch(name)?;
        let file = self.disk.open(&self.path(file), OpenOptions::READ).await.ok()?;
        file.read_at(vec![0; len], 0).await.ok()
    }

    pub(super) async fn write(
        &self,
        name: &str,
        block: Arc<Vec<u8>>,
        leased: u64,
        spared: &dyn Fn(&str) -> bool,
    ) {
        let bytes = (block.len() as u64).max(FILE_BYTES_MIN);
        let limit = self.reserve(bytes, leased);
        if bytes > limit {
            return;
        }
        // The budget covers the blocks that this one evicts, too. A wait between their eviction
        // and their removal would let the files exceed the bound.
        let evicted_bytes = (self.bytes() + bytes).saturating_sub(limit);
        self.device.admit_write(bytes + evicted_bytes).await;
        if self.is_short_of_space() {
            return self.is_failing.set(true);
        }
        // Other writes and other shards have gone on meanwhile.
        let limit = self.reserve(bytes, leased);
        if bytes > limit {
            return;
        }
        self.files.borrow_mut().set_bytes_max(limit);
        let file = self.next_file.replace(self.next_file.get() + 1);
        let evicted = self.files.borrow_mut().insert_sparing(name, file, bytes, spared);
        for file in evicted {
            self.remove(file).await;
        }
        let written = self.create(file, block).await;
        self.is_failing.set(written.is_err());
        if let Err(error) = &written {
            tracing::warn!("cannot cache remote data in {}: {error}", self.directory.display());
        }
        // It may have been evicted before its file existed.
        let is_kept = self.files.borrow_mut().touch(name) == Some(file);
        if written.is_err() || !is_kept {
            self.remove(file).await;
        }
    }

    /// Evicts files while their file system is nearly full.
    pub(super) async fn yield_space(&self) {
        while self.bytes() > 0 && self.is_short_of_space() {
            let Some(file) = self.files.borrow_mut().pop() else { return };
            self.remove(file).await;
        }
    }

    /// Removes the files that existed at the previous call.
    pub(super) async fn expire(&self) {
        let old_end = self.old_end.replace(self.next_file.get());
        let expired = self.files.borrow_mut().remove_if(|file| *file < old_end);
        for file in expired {
            self.device.admit_write(FILE_BYTES_MIN).await;
            self.remove(file).await;
        }
    }

    fn is_short_of_space(&self) -> bool {
        let space = self.disk.space(&self.directory);
        space.is_ok_and(|space| space.free_bytes < FREE_BYTES_MIN.min(space.total_bytes / 10))
    }

    async fn create(&self, file: u64, block: Arc<Vec<u8>>) -> io::Result<()> {
        let path = self.path(file);
        let file = match self.disk.open(&path, OpenOptions::CREATE_EMPTY).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // A log directory that has vanished must not be created again.
                self.disk.metadata(self.root.parent().unwrap_or(&self.root)).await?;
                self.disk.create_dir_all(&self.directory).await?;
                self.disk.open(&path, OpenOptions::CREATE_EMPTY).await?
            }
            opened => opened?,
        };
        file.write_behind(block, 0).await
    }

    async fn remove(&self, file: u64) {
        _ = self.disk.remove_file(&self.path(file)).await;
    }

    fn path(&self, file: u64) -> PathBuf {
        self.directory.join(format!("{file}.block"))
    }
}
