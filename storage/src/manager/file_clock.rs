//! Bounds the open descriptors. Logs open the files of a segment when it is appended to or read.
//! They close them after a while, or when others need descriptors. A clock picks the logs: one that
//! was used since the hand came by gets a second chance.

use std::cell::Cell;
use std::rc::{Rc, Weak};

use ringlane_reactor::{File, Permit, Reactor, Semaphore};

use super::state::{FileClock, OpenLogs};
use crate::checkpoint::log_part::{close_files_if_unused, watch_files};
use crate::log::{Log, LogShared};
use crate::segment::Files;

/// How many logs are looked at before other tasks run.
const LOOKS_PER_TURN: usize = 32;

/// How many logs open their files at a time.
const OPENING_MAX: usize = 64;

impl OpenLogs {
    /// Allows `max` logs to have open files.
    ///
    /// # Panics
    /// If `max` is 0.
    pub fn new(max: usize) -> Self {
        assert!(max > 0, "a log that is appended to has open files");
        Self { max, logs: Rc::default() }
    }

    fn len(&self) -> usize {
        self.logs.borrow().len()
    }

    /// Moves the hand past one log, and closes its files if it is unused and `may_close` agrees.
    /// Returns the last references to those of its active segment.
    fn pass(&self, may_close: impl Fn(&LogShared) -> bool) -> Option<Files> {
        let log = self.logs.borrow_mut().pop_front()?.upgrade()?;
        let files = log.state.borrow().active().files.clone();
        if may_close(&log) && close_files_if_unused(&Log(log.clone())) {
            return files;
        }
        self.logs.borrow_mut().push_back(Rc::downgrade(&log));
        None
    }
}

impl FileClock {
    pub(crate) fn new(max: usize, open: OpenLogs) -> Self {
        let lanes = (0..(max / 4).clamp(1, OPENING_MAX)).map(|_| Semaphore::default()).collect();
        Self { max, lanes, next_lane: Cell::new(0), open }
    }

    fn open(&self) -> OpenLogs {
        self.open.clone()
    }

    /// Notes a log that has just opened files. Closes the files of others if there are too many,
    /// but never this one's, which may be about to write.
    pub(crate) fn opened(&self, log: &Log) {
        if !watch_files(log) {
            return;
        }
        let open = self.open();
        let mut looks = 2 * open.len();
        while open.len() >= open.max && looks > 0 {
            // Closing flushes buffers, which on a stuck device would block the shard.
            open.pass(|other| self.is_own(other) || !is_on_stuck_device(other));
            looks -= 1;
        }
        open.logs.borrow_mut().push_back(Rc::downgrade(&log.0));
    }

    /// Forgets a log that closes its files.
    pub(crate) fn forget(&self, log: &Log) {
        self.open().logs.borrow_mut().retain(|other| other.as_ptr() != Rc::as_ptr(&log.0));
    }

    /// Waits until a log may open its files.
    pub(crate) async fn lock(&self) -> Permit<&Semaphore> {
        let lane = self.next_lane.replace((self.next_lane.get() + 1) % self.lanes.len());
        self.lanes[lane].acquire().await
    }

    /// Returns the logs of this directory that have open files.
    pub(crate) fn own_logs(&self) -> Vec<Weak<LogShared>> {
        let open = self.open();
        let is_own = |log: &&Weak<LogShared>| log.upgrade().is_some_and(|log| self.is_own(&log));
        open.logs.borrow().iter().filter(is_own).cloned().collect()
    }

    /// Passes the hand over every log of this directory once. It skips an idle log whose files
    /// still need a write. Other tasks run in between.
    pub(crate) async fn close_idle(&self, reactor: &Reactor) {
        let open = self.open();
        let takes_no_write = |log: &LogShared| {
            let state = log.state.borrow();
            // Workers leave an offline log alone, and a round may need what it has buffered.
            let is_offline = state.offline_reason().is_some();
            state.open_files.was_used()
                || state.active().is_finished()
                || is_offline && !is_on_stuck_device(log)
        };
        let count = open.len();
        for first in (0..count).step_by(LOOKS_PER_TURN) {
            let looks = first..count.min(first + LOOKS_PER_TURN);
            let closed =
                looks.filter_map(|_| open.pass(|log| self.is_own(log) && takes_no_write(log)));
            let closed: Vec<File> = closed.flat_map(Files::into_array).collect();
            reactor.disk().close_all(closed).await;
            reactor.yield_now().await;
        }
    }

    /// Returns how many logs have open files, in all directories that share the bound.
    pub(crate) fn len(&self) -> usize {
        self.open().len()
    }

    pub(crate) fn max(&self) -> usize {
        self.max
    }

    fn is_own(&self, log: &LogShared) -> bool {
        std::ptr::eq(&log.manager().0.file_clock, self)
    }
}

fn is_on_stuck_device(log: &LogShared) -> bool {
    let manager = log.manager();
    manager.device().is_stuck(manager.0.reactor.now())
}
