//! The part of a broker's memory for buffers and caches that one shard's log directory has
//! borrowed. All its limits shrink by the same factor when that is less than they add up to.

use std::cell::{Cell, RefCell};

use ringlane_reactor::{Loan, SharedPool};

/// A directory asks for this many times the bytes that it appends between two renewals.
const DEMAND_FACTOR: u64 = 16;
/// No borrower gets more than this many equal shares of the pool.
const SHARES_MAX: u64 = 2;

/// What the buffers and caches of one shard's log directory hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BufferMemory {
    /// Batches on their way to the page cache.
    pub write_buffer_bytes: u64,
    /// Batches on their way to a direct write.
    pub direct_write_bytes: u64,
    /// The newest batches, for readers that keep up.
    pub batch_cache_bytes: u64,
}

/// Without a pool, the limits apply in full.
#[derive(Default)]
pub(crate) struct MemoryShare {
    pool: RefCell<Option<Borrowing>>,
    /// What was granted, and what the limits add up to. `None` without a pool.
    part: Cell<Option<(u64, u64)>>,
    /// The percentage that is withheld because the process is near its limit.
    withheld_percent: Cell<u8>,
}

struct Borrowing {
    pool: SharedPool,
    capacity: u64,
    full_bytes: u64,
    loan: Option<Loan>,
    appended_bytes: u64,
    asked_bytes: u64,
}

impl MemoryShare {
    /// From now on, borrows up to `full_bytes` from a `pool` of `capacity` bytes.
    pub(crate) fn borrow_from(&self, pool: SharedPool, capacity: u64, full_bytes: u64) {
        let (loan, appended_bytes, asked_bytes) = (None, 0, 0);
        let borrowing = Borrowing { pool, capacity, full_bytes, loan, appended_bytes, asked_bytes };
        self.pool.replace(Some(borrowing));
        self.part.set(Some((0, full_bytes)));
    }

    pub(crate) fn withhold(&self, percent: u8) {
        self.withheld_percent.set(percent.min(100));
    }

    /// Returns what a limit of `bytes` is now.
    pub(crate) fn scale(&self, bytes: u64) -> u64 {
        let bytes = match self.withheld_percent.get() {
            0 => bytes,
            percent => bytes - bytes / 100 * u64::from(percent),
        };
        match self.part.get() {
            Some((granted, full)) if granted < full => {
                (u128::from(bytes) * u128::from(granted) / u128::from(full)) as u64
            }
            _ => bytes,
        }
    }

    /// Borrows more whenever the appended bytes have doubled.
    pub(crate) fn appended(&self, bytes: u64) {
        let Some(borrowing) = &mut *self.pool.borrow_mut() else { return };
        borrowing.appended_bytes += bytes;
        if borrowing.wanted_bytes() > borrowing.asked_bytes {
            self.part.set(Some(borrowing.resize()));
        }
    }

    /// Adjusts the loan to the appends since the last call. An idle directory returns all of it.
    pub(crate) fn renew(&self) {
        let Some(borrowing) = &mut *self.pool.borrow_mut() else { return };
        self.part.set(Some(borrowing.resize()));
        borrowing.appended_bytes = 0;
    }
}

impl Borrowing {
    fn wanted_bytes(&self) -> u64 {
        match self.appended_bytes {
            0 => 0,
            bytes => (DEMAND_FACTOR * bytes).next_power_of_two().max(1 << 20).min(self.full_bytes),
        }
    }

    fn resize(&mut self) -> (u64, u64) {
        self.asked_bytes = self.wanted_bytes();
        if self.asked_bytes == 0 {
            self.loan = None;
            return (0, self.full_bytes);
        }
        let loan = self.loan.get_or_insert_with(|| self.pool.borrow(0, self.capacity));
        let share = self.capacity / self.pool.sharers();
        // Borrowers that got nothing only get their share if the others keep to theirs.
        let is_exhausted = self.pool.lent() >= self.capacity - self.capacity / 8;
        let most = if is_exhausted { share } else { share.saturating_mul(SHARES_MAX) };
        loan.resize(self.asked_bytes.min(most), self.capacity);
        (loan.amount(), self.full_bytes)
    }
}

#[test]
fn a_busy_directory_gets_what_idle_ones_leave_and_shares_it_when_they_wake() {
    const MIB: u64 = 1 << 20;
    let (pool, shares) = (SharedPool::default(), [(); 2].map(|()| MemoryShare::default()));
    shares.iter().for_each(|share| share.borrow_from(pool.clone(), 100 * MIB, 100 * MIB));
    let interval = |appended: [u64; 2]| {
        shares.iter().zip(appended).for_each(|(share, mib)| share.appended(mib * MIB));
        shares.iter().for_each(MemoryShare::renew);
        [0, 1].map(|index| shares[index].scale(100))
    };
    assert_eq!(interval([50, 0]), [100, 0]);
    assert_eq!(interval([50, 50]), [50, 50]);
    assert_eq!(interval([0, 50]), [0, 100]);
    assert_eq!((interval([0, 0]), pool.lent()), ([0, 0], 0));
}
