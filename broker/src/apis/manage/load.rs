//! Reports who causes this broker's load, for `ringlane top` and the console.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_client::load::{
    BrokerLoad, ClientLoad, CoreLoad, DescribeLoad, Load, OTHER, PartitionLoad, ROWS_MAX, TopicLoad,
};
use ringlane_controller::{ClusterImage, Topic};
use ringlane_wire::ErrorCode;

use crate::apis::Request;
use crate::load::{ClosedWindow, ShardCounters};
use crate::shard::load;

/// Other tasks run after so many rows.
const ROWS_AT_ONCE: usize = 1000;

pub(super) async fn describe(
    request: &Request,
    call: DescribeLoad,
) -> Result<Load, (ErrorCode, String)> {
    let (shard, rows) = (&request.shard, call.rows.min(ROWS_MAX));
    let window = load::rates(shard).await;
    let (image, broker) = (shard.image.current(), shard.broker());
    let mut load = of_broker(&window, broker.0, rows);
    for (row, (id, rates)) in (1usize..).zip(&window.topics) {
        let name = match id {
            Some(id) => shown(request, &call, &image, *id).map(|topic| topic.name.as_str()),
            None => call.topic.is_none().then_some(OTHER),
        };
        if let Some(name) = name.filter(|_| load.topics.len() < rows) {
            let mut topic = TopicLoad::default();
            (topic.topic, topic.rates) = (name.to_owned(), *rates);
            load.topics.push(topic);
        }
        if row.is_multiple_of(ROWS_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
    for (row, (key, rates)) in (1usize..).zip(&window.partitions) {
        if load.partitions.len() == rows {
            break;
        }
        if let Some((id, index)) = key
            && let Some(topic) = shown(request, &call, &image, *id)
            && let Some(placed) = topic.partition(*index)
        {
            let replica = placed.replicas.iter().find(|replica| replica.broker == broker);
            let mut partition = PartitionLoad::default();
            (partition.topic, partition.partition) = (topic.name.clone(), index.0);
            (partition.broker, partition.core) = (broker.0, replica.map(|it| it.core.0));
            partition.rates = *rates;
            load.partitions.push(partition);
        }
        if row.is_multiple_of(ROWS_AT_ONCE) {
            shard.reactor.yield_now().await;
        }
    }
    Ok(load)
}

/// Returns the topic if it still exists, and the caller wants it and may describe it.
fn shown<'a>(
    request: &Request,
    call: &DescribeLoad,
    image: &'a ClusterImage,
    id: TopicId,
) -> Option<&'a Topic> {
    let topic = &**image.topic_by_id(id)?;
    let is_wanted = call.topic.as_ref().is_none_or(|name| *name == topic.name);
    (is_wanted && request.is_allowed(Operation::Describe, Resource::topic(&topic.name)))
        .then_some(topic)
}

/// Returns the report without its topics and partitions.
fn of_broker(window: &ClosedWindow, id: i32, rows: usize) -> Load {
    let (mut load, mut broker) = (Load::default(), BrokerLoad::default());
    (broker.broker, broker.seconds, broker.rates) = (id, window.seconds, window.total);
    broker.version = env!("CARGO_PKG_VERSION").to_owned();
    for (index, (start, end)) in (0..).zip(&window.shards) {
        let rate = |of: fn(&ShardCounters) -> u64| (of(end) - of(start)) as f64 / window.seconds;
        broker.replication_sent_bytes += rate(|it| it.replication_sent_bytes);
        broker.replication_received_bytes += rate(|it| it.replication_received_bytes);
        let mut core = CoreLoad::default();
        (core.broker, core.core, core.connections) = (id, index, end.connections);
        let cpu_time = end.cpu_time.saturating_sub(start.cpu_time);
        core.cpu = (cpu_time.as_secs_f64() / window.seconds).min(1.0);
        core.requests = rate(|it| it.requests);
        core.received_bytes = rate(|it| it.received_bytes);
        core.sent_bytes = rate(|it| it.sent_bytes);
        core.written_once_bytes = rate(|it| it.written_once_bytes);
        load.cores.push(core);
    }
    load.brokers.push(broker);
    for ((key, host), rates) in window.clients.iter().take(rows) {
        let mut client = ClientLoad {
            user: key.as_ref().map_or(OTHER, |key| key.principal.as_str()).to_owned(),
            client_id: key.as_ref().map_or(OTHER, |key| &key.client_id).to_owned(),
            ..ClientLoad::default()
        };
        let host = host.filter(|_| key.is_some());
        client.host = host.map(|host| host.to_string()).unwrap_or_default();
        client.rates = *rates;
        load.clients.push(client);
    }
    load
}
