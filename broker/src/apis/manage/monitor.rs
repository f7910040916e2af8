//! What the console shows beyond Kafka's APIs. Everything is computed on request.

use std::collections::BTreeMap;
use std::future::ready;
use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_balancer::health::leader_faults;
use ringlane_client::health::FaultKind;
use ringlane_client::metrics::ReadMetrics;
use ringlane_client::support::{DescribeProcess, ProcessDescription};
use ringlane_console::monitor::{
    Broker, Core, DescribeHealth, DescribeUsage, Fault, Health, ListOfflineLogs, Sample, TakeSample,
};
use ringlane_controller::{BrokerMode, ClusterImage, Partition, Topic};
use ringlane_reactor::{BUCKETS_US, Durations, Instant, Queue};
use ringlane_wire::ErrorCode;

use crate::apis::Request;
use crate::cluster::{liveness, nodes};
use crate::logs::disks;
use crate::shard::metrics::ProduceStage;
use crate::shard::process::Process;
use crate::shard::{CONTROLLER_SHARD, Shard};

type Failure = (ErrorCode, String);

const EXAMPLES_PER_FAULT_MAX: usize = 12;

/// Other tasks run after so many topics or partitions.
const ROWS_AT_ONCE: usize = 1000;

fn may_describe(request: &Request, topic: &str) -> bool {
    request.is_allowed(Operation::Describe, Resource::topic(topic))
}

