//! The handle of a log manager, and what its parts share.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use ringlane_reactor::{Device, Disk, FileId, Notify, Reactor};

use super::faults::Faults;
use super::state::{Allowance, DeferredJournal, Departed, FileClock, Removals};
use crate::checkpoint::shard_file::ShardCheckpoint;
use crate::checkpoint::shard_state::{Rounds, Unwritable};
use crate::config::LogManagerConfig;
use crate::journal::Journal;
use crate::log::LogShared;
use crate::log::batch_cache::CacheBudget;
use crate::log::read::span_bounds::SpansOut;
use crate::log::write::Writer;
use crate::recovery::recovered::Recovered;
use crate::segment::cold_pages::ColdPages;
use crate::types::LogKey;

/// Manages the logs of one shard in one log directory, like Kafka's `LogManager`. Cheap to clone.
#[derive(Clone)]
pub struct LogManager(pub(crate) Rc<ManagerShared>);

pub(crate) struct ManagerShared {
    pub(crate) reactor: Reactor,
    pub(crate) disk: Disk,
    pub(crate) device: Device,
    pub(crate) config: LogManagerConfig,
    pub(super) allowance: Allowance,
    /// Rings when the appends of a log are interrupted.
    pub(crate) interrupted: Notify,
    pub(crate) recovered: Arc<Recovered>,
    pub(crate) directory: PathBuf,
    /// What `directory` led to when it was first looked at.
    pub(super) directory_id: OnceCell<FileId>,
    pub(crate) shard: u16,
    pub(crate) journal: OnceCell<Journal>,
    /// Rings when the journal is open, or will never be.
    pub(crate) journal_opened: Notify,
    /// The contents of the shard's file, as of now or after the next round.
    pub(crate) checkpoint: RefCell<ShardCheckpoint>,
    /// Logs known only from the previous run's checkpoint. They moved to another shard or were
    /// deleted. Until every shard has checkpointed, that file is their only record.
    pub(crate) moved: RefCell<BTreeSet<LogKey>>,
    /// Every log that was opened here.
    pub(crate) logs: RefCell<BTreeMap<LogKey, Weak<LogShared>>>,
    pub(crate) rounds: Rounds,
    pub(crate) writer: Writer,
    pub(super) deferred_journal: DeferredJournal,
    pub(crate) file_clock: FileClock,
    pub(crate) removals: Removals,
    pub(crate) departed: Departed,
    /// The copies of moves that failed at their last step. Startup may take one for its log.
    pub(crate) undecided_copies: RefCell<BTreeMap<LogKey, AbandonedCopy>>,
    pub(crate) spans_out: SpansOut,
    /// With its capacity.
    pub(crate) cold_pages: (ColdPages, u64),
    pub(crate) batch_caches: CacheBudget,
    pub(crate) unwritable: Unwritable,
    pub(crate) faults: Faults,
    pub(crate) failed: RefCell<Option<String>>,
    /// Rings when the directory has failed.
    pub(crate) has_failed: Notify,
}

/// What a move that did not complete has left in its target.
#[derive(Clone)]
pub(crate) struct AbandonedCopy {
    pub(crate) target: LogManager,
    /// The paths that it may have.
    pub(crate) names: Vec<PathBuf>,
}
