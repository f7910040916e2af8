//! Decides whether a batch of a durable log goes through the journal. Pure. The choice affects only
//! speed, so it may change with every batch.

use crate::config::WriteOnceConfig;

/// What is known of a log when it takes a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogFacts {
    /// Bytes that are not durable yet, with the batch.
    pub(super) pending_bytes: u64,
    /// Bytes that one commit of the log is expected to cover.
    pub(super) commit_bytes: u64,
    /// The batch before this one bypassed the journal.
    pub(super) has_bypassed: bool,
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
    // In the journal a log's commits are more frequent and so smaller. A log that went there for
    // one small commit would not come back.
    let commit_bytes = log.commit_bytes + if log.has_bypassed { log.commit_bytes / 3 } else { 0 };
    let bypasses_journal = match break_even_bytes.filter(|_| config.uses_model()) {
        Some(break_even) => commit_bytes >= break_even.min(config.pending_bytes_min),
        // With room to spare, a large append would only delay the small ones in its group.
        None => log.pending_bytes >= config.pending_bytes_min,
    };
    Choice { bypasses_journal, writes_directly: log.has_queue || is_busy && !log.has_writeback }
}

#[test]
fn a_slow_log_bypasses_the_journal_only_where_that_saves_device_time() {
    let bypasses = |follows_device, break_even_bytes| {
        let config = WriteOnceConfig { follows_device, ..WriteOnceConfig::default() };
        let log = LogFacts { pending_bytes: 48_000, commit_bytes: 16_000, ..LogFacts::default() };
        choose(&config, log, break_even_bytes).bypasses_journal
    };
    assert!(bypasses(true, Some(8_000)));
    assert!(!bypasses(true, Some(32_000)), "a sync is paid for each commit");
    assert!(!bypasses(true, None), "the device has room to spare");
    assert!(!bypasses(false, Some(8_000)));
}

#[test]
fn a_log_near_the_break_even_size_keeps_its_route() {
    let config = WriteOnceConfig { follows_device: true, ..WriteOnceConfig::default() };
    let bypasses = |commit_bytes| {
        [false, true].map(|has_bypassed| {
            let log = LogFacts { commit_bytes, has_bypassed, ..LogFacts::default() };
            choose(&config, log, Some(30_000)).bypasses_journal
        })
    };
    assert_eq!([19_000, 25_000, 30_000].map(bypasses), [[false; 2], [false, true], [true; 2]]);
}
