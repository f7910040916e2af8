//! `POST /topics/TOPIC` and `POST /topics/TOPIC/partitions/N`: a list of records in one format.

use std::collections::{BTreeSet, VecDeque};
use std::io::Write;
use std::rc::Rc;

use ringlane_client::{Acknowledged, TopicInfo};
use ringlane_http::{Progress, Request};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::outcome::Outcome;
use super::{Encoding, Outgoing, PENDING_BYTES_MAX, PENDING_MAX};
use crate::body::{self, Body};
use crate::caller::Caller;
use crate::error::{self, Error, Result};
use crate::json::{self, List, Number};
use crate::media::{self, Format};
use crate::schemas::{Choice, Naming, Wanted};
use crate::service::Service;
use crate::waiting;
use crate::writer::Writer;

/// A body of the default limit has so many records of 32 bytes.
const RECORDS_MAX: usize = 1 << 18;
/// What a record takes beside its bytes: in the list, and in the response.
const RECORD_OVERHEAD_BYTES: usize = 192;
const RECORDS_PER_YIELD: usize = 128;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Produce {
    #[serde(default)]
    records: List<Record, RECORDS_MAX>,
    key_schema: Option<String>,
    key_schema_id: Option<Number<i32>>,
    value_schema: Option<String>,
    value_schema_id: Option<Number<i32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    key: Option<Box<RawValue>>,
    value: Option<Box<RawValue>>,
    partition: Option<Number<i32>>,
}

/// Returns the status and the body. Nothing is produced unless every record can be converted.
pub(crate) async fn produce(
    (service, caller): (&Service, &Caller),
    (request, body): (&Request, &mut Body),
    topic: &str,
    partition: Option<i32>,
) -> Result<(u16, Vec<u8>)> {
    let (format, bytes_max) = (media::content_format(request)?, service.config.body_bytes_max);
    service.check_reachable(topic)?;
    let account = caller.accounts.bytes.for_topic(topic);
    let (bytes, mut charge) = body.read(&account, bytes_max).await?;
    let len_bytes = bytes.len();
    let produce: Produce = service.convert(len_bytes, move || json::parse(&bytes)).await??;
    if produce.records.0.is_empty() {
        return Err(Error::new(error::UNPROCESSABLE, "records must not be empty"));
    }
    let overhead = super::REQUEST_OVERHEAD_BYTES + produce.records.0.len() * RECORD_OVERHEAD_BYTES;
    waiting::grow(&mut charge, overhead).await?;
    let writer = service.writer(&caller.identity, topic, None);
    let info = super::topic_for(&writer, topic).await?;
    let place = |is_key| (service, caller, topic, is_key);
    let mut keys = encoding(place(true), format, produce.key_schema_id, produce.key_schema).await?;
    let mut values =
        encoding(place(false), format, produce.value_schema_id, produce.value_schema).await?;
    if !media::is_kafka_type(request) {
        (keys, values) = (Encoding::PresumedBinary, Encoding::PresumedBinary);
    }
    let (records, encodings) = (produce.records.0, [keys.clone(), values.clone()]);
    let len_bytes = len_bytes + records.len() * (keys.added_bytes() + values.added_bytes());
    let encode = move || encode(records, &encodings, partition, bytes_max);
    let records = service.convert(len_bytes, encode).await??;
    // The defaults of a schema make a record larger than its JSON.
    waiting::grow(&mut charge, records.iter().map(Outgoing::len_bytes).sum()).await?;
    charge.settle();
    if let Some(partition) = partition {
        super::check_partition(&writer, &info, partition).await?;
    }
    let response = send_all((service, caller), &writer, &info, records, body.progress()).await;
    Ok(response.finish([&keys, &values]))
}

async fn send_all(
    (service, caller): (&Service, &Caller),
    writer: &Rc<Writer>,
    topic: &TopicInfo,
    records: Vec<Outgoing>,
    progress: Progress,
) -> Offsets {
    let mut response = Offsets::new(records.len());
    let mut records = records.into_iter();
    let mut pending = VecDeque::new();
    let mut pending_bytes = 0;
    // Each further record of such a partition would take as long to fail.
    let mut unavailable = BTreeSet::new();
    loop {
        let has_room = pending.len() < PENDING_MAX && pending_bytes < PENDING_BYTES_MAX;
        if has_room && let Some(mut record) = records.next() {
            let sending = async {
                service.check_grace()?;
                record.place((service, caller), writer, topic).await?;
                if unavailable.contains(&record.partition) {
                    let problem = "The record was not sent, because its partition is unavailable.";
                    return Err(Error::new(error::RETRIABLE, problem));
                }
                record.send((&*service.host, writer), &topic.name).await
            };
            pending.push_back((sending.await, record.partition, record.len_bytes()));
            pending_bytes += record.len_bytes();
            if (records.len() + 1).is_multiple_of(RECORDS_PER_YIELD) {
                service.reactor.yield_if_due().await;
            }
            continue;
        }
        let Some((delivery, partition, len_bytes)) = pending.pop_front() else { return response };
        let result = async { delivery?.await }.await;
        if result.as_ref().is_err_and(|error| error.code == error::RETRIABLE) {
            unavailable.insert(partition);
        }
        response.push(&result);
        pending_bytes -= len_bytes;
        progress.note();
    }
}

