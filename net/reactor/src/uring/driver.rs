//! The loop of a shard, as the root future of its executor. A turn: the tasks that are ready run, then the driver submits
//! everything they produced with one system call, takes the completions, and wakes who waits for them. With nothing
//! ready, that one call also waits.
//!
//! The driver is polled by glommio like a task and thus competes by its runtime, in which its sleep counts. It therefore
//! never asks for its own next poll: the first task of a turn does, and glommio places whoever becomes active anew.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::Shard;
use super::waker::Inbox;
use crate::linux::thread_cpu_time;
use crate::stalls::TIME_SLICE;

/// How long an ending shard waits for operations that the kernel was asked to cancel.
const WIND_UP_MAX: Duration = Duration::from_secs(5);

/// So many tasks run before the ring is looked at again.
const TASKS_PER_TURN: usize = 64;

/// Drives its shard until its main task ends or the shard is stopped.
pub(super) struct Driver(pub(super) Rc<Shard>);

impl Future for Driver {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let shard = &self.0;
        let state = &shard.loop_state;
        state.driver.borrow_mut().get_or_insert_with(|| cx.waker().clone());
        state.driver_scheduled.set(false);
        if let Some(began) = state.turn_began.take() {
            state.stalls.turn_ended(shard.id(), shard.coarse_now() - began, thread_cpu_time);
        }
        state.to_wake.borrow_mut().drain(..).for_each(|inbox| inbox.wake_shard());
        let mut has_slept = false;
        loop {
            shard.take_foreign_wakes();
            shard.timers.fire(shard);
            if state.main_ended.get() || shard.inbox.is_stopped() {
                shard.wind_up();
                // Its waker holds the executor's task, which holds us.
                drop(state.driver.take());
                return Poll::Ready(());
            }
            if state.ready.get() > 0 {
                break;
            }
            shard.sleep();
            has_slept = true;
        }
        // The sleep has just submitted everything, taken the completions and read the clock.
        if !has_slept || shard.ring.unsubmitted_count() > 0 {
            shard.ring.submit();
            shard.reap();
            shard.now();
        }
        let ready = state.ready.get();
        // Everyone who is ready runs, and whoever they wake in turn, but neither a chain of wakes nor a crowd keeps the
        // ring waiting: what completes meanwhile, such as the journal's write, has its own next operation to start.
        state.budget.set((2 * ready + 16).min(TASKS_PER_TURN));
        let now = shard.coarse_now();
        state.turn_began.set(Some(now));
        state.poll_began.set(now);
        state.turn_ends.set(now + TIME_SLICE);
        Poll::Pending
    }
}

impl Shard {
    /// A task is being polled.
    pub(super) fn task_begins(&self) {
        let state = &self.loop_state;
        let ready = state.ready.get();
        assert!(ready > 0, "a task that runs was ready");
        state.ready.set(ready - 1);
        state.budget.set(state.budget.get().saturating_sub(1));
        if !state.driver_scheduled.replace(true)
            && let Some(driver) = &*state.driver.borrow()
        {
            driver.wake_by_ref();
        }
    }

    /// A poll of the task `name` has ended. Returns whether the driver should run before further
    /// tasks.
    pub(super) fn task_ends(&self, name: &'static str) -> bool {
        let (state, now) = (&self.loop_state, self.now());
        state.stalls.polled(name, now - state.poll_began.replace(now));
        state.budget.get() == 0 || now >= state.turn_ends.get()
    }

    /// See [`crate::Reactor::yield_if_due`].
    pub(crate) fn is_slice_over(&self) -> bool {
        self.now() >= self.loop_state.poll_began.get() + TIME_SLICE
    }

    /// Has the end of this turn wake the shard of `inbox`, which then finds all that the turn has
    /// for it. Returns false outside a turn.
    pub(super) fn wake_after_turn(&self, inbox: &Arc<Inbox>) -> bool {
        if self.loop_state.turn_began.get().is_none() {
            return false;
        }
        let mut to_wake = self.loop_state.to_wake.borrow_mut();
        if !to_wake.iter().any(|known| Arc::ptr_eq(known, inbox)) {
            to_wake.push(inbox.clone());
        }
        true
    }

    fn take_foreign_wakes(&self) {
        while let Some(key) = self.inbox.next_woken() {
            self.schedule(key);
        }
    }

    /// Submits, waits for a completion, a timer or a bell, and takes the completions.
    fn sleep(self: &Rc<Self>) {
        // A receive that finds no bytes causes no completion, which would start the next ones.
        self.ring.rearm_starved(self, false);
        if !self.config.spin.is_zero() {
            self.ring.submit();
            let until = self.now() + self.config.spin;
            while !self.ring.has_completions() && !self.inbox.has_work() && self.now() < until {
                std::hint::spin_loop();
            }
        }
        if self.ring.has_taken() {
            self.ring.submit();
        } else if self.inbox.prepare_to_sleep() {
            let timeout = self.timers.next().map(|deadline| deadline - self.coarse_now());
            self.ring.submit_and_wait(timeout);
            self.inbox.awake();
        }
        self.reap();
        self.now();
    }

    /// Takes every completion there is.
    fn reap(self: &Rc<Self>) {
        while let Some(completion) = self.ring.next_completion() {
            self.ring.complete(self, completion);
        }
        self.ring.rearm_starved(self, true);
    }

    /// Drops every task and waits until the kernel has let go of every buffer.
    fn wind_up(self: &Rc<Self>) {
        loop {
            let keys = Vec::from_iter(self.tasks.borrow().keys());
            let futures: Vec<_> = keys
                .into_iter()
                .filter_map(|key| self.tasks.borrow().get(key).cloned()?.cancel())
                .collect();
            // Dropping them may start tasks, which go the same way.
            if futures.is_empty() {
                break;
            }
        }
        self.ring.cancel_all();
        let until = self.now() + WIND_UP_MAX;
        while self.ring.in_flight() > 0 && self.now() < until {
            self.ring.submit_and_wait(Some(Duration::from_millis(100)));
            self.reap();
        }
        self.queues.close();
    }
}
