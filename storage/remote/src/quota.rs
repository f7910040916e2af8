//! Limits the rate of transfers on one shard.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use ringlane_reactor::{Instant, Reactor, Semaphore, TokenBucket};

/// A waiting transfer notices a new rate after this long.
const RECHECK: Duration = Duration::from_millis(500);

/// Limits bytes per second. A transfer starts once the earlier ones are paid for.
pub(crate) struct Quota {
    bytes_per_second: Cell<u64>,
    bucket: RefCell<TokenBucket>,
    queue: Semaphore,
}

impl Quota {
    pub(crate) fn unlimited() -> Self {
        let bucket = TokenBucket::empty(f64::MAX, Duration::ZERO, Instant::default()).into();
        Self { bytes_per_second: Cell::new(u64::MAX), bucket, queue: Semaphore::default() }
    }

    pub(crate) fn set_rate(&self, bytes_per_second: u64) {
        self.bytes_per_second.set(bytes_per_second);
    }

    pub(crate) async fn take(&self, reactor: &Reactor, bytes: u64) {
        let _first = self.queue.acquire().await;
        loop {
            let now = reactor.now();
            self.bucket.borrow_mut().set_rate(self.bytes_per_second.get() as f64, now);
            let delay = self.bucket.borrow().delay(now);
            if delay < Duration::from_millis(1) {
                return self.bucket.borrow_mut().take(bytes, now);
            }
            reactor.sleep(delay.min(RECHECK)).await;
        }
    }
}
