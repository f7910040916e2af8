//! The state of a log manager's parts, which the files beside this one act on.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::time::Duration;

use ringlane_reactor::{Instant, Notify, PendingDeletion, Semaphore};

use crate::log::LogShared;
use crate::types::LogKey;

/// The deleted logs that this shard's journal or checkpoint file still knows.
#[derive(Default)]
pub(crate) struct Departed(pub(super) RefCell<Vec<DepartedLog>>);

pub(super) struct DepartedLog {
    pub(super) file: PathBuf,
    /// The journal's groups before this one have all of its entries.
    pub(super) groups_end: u64,
}

/// The logs that have open files, each once, and how many may. The log directories of a shard can
/// share one, so that a directory with many busy logs uses what the others leave. Cheap to clone.
#[derive(Clone)]
pub struct OpenLogs {
    pub(super) max: usize,
    pub(super) logs: Rc<RefCell<VecDeque<Weak<LogShared>>>>,
}

/// A directory's access to its [`OpenLogs`]. Its lanes are its own, so a hung disk stops no other.
pub(crate) struct FileClock {
    pub(super) max: usize,
    /// Each lane lets one log after the other open its files. A log only counts once they are open,
    /// so a request for many logs must not open all at once.
    pub(super) lanes: Vec<Semaphore>,
    pub(super) next_lane: Cell<usize>,
    pub(super) open: OpenLogs,
}

/// A journal that startup has left unopened.
#[derive(Default)]
pub(super) struct DeferredJournal {
    pub(super) is_pending: Cell<bool>,
    /// A log has asked for the journal, and may not be in the manager's list yet.
    pub(super) was_required: Cell<bool>,
    /// Held while it is being opened.
    pub(super) mutex: Semaphore,
}

/// Returns the current delay of a log's files. `None` once the log is closed or deleted, because
/// its directory is not ours any more.
pub(crate) type LogDelay = Box<dyn Fn() -> Option<Duration>>;

pub(super) enum Paths {
    Directory(PathBuf),
    Files(Vec<PathBuf>, LogDelay),
}

pub(super) struct Removal {
    pub(super) paths: Paths,
    pub(super) pending: PendingDeletion,
    pub(super) deleted_at: Instant,
}

/// The removals of one kind have the same delay, so only the oldest one can be due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Directories whose records another one has.
    Leftover,
    DeletedLog,
    SegmentsOf(LogKey),
}

/// What a shard has to remove in one log directory.
#[derive(Default)]
pub(crate) struct Removals {
    /// The oldest first. No queue is empty.
    pub(super) waiting: RefCell<BTreeMap<Kind, VecDeque<Removal>>>,
    pub(crate) delay: Cell<Duration>,
    pub(super) is_running: Cell<bool>,
    /// When the task looks at the queues next. `None` while it does.
    pub(super) wakes_at: Cell<Option<Instant>>,
    pub(super) due_earlier: Notify,
}

/// What a shard may append before it checks the free space again, and until when.
#[derive(Default)]
pub(crate) struct Allowance(pub(super) Cell<(u64, Instant)>);
