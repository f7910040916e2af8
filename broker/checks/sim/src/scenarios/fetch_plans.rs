//! A consumer whose plan the broker keeps gets what a new connection gets, whatever has changed.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::Options;
use ringlane_reactor::{Queue, Rng, join_all};
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
use ringlane_wire::{ErrorCode, Uuid};

use crate::client::admin::delete_records;
use crate::client::{
    Acks, Client, FetchLimits, FetchSession, Leader, ProduceSpec, TopicSpec, Wanted, batch_of,
    decode, fetch_many,
};
use crate::cluster::{BROKER, Cluster};

const TOPICS: [&str; 2] = ["durable", "volatile"];
const PARTITIONS: usize = 50;

/// The high watermark, last stable offset, log start and next offset, or the error.
type Summary = Result<[i64; 4], Option<ErrorCode>>;

async fn create(client: &mut Client, name: &str) {
    let durable = name == "durable";
    let topic = TopicSpec { durable, ..TopicSpec::durable(name, PARTITIONS as i32) };
    client.create_topic(&topic).await.expect("a new topic");
}

async fn produce(client: &mut Client, topic: &str, partition: i32) -> i64 {
    let batch = batch_of(&[b"value".to_vec()], Codec::None, None);
    let spec = ProduceSpec { topic, partition, acks: Acks::All, batch };
    client.produce(&spec).await.expect("a good disk")
}

fn all_partitions() -> Vec<Wanted> {
    let leader = Leader::alone(BROKER);
    let wanted = |index: usize| {
        let (topic, partition) = (TOPICS[index % 2].to_owned(), (index / 2) as i32);
        Wanted { topic, partition, leader, offset: 0 }
    };
    (0..2 * PARTITIONS).map(wanted).collect()
}

async fn fetch(
    client: &mut Client,
    session: Option<&mut FetchSession>,
    wanted: &[Wanted],
    max_wait_ms: i32,
) -> Vec<Summary> {
    let limits = FetchLimits { min_bytes: 1, max_bytes: 50 << 20, max_wait_ms };
    let results = fetch_many(client, session, wanted, limits).await.expect("a broker that serves");
    let summaries = results.into_iter().map(|result| {
        let found = result.map_err(|failure| failure.code())?;
        let (end, stable) = (found.high_watermark, found.last_stable_offset);
        Ok([end, stable, found.log_start_offset, found.next_offset])
    });
    summaries.collect()
}

/// Runs `steps` on one shard and on several, with a session and without.
fn in_every_layout(steps: impl AsyncFn(Client, Option<FetchSession>, Rng) + Copy + 'static) {
    for (seed, shards) in (0..).zip([1, 1, 4, 4]) {
        let mut cluster = Cluster::new(Options::seed(seed), shards, &[]);
        cluster.start();
        cluster.client(async move |mut client| {
            for topic in TOPICS {
                create(&mut client, topic).await;
            }
            steps(client, (seed % 2 == 0).then(FetchSession::default), Rng::new(seed)).await;
        });
    }
}

#[test]
fn a_kept_plan_gives_the_results_of_a_new_one() {
    in_every_layout(async |mut client, mut session, mut rng| {
        let (mut consumer, mut all) = (client.restarted(), all_partitions());
        let mut count = all.len();
        for step in 0..80 {
            let chosen = &mut all[rng.below(8) as usize];
            match rng.below(16) {
                0..7 => _ = produce(&mut client, &chosen.topic, chosen.partition).await,
                7 | 8 => {
                    // It fails if the offset is beyond the end.
                    _ = delete_records(&mut client, &chosen.topic, chosen.partition, chosen.offset)
                        .await;
                }
                9..12 => chosen.offset = rng.below(4) as i64,
                12 | 13 => count = [3, 10, 2 * PARTITIONS][rng.below(3) as usize],
                14 => all[..8].rotate_left(1),
                _ => {
                    let topic = chosen.topic.clone();
                    client.delete_topic(&topic).await.expect("a good disk");
                    let results = fetch(&mut consumer, session.as_mut(), &all, 0).await;
                    assert_eq!(results.iter().flatten().count(), PARTITIONS, "step {step}");
                    create(&mut client, &topic).await;
                }
            }
            let kept = fetch(&mut consumer, session.as_mut(), &all[..count], 0).await;
            let new = fetch(&mut client.restarted(), None, &all[..count], 0).await;
            assert_eq!(kept, new, "step {step}");
            for (wanted, result) in all.iter_mut().zip(kept) {
                wanted.offset = result.map_or(0, |[.., next_offset]| next_offset);
            }
        }
    });
}

