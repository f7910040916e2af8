//! Tasks, and the queues of those that are ready. glommio shares the shard's time between the
//! queues, each of which is one task to it. Its own tasks would cost more to spawn and to wake, and
//! a shard that ends could not drop those that nobody will wake again.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use glommio::{Latency, Shares};
use slotmap::DefaultKey;

use super::Shard;
use super::waker::TaskWaker;
use crate::Queue;

pub(super) type Body = Pin<Box<dyn Future<Output = ()>>>;

/// What a shard knows of a task.
pub(super) struct TaskCell {
    name: &'static str,
    priority: Cell<Queue>,
    /// None while it is being polled, and after its end.
    future: RefCell<Option<Body>>,
    cancelled: Cell<bool>,
    state: Arc<TaskWaker>,
    /// `state` as what futures are given.
    waker: Waker,
}

impl TaskCell {
    /// Takes the future out, to be dropped.
    pub(super) fn cancel(&self) -> Option<Body> {
        self.cancelled.set(true);
        self.future.take()
    }
}

/// Indexed by [`Queue::index`].
#[derive(Default)]
pub(super) struct Queues([RunQueue; Queue::ALL.len()]);

#[derive(Default)]
struct RunQueue {
    tasks: RefCell<VecDeque<Rc<TaskCell>>>,
    /// glommio's waker of the task that polls them.
    runner: RefCell<Option<Waker>>,
    /// The runner has found no task, and was not woken since.
    is_idle: Cell<bool>,
    is_closed: Cell<bool>,
}

impl Queues {
    fn push(&self, task: Rc<TaskCell>) {
        let queue = &self.0[task.priority.get().index()];
        queue.tasks.borrow_mut().push_back(task);
        if queue.is_idle.replace(false)
            && let Some(runner) = &*queue.runner.borrow()
        {
            runner.wake_by_ref();
        }
    }

    /// Ends the runners. glommio would never free one whose waker outlives it.
    pub(super) fn close(&self) {
        self.0.iter().for_each(|queue| queue.is_closed.set(true));
        self.0.iter().filter_map(|queue| queue.runner.take()).for_each(Waker::wake);
    }
}

impl Shard {
    /// Starts the runners. Must be called once, within glommio's executor.
    pub(super) fn start_queues(self: &Rc<Self>) {
        for (index, (_, name, shares)) in Queue::ALL.into_iter().enumerate() {
            let (executor, shares) = (glommio::executor(), Shares::Static(shares as usize));
            let handle = executor.create_task_queue(shares, Latency::NotImportant, name);
            let shard = self.clone();
            let runner = poll_fn(move |cx| shard.run(&shard.queues.0[index], cx.waker()));
            let spawned = glommio::spawn_local_into(runner, handle);
            drop(spawned.expect("its queue was just created").detach());
        }
    }

    /// Polls the tasks of `queue` until it is empty or the turn is over.
    fn run(&self, queue: &RunQueue, runner: &Waker) -> Poll<()> {
        if queue.is_closed.get() {
            return Poll::Ready(());
        }
        queue.runner.borrow_mut().get_or_insert_with(|| runner.clone());
        let next = || queue.tasks.borrow_mut().pop_front();
        while let Some(task) = next() {
            self.task_begins();
            self.poll(&task);
            if self.task_ends(task.name) && !queue.tasks.borrow().is_empty() {
                runner.wake_by_ref();
                yield_queue();
                return Poll::Pending;
            }
        }
        queue.is_idle.set(true);
        Poll::Pending
    }

    pub(crate) fn spawn(&self, priority: Queue, name: &'static str, body: Body) -> TaskHandle {
        let key = self.tasks.borrow_mut().insert_with_key(|key| {
            let state = Arc::new(TaskWaker::new(self.inbox.clone(), key));
            let (future, waker) = (RefCell::new(Some(body)), Waker::from(state.clone()));
            let (priority, cancelled) = (Cell::new(priority), Cell::new(false));
            Rc::new(TaskCell { name, priority, future, cancelled, state, waker })
        });
        self.schedule(key);
        TaskHandle(self.tasks.borrow().get(key).cloned())
    }

    /// Puts a task that is marked as scheduled into its queue.
    pub(super) fn schedule(&self, key: DefaultKey) {
        // A task that has ended may still be woken: nothing is left to do then.
        let Some(task) = self.tasks.borrow().get(key).cloned() else { return };
        self.loop_state.ready.set(self.loop_state.ready.get() + 1);
        self.queues.push(task);
    }

    /// Polls a task that was taken from its queue. One that was woken during its last poll has no
    /// future any more.
    fn poll(&self, task: &TaskCell) {
        task.state.begin_poll();
        let future = task.future.take();
        let poll = AssertUnwindSafe(|| {
            let mut future = future?;
            let goes_on = !task.cancelled.get()
                && future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_pending()
                && !task.cancelled.get();
            // Dropped in here otherwise: its destructors may panic as well.
            goes_on.then_some(future)
        });
        let (polled, priority) = task.priority.get().run(|| catch_unwind(poll));
        task.priority.set(priority);
        match polled {
            Ok(Some(future)) => return *task.future.borrow_mut() = Some(future),
            Ok(None) => {}
            Err(panic) => self.fail(panic),
        }
        self.tasks.borrow_mut().remove(task.state.key());
    }
}

/// Tells glommio to go on with another queue once this poll returns. Its way to say so is a future
/// that does it when first polled and would then wait a turn, which we do not.
fn yield_queue() {
    let executor = glommio::executor();
    let yielding = pin!(executor.yield_task_queue_now());
    let _ = yielding.poll(&mut Context::from_waker(Waker::noop()));
}

/// Cancels its task when dropped, unless detached.
pub(crate) struct TaskHandle(Option<Rc<TaskCell>>);

impl TaskHandle {
    pub(crate) fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for TaskHandle {
    fn drop(&mut self) {
        if let Some(cell) = self.0.take()
            && !cell.cancelled.replace(true)
        {
            // Its next poll drops the future: doing it here could meet a borrow that our caller
            // holds.
            cell.waker.wake_by_ref();
        }
    }
}
