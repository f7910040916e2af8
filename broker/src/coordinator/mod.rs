//! Runs the pure core of a coordinator, one [`Coordinator`] for each led partition of its internal
//! topic. It loads the partition's records first. Then it appends the core's records in order,
//! reports the results, wakes the core at its deadlines, and sends its responses. Effects that need
//! the rest of the broker are queued for another task.

mod group_metadata;
mod groups;
mod share_state;
mod state_log;
mod topics;
mod transactions;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};
use std::time::Duration;

pub(crate) use group_metadata::{group_metadata, matching_topics};
pub(crate) use groups::group_config;
use ringlane_batch::{BatchView, LeaderEpoch, Offset, PartitionIndex, TimestampMs};
use ringlane_controller::ClusterImage;
use ringlane_coordinator::group::records::Record;
use ringlane_coordinator::group::{AppendError, Now, Producer, RequestToken, partition_for};
use ringlane_reactor::{
    Backoff, ClockSteps, Instant, Meter, Notify, OneshotReceiver, OneshotSender, Queue, Reactor,
    Task, oneshot, race,
};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
use state_log::StateLog;
pub(crate) use topics::{
    INTERNAL_TOPICS, InternalTopic, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC,
    internal_topic,
};
use tracing::{error, info};
pub(crate) use transactions::{TRANSACTION_VERSION, TransactionEffect, transaction_config};

use crate::partition::{Partition, PartitionKey};

/// The first pause before a partition that could not be read is read again, which doubles, and the
/// longest.
const LOAD_AGAIN_MIN: Duration = Duration::from_secs(1);
const LOAD_AGAIN_MAX: Duration = Duration::from_secs(60);

/// How often a stalled append checks whether the ISR has recovered.
const STALL_CHECK: Duration = Duration::from_millis(100);

/// The pure core of a coordinator: the state that one partition of an internal topic holds.
pub(crate) trait StateMachine: Sized + 'static {
    /// The topic.
    const TOPIC: &'static str;
    /// What a partition holds, for messages.
    const HOLDS: &'static str;
    type Settings: Clone + 'static;
    type Replay: Default;
    type Effects;
    type AppendId: Copy + 'static;
    type Response: Send + 'static;
    /// An effect that another part of the broker carries out.
    type External: 'static;

    /// Takes in a batch of the partition, in the order of the log.
    fn replay(replay: &mut Self::Replay, batch: &BatchView<'_>) -> Result<(), String>;
    /// Returns the state as the log leaves it, of the leader of `epoch`.
    fn load(
        replay: Self::Replay,
        settings: Self::Settings,
        epoch: LeaderEpoch,
        now: Now,
    ) -> (Self, Self::Effects);
    /// An append is stored, its last record at that offset, or could not be.
    fn stored(
        &mut self,
        append: Self::AppendId,
        result: Result<Offset, AppendError>,
        now: Now,
    ) -> Self::Effects;
    /// Returns when [`StateMachine::wake`] is due.
    fn wakes_at(&self) -> Option<Instant>;
    /// Handles deadlines that have passed.
    fn wake(&mut self, now: Now) -> Self::Effects;
    /// Says, before [`StateMachine::wake`], whether the wall clock may decide what expires, and
    /// which of its steps do not count.
    fn set_clock(&mut self, _is_trusted: bool, _steps: ClockSteps) {}
    /// Answers all that wait, at the end in office.
    fn resign(self, now: Now) -> Vec<Self::Response>;
    /// Returns the request that `answer` is for.
    fn token(answer: &Self::Response) -> RequestToken;
    /// Returns what has to happen.
    fn work(effects: Self::Effects) -> Work<Self>;
    /// Returns the computations that the last call has started.
    fn jobs(&mut self) -> Vec<Job<Self>> {
        Vec::new()
    }
}

/// Runs on another thread, and returns the call that hands its result to the state machine.
type Job<C> = Box<dyn FnOnce() -> JobResult<C> + Send>;
type JobResult<C> = Box<dyn FnOnce(&mut C, Now) -> <C as StateMachine>::Effects + Send>;

/// What a core wants done.
pub(crate) struct Work<C: StateMachine> {
    answers: Vec<C::Response>,
    appends: Vec<Append<C>>,
    external: Vec<C::External>,
}

/// Records to write, durable and replicated as the topic demands.
struct Append<C: StateMachine> {
    id: C::AppendId,
    records: Vec<Record>,
    /// Whose transaction the batch belongs to, if it does to one.
    producer: Option<Producer>,
}

/// An external effect, and the coordinator that receives its result.
type Queued<C> = (Rc<Coordinator<C>>, <C as StateMachine>::External);