async fn encoding(
    (service, caller, topic, is_key): (&Service, &Caller, &str, bool),
    format: Format,
    id: Option<Number<i32>>,
    text: Option<String>,
) -> Result<Encoding> {
    let Format::Schema(schema_type) = format else {
        return Ok(Encoding::plain(format).expect("it has no schema"));
    };
    let choice = match (id, text) {
        (Some(Number(id)), _) => Choice::Id(id),
        (None, Some(text)) => Choice::Text(schema_type, text),
        (None, None) => return Ok(Encoding::Missing { is_key }),
    };
    let wanted = Wanted { topic: topic.to_owned(), is_key, naming: Naming::Topic, choice };
    let registered = Box::pin(service.schemas.find(&caller.identity, wanted)).await?;
    match registered.schema.schema_type() {
        found if found == schema_type => Ok(Encoding::Schema(registered)),
        found => Err(Error::new(
            error::INVALID_SCHEMA,
            format!(
                "Invalid schema: {} is {found}, but the Content-Type says {schema_type}.",
                registered.id
            ),
        )),
    }
}

fn encode(
    records: Vec<Record>,
    [keys, values]: &[Encoding; 2],
    partition: Option<i32>,
    bytes_max: usize,
) -> Result<Vec<Outgoing>> {
    let mut len_bytes = 0;
    let encode = |record: Record| {
        let outgoing = Outgoing {
            partition: record.partition.map(|own| own.0).or(partition),
            key: keys.encode(record.key.as_deref())?,
            value: values.encode(record.value.as_deref())?,
            ..Outgoing::default()
        };
        len_bytes += outgoing.len_bytes();
        if len_bytes > 2 * bytes_max { Err(body::too_large(bytes_max)) } else { Ok(outgoing) }
    };
    records.into_iter().map(encode).collect()
}

/// A response. The status is 200 even if some records have failed, unless one was denied: a caller
/// that sent them all again would duplicate the others.
struct Offsets {
    outcome: Outcome,
    json: Vec<u8>,
}

impl Offsets {
    fn new(count: usize) -> Self {
        Self { outcome: Outcome::default(), json: Vec::with_capacity(64 + 80 * count) }
    }

    fn push(&mut self, result: &Result<Acknowledged>) {
        self.outcome.note(result);
        let json = &mut self.json;
        json.extend_from_slice(if json.is_empty() { b"{\"offsets\":[" } else { b"," });
        match result {
            Ok(Acknowledged { partition, offset }) => {
                _ = write!(
                    json,
                    r#"{{"partition":{partition},"offset":{offset},"error_code":null,"error":null"#
                );
            }
            Err(Error { code, message }) => {
                let code = match *code {
                    error::FORBIDDEN | error::RETRIABLE => *code,
                    _ => error::KAFKA,
                };
                _ = write!(
                    json,
                    r#"{{"partition":null,"offset":null,"error_code":{code},"error":"#
                );
                json::push_string(json, message);
            }
        }
        json.push(b'}');
    }

    fn finish(self, encodings: [&Encoding; 2]) -> (u16, Vec<u8>) {
        let Self { outcome, mut json } = self;
        json.push(b']');
        for (part, encoding) in ["key", "value"].into_iter().zip(encodings) {
            _ = match encoding {
                Encoding::Schema(registered) => {
                    write!(json, r#","{part}_schema_id":{}"#, registered.id)
                }
                _ => write!(json, r#","{part}_schema_id":null"#),
            };
        }
        let failure = outcome.denial().or(outcome.failure());
        if let Some(Error { code, message }) = failure {
            _ = write!(json, r#","error_code":{code},"message":"#);
            json::push_string(&mut json, message);
        }
        json.push(b'}');
        (failure.map_or(200, Error::status), json)
    }
}
