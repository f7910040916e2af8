//! What the controller and the image cost at a size and at ten times that size, on a real shard and
//! real files. Every node pays this for each change: it applies the command, and finds the topics
//! that differ. `broker/benches/scale` runs it, with an empty directory as the argument.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{
    BrokerId, BrokerRegistration, ClusterImage, Command, Controller, Extension, IsrChange,
    MetadataLevel, NewTopic, Options, Outcome, PartitionId, TopicDelta,
};
use ringlane_reactor::{BUCKETS_US, Reactor, ShardConfig, run_shards};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Brokers and topics. Each broker has 30,000 replicas in both.
const SIZES: [(i32, u32); 2] = [(10, 10_000), (100, 100_000)];
const PARTITIONS_PER_TOPIC: i32 = 10;
/// Small changes are measured this often, and those of brokers for this many brokers.
const ROUNDS: u32 = 200;
const BROKER_ROUNDS: u32 = 3;
const PAUSE: Duration = Duration::from_millis(10);

struct Row {
    name: &'static str,
    amount: f64,
    /// The upper bound of the shard's longest stall, in milliseconds.
    stall_ms: Option<u64>,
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

fn register(broker: BrokerId) -> Command {
    Command::RegisterBroker(BrokerRegistration {
        broker,
        core_count: 32,
        endpoints: Vec::new(),
        core_endpoints: Vec::new(),
        rack: Some(format!("rack-{}", broker.0 % 5)),
        fenced: false,
        is_clean: true,
        settings: [("min.insync.replicas".to_owned(), "2".to_owned())].into(),
    })
}

fn epoch_of(image: &ClusterImage, broker: BrokerId) -> i64 {
    image.broker(broker).expect("it is registered").epoch
}

/// Sets the ISR of a topic's first partition to its first two replicas, or to all again.
fn change_isr(image: &ClusterImage, round: u32) -> Command {
    let topic = image.topic(&format!("topic-{}", round / 2)).expect("it was created");
    let partition = &topic.partitions[0];
    let members = partition.replicas.iter().take(2 + round as usize % 2);
    let change = IsrChange {
        id: PartitionId { topic: topic.id, partition: PartitionIndex(0) },
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch,
        isr: members.map(|it| (it.broker, epoch_of(image, it.broker))).collect(),
    };
    let broker = partition.leader.expect("a leader");
    Command::AlterIsrs { broker, epoch: epoch_of(image, broker), changes: vec![change] }
}

/// Submits `command`, and then does what a broker does once for all its shards.
async fn change(controller: &Controller, command: Command) {
    let (reactor, before) = (Reactor::current(), controller.image());
    let outcome = controller.submit(command).await.expect("the controller runs");
    assert!(!matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    let mut count = 0;
    for delta in TopicDelta::each_between(&before, &controller.image()) {
        count += black_box(delta).partitions.len();
        reactor.yield_if_due().await;
    }
    reactor.offload(count > 1000, move || drop(before)).await;
}

/// Returns the CPU time of the process's threads. Those of the reactor outlast a measurement.
async fn cpu_ms() -> f64 {
    let (disk, mut nanoseconds) = (Reactor::current().disk(), 0.0);
    let threads = Path::new("/proc/self/task");
    for thread in disk.list(threads).await.expect("Linux") {
        let path = threads.join(thread.name).join("schedstat");
        let text = String::from_utf8(disk.read(&path, 4096).await.unwrap_or_default());
        let time = text.ok().and_then(|text| text.split(' ').next()?.parse::<f64>().ok());
        nanoseconds += time.unwrap_or(0.0);
    }
    nanoseconds / 1e6
}

async fn resident_megabytes() -> io::Result<f64> {
    let status = Reactor::current().disk().read(Path::new("/proc/self/status"), 1 << 20).await?;
    let status = String::from_utf8_lossy(&status);
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("its size");
    Ok(line.trim_end_matches("kB").trim().parse::<f64>().expect("a number") * 1024.0 / 1e6)
}

/// Returns the mean CPU time that all threads take for `work`.
async fn cost(name: &'static str, rounds: u32, work: impl AsyncFn(u32)) -> Row {
    let reactor = Reactor::current();
    // A turn of the shard counts once it has ended.
    reactor.sleep(PAUSE).await;
    let (before, stalled) = (cpu_ms().await, reactor.stall_durations().buckets);
    for round in 0..rounds {
        work(round).await;
    }
    let amount = (cpu_ms().await - before) / f64::from(rounds);
    reactor.sleep(PAUSE).await;
    let now = reactor.stall_durations().buckets;
    let longest = (0..BUCKETS_US.len()).rfind(|at| now[*at] > stalled[*at]);
    Row { name, amount, stall_ms: Some(longest.map_or(1, |at| BUCKETS_US[at].div_ceil(1000))) }
}

async fn start(dir: &Path) -> io::Result<Controller> {
    let options = Options::new(BrokerId(1));
    Controller::start(&Reactor::current(), dir, options).await.map_err(io::Error::other)
}

async fn create(dir: &Path, brokers: i32, topics: u32) -> io::Result<Controller> {
    let controller = start(dir).await?;
    let level = Extension::finalize(MetadataLevel::LATEST);
    controller.submit_extension(level).await.map_err(io::Error::other)?;
    for id in 1..=brokers {
        change(&controller, register(BrokerId(id))).await;
    }
    for first in (0..topics).step_by(1000) {
        let topics = (first..first + 1000).map(topic).collect();
        change(&controller, Command::CreateTopics(topics)).await;
    }
    Ok(controller)
}

/// Brings the log to the length at which the first snapshot is taken.
async fn snapshot(controller: &Controller, dir: &Path) -> Row {
    let (reactor, due) = (Reactor::current(), Options::new(BrokerId(1)).snapshot_every);
    let filler =
        async || change(controller, Command::AllocateProducerIds { broker: BrokerId(1) }).await;
    while controller.image().version() + 2 < due {
        filler().await;
    }
    let wait = async |_| {
        filler().await;
        while reactor.disk().metadata(&dir.join("snapshot")).await.is_err() {
            reactor.sleep(PAUSE).await;
        }
    };
    cost("a snapshot (ms)", 1, wait).await
}

async fn measure(
    dir: &Path,
    brokers: i32,
    topics: u32,
    empty_megabytes: f64,
) -> io::Result<Vec<Row>> {
    let reactor = Reactor::current();
    let controller = create(dir, brokers, topics).await?;
    let memory = resident_megabytes().await? - empty_megabytes;
    let submit = async |command| change(&controller, command).await;
    let victim = |round: u32| {
        let broker = BrokerId(2 + round as i32);
        (broker, epoch_of(&controller.image(), broker))
    };
    let new_topic = async |round| submit(Command::CreateTopics(vec![topic(topics + round)])).await;
    let new_isr = async |round| submit(change_isr(&controller.image(), round)).await;
    let death = async |round| {
        let (broker, epoch) = victim(round);
        submit(Command::FenceBroker { broker, epoch, fenced: true }).await;
    };
    let restart = async |round| submit(register(victim(round).0)).await;
    let shutdown = async |round| {
        let (broker, epoch) = victim(BROKER_ROUNDS + round);
        submit(Command::StopBroker { broker, epoch }).await;
    };
    let mut rows = vec![
        Row { name: "memory (MB)", amount: memory, stall_ms: None },
        cost("one more topic (ms)", ROUNDS, new_topic).await,
        cost("one ISR change (ms)", ROUNDS, new_isr).await,
        cost("a broker's death (ms)", BROKER_ROUNDS, death).await,
        cost("its registration (ms)", BROKER_ROUNDS, restart).await,
        cost("a clean shutdown (ms)", BROKER_ROUNDS, shutdown).await,
        snapshot(&controller, dir).await,
    ];
    controller.stop().await;
    let began = reactor.now();
    let controller = start(dir).await?;
    let amount = (reactor.now() - began).as_secs_f64() * 1e3;
    rows.push(Row { name: "startup from the snapshot (elapsed ms)", amount, stall_ms: None });
    assert_eq!(controller.image().topics().len(), (topics + ROUNDS) as usize);
    controller.stop().await;
    Ok(rows)
}

async fn print_table(dir: PathBuf) -> io::Result<()> {
    let (mut columns, mut titles) = (Vec::new(), Vec::new());
    // The larger image reuses the memory that the smaller one has freed.
    let empty = resident_megabytes().await?;
    for (brokers, topics) in SIZES {
        let title =
            format!("{brokers} brokers, {} partitions", topics as i32 * PARTITIONS_PER_TOPIC);
        eprintln!("measuring the controller with {title}");
        columns.push(measure(&dir.join(brokers.to_string()), brokers, topics, empty).await?);
        titles.push(title);
    }
    println!("| controller and image | {} | ratio | longest stall (ms) |", titles.join(" | "));
    println!("|---|---|---|---|---|");
    for (small, large) in columns[0].iter().zip(&columns[1]) {
        let (name, ratio) = (small.name, large.amount / small.amount);
        let stall = large.stall_ms.map_or("–".to_owned(), |ms| format!("≤ {ms}"));
        let digits = if small.amount < 10.0 { 2 } else { 0 };
        let [small, large] = [small, large].map(|row| format!("{:.digits$}", row.amount));
        println!("| {name} | {small} | {large} | {ratio:.1} | {stall} |");
    }
    Ok(())
}

fn main() -> io::Result<()> {
    let usage = || io::Error::other("usage: image_scale EMPTY-DIRECTORY");
    let dir = PathBuf::from(std::env::args_os().nth(1).ok_or_else(usage)?);
    run_shards(&ShardConfig::single(), move |_| print_table(dir.clone()))
}
