//! A store in a directory: one file for each object.

use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Disk, Instant, OpenOptions, Queue, Reactor, Semaphore, oneshot};

use super::response::Listing;
use crate::error::{Error, optional};

/// The shard copies this much at a time for a worker. Each part counts as progress.
const PART_BYTES: usize = 1 << 20;
/// A mount that hangs keeps a thread for each call, and the shard's logs need the others.
const CALLS_MAX: u32 = 8;

pub(super) struct FileStore {
    reactor: Reactor,
    root: PathBuf,
    timeout: Duration,
    permits: Rc<Semaphore>,
    /// The latest progress of any call.
    progressed: Cell<Instant>,
    /// Whether the rights of other users to `root` were checked.
    is_closed_to_others: Cell<bool>,
}

/// One operation on the store.
pub(super) struct Call {
    store: Rc<FileStore>,
    disk: Disk,
    /// `None` while it waits for a permit, which is a stall only if the other calls have stalled.
    progressed: Cell<Option<Instant>>,
}

impl FileStore {
    pub(super) fn new(reactor: &Reactor, root: PathBuf, timeout: Duration) -> Rc<Self> {
        let (permits, progressed) = (Semaphore::new(CALLS_MAX).into(), Cell::new(reactor.now()));
        let (reactor, is_closed_to_others) = (reactor.clone(), Cell::new(false));
        Rc::new(Self { reactor, root, timeout, permits, progressed, is_closed_to_others })
    }

    /// Runs `work` on `key` until it stalls. A system call cannot be cancelled, so the work goes on
    /// after that, and keeps its permit.
    pub(super) async fn call<T: Send + 'static>(
        self: &Rc<Self>,
        key: &str,
        work: impl AsyncFnOnce(&Call, &str) -> Result<T, Error> + 'static,
    ) -> Result<T, Error> {
        let (disk, began) = (self.reactor.disk(), self.reactor.now());
        let call = Rc::new(Call { store: self.clone(), disk, progressed: Cell::new(None) });
        let mut result = pin!(async {
            let (permit, (sender, result)) = (self.permits.acquire_owned().await, oneshot());
            let (call, key) = (call.clone(), key.to_owned());
            call.progressed.set(Some(self.reactor.now()));
            let work = async move {
                _ = sender.send(work(&call, &key).await);
                call.note_progress();
                drop(permit);
            };
            self.reactor.spawn(Queue::Replication, work).detach();
            result.await
        });
        let idle = || {
            self.reactor.now() - call.progressed.get().unwrap_or(self.progressed.get().max(began))
        };
        while let Some(left) = self.timeout.checked_sub(idle()).filter(|left| !left.is_zero()) {
            match self.reactor.timeout(left, result.as_mut()).await {
                Ok(Some(result)) => return result,
                Ok(None) => break,
                Err(_) => {}
            }
        }
        let (root, timeout) = (self.root.display(), self.timeout);
        Err(Error::Unavailable(format!("{root} has not responded in {timeout:?}")))
    }
}

impl Call {
    fn note_progress(&self) {
        let now = self.store.reactor.now();
        self.progressed.set(Some(now));
        self.store.progressed.set(now);
    }

    pub(super) async fn put(&self, key: &str, body: &[u8], if_absent: bool) -> Result<(), Error> {
        let path = self.store.root.join(key);
        let written =
            if if_absent { self.create(&path, body).await } else { self.write(&path, body).await };
        written.map_err(|error| failure("write", &path, &error))
    }

    async fn create(&self, path: &Path, body: &[u8]) -> io::Result<()> {
        self.disk.create_dir_all(&self.store.root).await?;
        let _lock = self.disk.lock(&self.store.root.join(".lock")).await?;
        match self.disk.metadata(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                for parent in self.store.root.ancestors().skip(1) {
                    // One that cannot be opened was not created here.
                    _ = self.disk.sync_dir(parent).await;
                }
                self.write(path, body).await
            }
            found => found.map(drop),
        }
    }

    async fn write(&self, path: &Path, body: &[u8]) -> io::Result<()> {
        // A store that was moved must not be created again.
        self.disk.metadata(&self.store.root).await?;
        if !self.store.is_closed_to_others.replace(true) {
            self.disk.close_to_others(&self.store.root).await;
        }
        self.disk.create_dir_all(path.parent().unwrap_or(&self.store.root)).await?;
        // An attempt that has timed out may still be writing.
        let temporary =
            path.with_extension(format!("{:016x}.tmp", self.store.reactor.random_u64()));
        if let Err(error) = self.write_and_sync(&temporary, body).await {
            // If this fails, too, the file is collected as an orphan.
            _ = self.disk.remove_file(&temporary).await;
            return Err(error);
        }
        self.disk.rename(&temporary, path).await?;
        // Whoever created the directories may have crashed before syncing them.
        for directory in path.ancestors().skip(1).take_while(|at| at.starts_with(&self.store.root))
        {
            self.note_progress();
            self.disk.sync_dir(directory).await?;
        }
        Ok(())
    }

    async fn write_and_sync(&self, path: &Path, body: &[u8]) -> io::Result<()> {
        let file = self.disk.open(path, OpenOptions::CREATE_EMPTY).await?;
        self.note_progress();
        for (index, part) in body.chunks(PART_BYTES).enumerate() {
            file.write_behind(Arc::new(part.to_vec()), (index * PART_BYTES) as u64).await?;
            self.note_progress();
        }
        file.sync_data().await
    }

    pub(super) async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let path = self.store.root.join(key);
        let read = async {
            let len = self.disk.metadata(&path).await?.len;
            let Range { start, end } = range.unwrap_or(0..len);
            let file = self.disk.open(&path, OpenOptions::READ).await?;
            let end = end.min(len);
            let mut bytes = Vec::with_capacity(end.saturating_sub(start) as usize);
            for at in (start..end).step_by(PART_BYTES) {
                self.note_progress();
                bytes.extend(file.read_at(vec![0; PART_BYTES.min((end - at) as usize)], at).await?);
            }
            Ok(bytes)
        };
        self.checked("read", key, read.await).map(Bytes::from)
    }

    pub(super) async fn delete(&self, key: &str) -> Result<(), Error> {
        self.checked("delete", key, self.disk.remove_file(&self.store.root.join(key)).await)
    }

    pub(super) async fn remove_directory(&self, directory: &str) -> Result<(), Error> {
        let path = self.store.root.join(directory.trim_end_matches('/'));
        self.checked("delete", directory, self.disk.remove_dir_all(&path).await)
    }

    pub(super) async fn list(&self, directory: &str) -> Result<Listing, Error> {
        let listed = self.disk.list(&self.store.root.join(directory.trim_end_matches('/'))).await;
        let mut listing = Listing::default();
        for entry in optional(self.checked("list", directory, listed))?.unwrap_or_default() {
            let names = if entry.is_dir { &mut listing.directories } else { &mut listing.objects };
            names.push(entry.name);
        }
        listing.objects.sort_unstable();
        listing.directories.sort_unstable();
        Ok(listing)
    }

    fn checked<T>(&self, tried: &str, key: &str, result: io::Result<T>) -> Result<T, Error> {
        result.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Error::NotFound(key.to_owned()),
            _ => failure(tried, &self.store.root.join(key), &error),
        })
    }
}

fn failure(tried: &str, path: &Path, error: &io::Error) -> Error {
    let message = format!("cannot {tried} {}: {error}", path.display());
    match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory => {
            Error::Config(format!("{message}; check ringlane.remote.url and its permissions"))
        }
        _ => Error::Unavailable(message),
    }
}
