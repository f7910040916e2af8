//! An object store behind one interface, with retries. Keys are relative to the store's prefix.

mod checksum;
mod config;
mod credentials;
mod encryption;
mod file;
mod pace;
mod parts;
mod response;
mod s3;
mod signer;

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_reactor::{LocalFuture, Queue, Reactor};

use crate::error::{Error, optional};
pub use checksum::Checksum;
pub use config::{Addressing, Location, StoreConfig, check_endpoint};
pub use encryption::Encryption;
use file::FileStore;
pub(crate) use parts::Parts;
pub use response::Listing;
use s3::S3Store;
pub use signer::Signer;

const ATTEMPTS_MAX: u32 = 4;
const FIRST_BACKOFF_MS: u64 = 50;
const DELETIONS_AT_ONCE: usize = 8;

/// What one shard has asked of its store since startup.
#[derive(Clone, Copy, Default, Debug)]
pub struct StoreMetrics {
    /// Requests, retries included.
    pub requests: u64,
    /// Requests that failed.
    pub errors: u64,
    /// Bytes of the objects that were stored.
    pub uploaded_bytes: u64,
    /// Bytes that were read.
    pub downloaded_bytes: u64,
}

/// A shard's connection to the store. Calls may overlap and may be dropped. A write that fails or
/// is dropped may still take effect, at any later time, but never in part.
#[derive(Clone)]
pub struct Store(Rc<Shared>);

struct Shared {
    reactor: Reactor,
    location: Location,
    backend: Backend,
    metrics: Cell<StoreMetrics>,
}

enum Backend {
    File(Rc<FileStore>),
    S3(Box<S3Store>),
}

impl Store {
    /// Sends no request: wrong settings fail the first call.
    pub fn new(reactor: &Reactor, config: StoreConfig) -> Self {
        let location = config.location.clone();
        let backend = match &location {
            Location::File(root) => {
                Backend::File(FileStore::new(reactor, root.clone(), config.request_timeout))
            }
            Location::S3 { bucket, prefix } => {
                Backend::S3(Box::new(S3Store::new(reactor, bucket, prefix, config)))
            }
        };
        let (reactor, metrics) = (reactor.clone(), Cell::default());
        Self(Rc::new(Shared { reactor, location, backend, metrics }))
    }

    pub(crate) fn reactor(&self) -> &Reactor {
        &self.0.reactor
    }

    /// Returns where the store is.
    pub fn location(&self) -> &Location {
        &self.0.location
    }

    /// Returns the counters.
    pub fn metrics(&self) -> StoreMetrics {
        self.0.metrics.get()
    }

    /// Returns whether writes pause, because the store has asked for fewer requests.
    pub(crate) fn is_throttled(&self) -> bool {
        matches!(&self.0.backend, Backend::S3(store) if store.is_throttled())
    }

    /// Stores an object durably.
    #[inline(never)]
    pub fn put<'a>(&'a self, key: &'a str, body: Bytes) -> LocalFuture<'a, Result<(), Error>> {
        Box::pin(async move { self.write(key, body, false).await })
    }

