//! Predicts whether a write to the page cache would block the shard. Such a write usually takes
//! microseconds, and is cheapest inline. It waits while the file system commits, while too many
//! pages are dirty, and on a hung device. Linux cannot be asked beforehand on ext4.

use std::time::Duration;

use ringlane_reactor::Instant;

use crate::manager::LogManager;

/// An inline write that takes longer has waited.
const BLOCKED: Duration = Duration::from_millis(5);
/// How long workers do the writes after one has waited.
const MEMORY: Duration = Duration::from_secs(10);
/// For larger batches, another copy costs more than the short waits during a checkpoint.
const BYTES_MAX_DURING_ROUND: usize = 256 << 10;

/// Notes the end of an inline write.
pub(crate) fn wrote_inline(manager: &LogManager, began: Instant) {
    let now = manager.0.reactor.now();
    if now - began >= BLOCKED {
        manager.0.writer.congested_until.set(now + MEMORY);
    }
}

/// Returns whether the device has made writes wait lately, or does so now.
pub(super) fn is_congested(manager: &LogManager) -> bool {
    manager.io().avoids_blocking && {
        let now = manager.0.reactor.now();
        now < manager.0.writer.congested_until.get() || manager.0.device.is_stuck(now)
    }
}

/// Returns whether a worker should write a batch of `len` bytes.
pub(super) fn prefers_worker(manager: &LogManager, len: usize) -> bool {
    let is_in_round = manager.io().avoids_blocking && manager.round_stats().running;
    is_in_round && len <= BYTES_MAX_DURING_ROUND || is_congested(manager)
}