#[test]
fn a_record_ends_the_wait_of_a_plan_whose_partition_has_long_been_idle() {
    in_every_layout(async |mut client, mut session, mut rng| {
        let (reactor, mut consumer) = (client.reactor().clone(), client.restarted());
        let mut all = all_partitions();
        for _ in 0..12 {
            let index = rng.below(all.len() as u64) as usize;
            let (topic, partition) = (all[index].topic.clone(), all[index].partition);
            let waiting = reactor.spawn(Queue::Client, async move {
                let results = fetch(&mut consumer, session.as_mut(), &all, 20_000).await;
                (consumer, session, all, results)
            });
            reactor.sleep(Duration::from_secs(rng.below(3))).await;
            let (offset, began) = (produce(&mut client, &topic, partition).await, reactor.now());
            let results;
            (consumer, session, all, results) = waiting.await;
            assert_eq!(results[index], Ok([offset + 1, offset + 1, 0, offset + 1]));
            assert!(reactor.now() - began < Duration::from_secs(1));
            all[index].offset += 1;
        }
    });
}

#[test]
fn wide_consumers_whose_plans_do_not_fit_take_turns_and_miss_no_record() {
    for (seed, shards) in (0..).zip([1, 4]) {
        let settings = ["ringlane.fetch.session.max.partitions=150"];
        let mut cluster = Cluster::new(Options::seed(seed), shards, &settings);
        cluster.start();
        cluster.client(async move |mut client| {
            for topic in TOPICS {
                create(&mut client, topic).await;
            }
            let reactor = client.reactor().clone();
            let consumers = Vec::from_iter((0..12).map(|_| {
                let mut consumer = client.restarted();
                reactor.spawn(Queue::Client, async move {
                    let (all, mut empty_responses) = (all_partitions(), 0);
                    while fetch(&mut consumer, None, &all, 20_000).await[0] != Ok([1, 1, 0, 1]) {
                        empty_responses += 1;
                    }
                    empty_responses
                })
            }));
            reactor.sleep(Duration::from_secs(5)).await;
            produce(&mut client, TOPICS[0], 0).await;
            let began = reactor.now();
            // Only the end of a turn ends a wait without a record.
            assert!(join_all(consumers).await.iter().sum::<u32>() > 0, "seed {seed}");
            assert!(reactor.now() - began < Duration::from_secs(1), "seed {seed}");
        });
    }
}

#[test]
fn a_session_that_forgets_its_last_partitions_ends_with_an_empty_response() {
    in_every_layout(async |mut client, _, mut rng| {
        let (topic, topic_id, count) = (TOPICS[0], Uuid::ZERO, 1 + rng.below(3) as i32);
        let partition = |partition| FetchPartition { partition, ..Default::default() };
        let partitions = (0..count).map(partition).collect();
        let topics = vec![FetchTopic { topic, topic_id, partitions }];
        let full = FetchRequest { session_epoch: 0, topics, ..Default::default() };
        let frame = client.ask(&full).await.expect("a broker that serves");
        let session_id = decode::<FetchRequest<'_>>(&frame).session_id;
        assert_ne!(session_id, 0);
        let forgotten = ForgottenTopic { topic, topic_id, partitions: (0..count).collect() };
        let forgotten_topics_data = vec![forgotten];
        let last = FetchRequest {
            session_id,
            session_epoch: 1,
            forgotten_topics_data,
            ..Default::default()
        };
        let frame = client.ask(&last).await.expect("a broker that serves");
        assert_eq!(decode::<FetchRequest<'_>>(&frame), Default::default());
    });
}
