//! Bounds the open descriptors. Logs open the files of a segment when it is appended to or read.
//! They close them after a while, or when others need descriptors. A clock picks the logs: one that
//! was used since the hand came by gets a second chance.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use ringlane_reactor::{Permit, Reactor, Semaphore};

use crate::checkpoint::log_part::{close_files_if_unused, watch_files};
use crate::log::{Log, LogShared};

/// How many logs are looked at before other tasks run.
const LOOKS_PER_TURN: usize = 32;

/// How many logs open their files at a time.
const OPENING_MAX: usize = 64;

/// The logs that have open files, each once.
pub(crate) struct FileClock {
    max: usize,
    /// Each lane lets one log after the other open its files. A log only counts once they are open,
    /// so a request for many logs must not open all at once.
    lanes: Vec<Semaphore>,
    next_lane: Cell<usize>,
    logs: RefCell<VecDeque<Weak<LogShared>>>,
}

impl FileClock {
    pub(crate) fn new(max: usize) -> Self {
        assert!(max > 0, "a log that is appended to has open files");
        let lanes = (0..(max / 4).clamp(1, OPENING_MAX)).map(|_| Semaphore::default()).collect();
        Self { max, lanes, next_lane: Cell::new(0), logs: RefCell::default() }
    }

    /// Notes a log that has just opened files. Closes the files of others if there are too many,
    /// but never this one's, which may be about to write.
    pub(crate) fn opened(&self, log: &Log) {
        if !watch_files(log) {
            return;
        }
        let mut looks = 2 * self.logs.borrow().len();
        while self.logs.borrow().len() >= self.max && looks > 0 {
            self.pass();
            looks -= 1;
        }
        self.logs.borrow_mut().push_back(Rc::downgrade(&log.0));
    }

    /// Forgets a log that closes its files.
    pub(crate) fn forget(&self, log: &Log) {
        self.logs.borrow_mut().retain(|other| other.as_ptr() != Rc::as_ptr(&log.0));
    }

    /// Waits until a log may open its files.
    pub(crate) async fn lock(&self) -> Permit<&Semaphore> {
        let lane = self.next_lane.replace((self.next_lane.get() + 1) % self.lanes.len());
        self.lanes[lane].acquire().await
    }

    /// Passes the hand over every log once. Other tasks run in between.
    pub(crate) async fn close_idle(&self, reactor: &Reactor) {
        let looks = self.logs.borrow().len();
        for look in 1..=looks {
            self.pass();
            if look % LOOKS_PER_TURN == 0 {
                reactor.yield_now().await;
            }
        }
    }

    /// Returns how many logs have open files.
    pub(crate) fn len(&self) -> usize {
        self.logs.borrow().len()
    }

    pub(crate) fn max(&self) -> usize {
        self.max
    }

    fn pass(&self) {
        let next = self.logs.borrow_mut().pop_front();
        let Some(log) = next.and_then(|log| log.upgrade()) else { return };
        if !close_files_if_unused(&Log(log.clone())) {
            self.logs.borrow_mut().push_back(Rc::downgrade(&log));
        }
    }
}
