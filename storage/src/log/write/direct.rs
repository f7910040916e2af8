//! The direct writer: writes a segment's queued batches with `O_DIRECT`, several blocks at a time.
//!
//! Only whole, new blocks are written directly. The partial blocks at both ends go through the
//! page cache afterwards, unless the journal has the last one (`remainder.rs`). So no direct write
//! touches a byte that the file has, and the file has no padding. Reserved space reads as zeros,
//! never as records.

use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_reactor::{DirectFile, Lane, OpenOptions, Queue};

use super::check_invariants;
use super::congestion::is_congested;
use super::queue_writer::{queue_changed, queued_bytes_max, start_due_writes};
use super::stats::TRACE;
use super::sync::write_failed;
use crate::error::is_storage_full;
use crate::kafka_files::names::FileKind;
use crate::log::Log;
use crate::manager::LogManager;
use crate::segment::DirectWrite;

const BLOCK_BYTES: u64 = DirectFile::BLOCK_BYTES as u64;
/// How many writes of one log are in flight.
const WRITES_MAX: usize = 4;
/// Few logs write directly, and fast. They reserve this many times as much as the others.
const RESERVED_STEPS: u64 = 16;

/// Waits until [`Log::flush_buffer`] may be called. That holds until the caller waits again.
pub(crate) async fn wait_for_direct_write(log: &Log) {
    let has_queue = !log.0.state.borrow().active().direct_queue().is_empty();
    if has_queue {
        log.wait_for_writeback().await;
    }
}

/// Writes what is queued at the first poll, not durably, except for the last `remainder` bytes.
/// Call it right after [`wait_for_direct_write`], and await it to its end.
///
/// # Errors
/// The disk's. The batches stay queued.
pub(super) async fn write_queued(log: &Log, remainder: u64) -> io::Result<()> {
    let Some((manager, write)) = begin_write(log) else { return Ok(()) };
    log.0.state.borrow_mut().buffering.set_written_by_sync(true);
    finish_write(log, &manager, write, Urgency::Awaited { remainder }).await
}

/// Starts to write the queued batches in a task. Returns false if there are none, a write runs
/// already or is waited for, or the last one has failed and this is no `retry`.
pub(crate) fn start_background_write(log: &Log, retry: bool) -> bool {
    let may_start = {
        let state = log.0.state.borrow();
        let is_idle = !state.buffering.has_writeback()
            && !state.buffering.has_writeback_waiters()
            && state.offline_reason().is_none();
        is_idle && (retry || !state.active().direct_queue().has_failed())
    };
    let Some((manager, write)) = may_start.then(|| begin_write(log)).flatten() else {
        return false;
    };
    let own = log.clone();
    let finish = async move {
        match finish_write(&own, &manager, write, Urgency::Background).await {
            Ok(()) => tracing::trace!(target: TRACE, step = "background-write"),
            Err(error) => write_failed(&own, &error),
        }
    };
    log.0.reactor.spawn(Queue::Journal, finish).detach();
    true
}

#[derive(Clone, Copy)]
enum Urgency {
    /// An acknowledgement waits, so the shard writes the partial blocks itself unless the device is
    /// congested. The last `remainder` bytes stay queued.
    Awaited {
        remainder: u64,
    },
    Background,
}

fn begin_write(log: &Log) -> Option<(LogManager, DirectWrite)> {
    let manager = log.0.manager();
    let step_max = manager.0.writer.write_buffers.reserved_step_max() * RESERVED_STEPS;
    let mut state = log.0.state.borrow_mut();
    let write = state.active_mut().begin_direct_write(step_max)?;
    state.buffering.set_writeback(true);
    manager.0.writer.queue_writer.write_began(write.memory_bytes);
    Some((manager, write))
}

