//! Tasks: what a shard runs, and how one waits for or cancels another.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use crate::queue::Queue;
use crate::side::Side;
use crate::sync::{OneshotReceiver, oneshot_local};
use crate::{epoll, sim, uring};

/// A running task. Awaiting it gives its result; dropping it cancels it at its next await; [`Task::detach`] lets it run.
#[must_use = "dropping a task cancels it"]
pub struct Task<T> {
    handle: Handle,
    result: OneshotReceiver<T>,
}

/// Cancels its task when dropped, unless told to detach.
pub(crate) enum Handle {
    Uring(uring::TaskHandle),
    Epoll(epoll::TaskHandle),
    Sim(sim::TaskHandle),
}

/// For `broker/benches/footprint`. Not generic, so that it is compiled once.
fn trace_start(task: &'static str, bytes: usize) {
    tracing::trace!(bytes, task, "spawned");
}

impl<T: 'static> Task<T> {
    pub(crate) fn start(
        side: &Side,
        priority: Queue,
        name: &'static str,
        future: impl Future<Output = T> + 'static,
    ) -> Self {
        let (sender, result) = oneshot_local();
        // An `async` block would hold the future twice.
        let body = futures_util::FutureExt::map(future, |output| drop(sender.send(output)));
        trace_start(name, size_of_val(&body));
        let handle = match side {
            Side::Uring(shard) => Handle::Uring(shard.spawn(priority, name, Box::pin(body))),
            Side::Epoll(shard) => Handle::Epoll(shard.spawn(priority, name, Box::pin(body))),
            Side::Sim(shard) => Handle::Sim(shard.spawn(priority, Box::pin(body))),
        };
        Self { handle, result }
    }

    /// Lets the task run to its end by itself.
    pub fn detach(self) {
        match self.handle {
            Handle::Uring(handle) => handle.detach(),
            Handle::Epoll(handle) => handle.detach(),
            Handle::Sim(handle) => handle.detach(),
        }
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        let this = self.get_mut();
        match Pin::new(&mut this.result).poll(cx) {
            Poll::Ready(Some(value)) => Poll::Ready(value),
            // The task is gone without a result: it panicked and its panic is already reported, or the shard is ending.
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    }
}
