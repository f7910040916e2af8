//! A shard of the generator: does what the conductor orders, and reports to it.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use procfs::FromRead;
use procfs::process::Stat;
use ringlane_client::{Consumer, Error};
use ringlane_reactor::{Instant, Mailbox, Queue, Reactor, Sender, Task};

use super::breakdown::Breakdown;
use super::completion::Ending;
use super::drain::Drain;
use super::history::History;
use super::plan::{Run, SharedTimes, Times};
use super::read::{Connected, Readers};
use super::requests::Requests;
use super::send::Senders;
use super::shard_job::ShardJob;
use super::streams::Streams;
use super::tally::{Counts, Interval, Tally};
use crate::percentiles::interval_length;
use crate::proc::CpuTime;

/// How often a shard tells how far it is.
pub(super) const PROGRESS_PERIOD: Duration = Duration::from_millis(100);

/// What a shard is told.
pub(super) enum Order {
    /// Connect.
    Prepare(Box<Run>),
    /// Begin at these times.
    Start(Times),
    /// The extended warm-up ends: these times replace those of the start.
    Measure(Times),
    /// The measured time ends later.
    Extend(Times),
    /// Send no more than so many records in all, until the next such order.
    Limit(u64),
    /// End now, and report.
    End,
}

/// What a shard tells.
pub(super) enum Report {
    /// It is connected.
    Ready,
    /// It cannot go on.
    Failed(String),
    /// How far it is.
    Progress(Counts),
    /// The counts at this boundary of the measured time (0 is its start, then one each second), and the latencies since the
    /// one before.
    Boundary(usize, Counts, Box<Interval>),
    /// It has ended.
    Ended(Box<End>),
    /// The process was asked to end.
    Interrupted,
    /// The remote control names the time of the first record.
    StartAt(Instant),
    /// The coordinator of a run with shared topics has decided that it is over.
    Decided(Ending),
}

/// What a shard has at its end.
pub(super) struct End {
    pub(super) counts: Counts,
    /// Since the last interval.
    pub(super) last: Interval,
    pub(super) streams: Streams,
    pub(super) breakdown: Breakdown,
    pub(super) backlog: Drain,
    pub(super) history: Drain,
    /// The share of the measured time for which its thread was on a CPU.
    pub(super) cpu_share: Option<f64>,
    /// Of the measured time.
    pub(super) requests: Requests,
    pub(super) first_error: Option<String>,
}

/// What the tasks of a shard share.
struct Worker {
    job: Rc<ShardJob>,
    reactor: Reactor,
    tally: Tally,
    reports: Sender<(u16, Report)>,
}

/// What a shard has connected.
struct Parts {
    senders: Rc<Senders>,
    readers: Rc<Readers>,
    connected: Connected,
    history: Rc<History>,
    history_consumers: Vec<Consumer>,
}

/// Runs a shard's part.
pub(super) async fn run(
    mut job: ShardJob,
    reactor: Reactor,
    orders: Mailbox<Order>,
    reports: Sender<(u16, Report)>,
) -> io::Result<()> {
    let Order::Prepare(run) = orders.receive().await else { return Ok(()) };
    let tally = Tally::new(Breakdown::new(run.layout.clone()));
    job.target.clone_from(&run.bootstrap);
    let job = Rc::new(job);
    let worker = Worker { job, reactor, tally, reports };
    let Parts { senders, readers, connected, history, history_consumers } =
        match worker.connect(&run).await {
            Ok(connected) => connected,
            Err(error) => {
                worker.report(Report::Failed(error.to_string())).await;
                // The others may need longer to find out.
                while !matches!(orders.receive().await, Order::End) {}
                return Ok(());
            }
        };
    worker.report(Report::Ready).await;
    let Order::Start(times) = orders.receive().await else { return Ok(()) };
    let scenario = &worker.job.scenario;
    let reading = readers.start(connected.readers, times, times.start + scenario.backlog.0);
    let remembering = history.start(history_consumers, scenario.partitions, times.window_start);
    let shared_times = Rc::new(Cell::new(times));
    let sending = senders.clone().send(*run, shared_times.clone());
    let sending = worker.reactor.spawn(Queue::Client, sending);
    let mut ticking = worker.tick(times);
    let mut measuring = worker.meter(&senders, shared_times.clone());
    loop {
        match orders.receive().await {
            Order::Measure(times) => {
                shared_times.set(times);
                readers.set_times(times);
                ticking = worker.tick(times);
                measuring = worker.meter(&senders, shared_times.clone());
            }
            Order::Extend(times) => {
                shared_times.set(times);
                readers.set_times(times);
            }
            Order::Limit(records) => senders.limit.set(records),
            Order::End => break,
            Order::Prepare(_) | Order::Start(_) => unreachable!("a run starts once"),
        }
    }
    drop((sending, reading, remembering, ticking));
    readers.end(connected.members).await;
    let span = measuring.span(&senders);
    let end = End {
        counts: worker.tally.counts(),
        last: worker.tally.take_interval(),
        streams: Streams {
            sent: senders.sent(),
            seen: readers.take_checks().into_iter().collect(),
        },
        breakdown: worker.tally.take_breakdown(),
        backlog: readers.take_backlog(),
        history: history.take_read(),
        cpu_share: span.and_then(|(first, last)| last.cpu_share_since(&first)),
        requests: span.map(|(first, last)| last.sent.since(first.sent)).unwrap_or_default(),
        first_error: worker.tally.first_error(),
    };
    worker.report(Report::Ended(Box::new(end))).await;
    Ok(())
}

