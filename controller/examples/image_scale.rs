//! What the cluster image costs at a size and at ten times that size. Every node pays this for each
//! change: it applies the command, and finds the topics that differ.
//!
//! `cargo run --release -p ringlane-controller --example image_scale`
#![expect(clippy::disallowed_methods, reason = "it measures the real clock and memory")]

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant};

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{
    BrokerId, BrokerRegistration, ClusterImage, Command, IsrChange, MetadataLevel, NewTopic,
    Outcome, PartitionId, TopicDelta, apply,
};

/// Brokers and topics. Each broker has 30,000 replicas in both.
const SIZES: [(i32, u32); 2] = [(10, 10_000), (100, 100_000)];
const PARTITIONS_PER_TOPIC: i32 = 10;
const CHANGES: [&str; 4] =
    ["one more topic", "one ISR change", "a broker's death", "a broker's clean shutdown"];
const ROUNDS: usize = 5;

fn next(image: ClusterImage, command: &Command) -> ClusterImage {
    let version = image.version() + 1;
    let (image, outcome) = apply(image, version, command);
    assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    image
}

fn topic(number: u32) -> NewTopic {
    NewTopic {
        name: format!("topic-{number}"),
        id: TopicId((u128::from(number) * 0x9e37_79b9_7f4a_7c15 + 1).to_le_bytes()),
        partition_count: PARTITIONS_PER_TOPIC,
        replication_factor: 3,
        assignments: Vec::new(),
        configs: BTreeMap::new(),
    }
}

fn cluster(brokers: i32, topics: u32) -> ClusterImage {
    let level = [(MetadataLevel::FEATURE.to_owned(), MetadataLevel::LATEST.0)];
    let mut image = next(ClusterImage::default(), &Command::UpdateFeatures(level.into()));
    for id in 1..=brokers {
        let registration = BrokerRegistration {
            broker: BrokerId(id),
            core_count: 32,
            endpoints: Vec::new(),
            core_endpoints: Vec::new(),
            rack: None,
            fenced: false,
            is_clean: true,
            settings: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
        };
        image = next(image, &Command::RegisterBroker(registration));
    }
    for first in (0..topics).step_by(1000) {
        image = next(image, &Command::CreateTopics((first..first + 1000).map(topic).collect()));
    }
    image
}

/// Returns the commands of [`CHANGES`].
fn changes(image: &ClusterImage) -> [Command; 4] {
    let first = image.topics().next().expect("a topic");
    let partition = &first.partitions[0];
    let epoch_of = |broker| image.broker(broker).expect("it is registered").epoch;
    let broker = partition.leader.expect("a leader");
    let epoch = epoch_of(broker);
    let shrink = IsrChange {
        id: PartitionId { topic: first.id, partition: PartitionIndex(0) },
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch,
        isr: partition.isr[..2].iter().map(|member| (*member, epoch_of(*member))).collect(),
    };
    [
        Command::CreateTopics(vec![topic(u32::MAX)]),
        Command::AlterIsrs { broker, epoch, changes: vec![shrink] },
        Command::FenceBroker { broker, epoch, fenced: true },
        Command::StopBroker { broker, epoch },
    ]
}

/// Returns the median. The earlier image stays shared, as it does with the shards.
fn cost(image: &ClusterImage, command: &Command) -> Duration {
    let mut times = [(); ROUNDS].map(|()| {
        let began = Instant::now();
        let changed = next(image.clone(), command);
        assert!(!black_box(TopicDelta::between(image, &changed)).is_empty());
        drop(changed);
        began.elapsed()
    });
    times.sort_unstable();
    times[ROUNDS / 2]
}

fn resident_megabytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("its size");
    line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") * 1024 / 1_000_000
}

fn main() {
    let [small, large] = SIZES.map(|(brokers, topics)| {
        eprintln!("measuring {brokers} brokers with {topics} topics");
        let before = resident_megabytes();
        let image = cluster(brokers, topics);
        let megabytes = resident_megabytes() - before;
        // The image stays, so that the next one cannot reuse its memory.
        (megabytes, changes(&image).map(|command| cost(&image, &command)), image)
    });
    let [small_size, large_size] = SIZES.map(|(brokers, topics)| {
        format!("{brokers} brokers, {} partitions", topics as i32 * PARTITIONS_PER_TOPIC)
    });
    println!("| | {small_size} | {large_size} | ratio |\n|---|---|---|---|");
    let ratio = large.0 as f64 / small.0 as f64;
    println!("| memory | {} MB | {} MB | {ratio:.1} |", small.0, large.0);
    for (change, (small, large)) in CHANGES.iter().zip(small.1.into_iter().zip(large.1)) {
        println!("| {change} | {small:.1?} | {large:.1?} | {:.1} |", large.div_duration_f64(small));
    }
}
