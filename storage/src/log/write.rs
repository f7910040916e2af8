//! The write path: how an admitted batch reaches its segment and becomes durable.
//!
//! `choice.rs` decides whether the batch goes through the journal, and `route.rs` claims what that
//! needs. It reaches the segment at once, through a write buffer (`buffering.rs`,
//! `write_buffers.rs`) or by a direct write (`direct.rs`, `queue_writer.rs`). Batches that are in
//! no journal are synced (`sync.rs`, `group_sync.rs`, `remainder.rs`). `durability.rs` says what
//! each step proves. Index entries follow later (`indexes.rs`).

pub(super) mod buffering;
pub(super) mod choice;
mod congestion;
pub(crate) mod direct;
mod group_sync;
pub(crate) mod indexes;
pub(super) mod log_state;
mod memory;
mod queue_writer;
mod remainder;
pub(super) mod route;
mod shard_state;
mod stats;
pub(crate) mod sync;
pub(crate) mod write_buffers;
mod write_once;

use std::cell::Cell;

use ringlane_reactor::Reactor;

use super::Log;
use super::batch_cache::CacheBudget;
use crate::config::LogManagerConfig;
use shard_state::{GroupSync, QueueWriter, WriteBuffers, WriteOnce};

pub(super) use congestion::wrote_inline;
pub use memory::BufferMemory;
pub(crate) use memory::MemoryShare;
pub(super) use queue_writer::queue_changed;
pub(crate) use shard_state::Writer;
pub(crate) use stats::TRACE;
pub use stats::WriteOnceStats;
pub(super) use write_once::count_bypass;
pub(crate) use write_once::must_bypass;

impl Writer {
    pub(crate) fn new(reactor: &Reactor, config: &LogManagerConfig) -> Self {
        Self {
            write_buffers: WriteBuffers::new(config.write_buffers),
            write_once: WriteOnce::new(config.write_once),
            queue_writer: QueueWriter::default(),
            sync: GroupSync::new(reactor, config.concurrent_syncs_max),
            memory: MemoryShare::default(),
            congested_until: Cell::default(),
        }
    }

    pub(crate) fn stats(&self) -> WriteOnceStats {
        self.write_once.stats()
    }

    /// Returns the directory's share of the broker's memory for buffers and caches.
    pub(crate) fn memory(&self) -> &MemoryShare {
        &self.memory
    }

    /// Returns the bound on cached batches that the page cache does not have.
    pub(super) fn tail_cache(&self) -> &CacheBudget {
        &self.write_once.tail
    }

    /// Returns the most memory that the write buffers and the direct writer take.
    pub(crate) fn memory_bytes_max(&self) -> u64 {
        let direct = self.write_once.config.direct_memory_bytes;
        self.write_buffers.memory_bytes_max().saturating_add(direct).saturating_add(direct / 2)
    }

    /// Returns what they take now.
    pub(crate) fn memory_in_use(&self) -> BufferMemory {
        BufferMemory {
            write_buffer_bytes: self.write_buffers.memory_bytes(),
            direct_write_bytes: self.write_once.memory_bytes(),
            batch_cache_bytes: self.write_once.tail.bytes(),
        }
    }

    /// Adjusts the memory to the appends since the last call.
    pub(crate) fn renew_memory(&self) {
        self.write_once.renew();
        self.memory.renew();
        self.write_once.tail.fit_into(&self.memory);
    }

    /// See [`LogManager::withhold_memory`].
    pub(crate) fn withhold_memory(&self, percent: u8) {
        self.memory.withhold(percent);
        self.write_once.tail.fit_into(&self.memory);
    }

    /// Notes that a round of checkpoints has begun.
    pub(crate) fn round_began(&self) {
        self.write_once.round_began();
    }

    /// Notes that the round which began last has succeeded.
    pub(crate) fn round_succeeded(&self) {
        self.write_once.round_succeeded();
    }

    /// Notes whether the checkpoint on disk tells the next startup to expect sync entries.
    pub(crate) fn set_announced(&self, is_announced: bool) {
        self.write_once.set_announced(is_announced);
    }
}

/// Checks what must hold between two steps of the write path. Builds without debug assertions
/// skip it, because it runs for every append.
fn check_invariants(log: &Log) {
    if !cfg!(debug_assertions) {
        return;
    }
    let (manager, state) = (log.0.manager(), log.0.state.borrow());
    let (writer, segment) = (&manager.0.writer, state.active());
    let (buffered, queue) = (segment.buffered_bytes(), segment.direct_queue());
    assert!(buffered == 0 || queue.is_empty(), "the bytes that a file lacks are in one place");
    assert!(buffered + queue.len() <= segment.len, "they belong to the active segment");
    assert!(buffered <= writer.write_buffers.buffered_bytes(), "buffered bytes are counted");
    assert!(queue.len() <= queue.memory_bytes(), "queued batches are counted in full");
    let queued = writer.write_once.queued_bytes.get();
    assert!(queue.memory_bytes() <= queued, "queued batches are counted in their directory");
    assert!(writer.queue_writer.writing_bytes() <= queued, "a batch is queued until it is written");
    if let Some(written_end) = state.buffering.written_end().filter(|_| !state.is_closed()) {
        assert!(buffered > 0, "only buffered batches are held back from acknowledgement");
        assert!(written_end <= state.offsets().end.offset(), "the file ends within the log");
    }
}
