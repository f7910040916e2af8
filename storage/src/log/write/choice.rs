//! The routes of a batch, and whether one of a durable log goes through the journal. Pure. The
//! choice affects only speed, so it may change with every batch.

use crate::config::WriteOnceConfig;
use crate::counted::Counted;

/// The way of a batch to the disk.
pub(crate) enum Route {
    /// To the page cache and, if the log is durable, to the journal.
    Plain,
    /// To the write buffer and, if the log is durable, to the journal.
    Buffered,
    /// To the queue of the direct writer, and to the journal.
    Queued(Counted),
    /// To the page cache, and a sync follows.
    Cached,
    /// To the queue of the direct writer, and a sync follows.
    Direct(Counted),
}

impl Route {
    pub(super) const NAMES: [&str; 5] = ["plain", "buffered", "queued", "cached", "direct"];

    /// Returns its place in [`Self::NAMES`].
    pub(super) fn number(&self) -> u8 {
        match self {
            Self::Plain => 0,
            Self::Buffered => 1,
            Self::Queued(_) => 2,
            Self::Cached => 3,
            Self::Direct(_) => 4,
        }
    }

    pub(crate) fn bypasses_journal(&self) -> bool {
        matches!(self, Self::Cached | Self::Direct(_))
    }

    pub(crate) fn is_queued(&self) -> bool {
        matches!(self, Self::Queued(_) | Self::Direct(_))
    }
}

/// What is known of a log when it takes a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogFacts {
    /// Bytes that are not durable yet, with the batch.
    pub(super) pending_bytes: u64,
    pub(super) bytes_per_second: u64,
    /// Earlier batches wait for a direct write.
    pub(super) has_queue: bool,
    /// A kernel worker or the direct writer is writing to the log.
    pub(super) has_writeback: bool,
}

/// The routes that suit a batch. Memory or a missing checkpoint may still deny them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Choice {
    /// It is written only to its segment, which is then synced.
    pub(super) bypasses_journal: bool,
    /// If it is journaled, the direct writer takes it to the segment.
    pub(super) writes_directly: bool,
}

/// `break_even_bytes` is that of [`ringlane_reactor::Device::break_even_bytes`].
pub(super) fn choose(
    config: &WriteOnceConfig,
    log: LogFacts,
    break_even_bytes: Option<u64>,
) -> Choice {
    let is_busy = log.bytes_per_second >= config.busy_bytes_per_second;
    // With room to spare, a large append would only delay the small ones in its group.
    let bypasses_journal = log.pending_bytes >= config.pending_bytes_min
        || config.follows_device && break_even_bytes.is_some_and(|it| log.pending_bytes >= it);
    Choice { bypasses_journal, writes_directly: log.has_queue || is_busy && !log.has_writeback }
}

#[test]
fn a_medium_append_bypasses_the_journal_only_behind_a_standing_queue() {
    let bypasses = |follows_device, break_even_bytes| {
        let config = WriteOnceConfig { follows_device, ..WriteOnceConfig::default() };
        let log = LogFacts { pending_bytes: 16_000, ..LogFacts::default() };
        choose(&config, log, break_even_bytes).bypasses_journal
    };
    assert!(bypasses(true, Some(8_000)));
    assert!(!bypasses(true, Some(32_000)), "the sync would write more than it saves");
    assert!(!bypasses(true, None), "the device has room to spare");
    assert!(!bypasses(false, Some(8_000)));
}
