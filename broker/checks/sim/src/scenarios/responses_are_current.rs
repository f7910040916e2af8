//! A fetch of many partitions on many shards shows all that was acknowledged before it was sent.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::Rng;
use ringlane_reactor::sim::Options;

use super::SEEDS;
use crate::client::admin::delete_records;
use crate::client::{
    Acks, Client, FetchLimits, FetchSession, Fetched, Leader, ProduceSpec, TopicSpec, Wanted,
    batch_of, fetch_many,
};
use crate::cluster::{BROKER, Cluster};

const TOPIC: &str = "orders";
const PARTITIONS: usize = 24;

struct Consumer {
    client: Client,
    session: Option<FetchSession>,
    min_bytes: i32,
    offsets: [i64; PARTITIONS],
}

impl Consumer {
    async fn fetch(&mut self) -> Vec<Fetched> {
        let (topic, leader) = (TOPIC.to_owned(), Leader::alone(BROKER));
        let wanted = (0..).zip(self.offsets);
        let wanted = wanted.map(|(partition, offset)| Wanted {
            topic: topic.clone(),
            partition,
            leader,
            offset,
        });
        let limits =
            FetchLimits { min_bytes: self.min_bytes, max_bytes: 50 << 20, max_wait_ms: 500 };
        let wanted: Vec<_> = wanted.collect();
        let results = fetch_many(&mut self.client, self.session.as_mut(), &wanted, limits).await;
        let results = results.expect("a broker that serves").into_iter();
        let results: Vec<_> = results.map(|result| result.expect("a healthy partition")).collect();
        self.offsets = std::array::from_fn(|partition| results[partition].next_offset);
        results
    }
}

async fn produce(client: &mut Client, partition: usize) {
    let batch = batch_of(&[b"value".to_vec()], Codec::None, None);
    let spec = ProduceSpec { topic: TOPIC, partition: partition as i32, acks: Acks::All, batch };
    client.produce(&spec).await.expect("a good disk");
}

/// Runs `steps` with a producer and a consumer, with and without a session and `min_bytes`.
fn on_eight_shards(steps: impl AsyncFn(Client, Consumer, Rng) + Copy + 'static) {
    for seed in SEEDS {
        let mut cluster = Cluster::new(Options::seed(seed), 8, &[]);
        cluster.start();
        cluster.client(async move |mut client| {
            let topic = TopicSpec::durable(TOPIC, PARTITIONS as i32);
            client.create_topic(&topic).await.expect("a new topic");
            let consumer = Consumer {
                client: client.restarted(),
                session: (seed % 2 == 0).then(FetchSession::default),
                min_bytes: if seed % 4 < 2 { 1 } else { 50 },
                offsets: [0; PARTITIONS],
            };
            steps(client, consumer, Rng::new(seed)).await;
        });
    }
}

#[test]
fn a_fetch_returns_every_record_that_was_acknowledged_before_it() {
    on_eight_shards(async |mut client, mut consumer, mut rng| {
        let mut ends = [0; PARTITIONS];
        for _ in 0..12 {
            for _ in 0..=rng.below(12) {
                let partition = rng.below(PARTITIONS as u64) as usize;
                produce(&mut client, partition).await;
                ends[partition] += 1;
            }
            client.reactor().sleep(Duration::from_millis(rng.below(2) * 300)).await;
            let fetched = consumer.fetch().await;
            assert_eq!(Vec::from_iter(fetched.iter().map(|one| one.high_watermark)), ends);
            assert_eq!(consumer.offsets, ends);
        }
    });
}

#[test]
fn a_fetch_shows_the_log_start_of_an_idle_partition_after_its_records_were_deleted() {
    on_eight_shards(async |mut client, mut consumer, _| {
        for deleted in 1..8 {
            produce(&mut client, deleted).await;
            consumer.offsets[deleted] = 1;
            produce(&mut client, 0).await;
            consumer.fetch().await;
            delete_records(&mut client, TOPIC, deleted as i32, 1).await.expect("a good disk");
            produce(&mut client, 0).await;
            assert_eq!(consumer.fetch().await[deleted].log_start_offset, 1);
        }
    });
}
