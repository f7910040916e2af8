//! Bounds the write buffers of a shard's logs. Under load many buffered batches become one write to
//! a segment. The buffers are flushed once the shard is idle.
//!
//! A write for each batch would be the largest cost of a durable record. It is 1.6 of 3.2 µs with 1
//! KiB in 100 partitions, and 4.9 of 11 in 2,000. After a crash, as after a power cut, the journal
//! restores buffered batches.

use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{Instant, Lane, Notified, Queue};

use super::direct::start_background_write;
use super::memory::MemoryShare;
use super::shard_state::WriteBuffers;
use crate::checkpoint::log_part::{BegunCheckpoint, begin_checkpoint};
use crate::config::WriteBufferConfig;
use crate::journal::Journal;
use crate::log::{Log, LogShared};
use crate::manager::LogManager;
use crate::write_buffer::SpareMemory;
use crate::write_buffer::reserve::SHORTEST_STEP;

/// How many logs, and about how many bytes, are written before other tasks run.
const LOGS_PER_TURN: usize = 16;
const BYTES_PER_TURN: u64 = 256 << 10;
/// How long the journal must be idle before buffers are flushed. An idle moment between two groups
/// of a busy journal does not count.
const REST: Duration = Duration::from_millis(2);
/// The same until the oldest buffer has [`YOUNG_AGE_MAX`]. Most journals rest between requests, and
/// a flush each time would cost a worker's job for each small batch.
const YOUNG_REST: Duration = Duration::from_millis(100);
const YOUNG_AGE_MAX: Duration = Duration::from_secs(2);
/// How often a write for which an acknowledgement waits is repeated on a full disk.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How many logs of a round are handed to kernel workers ahead of the current one.
const CHECKPOINTS_AHEAD_MAX: usize = 4;
/// The part of the free space that may be buffered until the next look at it. Every shard may take
/// one.
const PART_OF_FREE_SPACE: u64 = 256;
/// The part of the free space that a log reserves at most. Thousands of logs must not take most of
/// it.
const STEPS_IN_FREE_SPACE: u64 = 32_768;

/// The work of a task since other tasks last ran.
#[derive(Default)]
pub(crate) struct WorkSlice {
    logs: usize,
    bytes: u64,
}

impl WorkSlice {
    /// Charges one log and `bytes` to the slice. Returns true, and starts the next slice, if other
    /// tasks should run first.
    pub(crate) fn charge(&mut self, bytes: u64) -> bool {
        self.logs += 1;
        self.bytes += bytes;
        let is_over = self.logs >= LOGS_PER_TURN || self.bytes >= BYTES_PER_TURN;
        if is_over {
            *self = Self::default();
        }
        is_over
    }
}

/// Returns how much a log may reserve in one step, with `free` bytes of space and no more than
/// `most`. Much shorter steps are worth nothing.
fn step_max(free: u64, most: u64) -> u64 {
    let step = (free / STEPS_IN_FREE_SPACE).min(most);
    if step < most / SHORTEST_STEP { 0 } else { step }
}

impl WriteBuffers {
    pub(crate) fn new(config: WriteBufferConfig) -> Self {
        Self { config, ..Self::default() }
    }

