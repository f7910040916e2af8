//! The state that the logs of one shard and log directory share in order to write.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use ringlane_reactor::{DirectBuffer, Instant, Notify, Reactor, Semaphore};

use super::memory::MemoryShare;
use super::stats::WriteOnceStats;
use crate::config::{WriteBufferConfig, WriteOnceConfig};
use crate::log::batch_cache::CacheBudget;
use crate::log::{Log, LogShared};
use crate::write_buffer::SpareMemory;

/// One for each shard and log directory; cheap to clone.
#[derive(Clone)]
pub(super) struct GroupSync(pub(super) Rc<Groups>);

pub(super) struct Groups {
    pub(super) reactor: Reactor,
    pub(super) concurrent_max: usize,
    /// Logs that no earlier group covers.
    pub(super) filling: RefCell<Vec<Log>>,
    pub(super) is_running: Cell<bool>,
    /// The end of the pause, if the last sync of the file system was slow.
    pub(super) syncs_files_until: Cell<Option<Instant>>,
}

/// The logs of a shard and directory with queued batches.
#[derive(Default)]
pub(super) struct QueueWriter {
    /// Each log once, and since when it is here.
    pub(super) logs: RefCell<VecDeque<(Instant, Weak<LogShared>)>>,
    /// Logs that have queued enough for a large write.
    pub(super) large: RefCell<VecDeque<Weak<LogShared>>>,
    pub(super) is_ticking: Cell<bool>,
    /// The direct writes in flight, and the memory of their batches.
    pub(super) writing: Cell<(usize, u64)>,
    /// Appends wait here, in order, for memory.
    pub(super) waiting: Semaphore,
}

/// The logs with a filled buffer, and how many bytes that is.
#[derive(Default)]
pub(super) struct WriteBuffers {
    pub(super) config: WriteBufferConfig,
    pub(super) bytes: Cell<u64>,
    /// What of that kernel workers are writing.
    pub(super) writeback_bytes: Cell<u64>,
    /// How many of their writes have failed.
    pub(super) failures: Cell<u64>,
    /// Rings when they have written something.
    pub(super) writeback_ended: Notify,
    /// The logs with a filled buffer, the oldest buffer first, each once.
    pub(super) logs: RefCell<VecDeque<Weak<LogShared>>>,
    /// How much may still be buffered before the next look at the free space.
    pub(super) allowance: Cell<u64>,
    /// What may be reserved in one step for one log, as of then.
    pub(super) step_max: Cell<u64>,
    /// Memory of flushed buffers, the warmest last, and how many bytes it has.
    pub(super) spare: RefCell<Vec<SpareMemory>>,
    pub(super) spare_bytes: Cell<u64>,
    /// A task waits for an idle journal.
    pub(super) waits: Cell<bool>,
}

/// One for each shard and log directory.
pub(super) struct WriteOnce {
    pub(super) config: WriteOnceConfig,
    /// Bytes of the batches that wait for a direct write.
    pub(super) queued_bytes: Rc<Cell<u64>>,
    /// The bound on cached batches that the page cache does not have.
    pub(super) tail: CacheBudget,
    /// The checkpoint on disk has the version that keeps older releases from reading the journal.
    pub(super) is_announced: Cell<bool>,
    pub(super) stats: Cell<WriteOnceStats>,
    /// `stats.bytes` at the start of the last round, and of the last one that succeeded.
    pub(super) round_began_at: Cell<u64>,
    pub(super) checkpointed_at: Cell<u64>,
    /// `stats.direct_bytes` at the last check for idleness.
    pub(super) seen_direct_bytes: Cell<u64>,
    /// For how many more renewals the cache follows the rate, and up to which size.
    pub(super) growth: Cell<(u32, u64)>,
    pub(super) spare: RefCell<Vec<DirectBuffer>>,
    /// Bytes of the aligned buffers that writes are using.
    pub(super) lent_bytes: Cell<u64>,
    pub(super) buffer_returned: Notify,
}

/// One for each shard and log directory.
pub(crate) struct Writer {
    pub(super) write_buffers: WriteBuffers,
    pub(super) write_once: WriteOnce,
    pub(super) queue_writer: QueueWriter,
    pub(super) sync: GroupSync,
    pub(super) memory: MemoryShare,
    /// Until then, workers do all writes that can be left to them.
    pub(super) congested_until: Cell<Instant>,
}