pub(super) async fn health(request: &Request, call: DescribeHealth) -> Result<Health, Failure> {
    let (shard, mut health) = (&request.shard, Health::default());
    let active = |shard: &Rc<Shard>| ready(shard.controller().quorum().active);
    health.controller = shard.router.call(shard, CONTROLLER_SHARD, active).await.map(|id| id.0);
    let image = shard.image.current();
    health.cluster_id = image.cluster_id().to_owned();
    health.brokers =
        image.brokers().map(|broker| describe(&image, broker, &request.listener)).collect();
    let named = call.topic.as_deref().filter(|name| may_describe(request, name));
    let named = named.and_then(|name| image.topic(name));
    health.replica_cores = named.map(|topic| replica_cores(topic)).unwrap_or_default();
    let all = call.topic.is_none().then(|| image.topics()).into_iter().flatten();
    for (row, topic) in all.chain(named).enumerate() {
        if topic.name.starts_with("__") {
            health.internal_partitions += topic.partitions.len();
        } else {
            health.topics += 1;
            health.partitions += topic.partitions.len();
        }
        for (index, partition) in (0..).zip(&topic.partitions) {
            count_replicas(&mut health.brokers, partition);
            let Some(fault) = fault(&image, topic, partition) else { continue };
            *health.faults.entry(fault).or_default() += 1;
            if lacks_example(&health, fault, &topic.name, call.names_all_topics)
                && may_describe(request, &topic.name)
            {
                health.examples.push((fault, topic.name.clone(), index));
            }
        }
        if (row + 1).is_multiple_of(ROWS_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
    Ok(health)
}

fn replica_cores(topic: &Topic) -> Vec<(i32, i32, u16)> {
    let replicas = (0..).zip(&topic.partitions).flat_map(|(index, partition)| {
        partition.replicas.iter().map(move |replica| (index, replica.broker.0, replica.core.0))
    });
    replicas.collect()
}

fn lacks_example(health: &Health, fault: Fault, topic: &str, is_unlimited: bool) -> bool {
    let mut of_topic = health.examples.iter().rev().take_while(|(_, name, _)| name == topic);
    let of_fault = health.examples.iter().filter(|(known, ..)| *known == fault);
    of_topic.all(|(known, ..)| *known != fault)
        && (is_unlimited || of_fault.count() < EXAMPLES_PER_FAULT_MAX)
}

fn describe(
    image: &ClusterImage,
    registered: &ringlane_controller::Broker,
    listener: &str,
) -> Broker {
    let mut broker = Broker {
        id: registered.id.0,
        address: nodes::endpoint(registered, listener).map(|at| format!("{}:{}", at.host, at.port)),
        ..Broker::default()
    };
    broker.rack.clone_from(&registered.rack);
    broker.is_fenced = registered.fenced;
    broker.is_in_maintenance =
        BrokerMode::of(image, registered.id) == Some(BrokerMode::Maintenance);
    broker.core_leaders = vec![0; registered.core_count.into()];
    broker
}

/// `brokers` are sorted by id.
fn count_replicas(brokers: &mut [Broker], partition: &Partition) {
    for replica in &partition.replicas {
        let Ok(index) = brokers.binary_search_by_key(&replica.broker.0, |it| it.id) else {
            continue;
        };
        brokers[index].replicas += 1;
        if let Some(leaders) = brokers[index].core_leaders.get_mut(usize::from(replica.core.0)) {
            *leaders += usize::from(partition.leader == Some(replica.broker));
        }
    }
}

fn fault(image: &ClusterImage, topic: &Topic, partition: &Partition) -> Option<Fault> {
    Some(match ringlane_balancer::health::fault_of(image, topic, partition)? {
        FaultKind::NoLeader => Fault::Offline,
        FaultKind::BelowMinimum => Fault::BelowMinIsr,
        _ => Fault::UnderReplicated,
    })
}

pub(super) async fn sample(request: &Request, _: TakeSample) -> Result<Sample, Failure> {
    let shard = &request.shard;
    let of_broker = |shard: &Rc<Shard>| ready(sample_broker(shard));
    let mut sample = shard.router.call(shard, CONTROLLER_SHARD, of_broker).await;
    let faults = leader_faults(shard.broker(), &disks::unserved(shard).await);
    sample.unserved = faults.into_iter().map(|fault| fault.text).collect();
    let of_shard =
        |shard: &Rc<Shard>| ready((sample_core(shard), shard.metrics.by_api(), stages(shard)));
    for (core, by_api, stages) in shard.router.call_all(shard, of_shard).await {
        sample.cores.push(core);
        for (api, requests) in by_api {
            add(&mut sample.latencies, api.name().to_owned(), &requests.durations);
        }
        for (name, durations) in stages {
            add(&mut sample.stages, name, &durations);
        }
    }
    Ok(sample)
}

fn add(histograms: &mut BTreeMap<String, Vec<u64>>, name: String, durations: &Durations) {
    let sums = histograms.entry(name).or_default();
    sums.resize(durations.buckets.len(), 0);
    sums.iter_mut().zip(durations.buckets).for_each(|(sum, count)| *sum += count);
}

fn stages(shard: &Shard) -> Vec<(String, Durations)> {
    let produce = ProduceStage::ALL.map(|it| (it.name().to_owned(), shard.metrics.stage(it)));
    let devices = shard.partitions.devices();
    let commits =
        devices.map(|(path, it)| (format!("commit {}", path.display()), it.stats().commits));
    let stalls = ("stall".to_owned(), shard.reactor.stall_durations());
    produce.into_iter().chain(commits).chain([stalls]).collect()
}

fn sample_broker(shard: &Shard) -> Sample {
    let mut sample = Sample {
        time_us: (shard.reactor.now() - Instant::default()).as_micros() as u64,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: Some(shard.commit.to_owned()),
        problem: liveness::health::problem(shard),
        bounds_us: BUCKETS_US.to_vec(),
        ..Sample::default()
    };
    let directories = shard.logs.dirs.borrow();
    let spaces =
        directories.all().iter().filter_map(|it| shard.reactor.disk().space(&it.path).ok());
    let volumes = spaces.map(|it| (it.total_bytes.saturating_sub(it.free_bytes), it.total_bytes));
    sample.volume = volumes.max_by_key(|(used, total)| used / (total / 1000).max(1));
    sample
}

fn sample_core(shard: &Shard) -> Core {
    Core {
        cpu_us: shard.reactor.cpu_time().as_micros() as u64,
        received_bytes: shard.metrics.bytes_received.value(),
        sent_bytes: shard.metrics.bytes_sent.value(),
        requests: shard.metrics.requests.value(),
        connections: shard.metrics.connections(),
    }
}

pub(super) async fn metrics(request: &Request, _: ReadMetrics) -> Result<String, Failure> {
    let read = |shard: &Rc<Shard>| {
        let page = shard.metrics_page.get().expect("the server sets it before any task runs");
        shard.reactor.spawn(Queue::Background, page(shard.clone()))
    };
    Ok(request.shard.router.call(&request.shard, CONTROLLER_SHARD, read).await)
}

pub(super) fn process(
    request: &Request,
    _: DescribeProcess,
) -> impl Future<Output = Result<ProcessDescription, Failure>> {
    ready(Ok(request.shard.process.as_ref().map(Process::describe).unwrap_or_default()))
}

pub(super) async fn offline_logs(
    request: &Request,
    _: ListOfflineLogs,
) -> Result<Vec<(String, i32)>, Failure> {
    let shard = &request.shard;
    let of_shard = |shard: &Rc<Shard>| ready(shard.partitions.offline_keys());
    let keys = shard.router.call_all(shard, of_shard).await.into_iter().flatten();
    let image = shard.image.current();
    let named =
        keys.filter_map(|(id, index)| Some((image.topic_by_id(id)?.name.to_string(), index.0)));
    Ok(named.filter(|(topic, _)| may_describe(request, topic)).collect())
}

pub(super) async fn usage(
    request: &Request,
    _: DescribeUsage,
) -> Result<Vec<(String, i64, u64)>, Failure> {
    let shard = &request.shard;
    let of_shard = |shard: &Rc<Shard>| {
        let led = shard.partitions.all().into_iter().filter(|partition| partition.leads());
        let usage = led.map(|it| {
            (it.topic.clone(), it.high_watermark().0 - it.log_start().0, it.size_bytes())
        });
        ready(usage.collect::<Vec<_>>())
    };
    let mut topics = BTreeMap::<_, (i64, u64)>::new();
    let partitions = shard.router.call_all(shard, of_shard).await.into_iter().flatten();
    for (row, (topic, records, bytes)) in partitions.enumerate() {
        if may_describe(request, &topic) {
            let sum = topics.entry(topic).or_default();
            *sum = (sum.0.saturating_add(records), sum.1 + bytes);
        }
        if row.is_multiple_of(ROWS_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
    Ok(topics.into_iter().map(|(name, sum)| (name.to_string(), sum.0, sum.1)).collect())
}
