//! The conductor of a run: see the folder's head. `completion.rs` decides when it is over.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::mpsc;
use std::time::Duration;

use ringlane_reactor::{Instant, Mailbox, Queue, Reactor, Sender, Task};

use super::backlog::BacklogBound;
use super::breakdown::Breakdown;
use super::completion::{Completion, Ending, Totals};
use super::drain::Drain;
use super::plan::{SharedTimes, Times};
use super::remote::Remote;
use super::route::RouteInquiry;
use super::setup::{Prepared, prepare};
use super::shard_job::ShardJob;
use super::steady_state::{Gauge, Reading, SteadyState};
use super::streams::Streams;
use super::tally::{Counts, Interval};
use super::worker::{End, Order, PROGRESS_PERIOD, Report};
use super::{Measured, Snapshot};
use crate::brokers::{Window, drop_from_page_cache};
use crate::percentiles::{Latencies, interval_length, micros};
use crate::proc::HostCpu;
use crate::pulse::Pulse;
use crate::server::{Sample, Threads};
use crate::verify::Faults;

/// From the last shard's readiness to the first record.
const START_DELAY: Duration = Duration::from_millis(100);

/// A change of the measured time is decided this long ahead, so that every shard knows of it.
const NOTICE: Duration = Duration::from_millis(400);

/// The measured time is this far away while the warm-up's end is not known.
const UNDECIDED: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Two clocks were read at the same moment if reading them took no longer than this.
const CLOCK_READ_MAX: Duration = Duration::from_millis(1);

type Inbox = Mailbox<(u16, Report)>;

/// Runs `job` with the shards behind `orders`.
///
/// # Errors
/// As [`super::measure`].
pub(super) async fn run(
    job: &ShardJob,
    reactor: &Reactor,
    inbox: Inbox,
    to_self: Sender<(u16, Report)>,
    orders: Vec<Sender<Order>>,
    watchers: Vec<mpsc::Sender<Window>>,
    remote: Option<Remote>,
) -> Result<Measured, String> {
    let outcome = match prepare(job, reactor).await {
        Err(sentence) => Err(sentence),
        Ok(mut prepared) => {
            remote.iter().for_each(Remote::set_has_topics);
            let interruption = tell_interruption(reactor, to_self);
            let measured =
                measure(job, reactor, &inbox, &orders, &prepared, watchers, remote).await;
            drop(interruption);
            if measured.as_ref().is_ok_and(|measured| measured.stopped.is_none()) {
                prepared.hand_over_topics(job);
            }
            match prepared.clean_up(job).await {
                Ok(()) => measured,
                Err(remaining) => with_remaining(measured, &remaining),
            }
        }
    };
    if outcome.is_err() {
        tell_all(&orders, || Order::End).await;
    }
    outcome
}

fn with_remaining(outcome: Result<Measured, String>, remaining: &str) -> Result<Measured, String> {
    let mut measured = outcome.map_err(|why| format!("{why}; {remaining}"))?;
    let earlier = measured.first_error.map(|error| error + "; ");
    measured.first_error = Some(earlier.unwrap_or_default() + remaining);
    Ok(measured)
}

fn tell_interruption(reactor: &Reactor, to_self: Sender<(u16, Report)>) -> Task<()> {
    let own = reactor.clone();
    reactor.spawn(Queue::Client, async move {
        own.terminated().await;
        to_self.send((0, Report::Interrupted)).await;
    })
}

async fn tell_all(orders: &[Sender<Order>], order: impl Fn() -> Order) {
    for shard in orders {
        shard.send(order()).await;
    }
}

