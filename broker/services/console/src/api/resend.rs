//! Sends a record again, with a new timestamp. For a dead letter, it sends the original.

use std::rc::Rc;

use ringlane_batch::Header;
use ringlane_client::keys::Partitioner;
use ringlane_client::{Client, ProducerRecord, TopicInfo};
use ringlane_http::http::StatusCode;
use serde::Deserialize;
use serde_json::json;

use super::records::{missing, place, producer};
use crate::context::{Context, Reply};
use crate::error::ApiError;
use crate::json::Json;
use crate::records::dead_letter::{HEADER_PREFIX, Origin};
use crate::records::{self, StoredRecord, Uncommitted};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Destination {
    /// By default that of the record, or of a dead letter's original.
    topic: Option<String>,
    partition: Option<i32>,
    partitioner: Option<Partitioner>,
}

struct Plan {
    record: StoredRecord,
    topic: Rc<TopicInfo>,
    partition: Option<i32>,
    /// Why the user may not want it, in sentences.
    doubts: Vec<String>,
}

/// Says what [`resend`] would ask about. It fails with 410 if the record is gone.
pub(super) async fn check(context: Context) -> Reply {
    let Plan { doubts, .. } = plan(&context, &context.body()?).await?;
    Ok(Json::of(&json!({ "doubts": doubts })))
}

pub(super) async fn resend(context: Context) -> Reply {
    let Plan { record: stored, topic, partition, doubts } =
        plan(&context, &context.body()?).await?;
    context.confirm(&doubts)?;
    let headers = stored.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
    let record = ProducerRecord {
        key: stored.key.as_deref(),
        value: stored.value.as_deref(),
        headers: &headers.collect::<Vec<_>>(),
        timestamp: None,
    };
    // A record that was compressed may not fit its topic otherwise.
    let (producer, topic) = (producer(&context), &*topic.name);
    let sending =
        async { producer.send_compressed(topic, partition, &record, stored.codec).await?.await };
    let written = sending.await.map_err(|error| about("write to", topic, error.into()))?;
    Ok(Json::of(
        &json!({ "topic": topic, "partition": written.partition, "offset": written.offset }),
    ))
}

async fn plan(context: &Context, to: &Destination) -> Result<Plan, ApiError> {
    let (client, topic) = (&context.client, context.text("topic")?.to_owned());
    let (partition, offset) = (context.number("partition")?, context.number("offset")?);
    let (mut from, mut doubts) = (Origin { topic, partition, offset }, Vec::new());
    let gone = || ApiError { status: StatusCode::GONE, ..missing() };
    let record = read(client, &from).await?;
    // After the read, so that it is known to come from the topic that the page shows.
    context.topic().await?;
    let mut record = record.ok_or_else(gone)?;
    doubts.extend(transaction_doubt(client, &from, &record).await);
    let headers = record.headers.iter().map(|(name, value)| (&name[..], value.as_deref()));
    if let Some(origin) = Origin::of(headers) {
        record = original(client, &origin, record, &mut doubts).await?;
        from = origin;
    }
    let name = to.topic.as_deref().unwrap_or(&from.topic);
    let topic = current(client, name).await.map_err(|error| about("write to", name, error))?;
    let has_partition = |index| (0..topic.partitions.len() as i32).contains(&index);
    if let Some(index) = to.partition.filter(|index| !has_partition(*index)) {
        return Err(ApiError::invalid(format!("{name} has no partition {index}.")));
    }
    let (partition, doubt) = match (to.partition, to.partitioner) {
        // Its producer has chosen that partition, by whichever rule.
        (None, None) if name == from.topic && has_partition(from.partition) => {
            (Some(from.partition), None)
        }
        chosen => place(client, &topic, record.key.as_deref(), chosen).await,
    };
    doubts.extend(doubt);
    Ok(Plan { record, topic, partition, doubts })
}

/// Returns the record that `letter` stands for. If that is gone, the letter's copy has to do.
async fn original(
    client: &Client,
    origin: &Origin,
    mut letter: StoredRecord,
    doubts: &mut Vec<String>,
) -> Result<StoredRecord, ApiError> {
    let found = read(client, origin).await;
    if letter.key.is_some() || letter.value.is_some() {
        // Only the original is sure to have its headers.
        let is_same = |it: &StoredRecord| (&it.key, &it.value) == (&letter.key, &letter.value);
        let same = match found {
            Err(error) if error.status.is_server_error() => return Err(error),
            found => found.ok().flatten().filter(is_same),
        };
        let Some(same) = same else {
            letter.headers.retain(|(name, _)| !name.starts_with(HEADER_PREFIX));
            return Ok(letter);
        };
        doubts.extend(transaction_doubt(client, origin, &same).await);
        return Ok(same);
    }
    let Origin { topic, partition, offset } = origin;
    let place = format!("offset {offset} of {topic}-{partition}");
    let record = match found {
        Ok(Some(record)) => record,
        Err(error) if error.status != StatusCode::NOT_FOUND => return Err(error),
        _ => {
            let problem =
                format!("This dead letter has no copy, and its original at {place} is gone.");
            return Err(ApiError::new(StatusCode::GONE, problem));
        }
    };
    if record.timestamp_ms > letter.timestamp_ms {
        doubts.push(format!(
            "The record at {place} is newer than its dead letter. If the topic was created again, \
             it is not the original."
        ));
    }
    doubts.extend(transaction_doubt(client, origin, &record).await);
    Ok(record)
}

async fn read(client: &Client, at: &Origin) -> Result<Option<StoredRecord>, ApiError> {
    let reading = async {
        if current(client, &at.topic).await?.partitions.len() <= at.partition as usize {
            return Ok(None);
        }
        records::read_stored(client, (&at.topic, at.partition), at.offset).await
    };
    reading.await.map_err(|error| about("read", &at.topic, error))
}

async fn transaction_doubt(client: &Client, at: &Origin, record: &StoredRecord) -> Option<String> {
    let place = record.is_transactional.then_some((at.partition, at.offset));
    let (_, state) =
        records::uncommitted(client, &at.topic, place.into_iter()).await.pop_first()?;
    let doubt = match state {
        Uncommitted::Aborted => {
            "Its transaction was aborted, but the copy would count as committed."
        }
        Uncommitted::Open => {
            "Its transaction may still be open, so consumers may get it twice, or after an abort."
        }
        Uncommitted::Unknown => "The broker has not said whether its transaction was committed.",
    };
    Some(doubt.to_owned())
}

async fn current(client: &Client, topic: &str) -> Result<Rc<TopicInfo>, ApiError> {
    client.refresh(&[topic]).await?;
    Ok(client.topic(topic).await?)
}

/// A resend concerns up to three topics, and Kafka's errors name none.
fn about(verb: &str, topic: &str, error: ApiError) -> ApiError {
    let message = match error.status {
        StatusCode::NOT_FOUND => format!("The topic {topic} does not exist."),
        _ => format!("Cannot {verb} {topic}: {error}"),
    };
    ApiError { message, ..error }
}
