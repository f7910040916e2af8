//! Threads for work that must not run on a shard. They start on demand and exit when idle.

mod turns;

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::process::{getpid, nice};
use rustix::thread::{sched_getaffinity, sched_setaffinity};

use crate::queue::Queue;
use crate::sync::oneshot;
use turns::{Kind, Turns};

const IDLE_TIME: Duration = Duration::from_secs(5);

/// For work that keeps a CPU busy. The lower priority leaves a shard on the same CPU three
/// quarters of it.
pub(crate) static COMPUTE: Pool = Pool::new("compute", 5);

/// For calls that wait, so that they hold up no computation.
pub(crate) static BLOCKING: Pool = Pool::new("blocking", 0);

pub(crate) const BLOCKING_THREADS_MAX: usize = 16;

/// For work that a shard depends on. It waits neither for handshakes nor for calls that hang.
pub(crate) static OFFLOAD: Pool = Pool::new("offload", 0);

pub(crate) const OFFLOAD_THREADS_MAX: usize = 8;

/// For file operations that the ring lacks. A hung disk must not occupy all of its threads.
pub(crate) static FILES: Pool = Pool::new("files", 0);

pub(crate) const FILES_THREADS_MAX: usize = 256;

pub(crate) struct Pool {
    name: &'static str,
    niceness: libc::c_int,
    state: Mutex<State>,
    queued: Condvar,
}

struct State {
    threads: usize,
    idle_threads: usize,
    jobs: Turns<Job>,
}

type Job = Box<dyn FnOnce() + Send>;

/// Withdraws a job that has not started, so the queue is no longer than the number of waiters.
struct Ticket(&'static Pool, u64);

impl Drop for Ticket {
    fn drop(&mut self) {
        self.0.lock().jobs.remove(self.1);
    }
}

impl Pool {
    const fn new(name: &'static str, niceness: libc::c_int) -> Self {
        let state = State { threads: 0, idle_threads: 0, jobs: Turns::new() };
        Self { name, niceness, state: Mutex::new(state), queued: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on one of at most `threads_max` threads. Its panic continues in the caller.
    pub(crate) async fn run<T: Send + 'static>(
        &'static self,
        threads_max: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        let name = std::any::type_name_of_val(&work);
        let kind = Kind { name, serves_nodes: Queue::current().serves_nodes() };
        let (sender, receiver) = oneshot();
        let job = move || drop(sender.send(catch_unwind(AssertUnwindSafe(work))));
        let _ticket = self.submit(threads_max, kind, Box::new(job))?;
        let result = receiver.await.ok_or_else(|| {
            io::Error::other(
                "the background job ended \
            without a result",
            )
        })?;
        Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
    }

    /// Like [`Pool::run`], but the caller does the work if no thread can be created.
    pub(crate) async fn run_anywhere<T: Send + 'static>(
        &'static self,
        threads_max: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let work = Arc::new(Mutex::new(Some(work)));
        let run_once = move || {
            let work = work.lock().unwrap_or_else(PoisonError::into_inner).take();
            work.expect("a job that was refused has not run")()
        };
        self.run(threads_max, run_once.clone()).await.unwrap_or_else(|_| run_once())
    }

    /// Runs `work`, for which nobody waits. It is dropped if no thread can be created.
    pub(crate) fn detach(&'static self, threads_max: usize, work: impl FnOnce() + Send + 'static) {
        let kind = Kind { name: std::any::type_name_of_val(&work), serves_nodes: false };
        // Dropping the ticket would withdraw the job.
        let _ = self.submit(threads_max, kind, Box::new(work)).map(std::mem::forget);
    }

    fn submit(&'static self, threads_max: usize, kind: Kind, job: Job) -> io::Result<Ticket> {
        let mut state = self.lock();
        if state.jobs.len() >= state.idle_threads && state.threads < threads_max {
            match std::thread::Builder::new().name(self.name.to_owned()).spawn(|| self.work()) {
                Ok(_) => state.threads += 1,
                Err(error) if state.threads == 0 => return Err(error),
                Err(_) => {}
            }
        }
        let id = state.jobs.push(kind, job);
        self.queued.notify_one();
        Ok(Ticket(self, id))
    }

    fn work(&self) {
        leave_the_shard(self.niceness);
        let mut state = self.lock();
        loop {
            state.idle_threads += 1;
            let waited = self.queued.wait_timeout_while(state, IDLE_TIME, |s| s.jobs.len() == 0);
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            state.idle_threads -= 1;
            let Some(job) = state.jobs.pop() else { break };
            drop(state);
            job();
            state = self.lock();
        }
        state.threads -= 1;
    }
}

/// Replaces the single CPU that a new thread inherits from its shard with the main thread's CPUs.
/// If the host refuses, the thread still works.
fn leave_the_shard(niceness: libc::c_int) {
    if let Ok(cpus) = sched_getaffinity(Some(getpid())) {
        let _ = sched_setaffinity(None, &cpus);
    }
    // On Linux, nice(2) affects only this thread.
    let _ = nice(niceness);
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_withdrawn_job_never_runs() {
        static POOL: Pool = Pool::new("test", 0);
        let kind = Kind { name: "test", serves_nodes: false };
        let (release, released) = channel::<()>();
        let (report, reports) = channel();
        let _busy = POOL.submit(1, kind, Box::new(move || released.recv().unwrap())).unwrap();
        let [first, _second] = [1, 2].map(|number| {
            let report = report.clone();
            POOL.submit(1, kind, Box::new(move || report.send(number).unwrap())).unwrap()
        });
        drop(first);
        release.send(()).unwrap();
        assert_eq!(reports.recv(), Ok(2));
    }
}
