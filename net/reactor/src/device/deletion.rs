//! Deletes large files gradually. Freeing a gigabyte at once stops all commits on its file system
//! for hundreds of milliseconds.
//!
//! A file first loses its name, durably, and is then truncated in steps. So a crash leaves the
//! whole file or none. A file with another name or an open descriptor is never truncated.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::Device;
use crate::Queue;
use crate::clock::Instant;
use crate::file::File;
use crate::linux::truncation_step;
use crate::metadata::OpenOptions;
use crate::scheduler::BackgroundWork;
use crate::side::Side;

/// Simulated segments have a few pages.
const SIMULATED_STEP_BYTES: u64 = 4 << 10;
/// How often, and how many times, to check whether the readers of a file have closed it.
const READER_INTERVAL: Duration = Duration::from_millis(100);
const READER_CHECKS_MAX: u32 = 50;
/// How many files may wait to be freed, each with a descriptor.
const WAITING_MAX: usize = 16;

/// Counts bytes in [`Device::deletion_backlog`] until they are freed, or it is dropped.
pub struct PendingDeletion {
    device: Device,
    bytes: Cell<u64>,
    /// Its place among the deletions of all shards.
    number: u64,
}

impl PendingDeletion {
    /// Returns whether the device needs this space now, by [`Device::check_space`].
    pub fn is_urgent(&self) -> bool {
        self.device.0.scheduler.lock().deletions.is_urgent(self.number)
    }

    /// Returns the bytes that it has not freed yet.
    pub fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    /// Like [`Device::remove_file`].
    ///
    /// # Errors
    /// As unlink(2).
    pub async fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.device.remove_measured(path).await.map(|len| self.release(len))
    }

    /// Like [`Device::remove_dir_all`].
    ///
    /// # Errors
    /// As rmdir(2) and unlink(2).
    pub async fn remove_dir_all(self, path: &Path) -> io::Result<()> {
        let disk = self.device.0.reactor.disk();
        for entry in disk.list(path).await.unwrap_or_default() {
            if entry.len >= self.device.step_bytes() / 16 {
                // The removal of the directory reports a file that stays.
                _ = self.remove_file(&path.join(entry.name)).await;
            }
        }
        disk.remove_dir_all(path).await
    }

    fn release(&self, bytes: u64) {
        let bytes = bytes.min(self.bytes.get());
        self.bytes.set(self.bytes.get() - bytes);
        let mut state = self.device.0.scheduler.lock();
        state.budget.deletion_backlog -= bytes;
        state.deletions.set_bytes(self.number, self.bytes.get());
    }
}

impl Drop for PendingDeletion {
    fn drop(&mut self) {
        self.release(u64::MAX);
        self.device.0.scheduler.lock().deletions.remove(self.number);
    }
}

impl Device {
    /// Announces files of so many bytes that are going to be removed.
    pub fn announce_deletion(&self, bytes: u64) -> PendingDeletion {
        let mut state = self.0.scheduler.lock();
        state.budget.deletion_backlog += bytes;
        let number = state.deletions.add(bytes);
        PendingDeletion { device: self.clone(), bytes: Cell::new(bytes), number }
    }

    /// Makes the oldest announced deletions of all shards urgent, as far as the file system needs
    /// their space. Returns when to call again. Until then, a call on any shard does nothing.
    pub fn check_space(&self) -> Instant {
        let now = self.0.reactor.now();
        let is_due = self.0.scheduler.lock().deletions.begin_check(now);
        if is_due && let Ok(space) = self.0.reactor.disk().space(&self.0.directory) {
            self.0.scheduler.lock().deletions.end_check(now, space);
        }
        self.0.scheduler.lock().deletions.next_check()
    }

    /// Returns the bytes that all shards have announced and not freed yet.
    pub fn deletion_backlog(&self) -> u64 {
        self.0.scheduler.lock().budget.deletion_backlog
    }

