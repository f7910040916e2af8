//! The shard's journal. It holds every durable append before that is acknowledged, unless the
//! append's segment is synced instead. It then records that sync.
//!
//! Read in this order: the bytes (`format.rs`), the writer (here, `group.rs`,
//! `commit.rs`, `files.rs`), and the reader of a start (`scan.rs`).
//!
//! Knows logs by topic id, partition and their own sequence only; what an entry means is theirs.

mod commit;
mod config;
mod erasure;
mod files;
mod format;
mod group;
mod growth;
mod late_writes;
mod names;
mod remains;
mod scan;
mod zero_fill;

pub(crate) use erasure::Eraser;

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use ringlane_batch::BatchView;
use ringlane_reactor::{Device, Notified, Notify, Reactor, Semaphore};

use crate::config::IoConfig;
use crate::error::StorageError;
use files::JournalFiles;
use format::Payload;
use group::OpenGroup;

pub use config::{JournalConfig, JournalError, JournalStats};
pub(crate) use format::remainder_payload;
pub use format::{
    BLOCK_BYTES, ENTRY_HEADER_BYTES, Entry, EntryHead, EntryKind, Fault, GROUP_HEADER_BYTES,
    GroupBuilder, GroupHeader, GroupView, LISTED_LOG_BYTES, ListedLog, Place, Readable,
    entry_bytes, parse_group,
};
pub use group::GroupSlot;
pub(crate) use growth::{grow, resize};
pub(crate) use late_writes::{wait_for_late_writes, wait_for_lock};
pub use names::journal_directory;
pub use names::{ShardJournal, journals, remove_journal};
pub(crate) use names::{file_path, journal_files};
pub use scan::{Damage, Extent, Group, Reader};

/// A log that has entries in the journal. Called from the journal's own task, with nothing of the
/// journal borrowed.
pub trait DurabilityListener {
    /// Returns the cell in which the journal keeps the log's place in a group. The log must not
    /// change it.
    fn group_slot(&self) -> &Cell<GroupSlot>;
    /// Every entry of this log up to `log_sequence` is durable. At most once for each group.
    fn durable(&self, log_sequence: u64);
    /// The journal failed for good. Entries that were not reported durable never will be.
    fn journal_failed(&self, reason: &str);
}

/// The journal of this shard. Clones are one journal.
///
/// Contract: [`Journal::reserve`] claims space, in the order of the calls. [`Journal::add`] fills
/// it at once and without waiting. The entry is then in the open group. When no write is in flight,
/// the open group is closed and written, and the next one opens. So at most one group is in flight,
/// and a group holds all that came during the write before it. [`DurabilityListener::durable`]
/// follows the completion of its write. Groups are numbered densely from the sequence given to
/// [`Journal::open`]. A failed write is never repeated: the journal has then failed for good.
///
/// Bounds: the open group holds `group_bytes_max`, and `reserve` waits when it is full. The files
/// hold `files × file_bytes`. When none is free, the group waits, and `reserve` with it, until
/// [`Journal::trim`] frees one.
#[derive(Clone)]
pub struct Journal(Rc<JournalShared>);

struct JournalShared {
    reactor: Reactor,
    device: Device,
    paces_commits: bool,
    dir: PathBuf,
    shard: u16,
    state: RefCell<JournalState>,
    /// The tasks that wait for space, in order.
    reservations: Semaphore,
    /// Rings when a wait may be over. A group was closed or completed, space was given back, or a
    /// file became free. Or the journal failed or was closed.
    changed: Notify,
    checkpoint_wanted: Notify,
    /// Rings when the journal should get another file.
    file_wanted: Notify,
    /// Rings when the open group is empty and no write is in flight.
    became_idle: Notify,
    /// Rings when an idle journal gets an entry, or the journal is dropped.
    commit_wanted: Notify,
}

impl Drop for JournalShared {
    fn drop(&mut self) {
        self.commit_wanted.notify_all();
    }
}

