//! Shares a shard's time between the priorities. tokio runs tasks in the order in which they became
//! ready. So the tasks of a priority that has used its allowance step aside until the next *round*,
//! which begins when the others have used theirs or have nothing to do.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use crate::Queue;

/// What one share allows in a round.
const SHARE_TIME: Duration = Duration::from_nanos(500);

/// A longer poll has probably met a pause of the machine, for which its priority must not pay.
const CHARGE_MAX: Duration = Duration::from_millis(4);

/// A task's place among those that wait. It is set when the task may run.
pub(super) type Place = Rc<Cell<bool>>;

/// Indexed by [`Queue::index`].
#[derive(Default)]
pub(super) struct Shares {
    accounts: [Account; Queue::ALL.len()],
    /// A task has run in this round.
    has_run: Cell<bool>,
    /// Since the sockets were polled, a task has run whose priority has time left.
    goes_on: Cell<bool>,
    /// Of the task that begins rounds, while no task waits.
    rounds: RefCell<Option<Waker>>,
}

#[derive(Default)]
struct Account {
    spent: Cell<Duration>,
    /// The first stays here until it runs, so that no other overtakes it.
    waiting: RefCell<VecDeque<(Place, Waker)>>,
}

fn allowance(index: usize) -> Duration {
    SHARE_TIME * Queue::ALL[index].2
}

impl Shares {
    /// Returns whether a task may run now. One that may not is woken when it may.
    pub(super) fn admit(&self, priority: Queue, place: &mut Option<Place>, waker: &Waker) -> bool {
        let account = &self.accounts[priority.index()];
        let mut waiting = account.waiting.borrow_mut();
        if place.is_some() {
            return place.take_if(|place| place.get()).and_then(|_| waiting.pop_front()).is_some();
        }
        if waiting.is_empty() && account.spent.get() < allowance(priority.index()) {
            return true;
        }
        waiting.push_back((place.insert(Place::default()).clone(), waker.clone()));
        if let Some(rounds) = self.rounds.take() {
            rounds.wake();
        }
        false
    }

    /// Counts the time that a task ran.
    pub(super) fn count(&self, priority: Queue, took: Duration) {
        let spent = &self.accounts[priority.index()].spent;
        spent.set(spent.get() + took.min(CHARGE_MAX));
        self.has_run.set(true);
        self.goes_on.set(self.goes_on.get() || spent.get() < allowance(priority.index()));
        self.release(priority.index());
    }

    fn has_waiters(&self) -> bool {
        self.accounts.iter().any(|account| !account.waiting.borrow().is_empty())
    }

    /// Begins a round. After one in which nothing ran, no debt is worth another wait.
    fn begin_round(&self) {
        let has_run = self.has_run.take();
        for (index, account) in self.accounts.iter().enumerate() {
            let left = account.spent.get().saturating_sub(allowance(index));
            account.spent.set(if has_run { left } else { Duration::ZERO });
            self.release(index);
        }
    }

    /// Wakes the first task that waits, if its priority has time left.
    fn release(&self, index: usize) {
        let account = &self.accounts[index];
        let mut waiting = account.waiting.borrow_mut();
        // Nobody shares the place of a task that is gone.
        while waiting.front().is_some_and(|(place, _)| Rc::strong_count(place) == 1) {
            waiting.pop_front();
        }
        if let Some((place, waker)) = waiting.front()
            && account.spent.get() < allowance(index)
            && !place.replace(true)
        {
            waker.wake_by_ref();
        }
    }
}

/// Begins rounds while any task waits for one, for as long as the shard lives.
pub(super) async fn begin_rounds(shares: &Shares) {
    loop {
        poll_fn(|cx| {
            if shares.has_waiters() {
                return Poll::Ready(());
            }
            shares.rounds.replace(Some(cx.waker().clone()));
            Poll::Pending
        })
        .await;
        // tokio resumes this after it has called epoll.
        tokio::task::yield_now().await;
        if !shares.goes_on.take() {
            shares.begin_round();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKGROUND: Queue = Queue::Background;

    fn admitted(shares: &Shares, priority: Queue, place: &mut Option<Place>) -> bool {
        shares.admit(priority, place, Waker::noop())
    }

    #[test]
    fn the_background_rests_until_others_had_their_share() {
        let (shares, millisecond) = (Shares::default(), Duration::from_millis(1));
        let mut tasks = [None, None, None];
        assert!(admitted(&shares, BACKGROUND, &mut tasks[0]), "nobody is owed anything yet");
        shares.count(BACKGROUND, millisecond);
        for _ in 0..20 {
            assert!(!tasks[..2].iter_mut().any(|task| admitted(&shares, BACKGROUND, task)));
            assert!(admitted(&shares, Queue::Client, &mut None));
            shares.count(Queue::Client, millisecond / 2);
            shares.begin_round();
        }
        assert!(!admitted(&shares, BACKGROUND, &mut tasks[2]), "nobody overtakes");
        assert!(!admitted(&shares, BACKGROUND, &mut tasks[1]));
        assert!(admitted(&shares, BACKGROUND, &mut tasks[0]), "who came first");
    }

    #[test]
    fn where_nobody_else_runs_the_next_one_does_and_the_dead_are_left_out() {
        let (shares, mut tasks) = (Shares::default(), [None, None, None]);
        shares.count(BACKGROUND, Duration::from_secs(1));
        shares.begin_round();
        assert!(!tasks.iter_mut().any(|task| admitted(&shares, BACKGROUND, task)));
        tasks[0] = None;
        shares.begin_round();
        assert!(admitted(&shares, BACKGROUND, &mut tasks[1]));
        tasks[2] = None;
        shares.begin_round();
        assert!(!shares.has_waiters(), "none is left");
    }
}
