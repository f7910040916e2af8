//! `POST /topics/TOPIC` and `POST /topics/TOPIC/partitions/N`: a list of records in one format.

use std::io::Write;
use std::rc::Rc;

use ringlane_client::Acknowledged;
use ringlane_http::{Request, RequestBody};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::{Encoding, Outgoing};
use crate::body;
use crate::caller::Caller;
use crate::error::{self, Error, Result};
use crate::json::{self, List, Number};
use crate::media::{self, Format};
use crate::schemas::{Choice, Naming, Wanted};
use crate::service::Service;

const RECORDS_PER_YIELD: usize = 128;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Produce {
    #[serde(default)]
    records: List<Record>,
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
    (service, caller): (&Service, &Rc<Caller>),
    (request, body): (&Request, &mut RequestBody),
    topic: &str,
    partition: Option<i32>,
) -> Result<(u16, Vec<u8>)> {
    let (format, bytes_max) = (media::content_format(request)?, service.config.body_bytes_max);
    let (body, mut charge) = body::read(service, body, bytes_max).await?;
    let len_bytes = body.len();
    let produce: Produce = service.convert(len_bytes, move || json::parse(&body)).await??;
    if produce.records.0.is_empty() {
        return Err(Error::new(error::UNPROCESSABLE, "records must not be empty"));
    }
    let info = super::topic_for(caller, topic).await?;
    let place = |is_key| (service, &**caller, topic, is_key);
    let keys = encoding(place(true), format, produce.key_schema_id, produce.key_schema).await?;
    let values =
        encoding(place(false), format, produce.value_schema_id, produce.value_schema).await?;
    let (records, encodings) = (produce.records.0, [keys.clone(), values.clone()]);
    let len_bytes = len_bytes + records.len() * (keys.added_bytes() + values.added_bytes());
    let encode = move || encode(records, &encodings, partition, bytes_max);
    let records = service.convert(len_bytes, encode).await??;
    // The defaults of a schema make a record larger than its JSON.
    service.bytes.grow(&mut charge, records.iter().map(Outgoing::len_bytes).sum())?;
    if let Some(partition) =
        partition.filter(|of| crate::caller::check_partition(&info, *of).is_err())
    {
        crate::caller::check_partition(
            &*crate::caller::current_topic(&caller.writer, topic).await?,
            partition,
        )?;
    }
    let mut deliveries = Vec::with_capacity(records.len());
    for record in records {
        deliveries.push(super::send(caller, info.clone(), record).await);
        // A yield may end the batch. If that is rejected for another request's record and the next
        // one is stored, this request's records in it cannot be sent again in order.
        if deliveries.len().is_multiple_of(RECORDS_PER_YIELD) {
            service.reactor.yield_if_due().await;
        }
    }
    let mut sent = Vec::with_capacity(deliveries.len());
    for delivery in deliveries {
        sent.push(match delivery {
            Ok(delivery) => delivery.await,
            Err(error) => error.into(),
        });
    }
    let results = super::settle(caller, topic, sent).await;
    Ok(respond(&results, [&keys, &values]))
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

/// As in Confluent's proxy, the status is 200 even if records have failed, unless one was denied.
fn respond(results: &[Result<Acknowledged>], encodings: [&Encoding; 2]) -> (u16, Vec<u8>) {
    let (mut status, mut json) = (200, Vec::with_capacity(64 + 80 * results.len()));
    for (index, result) in results.iter().enumerate() {
        json.extend_from_slice(if index == 0 { b"{\"offsets\":[" } else { b"," });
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
                status = if code == error::FORBIDDEN { 403 } else { status };
                _ = write!(
                    json,
                    r#"{{"partition":null,"offset":null,"error_code":{code},"error":"#
                );
                json::push_string(&mut json, message);
            }
        }
        json.push(b'}');
    }
    json.push(b']');
    for (part, encoding) in ["key", "value"].into_iter().zip(encodings) {
        _ = match encoding {
            Encoding::Schema(registered) => {
                write!(json, r#","{part}_schema_id":{}"#, registered.id)
            }
            _ => write!(json, r#","{part}_schema_id":null"#),
        };
    }
    json.push(b'}');
    (status, json)
}