    /// Like [`crate::Disk::remove_file`], at a pace that does not delay commits.
    ///
    /// # Errors
    /// As unlink(2).
    pub async fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.remove_measured(path).await.map(drop)
    }

    /// Returns the length that the file had.
    async fn remove_measured(&self, path: &Path) -> io::Result<u64> {
        let len = self.0.reactor.disk().metadata(path).await.map_or(0, |metadata| metadata.len);
        self.remove_paced(path, len).await.map(|()| len)
    }

    async fn remove_paced(&self, path: &Path, len: u64) -> io::Result<()> {
        let disk = self.0.reactor.disk();
        if len <= self.step_bytes() {
            if len >= self.step_bytes() / 16 && !self.is_filling() {
                // Freeing and reading cost the same part of the budget.
                self.admit_read(len).await;
            }
            return disk.remove_file(path).await;
        }
        let _permit = self.0.deleting.acquire().await;
        let Some(file) = self.hold(path).await else { return disk.remove_file(path).await };
        disk.remove_file(path).await?;
        if disk.sync_dir(path.parent().unwrap_or(Path::new("."))).await.is_ok() {
            self.shrink(&file).await;
        }
        disk.close_all(vec![file]).await;
        Ok(())
    }

    /// Like [`crate::Disk::remove_dir_all`], at a pace that does not delay commits.
    ///
    /// # Errors
    /// As rmdir(2) and unlink(2).
    pub async fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.announce_deletion(0).remove_dir_all(path).await
    }

    /// Opens a file that is about to be replaced or removed, for [`Device::free_later`]. `None` if
    /// the file is small or cannot be opened: it is then freed when it loses its name.
    pub async fn hold(&self, path: &Path) -> Option<File> {
        let file = self.0.reactor.disk().open(path, OpenOptions::WRITE).await.ok()?;
        file.len().is_ok_and(|len| len > self.step_bytes()).then_some(file)
    }

    /// Frees a held file in the background. The name under which it was used must be durably gone.
    pub fn free_later(&self, file: File) {
        let this = self.clone();
        let free = async move {
            if this.0.deleting.demand() < WAITING_MAX {
                let _permit = this.0.deleting.acquire().await;
                this.shrink(&file).await;
            }
            this.0.reactor.disk().close_all(vec![file]).await;
        };
        self.0.reactor.spawn(Queue::Background, free).detach();
    }

    /// Closing the file frees whatever this leaves.
    async fn shrink(&self, file: &File) {
        let (reactor, step) = (&self.0.reactor, self.step_bytes());
        let mut len = file.len().unwrap_or(0);
        if !self.wait_for_readers(file).await {
            return;
        }
        let _work = self.begin_background(BackgroundWork::Deletion);
        while len > 0 && !self.is_filling() {
            let start = self.0.scheduler.lock().admit_deletion(reactor.now(), step);
            self.wait_until(start).await;
            len = (len - 1) / step * step;
            let began = reactor.now();
            if file.shrink(len).await.is_err() {
                return;
            }
            self.0.scheduler.lock().budget.deletion_step_ended(reactor.now() - began);
        }
    }

    /// Returns whether `file` is the last reference to its bytes.
    async fn wait_for_readers(&self, file: &File) -> bool {
        for _ in 0..READER_CHECKS_MAX {
            match file.has_other_descriptors() {
                Ok(false) => return true,
                Ok(true) if !self.is_filling() => self.0.reactor.sleep(READER_INTERVAL).await,
                _ => break,
            }
        }
        false
    }

    /// Returns whether the file system is so full that deletions must not wait.
    pub fn is_filling(&self) -> bool {
        self.0.reactor.disk().is_filling(&self.0.directory)
    }

    fn step_bytes(&self) -> u64 {
        match self.0.reactor.0 {
            Side::Uring(_) | Side::Epoll(_) => truncation_step(),
            Side::Sim(_) => SIMULATED_STEP_BYTES,
        }
    }
}
