//! Decides when the direct writer writes batches that the journal holds. Nobody waits for those, so
//! they collect until a write is large, they are old, or their memory is needed.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::PartitionIndex;
use ringlane_reactor::DirectFile;

use super::direct::{Cause, start_write};
use super::shard_state::QueueWriter;
use crate::log::Log;
use crate::log::state::LogState;
use crate::manager::LogManager;

/// How long batches stay queued, about.
const AGE_MAX: Duration = Duration::from_secs(1);
const TICK: Duration = Duration::from_millis(250);
/// Keeps writes worthwhile on a device that has shown little so far.
const STEP_BYTES_MIN: u64 = 8 << 10;
/// How many writes may be ahead of a commit, and how many when memory is short.
const WRITES_MAX: usize = 2;
const URGENT_WRITES_MAX: usize = 16;

impl QueueWriter {
    pub(super) fn is_writing(&self) -> bool {
        self.writing.get().0 > 0
    }

    /// Returns the memory of the batches that are being written.
    pub(super) fn writing_bytes(&self) -> u64 {
        self.writing.get().1
    }

    pub(super) fn write_began(&self, memory_bytes: u64) {
        let (count, bytes) = self.writing.get();
        self.writing.set((count + 1, bytes + memory_bytes));
    }

    pub(super) fn write_ended(&self, memory_bytes: u64) {
        let (count, bytes) = self.writing.get();
        self.writing.set((count - 1, bytes - memory_bytes));
    }
}

/// Returns the memory for queued batches.
pub(super) fn queued_bytes_max(manager: &LogManager) -> u64 {
    manager.0.writer.memory.scale(manager.0.writer.write_once.config.direct_memory_bytes / 2)
}

/// Notes that the queue of `log` has changed, from `before` bytes that no write had taken.
pub(crate) fn queue_changed(manager: &LogManager, log: &Log, before: u64) {
    let writer = &manager.0.writer.queue_writer;
    let (len, is_new, partition) = {
        let mut state = log.0.state.borrow_mut();
        let len = state.active().direct_queue().len();
        (len, len > 0 && !state.buffering.set_listed(true), state.key.1)
    };
    if is_new {
        writer.logs.borrow_mut().push_back((manager.0.reactor.now(), Rc::downgrade(&log.0)));
        start_ticks(manager);
    }
    let write_bytes = manager.0.writer.write_once.config.direct_write_bytes as u64;
    let large = large_bytes(write_bytes, manager.0.device.shown_bandwidth(), partition);
    if before < large && len >= large {
        writer.large.borrow_mut().push_back(Rc::downgrade(&log.0));
    }
    if is_short_of_memory(manager) || !writer.large.borrow().is_empty() {
        start_due_writes(manager, false);
    }
}

/// Returns how many queued bytes are worth a write. Commits wait behind it, so it takes the
/// device 4 to 11 ms at most. Partitions with the same rate must not all write at the same moment.
fn large_bytes(write_bytes: u64, bandwidth: u64, partition: PartitionIndex) -> u64 {
    let step = (write_bytes / 32).min((bandwidth / 1000).max(STEP_BYTES_MIN));
    (step * (4 + u64::from(partition.0.unsigned_abs()) % 8)).max(DirectFile::BLOCK_BYTES as u64)
}

fn is_short_of_memory(manager: &LogManager) -> bool {
    let (_, writing) = manager.0.writer.queue_writer.writing.get();
    manager.0.writer.write_once.queued_bytes.get().saturating_sub(writing)
        > queued_bytes_max(manager) / 2
}

/// Starts the writes that are due. `is_needed`: an append waits for memory.
pub(super) fn start_due_writes(manager: &LogManager, is_needed: bool) {
    let writer = &manager.0.writer.queue_writer;
    let in_flight = || writer.writing.get().0;
    let is_urgent = || is_short_of_memory(manager) || is_needed && in_flight() == 0;
    let may_start = |is_late| in_flight() < if is_late { URGENT_WRITES_MAX } else { WRITES_MAX };
    while may_start(is_urgent()) {
        let Some(log) = writer.large.borrow_mut().pop_front() else { break };
        // A sync that is due writes the queue itself, or has done so except for the remainder.
        let is_due = |state: &LogState| {
            let queue = state.active().direct_queue();
            !state.durability.is_sync_registered && queue.len() >= DirectFile::BLOCK_BYTES as u64
        };
        if let Some(log) = log.upgrade().filter(|log| is_due(&log.state.borrow())) {
            start_write(&Log(log), Cause::Size);
        }
    }
    let (now, count) = (manager.0.reactor.now(), writer.logs.borrow().len());
    for _ in 0..count {
        let Some(since) = writer.logs.borrow().front().map(|(since, _)| *since) else { break };
        let age = now - since;
        if !(is_urgent() || age >= AGE_MAX) || !may_start(is_urgent() || age >= 2 * AGE_MAX) {
            break;
        }
        let oldest = writer.logs.borrow_mut().pop_front();
        let Some(log) = oldest.and_then(|(_, log)| log.upgrade()).map(Log) else { continue };
        // While syncs write the queue, it is never old, and writing its remainder would be wasted.
        let is_young =
            !is_urgent() && log.0.state.borrow_mut().buffering.set_written_by_sync(false);
        let cause = if age < AGE_MAX { Cause::Size } else { Cause::Age };
        let is_started = !is_young && start_write(&log, cause);
        let mut state = log.0.state.borrow_mut();
        if !is_started
            && state.offline_reason().is_none()
            && !state.active().direct_queue().is_empty()
        {
            let since = if age < AGE_MAX { since } else { now };
            writer.logs.borrow_mut().push_back((since, Rc::downgrade(&log.0)));
        } else {
            state.buffering.set_listed(false);
        }
    }
}

fn start_ticks(manager: &LogManager) {
    if manager.0.writer.queue_writer.is_ticking.replace(true) {
        return;
    }
    let this = manager.clone();
    manager.spawn_background(async move {
        while !this.0.writer.queue_writer.logs.borrow().is_empty() {
            this.0.reactor.sleep(TICK).await;
            start_due_writes(&this, false);
        }
        this.0.writer.queue_writer.is_ticking.set(false);
    });
}