/// The external effects of a shard's coordinators, in order.
struct EffectQueue<C: StateMachine> {
    waiting: RefCell<VecDeque<Queued<C>>>,
    added: Notify,
}

/// The coordinators of a shard, by partition of their topic.
pub(crate) struct Coordinators<C: StateMachine> {
    running: RefCell<SortedMap<PartitionIndex, Running<C>>>,
    external: Rc<EffectQueue<C>>,
    clock: Rc<RefCell<ClockTrust>>,
}

/// What is known of the wall clock, by its differences from the monotonic one in milliseconds.
#[derive(Clone, Default)]
pub(crate) struct ClockTrust {
    /// State expires only while the difference is one of these.
    pub(crate) leads_ms: Option<RangeInclusive<i64>>,
    /// The right difference, if the wall clock is wrong.
    pub(crate) corrected_lead_ms: Option<i64>,
}

fn monotonic_ms(instant: Instant) -> i64 {
    (instant.as_nanos() / 1_000_000) as i64
}

impl<C: StateMachine> Default for Coordinators<C> {
    fn default() -> Self {
        let external = EffectQueue { waiting: RefCell::default(), added: Notify::new() };
        Self { running: RefCell::default(), external: Rc::new(external), clock: Rc::default() }
    }
}

struct Running<C: StateMachine> {
    key: PartitionKey,
    coordinator: Rc<Coordinator<C>>,
    /// Ends with the coordinator.
    _task: Task<()>,
}

impl<C: StateMachine> Coordinators<C> {
    /// Tells all coordinators what a comparison of clocks has found. Until then nothing expires.
    pub(crate) fn trust_clock(&self, trust: ClockTrust) {
        self.clock.replace(trust);
    }

    /// Takes up coordinating what `partition` of the core's topic holds.
    pub(crate) fn elect(
        &self,
        reactor: &Reactor,
        settings: C::Settings,
        partition: &Rc<Partition>,
    ) {
        assert_eq!(&*partition.topic, C::TOPIC, "a core has its topic");
        let coordinator = Coordinator::new(reactor, settings, partition.clone(), self);
        let task = reactor.spawn(Queue::Client, run(coordinator.clone()));
        let running = Running { key: partition.key, coordinator, _task: task };
        self.running.borrow_mut().insert(partition.key.1, running);
    }

    /// Stops coordinating what that partition holds, if this did: whoever waits is told to look for
    /// the coordinator again.
    pub(crate) fn resign(&self, key: PartitionKey) {
        let mut all = self.running.borrow_mut();
        if all.get(&key.1).is_some_and(|running| running.key == key)
            && let Some(running) = all.remove(&key.1)
        {
            running.coordinator.unload();
        }
    }

    /// Returns the coordinator of that partition, if it is on this shard.
    pub(crate) fn find(&self, index: PartitionIndex) -> Option<Rc<Coordinator<C>>> {
        self.running.borrow().get(&index).map(|running| running.coordinator.clone())
    }

    /// All of this shard, loaded or not.
    pub(crate) fn all(&self) -> Vec<Rc<Coordinator<C>>> {
        self.running.borrow().values().map(|running| running.coordinator.clone()).collect()
    }

    /// Waits for the next external effect, and returns it with its coordinator.
    pub(crate) async fn next_effect(&self) -> Queued<C> {
        loop {
            let added = self.external.added.notified();
            let next = self.external.waiting.borrow_mut().pop_front();
            match next {
                Some(effect) => return effect,
                None => added.await,
            }
        }
    }
}

/// The coordinator of one partition.
///
/// Contract: the core is borrowed for one call at a time and never across an await. Appends leave
/// in the order in which the core asked for them, because one task alone takes them from the queue.
pub(crate) struct Coordinator<C: StateMachine> {
    own: Weak<Self>,
    reactor: Reactor,
    settings: RefCell<C::Settings>,
    /// Appends that are in the log and cannot commit, because the ISR is below its minimum.
    stalled: Cell<usize>,
    /// Its records.
    pub(crate) log: StateLog,
    /// `None` until the partition's records are read, and after the end in office.
    core: RefCell<Option<C>>,
    /// What is answered while there is no core.
    absent: Cell<ErrorCode>,
    waiting: RefCell<SortedMap<RequestToken, OneshotSender<C::Response>>>,
    next_token: Cell<u64>,
    appends: RefCell<VecDeque<Append<C>>>,
    external: Rc<EffectQueue<C>>,
    clock: Rc<RefCell<ClockTrust>>,
    changed: Notify,
}