async fn measure(
    job: &ShardJob,
    reactor: &Reactor,
    inbox: &Inbox,
    orders: &[Sender<Order>],
    prepared: &Prepared,
    watchers: Vec<mpsc::Sender<Window>>,
    remote: Option<Remote>,
) -> Result<Measured, String> {
    tell_all(orders, || Order::Prepare(Box::new(prepared.run.clone()))).await;
    for _ in orders {
        match inbox.receive().await.1 {
            Report::Ready => {}
            Report::Failed(sentence) => return Err(sentence),
            Report::Interrupted => return Err("interrupted before the first record".into()),
            _ => unreachable!("a shard that has not started has nothing else to tell"),
        }
    }
    prepared.wait_for_groups(job).await?;
    if job.scenario.cold {
        let topic = prepared.run.history.as_deref().expect("cold is a history");
        drop_from_page_cache(&job.server_pids, topic)?;
    }
    let times = Times::new(start(reactor, inbox, remote.as_ref()).await?, &job.scenario);
    // A coordinator samples the brokers at fixed times.
    let extension = job.extras.sustain.filter(|time| remote.is_none() && !time.0.is_zero());
    let mut steady = extension.map(|time| {
        (SteadyState::new(&job.scenario, time.0), Gauge::new(&job.scenario, &job.server_pids))
    });
    let board = Rc::new(RefCell::new(vec![Counts::default(); orders.len()]));
    let mut watch = Watch::new(job, times, remote, (inbox, orders), &board);
    let mut step = Step::Continue(());
    if let Some((steady, gauge)) = &mut steady {
        tell_all(orders, || Order::Start(times.measuring_from(times.start + UNDECIDED))).await;
        step = watch.extend_warm_up(job, reactor, steady, gauge).await;
        tell_all(orders, || Order::Measure(watch.times.get())).await;
    } else {
        tell_all(orders, || Order::Start(times)).await;
    }
    let times = watch.times.get();
    for watcher in &watchers {
        let window = (times.window_start - reactor.now(), times.window_end - times.window_start);
        let _ = watcher.send(window);
    }
    let sampler = Sampler::start(job, reactor, watch.times.clone(), board.clone());
    let route = prepared.ask_for_route(times.window_end);
    if let Some((steady, gauge)) = steady.as_ref().filter(|_| step.is_continue()) {
        step = watch.extend_window(job, reactor, steady, gauge).await;
    }
    let stopped = loop {
        match step {
            Step::Break(stopped) => break stopped,
            Step::Continue(()) => step = watch.take_report(job, reactor).await,
        }
    };
    let times = watch.times.get();
    sampler.finish().await;
    let window = reactor.now().min(times.window_end) - times.window_start;
    tell_all(orders, || Order::End).await;
    let mut ends = watch.ends().await;
    job.live.end();
    let mut snapshots = sampler.snapshots.take();
    // A snapshot is taken before the shards have told theirs.
    for (snapshot, (counts, told)) in snapshots.iter_mut().zip(&watch.boundaries) {
        if *told == orders.len() {
            snapshot.counts = *counts;
        }
    }
    let deletes = job.scenario.retention.0 > 0 && stopped.is_none();
    let deleted_records = if deletes { prepared.deleted_records(job).await } else { None };
    let mut streams = Streams::default();
    ends.iter_mut().for_each(|end| streams.append(std::mem::take(&mut end.streams)));
    let mut measured = gather(watch.intervals, ends, snapshots);
    measured.breakdown.conditions = Some(prepared.conditions.clone());
    measured.breakdown.written_once_share = route.and_then(RouteInquiry::written_once_share);
    match watch.remote.filter(|_| job.role.is_some()) {
        // Other generators have the rest of each stream, so the coordinator verifies.
        Some(remote) => remote.set_streams(streams),
        None => measured.faults = streams.faults(job.scenario.streams_of_readers()),
    }
    Ok(Measured {
        started_ms: sampler.wall_at(times.window_start),
        window,
        durability: prepared.durability,
        driver: prepared.driver.clone(),
        deleted_records,
        stopped,
        ..measured
    })
}

/// The time of the first record. A remote control is waited for.
async fn start(
    reactor: &Reactor,
    inbox: &Inbox,
    remote: Option<&Remote>,
) -> Result<Instant, String> {
    let Some(remote) = remote else { return Ok(reactor.now() + START_DELAY) };
    remote.set_ready();
    match inbox.receive().await.1 {
        Report::StartAt(start) => Ok(start),
        _ => Err("interrupted before the first record".into()),
    }
}

/// What the conductor knows of the run under way.
struct Watch<'a> {
    inbox: &'a Inbox,
    orders: &'a [Sender<Order>],
    /// The latest counts of each shard.
    board: &'a RefCell<Vec<Counts>>,
    remote: Option<Remote>,
    times: SharedTimes,
    intervals: Vec<Interval>,
    /// The counts at each boundary, and how many shards have told theirs.
    boundaries: Vec<(Counts, usize)>,
    /// `None` if the topics are shared: only the coordinator has the counts of all generators.
    completion: Option<Completion>,
    backlog: Option<BacklogBound>,
}

