//! Adds a second cluster to some seeds, as the source or the mirror of the first. Both have faults.
//!
//! The source commits and aborts transactions, with group offsets, in a topic that it trims and in
//! one that it compacts. After the promotion, consumers must find the same on both clusters.

use std::time::Duration;

use ringlane_batch::{BatchBuilder, Codec, TimestampMs};
use ringlane_client::mirror::{Alter, Change, Create, Promote, Spec};
use ringlane_reactor::Rng;
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;

use crate::client::{Client, Dialect, Failure, TopicSpec, TransactionalProducer, admin};
use crate::multi_broker::Brokers;
use crate::multi_broker::mirroring::{self, Contents, PATIENCE, Site, call, contents, persist};
use crate::workload::{Work, pause};

/// Of the mirror, the group and the transactional id.
const NAME: &str = "mirrored";
/// With the prefix of the topics whose replicas may differ in their files.
const TOPICS: [&str; 2] = ["cleaned-mirrored-trimmed", "cleaned-mirrored-compacted"];
const TRANSACTIONS_MAX: i64 = 40;

/// The topics' contents, and the group's offset.
type State = (Vec<Contents>, Option<i64>);

pub(super) struct Mirrored {
    site: Site,
    /// Whether the second cluster is the source.
    is_source: bool,
    rng: Rng,
    promoted: Option<State>,
}

/// One seed in five has a mirror. Returns the source of its further choices.
pub(super) fn draw(seed: u64) -> Option<Rng> {
    let mut rng = Rng::new(seed ^ 0x6d69_7272_6f72_0000);
    rng.one_in(5).then_some(rng)
}

impl Mirrored {
    pub(super) fn start(brokers: &mut Brokers, work: &Work) -> Option<Self> {
        let mut rng = draw(brokers.simulation.seed())?;
        let (count, is_source) = (if rng.one_in(2) { 3 } else { 1 }, !rng.one_in(3));
        tracing::info!(count, is_source, "adding a second cluster for a mirror");
        let mut site = Site::new(brokers, count, 1);
        site.visit(brokers, |site| {
            site.set("log.cleaner.backoff.ms=500");
            site.nodes().for_each(|node| site.boot(node));
        });
        TOPICS.iter().for_each(|topic| work.oracle.creating(topic, 1, true));
        let (writes, operations) = (Rng::new(rng.next_u64()), Rng::new(rng.next_u64()));
        let mut mirrored = Self { site, is_source, rng, promoted: None };
        let mut spec = mirrored.on(true, brokers, |source| {
            let replicas = source.nodes().count().min(3) as i16;
            work.spawn(source, "mirror-writer".into(), writes, move |work, mut client, rng| {
                client.uses_names &= !is_source;
                write(work, client, rng, replicas)
            });
            mirroring::spec_of(source)
        });
        spec.topics = TOPICS.map(String::from).into();
        mirrored.on(false, brokers, |copy| {
            spec.replication_factor = Some(copy.nodes().count().min(3) as i16);
            work.spawn(copy, "mirror-operator".into(), operations, move |_, mut client, rng| {
                client.uses_names &= is_source;
                create(client, rng, spec.clone())
            });
        });
        Some(mirrored)
    }

    /// Acts on the source, or on the copy.
    fn on<T>(
        &mut self,
        source: bool,
        brokers: &mut Brokers,
        act: impl FnOnce(&mut Brokers) -> T,
    ) -> T {
        if source == self.is_source { self.site.visit(brokers, act) } else { act(brokers) }
    }

    /// Replaces the faults of the second cluster and of the link between the two.
    pub(super) fn inject(&mut self, brokers: &mut Brokers) {
        self.calm(brokers);
        let choice = self.rng.below(6);
        self.site.set_connected(brokers, choice != 0);
        self.site.visit(brokers, |site| {
            let node = 1 + self.rng.below(site.nodes().count() as u64) as i32;
            tracing::info!(choice, node, "a fault in the second cluster");
            match choice {
                1 => site.crash(node, CrashKind::Process),
                2 => site.crash(node, CrashKind::Power),
                3 => site.isolate(node),
                _ => {}
            }
        });
    }

    pub(super) fn calm(&mut self, brokers: &mut Brokers) {
        self.site.set_connected(brokers, true);
        self.site.visit(brokers, |site| {
            site.heal();
            let stopped: Vec<_> = site.nodes().filter(|node| !site.is_running(*node)).collect();
            stopped.into_iter().for_each(|node| site.boot(node));
        });
    }

    /// Promotes the copy, compares it with the source, and ends the second cluster.
    pub(super) fn promote(&mut self, brokers: &mut Brokers) {
        self.on(false, brokers, |copy| copy.client(promote));
        let own = self.on(false, brokers, |copy| copy.client(state));
        // Aborts the open transaction at the source, too, so that its group offsets are stable.
        self.on(true, brokers, |source| source.client(|it| async { drop(begin(it).await) }));
        let mut theirs = self.on(true, brokers, |source| source.client(state));
        // A deletion that was not acknowledged may have been undone by an election.
        theirs.0[0].trim(own.0[0].start);
        assert_eq!(own, theirs, "mirror: the promoted copy differs from its source");
        self.promoted = self.is_source.then_some(own);
        self.site
            .visit(brokers, |it| it.nodes().for_each(|node| it.crash(node, CrashKind::Process)));
    }