impl<C: StateMachine> Coordinator<C> {
    fn new(
        reactor: &Reactor,
        settings: C::Settings,
        partition: Rc<Partition>,
        all: &Coordinators<C>,
    ) -> Rc<Self> {
        Rc::new_cyclic(|own| Self {
            own: own.clone(),
            reactor: reactor.clone(),
            settings: RefCell::new(settings),
            stalled: Cell::new(0),
            log: StateLog::new(reactor, partition),
            core: RefCell::new(None),
            absent: Cell::new(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
            waiting: RefCell::default(),
            next_token: Cell::new(0),
            appends: RefCell::default(),
            external: all.external.clone(),
            clock: all.clock.clone(),
            changed: Notify::new(),
        })
    }

    /// Returns whether the coordinator has loaded its state and has not resigned.
    pub(crate) fn is_loaded(&self) -> bool {
        self.core.borrow().is_some()
    }

    /// Returns whether the records are being read for the first time.
    pub(crate) fn is_loading(&self) -> bool {
        !self.is_loaded() && self.absent.get() == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
    }

    /// Waits until that has succeeded or failed, or the coordinator has resigned.
    pub(crate) async fn loading_ended(&self) {
        while self.is_loading() {
            self.changed.notified().await;
        }
    }

    /// Both clocks.
    pub(crate) fn now(&self) -> Now {
        let instant = self.reactor.now();
        let wall_clock_ms = match self.clock.borrow().corrected_lead_ms {
            Some(lead_ms) => monotonic_ms(instant).saturating_add(lead_ms),
            None => self.reactor.wall_clock_ms(),
        };
        Now { instant, wall_clock_ms }
    }

    /// Looks at the core, or changes it without anyone waiting.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS while the records are read for the first time; NOT_COORDINATOR
    /// when they could not be read, and after the end in office: the client looks for the
    /// coordinator again.
    pub(crate) fn with<R>(
        &self,
        act: impl FnOnce(&mut C, Now) -> (R, C::Effects),
    ) -> Result<R, ErrorCode> {
        let ((result, effects), jobs) = {
            let mut core = self.core.borrow_mut();
            let Some(core) = core.as_mut() else { return Err(self.absent.get()) };
            (act(core, self.now()), core.jobs())
        };
        self.carry_out(effects);
        self.start_jobs(jobs);
        Ok(result)
    }

    /// Calls `sample`, which has no effects, unless the state is still loading.
    pub(crate) fn sample<R>(&self, sample: impl FnOnce(&mut C) -> R) -> Option<R> {
        self.core.borrow_mut().as_mut().map(sample)
    }

    fn start_jobs(&self, jobs: Vec<Job<C>>) {
        for job in jobs {
            let (own, reactor) = (self.own.clone(), self.reactor.clone());
            let task = async move {
                // Without a thread the job is lost. The state machine starts it again later.
                if let (Ok(finish), Some(own)) = (reactor.compute(job).await, own.upgrade()) {
                    let _ = own.with(|core, now| ((), finish(core, now)));
                }
            };
            self.reactor
                .spawn(Queue::Client, Meter::follow(Meter::current(), Box::pin(task)))
                .detach();
        }
    }

    /// Asks something that is answered later; the future is the answer.
    pub(crate) fn ask(
        &self,
        act: impl FnOnce(&mut C, RequestToken, Now) -> C::Effects,
    ) -> Result<OneshotReceiver<C::Response>, ErrorCode> {
        if self.stalled.get() > 0 {
            return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        let token = RequestToken(self.next_token.replace(self.next_token.get() + 1));
        let (sender, receiver) = oneshot();
        self.waiting.borrow_mut().insert(token, sender);
        let asked = self.with(|core, now| ((), act(core, token, now)));
        if let Err(error_code) = asked {
            self.waiting.borrow_mut().remove(&token);
            return Err(error_code);
        }
        Ok(receiver)
    }

    fn carry_out(&self, effects: C::Effects) {
        let Work { answers, appends, external } = C::work(effects);
        self.answer(answers);
        self.appends.borrow_mut().extend(appends);
        // A deadline may have moved, too.
        self.changed.notify_all();
        if !external.is_empty()
            && let Some(own) = self.own.upgrade()
        {
            let external = external.into_iter().map(|effect| (own.clone(), effect));
            self.external.waiting.borrow_mut().extend(external);
            self.external.added.notify_all();
        }
    }

    fn answer(&self, answers: Vec<C::Response>) {
        for answer in answers {
            let waiter = self.waiting.borrow_mut().remove(&C::token(&answer));
            // Requests that waited when an append stalled were failed then.
            let Some(waiter) = waiter else { continue };
            // The client may have gone; its member is then removed when its session ends.
            let _ = waiter.send(answer);
        }
    }

    fn unload(&self) {
        self.absent.set(ErrorCode::NOT_COORDINATOR);
        self.changed.notify_all();
        if let Some(core) = self.core.borrow_mut().take() {
            self.answer(core.resign(self.now()));
        }
        self.waiting.borrow_mut().clear();
    }

    /// Loads the partition's records. After a failure it waits, and tries again: a transaction may
    /// be left there that nobody but its coordinator ends.
    async fn load_at_last(&self) {
        let (mut reported, mut backoff) = (None, Backoff::new(LOAD_AGAIN_MIN, LOAD_AGAIN_MAX));
        while let Err(problem) = self.load().await {
            self.absent.set(ErrorCode::NOT_COORDINATOR);
            self.changed.notify_all();
            if reported.as_ref() != Some(&problem) {
                error!(
                    partition = self.log.index().0,
                    "the {} of this partition of {} cannot be read, so they have no coordinator: \
                     {problem}",
                    C::HOLDS,
                    C::TOPIC
                );
            }
            reported = Some(problem);
            self.reactor.sleep(backoff.next_delay()).await;
        }
    }

    async fn load(&self) -> Result<(), String> {
        let mut replay = C::Replay::default();
        self.log.read(|batch| C::replay(&mut replay, batch)).await?;
        let settings = self.settings.borrow().clone();
        let (core, effects) = C::load(replay, settings, self.log.epoch(), self.now());
        *self.core.borrow_mut() = Some(core);
        self.carry_out(effects);
        Ok(())
    }

    /// Waits until the record at `last` is committed, or leadership is lost.
    ///
    /// If the ISR falls below its minimum, the record stays in the log and commits later. Reporting
    /// a failure would leave the state in memory different from what a successor loads. So the
    /// append stays pending, and clients get a retriable error in the meantime.
    async fn committed(&self, last: Offset, epoch: LeaderEpoch) -> Result<Offset, AppendError> {
        loop {
            let result = self.log.stored(last, epoch).await;
            if result != Err(AppendError::Unavailable) {
                return result;
            }
            self.waiting.borrow_mut().clear();
            self.stalled.set(self.stalled.get() + 1);
            race(self.log.partition().changed(), self.reactor.sleep(STALL_CHECK)).await;
            self.stalled.set(self.stalled.get() - 1);
        }
    }

    /// Appends what the core wants stored; the core hears later how it ended.
    async fn store(self: &Rc<Self>, append: Append<C>) {
        let (epoch, now) = (self.log.epoch(), TimestampMs(self.now().wall_clock_ms));
        let result = self.log.append(&append.records, append.producer, now).await;
        let coordinator = self.clone();
        let settle = async move {
            let result = match result {
                Ok(last) => coordinator.committed(last, epoch).await,
                Err(error) => Err(error),
            };
            // Without a core this coordinator has resigned, and everyone was answered then.
            let _ = coordinator.with(|core, now| ((), core.stored(append.id, result, now)));
        };
        self.reactor.spawn(Queue::Client, settle).detach();
    }
}

/// Loads the core, then serves appends and deadlines for as long as the coordinator is in office.
async fn run<C: StateMachine>(coordinator: Rc<Coordinator<C>>) {
    coordinator.load_at_last().await;
    if !coordinator.log.is_empty() {
        let partition = coordinator.log.index().0;
        info!(partition, "loaded the {} of this partition", C::HOLDS);
    }
    loop {
        let changed = coordinator.changed.notified();
        let next = coordinator.appends.borrow_mut().pop_front();
        if let Some(append) = next {
            coordinator.store(append).await;
            continue;
        }
        let wakes_at = coordinator.core.borrow().as_ref().map(C::wakes_at);
        match wakes_at {
            None => return,
            Some(None) => changed.await,
            Some(Some(at)) if at <= coordinator.reactor.now() => {
                let _ = coordinator.with(|core, now| {
                    let lead_ms = now.wall_clock_ms - monotonic_ms(now.instant);
                    let leads = coordinator.clock.borrow().leads_ms.clone();
                    let is_trusted = leads.is_some_and(|it| it.contains(&lead_ms));
                    core.set_clock(is_trusted, coordinator.reactor.clock_steps());
                    ((), core.wake(now))
                });
            }
            Some(Some(at)) => _ = race(changed, coordinator.reactor.sleep_until(at)).await,
        }
    }
}

/// Returns the partition of `topic` whose leader coordinates `key`, a group or a transactional id.
///
/// # Errors
/// COORDINATOR_NOT_AVAILABLE before there is that topic.
pub(crate) fn partition_of(
    image: &ClusterImage,
    topic: &str,
    key: &str,
) -> Result<PartitionIndex, ErrorCode> {
    let topic = image.topic(topic).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let count = i32::try_from(topic.partitions.len()).expect("a partition count is an i32");
    Ok(PartitionIndex(partition_for(key, count)))
}
