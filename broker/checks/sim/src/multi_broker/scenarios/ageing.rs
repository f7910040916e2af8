//! A cluster with short-lived clients is no larger in its last month than in its second.
//!
//! Wall clocks skip the idle hours. What expires by the monotonic clock has short settings instead.

mod checkpoints;

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer};
use ringlane_reactor::sim::{CrashKind, Options};

use super::{TOPIC, insist, put_once, sum_of_metric};
use crate::client::{
    Acks, Client, Member, PartitionDescription, ProduceSpec, TopicSpec, TransactionalProducer,
    admin, batch_of,
};
use crate::multi_broker::{Brokers, queues};
use checkpoints::Parts;

const MONTHS: i32 = 4;
/// Each broker crashes once a month, and the replicas are back where they were.
const STEPS_IN_A_MONTH: i32 = 3;
const PRODUCERS_IN_A_STEP: u64 = 30;
const STEP_MS: i64 = 10 * 24 * 3_600_000;
/// Longer than an idle queue stays loaded, and than a checkpoint takes to come.
const REST: Duration = Duration::from_secs(65);
const COUNTS: [&str; 8] = [
    "ringlane_producer_ids",
    "ringlane_transactional_ids",
    "ringlane_committed_offsets",
    "ringlane_groups_by_type{type=\"classic\"",
    "ringlane_share_loaded_partitions",
    "ringlane_share_sessions",
    "ringlane_partitions_held",
    "ringlane_limit_used{setting=\"ringlane.transaction.max.ids",
];

fn start() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    queues::configure(&mut brokers);
    for setting in [
        "ringlane.metrics.listener=0.0.0.0:9404",
        "producer.id.expiration.check.interval.ms=1000",
        "offsets.retention.check.interval.ms=1000",
        // The topic keeps its records, so offsets would stay for a year.
        "offsets.retention.minutes=10080",
        "transactional.id.expiration.ms=30000",
        "log.retention.ms=-1",
        "min.insync.replicas=1",
    ] {
        brokers.set(setting);
    }
    brokers.start();
    super::create(&mut brokers, 2);
    brokers
}

/// Each client has a name of its own, and never comes back.
async fn run_clients(mut client: Client, step: i32) {
    let (client, name) = (&mut client, format!("job-{step:02}"));
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(&name, 1) };
    client.create_topic(&topic).await.expect("a new topic");
    for _ in 0..PRODUCERS_IN_A_STEP {
        // Ten fill a segment, so that each step rolls at the same producers.
        put_once(client, &"x".repeat(700)).await;
    }
    let batch = batch_of(&[vec![1]], Codec::None, None);
    let spec = ProduceSpec { topic: &name, partition: 0, acks: Acks::All, batch };
    insist(client, async |client| client.produce(&spec).await).await;
    insist(client, async |client| TransactionalProducer::begin(client, &name, 1000).await).await;
    let member = Member { group: name.clone(), id: String::new(), generation: -1 };
    insist(client, async |client| client.find_coordinator(&name).await).await;
    for topic in [TOPIC, &name] {
        insist(client, async |client| client.commit(&member, topic, 0, 1).await).await;
    }
    let (library, group) = (client.library().await, format!("queue-{step:02}"));
    queues::set_group(&library, &group, &["share.auto.offset.reset=earliest"]).await;
    let mut consumer = ShareConsumer::new(&library, ShareConfig::new(&group, [TOPIC]));
    let records = consumer.poll().await.expect("records");
    consumer.acknowledge_all(&records, Acknowledge::Accept).await.expect("its locks");
    consumer.close().await.expect("a good network");
    client.delete_topic(&name).await.expect("it exists");
}

/// Gives the topic a new replica and a new leader, and restarts the broker that stays.
fn move_and_crash(brokers: &mut Brokers, step: i32) {
    let replicas = vec![1 + step % 3, 1 + (step + 1) % 3];
    let target = [(TOPIC, 0, Some(replicas.clone()))];
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &target).await).await;
    });
    while !brokers.wait_in_sync().iter().any(|it| it.topic == TOPIC && it.replicas == replicas) {
        brokers.simulation.run_for(Duration::from_millis(100));
    }
    brokers.crash(replicas[0], CrashKind::Process);
    brokers.start();
    brokers.wait_in_sync();
}

fn files(brokers: &Brokers, suffix: &str) -> Vec<Vec<u8>> {
    let of_host = |host| brokers.simulation.disk_view(host).read_files(|it| it.ends_with(suffix));
    brokers.members.iter().flat_map(|it| of_host(it.host)).collect()
}

/// Returns how many leader epochs all replicas together have had.
fn leader_epochs(brokers: &mut Brokers) -> u64 {
    let of = |it: &PartitionDescription| (it.epoch as u64 + 1) * it.replicas.len() as u64;
    brokers.wait_in_sync().iter().map(of).sum()
}

fn run_month(brokers: &mut Brokers, month: i32) -> BTreeMap<&'static str, u64> {
    for step in month * STEPS_IN_A_MONTH..(month + 1) * STEPS_IN_A_MONTH {
        super::clock_steps::skip_time(brokers, STEP_MS);
        brokers.simulation.run_for(Duration::from_secs(2));
        move_and_crash(brokers, step);
        brokers.client(move |client| run_clients(client, step));
        // A checkpoint must come before the clocks skip, as it would in ten real days: a crash
        // dates what it replays by the restart. What the month's first step leaves expires anyway.
        if step % STEPS_IN_A_MONTH > 0 {
            brokers.simulation.run_for(REST);
        }
    }
    let mut sizes = BTreeMap::from(COUNTS.map(|name| (name, sum_of_metric(brokers, name))));
    let mut parts = Parts::default();
    files(brokers, ".checkpoint").iter().for_each(|file| parts.add(file));
    // As in Kafka, a log keeps the leader epochs of all its records, and these logs delete none.
    assert!(parts.epoch_count <= leader_epochs(brokers), "month {month}: {parts:?}");
    sizes.insert("checkpoints: producers", parts.producer_bytes);
    sizes.insert("checkpoints: index entries", parts.index_bytes);
    sizes.insert("checkpoints: the rest, without leader epochs", parts.other_bytes);
    let snapshots = files(brokers, ".snapshot").into_iter().map(|file| file.len() as u64);
    sizes.insert("snapshot", snapshots.max().unwrap_or(0));
    sizes
}

#[test]
fn nothing_grows_over_months_of_short_lived_clients() {
    let mut brokers = start();
    let months = Vec::from_iter((0..MONTHS).map(|month| run_month(&mut brokers, month)));
    let (second, last) = (&months[1], &months[MONTHS as usize - 1]);
    assert_eq!(last["ringlane_producer_ids"], 2 * PRODUCERS_IN_A_STEP, "{months:#?}");
    assert_eq!(last["ringlane_share_loaded_partitions"], 0, "{months:#?}");
    for (name, size) in last {
        assert!(*size <= second[name], "{name} has grown: {months:#?}");
    }
}
