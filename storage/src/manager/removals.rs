//! Removes deleted logs and the files of deleted segments. They stay for a delay, so that a mistake
//! can be undone, unless the device needs their space: it then takes the oldest of all its shards.
//! One after the other goes in the background, because the file system takes long to free large
//! files. After a start, the delay begins again.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ringlane_reactor::{Instant, race};

use super::LogManager;
use super::departed::sync_journal_directory;
use super::state::{Kind, LogDelay, Paths, Removal, Removals};
use crate::recovery::salvage;
use crate::types::LogKey;

/// No file waits longer than ten years for its removal. Larger times do not fit the clock.
const DELAY_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

impl Removals {
    /// The delay is read each time, because whoever notices a mistake may raise it.
    fn due_at(&self, kind: Kind, removal: &Removal) -> Instant {
        let delay = match &removal.paths {
            _ if kind == Kind::Leftover || removal.pending.is_urgent() => Duration::ZERO,
            Paths::Directory(_) => self.delay.get(),
            Paths::Files(_, delay) => delay().unwrap_or_default(),
        };
        removal.deleted_at + delay.min(DELAY_MAX)
    }

    /// Takes a due removal of the first kind from `from` on that has one.
    fn take_due(&self, from: Kind, now: Instant) -> Option<(Kind, Removal)> {
        let mut waiting = self.waiting.borrow_mut();
        let mut queues = waiting.range_mut(from..);
        let (&kind, queue) = queues.find(|(kind, queue)| self.due_at(**kind, &queue[0]) <= now)?;
        let removal = queue.pop_front()?;
        if queue.is_empty() {
            waiting.remove(&kind);
        }
        Some((kind, removal))
    }

    fn next_due(&self) -> Option<Instant> {
        self.waiting.borrow().iter().map(|(kind, queue)| self.due_at(*kind, &queue[0])).min()
    }

    /// Forgets the files of a log whose whole directory is going to be removed. Returns their size.
    pub(crate) fn forget_files_of(&self, key: LogKey) -> u64 {
        let queue = self.waiting.borrow_mut().remove(&Kind::SegmentsOf(key));
        queue.iter().flatten().map(|removal| removal.pending.bytes()).sum()
    }
}

/// Removes the salvage file of a deleted log, durably.
pub(crate) async fn remove_salvaged(manager: &LogManager, key: LogKey) {
    let path = salvage::path(&manager.0.directory, key);
    match manager.0.disk.remove_file(&path).await {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            let path = path.display();
            tracing::warn!("cannot remove {path}, which belongs to a deleted log: {error}");
        }
        Err(_) => {}
        Ok(()) => sync_journal_directory(manager).await,
    }
}

/// Like [`remove_later`], for directories whose sizes are not known.
pub(crate) fn measure_and_remove_later(
    manager: &LogManager,
    dirs: Vec<PathBuf>,
    deleted_at: Option<Instant>,
) {
    if dirs.is_empty() {
        return;
    }
    let this = manager.clone();
    manager.spawn_background(async move {
        for dir in dirs {
            let files = this.0.disk.list(&dir).await.unwrap_or_default();
            remove_later(&this, dir, files.iter().map(|file| file.len).sum(), deleted_at);
        }
    });
}

/// Removes `dir`, which holds about `bytes`, in the background. `deleted_at` is `None` for a
/// directory whose records another one has, which does not wait.
pub(crate) fn remove_later(
    manager: &LogManager,
    dir: PathBuf,
    bytes: u64,
    deleted_at: Option<Instant>,
) {
    let kind = if deleted_at.is_some() { Kind::DeletedLog } else { Kind::Leftover };
    let pending = manager.0.device.announce_deletion(bytes);
    let deleted_at = deleted_at.unwrap_or_else(|| manager.0.reactor.now());
    add(manager, kind, Removal { paths: Paths::Directory(dir), pending, deleted_at });
}

/// Removes `files` of the log `key`, which hold `bytes`, after its `delay`.
pub(crate) fn remove_files_later(
    manager: &LogManager,
    key: LogKey,
    (files, bytes): (Vec<PathBuf>, u64),
    delay: LogDelay,
) {
    let (pending, deleted_at) =
        (manager.0.device.announce_deletion(bytes), manager.0.reactor.now());
    let removal = Removal { paths: Paths::Files(files, delay), pending, deleted_at };
    add(manager, Kind::SegmentsOf(key), removal);
}

fn add(manager: &LogManager, kind: Kind, removal: Removal) {
    let removals = &manager.0.removals;
    if removals.wakes_at.get().is_some_and(|at| removals.due_at(kind, &removal) < at) {
        removals.due_earlier.notify_all();
    }
    removals.waiting.borrow_mut().entry(kind).or_default().push_back(removal);
    if !removals.is_running.replace(true) {
        let this = manager.clone();
        manager.spawn_background(async move { remove_all(&this).await });
    }
}

async fn remove_all(manager: &LogManager) {
    let (removals, reactor) = (&manager.0.removals, &manager.0.reactor);
    let mut from = Kind::Leftover;
    loop {
        let next_check = manager.0.device.check_space();
        if let Some((kind, removal)) = removals.take_due(from, reactor.now()) {
            remove(removal).await;
            from = kind;
            continue;
        }
        let Some(due) = removals.next_due() else { return removals.is_running.set(false) };
        removals.wakes_at.set(Some(due.min(next_check)));
        race(removals.due_earlier.notified(), reactor.sleep_until(due.min(next_check))).await;
        removals.wakes_at.set(None);
        from = Kind::Leftover;
    }
}

async fn remove(Removal { paths, pending, .. }: Removal) {
    match paths {
        Paths::Directory(dir) => {
            if let Err(error) = pending.remove_dir_all(&dir).await {
                let dir = dir.display();
                tracing::warn!(
                    "cannot remove the files of a deleted log; they remain until the next \
                    startup: {dir}: {error}"
                );
            }
        }
        Paths::Files(files, delay) => {
            for path in files.iter().take_while(|_| delay().is_some()) {
                let removed = pending.remove_file(path).await;
                removed.unwrap_or_else(|error| warn_unless_missing("remove", path, &error));
            }
        }
    }
}

pub(crate) fn warn_unless_missing(tried: &str, path: &Path, error: &io::Error) {
    if error.kind() != ErrorKind::NotFound {
        tracing::warn!(path = %path.display(), %error, "cannot {tried} a file that is due for \
            deletion; the next startup will delete it");
    }
}
