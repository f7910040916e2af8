//! One pass of the queue scenario. Acknowledgements travel with the next fetch, as they do in the
//! implicit mode of Kafka's clients.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer, ShareRecords};
use ringlane_client::{
    Admin, Client, ConfigChange, Error, Producer, ProducerConfig, ProducerRecord,
};
use ringlane_reactor::{Either, Instant, Notify, Queue, Reactor, race};

use super::Load;
use super::tally::{Tally, write_value};
use crate::percentiles::{Latencies, latencies};
use crate::server::Sample;

/// A pass ends when nothing has happened for this long.
const PATIENCE: Duration = Duration::from_secs(40);
/// `batch.size` of Kafka's producer.
const BATCH_BYTES: usize = 16 << 10;
/// With a rate, sessions open for this long before the first record.
const HEAD_START: Duration = Duration::from_millis(500);

pub(super) struct Pass {
    pub(super) elapsed: Duration,
    pub(super) cpu: Option<Duration>,
    pub(super) latency: Latencies,
    pub(super) faulty_records: u64,
}

/// What the members of a pass share.
struct Progress {
    reactor: Reactor,
    rate: Option<u32>,
    began: Instant,
    delivered_at: Cell<Instant>,
    tally: RefCell<Tally>,
    latency: RefCell<Latencies>,
    finished: Notify,
}

/// Runs `count` passes over `topic`.
pub(super) async fn run_all(
    client: &Client,
    topic: &str,
    load: &Load,
    pids: &[u32],
    count: u32,
) -> Result<Vec<Pass>, Error> {
    if load.rate.is_none() {
        produce(client, topic, load, client.reactor().now()).await?;
    }
    let (admin, mut passes, key) = (Admin::new(client), Vec::new(), "share.auto.offset.reset");
    for number in 0..count {
        let group = format!("{topic}-{number}");
        let earliest = ConfigChange::Set(key.into(), "earliest".into());
        admin.alter_group_configs(&group, &[earliest]).await?;
        let consumers = join(client, ShareConfig::new(&group, [topic]), load).await?;
        passes.push(run(client, topic, load, pids, consumers).await?);
        admin.alter_group_configs(&group, &[ConfigChange::Delete(key.into())]).await?;
        admin.delete_group(&group).await?;
    }
    Ok(passes)
}

async fn join(
    client: &Client,
    mut config: ShareConfig,
    load: &Load,
) -> Result<Vec<ShareConsumer>, Error> {
    (config.records_max, config.is_strict) = (load.fetch_records as i32, load.strict);
    config.max_wait = Duration::from_millis(100);
    let (reactor, deadline) = (client.reactor(), client.reactor().now() + PATIENCE);
    let mut all: Vec<_> =
        (0..load.consumers).map(|_| ShareConsumer::new(client, config.clone())).collect();
    while let Some(waiting) = all.iter_mut().find(|consumer| consumer.assigned_count() == 0) {
        // This only looks for an error: a fetch needs a poll that waits.
        if let Either::First(Err(error)) = race(waiting.poll(), async {}).await {
            return Err(error);
        }
        if reactor.now() >= deadline {
            return Err(Error::Invalid(format!(
                "a member of the share group {} was not assigned any partitions in time",
                config.group
            )));
        }
        reactor.sleep(Duration::from_millis(20)).await;
    }
    Ok(all)
}

async fn run(
    client: &Client,
    topic: &str,
    load: &Load,
    pids: &[u32],
    consumers: Vec<ShareConsumer>,
) -> Result<Pass, Error> {
    let reactor = client.reactor();
    let before = Sample::take_sum(reactor, pids, None);
    let progress = Rc::new(Progress::new(reactor, load));
    let spawn = |consumer| reactor.spawn(Queue::Client, progress.clone().consume(consumer));
    let members: Vec<_> = consumers.into_iter().map(spawn).collect();
    if load.rate.is_some() {
        produce(client, topic, load, progress.began).await?;
    }
    progress.end().await;
    let after = Sample::take_sum(reactor, pids, None);
    for member in members {
        member.await?;
    }
    Ok(Pass {
        elapsed: progress.delivered_at.get().saturating_since(progress.began),
        cpu: before.zip(after).map(|(before, after)| after.cpu.total() - before.cpu.total()),
        latency: progress.latency.replace(latencies()),
        faulty_records: progress.tally.borrow().faulty(),
    })
}

fn due_at(began: Instant, rate: u32, sequence: u32) -> Instant {
    began + Duration::from_secs(sequence.into()) / rate
}

async fn produce(client: &Client, topic: &str, load: &Load, began: Instant) -> Result<(), Error> {
    let linger = if load.rate.is_some() { Duration::ZERO } else { Duration::from_millis(100) };
    let config = ProducerConfig { batch_bytes: BATCH_BYTES, linger, ..Default::default() };
    let (producer, reactor) = (Producer::new(client, config), client.reactor());
    let mut value = vec![0; load.record_bytes as usize];
    for sequence in 0..load.records {
        let due = load.rate.map(|rate| due_at(began, rate, sequence));
        if let Some(due) = due.filter(|due| *due > reactor.now()) {
            reactor.sleep_until(due).await;
        }
        write_value(sequence, &mut value);
        let record = ProducerRecord { value: Some(&value), ..Default::default() };
        drop(producer.send(topic, Some((sequence % load.partitions) as i32), &record).await?);
    }
    producer.flush().await
}

impl Progress {
    fn new(reactor: &Reactor, load: &Load) -> Self {
        let began = reactor.now() + load.rate.map_or(Duration::ZERO, |_| HEAD_START);
        Self {
            reactor: reactor.clone(),
            rate: load.rate,
            began,
            delivered_at: Cell::new(began),
            tally: RefCell::new(Tally::new(load.records, load.record_bytes)),
            latency: RefCell::new(latencies()),
            finished: Notify::new(),
        }
    }

    /// Waits until all acknowledgements are confirmed, or until deliveries have stopped.
    async fn end(&self) {
        let deadline = || self.delivered_at.get() + PATIENCE;
        while self.tally.borrow().missing() > 0 && self.reactor.now() < deadline() {
            race(self.finished.notified(), self.reactor.sleep_until(deadline())).await;
        }
    }

    async fn consume(self: Rc<Self>, mut consumer: ShareConsumer) -> Result<(), Error> {
        let mut end = std::pin::pin!(self.end());
        while let Either::First(records) = race(consumer.poll(), &mut end).await {
            let records = records?;
            let (count, this) = (self.see(&records)?, self.clone());
            let result = consumer.acknowledge_all(&records, Acknowledge::Accept);
            let confirm = async move {
                let confirmed = result.await.map_or(0, |()| count);
                this.tally.borrow_mut().confirmed += confirmed;
                if this.tally.borrow().missing() == 0 {
                    this.finished.notify_all();
                }
            };
            self.reactor.spawn(Queue::Client, confirm).detach();
        }
        consumer.close().await
    }

    /// Returns how many of the records are new.
    fn see(&self, records: &ShareRecords) -> Result<u64, Error> {
        let (mut tally, mut count, now) = (self.tally.borrow_mut(), 0, self.reactor.now());
        self.delivered_at.set(now);
        records.for_each(|record, _| {
            let sequence = tally.see(record.value.unwrap_or_default());
            count += u64::from(sequence.is_some());
            if let Some((sequence, rate)) = sequence.zip(self.rate) {
                let latency = now.saturating_since(due_at(self.began, rate, sequence));
                *self.latency.borrow_mut() += latency.as_nanos() as u64;
            }
        })?;
        Ok(count)
    }
}
