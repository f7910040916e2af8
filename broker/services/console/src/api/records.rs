//! Searches a topic, reads one record whole, produces one, and sends one again.

use std::time::Duration;

use ringlane_batch::Header;
use ringlane_client::{Acknowledged, Producer, ProducerConfig, ProducerRecord};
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
    let producer = producer(&context);
    let written = producer.send(&topic.name, new.partition, &record).await?.await?;
    Ok(acknowledgement(written))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Destination {
    topic: String,
    partition: Option<i32>,
}

/// Produces the record in the query again, with a new timestamp.
pub(super) async fn resend(context: Context) -> Reply {
    let (partition, offset) = (context.number("partition")?, context.number("offset")?);
    let (to, from) = (context.body::<Destination>()?, context.topic().await?);
    let stored = records::read_stored(&context.client, (&from.name, partition), offset).await?;
    let stored = stored.ok_or_else(missing)?;
    let headers = stored.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
    let record = ProducerRecord {
        key: stored.key.as_deref(),
        value: stored.value.as_deref(),
        headers: &headers.collect::<Vec<_>>(),
        timestamp: None,
    };
    context.client.refresh(&[&to.topic]).await?;
    // Its producer may have chosen the partition by another rule than Java's.
    let partition = to.partition.or((to.topic == *from.name).then_some(partition));
    // A record that was compressed may not fit its topic otherwise.
    let producer = producer(&context);
    let sent = producer.send_compressed(&to.topic, partition, &record, stored.codec).await?;
    Ok(acknowledgement(sent.await?))
}

fn producer(context: &Context) -> Producer {
    let config = ProducerConfig {
        linger: Duration::ZERO,
        acks_timeout: Duration::from_secs(5),
        delivery_timeout: Duration::from_secs(10),
        ..ProducerConfig::default()
    };
    Producer::new(&context.client, config)
}

fn acknowledgement(written: Acknowledged) -> Json {
    Json::of(&json!({ "partition": written.partition, "offset": written.offset }))
}

fn missing() -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, "There is no record at this offset.")
}
