//! What the logs of a shard share to write large appends once: settings, bounds and counters.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use ringlane_reactor::{DirectBuffer, Notify};

use super::shard_state::WriteOnce;
use super::stats::WriteOnceStats;
use crate::config::WriteOnceConfig;
use crate::log::batch_cache::CacheBudget;
use crate::manager::LogManager;

/// If checkpoints fall this many journal sizes behind, appends use the journal, which makes them
/// wait when it is full. That bounds the scan after a crash.
const UNCHECKPOINTED_JOURNALS_MAX: u64 = 4;

/// The cache stays larger for this many renewals of the memory after a miss, which is ten minutes.
const MISS_RENEWALS: u32 = 120;

impl WriteOnce {
    /// Returns the bytes of the batches that wait for a direct write, or are being written.
    pub(super) fn memory_bytes(&self) -> u64 {
        self.queued_bytes.get() + self.lent_bytes.get()
    }

    pub(super) fn new(config: WriteOnceConfig) -> Self {
        Self {
            config,
            queued_bytes: Rc::default(),
            tail: CacheBudget::for_direct_writes(config.direct_memory_bytes),
            is_announced: Cell::default(),
            stats: Cell::default(),
            round_began_at: Cell::default(),
            checkpointed_at: Cell::default(),
            seen_direct_bytes: Cell::default(),
            growth: Cell::default(),
            spare: RefCell::default(),
            lent_bytes: Cell::default(),
            buffer_returned: Notify::new(),
        }
    }

    /// Returns whether the journal may take sync entries.
    pub(super) fn is_announced(&self) -> bool {
        self.is_announced.get()
    }

    pub(super) fn set_announced(&self, is_announced: bool) {
        self.is_announced.set(is_announced);
    }

    pub(super) fn stats(&self) -> WriteOnceStats {
        self.stats.get()
    }

    pub(super) fn count(&self, change: impl FnOnce(&mut WriteOnceStats)) {
        let mut stats = self.stats.get();
        change(&mut stats);
        self.stats.set(stats);
    }

    pub(super) fn round_began(&self) {
        self.round_began_at.set(self.stats().bytes);
    }

    pub(super) fn round_succeeded(&self) {
        self.checkpointed_at.set(self.round_began_at.get());
    }

    /// Waits for an aligned buffer. The caller must pass it to [`Self::return_buffer`].
    pub(super) async fn take_buffer(&self, lent_bytes_max: u64) -> DirectBuffer {
        while self.lent_bytes.get() >= lent_bytes_max.max(1) {
            self.buffer_returned.notified().await;
        }
        let spare = self.spare.borrow_mut().pop();
        let buffer =
            spare.unwrap_or_else(|| DirectBuffer::contiguous(self.config.direct_write_bytes));
        self.lent_bytes.set(self.lent_bytes.get() + buffer.len() as u64);
        buffer
    }

    pub(super) fn return_buffer(&self, buffer: DirectBuffer) {
        self.lent_bytes.set(self.lent_bytes.get() - buffer.len() as u64);
        self.spare.borrow_mut().push(buffer);
        self.buffer_returned.notify_all();
    }

    /// Notes that a reader has missed a batch which a cache of `bytes_max` could have had.
    pub(super) fn note_miss(&self, bytes_max: u64) {
        self.growth.set((MISS_RENEWALS, bytes_max));
    }

    /// Sizes the direct writer's memory for what it wrote since the last call.
    pub(super) fn renew(&self) {
        let total = self.stats().direct_bytes;
        let written = total - self.seen_direct_bytes.replace(total);
        let (renewals, most) = self.growth.get();
        self.growth.set((renewals.saturating_sub(1), most));
        let wanted = if renewals > 0 { (written / 2).min(most) } else { 0 };
        self.tail.resize(wanted.max(self.config.direct_memory_bytes));
        // A burst is queued for up to a second before its first write. Its readers would miss the
        // cache, and a miss moves a log to the page cache for a long time.
        if written == 0 && self.queued_bytes.get() == 0 {
            self.spare.take();
            self.tail.clear();
        }
    }
}

/// Returns whether a batch of `len` bytes may bypass the journal.
pub(super) fn request_bypass(manager: &LogManager, len: usize) -> bool {
    if manager.0.journal.get().is_none() {
        return false;
    }
    let shared = &manager.0.writer.write_once;
    let behind = shared.stats().bytes - shared.checkpointed_at.get();
    // What the journal has grown by counts only once.
    let configured =
        manager.0.config.journal.file_bytes * u64::from(manager.0.config.journal.files);
    let behind_max = (UNCHECKPOINTED_JOURNALS_MAX - 1) * configured + manager.journal_bytes();
    request_direct_writes(manager) && (behind < behind_max || must_bypass(manager, len))
}

/// Returns whether a batch is too large for the journal, and the settings let batches bypass it.
pub(crate) fn must_bypass(manager: &LogManager, len: usize) -> bool {
    manager.0.journal.get().is_some_and(|journal| !journal.can_take(len))
        && manager.0.writer.write_once.config.pending_bytes_min < u64::MAX
}

/// Returns whether the checkpoint tells the next startup to expect sync entries and direct writes.
/// The first request starts to raise its version, and none is granted until that is durable.
pub(super) fn request_direct_writes(manager: &LogManager) -> bool {
    if manager.0.journal.get().is_some()
        && !std::mem::replace(&mut manager.0.checkpoint.borrow_mut().has_sync_entries, true)
    {
        let this = manager.clone();
        manager.spawn_background(async move {
            if this.write_checkpoint_file().await.is_err() {
                // A round writes the file again, and handles the error.
                this.suspect_device();
            }
        });
    }
    manager.0.writer.write_once.is_announced()
}

/// Counts a batch that bypassed the journal. Starts a round after as many bytes as the journal
/// holds, so that its size limits the work of a recovery on both paths.
pub(crate) fn count_bypass(manager: &LogManager, len: usize, is_queued: bool) {
    manager.0.device.bypassed(len as u64);
    if !is_queued {
        // A sync writes it at once. The direct writer counts what it writes itself.
        manager.0.device.wrote(len as u64);
    }
    let shared = &manager.0.writer.write_once;
    shared.count(|stats| stats.bytes += len as u64);
    if shared.stats().bytes - shared.round_began_at.get() >= manager.journal_bytes() {
        manager.want_round();
    }
}
