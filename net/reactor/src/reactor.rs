//! The handle of a shard's reactor: what every other crate is given instead of the operating system.

use std::cell::{RefCell, RefMut};
use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::buffer::DirectBuffer;
use crate::clock::Instant;
use crate::clock_steps::ClockSteps;
use crate::durations::Durations;
use crate::executor::Task;
use crate::file::Disk;
use crate::linux::{move_threads, process_cpu_time, run_on};
use crate::listener::{AddressReservation, Listener};
use crate::meter::Meter;
use crate::queue::Queue;
use crate::shard::ShardId;
use crate::side::Side;
use crate::stalls::{StallDetector, Stalls};
use crate::stream::{DetachedStream, Stream};
use crate::timer::{Elapsed, Sleep};
use crate::workers::{BLOCKING, BLOCKING_THREADS_MAX, COMPUTE, OFFLOAD, OFFLOAD_THREADS_MAX, Pool};

/// A shard's reactor. Cheap to clone; stays on its shard (not `Send`).
#[derive(Clone)]
pub struct Reactor(pub(crate) Side);

impl Reactor {
    /// The reactor whose task is being polled. For code whose interface has no room for a handle (openraft's runtime);
    /// everything else passes the handle on.
    ///
    /// # Panics
    /// Outside a task of a reactor.
    pub fn current() -> Self {
        Self(Side::current().expect("called from within a reactor's task"))
    }

    /// This shard's number.
    pub fn shard(&self) -> ShardId {
        match &self.0 {
            Side::Uring(shard) => shard.id(),
            Side::Epoll(shard) => shard.id(),
            Side::Sim(shard) => shard.id(),
        }
    }

    /// How many shards this broker runs.
    pub fn shard_count(&self) -> u16 {
        match &self.0 {
            Side::Uring(shard) => shard.shard_count(),
            Side::Epoll(shard) => shard.shard_count(),
            Side::Sim(shard) => shard.shard_count(),
        }
    }

