//! Sends a shard's records when they are meant to be sent. Nothing here waits for an acknowledgement before it sends the next
//! record: a target that stalls makes latencies, not gaps.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Error, Producer, ProducerConfig};
use ringlane_reactor::Reactor;

use super::backlog::SendLimit;
use super::desk::Desk;
use super::outgoing::Outgoing;
use super::plan::{Part, Run, SharedTimes};
use super::shard_job::ShardJob;
use super::tally::Tally;
use super::transact::Lanes;
use crate::record::{Body, Stream};
use crate::schedule::Schedule;
use crate::units::Rate;
use crate::verify::Sent;

/// How long a record is tried.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Records sent in a row while behind, before the shard's other tasks have their turn.
pub(super) const TURN_RECORDS: u32 = 64;

/// Between two waits for the schedule. At rates above 20,000 records/s those that are due meanwhile leave together, at most
/// this late, which their lag and latency contain: a timer for each record costs more than the record, half of a core at
/// 300,000/s on a virtual machine.
const PACE: Duration = Duration::from_micros(50);

/// How long after the measured time what is late may still be sent.
const CATCH_UP: Duration = Duration::from_secs(1);

/// The sending part of a shard.
pub(super) struct Senders {
    pub(super) job: Rc<ShardJob>,
    pub(super) reactor: Reactor,
    pub(super) tally: Tally,
    /// By the producer's number.
    pub(super) producers: BTreeMap<u32, Producer>,
    pub(super) streams: RefCell<BTreeMap<Stream, Outgoing>>,
    /// Made before the start, because that takes long enough to delay the first records.
    pub(super) body: RefCell<Body>,
    pub(super) limit: SendLimit,
}

impl Senders {
    /// Connects the producers of this shard.
    pub(super) async fn connect(
        job: Rc<ShardJob>,
        reactor: &Reactor,
        run: &Run,
        tally: &Tally,
    ) -> Result<Rc<Self>, Error> {
        let mut producers = BTreeMap::new();
        let per_set = job.scenario.producers;
        for number in
            (0..per_set * job.client_sets()).filter(|number| job.produces(reactor, *number))
        {
            let client = job.connect(reactor, "producer").await?;
            for topic in job.topics_of(number / per_set, &run.topics) {
                client.topic(topic).await?;
            }
            let producer = Producer::like_java(&client, producer_config(&job, run, number));
            if job.scenario.has_transactions() {
                producer.init_transactions().await?;
            }
            producers.insert(number, producer);
        }
        let body =
            RefCell::new(job.sample.clone().map_or_else(|| Body::random(run.id), Body::sample));
        let (reactor, tally) = (reactor.clone(), tally.clone());
        let (streams, limit) = (RefCell::default(), SendLimit::default());
        Ok(Rc::new(Self { job, reactor, tally, producers, streams, body, limit }))
    }

    /// Sends until the end of the measured time. What is left then is acknowledged in tasks beside it.
    pub(super) async fn send(self: Rc<Self>, run: Run, times: SharedTimes) {
        let desk = Rc::new(Desk::new(&self, run, times));
        let lanes = Lanes::start(&desk);
        let outcome = match self.job.scenario.rate {
            _ if self.producers.is_empty() => Ok(()),
            Rate::PerSecond(rate) => self.send_on_schedule(&desk, &lanes, rate).await,
            Rate::Max if self.job.extras.is_one_at_a_time() => {
                self.send_one_at_a_time(&desk, &lanes).await
            }
            Rate::Max => self.send_flat_out(&desk, &lanes).await,
        };
        if let Err(error) = outcome {
            self.tally.failed(&error);
        }
        lanes.finish().await;
        self.tally.count(|counts| counts.sending_ended = true);
    }

