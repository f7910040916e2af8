//! The direct writer: appends a segment's queued batches with `O_DIRECT`, in one operation that
//! also extends the file.
//!
//! Only whole, new blocks are written directly. The partial blocks at both ends go through the
//! page cache afterwards, unless the last one stays queued (`remainder.rs`). So no direct write
//! touches a byte that the file has, and the file has no padding.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use ringlane_reactor::{DirectFile, Lane, OpenOptions, Queue};

use super::check_invariants;
use super::congestion::{is_congested, wrote_inline};
use super::queue_writer::{queue_changed, queued_bytes_max, start_due_writes};
use super::stats::TRACE;
use super::sync::write_failed;
use crate::error::is_storage_full;
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::manager::LogManager;
use crate::segment::DirectWrite;

const BLOCK_BYTES: u64 = DirectFile::BLOCK_BYTES as u64;
/// Few logs write directly, and fast. They reserve this many times as much as the others.
const RESERVED_STEPS: u64 = 16;

/// Why a log's queue is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// An acknowledgement waits, so the shard writes the partial blocks itself unless the device is
    /// congested. The last `remainder` bytes stay queued.
    Sync { remainder: u64 },
    /// The queue is large, or its memory is needed.
    Size,
    /// The queue is old. Only this repeats a write that has found no space.
    Age,
    /// The file needs all batches, for a checkpoint or to be closed.
    Flush,
}

/// Waits until [`Log::flush_buffer`] may be called. That holds until the caller waits again.
pub(crate) async fn wait_for_direct_write(log: &Log) {
    let has_queue = !log.0.state.borrow().active().direct_queue().is_empty();
    if has_queue {
        log.wait_for_writeback().await;
    }
}

/// Takes one step to empty the queue, for a batch that does not join it. The shard itself writes
/// only a remainder, and only if that is unlikely to block it.
///
/// # Errors
/// The disk's. The batches stay queued.
pub(super) async fn drain_queue(log: &Log, manager: &LogManager) -> io::Result<()> {
    wait_for_direct_write(log).await;
    let needs_worker = {
        let state = log.0.state.borrow();
        let (queue, files) = (state.active().direct_queue(), state.active().files.as_ref());
        let may_read = files.is_some_and(|files| files.log.page_bytes() > BLOCK_BYTES);
        // After a failure, only an immediate write tells the append of the error.
        let is_working = !queue.has_failed() && state.offline_reason().is_none();
        is_working && (queue.len() >= BLOCK_BYTES || may_read || is_congested(manager))
    };
    if !needs_worker {
        let began = log.0.reactor.now();
        log.flush_buffer()?;
        wrote_inline(manager, began);
    } else if !start_background_write(log) {
        // A sync has waited for its turn, and writes the queue.
        log.0.reactor.yield_now().await;
    }
    Ok(())
}

/// Writes what is queued at the first poll, not durably, except for the last `remainder` bytes.
/// Call it right after [`wait_for_direct_write`], and await it to its end.
///
/// # Errors
/// The disk's. The batches stay queued.
pub(super) async fn write_queued(log: &Log, remainder: u64) -> io::Result<()> {
    let Some((manager, write)) = begin_write(log) else { return Ok(()) };
    log.0.state.borrow_mut().buffering.set_written_by_sync(true);
    finish_write(log, &manager, write, Cause::Sync { remainder }).await
}

/// Starts to write all queued batches, like [`start_write`].
pub(crate) fn start_background_write(log: &Log) -> bool {
    start_write(log, Cause::Flush)
}

/// Starts to write the queued batches in a task. Returns false if there are none, a write runs
/// already or is waited for, or the last one has failed.
pub(super) fn start_write(log: &Log, cause: Cause) -> bool {
    let may_start = {
        let state = log.0.state.borrow();
        let is_idle = !state.buffering.has_writeback()
            && !state.buffering.has_writeback_waiters()
            && state.offline_reason().is_none();
        is_idle && (cause == Cause::Age || !state.active().direct_queue().has_failed())
    };
    let Some((manager, write)) = may_start.then(|| begin_write(log)).flatten() else {
        return false;
    };
    let own = log.clone();
    let finish = async move {
        match finish_write(&own, &manager, write, cause).await {
            Ok(()) => tracing::trace!(target: TRACE, step = "background-write"),
            Err(error) => write_failed(&own, &error),
        }
    };
    log.0.reactor.spawn(Queue::Journal, finish).detach();
    true
}

fn begin_write(log: &Log) -> Option<(LogManager, DirectWrite)> {
    let (manager, mut state) = (log.0.manager(), log.0.state.borrow_mut());
    let write = state.active_mut().begin_direct_write()?;
    state.buffering.set_writeback(true);
    manager.0.writer.queue_writer.write_began(write.memory_bytes);
    Some((manager, write))
}

/// Returns the whole blocks within `bytes`.
fn blocks_of(bytes: &Range<u64>) -> Range<u64> {
    bytes.start.next_multiple_of(BLOCK_BYTES)..bytes.end - bytes.end % BLOCK_BYTES
}