    /// Checks that the first cluster still has what was promoted there.
    pub(super) fn audit(&self, brokers: &mut Brokers) {
        if let Some(promoted) = &self.promoted {
            let mut now = brokers.client(state);
            // As with retention, an election may undo a log start that followers have not got yet.
            now.0[0].trim(promoted.0[0].start);
            assert_eq!(now, *promoted, "mirror: a promoted copy has changed");
        }
    }
}

/// A late mirror meets gaps and a log start inside a batch.
async fn create(mut client: Client, mut rng: Rng, spec: Spec) {
    pause(&client, &mut rng, 8_000).await;
    while call(&mut client, &Create { name: NAME.into(), spec: spec.clone() }).await.is_err() {
        pause(&client, &mut rng, 2_000).await;
    }
}

async fn promote(mut client: Client) {
    let promote = Promote { name: NAME.into(), topics: Vec::new(), force: false };
    let skip = Alter { name: NAME.into(), changes: vec![Change::SkipTrimmed] };
    let deadline = client.reactor().now() + PATIENCE;
    loop {
        let promotion = mirroring::promote(&mut client, &promote, Duration::ZERO).await;
        let reason = promotion.waiting_for.unwrap_or_default();
        assert!(client.reactor().now() < deadline, "bounded: mirror: not promoted: {reason}");
        if promotion.is_done {
            break;
        } else if reason.contains("--skip-trimmed") {
            _ = call(&mut client, &skip).await;
        }
    }
    for topic in TOPICS {
        assert_eq!(mirroring::verify(&mut client, topic).await.difference, None, "mirror: {topic}");
    }
}

async fn state(mut client: Client) -> State {
    let all = vec![contents(&mut client, TOPICS[0]).await, contents(&mut client, TOPICS[1]).await];
    (all, persist(&mut client, async |client| client.committed(NAME, TOPICS[0], 0).await).await)
}

async fn write(work: Work, mut client: Client, mut rng: Rng, replicas: i16) {
    for (topic, policy) in TOPICS.into_iter().zip(["delete", "compact"]) {
        let spec = TopicSpec { replicas, ..TopicSpec::durable(topic, 1) };
        let settings = [
            ("cleanup.policy", policy),
            ("segment.bytes", "1024"),
            ("min.cleanable.dirty.ratio", "0.01"),
        ];
        let settings = settings.map(|(key, value)| (key, value.to_owned()));
        let is_missing = |failure: Failure| failure.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS);
        while client.create_topic_with(&spec, &settings).await.is_err_and(is_missing) {
            client.back_off().await;
        }
    }
    let mut producer = begin(client).await;
    for number in (0..TRANSACTIONS_MAX).take_while(|number| *number < 3 || !work.is_stopping()) {
        let filled = fill(&mut producer, &mut rng, number).await;
        pause(&producer.client, &mut rng, 800).await;
        if filled.is_err() || producer.end(!rng.one_in(3)).await.is_err() {
            producer.client.back_off().await;
            producer = begin(producer.client).await;
        }
    }
    if rng.one_in(3) {
        // It stays open, and the promotion aborts it.
        _ = fill(&mut producer, &mut rng, TRANSACTIONS_MAX).await;
    }
}

async fn begin(mut client: Client) -> TransactionalProducer {
    loop {
        match TransactionalProducer::begin(&mut client, NAME, 2_000_000_000).await {
            Ok(identity) => {
                return TransactionalProducer::new(client, NAME, Dialect::New, identity);
            }
            Err(_) => client.back_off().await,
        }
    }
}

async fn fill(
    producer: &mut TransactionalProducer,
    rng: &mut Rng,
    number: i64,
) -> Result<(), Failure> {
    let mut offset = 0;
    for (topic, has_keys) in [(TOPICS[1], true), (TOPICS[0], false)] {
        let mut batch = BatchBuilder::new(if rng.one_in(2) { Codec::Lz4 } else { Codec::None });
        for index in 0..3 {
            let (key, value) = ([rng.below(5) as u8], format!("{number}.{index}"));
            let value = (!has_keys || !rng.one_in(6)).then_some(value.as_bytes());
            batch.append(TimestampMs(number), has_keys.then_some(&key[..]), value, &[]);
        }
        let batch = batch.finish(&producer.next_fields(topic, 0, 3));
        let result = producer.produce(topic, 0, &[batch]).await?.pop();
        offset = result.unwrap_or(Err(ErrorCode::NETWORK_EXCEPTION)).map_err(Failure::Code)?;
    }
    if rng.one_in(8) {
        admin::delete_records(&mut producer.client, TOPICS[0], 0, offset / 2).await?;
    }
    producer.commit_offset(NAME, TOPICS[0], 0, offset).await
}