    /// Returns the bytes in buffers, and those of flushed buffers that wait for their next use.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.bytes.get() + self.spare_bytes.get()
    }

    /// Returns the bytes in buffers.
    pub(super) fn buffered_bytes(&self) -> u64 {
        self.bytes.get()
    }

    /// Returns the most that the buffers hold, with those that workers are writing.
    pub(super) fn memory_bytes_max(&self) -> u64 {
        self.config.bytes_max.saturating_add(self.config.writeback_bytes_max)
    }

    /// Returns how much space a log may reserve in one step.
    pub(crate) fn reserved_step_max(&self) -> u64 {
        self.step_max.get()
    }

    /// Makes the next batch check the free space, which others may take before it comes.
    pub(crate) fn expire_allowance(&self) {
        self.allowance.set(0);
    }

    pub(crate) fn notify_writeback_ended(&self) {
        self.writeback_ended.notify_all();
    }

    /// Returns how much all logs may buffer together.
    fn bytes_max(&self, memory: &MemoryShare) -> u64 {
        let logs = self.logs.borrow().len() as u64;
        memory.scale(self.config.bytes_max).min(logs * self.config.log_share_bytes)
    }

    /// Returns the buffered bytes that no kernel worker is writing. Bytes that the shard wrote in a
    /// worker's place still count as its writeback.
    fn bytes_to_write(&self) -> u64 {
        self.bytes.get().saturating_sub(self.writeback_bytes.get())
    }

    fn forget_spares(&self) {
        self.spare.take();
        self.spare_bytes.set(0);
    }
}

impl LogManager {
    /// Spends the allowance for `bytes`, and returns whether the batch may be buffered. There must
    /// be enough space to write all buffers at any time. A full device must refuse a batch before
    /// it is acknowledged.
    pub(crate) fn spend_buffer_allowance(&self, bytes: u64) -> bool {
        self.spend_allowance(bytes, self.0.writer.write_buffers.config.bytes_max)
    }

    /// Does the same for any batch that is written later. The free space is checked again after at
    /// most `allowance_max` bytes.
    pub(crate) fn spend_allowance(&self, bytes: u64, allowance_max: u64) -> bool {
        let write_buffers = &self.0.writer.write_buffers;
        if write_buffers.allowance.get() < bytes {
            let space = self.0.disk.space(&self.0.directory);
            let free = space.map_or(0, |space| space.free_bytes);
            write_buffers.allowance.set((free / PART_OF_FREE_SPACE).min(allowance_max));
            write_buffers.step_max.set(step_max(free, write_buffers.config.reserved_step_max));
        }
        let rest = write_buffers.allowance.get().checked_sub(bytes);
        write_buffers.allowance.set(rest.unwrap_or(0));
        rest.is_some()
    }

    /// Notes that the buffer of `log` changed from `before` to `after` bytes. Flushes the oldest
    /// buffers if all logs together exceed their bound.
    pub(crate) fn buffered_bytes_changed(&self, log: &Log, before: u64, after: u64) {
        let write_buffers = &self.0.writer.write_buffers;
        let others =
            write_buffers.bytes.get().checked_sub(before).expect("what was buffered is counted");
        write_buffers.bytes.set(others + after);
        if after > 0 && !log.set_queued_for_flush(true) {
            write_buffers.logs.borrow_mut().push_back(Rc::downgrade(&log.0));
            self.start_flush_when_idle();
        }
        while write_buffers.bytes_to_write() > write_buffers.bytes_max(&self.0.writer.memory)
            && self.flush_oldest(true)
        {}
    }

    /// Forgets a log whose buffer is empty.
    pub(crate) fn forget_buffer_of(&self, log: &Log) {
        assert_eq!(log.buffered_bytes(), 0, "nothing buffered is forgotten");
        let is_other = |other: &Weak<LogShared>| other.as_ptr() != Rc::as_ptr(&log.0);
        self.0.writer.write_buffers.logs.borrow_mut().retain(is_other);
        log.set_queued_for_flush(false);
    }

    /// Rings when a kernel worker has ended a writeback.
    pub(crate) fn writeback_ended(&self) -> Notified {
        self.0.writer.write_buffers.writeback_ended.notified()
    }

    /// Returns memory for a log's next buffer, if there is any left over.
    pub(crate) fn take_spare_memory(&self) -> Option<SpareMemory> {
        let write_buffers = &self.0.writer.write_buffers;
        let spare = write_buffers.spare.borrow_mut().pop()?;
        write_buffers.spare_bytes.set(write_buffers.spare_bytes.get() - spare.capacity() as u64);
        Some(spare)
    }