/// Breaks when the run is over, with the reason if it was stopped.
type Step = ControlFlow<Option<String>>;

impl<'a> Watch<'a> {
    fn new(
        job: &ShardJob,
        times: Times,
        remote: Option<Remote>,
        (inbox, orders): (&'a Inbox, &'a [Sender<Order>]),
        board: &'a RefCell<Vec<Counts>>,
    ) -> Self {
        let completion = job.role.is_none().then(|| Completion::new(&job.scenario, times.start));
        let producers = job.scenario.producers * job.client_sets();
        let is_bounded = job.extras.sustain.is_some() && job.role.is_none();
        let backlog = is_bounded.then(|| BacklogBound::new(&job.scenario, producers, orders.len()));
        let (times, intervals, boundaries) = (Rc::new(Cell::new(times)), Vec::new(), Vec::new());
        Self { inbox, orders, board, remote, times, intervals, boundaries, completion, backlog }
    }

    /// Follows the run until the warm-up can end, and moves the measured time after that.
    async fn extend_warm_up(
        &mut self,
        job: &ShardJob,
        reactor: &Reactor,
        steady: &mut SteadyState,
        gauge: &Gauge,
    ) -> Step {
        let mut read_at = self.times.get().start;
        loop {
            let step = self.take_report(job, reactor).await;
            let now = reactor.now();
            self.times.set(self.times.get().measuring_from(now + NOTICE));
            step?;
            if now >= read_at {
                read_at = now + PROGRESS_PERIOD / 2;
                if steady.ends_warm_up(self.read(reactor, gauge)) {
                    return Step::Continue(());
                }
            }
        }
    }

    /// Follows the run until shortly before the measured time ends, and adds intervals to that
    /// while they are needed.
    async fn extend_window(
        &mut self,
        job: &ShardJob,
        reactor: &Reactor,
        steady: &SteadyState,
        gauge: &Gauge,
    ) -> Step {
        loop {
            let mut times = self.times.get();
            while reactor.now() + NOTICE < times.window_end {
                self.take_report(job, reactor).await?;
            }
            let is_in_time = reactor.now() + NOTICE / 2 < times.window_end;
            if !is_in_time || !steady.needs_more_time(self.read(reactor, gauge)) {
                return Step::Continue(());
            }
            times.window_end = times.window_end + interval_length(job.scenario.duration.0);
            self.times.set(times);
            tell_all(self.orders, || Order::Extend(times)).await;
        }
    }

    fn totals(&self) -> Totals {
        Totals::from(&Counts::sum(&*self.board.borrow()))
    }

    fn read(&self, reactor: &Reactor, gauge: &Gauge) -> Reading {
        gauge.read(reactor, self.totals(), reactor.now() - self.times.get().start)
    }

    /// Waits for the next report of a shard, and acts on it.
    async fn take_report(&mut self, job: &ShardJob, reactor: &Reactor) -> Step {
        let (shard, report) = self.inbox.receive().await;
        let (now, mut ending) = (reactor.now(), None);
        match report {
            Report::Progress(counts) => self.take_progress(usize::from(shard), counts, now).await,
            Report::Boundary(number, counts, interval) => {
                self.take(number, counts, *interval);
                self.send_pulse(job, number);
            }
            Report::Interrupted => {
                return Step::Break(Some(format!("interrupted after {}", self.elapsed(now))));
            }
            Report::Failed(sentence) => return Step::Break(Some(sentence)),
            Report::Decided(decided) => ending = Some(decided),
            Report::StartAt(_) => {}
            Report::Ready | Report::Ended(_) => unreachable!("a shard ends when it is told to"),
        }
        let counts = Counts::sum(&*self.board.borrow());
        let totals = Totals::from(&counts);
        self.remote.iter().for_each(|remote| remote.set_totals(totals));
        job.live.show(&self.times_for_live(now), &counts, self.intervals.last());
        match ending.or_else(|| self.completion.as_mut()?.check(totals, now)) {
            None => Step::Continue(()),
            Some(Ending::Complete) => Step::Break(None),
            Some(Ending::Stalled) => {
                let (patience, elapsed) = (job.scenario.patience, self.elapsed(now));
                let why = why_silent(job, reactor).await;
                Step::Break(Some(format!(
                    "the target has answered nothing for {patience}, so the run was stopped after \
                     {elapsed}{why}"
                )))
            }
        }
    }

