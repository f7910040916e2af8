//! A store in a directory: one file for each object.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{Disk, OpenOptions, Queue, Reactor, oneshot};

use super::response::Listing;
use crate::error::{Error, optional};
use crate::limits::Semaphore;

/// The shard copies this much at a time for the worker that writes it.
const WRITE_BYTES: usize = 1 << 20;
/// A mount that hangs keeps a thread for each call, and the shard's logs need the others.
const CALLS_MAX: usize = 8;

pub(super) struct FileStore {
    reactor: Reactor,
    disk: Disk,
    root: PathBuf,
    timeout: Duration,
    permits: Rc<Semaphore>,
}

impl FileStore {
    pub(super) fn new(reactor: &Reactor, root: PathBuf, timeout: Duration) -> Rc<Self> {
        let (disk, permits) = (reactor.disk(), Semaphore::new(CALLS_MAX));
        Rc::new(Self { reactor: reactor.clone(), disk, root, timeout, permits })
    }

    /// Runs `work` on `key` with a deadline. A system call cannot be cancelled, so the work goes on
    /// after that, and keeps its permit.
    pub(super) async fn call<T: Send + 'static>(
        self: &Rc<Self>,
        key: &str,
        work: impl AsyncFnOnce(&Self, &str) -> Result<T, Error> + 'static,
    ) -> Result<T, Error> {
        let call = async {
            let (permit, (sender, result)) = (self.permits.acquire().await, oneshot());
            let (store, key) = (self.clone(), key.to_owned());
            let work = async move {
                _ = sender.send(work(&store, &key).await);
                drop(permit);
            };
            self.reactor.spawn(Queue::Replication, work).detach();
            result.await
        };
        let Ok(Some(result)) = self.reactor.timeout(self.timeout, call).await else {
            let (root, timeout) = (self.root.display(), self.timeout);
            return Err(Error::Unavailable(format!("{root} has not responded in {timeout:?}")));
        };
        result
    }

    pub(super) async fn put(&self, key: &str, body: &[u8], if_absent: bool) -> Result<(), Error> {
        let path = self.root.join(key);
        let written =
            if if_absent { self.create(&path, body).await } else { self.write(&path, body).await };
        written.map_err(|error| failure("write", &path, &error))
    }

    async fn create(&self, path: &Path, body: &[u8]) -> io::Result<()> {
        self.disk.create_dir_all(&self.root).await?;
        let _lock = self.disk.lock(&self.root.join(".lock")).await?;
        match self.disk.metadata(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                for parent in self.root.ancestors().skip(1) {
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
        self.disk.metadata(&self.root).await?;
        self.disk.create_dir_all(path.parent().unwrap_or(&self.root)).await?;
        // An attempt that has timed out may still be writing.
        let temporary = path.with_extension(format!("{:016x}.tmp", self.reactor.random_u64()));
        if let Err(error) = self.write_and_sync(&temporary, body).await {
            // If this fails, too, the file is collected as an orphan.
            _ = self.disk.remove_file(&temporary).await;
            return Err(error);
        }
        self.disk.rename(&temporary, path).await?;
        // Whoever created the directories may have crashed before syncing them.
        for directory in path.ancestors().skip(1).take_while(|at| at.starts_with(&self.root)) {
            self.disk.sync_dir(directory).await?;
        }
        Ok(())
    }

    async fn write_and_sync(&self, path: &Path, body: &[u8]) -> io::Result<()> {
        let file = self.disk.open(path, OpenOptions::CREATE_EMPTY).await?;
        for (index, part) in body.chunks(WRITE_BYTES).enumerate() {
            file.write_behind(Arc::new(part.to_vec()), (index * WRITE_BYTES) as u64).await?;
        }
        file.sync_data().await
    }

    pub(super) async fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        let path = self.root.join(key);
        let read = async {
            let len = self.disk.metadata(&path).await?.len;
            let Range { start, end } = range.unwrap_or(0..len);
            let file = self.disk.open(&path, OpenOptions::READ).await?;
            file.read_at(vec![0; end.min(len).saturating_sub(start) as usize], start).await
        };
        self.checked("read", key, read.await).map(Bytes::from)
    }

    pub(super) async fn delete(&self, key: &str) -> Result<(), Error> {
        self.checked("delete", key, self.disk.remove_file(&self.root.join(key)).await)
    }

    pub(super) async fn remove_directory(&self, directory: &str) -> Result<(), Error> {
        let path = self.root.join(directory.trim_end_matches('/'));
        self.checked("delete", directory, self.disk.remove_dir_all(&path).await)
    }

    pub(super) async fn list(&self, directory: &str) -> Result<Listing, Error> {
        let listed = self.disk.list(&self.root.join(directory.trim_end_matches('/'))).await;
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
            _ => failure(tried, &self.root.join(key), &error),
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
