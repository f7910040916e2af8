//! Turns JSON into records, and hands them to a producer, which waits for `acks=all`.

mod backlog;
pub(crate) mod endpoint;
mod outcome;
mod selection;
mod splitter;
pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod webhook;

use std::rc::Rc;
use std::sync::Arc;

use ringlane_batch::{BatchBuilder, Codec, Header, TimestampMs};
use ringlane_client::{Acknowledged, ProducerRecord, TopicInfo};
use ringlane_schemas::framing::{self, SchemaId};
use ringlane_wire::ErrorCode;
use serde_json::value::RawValue;

use crate::caller::{self, Caller};
use crate::error::{self, Error, Result};
use crate::host::Host;
use crate::json;
use crate::media::Format;
use crate::schemas::Registered;
use crate::service::Service;
use crate::writer::Writer;

/// So many records of one request may wait for their acknowledgement, with so many bytes. More
/// would expire in the producer under a low quota, and keep other requests waiting.
const PENDING_MAX: usize = 2000;
const PENDING_BYTES_MAX: usize = 512 << 10;
/// What a request counts for beside its records. Small ones that wait for an offline topic thus
/// reach their limit before they have taken all connections.
const REQUEST_OVERHEAD_BYTES: usize = 48 << 10;

/// A smaller record shares its batch with others, even if it has arrived compressed.
const SHARED_BATCH_BYTES_MAX: usize = 16 << 10;
/// Compression gains too little on a smaller record to make it fit its topic.
const COMPRESSIBLE_BYTES_MIN: usize = 256;
/// The most that a batch adds to the bytes of its only record, and to each of its headers.
const BATCH_OVERHEAD_BYTES_MAX: usize = 96;
const HEADER_OVERHEAD_BYTES_MAX: usize = 10;

/// How the JSON of a key or a value becomes bytes.
#[derive(Clone)]
enum Encoding {
    Binary,
    /// The request names no format.
    PresumedBinary,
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
    /// Its sender has compressed it, and may have relied on that to fit `max.message.bytes`.
    was_compressed: bool,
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
            Self::PresumedBinary => json::decode_presumed_base64(&string("a base64 string")?)?,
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
                    &registered.schema.encode_standard(data, None).map_err(failed)?,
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

    /// Chooses its partition, or checks the one that it names.
    async fn place(
        &mut self,
        (service, caller): (&Service, &Caller),
        writer: &Writer,
        topic: &TopicInfo,
    ) -> Result<()> {
        if let Some(partition) = self.partition {
            return check_partition(writer, topic, partition).await;
        }
        let (producer, key) = (writer.producer(), self.key.as_deref());
        if let (Some(key), count @ 2..) = (key, topic.partitions.len()) {
            let partitioner = service.partitioners.of(caller, topic, service.reactor.now()).await;
            self.partition = Some(partitioner.partition(key, count));
            return Ok(());
        }
        self.partition = Some(producer.choose_partition(&topic.name, key, self.len_bytes()).await?);
        Ok(())
    }

    /// Returns whether its batch is compressed: as its sender has, or because it would not fit.
    fn needs_compression(&self, host: &dyn Host, topic: &str, headers: &[Header<'_>]) -> bool {
        let len_bytes = self.len_bytes();
        if self.was_compressed && len_bytes > SHARED_BATCH_BYTES_MAX {
            return true;
        }
        let limit = (len_bytes >= COMPRESSIBLE_BYTES_MIN).then(|| host.batch_bytes_max(topic));
        let Some(Some(bytes_max)) = limit else { return false };
        let overhead = BATCH_OVERHEAD_BYTES_MAX + headers.len() * HEADER_OVERHEAD_BYTES_MAX;
        // Near the limit only the exact size will do, because random bytes grow by compression.
        let exact_bytes = || {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(TimestampMs(0), self.key.as_deref(), self.value.as_deref(), headers);
            batch.len_bytes()
        };
        len_bytes > bytes_max || len_bytes + overhead > bytes_max && exact_bytes() > bytes_max
    }

    /// Queues it after the writer's earlier records. The result waits for its acknowledgement.
    async fn send(
        &self,
        (host, writer): (&dyn Host, &Rc<Writer>),
        topic: &Rc<str>,
    ) -> Result<impl Future<Output = Result<Acknowledged>> + use<>> {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| Header { key: name.as_bytes(), value: value.as_deref() });
        let (key, value, headers) =
            (self.key.as_deref(), self.value.as_deref(), Vec::from_iter(headers));
        let record = ProducerRecord { key, value, headers: &headers, timestamp: self.timestamp };
        let (producer, partition) = (writer.producer(), self.partition);
        let delivery = if self.needs_compression(host, topic, &headers) {
            // It is the one codec that every consumer can read.
            Box::pin(producer.send_compressed(topic, partition, &record, Codec::Gzip)).await
        } else {
            producer.send(topic, partition, &record).await
        };
        let delivery = delivery.inspect_err(|_| writer.has_failed.set(true))?;
        let (writer, topic) = (writer.clone(), topic.clone());
        Ok(async move {
            delivery.await.map_err(|error| {
                // It has got no producer id, and would never ask again.
                if error.code() == Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) {
                    writer.has_failed.set(true);
                    let problem =
                        format!("The caller lacks the Write permission on the topic {topic}.");
                    return Error::new(error::FORBIDDEN, problem);
                }
                error.into()
            })
        })
    }
}

/// Returns the topic, which is created if the broker does that for producers.
async fn topic_for(writer: &Writer, topic: &str) -> Result<Rc<TopicInfo>> {
    caller::check_topic_name(topic)?;
    Ok(writer.client.topic(topic).await?)
}

/// Asks a broker before it fails, because the topic may have grown.
async fn check_partition(writer: &Writer, topic: &TopicInfo, partition: i32) -> Result<()> {
    if caller::check_partition(topic, partition).is_ok() {
        return Ok(());
    }
    let current = Box::pin(caller::current_topic(&writer.client, &topic.name)).await?;
    caller::check_partition(&current, partition)
}
