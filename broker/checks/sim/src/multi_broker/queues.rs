//! A workload for share groups. Its members accept, release, reject, renew, overrun their locks
//! and crash, on topics with delays, priorities and dead letters. In some seeds the group starts at
//! `latest`, and subscribes to its second topic late. `ledger` has the invariants.

mod ledger;
mod member;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ledger::Ledger;
use ringlane_batch::{BatchBuilder, BatchFields, Codec, Header, Record, TimestampMs};
use ringlane_client::groups::{self, GroupType};
use ringlane_client::{Admin, ConfigChange};
use ringlane_config::DEAD_LETTERS_TOPIC;
use ringlane_reactor::{Queue, Rng};

use super::Brokers;
use crate::client::{Acks, Client, Isolation, ProduceSpec, TopicDescription, TopicSpec};
use crate::workload::{Work, create_topic_with, pause, retry_after};

const GROUP: &str = "workers";
const TOPICS: [&str; 2] = ["queue-high", "queue-low"];
const DEAD_LETTERS: &str = "dlq.queue";
const EARLIEST: &str = "share.auto.offset.reset=earliest";
const BATCHES_MAX: usize = 40;
const LOCK: Duration = Duration::from_secs(2);

/// Makes the state topic small and often compacted, and allows short locks.
pub(super) fn configure(brokers: &mut Brokers) {
    brokers.set("share.coordinator.state.topic.num.partitions=2");
    brokers.set("share.coordinator.state.topic.segment.bytes=4096");
    brokers.set("log.cleaner.backoff.ms=500");
    brokers.set("group.share.min.record.lock.duration.ms=1000");
}

/// Changes group settings, each given as `key=value`.
pub(super) async fn set_group(client: &ringlane_client::Client, group: &str, settings: &[&str]) {
    let pairs = settings.iter().filter_map(|setting| setting.split_once('='));
    let changes: Vec<_> = pairs.map(|(key, to)| ConfigChange::Set(key.into(), to.into())).collect();
    // A new cluster refuses them until it has raised its metadata level.
    while let Err(error) = Admin::new(client).alter_group_configs(group, &changes).await {
        tracing::info!("cannot configure the share group yet: {error}");
        client.reactor().sleep(Duration::from_millis(500)).await;
    }
}

/// One seed in four has the workload.
pub(super) fn draw(seed: u64) -> Option<Rng> {
    let mut rng = Rng::new(seed ^ 0x7175_6575_6573_0000);
    rng.one_in(4).then_some(rng)
}

#[derive(Clone, Default)]
pub(super) struct Queues {
    ledger: Rc<RefCell<Ledger>>,
    /// The start offsets of the group once it has drained its topics.
    drained: Rc<RefCell<BTreeMap<String, i64>>>,
}

impl Queues {
    /// Starts the workload, if the seed has it.
    pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) -> Self {
        let queues = Self::default();
        if let Some(mut rng) = draw(brokers.simulation.seed()) {
            tracing::info!("starting a share group");
            configure(brokers);
            let ranges_max = if rng.one_in(4) { 3 } else { 10_000 };
            brokers.set(&format!("ringlane.share.partition.max.waiting.ranges={ranges_max}"));
            let own = queues.clone();
            work.spawn(brokers, "queues".into(), rng, move |work, client, rng| {
                own.clone().run(work, client, rng, replicas)
            });
        }
        queues
    }

    /// The members share one host, and so the clock of the ledger.
    async fn run(self, work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
        let library = client.library().await;
        // A broker that knows the topics then knows the settings.
        let settings = draw_settings(&mut rng);
        set_group(&library, GROUP, &settings).await;
        if settings.contains(&EARLIEST) {
            self.ledger.borrow_mut().start_at_earliest();
        }
        for name in TOPICS.into_iter().chain([DEAD_LETTERS]) {
            let settings = [
                ("errors.deadletterqueue.group.enable", (name == DEAD_LETTERS).to_string()),
                // Clocks jump.
                ("message.timestamp.after.max.ms", i64::MAX.to_string()),
            ];
            let spec = TopicSpec { replicas, ..TopicSpec::durable(name, 1) };
            create_topic_with(&work, &mut client, &spec, &settings).await;
        }
        let (mut members, subscribes_late) = (Vec::new(), rng.one_in(2));
        for index in 0..2 + rng.below(2) {
            let (topics, delay_ms) = match (subscribes_late, index) {
                (true, 0) => (&TOPICS[..], rng.below(8000)),
                (true, _) => (&TOPICS[..1], 0),
                (false, _) => (&TOPICS[..], 0),
            };
            let (own, delay) = (Rng::new(rng.next_u64()), Duration::from_millis(delay_ms));
            let member =
                member::run(client.library().await, self.ledger.clone(), own, topics, delay);
            members.push(client.reactor().spawn(Queue::Client, member));
        }
        produce(&work, &mut client, &mut rng, &self.ledger).await;
        self.drain(&mut client, &library).await;
    }

    async fn drain(&self, client: &mut Client, library: &ringlane_client::Client) {
        for topic in TOPICS {
            let end = read_all(client, topic).await.len() as i64;
            while start_offset(library, topic).await < Some(end) {
                client.reactor().sleep(Duration::from_secs(1)).await;
            }
            tracing::info!(topic, end, "the share group has drained a topic");
            self.drained.borrow_mut().insert(topic.to_owned(), end);
        }
        // The offsets that were described may still be on their way to the other replicas.
        client.reactor().sleep(LOCK).await;
    }

    /// Checks that every record was accepted or has a dead letter, and that it stays settled.
    pub(super) async fn audit(&self, client: &mut Client) {
        let drained = self.drained.borrow().clone();
        for (topic, end) in drained {
            let (library, dead) = (client.library().await, read_all(client, DEAD_LETTERS).await);
            let referred = read_references(client, &topic).await;
            for (offset, value) in (0..end).zip(&read_all(client, &topic).await) {
                let has_letter = dead.contains(value) || referred.contains(&offset.to_string());
                self.ledger.borrow().check_settled(value, has_letter);
            }
            let mut start = None;
            for _ in 0..20 {
                start = start_offset(&library, &topic).await;
                if start.is_some() {
                    break;
                }
                client.back_off().await;
            }
            assert!(start >= Some(end), "queues: {topic} was drained to {end}, now at {start:?}");
        }
    }
}