async fn finish_write(
    log: &Log,
    manager: &LogManager,
    write: DirectWrite,
    urgency: Urgency,
) -> io::Result<()> {
    let (memory_bytes, queued) = (write.memory_bytes, write.batches.len());
    let len = match urgency {
        Urgency::Awaited { remainder } => queued - remainder,
        Urgency::Background => queued,
    };
    let remainder = write.batches.gather(len as usize, (queued - len) as usize);
    let written = execute(log, Rc::new(write), len, urgency).await;
    manager.0.device.wrote(len);
    let is_durable = {
        let mut state = log.0.state.borrow_mut();
        state.buffering.set_writeback(false);
        state.active_mut().end_direct_write(written.is_ok().then(|| remainder.into()));
        state.config.durable
    };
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

async fn execute(log: &Log, write: Rc<DirectWrite>, len: u64, urgency: Urgency) -> io::Result<()> {
    let (start, end) = (write.position, write.position + len);
    let blocks = start.next_multiple_of(BLOCK_BYTES)..end - end % BLOCK_BYTES;
    let write_cached = async |range| write_cached(log, &write, range, urgency).await;
    let file = if blocks.is_empty() { None } else { open(log).await };
    let Some(file) = file else { return write_cached(start..end).await };
    let manager = log.0.manager();
    let allocation = manager.0.device.begin(Lane::Write);
    if let Some(len) = write.reserve_to {
        match write.file.reserve_from(start, len).await {
            // There may still be space for the batches themselves.
            Err(error) if is_storage_full(&error) => {}
            reserved => reserved?,
        }
    }
    // File systems run writes that extend a file one at a time.
    file.allocate_from(start, end).await?;
    drop(allocation);
    match write_blocks(log, file, write.clone(), blocks.clone()).await {
        // The device has larger blocks.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return write_cached(start..end).await;
        }
        written => written?,
    }
    tracing::trace!(target: TRACE, step = "direct-write", start, end);
    write_cached(start..blocks.start).await?;
    write_cached(blocks.end..end).await
}

/// Opens the active segment for direct writes, under the lock that the next broker waits for
/// (`journal/late_writes.rs`). `None` if the page cache has to do.
async fn open(log: &Log) -> Option<DirectFile> {
    let path = FileKind::Segment.path(&log.directory(), log.0.state.borrow().active().base);
    let file = log.0.disk.open_direct(&path, OpenOptions::WRITE).await.ok()?;
    // The path of a deleted log may belong to another one by now.
    (!log.0.is_closed() && file.is_direct() && file.try_lock().is_ok()).then_some(file)
}

/// Returns only when no write is in flight, also after an error.
async fn write_blocks(
    log: &Log,
    file: DirectFile,
    write: Rc<DirectWrite>,
    blocks: Range<u64>,
) -> io::Result<()> {
    let (manager, end) = (log.0.manager(), blocks.end);
    let step = manager.0.writer.write_once.config.direct_write_bytes.max(1);
    let step = step.next_multiple_of(DirectFile::BLOCK_BYTES);
    let write_one = async move |at: u64| -> io::Result<()> {
        let shared = &manager.0.writer.write_once;
        let mut buffer = shared.take_buffer(queued_bytes_max(&manager)).await;
        let len = step.min((end - at) as usize);
        write.batches.copy_to((at - write.position) as usize, &mut buffer[..len]);
        let operation = manager.0.device.begin(Lane::Flush);
        let (written, buffer) = file.write(buffer, len, at).await;
        drop(operation);
        shared.return_buffer(buffer);
        written.map(|()| shared.count(|stats| stats.direct_bytes += len as u64))
    };
    if blocks.end - blocks.start <= step as u64 {
        return write_one(blocks.start).await;
    }
    let positions: Vec<u64> = blocks.step_by(step).collect();
    let results = log.0.reactor.for_each(Queue::Journal, WRITES_MAX, positions, write_one).await;
    results.into_iter().collect()
}

async fn write_cached(
    log: &Log,
    write: &DirectWrite,
    range: Range<u64>,
    urgency: Urgency,
) -> io::Result<()> {
    let (from, len) = (range.start - write.position, range.end - range.start);
    let bytes = write.batches.gather(from as usize, len as usize);
    match urgency {
        _ if bytes.is_empty() => Ok(()),
        Urgency::Awaited { .. } if !is_congested(&log.0.manager()) => {
            write.file.write_at(&bytes, range.start)
        }
        _ => {
            let manager = log.0.manager();
            let _operation = manager.0.device.begin(Lane::Write);
            write.file.write_behind(Arc::new(bytes), range.start).await
        }
    }
}