    /// Keeps memory for the next buffer while the shard is busy.
    pub(crate) fn keep_spare_memory(&self, spare: Option<SpareMemory>) {
        let Some(spare) = spare else { return };
        let write_buffers = &self.0.writer.write_buffers;
        let bytes = write_buffers.spare_bytes.get() + spare.capacity() as u64;
        if bytes <= self.0.writer.memory.scale(write_buffers.config.bytes_max)
            && write_buffers.waits.get()
        {
            write_buffers.spare_bytes.set(bytes);
            write_buffers.spare.borrow_mut().push(spare);
        }
    }

    /// Flushes all buffers once the journal was idle for a moment.
    fn start_flush_when_idle(&self) {
        if self.0.writer.write_buffers.waits.replace(true) {
            return;
        }
        let this = self.clone();
        let write = async move {
            this.flush_when_idle().await;
            this.0.writer.write_buffers.expire_allowance();
            this.0.writer.write_buffers.forget_spares();
            this.0.writer.write_buffers.waits.set(false);
        };
        self.spawn_background(write);
    }

    async fn flush_when_idle(&self) {
        let Some(journal) = self.0.journal.get() else { return };
        let (mut slice, young_until) = (WorkSlice::default(), self.0.reactor.now() + YOUNG_AGE_MAX);
        while !self.0.writer.write_buffers.logs.borrow().is_empty() {
            self.rest_of(journal, young_until).await;
            while journal.is_idle() && !self.0.writer.write_buffers.logs.borrow().is_empty() {
                let before = self.0.writer.write_buffers.bytes.get();
                let ended = self.writeback_ended();
                if !self.flush_oldest(false) {
                    ended.await;
                }
                if slice.charge(before.saturating_sub(self.0.writer.write_buffers.bytes.get())) {
                    self.0.reactor.yield_now().await;
                }
            }
        }
    }

    /// Waits until the journal was idle for [`REST`], or for [`YOUNG_REST`] before `young_until`.
    async fn rest_of(&self, journal: &Journal, young_until: Instant) {
        loop {
            let became_idle = journal.became_idle();
            if !journal.is_idle() {
                became_idle.await;
                continue;
            }
            let groups = journal.stats().groups;
            let rest = if self.0.reactor.coarse_now() < young_until { YOUNG_REST } else { REST };
            self.0.reactor.sleep(rest).await;
            if journal.is_idle() && journal.stats().groups == groups {
                return;
            }
        }
    }

    /// Flushes the oldest buffer, or has a worker write it. Returns false if there is none, or if
    /// it has to wait for a worker.
    fn flush_oldest(&self, behind: bool) -> bool {
        let avoids_blocking = self.avoids_inline_flush();
        if avoids_blocking && self.are_workers_busy() {
            return false;
        }
        let oldest = self.0.writer.write_buffers.logs.borrow_mut().pop_front();
        if let Some(log) = oldest.as_ref().and_then(Weak::upgrade).map(Log) {
            log.set_queued_for_flush(false);
            if avoids_blocking {
                // If a worker is writing to the log, the rest is queued when it has ended.
                self.start_writeback(&log);
            } else if !(behind && self.start_writeback(&log)) {
                log.flush_or_go_offline();
            }
        }
        oldest.is_some()
    }

    fn avoids_inline_flush(&self) -> bool {
        self.io().avoids_blocking && self.0.writer.write_buffers.config.writeback_bytes_max > 0
    }

    fn are_workers_busy(&self) -> bool {
        let write_buffers = &self.0.writer.write_buffers;
        write_buffers.writeback_bytes.get() >= write_buffers.config.writeback_bytes_max
    }

