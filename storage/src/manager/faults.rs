//! Collects the logs that had a disk fault, so that their owner need not poll all of them.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlane_batch::Offset;
use ringlane_reactor::Notify;

use crate::types::LogKey;

/// What failed in a log since it was last reported. A log is also reported when it goes offline or
/// finds damage, which [`crate::Log::is_online`] and [`crate::Log::damaged_ranges`] show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogFaults {
    /// A write found no space or no file descriptor.
    pub is_full: bool,
    /// A read at this offset failed with an I/O error.
    pub unreadable: Option<Offset>,
}

/// The faults that were not taken yet: at most one entry for each log.
#[derive(Default)]
pub(crate) struct Faults {
    pending: RefCell<BTreeMap<LogKey, LogFaults>>,
    added: Notify,
}

impl Faults {
    /// Reports a log that went offline or found damage.
    pub(crate) fn report(&self, key: LogKey) {
        self.update(key, |_| ());
    }

    pub(crate) fn report_full(&self, key: LogKey) {
        self.update(key, |faults| faults.is_full = true);
    }

    pub(crate) fn report_unreadable(&self, key: LogKey, offset: Offset) {
        self.update(key, |faults| faults.unreadable = Some(offset));
    }

    fn update(&self, key: LogKey, change: impl FnOnce(&mut LogFaults)) {
        change(self.pending.borrow_mut().entry(key).or_default());
        self.added.notify_all();
    }

    /// Waits until there are faults, and takes them.
    pub(crate) async fn take(&self) -> BTreeMap<LogKey, LogFaults> {
        loop {
            let added = self.added.notified();
            let pending = self.pending.take();
            if !pending.is_empty() {
                return pending;
            }
            added.await;
        }
    }
}