    /// Starts `future` on this shard. Dropping the task cancels it; see [`Task`].
    pub fn spawn<T: 'static>(
        &self,
        queue: Queue,
        future: impl Future<Output = T> + 'static,
    ) -> Task<T> {
        self.spawn_named(queue, std::any::type_name_of_val(&future), future)
    }

    /// Like [`Reactor::spawn`], with the name under which the stall detector logs the task.
    pub fn spawn_named<T: 'static>(
        &self,
        queue: Queue,
        name: &'static str,
        future: impl Future<Output = T> + 'static,
    ) -> Task<T> {
        Task::start(&self.0, queue, name, future)
    }

    /// Does `work` with each of `items`, in a task each, with `at_once` of them at a time; the results in their order.
    /// Dropping the future cancels the tasks that run.
    ///
    /// # Panics
    /// When `at_once` is 0.
    pub async fn for_each<T: 'static, R: 'static>(
        &self,
        queue: Queue,
        at_once: usize,
        items: Vec<T>,
        work: impl AsyncFn(T) -> R + Clone + 'static,
    ) -> Vec<R> {
        assert!(at_once > 0, "some have to begin");
        let (mut running, mut results) = (VecDeque::new(), Vec::with_capacity(items.len()));
        for item in items {
            if running.len() == at_once {
                let first: Task<R> = running.pop_front().expect("there are some");
                results.push(first.await);
            }
            let work = work.clone();
            running.push_back(self.spawn(queue, async move { work(item).await }));
        }
        for task in running {
            results.push(task.await);
        }
        results
    }

    /// The monotonic clock.
    pub fn now(&self) -> Instant {
        match &self.0 {
            Side::Uring(shard) => shard.now(),
            Side::Epoll(shard) => shard.now(),
            Side::Sim(shard) => shard.now(),
        }
    }

    /// The shard's last reading of [`Reactor::now`], without reading the clock. It is at most as old
    /// as the poll of the running task, so it cannot measure the work within a poll.
    #[inline]
    pub fn coarse_now(&self) -> Instant {
        match &self.0 {
            Side::Uring(shard) => shard.coarse_now(),
            Side::Epoll(shard) => shard.coarse_now(),
            Side::Sim(shard) => shard.now(),
        }
    }

    /// The wall clock, in milliseconds since the Unix epoch. It may jump, also backwards.
    pub fn wall_clock_ms(&self) -> i64 {
        match &self.0 {
            Side::Uring(shard) => shard.wall_clock_ms(),
            Side::Epoll(shard) => shard.wall_clock_ms(),
            Side::Sim(shard) => shard.wall_clock_ms(),
        }
    }

    /// The wall clock by which to judge whether something has expired that is kept for `period_ms`.
    /// It lacks the steps that [`ClockSteps`] holds back. Timestamps never come from it.
    pub fn expiry_clock_ms(&self, period_ms: i64) -> i64 {
        let (steps, now, wall_ms) = self.observe_clock();
        steps.expiry_ms(now, wall_ms, period_ms)
    }

    /// Returns the sum of the steps that [`Reactor::expiry_clock_ms`] lacks.
    pub fn held_back_ms(&self, period_ms: i64) -> i64 {
        let (steps, now, _) = self.observe_clock();
        steps.held_ms(now, period_ms)
    }

    /// Returns the steps that the wall clock has made until now.
    pub fn clock_steps(&self) -> ClockSteps {
        self.observe_clock().0.clone()
    }

    /// Has this shard watch the wall clock, beginning with `steps`.
    pub fn set_clock_steps(&self, steps: ClockSteps) {
        self.known_steps().replace(steps);
    }

    fn known_steps(&self) -> &RefCell<ClockSteps> {
        match &self.0 {
            Side::Uring(shard) => &shard.clock_steps,
            Side::Epoll(shard) => &shard.clock_steps,
            Side::Sim(shard) => &shard.clock_steps,
        }
    }

    fn observe_clock(&self) -> (RefMut<'_, ClockSteps>, Instant, i64) {
        let (before, wall_ms, after) = (self.now(), self.wall_clock_ms(), self.now());
        let mut steps = self.known_steps().borrow_mut();
        steps.observe(before, wall_ms, after);
        (steps, after, wall_ms)
    }

    /// Ready after `duration`.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_until(self.now() + duration)
    }

    /// Ready at `deadline`.
    pub fn sleep_until(&self, deadline: Instant) -> Sleep {
        Sleep::new(&self.0, deadline)
    }

    /// `future`, or [`Elapsed`] when it takes longer than `duration`.
    pub fn timeout<T>(
        &self,
        duration: Duration,
        future: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, Elapsed>> {
        crate::timer::timeout(self.sleep_once_polled(duration), future)
    }

    async fn sleep_once_polled(&self, duration: Duration) {
        self.sleep(duration).await;
    }

    /// Lets every other ready task of this shard run first.
    pub async fn yield_now(&self) {
        crate::sync::yield_now().await;
    }

    /// Yields if this task has run for its time slice of 250 µs, so that the shard polls for I/O
    /// and other tasks run. A loop whose steps may never wait, such as one that drains a queue,
    /// calls this after each step. In the simulation, where work takes no time, the seed decides.
    pub async fn yield_if_due(&self) {
        match &self.0 {
            Side::Uring(shard) if shard.is_slice_over() => self.yield_now().await,
            // After an ordinary yield, tokio would poll dozens of tasks before it calls epoll.
            Side::Epoll(shard) if shard.is_slice_over() => {
                Box::pin(tokio::task::yield_now()).await;
            }
            Side::Sim(shard) if shard.random_u64().is_multiple_of(8) => self.yield_now().await,
            _ => {}
        }
    }

    /// A random number; a function of the seed in the simulation.
    pub fn random_u64(&self) -> u64 {
        match &self.0 {
            Side::Uring(shard) => shard.random_u64(),
            Side::Epoll(shard) => shard.random_u64(),
            Side::Sim(shard) => shard.random_u64(),
        }
    }

    /// Fills `bytes` from the kernel's secure generator, for nonces, salts and keys. In the
    /// simulation they are a function of the seed.
    ///
    /// # Panics
    /// If the kernel has no source of randomness.
    pub fn fill_secure(&self, bytes: &mut [u8]) {
        match &self.0 {
            Side::Uring(_) | Side::Epoll(_) => {
                getrandom::getrandom(bytes).expect("the kernel provides random bytes");
            }
            Side::Sim(shard) => bytes.fill_with(|| shard.random_u64() as u8),
        }
    }

    /// Runs CPU-heavy `work`, such as a signature, on a thread of lower priority. The process has
    /// at most one such thread for each shard. Dropping the future cancels work that has not begun.
    /// Each caller's kind of work has its own queue, and the queues take turns.
    ///
    /// # Errors
    /// No thread can be created.
    pub async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        self.run_in(&COMPUTE, self.shard_count().into(), work).await
    }

    /// Like [`Reactor::compute`], but runs `work` on this shard if no thread can be created.
    pub async fn compute_anyway<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.run_if(&COMPUTE, self.shard_count().into(), true, work).await
    }

    /// Like [`Reactor::compute`], for `work` that waits in a system call or a foreign library.
    ///
    /// # Errors
    /// No thread can be created.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        self.run_in(&BLOCKING, BLOCKING_THREADS_MAX, work).await
    }

    /// Runs `work` whose size depends on the input: on another thread if it `is_long`, and
    /// otherwise, or if no thread can be created, on this shard. Other tasks may run first.
    pub async fn offload<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        self.run_if(&OFFLOAD, OFFLOAD_THREADS_MAX, is_long, work).await
    }

    async fn run_if<T: Send + 'static>(
        &self,
        pool: &'static Pool,
        threads_max: usize,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if let Side::Sim(_) = &self.0 {
            // Simulated inputs are small, and callers must still meet the suspension.
            self.yield_if_due().await;
        } else if is_long {
            return pool.run_anywhere(threads_max, Meter::elsewhere(work)).await;
        }
        work()
    }

    /// Moves this shard to `cpus`, and its kernel workers or disk threads to `worker_cpus`. The
    /// simulation has no CPUs to choose from.
    ///
    /// # Errors
    /// If the process may use none of `cpus`.
    pub async fn set_affinity(&self, cpus: &[usize], worker_cpus: &[usize]) -> io::Result<()> {
        let workers = match &self.0 {
            Side::Uring(shard) => shard.start_workers_on(worker_cpus),
            Side::Epoll(shard) => shard.start_workers_on(worker_cpus),
            Side::Sim(_) => return Ok(()),
        };
        let worker_cpus = worker_cpus.to_vec();
        self.offload(true, move || move_threads(&workers, &worker_cpus)).await;
        run_on(cpus)
    }

    async fn run_in<T: Send + 'static>(
        &self,
        pool: &'static Pool,
        threads_max: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        if let Side::Sim(_) = &self.0 {
            self.yield_now().await;
            return Ok(work());
        }
        pool.run(threads_max, Meter::elsewhere(work)).await
    }

    /// What the shard's stall detector has counted since the start; nothing in the simulation, whose tasks take no time.
    pub fn stalls(&self) -> Stalls {
        Stalls::of(&self.stall_durations())
    }

    /// The durations of the turns that [`Reactor::stalls`] counts.
    pub fn stall_durations(&self) -> Durations {
        self.stall_detector().map(StallDetector::durations).unwrap_or_default()
    }

    /// From now on, turns of this shard that take 10 ms or more are logged with their task.
    pub fn log_stalls(&self) {
        if let Some(detector) = self.stall_detector() {
            detector.logs.set(true);
        }
    }

    /// The time of [`Reactor::stalls`] alone.
    pub(crate) fn stalled_time(&self) -> Duration {
        self.stall_detector().map(StallDetector::total).unwrap_or_default()
    }

    fn stall_detector(&self) -> Option<&StallDetector> {
        match &self.0 {
            Side::Uring(shard) => Some(shard.stalls()),
            Side::Epoll(shard) => Some(shard.stalls()),
            Side::Sim(_) => None,
        }
    }

    /// The CPU time of the shard's thread so far. In the simulation, only slow hosts use any.
    pub fn cpu_time(&self) -> Duration {
        match &self.0 {
            Side::Uring(_) | Side::Epoll(_) => crate::linux::thread_cpu_time(),
            Side::Sim(shard) => shard.cpu_time.get(),
        }
    }

    /// Returns the CPU time of all threads so far, and the process's [quota](crate::cpu_quota). A
    /// simulated process has neither.
    pub async fn process_cpu(&self) -> (Duration, Option<f64>) {
        if let Side::Sim(_) = &self.0 {
            return Default::default();
        }
        // The kernel visits every thread for that sum.
        self.offload(true, || (process_cpu_time(), crate::cpu_quota())).await
    }

    /// The file systems that this shard sees.
    pub fn disk(&self) -> Disk {
        Disk(self.0.clone())
    }

    /// An aligned buffer of zeros for direct writes: `len` bytes, rounded up to whole blocks and to one at least.
    /// Registered with the shard's ring as long as its table has room and the host lets that much memory be locked.
    pub fn direct_buffer(&self, len: usize) -> DirectBuffer {
        DirectBuffer::new(&self.0, len)
    }

    /// Reserves `address` as [`crate::reserve_address`] does, but never waits for a port that is taken:
    /// for listeners that are opened while shards run. `[::]` takes IPv4, too.
    ///
    /// # Errors
    /// As bind(2).
    pub fn reserve(&self, address: SocketAddr) -> io::Result<AddressReservation> {
        AddressReservation::take(&self.0, address)
    }

    /// Listens on a reserved address, together with every other shard that does (SO_REUSEPORT: the kernel deals the
    /// connections).
    ///
    /// # Errors
    /// As listen(2).
    pub fn listen(&self, address: &AddressReservation, backlog: u32) -> io::Result<Listener> {
        Listener::open(&self.0, address, backlog)
    }

    /// Returns the addresses of `host`, at least one, in the order in which to try them. The shard
    /// keeps running during the lookup. An IP address needs none.
    ///
    /// # Errors
    /// As getaddrinfo(3), and `NotFound` for a name without an address.
    pub async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }
        match &self.0 {
            Side::Uring(_) | Side::Epoll(_) => crate::resolver::resolve(host, port).await,
            Side::Sim(shard) => Ok(vec![SocketAddr::new(shard.resolve(host).await?, port)]),
        }
    }

    /// Connects to `address`.
    ///
    /// # Errors
    /// As connect(2).
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Stream> {
        Stream::connect(&self.0, address).await
    }

    /// Continues a connection that a shard of this process has detached.
    ///
    /// # Errors
    /// As getsockname(2) and epoll_ctl(2). The connection is closed then.
    pub fn attach(&self, stream: DetachedStream) -> io::Result<Stream> {
        Stream::attach(&self.0, stream)
    }

    /// Ready once the process is asked to end (SIGTERM or SIGINT; in the simulation, a clean stop of the host).
    pub async fn terminated(&self) {
        match &self.0 {
            Side::Uring(shard) => shard.terminated().await,
            Side::Epoll(shard) => shard.terminated().await,
            Side::Sim(shard) => shard.terminated().await,
        }
    }
}
