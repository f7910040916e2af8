//! A single fetch of one partition, for random access. Nothing is prefetched or retried.

use std::ops::Range;

use bytes::Bytes;
use ringlane_batch::{BatchError, batches};
use ringlane_wire::Records;
use ringlane_wire::messages::FetchRequest;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic};

use super::ConsumerConfig;
use super::aborted::{self, Walk};
use crate::client::Client;
use crate::error::Error;
use crate::offsets::no_leader;

/// Consecutive batches of a partition. They can be decoded on another thread.
#[derive(Clone, Debug)]
pub struct Extent {
    /// The offsets that the response covers. They may start before the requested one, and are empty
    /// if no batch came.
    pub offsets: Range<i64>,
    /// Each batch that a consumer would see, with its offsets. Checksums are not verified.
    pub batches: Vec<(Range<i64>, Bytes)>,
    /// The size of all batches in the response.
    pub len_bytes: usize,
}

/// Fetches from `offset`, with the sizes, the wait and the isolation of `config`.
///
/// # Errors
/// The leader is unknown or unreachable, or it returns an error or a malformed batch.
pub async fn fetch_once(
    client: &Client,
    config: &ConsumerConfig,
    (topic, partition): (&str, i32),
    offset: i64,
) -> Result<Extent, Error> {
    let topic_id = client.topic(topic).await?.id;
    let leader =
        client.known_leader(topic, partition).ok_or_else(|| no_leader(topic, partition))?;
    let (fetch_offset, partition_max_bytes) = (offset, config.partition_max_bytes);
    let wanted =
        FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() };
    let request = FetchRequest {
        max_wait_ms: i32::try_from(config.max_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.min_bytes,
        max_bytes: partition_max_bytes,
        isolation_level: config.isolation as i8,
        topics: vec![FetchTopic { topic, topic_id, partitions: vec![wanted] }],
        ..Default::default()
    };
    let answer = client.connection(leader).await?.call_patiently(&request, config.max_wait).await?;
    let (response, place) = (answer.decode::<FetchRequest<'_>>()?, format!("{topic}-{partition}"));
    answer.check(response.error_code, &place, None)?;
    let mut extent = Extent { offsets: offset..offset, batches: Vec::new(), len_bytes: 0 };
    // A throttled fetch has no partitions.
    if let Some(data) = response.responses.first().and_then(|topic| topic.partitions.first()) {
        answer.check(data.error_code, &place, None)?;
        if let Some(Records::Borrowed(records)) = &data.records {
            let aborted = aborted::in_order(data.aborted_transactions.as_deref());
            let added = extent.add(&answer.frame().slice_ref(records), Walk::new(&aborted));
            added.map_err(|error| Error::Data { place, reason: error.to_string() })?;
        }
    }
    Ok(extent)
}

impl Extent {
    fn add(&mut self, records: &Bytes, mut walk: Walk<'_>) -> Result<(), BatchError> {
        for batch in batches(records) {
            // A fetch ends at its byte limit, which may be inside a batch (KIP-74).
            if matches!(batch, Err(BatchError::Truncated { .. })) && self.len_bytes > 0 {
                break;
            }
            let batch = batch?;
            let offsets = batch.base_offset().0..batch.last_offset().0.saturating_add(1);
            self.offsets = self.offsets.start.min(offsets.start)..self.offsets.end.max(offsets.end);
            if walk.is_for_reader(&batch) {
                let bytes = records.slice(self.len_bytes..self.len_bytes + batch.len());
                self.batches.push((offsets, bytes));
            }
            self.len_bytes += batch.len();
        }
        Ok(())
    }
}
