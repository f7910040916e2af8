//! One wrong clock deletes nothing, and a deleted topic's files outlast a crash and older files.

use std::time::Duration;

use ringlane_client::health::DescribeFaults;
use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};

use super::balancing::ask;
use super::clock_steps::{confirm_all, skip_time};
use super::{TOPIC, all, create, insist, leader_and_follower};
use crate::client::{Acks, Client, Member, ProduceSpec, TopicSpec};
use crate::multi_broker::Brokers;

const YEAR_MS: i64 = 365 * 86_400_000;

/// Writes a record with the current time. All records have the same key.
async fn produce(client: &mut Client, topic: &str, value: &[u8]) {
    let mut batch = ringlane_batch::BatchBuilder::new(ringlane_batch::Codec::None);
    let now = ringlane_batch::TimestampMs(client.reactor().wall_clock_ms());
    batch.append(now, Some(b"key"), Some(value), &[]);
    let batch = batch.finish(&ringlane_batch::BatchFields::default());
    let spec = ProduceSpec { topic, partition: 0, acks: Acks::All, batch };
    insist(client, async |client| client.produce(&spec).await).await;
}

fn with_a_record(settings: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    create(&mut brokers, 3);
    brokers.client(async |mut client| produce(&mut client, TOPIC, b"one").await);
    brokers
}

#[test]
fn records_and_offsets_expire_only_by_a_clock_that_agrees_with_the_others() {
    let mut brokers = with_a_record(&[
        "log.retention.ms=604800000",
        "log.retention.check.interval.ms=500",
        "offsets.retention.check.interval.ms=2000",
    ]);
    let member = || Member { group: "g".into(), id: String::new(), generation: -1 };
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| client.commit(&member(), TOPIC, 0, 1).await).await;
    });
    let state = |brokers: &mut Brokers| {
        brokers.simulation.run_for(Duration::from_secs(8));
        brokers.client(async |mut client| {
            let start = insist(&mut client, async |it| it.start_offset(TOPIC, 0).await).await;
            (start, insist(&mut client, async |it| it.committed("g", TOPIC, 0).await).await)
        })
    };
    let before = state(&mut brokers);
    for node in brokers.nodes() {
        brokers.jump_wall_clock(node, YEAR_MS);
        assert_eq!(state(&mut brokers), before, "broker {node}");
        let [fault] = &ask(&mut brokers, DescribeFaults::default())[..] else {
            panic!("one fault")
        };
        assert!(fault.node == Some(node) && fault.text.contains("365 days ahead"), "{fault:?}");
        brokers.jump_wall_clock(node, -YEAR_MS);
    }
    assert_eq!(ask(&mut brokers, DescribeFaults::default()), []);
    assert_eq!(all(&mut brokers), ["one"]);
    skip_time(&mut brokers, YEAR_MS);
    let after = state(&mut brokers);
    assert!(after.0 == 1 && after.1 != before.1, "a year has passed for all: {after:?}");
}

#[test]
fn a_deleted_topic_stays_for_the_delay_also_through_a_crash() {
    let mut brokers = with_a_record(&["log.segment.delete.delay.ms=20000"]);
    let (_, node) = leader_and_follower(&mut brokers);
    let has_record = |brokers: &mut Brokers, seconds| {
        brokers.simulation.run_for(Duration::from_secs(seconds));
        let (host, simulation) = (brokers.member(node).host, &brokers.simulation);
        let mut files = simulation.files(host).into_iter().filter(|it| it.contains("-delete/"));
        files.any(|it| simulation.read_file(host, &it).is_ok_and(|it| it.ends_with(b"one\0")))
    };
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).unwrap();
    assert!(has_record(&mut brokers, 15));
    brokers.crash(node, CrashKind::Process);
    brokers.boot(node);
    assert!(has_record(&mut brokers, 15) && !has_record(&mut brokers, 10));
}

#[test]
fn a_broker_that_starts_with_a_wrong_clock_compacts_nothing_also_while_it_reaches_nobody() {
    let mut brokers = with_a_record(&[
        "log.cleanup.policy=compact",
        "log.cleaner.min.compaction.lag.ms=604800000",
        "log.cleaner.backoff.ms=500",
        "log.segment.bytes=1000",
    ]);
    brokers.client(async |mut client| {
        for _ in 0..6 {
            produce(&mut client, TOPIC, &[0; 600]).await;
        }
    });
    let (_, node) = leader_and_follower(&mut brokers);
    let has_compacted = |brokers: &mut Brokers| {
        brokers.simulation.run_for(Duration::from_secs(15));
        let files = brokers.simulation.files(brokers.member(node).host);
        files.iter().any(|it| it.ends_with(&format!("{TOPIC}-0/cleaner-offset-checkpoint")))
    };
    for is_isolated in [false, true] {
        brokers.stop([node]);
        brokers.jump_wall_clock(node, YEAR_MS);
        brokers.start();
        is_isolated.then(|| brokers.isolate(node));
        assert!(!has_compacted(&mut brokers), "isolated: {is_isolated}");
    }
    brokers.heal();
    let others = brokers.nodes().filter(|other| *other != node);
    others.for_each(|other| brokers.jump_wall_clock(other, 2 * YEAR_MS));
    confirm_all(&mut brokers);
    assert!((0..6).any(|_| has_compacted(&mut brokers)), "two years have passed for all");
}