struct JournalState {
    open: OpenGroup,
    files: JournalFiles,
    /// The task of the group commit has entries to write.
    committing: bool,
    /// The group that is being written.
    in_flight: Option<u64>,
    /// The last group that was written, or the one before the first.
    acknowledged: u64,
    /// The task that writes zeros into new files runs.
    filling: bool,
    /// The open group waits for a file.
    waiting_for_file: bool,
    last_group_bytes: usize,
    trimmed_to: u64,
    failed: Option<String>,
    closed: bool,
    stats: JournalStats,
}

/// A point in the journal. The groups before it hold only entries from before it was taken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Mark(u64);

impl Mark {
    /// Returns the first group behind it.
    pub(crate) fn sequence(self) -> u64 {
        self.0
    }
}

/// A claim on space in whichever group is open when it is used. Dropping it gives the space back.
/// Its holder may wait, but not for another entry to become durable.
#[must_use = "dropping it gives the room back"]
pub struct Reservation {
    journal: Journal,
    bytes: usize,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.journal.0.state.borrow_mut().open.release(self.bytes);
        self.journal.0.changed.notify_all();
    }
}

impl Journal {
    /// Opens the journal of `shard` in `dir` for writing, from the group `next_sequence` on.
    /// Creates the directory and missing files, and writes over existing ones from their start.
    /// Before the call, apply and sync the entries that [`Reader`] found. Persist
    /// [`Reader::next_sequence`] as the group that the journal is trimmed to, and pass it here.
    ///
    /// New files are filled with zeros in the background, one ahead of the groups. A group that is
    /// quicker is written before the zeros.
    ///
    /// # Errors
    /// The disk's, when there is no space for the first file. With fewer files than configured the
    /// journal works, and waits for checkpoints earlier.
    ///
    /// # Panics
    /// When the configuration is not valid: see [`JournalConfig`].
    pub async fn open(
        reactor: &Reactor,
        dir: &Path,
        shard: u16,
        config: JournalConfig,
        journal_id: u64,
        next_sequence: u64,
    ) -> Result<Self, StorageError> {
        let device = (Device::new(reactor, dir), IoConfig::MINIMAL);
        Self::open_on(reactor, dir, (journal_id, shard), config, next_sequence, device).await
    }

    /// Like [`Journal::open`], on a given device. If the journal is to grow, the caller runs
    /// [`grow`].
    pub(crate) async fn open_on(
        reactor: &Reactor,
        dir: &Path,
        (journal_id, shard): (u64, u16),
        config: JournalConfig,
        next_sequence: u64,
        (device, io): (Device, IoConfig),
    ) -> Result<Self, StorageError> {
        config.check();
        assert!(next_sequence > 0, "groups are numbered from 1 at least");
        let (disk, identity) = (reactor.disk(), (journal_id, shard));
        let files = JournalFiles::open(&disk, dir, identity, &config, io).await?;
        let open =
            OpenGroup::new(reactor, config.group_bytes(), (journal_id, shard), next_sequence);
        let journal = Self(Rc::new(JournalShared {
            reactor: reactor.clone(),
            device,
            paces_commits: io.paces_commits,
            dir: dir.to_path_buf(),
            shard,
            state: RefCell::new(JournalState {
                open,
                files,
                committing: false,
                in_flight: None,
                acknowledged: next_sequence - 1,
                filling: false,
                waiting_for_file: false,
                last_group_bytes: 0,
                trimmed_to: next_sequence,
                failed: None,
                closed: false,
                stats: JournalStats::default(),
            }),
            reservations: Semaphore::default(),
            changed: Notify::new(),
            checkpoint_wanted: Notify::new(),
            file_wanted: Notify::new(),
            became_idle: Notify::new(),
            commit_wanted: Notify::new(),
        }));
        journal.start_commits();
        journal.fill_with_zeros();
        Ok(journal)
    }

