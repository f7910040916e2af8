//! Waking a task: on its own shard by its queue, from any other thread through the shard's inbox
//! and its bell.
//!
//! glommio has wakers of its own; they are not given out, because a shard sleeps in our ring where glommio's do not
//! reach it, and because glommio counts them in 16 bits and panics at 32,767.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::Wake;

use crossbeam_queue::SegQueue;
use rustix::event::{EventfdFlags, eventfd};
use slotmap::DefaultKey;

use super::shard::{Shard, with_local};

/// What other threads may touch of a shard.
pub(super) struct Inbox {
    /// Tasks woken from elsewhere. Each is here once at most, so their number bounds it.
    woken: SegQueue<DefaultKey>,
    /// Set by the shard before it sleeps; who clears it rings the bell.
    sleeping: AtomicBool,
    stop: AtomicBool,
    /// An eventfd that the shard's ring polls.
    bell: OwnedFd,
}

impl Inbox {
    pub(super) fn new() -> io::Result<Self> {
        let bell = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let (sleeping, stop) = (AtomicBool::new(false), AtomicBool::new(false));
        Ok(Self { woken: SegQueue::new(), sleeping, stop, bell })
    }

    pub(super) fn bell(&self) -> &OwnedFd {
        &self.bell
    }

    /// Asks the shard to drop everything and end.
    pub(super) fn stop(&self) {
        self.stop.store(true, Ordering::SeqCst);
        self.wake_shard();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    /// Announces sleep. False when there is something to do, and the announcement is taken back.
    pub(super) fn prepare_to_sleep(&self) -> bool {
        self.sleeping.store(true, Ordering::Relaxed);
        // Pairs with the fence in is_sleeping: either we see what was pushed, or the pusher sees that we sleep.
        fence(Ordering::SeqCst);
        let idle = !self.has_work();
        if !idle {
            self.awake();
        }
        idle
    }

    pub(super) fn awake(&self) {
        self.sleeping.store(false, Ordering::Relaxed);
    }

    pub(super) fn has_work(&self) -> bool {
        !self.woken.is_empty() || self.stop.load(Ordering::Relaxed)
    }

    pub(super) fn next_woken(&self) -> Option<DefaultKey> {
        self.woken.pop()
    }

    fn is_sleeping(&self) -> bool {
        fence(Ordering::SeqCst);
        self.sleeping.load(Ordering::Relaxed)
    }

    pub(super) fn wake_shard(&self) {
        if self.is_sleeping() && self.sleeping.swap(false, Ordering::Relaxed) {
            // The counter cannot overflow before 2^64 - 1 bells.
            let written = rustix::io::write(&self.bell, &1u64.to_ne_bytes());
            assert_eq!(written, Ok(8), "an eventfd takes 8 bytes");
        }
    }
}

/// The waker of one task.
pub(super) struct TaskWaker {
    inbox: Arc<Inbox>,
    key: DefaultKey,
    /// Whether the task is going to be polled after now.
    scheduled: AtomicBool,
}

impl TaskWaker {
    /// The waker of a new task, which is scheduled from the start.
    pub(super) fn new(inbox: Arc<Inbox>, key: DefaultKey) -> Self {
        Self { inbox, key, scheduled: AtomicBool::new(true) }
    }

    pub(super) fn key(&self) -> DefaultKey {
        self.key
    }

    /// The task is about to be polled: wakes from here on ask for another poll.
    pub(super) fn begin_poll(&self) {
        let was = self.scheduled.swap(false, Ordering::AcqRel);
        assert!(was, "a task is polled only when scheduled");
    }
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.scheduled.swap(true, Ordering::AcqRel) {
            return;
        }
        let schedule_here = |shard: &Shard| {
            Arc::ptr_eq(&shard.inbox, &self.inbox).then(|| shard.schedule(self.key)).is_some()
        };
        if with_local(schedule_here) {
            return;
        }
        self.inbox.woken.push(self.key);
        if self.inbox.is_sleeping() && !with_local(|shard| shard.wake_after_turn(&self.inbox)) {
            self.inbox.wake_shard();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wake_that_no_shard_takes_does_not_keep_the_inbox_alive() {
        let inbox = Arc::new(Inbox::new().unwrap());
        let waker = Arc::new(TaskWaker::new(inbox.clone(), DefaultKey::default()));
        waker.begin_poll();
        waker.wake();
        assert!(inbox.has_work());
        assert_eq!(Arc::strong_count(&inbox), 1);
    }
}
