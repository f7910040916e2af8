//! Searches a topic, reads one record whole, and produces one.

use std::time::Duration;

use ringlane_batch::Header;
use ringlane_client::keys::{KeySample, Partitioner};
use ringlane_client::{Client, Producer, ProducerConfig, ProducerRecord, TopicInfo};
use ringlane_http::http::StatusCode;
use serde::Deserialize;
use serde_json::json;

use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records::{self, Encoding, Part, encode};

pub(super) async fn search(context: Context) -> Reply {
    let topic = context.topic().await?;
    let page =
        records::search(&context.client, context.schemas.as_ref(), &topic, context.body()?).await?;
    context.client.reactor().compute(move || Json::of(&page)).await.map_err(ApiError::unavailable)
}

pub(super) async fn read(context: Context) -> Reply {
    let (partition, offset) = (context.number("partition")?, context.number("offset")?);
    let topic = context.topic().await?;
    let row =
        records::read(&context.client, context.schemas.as_ref(), &topic.name, partition, offset)
            .await?;
    let row = row.ok_or_else(missing)?;
    context.client.reactor().compute(move || Json::of(&row)).await.map_err(ApiError::unavailable)
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct NewRecord {
    partition: Option<i32>,
    partitioner: Option<Partitioner>,
    key: Option<String>,
    key_encoding: Option<Encoding>,
    value: Option<String>,
    value_encoding: Option<Encoding>,
    headers: Vec<(String, String)>,
}

pub(super) async fn produce(context: Context) -> Reply {
    let (new, topic) = (context.body::<NewRecord>()?, context.topic().await?);
    let (reactor, lookup) = (context.client.reactor(), context.schemas.as_ref());
    let encode = |part, typed| encode(reactor, lookup, (&topic.name, part), typed, &new.headers);
    let key = encode(Part::Key, (new.key, new.key_encoding)).await?;
    let value = encode(Part::Value, (new.value, new.value_encoding)).await?;
    let headers = new
        .headers
        .iter()
        .map(|(key, value)| Header { key: key.as_bytes(), value: Some(value.as_bytes()) });
    let record = ProducerRecord {
        key: key.as_deref(),
        value: value.as_deref(),
        headers: &headers.collect::<Vec<_>>(),
        timestamp: None,
    };
    let chosen = (new.partition, new.partitioner);
    let (partition, doubt) = place(&context.client, &topic, record.key, chosen).await;
    context.confirm(doubt.as_slice())?;
    let producer = producer(&context);
    let written = producer.send(&topic.name, partition, &record).await?.await?;
    Ok(Json::of(&json!({ "partition": written.partition, "offset": written.offset })))
}

/// Returns the partition for `key`, and why that may be the wrong one. Unless the user has chosen a
/// partition or a partitioner, the topic's recent records decide.
pub(super) async fn place(
    client: &Client,
    topic: &TopicInfo,
    key: Option<&[u8]>,
    (partition, partitioner): (Option<i32>, Option<Partitioner>),
) -> (Option<i32>, Option<String>) {
    let Some(key) = key else { return (partition, None) };
    let sample = KeySample::take(client, topic).await;
    let hashed = partitioner.map(|partitioner| partitioner.partition(key, topic.partitions.len()));
    let partition = partition.or(hashed).unwrap_or_else(|| sample.partition(key));
    let doubt = sample.doubt(key, partition);
    (Some(partition), doubt.map(|doubt| format!("Its partition is {partition}, but {doubt}.")))
}

pub(super) fn producer(context: &Context) -> Producer {
    let config = ProducerConfig {
        linger: Duration::ZERO,
        acks_timeout: Duration::from_secs(5),
        delivery_timeout: Duration::from_secs(10),
        ..ProducerConfig::default()
    };
    Producer::new(&context.client, config)
}

pub(super) fn missing() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "There is no record at this offset.")
}