#[test]
fn a_clock_that_is_known_to_be_wrong_stamps_no_offset_and_no_marker() {
    let mut brokers = with_a_record(&[
        "log.retention.ms=604800000",
        "log.retention.check.interval.ms=500",
        "offsets.retention.check.interval.ms=2000",
    ]);
    let member = || Member { group: "g".into(), id: String::new(), generation: -1 };
    let jump = |brokers: &mut Brokers, node, by_ms| {
        brokers.jump_wall_clock(node, by_ms);
        brokers.simulation.run_for(Duration::from_secs(3));
    };
    for node in brokers.nodes() {
        jump(&mut brokers, node, -YEAR_MS);
        let committed = brokers.client(async move |mut client| {
            insist(&mut client, async |it| it.commit(&member(), TOPIC, 0, node.into()).await).await;
            insist(&mut client, async |it| it.committed("g", TOPIC, 0).await).await
        });
        jump(&mut brokers, node, 2 * YEAR_MS);
        let transaction = super::tiered::begin(&mut brokers, "id", "two");
        super::tiered::end(&mut brokers, transaction, true);
        brokers.simulation.run_for(Duration::from_secs(1));
        jump(&mut brokers, node, -YEAR_MS);
        brokers.client(async move |mut client| {
            let now = insist(&mut client, async |it| it.committed("g", TOPIC, 0).await).await;
            assert_eq!(now, committed, "broker {node}");
        });
    }
    skip_time(&mut brokers, YEAR_MS / 12);
    brokers.simulation.run_for(Duration::from_secs(5));
    brokers.client(async |mut client| {
        let start = insist(&mut client, async |it| it.start_offset(TOPIC, 0).await).await;
        assert_eq!(start, 7, "a month has passed for all");
    });
}

#[test]
fn a_filling_disk_gives_up_the_oldest_deletions_of_all_shards_and_no_more_than_it_needs() {
    const TOPICS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.set("log.segment.delete.delay.ms=86400000");
    brokers.set("log.retention.check.interval.ms=100");
    brokers.set("log.segment.bytes=1000000");
    brokers.set_shards(1, 3);
    brokers.start();
    brokers.client(async |mut client| {
        for topic in TOPICS {
            let settings = [("retention.ms", "-1".into())];
            let spec = TopicSpec::durable(topic, 1);
            client.create_topic_with(&spec, &settings).await.expect("created");
            for _ in 0..30 {
                produce(&mut client, topic, &[0; 1000]).await;
            }
        }
    });
    for (index, topic) in TOPICS.into_iter().enumerate() {
        match index % 2 {
            0 => brokers.client(async move |mut it| it.delete_topic(topic).await).unwrap(),
            _ => drop(super::tiered::alter_topic(&mut brokers, topic, "retention.ms", "1")),
        }
        brokers.simulation.run_for(Duration::from_secs(1));
    }
    let host = brokers.member(1).host;
    let waiting = |brokers: &mut Brokers| {
        for _ in 0..3000 {
            brokers.simulation.run_for(Duration::from_millis(1));
            // Measuring makes the simulated disk give the room of removed files back.
            brokers.simulation.disk_bytes(host);
        }
        let mut files = brokers.simulation.files(host);
        files.retain(|it| it.contains("-delete/") || it.ends_with(".log.deleted"));
        TOPICS.map(|topic| files.iter().any(|it| it.contains(&format!("/{topic}-0"))))
    };
    assert_eq!(waiting(&mut brokers), [true; 8]);
    let capacity_bytes = brokers.simulation.disk_bytes(host) * 100 / 96;
    brokers
        .simulation
        .set_disk_faults(host, DiskFaults { capacity_bytes, ..DiskFaults::default() });
    let waiting = waiting(&mut brokers);
    assert!(waiting.is_sorted() && !waiting[0] && waiting[7], "{waiting:?} of {capacity_bytes}");
}
