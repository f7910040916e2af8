//! The threads beside a shard, on which system calls wait for a disk.

use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Semaphore;

use super::Shard;
use crate::linux::{run_on, thread_id};

/// Threads of a shard, made when they are needed.
pub(super) const THREADS_MAX: usize = CALLS_MAX + 4;

/// Calls that may be under way; what finds none free waits for one. The threads beyond that are for the journal.
const CALLS_MAX: usize = 12;

/// Hints that may be under way: whoever gives one more is not heard.
const HINTS_MAX: usize = 4;

/// The stack of a thread that does a few system calls.
pub(super) const STACK_BYTES: usize = 256 << 10;

/// What is under way on the threads.
pub(super) struct Threads {
    calls: Arc<Semaphore>,
    hints: Arc<()>,
    pub(super) cpus: WorkerCpus,
}

impl Threads {
    pub(super) fn on(cpus: &[usize]) -> Self {
        let cpus = WorkerCpus(Arc::new(Mutex::new(cpus.to_vec())));
        Self { calls: Arc::new(Semaphore::new(CALLS_MAX)), hints: Arc::default(), cpus }
    }
}

/// The CPUs that a new thread takes.
#[derive(Clone)]
pub(super) struct WorkerCpus(Arc<Mutex<Vec<usize>>>);

impl WorkerCpus {
    /// Moves the calling thread there. If the host refuses, the thread still works.
    pub(super) fn enter(&self) {
        let _ = run_on(&self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Returns the name of the calling shard's threads, modelled on those of a ring's workers.
pub(super) fn worker_name() -> String {
    format!("disk-{}", thread_id())
}

impl Shard {
    /// Sets the CPUs of future threads, and returns the name of the existing ones.
    pub(crate) fn start_workers_on(&self, cpus: &[usize]) -> String {
        *self.threads.cpus.0.lock().unwrap_or_else(PoisonError::into_inner) = cpus.to_vec();
        worker_name()
    }

    /// Runs `call` on a thread beside the shard. If the future is dropped the call may still happen, with all that it holds.
    pub(super) async fn beside<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let place = self.threads.calls.clone().acquire_owned().await;
        self.beside_at_once(move || {
            let result = call();
            drop(place);
            result
        })
        .await
    }

    /// The same without a wait for others: the call is on its way when the first poll returns.
    pub(super) async fn beside_at_once<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match tokio::task::spawn_blocking(call).await {
            Ok(result) => result,
            Err(error) => match error.try_into_panic() {
                Ok(panic) => resume_unwind(panic),
                // The shard ends, and with it whoever waits.
                Err(_) => std::future::pending().await,
            },
        }
    }

    /// Runs `hint`, which nobody needs, unless enough of them are under way.
    pub(super) fn hint(&self, hint: impl FnOnce() + Send + 'static) {
        let place = self.threads.hints.clone();
        if Arc::strong_count(&place) <= HINTS_MAX + 1 {
            drop(tokio::task::spawn_blocking(move || {
                hint();
                drop(place);
            }));
        }
    }
}
