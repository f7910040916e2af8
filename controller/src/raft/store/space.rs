//! Lets the controller's I/O wait for disk space or file descriptors, because openraft stops at an
//! error. Only requests to the controller wait with it.

use std::cell::Cell;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Disk, Reactor, is_out_of_descriptors};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The disk, with the patience to wait for space. Clones share it.
#[derive(Clone)]
pub(in crate::raft) struct Space {
    reactor: Reactor,
    /// False while the controller starts or stops: a full device is then an error, not a wait.
    is_patient: Rc<Cell<bool>>,
}

impl Space {
    pub(in crate::raft) fn new(reactor: &Reactor) -> Self {
        Self { reactor: reactor.clone(), is_patient: Rc::default() }
    }

    pub(in crate::raft) fn reactor(&self) -> &Reactor {
        &self.reactor
    }

    pub(in crate::raft) fn disk(&self) -> Disk {
        self.reactor.disk()
    }

    /// From now on writes wait for space, or not any more.
    pub(in crate::raft) fn set_patient(&self, is_patient: bool) {
        self.is_patient.set(is_patient);
    }

    /// [`Disk::replace`], from its beginning again while there is no space.
    pub(in crate::raft) async fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let disk = self.disk();
        self.retry(path, async || disk.replace(path, bytes).await).await
    }

    /// The command that waits may be the deletion that makes room. The controller's directory,
    /// which has the file `path`, is in a log directory unless `metadata.log.dir` is set.
    async fn release_reserve(&self, path: &Path) -> bool {
        let Some(log_directory) = path.ancestors().nth(2) else { return false };
        self.is_patient.get() && self.disk().release_reserve(log_directory).await
    }

    /// Repeats `attempt`, which leaves nothing behind when it fails, while a shortage lasts.
    pub(in crate::raft) async fn retry<T>(
        &self,
        path: &Path,
        attempt: impl AsyncFn() -> io::Result<T>,
    ) -> io::Result<T> {
        let (mut is_said, mut has_released) = (false, false);
        loop {
            match attempt().await {
                Err(error)
                    if is_full(&error) && !has_released && self.release_reserve(path).await =>
                {
                    has_released = true;
                }
                Err(error) if is_shortage(&error) && self.is_patient.get() => {
                    if !std::mem::replace(&mut is_said, true) {
                        let path = path.display();
                        let what = if is_full(&error) {
                            "space to write"
                        } else {
                            "a file descriptor for"
                        };
                        tracing::error!("the controller waits for {what} {path}: {error}");
                    }
                }
                done => return done,
            }
            self.reactor.sleep(RETRY_INTERVAL).await;
        }
    }
}

fn is_shortage(error: &io::Error) -> bool {
    is_full(error) || is_out_of_descriptors(error)
}

pub(in crate::raft) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