fn draw_settings(rng: &mut Rng) -> Vec<&'static str> {
    let always = [
        "share.record.lock.duration.ms=2000",
        "share.delivery.count.limit=10",
        "errors.deadletterqueue.copy.record.enable=true",
        "ringlane.share.retry.backoff.max.ms=400",
    ];
    let sometimes = [
        EARLIEST,
        "share.isolation.level=read_uncommitted",
        "ringlane.share.retry.backoff.ms=50",
        "ringlane.share.delay.max.ms=10000",
        "ringlane.share.topic.priority=queue-high",
        "errors.deadletterqueue.topic.name=dlq.queue",
    ];
    always.into_iter().chain(sometimes.into_iter().filter(|_| rng.one_in(2))).collect()
}

/// Sends each batch once, so that every value in the logs is unique.
async fn produce(work: &Work, client: &mut Client, rng: &mut Rng, ledger: &RefCell<Ledger>) {
    for number in (0..BATCHES_MAX).take_while(|number| *number < 12 || !work.is_stopping()) {
        let (topic, mut builder) = (TOPICS[rng.below(2) as usize], BatchBuilder::new(Codec::None));
        for index in 0..1 + rng.below(8) {
            let prefix = if rng.one_in(25) { member::POISON } else { "job" };
            let (value, delay) =
                (format!("{prefix}-{number}-{index}"), rng.below(20_000).to_string());
            ledger.borrow_mut().producing(topic, &value);
            let header = Header { key: b"ringlane-delay-ms", value: Some(delay.as_bytes()) };
            let now = TimestampMs(client.reactor().wall_clock_ms());
            let headers = rng.one_in(3).then_some(header);
            builder.append(now, None, Some(value.as_bytes()), headers.as_slice());
        }
        let batch = builder.finish(&BatchFields::default());
        let spec = ProduceSpec { topic, partition: 0, acks: Acks::All, batch };
        if let Err(failure) = client.produce(&spec).await {
            retry_after(client, &failure, "producing to a queue").await;
        }
        pause(client, rng, if number < 12 { 200 } else { 1500 }).await;
    }
    while !work.is_stopping() {
        pause(client, rng, 1500).await;
    }
}

async fn start_offset(library: &ringlane_client::Client, topic: &str) -> Option<i64> {
    let offsets = groups::offsets(library, GROUP, GroupType::Share).await.ok()?;
    offsets.iter().find(|found| found.topic == topic).map(|found| found.offset)
}

/// Returns the offsets of `topic` that have a letter in the default dead-letter topic.
async fn read_references(client: &mut Client, topic: &str) -> Vec<String> {
    let (mut offsets, mut next) = (Vec::new(), 0);
    loop {
        let exists =
            |all: Vec<TopicDescription>| all.iter().any(|it| it.name == DEAD_LETTERS_TOPIC);
        if matches!(client.topics().await.map(exists), Ok(false)) {
            return offsets;
        }
        let from = next;
        let visit = |record: Record<'_>| {
            let header = |key: &str| {
                let found = record.headers.clone().find(|it| it.key == key.as_bytes());
                found.and_then(|it| it.value).unwrap_or_default().escape_ascii().to_string()
            };
            assert_eq!(record.value, None, "queues: a letter of all groups shows a value");
            let offset = header("__dlq.errors.offset");
            offsets.extend((header("__dlq.errors.topic") == topic).then_some(offset));
            next = record.offset.0 + 1;
        };
        let place = (DEAD_LETTERS_TOPIC, 0);
        match client.fetch_each(Isolation::ReadUncommitted, place, from, 0, visit).await {
            Ok(_) if next == from => return offsets,
            Ok(_) => {}
            Err(failure) => retry_after(client, &failure, "reading dead letters").await,
        }
    }
}

/// Returns the values of a topic's first partition.
pub(super) async fn read_all(client: &mut Client, topic: &str) -> Vec<String> {
    let mut values = Vec::new();
    loop {
        match client.fetch(topic, 0, values.len() as i64, 0).await {
            Ok(fetched) if fetched.records.is_empty() => return values,
            Ok(fetched) => {
                values.extend(fetched.records.iter().map(|it| it.value.escape_ascii().to_string()));
            }
            Err(failure) => retry_after(client, &failure, "reading a queue").await,
        }
    }
}
