//! Wakes the tasks of any shard that wait for a condition on shared atomics.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64, fence};
use std::task::{Poll, Waker};

use crate::SharedCell;

/// A condition variable for tasks. While no task waits, a notification writes no shared memory.
#[derive(Default, Debug)]
pub struct SharedNotify {
    has_waiters: AtomicBool,
    next_id: AtomicU64,
    wakers: SharedCell<BTreeMap<u64, Waker>>,
}

struct Registration<'a>(&'a SharedNotify, u64);

impl SharedNotify {
    /// Waits until `is_met` returns true. Whoever changes its result calls [`Self::notify_all`].
    pub async fn wait_until(&self, mut is_met: impl FnMut() -> bool) {
        let registration = Registration(self, self.next_id.fetch_add(1, Relaxed));
        let poll = poll_fn(|cx| {
            self.wakers.with(|wakers| {
                wakers.insert(registration.1, cx.waker().clone());
                self.has_waiters.store(true, Relaxed);
            });
            // With the other fence: either this task sees the change, or its author sees this task.
            fence(SeqCst);
            if is_met() { Poll::Ready(()) } else { Poll::Pending }
        });
        poll.await;
    }

    /// Makes all waiters test their conditions again.
    pub fn notify_all(&self) {
        fence(SeqCst);
        if self.has_waiters.load(Relaxed) {
            let wakers = self.wakers.with(|wakers| {
                self.has_waiters.store(false, Relaxed);
                std::mem::take(wakers)
            });
            wakers.into_values().for_each(Waker::wake);
        }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.0.wakers.with(|wakers| wakers.remove(&self.1));
    }
}