    /// Reserves space for an entry with a payload of this many bytes. Ready at the first poll while
    /// there is space and no other task waits. Otherwise, in the order of the calls.
    ///
    /// A payload that no ordinary group holds gets a group and a buffer of its own.
    ///
    /// # Errors
    /// The journal has failed or was closed, or the entry is larger than half of a file.
    pub async fn reserve(&self, payload_bytes: usize) -> Result<Reservation, JournalError> {
        let bytes = entry_bytes(payload_bytes);
        let _guard = self.0.reservations.acquire().await;
        loop {
            {
                let mut state = self.0.state.borrow_mut();
                state.check_open()?;
                let max = state.files.group_bytes_max();
                if GroupBuilder::least_bytes(0) + bytes > max {
                    return Err(JournalError::TooLarge { bytes: payload_bytes, max });
                }
                if state.open.reserve(&self.0.reactor, bytes) {
                    return Ok(Reservation { journal: self.clone(), bytes });
                }
            }
            self.0.changed.notified().await;
        }
    }

    /// Like [`Journal::reserve`], and `None` where that would wait or fail.
    pub(crate) fn try_reserve(&self, payload_bytes: usize) -> Option<Reservation> {
        let bytes = entry_bytes(payload_bytes);
        let may = self.0.reservations.demand() == 0 && self.can_take(payload_bytes);
        (may && self.0.state.borrow_mut().open.reserve(&self.0.reactor, bytes))
            .then(|| Reservation { journal: self.clone(), bytes })
    }

    /// Returns whether [`Journal::reserve`] would succeed, perhaps after a wait.
    pub(crate) fn can_take(&self, payload_bytes: usize) -> bool {
        let state = self.0.state.borrow();
        let bytes = GroupBuilder::least_bytes(0) + entry_bytes(payload_bytes);
        state.check_open().is_ok() && bytes <= state.files.group_bytes_max()
    }

    /// Adds an entry to the open group, in the reserved space, and returns the group's mark. Starts
    /// the write if none is in flight. `listener` hears when the entry is durable.
    ///
    /// # Errors
    /// The journal has failed or was closed since the space was reserved. Nothing was added, and
    /// `listener` is not called.
    ///
    /// # Panics
    /// When the payload is larger than the reservation. When the log sequence does not follow the
    /// log's last one in the group.
    pub fn add(
        &self,
        reservation: Reservation,
        head: &EntryHead,
        payload: &[u8],
        listener: &Rc<dyn DurabilityListener>,
    ) -> Result<Mark, JournalError> {
        self.add_payload(reservation, head, Payload::of(payload), listener, true)
    }

    /// Does the same with an entry that no client waits for. For a few milliseconds it waits to
    /// share the write of another.
    pub(crate) fn add_unawaited(
        &self,
        reservation: Reservation,
        head: &EntryHead,
        payload: &[u8],
        listener: &Rc<dyn DurabilityListener>,
    ) -> Result<Mark, JournalError> {
        self.add_payload(reservation, head, Payload::of(payload), listener, false)
    }

    /// Does the same with a batch whose checksum is right.
    pub(crate) fn add_batch(
        &self,
        reservation: Reservation,
        head: &EntryHead,
        batch: &BatchView<'_>,
        listener: &Rc<dyn DurabilityListener>,
    ) -> Result<Mark, JournalError> {
        self.add_payload(reservation, head, Payload::of_batch(batch), listener, true)
    }

    fn add_payload(
        &self,
        reservation: Reservation,
        head: &EntryHead,
        payload: Payload<'_>,
        listener: &Rc<dyn DurabilityListener>,
        is_awaited: bool,
    ) -> Result<Mark, JournalError> {
        assert!(entry_bytes(payload.bytes().len()) <= reservation.bytes, "an entry fits its room");
        assert!(Rc::ptr_eq(&self.0, &reservation.journal.0), "a room is used in its own journal");
        // No other task runs before the entry takes its place.
        drop(reservation);
        let (start, mark) = {
            let mut state = self.0.state.borrow_mut();
            state.check_open()?;
            state.open.add(head, payload, listener);
            state.open.is_awaited |= is_awaited;
            let mark = Mark(state.open.sequence());
            (!std::mem::replace(&mut state.committing, true), mark)
        };
        if start {
            self.0.commit_wanted.notify_all();
        }
        Ok(mark)
    }

