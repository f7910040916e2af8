//! Runs several futures within one task. Unlike spawned tasks, they may borrow their surroundings.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use pin_project_lite::pin_project;

/// A boxed future that stays on its shard.
///
/// An `async fn` is compiled in every crate that awaits it, and often several times there. A large
/// function off the path of records returns this instead, and is compiled once.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The result of [`race`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Either<A, B> {
    /// The first future was ready. It is polled first, so it wins a tie.
    First(A),
    /// The second future was ready.
    Second(B),
}

/// Polls both futures until one is ready, and drops the other.
pub fn race<A, B>(
    first: impl Future<Output = A>,
    second: impl Future<Output = B>,
) -> impl Future<Output = Either<A, B>> {
    Race::Running { second, first }
}

pin_project! {
    // An `async fn` would hold each future twice, as its argument and where it is pinned.
    #[project = RaceProjection]
    enum Race<F, S> {
        Running { #[pin] second: S, #[pin] first: F },
        Done,
    }
}

impl<F: Future, S: Future> Future for Race<F, S> {
    type Output = Either<F::Output, S::Output>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let RaceProjection::Running { first, second } = self.as_mut().project() else {
            panic!("a race is not polled after its end")
        };
        let winner = match first.poll(cx) {
            Poll::Ready(value) => Either::First(value),
            Poll::Pending => Either::Second(ready!(second.poll(cx))),
        };
        self.set(Self::Done);
        Poll::Ready(winner)
    }
}

/// Returns the first result of any of `futures`. Without futures it is never ready.
pub async fn first_of<F: Future + Unpin>(mut futures: Vec<F>) -> F::Output {
    poll_fn(|cx| {
        let mut polled = futures.iter_mut().map(|future| Pin::new(future).poll(cx));
        polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

/// Runs all `futures` at once, and returns their results in their order.
pub async fn join_all<F: Future + Unpin>(futures: Vec<F>) -> Vec<F::Output> {
    join_bounded(usize::MAX, futures).await
}

/// Like [`join_all`], with at most `at_once` running. Each wake-up polls all of those.
///
/// # Panics
/// When `at_once` is 0.
pub async fn join_bounded<F: Future + Unpin>(
    at_once: usize,
    futures: impl IntoIterator<Item = F>,
) -> Vec<F::Output> {
    assert!(at_once > 0, "no future would ever run");
    let mut waiting = futures.into_iter().enumerate().peekable();
    let (mut running, mut results) = (Vec::new(), Vec::new());
    while waiting.peek().is_some() || !running.is_empty() {
        let before = running.len();
        running.extend(waiting.by_ref().take(at_once - before));
        results.resize_with(results.len() + running.len() - before, || None);
        let is_last_round = waiting.peek().is_none();
        poll_fn(|cx| {
            running.retain_mut(|(index, future)| {
                Pin::new(future).poll(cx).map(|it| results[*index] = Some(it)).is_pending()
            });
            let can_go_on =
                if is_last_round { running.is_empty() } else { running.len() < at_once };
            if can_go_on { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
    results.into_iter().map(|result| result.expect("every future has ended")).collect()
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};
    use std::pin::pin;
    use std::task::Waker;

    use super::*;
    use crate::{Semaphore, oneshot};

    fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn the_loser_of_a_race_is_dropped_with_what_it_holds() {
        assert_eq!(poll(pin!(race(ready(1), ready(2)))), Poll::Ready(Either::First(1)));
        let semaphore = Semaphore::default();
        let holding = async {
            let _permit = semaphore.acquire().await;
            pending::<()>().await;
        };
        let mut racing = pin!(race(holding, ready(2)));
        assert_eq!(poll(racing.as_mut()), Poll::Ready(Either::Second(2)));
        assert_eq!(semaphore.demand(), 0);
    }

    #[test]
    fn nested_races_hold_each_future_once() {
        let nested = race(race(race(ready([0u8; 1000]), ready(())), ready(())), ready(()));
        assert!(size_of_val(&nested) < 1100, "{}", size_of_val(&nested));
    }

    #[test]
    fn a_join_keeps_the_order_and_its_bound_and_can_be_cancelled() {
        for is_cancelled in [false, true] {
            let running = &Semaphore::new(10);
            let (mut senders, receivers): (Vec<_>, Vec<_>) = (0..4).map(|_| oneshot()).unzip();
            let futures = receivers.into_iter().map(|receiver| {
                Box::pin(async move {
                    let _permit = running.acquire().await;
                    receiver.await
                })
            });
            let mut joining = Box::pin(join_bounded(2, futures));
            for value in [1, 2] {
                assert!(poll(joining.as_mut()).is_pending());
                assert_eq!(running.demand(), 2);
                assert!(senders.remove(1).send(value).is_ok());
            }
            if !is_cancelled {
                senders.clear();
                assert_eq!(poll(joining.as_mut()), Poll::Ready(vec![None, Some(1), Some(2), None]));
            }
            drop(joining);
            assert_eq!(running.demand(), 0);
        }
    }
}
