//! Starts the kernel's writeout along with the appends. Otherwise a round's sync would have to
//! write all of it. The journal's next groups would wait behind that burst. What is left when the
//! round begins is written within the device's budget.

use std::cell::Cell;
use std::time::Duration;

use super::log_part::start_writeout;
use crate::log::Log;
use crate::manager::LogManager;

/// The writeout of as many bytes starts each time this many were appended.
const STEP_BYTES: u64 = 1 << 20;

/// A log with fewer new bytes is left for later: small pieces cost more than they spare.
const LEAST_BYTES: u64 = 32 << 10;

/// The journal fills up meanwhile, so the rest is left to the sync after this time.
const PACED_MAX: Duration = Duration::from_millis(500);

/// How many logs are looked at in one step.
const LOOKS_MAX: usize = 64;

/// The position of the writeout among the logs that changed since the last round.
#[derive(Default)]
pub(crate) struct Writeout {
    /// Appended since the last step.
    bytes: Cell<u64>,
    next: Cell<usize>,
}

impl Writeout {
    /// Notes appended bytes, and now and then starts the writeout of as many.
    pub(crate) fn appended(&self, bytes: u64, dirty: &[Log]) {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() < STEP_BYTES {
            return;
        }
        self.bytes.set(0);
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