    /// Returns the point between past and future entries. The open group counts as future.
    pub fn mark(&self) -> Mark {
        Mark(self.0.state.borrow().open.sequence())
    }

    /// Returns the group sequence to persist, as what the next [`Reader::open`] reads from, before
    /// [`Journal::trim`] is called with this mark.
    pub fn trimmed_to_after(&self, mark: Mark) -> u64 {
        mark.0.max(self.0.state.borrow().trimmed_to)
    }

    /// Frees the files that only have groups before `mark`. Their entries are durable elsewhere,
    /// and [`Journal::trimmed_to_after`] is persisted.
    pub fn trim(&self, mark: Mark) {
        {
            let mut state = self.0.state.borrow_mut();
            assert!(mark.0 <= state.open.sequence(), "a mark is taken before it is used");
            state.trimmed_to = state.trimmed_to.max(mark.0);
            let trimmed_to = state.trimmed_to;
            state.files.trim(trimmed_to);
            state.files.allow_growth();
        }
        self.0.changed.notify_all();
    }

    /// Rings when enough files have become full. Ask [`Journal::is_checkpoint_wanted`] first.
    pub fn wants_checkpoint(&self) -> Notified {
        self.0.checkpoint_wanted.notified()
    }

    /// Returns whether half of the files are full and wait to be trimmed.
    pub fn is_checkpoint_wanted(&self) -> bool {
        self.0.state.borrow().files.want_trimming()
    }

    /// Returns whether the next group waits for a round to free a file.
    pub(crate) fn waits_for_file(&self) -> bool {
        self.0.state.borrow().waiting_for_file
    }

    /// Returns whether the journal has nothing to write. `Journal::became_idle` rings when that
    /// starts.
    pub fn is_idle(&self) -> bool {
        !self.0.state.borrow().committing
    }

    /// Rings when the journal has nothing more to write. Ask [`Journal::is_idle`] after calling
    /// this and before awaiting it.
    pub(crate) fn became_idle(&self) -> Notified {
        self.0.became_idle.notified()
    }

    /// Returns why the journal has failed, if it has.
    pub fn failed(&self) -> Option<String> {
        self.0.state.borrow().failed.clone()
    }

    /// Fails the journal for good, as a failed write does. Entries that are not durable yet are
    /// never reported, and all waits end.
    pub fn abandon(&self, reason: &str) {
        {
            let mut state = self.0.state.borrow_mut();
            if state.failed.is_some() {
                return;
            }
            state.failed = Some(reason.to_string());
            state.open.abandon();
        }
        self.0.changed.notify_all();
        self.0.checkpoint_wanted.notify_all();
    }

    /// Takes nothing more, waits until all entries are durable or the journal has failed, and
    /// closes the files. A full journal needs checkpoints for that: continue them until this is
    /// ready.
    pub async fn close(&self) {
        self.finish().await;
        self.0.state.borrow_mut().files.close_files();
    }

    /// Does the same, but leaves the files open.
    pub(crate) async fn finish(&self) {
        self.0.state.borrow_mut().closed = true;
        self.0.changed.notify_all();
        while self.0.state.borrow().is_busy() {
            self.0.changed.notified().await;
        }
        self.0.file_wanted.notify_all();
    }

    /// Returns the extent of the journal's files, for the next checkpoint to record.
    pub fn extent(&self) -> Extent {
        let state = self.0.state.borrow();
        let last_group = if state.stats.groups == 0 { 0 } else { state.acknowledged };
        state.files.extent(last_group)
    }

    /// Returns the journal's counters since it was opened.
    pub fn stats(&self) -> JournalStats {
        self.0.state.borrow().stats
    }
}

impl JournalState {
    fn check_open(&self) -> Result<(), JournalError> {
        match &self.failed {
            Some(reason) => Err(JournalError::Failed(reason.clone())),
            None if self.closed => Err(JournalError::Closed),
            None => Ok(()),
        }
    }

    fn is_busy(&self) -> bool {
        let files = &self.files;
        self.committing || files.is_filling_with_zeros() || files.is_growing() || files.is_erasing()
    }
}