    async fn take_progress(&self, shard: usize, counts: Counts, now: Instant) {
        self.board.borrow_mut()[shard] = counts;
        if let Some(backlog) = &self.backlog {
            let credit = backlog.credit(self.totals(), now - self.times.get().start);
            self.orders[shard].send(Order::Limit(counts.sent.all.saturating_add(credit))).await;
        }
    }

    /// Since the first record, left of the warm-up, and of the whole run.
    fn times_for_live(&self, now: Instant) -> (Duration, Duration, Duration) {
        let Times { start, window_start, window_end } = self.times.get();
        (now - start, window_start - now, window_end - start)
    }

    fn elapsed(&self, now: Instant) -> String {
        format!("{:.1} s", (now - self.times.get().start).as_secs_f64())
    }

    fn take(&mut self, number: usize, counts: Counts, interval: Interval) {
        while self.boundaries.len() <= number {
            self.boundaries.push((Counts::sum(&[]), 0));
        }
        let (sum, told) = &mut self.boundaries[number];
        *sum += counts;
        *told += 1;
        // Before the first boundary nothing is measured.
        match number.checked_sub(1) {
            None => {}
            // Copying the histograms into fresh pages would delay this shard's records.
            Some(number) if number == self.intervals.len() => self.intervals.push(interval),
            Some(number) => self.take_interval(number, &interval),
        }
    }

    /// Passes on the interval before boundary `number`, once every shard has reported it.
    fn send_pulse(&self, job: &ShardJob, number: usize) {
        let length = interval_length(job.scenario.duration.0);
        let (at, (counts, told)) = (length * number as u32, self.boundaries[number]);
        let Times { window_start, window_end, .. } = self.times.get();
        if number == 0 || told < self.orders.len() || window_start + at > window_end {
            return;
        }
        let (before, interval) = (self.boundaries[number - 1].0, &self.intervals[number - 1]);
        let acknowledged = counts.acknowledged.all - before.acknowledged.all;
        let p99 = |latencies: &Latencies| micros(latencies.value_at_quantile(0.99));
        job.live.send_pulse(|| Pulse {
            at,
            acknowledged_per_s: acknowledged as f64 / length.as_secs_f64(),
            produce_p99_us: p99(&interval.produce),
            end_to_end_p99_us: p99(&interval.end_to_end),
        });
    }

    fn take_interval(&mut self, number: usize, interval: &Interval) {
        while self.intervals.len() <= number {
            self.intervals.push(Interval::empty());
        }
        self.intervals[number].add(interval);
    }

    /// What each shard has at its end, and the latencies it had not told yet.
    async fn ends(&mut self) -> Vec<End> {
        let mut ends = Vec::new();
        while ends.len() < self.orders.len() {
            match self.inbox.receive().await.1 {
                Report::Ended(end) => ends.push(*end),
                Report::Boundary(number, counts, interval) => self.take(number, counts, *interval),
                _ => {}
            }
        }
        // What came after the last whole interval belongs to it: an interval of its own would be of another length.
        let last = self.intervals.len().saturating_sub(1);
        for end in &ends {
            self.take_interval(last, &end.last);
        }
        ends
    }
}

/// What a new connection to the target meets.
async fn why_silent(job: &ShardJob, reactor: &Reactor) -> String {
    match job.connect(reactor, "probe").await {
        Ok(_) => {
            "; the target still accepts connections: check its log, or raise --patience to wait \
             longer"
                .into()
        }
        Err(error) => format!(": {error}; check the target's log, restart it and repeat the run"),
    }
}

/// The sums over all shards and intervals.
fn gather(intervals: Vec<Interval>, ends: Vec<End>, snapshots: Vec<Snapshot>) -> Measured {
    let mut total = Interval::empty();
    intervals.iter().for_each(|interval| total.add(interval));
    let shares = ends.iter().filter_map(|end| end.cpu_share);
    let busiest_core = shares.reduce(f64::max);
    let counts: Vec<Counts> = ends.iter().map(|end| end.counts).collect();
    let (mut breakdown, mut backlog, mut history) =
        (Breakdown::default(), Drain::default(), Drain::default());
    for end in &ends {
        breakdown.add(&end.breakdown);
        backlog.add(&end.backlog);
        history.add(&end.history);
    }
    breakdown.requests = Some(ends.iter().map(|end| end.requests).sum());
    Measured {
        started_ms: 0,
        window: Duration::ZERO,
        counts: Counts::sum(&counts),
        faults: Faults::default(),
        total,
        intervals,
        snapshots,
        breakdown,
        backlog,
        history,
        deleted_records: None,
        busiest_core,
        durability: None,
        driver: None,
        stopped: None,
        is_disk_full: false,
        first_error: ends.into_iter().find_map(|end| end.first_error),
    }
}

