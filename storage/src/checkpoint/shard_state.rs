//! The state of a shard's checkpoints, which its log manager holds.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::{Instant, OneshotSender, Semaphore};

use super::base::CheckpointWriter;
use crate::log::Log;
use crate::types::LogKey;

/// The position of the writeout among the logs that changed since the last round.
#[derive(Default)]
pub(crate) struct Writeout {
    /// Appended since the last step.
    pub(super) bytes: Cell<u64>,
    pub(super) stepped_at: Cell<Instant>,
    pub(super) next: Cell<usize>,
}

/// What the rounds of checkpoints have done since the manager was made.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RoundStats {
    /// Rounds that ended, well or not.
    pub rounds: u64,
    /// Whether one runs.
    pub running: bool,
    /// All syncs of the file system together.
    pub sync_time: Duration,
    /// The longest of them.
    pub sync_time_max: Duration,
}

/// The state of a shard's rounds.
#[derive(Default)]
pub(crate) struct Rounds {
    pub(super) stats: Cell<RoundStats>,
    pub(super) writeout: Writeout,
    /// Logs that changed since the last round began.
    pub(super) dirty: RefCell<Vec<Log>>,
    pub(super) waiting: RefCell<Vec<OneshotSender<Result<(), String>>>>,
    pub(super) wanted: Cell<bool>,
    /// The shutdown has recorded that no group is needed, and may have erased them all.
    pub(crate) is_journal_released: Cell<bool>,
    /// The next round syncs though no log may have changed.
    pub(super) probes: Cell<bool>,
    pub(super) running: Cell<bool>,
    pub(super) sync_mutex: Semaphore,
    pub(super) files_mutex: Semaphore,
    pub(super) writer: Cell<CheckpointWriter>,
    /// Appended since the last round began.
    pub(super) bytes: Cell<u64>,
    /// When that was.
    pub(super) began: Cell<Instant>,
    /// How many files the journal may use beyond its configuration.
    pub(super) extra_files: Cell<u32>,
    /// The device's checkpoint clock when this shard last looked.
    pub(super) seen_clock: Cell<u64>,
    /// Bytes appended since other tasks last ran.
    pub(super) stretch: Cell<u64>,
}

/// The logs of a shard that cannot be written.
#[derive(Default)]
pub(crate) struct Unwritable(pub(super) RefCell<BTreeMap<LogKey, UnwritableLog>>);

pub(super) struct UnwritableLog {
    pub(super) log: Log,
    pub(super) reason: String,
    /// Its journal entries are in a salvage file, or a start will put them there.
    pub(super) is_salvaged: bool,
}
