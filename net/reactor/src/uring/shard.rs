//! One shard: its ring, tasks, timers and queues, reached from everything that runs on it.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use slotmap::{DefaultKey, SlotMap};

use super::ring::Ring;
use super::sleep::Timers;
use super::task::{Queues, TaskCell};
use super::waker::Inbox;
use crate::clock_steps::ClockSteps;
use crate::linux::{FileSystems, monotonic, seed, thread_id, wall_clock_ms, watch_termination};
use crate::stalls::StallDetector;
use crate::{Instant, Rng, ShardConfig, ShardId};

/// The shard that the current thread runs.
pub(crate) struct Shard {
    id: ShardId,
    shard_count: u16,
    pub(super) config: Rc<ShardConfig>,
    pub(super) ring: Ring,
    pub(super) inbox: Arc<Inbox>,
    pub(super) tasks: RefCell<SlotMap<DefaultKey, Rc<TaskCell>>>,
    pub(super) timers: Timers,
    pub(super) queues: Queues,
    pub(super) loop_state: LoopState,
    pub(crate) file_systems: FileSystems,
    rng: RefCell<Rng>,
    last_now: Cell<Instant>,
    pub(crate) clock_steps: RefCell<ClockSteps>,
}

/// What the driver and the tasks tell each other.
#[derive(Default)]
pub(super) struct LoopState {
    /// Tasks that are scheduled and not yet polled.
    pub(super) ready: Cell<usize>,
    /// Polls that are left of this turn of the loop.
    pub(super) budget: Cell<usize>,
    /// When the turn that runs began.
    pub(super) turn_began: Cell<Option<Instant>>,
    pub(super) stalls: StallDetector,
    /// When the last poll of this turn ended, or the turn began.
    pub(super) poll_began: Cell<Instant>,
    /// When the turn is over in any case.
    pub(super) turn_ends: Cell<Instant>,
    /// The sleeping shards whose tasks this turn has woken. Each gets one bell when it ends.
    pub(super) to_wake: RefCell<Vec<Arc<Inbox>>>,
    pub(super) driver: RefCell<Option<Waker>>,
    pub(super) driver_scheduled: Cell<bool>,
    pub(super) main_ended: Cell<bool>,
    pub(super) panic: RefCell<Option<Box<dyn Any + Send>>>,
}

thread_local! {
    static LOCAL: RefCell<Option<Rc<Shard>>> = const { RefCell::new(None) };
}

/// Makes `shard` the one that this thread runs.
pub(super) fn set_local(shard: Option<Rc<Shard>>) {
    let before = LOCAL.with(|local| local.replace(shard));
    drop(before);
}

/// Returns what `f` says of this thread's shard, or false if the thread runs none.
pub(super) fn with_local(f: impl FnOnce(&Shard) -> bool) -> bool {
    // A waker may run in a destructor of the ending thread, when the thread-local is gone.
    LOCAL.try_with(|local| local.borrow().as_deref().is_some_and(f)).unwrap_or(false)
}

impl Shard {
    /// Returns the shard that this thread runs, if any.
    pub(crate) fn current() -> Option<Rc<Self>> {
        LOCAL.with(|local| local.borrow().clone())
    }

    /// Sets the CPUs of the ring's future workers, and returns the name of the existing ones.
    pub(crate) fn start_workers_on(&self, cpus: &[usize]) -> String {
        self.ring.start_workers_on(cpus);
        format!("iou-wrk-{}", thread_id())
    }

    /// The shard of this thread.
    pub(super) fn new(
        id: ShardId,
        shard_count: u16,
        config: ShardConfig,
        inbox: Arc<Inbox>,
    ) -> io::Result<Rc<Self>> {
        Ok(Rc::new(Self {
            id,
            shard_count,
            ring: Ring::new(&config)?,
            config: Rc::new(config),
            inbox,
            tasks: RefCell::new(SlotMap::new()),
            timers: Timers::default(),
            queues: Queues::default(),
            loop_state: LoopState::default(),
            file_systems: FileSystems::default(),
            rng: RefCell::new(Rng::new(seed())),
            last_now: Cell::new(monotonic()),
            clock_steps: RefCell::default(),
        }))
    }

    pub(crate) fn id(&self) -> ShardId {
        self.id
    }

    pub(crate) fn shard_count(&self) -> u16 {
        self.shard_count
    }

    pub(crate) fn now(&self) -> Instant {
        self.last_now.set(monotonic());
        self.last_now.get()
    }

    #[inline]
    pub(crate) fn coarse_now(&self) -> Instant {
        self.last_now.get()
    }

    pub(crate) fn wall_clock_ms(&self) -> i64 {
        wall_clock_ms()
    }

    pub(crate) fn stalls(&self) -> &StallDetector {
        &self.loop_state.stalls
    }

    pub(crate) fn random_u64(&self) -> u64 {
        self.rng.borrow_mut().next_u64()
    }

    pub(crate) async fn terminated(self: &Rc<Self>) {
        // A shard that cannot be told to end (no descriptors are left) runs on: the signal's default is restored, or was
        // never changed.
        let ended = match watch_termination() {
            Ok(fd) => self.ready(Arc::new(fd), libc::POLLIN).await,
            Err(error) => Err(error),
        };
        if let Err(error) = ended {
            tracing::warn!("cannot wait for signals: {error}");
            std::future::pending::<()>().await;
        }
    }

    /// Ends the shard because of a panic, which [`super::run_shards`] passes on to its caller. A task that panicked may have
    /// left shared state half changed, so nothing else of this process may go on either.
    pub(super) fn fail(&self, panic: Box<dyn Any + Send>) {
        tracing::error!(shard = self.id.0, "a task panicked: the process is exiting");
        self.loop_state.panic.borrow_mut().get_or_insert(panic);
        self.inbox.stop();
    }
}
