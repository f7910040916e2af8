//! A task: its future, in a shell that gives each queue its share of the shard's time and sees panics.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use tokio::task::{JoinHandle, spawn_local};

use super::Shard;
use super::shares::Place;
use crate::Queue;
use crate::linux::thread_cpu_time;

pub(super) type Body = Pin<Box<dyn Future<Output = ()>>>;

impl Shard {
    pub(crate) fn spawn(
        self: &Rc<Self>,
        priority: Queue,
        name: &'static str,
        body: Body,
    ) -> TaskHandle {
        let shell = Shell { shard: self.clone(), name, priority, place: None, body: Some(body) };
        TaskHandle(Some(spawn_local(shell)))
    }
}

/// The future that tokio sees.
struct Shell {
    shard: Rc<Shard>,
    name: &'static str,
    priority: Queue,
    place: Option<Place>,
    /// None after its end.
    body: Option<Body>,
}

impl Future for Shell {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        if !this.shard.shares.admit(this.priority, &mut this.place, cx.waker()) {
            return Poll::Pending;
        }
        let began = this.shard.now();
        this.shard.poll_began.set(began);
        let queued_as = this.priority;
        let poll = AssertUnwindSafe(|| {
            let is_over = this.body.as_mut().is_none_or(|body| body.as_mut().poll(cx).is_ready());
            if is_over {
                // Dropped in here: its destructors may panic as well.
                this.body = None;
            }
            is_over
        });
        let polled;
        (polled, this.priority) = queued_as.run(|| catch_unwind(poll));
        let took = this.shard.now() - began;
        this.shard.stalls.polled(this.name, took);
        this.shard.stalls.turn_ended(this.shard.id(), took, thread_cpu_time);
        this.shard.shares.count(queued_as, took);
        this.shard.spin.note_work();
        match polled {
            Ok(true) => Poll::Ready(()),
            Ok(false) => Poll::Pending,
            Err(panic) => {
                this.end(panic);
                Poll::Ready(())
            }
        }
    }
}

impl Shell {
    /// Ends the shard for a panic, and drops what is left of the future.
    fn end(&mut self, panic: Box<dyn Any + Send>) {
        self.shard.fail(panic);
        let body = self.body.take();
        let _ = catch_unwind(AssertUnwindSafe(|| drop(body)));
    }
}

impl Drop for Shell {
    /// A task that was cancelled still holds its future.
    fn drop(&mut self) {
        let body = self.body.take();
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(body))) {
            self.shard.fail(panic);
        }
    }
}

/// Cancels its task when dropped, unless detached. The future is dropped when the task is next polled: doing it at once could
/// meet a borrow that the caller holds.
pub(crate) struct TaskHandle(Option<JoinHandle<()>>);

impl TaskHandle {
    pub(crate) fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for TaskHandle {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.abort();
        }
    }
}
