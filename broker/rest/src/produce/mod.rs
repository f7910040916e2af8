//! Turns JSON into records, and hands them to the caller's producer, which waits for `acks=all`.

mod splitter;
pub(crate) mod v2;
pub(crate) mod v3;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::Header;
use ringlane_client::{Acknowledged, Delivery, Producer, ProducerRecord, TopicInfo, murmur2};
use ringlane_schemas::framing::{self, SchemaId};
use ringlane_wire::ErrorCode;
use serde_json::value::RawValue;

use crate::caller::{self, Caller};
use crate::error::{self, Error, Result};
use crate::json;
use crate::media::Format;
use crate::schemas::Registered;

/// How the JSON of a key or a value becomes bytes.
#[derive(Clone)]
enum Encoding {
    Binary,
    Json,
    String,
    Schema(Arc<Registered>),
    /// The format needs a schema, and the request names none.
    Missing {
        is_key: bool,
    },
}

#[derive(Default)]
struct Outgoing {
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(String, Option<Vec<u8>>)>,
    timestamp: Option<i64>,
}

impl Encoding {
    /// Returns `None` for a format with schemas.
    fn plain(format: Format) -> Option<Self> {
        match format {
            Format::Binary => Some(Self::Binary),
            Format::Json => Some(Self::Json),
            Format::String => Some(Self::String),
            Format::Schema(_) => None,
        }
    }

    /// Returns the bytes that the defaults of a schema may add to a record, roughly.
    fn added_bytes(&self) -> usize {
        if let Self::Schema(registered) = self { registered.schema.text().len() } else { 0 }
    }

    /// JSON's null is a null key or a tombstone, in every format.
    fn encode(&self, data: Option<&RawValue>) -> Result<Option<Vec<u8>>> {
        let Some(data) = data.map(RawValue::get) else { return Ok(None) };
        let string = |what: &str| {
            let wrong = |_| {
                Error::new(
                    error::BAD_REQUEST,
                    format!("Bad Request: data={data:.80} is not {what}."),
                )
            };
            serde_json::from_str::<String>(data).map_err(wrong)
        };
        Ok(Some(match self {
            Self::Binary => json::decode_base64(&string("a base64 string")?)?,
            Self::String => string("a string")?.into_bytes(),
            Self::Json => {
                let mut bytes = Vec::with_capacity(data.len());
                json::push_compact(&mut bytes, data.as_bytes());
                bytes
            }
            Self::Schema(registered) => {
                let failed = |error| {
                    Error::new(
                        error::CONVERSION,
                        format!("Conversion of JSON to Object failed: {error}"),
                    )
                };
                framing::frame(
                    SchemaId::Id(registered.id),
                    &registered.schema.encode(data, None).map_err(failed)?,
                )
            }
            Self::Missing { is_key } => {
                let (code, part) = if *is_key {
                    (error::NO_KEY_SCHEMA, "key")
                } else {
                    (error::NO_VALUE_SCHEMA, "value")
                };
                return Err(Error::new(
                    code,
                    format!("The request has {part}s, but no {part}_schema or {part}_schema_id."),
                ));
            }
        }))
    }
}

impl Outgoing {
    fn len_bytes(&self) -> usize {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.as_ref().map_or(0, Vec::len));
        [&self.key, &self.value].into_iter().flatten().map(Vec::len).chain(headers).sum()
    }

    async fn hand_to(
        &self,
        producer: &Producer,
        topic: &str,
    ) -> std::result::Result<Delivery, ringlane_client::Error> {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref() });
        let (key, value, headers) =
            (self.key.as_deref(), self.value.as_deref(), Vec::from_iter(headers));
        let record = ProducerRecord { key, value, headers: &headers, timestamp: self.timestamp };
        producer.send(topic, self.partition, &record).await
    }
}

/// Returns the topic, which is created if the broker does that for producers.
async fn topic_for(caller: &Caller, topic: &str) -> Result<Rc<TopicInfo>> {
    caller::check_topic_name(topic)?;
    Ok(caller.writer.topic(topic).await?)
}

/// What became of a record.
struct Sent {
    result: Result<Acknowledged>,
    /// The record, if a broker has rejected its batch for an invalid record. That may be one of
    /// another request.
    suspect: Option<Outgoing>,
}

impl From<Error> for Sent {
    fn from(error: Error) -> Self {
        Self { result: Err(error), suspect: None }
    }
}

/// Queues `record` after the caller's earlier ones. The result waits for its acknowledgement.
async fn send(
    caller: &Rc<Caller>,
    mut topic: Rc<TopicInfo>,
    mut record: Outgoing,
) -> Result<impl Future<Output = Sent> + use<>> {
    match (record.partition, &record.key) {
        (Some(partition), _) if caller::check_partition(&topic, partition).is_err() => {
            topic = Box::pin(caller::current_topic(&caller.writer, &topic.name)).await?;
            caller::check_partition(&topic, partition)?;
        }
        // `settle` has to know the partition of a record that has failed.
        (None, Some(key)) => {
            record.partition =
                Some(((murmur2(key) & 0x7fff_ffff) as usize % topic.partitions.len()) as i32);
        }
        (None, None) => record.partition = caller.sticky_partition(&topic, record.len_bytes()),
        _ => {}
    }
    let (caller, producer) = (caller.clone(), caller.producer());
    let delivery = record.hand_to(&producer, &topic.name).await;
    let delivery = delivery.inspect_err(|_| caller.replace_producer(&producer))?;
    Ok(async move {
        let result = delivery.await;
        let code = result.as_ref().err().and_then(ringlane_client::Error::code);
        // It has got no producer id, and would never ask again.
        if code == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) {
            caller.replace_producer(&producer);
        }
        let is_suspect = matches!(result, Err(ringlane_client::Error::Refused(_)))
            && matches!(code, Some(ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP));
        Sent { result: result.map_err(Error::from), suspect: is_suspect.then_some(record) }
    })
}

/// Returns the results of one request. Each suspect is sent again in a batch of its own, unless
/// that would put it after a later record of its partition.
async fn settle(caller: &Caller, topic: &str, mut all: Vec<Sent>) -> Vec<Result<Acknowledged>> {
    if all.iter().any(|sent| sent.suspect.is_some()) {
        let stored = all.iter().enumerate();
        let stored =
            stored.filter_map(|(at, sent)| Some((sent.result.as_ref().ok()?.partition, at)));
        let (last_stored, producer) = (BTreeMap::from_iter(stored), caller.lone_producer());
        for (index, sent) in all.iter_mut().enumerate() {
            let is_overtaken = |record: &Outgoing| {
                record.partition.and_then(|of| last_stored.get(&of)).is_some_and(|at| *at > index)
            };
            if let Some(record) = sent.suspect.take().filter(|record| !is_overtaken(record)) {
                let again = async { record.hand_to(&producer, topic).await?.await };
                sent.result = Box::pin(again).await.map_err(Error::from);
            }
        }
    }
    all.into_iter().map(|sent| sent.result).collect()
}