/// The wall clock less the monotonic clock. If the thread was preempted between the two, it would
/// look as if the wall clock had been set, so they are read again.
fn clock_offset_ms(now: impl Fn() -> Instant, wall_clock_ms: impl Fn() -> i64) -> i64 {
    let mut offset_ms = 0;
    for _ in 0..5 {
        let before = now();
        offset_ms = wall_clock_ms() - (before.as_nanos() / 1_000_000) as i64;
        if now() - before <= CLOCK_READ_MAX {
            break;
        }
    }
    offset_ms
}

/// Takes the snapshots: at the start of the measured time, after each interval, and at its end.
struct Sampler {
    reactor: Reactor,
    server_pids: Vec<u32>,
    threads: Threads,
    board: Rc<RefCell<Vec<Counts>>>,
    snapshots: Rc<RefCell<Vec<Snapshot>>>,
    times: SharedTimes,
    task: RefCell<Option<Task<()>>>,
}

impl Sampler {
    fn start(
        job: &ShardJob,
        reactor: &Reactor,
        times: SharedTimes,
        board: Rc<RefCell<Vec<Counts>>>,
    ) -> Rc<Self> {
        let sampler = Rc::new(Self {
            reactor: reactor.clone(),
            server_pids: job.server_pids.clone(),
            threads: Threads::default(),
            board,
            snapshots: Rc::default(),
            times,
            task: RefCell::default(),
        });
        let own = sampler.clone();
        let task = reactor.spawn(Queue::Client, async move {
            let times = own.times.get();
            let (mut next, length) =
                (times.window_start, interval_length(times.window_end - times.window_start));
            loop {
                own.reactor.sleep_until(next.min(own.times.get().window_end)).await;
                let end = own.times.get().window_end;
                if next >= end && own.reactor.now() >= end {
                    break;
                }
                if own.reactor.now() >= next {
                    let is_first = own.snapshots.borrow().is_empty();
                    own.take(is_first).await;
                    next = next + length;
                }
            }
            own.take(true).await;
        });
        *sampler.task.borrow_mut() = Some(task);
        sampler
    }

    async fn take(&self, whole: bool) {
        let at = self.reactor.now();
        let counts = Counts::sum(&*self.board.borrow());
        let server =
            Sample::take_sum(&self.reactor, &self.server_pids, whole.then_some(&self.threads));
        let snapshot = Snapshot {
            at,
            counts,
            server,
            host: HostCpu::read(),
            clock_offset_ms: clock_offset_ms(
                || self.reactor.now(),
                || self.reactor.wall_clock_ms(),
            ),
        };
        self.snapshots.borrow_mut().push(snapshot);
    }

    fn latest(&self) -> Option<Snapshot> {
        self.snapshots.borrow().last().copied()
    }

    /// A last snapshot, when the run ended before its time.
    async fn finish(&self) {
        let task = self.task.borrow_mut().take();
        let is_early = self.reactor.now() < self.times.get().window_end;
        drop(task);
        if is_early && self.latest().is_some() {
            self.take(true).await;
        }
    }

    /// A moment of the run on the wall clock, in ms since the epoch.
    fn wall_at(&self, at: Instant) -> i64 {
        let ago = self.reactor.now() - at;
        self.reactor.wall_clock_ms() - i64::try_from(ago.as_millis()).unwrap_or(0)
    }
}

#[test]
fn a_pause_between_two_clocks_is_not_taken_for_a_step() {
    let elapsed_ms = std::cell::Cell::new(0);
    let wall_clock_ms = || {
        // The thread loses its CPU for 55 ms before the first reading.
        elapsed_ms.set(55);
        1_000 + 55
    };
    let now = || Instant::from_nanos(elapsed_ms.get() * 1_000_000);
    assert_eq!(clock_offset_ms(now, wall_clock_ms), 1_000);
}
