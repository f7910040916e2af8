//! Runs futures that borrow their surroundings at the same time.

use std::future::poll_fn;
use std::task::Poll;

/// Every wake polls all that are running, so their number is bounded.
const AT_ONCE_MAX: usize = 128;

/// Returns the results in the order of `futures`.
pub(crate) async fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut waiting = futures.into_iter().map(Box::pin).enumerate().peekable();
    let (mut running, mut results) = (Vec::new(), Vec::new());
    while waiting.peek().is_some() || !running.is_empty() {
        running.extend(waiting.by_ref().take(AT_ONCE_MAX - running.len()));
        let before = running.len();
        poll_fn(|cx| {
            running.retain_mut(|(index, future)| {
                future.as_mut().poll(cx).map(|result| results.push((*index, result))).is_pending()
            });
            if running.len() < before { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
