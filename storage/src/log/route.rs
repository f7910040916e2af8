//! Chooses how a batch becomes durable: in the journal, or by a sync of its segment. The choice
//! affects only speed, so it may change with every batch (`durability.rs` has the rule).

use std::io;

use ringlane_batch::Offset;

use super::Log;
use super::direct::wait_for_direct_write;
use super::state::LogState;
use crate::config::SegmentWriter;
use crate::counted::Counted;
use crate::manager::LogManager;
use crate::manager::write_once::request_bypass;

/// After a lagging read, this many times the direct writer's memory go through the page cache.
const CACHED_AFTER_LAG: u64 = 4;

/// The way of a batch to the disk.
pub(super) enum Route {
    /// To the page cache and, if the log is durable, to the journal.
    Plain,
    /// To the write buffer and, if the log is durable, to the journal.
    Buffered,
    /// To the page cache, and a sync follows.
    Cached,
    /// To the queue of the direct writer, and a sync follows.
    Direct(Counted),
}

impl Route {
    pub(super) fn bypasses_journal(&self) -> bool {
        matches!(self, Self::Cached | Self::Direct(_))
    }
}

/// Returns the route of the next batch, which has `len` bytes, and prepares the segment for it.
/// The caller holds `append_mutex`, and may turn `Plain` into `Buffered`.
///
/// # Errors
/// The disk's, if queued batches cannot be written.
pub(super) async fn prepare_route(log: &Log, len: usize) -> io::Result<Route> {
    let manager = log.0.manager();
    let config = &manager.0.write_once.config;
    let is_large = {
        let state = log.0.state.borrow();
        let pending = state.durability.pending_bytes() + len as u64;
        state.config.durable && pending >= config.pending_bytes_min
    };
    let mut route = Route::Plain;
    if is_large && request_bypass(&manager, len) {
        while must_wait(&log.0.state.borrow(), config.pending_bytes_max) {
            log.durable_changed().await;
        }
        route = choose_writer(log, &manager, len as u64);
    }
    let has_queue = !log.0.state.borrow().active().direct_queue().is_empty();
    if has_queue && !matches!(route, Route::Direct(_)) {
        wait_for_direct_write(log).await;
        log.flush_buffer()?;
    }
    Ok(route)
}

/// Returns whether too many bytes wait for a sync. Nothing else slows down a producer that does
/// not wait for acknowledgements. On a full disk the append fails instead, because its lock would
/// block the deletion that frees space.
fn must_wait(state: &LogState, pending_bytes_max: u64) -> bool {
    state.config.durable
        && state.offline_reason().is_none()
        && !state.active().direct_queue().has_failed()
        && !state.durability.is_proven_from(state.offsets().durable.offset())
        && state.durability.pending_bytes() > pending_bytes_max
}

fn choose_writer(log: &Log, manager: &LogManager, len: u64) -> Route {
    let shared = &manager.0.write_once;
    let wants_direct = match shared.config.writer {
        SegmentWriter::Cached => false,
        SegmentWriter::Direct => true,
        SegmentWriter::Adaptive => {
            let prefers_cache = log.0.state.borrow_mut().buffering.spend_cached_bytes(len);
            !prefers_cache || manager.0.device.is_stuck(log.0.reactor.now())
        }
    };
    let queued_max = shared.config.direct_memory_bytes / 2;
    let fits = shared.queued_bytes.get() + len <= queued_max;
    // A nearly full disk must refuse the batch now, which only an immediate write can do.
    let is_full = log.0.state.borrow().active().direct_queue().has_failed();
    if wants_direct && fits && !is_full && manager.spend_allowance(len, queued_max) {
        Route::Direct(Counted::new(&shared.queued_bytes, len))
    } else {
        Route::Cached
    }
}

/// Notes that the batch cache could not serve a read at `from`. If the direct writer's memory
/// would not have either, the next batches go through the page cache.
pub(super) fn note_file_read(log: &Log, from: Offset) {
    let manager = log.0.manager();
    let shared = &manager.0.write_once;
    if shared.config.writer != SegmentWriter::Adaptive {
        return;
    }
    let (memory, mut state) = (shared.config.direct_memory_bytes, log.0.state.borrow_mut());
    // While the log writes directly, every miss costs a read from the disk.
    if !state.buffering.prefers_cache() || lag_bytes(&state, from) > memory / 4 {
        state.buffering.prefer_cache_for(memory.saturating_mul(CACHED_AFTER_LAG));
    }
}

/// Estimates the bytes from `from` to the log's end by the record size in its segment.
fn lag_bytes(state: &LogState, from: Offset) -> u64 {
    let index = state.segment_index(from.max(state.segments[0].base));
    let segment = &state.segments[index];
    let records = state.segment_end(index).distance_from(segment.base).max(1).unsigned_abs();
    let lag = state.offsets().end.offset().distance_from(from).max(0).unsigned_abs();
    lag.saturating_mul(segment.len) / records
}
