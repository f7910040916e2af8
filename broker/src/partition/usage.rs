//! What a replica remembers of its use, in memory: its last read, and its size a day or two ago.

use std::cell::Cell;
use std::time::Duration;

use ringlane_admin::forecast::Window;
use ringlane_reactor::Instant;

const DAY: Duration = Duration::from_secs(86_400);

/// The sizes of a log at one time.
#[derive(Clone, Copy)]
struct Mark {
    at: Instant,
    appended_bytes: u64,
    size_bytes: u64,
}

pub(crate) struct Usage {
    /// When this shard took the replica up.
    pub(crate) since: Instant,
    /// When a consumer last got records from it.
    pub(crate) read_at: Cell<Option<Instant>>,
    /// When a group was last seen to wait for a transaction in it.
    pub(crate) blocked_at: Cell<Option<Instant>>,
    /// The older one is a day old at least, unless it is the first.
    older: Cell<Mark>,
    newer: Cell<Mark>,
    is_in_sync: Cell<bool>,
}

impl Usage {
    /// The log's `size_bytes` count as appended.
    pub(super) fn new(now: Instant, size_bytes: u64) -> Self {
        let mark = Cell::new(Mark { at: now, appended_bytes: size_bytes, size_bytes });
        let (read_at, is_in_sync) = (Cell::new(None), Cell::new(true));
        Self {
            since: now,
            blocked_at: read_at.clone(),
            read_at,
            older: mark.clone(),
            newer: mark,
            is_in_sync,
        }
    }

    pub(super) fn note_append(
        &self,
        now: Instant,
        appended_bytes: u64,
        size: impl FnOnce() -> u64,
    ) {
        if now >= self.newer.get().at + DAY {
            let mark = Mark { at: now, appended_bytes, size_bytes: size() };
            self.older.set(self.newer.replace(mark));
        }
    }

    /// What a replica copies until it is in sync says nothing of the producers' rate.
    pub(super) fn set_in_sync(&self, is_in_sync: bool, now: Instant, sizes: (u64, u64)) {
        if !self.is_in_sync.replace(is_in_sync) {
            self.restart(now, sizes);
        }
    }

    /// Begins a new window at these appended bytes and this size, which may be lower than before.
    pub(super) fn restart(&self, now: Instant, (appended_bytes, size_bytes): (u64, u64)) {
        self.newer.set(Mark { at: now, appended_bytes, size_bytes });
        self.older.set(self.newer.get());
    }

    pub(super) fn window(&self, now: Instant, appended_bytes: u64, size_bytes: u64) -> Window {
        let present = Mark { at: now, appended_bytes, size_bytes };
        let mark = if self.is_in_sync.get() { self.older.get() } else { present };
        Window {
            ms: now.saturating_since(mark.at).as_millis() as i64,
            appended_bytes: appended_bytes - mark.appended_bytes,
            grown_bytes: size_bytes as i64 - mark.size_bytes as i64,
        }
    }
}

#[test]
fn the_window_covers_the_last_one_to_two_days() {
    let at = |hours: u32| Instant::default() + DAY / 24 * hours;
    let usage = Usage::new(at(0), 100);
    let hours = |now| usage.window(at(now), 1000, 500).ms / 3_600_000;
    let seen = [1, 24, 47, 48].map(|now| {
        usage.note_append(at(now), 100 + u64::from(now), || 200);
        hours(now)
    });
    assert_eq!(seen, [1, 24, 47, 24]);
    let Window { appended_bytes, grown_bytes, .. } = usage.window(at(49), 1000, 500);
    assert_eq!((appended_bytes, grown_bytes), (876, 300));
    usage.set_in_sync(false, at(50), (1000, 500));
    usage.set_in_sync(true, at(51), (9000, 8500));
    assert_eq!(usage.window(at(52), 9010, 8510).grown_bytes, 10, "the copy does not count");
    usage.restart(at(53), (50, 50));
    assert_eq!(usage.window(at(54), 70, 70).appended_bytes, 20, "after a truncation");
}
