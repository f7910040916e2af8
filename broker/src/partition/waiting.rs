//! The lists of those that wait until a partition acknowledges up to an offset. The commit that
//! reaches a waiter's offset calls it, so a produce needs no task or timer of its own.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_reactor::{Instant, Queue, Reactor, Task};

use super::{Partition, Unacknowledged};

/// An empty list keeps room for at most this many waits.
const RETAINED_WAITS: usize = 256;

/// Which replicas must keep a record before it is acknowledged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Acks {
    /// This one (`acks=1`).
    Leader = 0,
    /// All in sync (`acks=all`).
    All = 1,
}

/// A wait until everything before `end`, which was appended in `epoch`, may be acknowledged.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) acks: Acks,
    /// It takes effect with [`Partition::expire_waits_from`].
    pub(crate) deadline: Option<Instant>,
    /// These two are for the waiter.
    pub(crate) slot: usize,
    pub(crate) began: Instant,
}

/// How a wait has ended. `None` at its deadline.
pub(crate) type Outcome = Option<Result<(), Unacknowledged>>;

/// Receives the outcomes of waits.
pub(crate) trait Waiter {
    /// Called with nothing of the partition or its log borrowed. It must not append.
    fn wait_ended(self: Rc<Self>, partition: &Partition, wait: Wait, outcome: Outcome);
}

type List = VecDeque<(Wait, Rc<dyn Waiter>)>;

/// The waits of one partition.
pub(super) struct Waiting {
    partition: Weak<Partition>,
    /// One for each kind of [`Acks`], sorted by end and then by arrival.
    lists: [RefCell<List>; 2],
    /// When `timer` fires. No deadline is earlier.
    fires_at: Cell<Option<Instant>>,
    timer: Cell<Option<Task<()>>>,
}

impl Waiting {
    pub(super) fn new(partition: Weak<Partition>) -> Self {
        Self {
            partition,
            lists: Default::default(),
            fires_at: Cell::new(None),
            timer: Cell::new(None),
        }
    }

    pub(super) fn add(&self, partition: &Partition, wait: Wait, waiter: Rc<dyn Waiter>) {
        if let outcome @ Some(_) = partition.acknowledgement(wait.end, wait.epoch, wait.acks) {
            return waiter.wait_ended(partition, wait, outcome);
        }
        let mut list = self.lists[wait.acks as usize].borrow_mut();
        // Only the retry of an earlier batch has a lower end than the last wait.
        if list.back().is_some_and(|(last, _)| last.end > wait.end) {
            let position = list.partition_point(|(other, _)| other.end <= wait.end);
            return list.insert(position, (wait, waiter));
        }
        list.push_back((wait, waiter));
    }

    /// Calls the waiters that have their outcome.
    pub(super) fn end_decided(&self, partition: &Partition) {
        let first = |list: &RefCell<List>| list.borrow().front().map(|(wait, _)| *wait);
        for list in &self.lists {
            while let Some(wait) = first(list)
                && let Some(outcome) = partition.acknowledgement(wait.end, wait.epoch, wait.acks)
            {
                let (_, waiter) = list.borrow_mut().pop_front().expect("it was just examined");
                waiter.wait_ended(partition, wait, Some(outcome));
            }
            let mut list = list.borrow_mut();
            if list.is_empty() {
                list.shrink_to(RETAINED_WAITS);
            }
        }
    }

    /// Makes the timer fire at `deadline` or before. Steady producers set it once for each timeout.
    pub(super) fn set_timer(&self, reactor: &Reactor, deadline: Instant) {
        if self.fires_at.get().is_some_and(|at| at <= deadline) {
            return;
        }
        self.fires_at.set(Some(deadline));
        let (partition, clock) = (self.partition.clone(), reactor.clone());
        let expire = async move {
            let mut next = Some(deadline);
            while let Some(at) = next {
                clock.sleep_until(at).await;
                let partition = partition.upgrade();
                next = partition.and_then(|it| it.waiting.expire(&it, clock.now()));
            }
        };
        self.timer.set(Some(reactor.spawn(Queue::Client, expire)));
    }

    /// Ends the waits whose deadline has passed, and returns the next deadline.
    fn expire(&self, partition: &Partition, now: Instant) -> Option<Instant> {
        let mut expired = List::new();
        for list in &self.lists {
            let is_left = |(wait, _): &(Wait, _)| wait.deadline.is_none_or(|at| now < at);
            let (left, due): (List, List) = list.take().into_iter().partition(is_left);
            list.replace(left);
            expired.extend(due);
        }
        expired.into_iter().for_each(|(wait, waiter)| waiter.wait_ended(partition, wait, None));
        let next = |list: &RefCell<List>| list.borrow().iter().filter_map(|it| it.0.deadline).min();
        self.fires_at.set(self.lists.iter().filter_map(next).min());
        self.fires_at.get()
    }
}

/// The waiter of a task.
#[derive(Default)]
struct Signal {
    outcome: Cell<Outcome>,
    waker: Cell<Option<Waker>>,
}

impl Waiter for Signal {
    fn wait_ended(self: Rc<Self>, _: &Partition, _: Wait, outcome: Outcome) {
        self.outcome.set(outcome);
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

/// The future of [`Partition::acknowledged`].
pub(crate) struct Acknowledged<'a> {
    partition: &'a Partition,
    wait: Wait,
    /// Set by the first poll.
    signal: Option<Rc<Signal>>,
}

impl<'a> Acknowledged<'a> {
    pub(super) fn new(
        partition: &'a Partition,
        end: Offset,
        epoch: LeaderEpoch,
        acks: Acks,
    ) -> Self {
        let wait = Wait { end, epoch, acks, deadline: None, slot: 0, began: Instant::default() };
        Self { partition, wait, signal: None }
    }
}

impl Future for Acknowledged<'_> {
    type Output = Result<(), Unacknowledged>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let (partition, wait) = (self.partition, self.wait);
        let signal = self.signal.get_or_insert_with(|| {
            let signal = Rc::new(Signal::default());
            partition.when_acknowledged(wait, signal.clone());
            signal
        });
        signal.waker.set(Some(cx.waker().clone()));
        signal.outcome.get().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for Acknowledged<'_> {
    fn drop(&mut self) {
        if let Some(signal) = self.signal.take().filter(|signal| signal.outcome.get().is_none()) {
            let mut list = self.partition.waiting.lists[self.wait.acks as usize].borrow_mut();
            list.retain(|(_, waiter)| !std::ptr::addr_eq(Rc::as_ptr(waiter), Rc::as_ptr(&signal)));
        }
    }
}
