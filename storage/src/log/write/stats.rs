//! What the write path reports of itself.

/// The target of trace events whose field `step` says what a log did to write once.
pub(crate) const TRACE: &str = "ringlane_storage::write_once";

/// Counts the appends that bypassed the journal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteOnceStats {
    /// Bytes of these batches.
    pub bytes: u64,
    /// Bytes written to segments with `O_DIRECT`, journaled ones included.
    pub direct_bytes: u64,
    /// Syncs of segments that the journal recorded.
    pub syncs: u64,
}