    async fn send_on_schedule(&self, desk: &Desk, lanes: &Lanes, rate: f64) -> Result<(), Error> {
        let scenario = &self.job.scenario;
        let arrival = scenario.arrival.clone();
        let (warm_up, duration) = (scenario.warm_up.0, scenario.duration.0);
        let times = desk.times.get();
        let part = self.job.part.unwrap_or(Part { index: 0, count: 1, seed: desk.run.id });
        // With shared topics, the producers' numbers already divide the schedule.
        let part = self.job.role.map_or(part, |_| Part { index: 0, count: 1, ..part });
        let mut schedule = Schedule::new(arrival, rate, warm_up, duration, part.seed);
        let mut value = Vec::new();
        let (mut in_a_row, mut woken_at) = (0, times.start);
        for number in desk.placer.numbers(|producer| self.producers.contains_key(&producer)) {
            let intended = times.start + schedule.skip_to(part.in_schedule(number));
            if intended >= times.window_end {
                // A gap at the end of the schedule is measured time, too.
                self.reactor.sleep_until(times.window_end).await;
                break;
            }
            in_a_row += 1;
            let mut now = self.reactor.now();
            if lanes.have_failed() {
                break;
            }
            if now >= times.window_end + CATCH_UP {
                self.tally.count(|counts| counts.cut_short = true);
                break;
            }
            if now < intended {
                woken_at = intended.max(woken_at + PACE);
                self.reactor.sleep_until(woken_at).await;
                (in_a_row, now) = (0, self.reactor.now());
            } else if in_a_row >= TURN_RECORDS {
                self.reactor.yield_now().await;
                (in_a_row, now) = (0, self.reactor.now());
            }
            desk.send(lanes, number, intended, now, &mut value).await?;
        }
        Ok(())
    }

    /// The closed loop: a record is meant to be sent when there is room for it.
    async fn send_flat_out(&self, desk: &Desk, lanes: &Lanes) -> Result<(), Error> {
        self.reactor.sleep_until(desk.times.get().start).await;
        let (mut value, mut sent) = (Vec::new(), 0);
        for number in desk.placer.numbers(|producer| self.producers.contains_key(&producer)) {
            while self.limit.is_reached(sent) && self.reactor.now() < desk.times.get().window_end {
                self.limit.changed().await;
            }
            let has_room = lanes.wait_for_room(desk.placer.producer(number)).await;
            // It is as old as this turn of the task, which is far less than a queue's latency.
            let now = self.reactor.coarse_now();
            if now >= desk.times.get().window_end || lanes.have_failed() {
                break;
            }
            if !has_room {
                continue;
            }
            desk.send(lanes, number, now, now, &mut value).await?;
            sent += 1;
            if sent.is_multiple_of(u64::from(TURN_RECORDS)) {
                self.reactor.yield_now().await;
            }
        }
        Ok(())
    }

    /// The closed loop without a queue: a record is meant to be sent when the last one is
    /// acknowledged.
    async fn send_one_at_a_time(&self, desk: &Desk, lanes: &Lanes) -> Result<(), Error> {
        self.reactor.sleep_until(desk.times.get().start).await;
        let mut value = Vec::new();
        for number in desk.placer.numbers(|producer| self.producers.contains_key(&producer)) {
            let now = self.reactor.now();
            if now >= desk.times.get().window_end {
                break;
            }
            desk.send(lanes, number, now, now, &mut value).await?;
            self.producers[&desk.placer.producer(number)].flush().await?;
        }
        Ok(())
    }

    /// What was sent on each stream, once no task of this sends any more.
    pub(super) fn sent(&self) -> Vec<(Stream, Sent)> {
        let streams = self.streams.borrow();
        streams.iter().map(|(stream, outgoing)| (*stream, outgoing.sent())).collect()
    }
}

fn producer_config(job: &ShardJob, run: &Run, number: u32) -> ProducerConfig {
    let scenario = &job.scenario;
    let transaction = scenario.transaction_duration.0;
    ProducerConfig {
        acks: scenario.acks.0,
        idempotent: scenario.idempotent,
        codec: scenario.compression.0,
        linger: scenario.linger.0,
        batch_bytes: scenario.batch_size.0 as usize,
        buffer_bytes_max: scenario.buffer.0 as usize,
        delivery_timeout: DELIVERY_TIMEOUT,
        transactional_id: scenario.has_transactions().then(|| run.transactional_id(number)),
        // What is under way when it ends is still acknowledged, and then committed.
        transaction_timeout: transaction + DELIVERY_TIMEOUT,
        ..ProducerConfig::default()
    }
}