async fn finish_write(
    log: &Log,
    manager: &LogManager,
    write: DirectWrite,
    cause: Cause,
) -> io::Result<()> {
    let queued = write.position..write.position + write.batches.len();
    let (blocks, config) = (blocks_of(&queued), &manager.0.writer.write_once.config);
    let is_busy = write.batches.len() >= config.busy_bytes_per_second / 2;
    let end = match cause {
        Cause::Sync { remainder } => queued.end - remainder,
        // More batches will fill the last block.
        Cause::Size if !blocks.is_empty() => blocks.end,
        Cause::Age if !blocks.is_empty() && is_busy => blocks.end,
        Cause::Size | Cause::Age | Cause::Flush => queued.end,
    };
    let written = execute(log, &write, queued.start..end, cause).await;
    let (memory_bytes, remainder) = (write.memory_bytes, write.gather(end..queued.end));
    // While the queue is shared with the write, a change would copy it.
    drop(write);
    let is_durable = {
        let mut state = log.0.state.borrow_mut();
        state.buffering.set_writeback(false);
        state.active_mut().end_direct_write(written.is_ok().then(|| remainder.into()));
        state.config.durable
    };
    if written.is_ok() && cause != Cause::Flush {
        reserve_ahead(log, manager, end - queued.start);
    }
    manager.0.writer.queue_writer.write_ended(memory_bytes);
    manager.0.writer.write_buffers.expire_allowance();
    manager.0.writer.write_buffers.notify_writeback_ended();
    if written.is_ok() || written.as_ref().is_err_and(is_storage_full) {
        queue_changed(manager, log, 0);
        start_due_writes(manager, false);
    }
    if !is_durable {
        // Such a log acknowledges what its file has.
        log.0.notify_durable();
    }
    check_invariants(log);
    written
}

/// Has a worker reserve more space, if the log has queued batches and two more writes of `len`
/// bytes would not fit. The file system locks the file meanwhile, so this counts as a write.
fn reserve_ahead(log: &Log, manager: &LogManager, len: u64) {
    let step_max = manager.0.writer.write_buffers.reserved_step_max() * RESERVED_STEPS;
    let mut state = log.0.state.borrow_mut();
    let Some((file, space)) = state.active_mut().reserve_ahead(2 * len, step_max) else { return };
    state.buffering.set_writeback(true);
    manager.0.writer.queue_writer.write_began(0);
    let (own, manager) = (log.clone(), manager.clone());
    let reserve = async move {
        let operation = manager.0.device.begin(Lane::Write);
        // A write allocates what it lacks, and meets any error of the disk itself.
        _ = file.reserve_from(space.start, space.end).await;
        drop(operation);
        own.0.state.borrow_mut().buffering.set_writeback(false);
        manager.0.writer.queue_writer.write_ended(0);
        manager.0.writer.write_buffers.notify_writeback_ended();
        queue_changed(&manager, &own, 0);
        start_due_writes(&manager, false);
    };
    log.0.reactor.spawn(Queue::Journal, reserve).detach();
}

async fn execute(
    log: &Log,
    write: &DirectWrite,
    bytes: Range<u64>,
    cause: Cause,
) -> io::Result<()> {
    let blocks = blocks_of(&bytes);
    let write_cached = async |range| write_cached(log, write, range, cause).await;
    let file = if blocks.is_empty() { None } else { direct_file(log, write).await };
    let Some(file) = file else { return write_cached(bytes).await };
    match write_blocks(&log.0.manager(), &file, write, blocks.clone()).await {
        // The device has larger blocks.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return write_cached(bytes).await;
        }
        written => written?,
    }
    tracing::trace!(target: TRACE, step = "direct-write", bytes.start, bytes.end);
    write_cached(bytes.start..blocks.start).await?;
    write_cached(blocks.end..bytes.end).await
}

/// Returns the active segment, opened for direct writes under the lock that the next broker waits
/// for (`journal/late_writes.rs`). `None` if the page cache has to do.
async fn direct_file(log: &Log, write: &DirectWrite) -> Option<DirectFile> {
    if let Some(file) = write.batches.file() {
        return Some(file);
    }
    let path = FileKind::Segment.path(&log.directory(), log.0.state.borrow().active().base);
    let file = log.0.disk.open_direct(&path, OpenOptions::WRITE).await.ok()?;
    // The path of a deleted log may belong to another one by now.
    if log.0.is_closed() || !file.is_direct() || file.try_lock().is_err() {
        return None;
    }
    write.batches.keep_file(file.clone());
    Some(file)
}

/// Writes one buffer after the other: file systems run writes that extend a file one at a time.
async fn write_blocks(
    manager: &LogManager,
    file: &DirectFile,
    write: &DirectWrite,
    blocks: Range<u64>,
) -> io::Result<()> {
    let shared = &manager.0.writer.write_once;
    let step = shared.config.direct_write_bytes.max(1).next_multiple_of(DirectFile::BLOCK_BYTES);
    for at in blocks.clone().step_by(step) {
        let mut buffer = shared.take_buffer(queued_bytes_max(manager)).await;
        let len = step.min((blocks.end - at) as usize);
        write.batches.copy_to((at - write.position) as usize, &mut buffer[..len]);
        let operation = manager.0.device.begin(Lane::Flush);
        let (written, buffer) = file.write(buffer, len, at).await;
        drop(operation);
        shared.return_buffer(buffer);
        written?;
        shared.count(|stats| stats.direct_bytes += len as u64);
        manager.0.device.wrote(len as u64);
    }
    Ok(())
}

async fn write_cached(
    log: &Log,
    write: &DirectWrite,
    range: Range<u64>,
    cause: Cause,
) -> io::Result<()> {
    if range.is_empty() {
        return Ok(());
    }
    let (manager, bytes) = (log.0.manager(), write.gather(range.clone()));
    manager.0.device.wrote(bytes.len() as u64);
    // A larger page also has directly written blocks, which the kernel must first read back.
    let may_read = write.file.page_bytes() > BLOCK_BYTES;
    if matches!(cause, Cause::Sync { .. }) && !may_read && !is_congested(&manager) {
        return write.file.write_at(&bytes, range.start);
    }
    let _operation = manager.0.device.begin(Lane::Write);
    write.file.write_behind(Arc::new(bytes), range.start).await
}
