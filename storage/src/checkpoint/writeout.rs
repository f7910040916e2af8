//! Starts the kernel's writeout along with the appends. Otherwise a round's sync would have to
//! write all of it. The journal's next groups would wait behind that burst. What is left when the
//! round begins is written within the device's budget.

use std::time::Duration;

use ringlane_reactor::Instant;

use super::log_part::start_writeout;
use super::shard_state::Writeout;
use crate::log::Log;
use crate::manager::LogManager;

/// The writeout of as many bytes starts each time this many were appended.
const STEP_BYTES: u64 = 1 << 20;

/// At a low rate a smaller step starts after this time: a narrow drive needs long for a whole one,
/// and commits wait behind it.
const STEP_INTERVAL: Duration = Duration::from_millis(50);

/// A log with fewer new bytes is left for later: small pieces cost more than they spare.
const LEAST_BYTES: u64 = 32 << 10;

/// The journal fills up meanwhile, so the rest is left to the sync after this time.
const PACED_MAX: Duration = Duration::from_millis(500);

/// How many logs are looked at in one step.
const LOOKS_MAX: usize = 64;

impl Writeout {
    /// Notes appended bytes, and now and then starts the writeout of as many.
    pub(crate) fn appended(&self, bytes: u64, now: Instant, dirty: &[Log]) {
        let bytes = self.bytes.take() + bytes;
        let is_late = bytes >= 2 * LEAST_BYTES && now >= self.stepped_at.get() + STEP_INTERVAL;
        if bytes < STEP_BYTES && !is_late {
            return self.bytes.set(bytes);
        }
        self.stepped_at.set(now);
        let mut started = 0;
        for _ in 0..dirty.len().min(LOOKS_MAX) {
            let next = self.next.get() % dirty.len();
            self.next.set(next + 1);
            started += start_writeout(&dirty[next], LEAST_BYTES);
            if started >= STEP_BYTES {
                return;
            }
        }
    }
}

/// Starts the writeout of what the logs of a round still have in the page cache, log by log.
pub(crate) async fn write_out_paced(manager: &LogManager, logs: &[Log]) {
    let reactor = &manager.0.reactor;
    let until = reactor.now() + PACED_MAX;
    for log in logs {
        if reactor.now() >= until || manager.is_journal_full() {
            return;
        }
        let bytes = start_writeout(log, LEAST_BYTES);
        if bytes > 0 {
            manager.0.device.admit_write(bytes).await;
        }
    }
}
