//! Erases trimmed groups that no newer ones have overwritten, so that a record which was deleted
//! from its log does not live on in the journal.
//!
//! A file keeps the header of its first group for as long as it may hold any record. That header
//! tells a startup that the file is its own, and that the file has something to erase.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{BackgroundWork, DirectBuffer, Lane, OpenOptions};

use super::files::Erasure;
use super::format::{BLOCK_BYTES, GROUP_HEADER_BYTES};
use super::names::file_path;
use super::{Journal, JournalShared, Mark};

/// The bytes of one write. A group that needs their place waits for it.
const PIECE_BYTES: usize = 256 * 1024;
/// At a shutdown, a file with more to erase is emptied instead. That takes no time, but the next
/// run has to fill it with zeros again.
const OVERWRITTEN_BYTES_MAX: u64 = 4 << 20;

/// Erases the files of a journal.
pub(crate) struct Eraser(Rc<JournalShared>);

impl Eraser {
    /// Erases each group within two intervals of its append, until the journal is closed or
    /// `prepare` returns false. That is told whether it has to trim the journal first.
    pub(crate) fn run<F: AsyncFn(bool) -> bool>(
        journal: &Journal,
        interval: Duration,
        prepare: F,
    ) -> impl Future<Output = ()> + use<F> {
        let (weak, reactor) = (Rc::downgrade(&journal.0), journal.0.reactor.clone());
        // What an earlier run has left is due after the first interval.
        let mut mark = Self(journal.0.clone()).age();
        async move {
            loop {
                reactor.sleep(interval).await;
                let Some(this) = weak.upgrade().map(Self) else { return };
                let is_closed = this.0.state.borrow().closed;
                if is_closed || !prepare(!this.is_trimmed_to(mark)).await {
                    return;
                }
                if this.is_trimmed_to(mark) {
                    this.erase(mark).await.unwrap_or_else(|error| this.warn(&error));
                    mark = this.age();
                }
            }
        }
    }

    /// Leaves no record in the files of a closed journal whose groups are not needed any more.
    /// `may_free` says whether a file may give up its blocks for a moment.
    pub(crate) async fn erase_at_shutdown(journal: &Journal, may_free: bool) {
        let this = Self(journal.0.clone());
        this.erase_all(may_free).await.unwrap_or_else(|error| this.warn(&error));
    }

    fn warn(&self, error: &io::Error) {
        tracing::warn!(
            "cannot erase old records from the journal of shard {} in {}, so deleted records may \
             remain there until a later attempt succeeds: {error}",
            self.0.shard,
            self.0.dir.display()
        );
    }

    /// Makes all that the files hold now due for the next [`Self::erase`]. Returns the mark to
    /// which the journal must be trimmed by then.
    fn age(&self) -> Mark {
        let mut state = self.0.state.borrow_mut();
        state.files.age();
        Mark(state.open.sequence())
    }

    /// Returns whether the groups before `mark` are written and trimmed.
    fn is_trimmed_to(&self, mark: Mark) -> bool {
        let state = self.0.state.borrow();
        state.trimmed_to >= mark.0 && state.acknowledged + 1 >= mark.0
    }

    /// Overwrites with zeros what is left from before the [`Self::age`] that returned `mark`.
    /// Nothing is synced: after a crash, the first header makes the whole file due again.
    ///
    /// # Errors
    /// The disk's. The rest stays due.
    async fn erase(&self, mark: Mark) -> io::Result<()> {
        assert!(self.is_trimmed_to(mark), "what is not trimmed is not erased");
        let mut buffer = None;
        let is_open = || self.0.state.borrow().check_open().is_ok();
        while is_open() && self.0.state.borrow().files.has_old() {
            // No range is claimed during the wait, so groups do not wait for the budget.
            self.0.device.admit_write(PIECE_BYTES as u64).await;
            if is_open() {
                self.erase_piece(&mut buffer).await?;
            }
        }
        Ok(())
    }

    async fn erase_all(&self, may_free: bool) -> io::Result<()> {
        self.age();
        let (used, file_bytes, is_sparse) = {
            let files = &self.0.state.borrow().files;
            (files.used(), files.file_bytes(), files.is_sparse())
        };
        let (emptied, overwritten): (Vec<_>, Vec<_>) =
            used.into_iter().partition(|it| may_free && it.old_bytes > OVERWRITTEN_BYTES_MAX);
        for used in emptied {
            let path = file_path(&self.0.dir, self.0.shard, used.number);
            let file = self.0.reactor.disk().open_direct(&path, OpenOptions::CREATE_EMPTY).await?;
            file.allocate_from(if is_sparse { file_bytes } else { 0 }, file_bytes).await?;
            file.sync_data().await?;
            self.0.state.borrow_mut().files.note_emptied(used.number);
        }
        let mut buffer = None;
        while self.0.state.borrow().files.has_old() {
            self.erase_piece(&mut buffer).await?;
        }
        for used in overwritten {
            used.file.sync_data().await?;
            let mut block = self.0.reactor.direct_buffer(BLOCK_BYTES);
            block.fill(0);
            used.file.write(block, BLOCK_BYTES, 0).await.0?;
        }
        Ok(())
    }

    async fn erase_piece(&self, spare: &mut Option<DirectBuffer>) -> io::Result<()> {
        let next = self.0.state.borrow_mut().files.begin_erasure(PIECE_BYTES as u64);
        let Some(erasure) = next else { return Ok(()) };
        let buffer = spare.take().unwrap_or_else(|| self.0.reactor.direct_buffer(PIECE_BYTES));
        let (erased, buffer) = self.overwrite(&erasure, buffer).await;
        *spare = Some(buffer);
        self.0.state.borrow_mut().files.end_erasure(erased.is_ok());
        self.0.changed.notify_all();
        erased
    }

    /// Reads first. A file of an earlier run may be mostly zeros, or holes that must stay holes.
    async fn overwrite(
        &self,
        Erasure { file, range }: &Erasure,
        buffer: DirectBuffer,
    ) -> (io::Result<()>, DirectBuffer) {
        let _work = self.0.device.begin_background(BackgroundWork::ZeroFill);
        let _operation = self.0.device.begin(Lane::Flush);
        let (read, mut buffer) =
            file.read(buffer, (range.end - range.start) as usize, range.start).await;
        let (kept, read) = match read {
            Ok(read) => (if range.start == 0 { GROUP_HEADER_BYTES } else { 0 }, read),
            Err(error) => return (Err(error), buffer),
        };
        let last = buffer[..read].iter().rposition(|byte| *byte != 0);
        let Some(last) = last.filter(|last| *last >= kept) else { return (Ok(()), buffer) };
        let bytes = (last + 1).next_multiple_of(BLOCK_BYTES);
        buffer[kept..bytes].fill(0);
        self.0.device.wrote(bytes as u64);
        file.write(buffer, bytes, range.start).await
    }
}
