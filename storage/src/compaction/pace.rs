//! Limits how fast cleaning goes. It keeps to the configured rate and to the device's budget. It
//! works in short pieces, so a produce on the same shard does not notice.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use ringlane_reactor::{Reactor, SharedPool, TokenBucket};

use crate::log::Log;
use crate::log::replace::is_leaving;

/// Other tasks run after this many bytes, a fraction of a millisecond's work.
const SLICE_BYTES: u64 = 64 << 10;
/// A budget that was not used adds up for at most this long.
const BURST: Duration = Duration::from_millis(100);
/// How long a wait goes on after the rate was changed, or its log began to move to another shard.
/// Produces wait for such a move.
const PATIENCE: Duration = Duration::from_millis(50);

/// See the module.
pub(crate) struct Pace {
    reactor: Reactor,
    bucket: RefCell<TokenBucket>,
    bytes_per_second: Cell<f64>,
    /// Bytes since others ran.
    slice_bytes: Cell<u64>,
    /// The rate is divided among its borrowers.
    pool: SharedPool,
}

impl Pace {
    pub(crate) fn new(reactor: &Reactor, bytes_per_second: f64) -> Self {
        let bucket = TokenBucket::empty(bytes_per_second, BURST, reactor.now());
        Self {
            reactor: reactor.clone(),
            bucket: bucket.into(),
            bytes_per_second: Cell::new(bytes_per_second),
            slice_bytes: Cell::new(0),
            pool: SharedPool::default(),
        }
    }

    /// Shares the rate with the other borrowers of `pool`.
    pub(crate) fn shared_by(self, pool: SharedPool) -> Self {
        Self { pool, ..self }
    }

    /// Changes the rate (`log.cleaner.io.max.bytes.per.second`), for tasks that wait now, too.
    pub(crate) fn set_rate(&self, bytes_per_second: f64) {
        let before = self.bytes_per_second.replace(bytes_per_second);
        if before.to_bits() != bytes_per_second.to_bits() {
            self.bucket.replace(TokenBucket::empty(bytes_per_second, BURST, self.reactor.now()));
        }
    }

    /// Waits until `bytes` more of `log` may be read or written, or until it leaves this shard.
    pub(crate) async fn spend(&self, log: &Log, bytes: u64) {
        self.bucket.borrow_mut().take(bytes * self.pool.sharers(), self.reactor.now());
        let delay = || self.bucket.borrow().delay(self.reactor.now());
        while !delay().is_zero() && !is_leaving(log) {
            self.reactor.sleep(delay().min(PATIENCE)).await;
        }
        if bytes > 0 && !is_leaving(log) {
            log.0.manager().0.device.admit_write(bytes).await;
        }
    }

    /// Lets others run, if `bytes` more make a slice of work.
    pub(crate) async fn worked(&self, bytes: u64) {
        self.slice_bytes.set(self.slice_bytes.get() + bytes);
        if self.slice_bytes.get() >= SLICE_BYTES {
            self.slice_bytes.set(0);
            self.reactor.yield_now().await;
        }
    }
}