impl Worker {
    async fn connect(&self, run: &Run) -> Result<Parts, Error> {
        let (job, reactor, tally) = (&self.job, &self.reactor, &self.tally);
        let (history, history_consumers) = History::store(job, reactor, run, tally).await?;
        let senders = Senders::connect(job.clone(), reactor, run, tally).await?;
        let (readers, connected) = Readers::connect(job, reactor, run, tally).await?;
        Ok(Parts { senders, readers, connected, history, history_consumers })
    }

    async fn report(&self, report: Report) {
        self.reports.send((self.reactor.shard().0, report)).await;
    }

    /// Reports progress, and each second of the measured time at its boundaries.
    fn tick(&self, times: Times) -> Task<()> {
        let (reactor, tally) = (self.reactor.clone(), self.tally.clone());
        let (shard, reports) = (reactor.shard().0, self.reports.clone());
        let own = reactor.clone();
        own.spawn(Queue::Client, async move {
            let (mut number, length) = (0, interval_length(times.window_end - times.window_start));
            loop {
                let boundary = times.window_start + length * (number as u32);
                let next = reactor.now() + PROGRESS_PERIOD;
                reactor.sleep_until(next.min(boundary)).await;
                if reactor.now() >= boundary {
                    // What is measured in the moment between the first boundary and now belongs to the first second.
                    let interval = Box::new(match number {
                        0 => Interval::empty(),
                        _ => tally.take_interval(),
                    });
                    reports.send((shard, Report::Boundary(number, tally.counts(), interval))).await;
                    number += 1;
                }
                reports.send((shard, Report::Progress(tally.counts()))).await;
            }
        })
    }

    fn meter(&self, senders: &Rc<Senders>, times: SharedTimes) -> Meter {
        let (reactor, readings) = (self.reactor.clone(), Rc::new(Cell::new((None, None))));
        let (own, senders) = (readings.clone(), senders.clone());
        let task = self.reactor.spawn(Queue::Client, async move {
            reactor.sleep_until(times.get().window_start).await;
            let first = Some(Reading::take(&senders));
            own.set((first, None));
            while reactor.now() < times.get().window_end {
                reactor.sleep_until(times.get().window_end).await;
            }
            own.set((first, Some(Reading::take(&senders))));
        });
        Meter { readings, _task: task }
    }
}

/// What this thread has used and sent up to one moment.
#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    cpu: Option<CpuTime>,
    sent: Requests,
}

impl Reading {
    fn take(senders: &Senders) -> Self {
        let stat = Stat::from_file("/proc/thread-self/stat").ok();
        let (cpu, sent) =
            (stat.as_ref().map(CpuTime::of), Requests::of(senders.producers.values()));
        Self { at: senders.reactor.now(), cpu, sent }
    }

    fn cpu_share_since(&self, first: &Self) -> Option<f64> {
        let (used, span) = (self.cpu?.total() - first.cpu?.total(), self.at - first.at);
        (!span.is_zero()).then(|| used.div_duration_f64(span))
    }
}

/// Takes a reading at each end of the measured time.
struct Meter {
    readings: Rc<Cell<(Option<Reading>, Option<Reading>)>>,
    _task: Task<()>,
}

impl Meter {
    /// The readings around the measured time so far; none before it has begun.
    fn span(&self, senders: &Senders) -> Option<(Reading, Reading)> {
        let (first, last) = self.readings.get();
        Some((first?, last.unwrap_or_else(|| Reading::take(senders))))
    }
}