    /// Returns whether workers have to write before `log` buffers `len` more bytes.
    pub(crate) fn lacks_buffer_space(&self, log: &Log, len: u64) -> bool {
        let WriteBuffers { bytes, config, .. } = &self.0.writer.write_buffers;
        let most = self.0.writer.memory.scale(config.bytes_max + config.writeback_bytes_max);
        let is_shard_full = bytes.get() > most;
        self.avoids_inline_flush() && (is_shard_full || log.is_buffer_full(len))
    }

    /// Slows appends down to the speed of the workers. It gives up when a write fails, and leaves
    /// the error to the append.
    pub(crate) async fn wait_for_buffer_space(&self, log: &Log, len: u64) {
        let write_buffers = &self.0.writer.write_buffers;
        let failures = write_buffers.failures.get();
        while self.lacks_buffer_space(log, len) && write_buffers.failures.get() == failures {
            let ended = self.writeback_ended();
            self.start_writeback_now(log);
            if write_buffers.writeback_bytes.get() == 0 {
                return;
            }
            ended.await;
        }
    }

    /// Starts the checkpoint of up to four more logs while workers are free, and adds them to
    /// `begun`. Waits only if none has started.
    pub(crate) async fn begin_checkpoints(
        &self,
        logs: &[Log],
        begun: &mut VecDeque<Option<BegunCheckpoint>>,
    ) {
        let write_buffers = &self.0.writer.write_buffers;
        let most = logs.len().min(begun.len() + CHECKPOINTS_AHEAD_MAX);
        while begun.len() < most {
            let ended = self.writeback_ended();
            if write_buffers.writeback_bytes.get() < write_buffers.config.writeback_bytes_max {
                let log = &logs[begun.len()];
                self.start_writeback(log);
                start_background_write(log);
                begun.push_back(begin_checkpoint(log));
            } else if begun.is_empty() && write_buffers.writeback_bytes.get() > 0 {
                ended.await;
            } else {
                break;
            }
        }
    }

    /// Has a kernel worker write the buffer of `log`. Returns false if workers are busy, or one
    /// already writes to the log.
    fn start_writeback(&self, log: &Log) -> bool {
        !self.are_workers_busy() && self.start_writeback_now(log)
    }

    /// Like [`Self::start_writeback`], however busy the workers are.
    pub(crate) fn start_writeback_now(&self, log: &Log) -> bool {
        let writeback_bytes = &self.0.writer.write_buffers.writeback_bytes;
        let Some(part) = log.start_writeback(self.0.writer.write_buffers.step_max.get()) else {
            return false;
        };
        let (len, end) = (part.len(), log.log_end().offset());
        writeback_bytes.set(writeback_bytes.get() + len);
        let (this, log) = (self.clone(), log.clone());
        let write = async move {
            let operation = this.0.device.begin(Lane::Write);
            let written = part.write().await;
            drop(operation);
            let WriteBuffers { writeback_bytes, failures, .. } = &this.0.writer.write_buffers;
            writeback_bytes.set(writeback_bytes.get() - len);
            failures.set(failures.get() + u64::from(written.is_err()));
            log.writeback_done(&written, end);
            this.0.writer.write_buffers.writeback_ended.notify_all();
            if this.avoids_inline_flush() {
                this.continue_writeback(&log, written.is_ok()).await;
            }
        };
        self.0.reactor.spawn(Queue::Journal, write).detach();
        true
    }

    /// Takes care of what is still buffered after a writeback.
    async fn continue_writeback(&self, log: &Log, has_succeeded: bool) {
        if has_succeeded {
            if log.awaits_writeback() {
                self.start_writeback_now(log);
            }
            let buffered = log.buffered_bytes();
            return self.buffered_bytes_changed(log, buffered, buffered);
        }
        // There may be space for the batches, though not for the worker's reservation.
        while log.is_online() && !log.has_writeback() {
            log.flush_or_go_offline();
            if !log.awaits_writeback() {
                return;
            }
            self.0.faults.report_full(log.key());
            self.0.reactor.sleep(RETRY_INTERVAL).await;
        }
    }
}