    /// Stores an object unless its key exists. Only a read tells which happened, because a retry
    /// may meet the object of its own first attempt.
    #[inline(never)]
    pub(crate) fn put_if_absent<'a>(
        &'a self,
        key: &'a str,
        body: Bytes,
    ) -> LocalFuture<'a, Result<(), Error>> {
        Box::pin(async move { self.write(key, body, true).await })
    }

    async fn write(&self, key: &str, body: Bytes, if_absent: bool) -> Result<(), Error> {
        let attempt = async || match &self.0.backend {
            Backend::File(store) => {
                let body = body.clone();
                store.call(key, async move |call, key| call.put(key, &body, if_absent).await).await
            }
            Backend::S3(store) => store.put(key, &body, if_absent).await,
        };
        self.retry(attempt).await?;
        self.count(|metrics| metrics.uploaded_bytes += body.len() as u64);
        Ok(())
    }

    /// Reads an object, or exactly the bytes of `range`.
    #[inline(never)]
    pub fn get<'a>(
        &'a self,
        key: &'a str,
        range: Option<Range<u64>>,
    ) -> LocalFuture<'a, Result<Bytes, Error>> {
        Box::pin(async move {
            let attempt = async || match &self.0.backend {
                Backend::File(store) => {
                    let range = range.clone();
                    store.call(key, async move |call, key| call.get(key, range).await).await
                }
                Backend::S3(store) => store.get(key, range.clone()).await,
            };
            let bytes = self.retry(attempt).await?;
            self.count(|metrics| metrics.downloaded_bytes += bytes.len() as u64);
            if range.is_some_and(|range| range.start + bytes.len() as u64 != range.end) {
                return Err(Error::corrupt(key, "the object is shorter than its manifest says"));
            }
            Ok(bytes)
        })
    }

    /// Deletes an object, if it exists.
    #[inline(never)]
    pub fn delete<'a>(&'a self, key: &'a str) -> LocalFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let attempt = async || match &self.0.backend {
                Backend::File(store) => {
                    store.call(key, async |call, key| call.delete(key).await).await
                }
                Backend::S3(store) => store.delete(key).await,
            };
            optional(self.retry(attempt).await).map(drop)
        })
    }

    /// Deletes several objects at a time, and stops at the first error.
    pub(crate) async fn delete_all(&self, keys: &[String]) -> Result<(), Error> {
        for some in keys.chunks(DELETIONS_AT_ONCE) {
            let store = self.clone();
            let delete = async move |key: String| store.delete(&key).await;
            let all =
                self.0.reactor.for_each(Queue::Replication, some.len(), some.to_vec(), delete);
            all.await.into_iter().collect::<Result<(), Error>>()?;
        }
        Ok(())
    }

    /// Lists a part of `directory`, which ends in a slash. `token` is [`Listing::next`] of the
    /// previous part.
    pub fn list<'a>(
        &'a self,
        directory: &'a str,
        token: Option<&'a str>,
    ) -> LocalFuture<'a, Result<Listing, Error>> {
        self.list_after(directory, token, None)
    }

    /// Like [`Store::list`]. The store may leave out the names up to `after`.
    #[inline(never)]
    pub(crate) fn list_after<'a>(
        &'a self,
        directory: &'a str,
        token: Option<&'a str>,
        after: Option<&'a str>,
    ) -> LocalFuture<'a, Result<Listing, Error>> {
        Box::pin(async move {
            let attempt = async || match &self.0.backend {
                Backend::File(store) => {
                    store.call(directory, async |call, key| call.list(key).await).await
                }
                Backend::S3(store) => store.list(directory, token, after).await,
            };
            self.retry(attempt).await
        })
    }

    /// Lists all of a small directory.
    pub async fn list_all(&self, directory: &str) -> Result<Listing, Error> {
        let mut all = self.list(directory, None).await?;
        while let Some(token) = all.next.take() {
            let part = self.list(directory, Some(&token)).await?;
            all.objects.extend(part.objects);
            all.directories.extend(part.directories);
            all.next = part.next;
        }
        Ok(all)
    }

    /// Removes a directory whose objects were deleted. Only a file system has any.
    pub(crate) async fn remove_directory(&self, directory: &str) -> Result<(), Error> {
        match &self.0.backend {
            Backend::File(store) => {
                let removed =
                    store.call(directory, async |call, key| call.remove_directory(key).await);
                optional(removed.await).map(drop)
            }
            Backend::S3(_) => Ok(()),
        }
    }

    async fn retry<T>(&self, attempt: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
        let (reactor, mut attempts) = (&self.0.reactor, 0);
        loop {
            self.count(|metrics| metrics.requests += 1);
            let result = Box::pin(attempt()).await;
            if result.as_ref().is_err_and(Error::is_of_store) {
                self.count(|metrics| metrics.errors += 1);
            }
            let backoff_ms = FIRST_BACKOFF_MS << attempts;
            attempts += 1;
            if attempts == ATTEMPTS_MAX || !matches!(result, Err(Error::Unavailable(_))) {
                return result;
            }
            let jitter_ms = reactor.random_u64() % backoff_ms;
            reactor.sleep(Duration::from_millis(backoff_ms + jitter_ms)).await;
        }
    }

    fn count(&self, change: impl FnOnce(&mut StoreMetrics)) {
        let mut metrics = self.0.metrics.get();
        change(&mut metrics);
        self.0.metrics.set(metrics);
    }
}

#[cfg(test)]
mod tests;
