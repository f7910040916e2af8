//! Fetches records and lists offsets at a source.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{Offset, ProducerId};
use ringlane_client::Error as ClientError;
use ringlane_client::manage::{self, Call};
use ringlane_client::{Connection, ResponseFrame};
use ringlane_wire::messages::ManageRequest;
use ringlane_wire::messages::fetch::{FetchPartition, FetchTopic, PartitionData};
use ringlane_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use ringlane_wire::messages::{FetchRequest, ListOffsetsRequest};
use ringlane_wire::{ErrorCode, Uuid};

use super::{Leader, Purpose, Source, SourceTopic, call, version};
use crate::append_times::{AppendAges, DescribeAppendTimes};
use crate::error::{Error, Result};
use crate::join::join_all;
use crate::legacy;

/// The first version of Fetch that checks the last fetched epoch, and the last with topic names.
const FETCH_BY_NAME: i16 = 12;
const FETCH_BY_ID: i16 = 13;

/// A source partition and its leader.
#[derive(Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) topic: &'a str,
    pub(crate) id: Uuid,
    pub(crate) index: i32,
    pub(crate) leader: Leader,
}

impl<'a> Target<'a> {
    pub(crate) fn new(name: &'a str, topic: Option<&SourceTopic>, index: i32) -> Result<Self> {
        let code = topic.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |topic| topic.error_code);
        let code = if code.is_none() { ErrorCode::LEADER_NOT_AVAILABLE } else { code };
        let found = topic.and_then(|topic| Some((topic.id, topic.leader(index)?)));
        let (id, leader) = found.ok_or_else(|| partition_error(name, index, code))?;
        Ok(Self { topic: name, id, index, leader })
    }

    pub(crate) fn check(&self, code: ErrorCode) -> Result<()> {
        if code.is_none() { Ok(()) } else { Err(partition_error(self.topic, self.index, code)) }
    }
}

fn partition_error(topic: &str, index: i32, code: ErrorCode) -> Error {
    let is_denied = code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    let remedy = if is_denied { "; allow the mirror's user Read on the topic" } else { "" };
    Error::Source(format!("{topic}-{index}: {}{remedy}", code.name()))
}

/// One partition of a fetch.
#[derive(Clone, Copy)]
pub(crate) struct Read<'a> {
    pub(crate) target: Target<'a>,
    pub(crate) offset: i64,
    /// The source's epoch of the batch before `offset`, or -1.
    pub(crate) last_epoch: i32,
    pub(crate) bytes_max: usize,
}

#[derive(Clone, Copy)]
pub(crate) struct FetchOptions {
    pub(crate) bytes_max: usize,
    pub(crate) wait: Duration,
    pub(crate) read_committed: bool,
}

/// One partition of a fetch's response.
pub(crate) struct Fetched {
    pub(crate) error_code: ErrorCode,
    pub(crate) start: i64,
    pub(crate) high_watermark: i64,
    /// Where the last epoch ends, if the source's log does not agree with the request.
    pub(crate) diverging: Option<i64>,
    pub(crate) batches: Bytes,
    pub(crate) aborted: Vec<(Offset, ProducerId)>,
}

impl Fetched {
    fn new(answer: &ResponseFrame, data: &PartitionData<'_>) -> Self {
        let batches = data.records.as_ref().and_then(|records| records.parts().next());
        let aborted = data.aborted_transactions.iter().flatten();
        Self {
            error_code: data.error_code,
            start: data.log_start_offset,
            high_watermark: data.high_watermark,
            diverging: Some(data.diverging_epoch.end_offset).filter(|end| *end >= 0),
            batches: answer.frame().slice_ref(batches.unwrap_or_default()),
            aborted: aborted
                .map(|it| (Offset(it.first_offset), ProducerId(it.producer_id)))
                .collect(),
        }
    }
}

/// Returns a result for each read, and the pause that the source's quota demands. A throttled
/// response has no results. Messages of old formats arrive as batches.
pub(crate) async fn fetch(
    source: &Source,
    connection: &Connection,
    reads: &[Read<'_>],
    options: FetchOptions,
) -> Result<(Vec<Option<Fetched>>, Duration)> {
    let has_ids = reads.iter().all(|read| !read.target.id.is_zero());
    let wanted = if has_ids { FETCH_BY_ID } else { FETCH_BY_NAME };
    let version = version::<FetchRequest<'_>>(connection, wanted)?;
    let answer = connection.call_in(version, &fetch_request(reads, options, version)).await?;
    let response = answer.decode::<FetchRequest<'_>>()?;
    answer.check(response.error_code, "", None)?;
    let mut found = BTreeMap::new();
    for topic in &response.responses {
        let partitions = topic.partitions.iter();
        found.extend(partitions.map(|it| ((topic.topic, topic.topic_id, it.partition_index), it)));
    }
    let results = reads.iter().map(|read| {
        let Target { topic, id, index, .. } = read.target;
        let key = if version < FETCH_BY_ID { (topic, Uuid::ZERO, index) } else { ("", id, index) };
        found.get(&key).map(|data| Fetched::new(&answer, data))
    });
    let mut results: Vec<_> = results.collect();
    for fetched in results.iter_mut().flatten().filter(|it| legacy::has_messages(&it.batches)) {
        let messages = fetched.batches.clone();
        let converted = source.reactor.compute(move || legacy::convert(&messages)).await;
        fetched.batches = converted.map_err(Error::unavailable)?.into();
    }
    Ok((results, Duration::from_millis(response.throttle_time_ms.max(0) as u64)))
}

/// Returns when the leader on `connection` appended the batches of these responses. A source that
/// does not say so goes by their timestamps.
pub(crate) async fn append_ages(
    connection: &Connection,
    responses: &[(&Read<'_>, &Fetched)],
) -> Result<Vec<AppendAges>> {
    let mut all = Vec::with_capacity(responses.len());
    let topics = responses.chunk_by(|a, b| a.0.target.topic == b.0.target.topic);
    for part in topics.flat_map(|all| all.chunks(DescribeAppendTimes::PARTITIONS_MAX)) {
        let topic = part[0].0.target.topic.to_owned();
        let partitions = part.iter().map(|(read, _)| read.target.index).collect();
        let body = manage::encode(&DescribeAppendTimes { topic, partitions })?;
        let request = ManageRequest { name: DescribeAppendTimes::NAME, body: &body };
        let answer = connection.call(&request).await;
        let found = answer.and_then(|answer| manage::decode::<DescribeAppendTimes>(&answer));
        let by_timestamps = |it: &Fetched| Some(AppendAges { end: it.high_watermark, ages: None });
        let by_timestamps = || part.iter().map(|(_, fetched)| by_timestamps(fetched)).collect();
        let mut found = match found {
            Err(ClientError::Unsupported { .. }) => by_timestamps(),
            Err(ClientError::Refused(it)) if it.code == ErrorCode::UNSUPPORTED_VERSION => {
                by_timestamps()
            }
            found => found?,
        }
        .into_iter();
        for (Read { target, .. }, _) in part {
            let moved = ErrorCode::NOT_LEADER_OR_FOLLOWER;
            let ages = found.next().flatten();
            all.push(ages.ok_or_else(|| partition_error(target.topic, target.index, moved))?);
        }
    }
    Ok(all)
}

fn fetch_request<'a>(reads: &[Read<'a>], options: FetchOptions, version: i16) -> FetchRequest<'a> {
    let partition = |read: &Read<'_>| FetchPartition {
        partition: read.target.index,
        current_leader_epoch: read.target.leader.epoch,
        fetch_offset: read.offset,
        last_fetched_epoch: if version < FETCH_BY_NAME { -1 } else { read.last_epoch },
        partition_max_bytes: read.bytes_max as i32,
        ..Default::default()
    };
    let topics = reads.chunk_by(|a, b| a.target.topic == b.target.topic).map(|reads| FetchTopic {
        topic: reads[0].target.topic,
        topic_id: reads[0].target.id,
        partitions: reads.iter().map(partition).collect(),
    });
    FetchRequest {
        max_wait_ms: options.wait.as_millis() as i32,
        min_bytes: 1,
        max_bytes: options.bytes_max as i32,
        isolation_level: options.read_committed.into(),
        topics: topics.collect(),
        ..Default::default()
    }
}

/// Reads one partition up to its last stable offset or its high watermark.
pub(crate) async fn read(
    source: &Source,
    target: Target<'_>,
    offset: i64,
    until: Bound,
    bytes_max: usize,
) -> Result<Fetched> {
    let connection = source.node(Purpose::Fetch, target.leader.node).await?;
    let read_committed = until == Bound::LastStable;
    let options = FetchOptions { bytes_max, wait: Duration::ZERO, read_committed };
    let read = Read { target, offset, last_epoch: -1, bytes_max };
    let (mut results, pause) = fetch(source, &connection, &[read], options).await?;
    source.reactor.sleep(pause).await;
    let fetched = results.pop().flatten().filter(|it| pause.is_zero() || !it.batches.is_empty());
    let fetched = fetched.ok_or_else(|| {
        Error::Source("the fetch was throttled, because the mirror's quota is exceeded".to_owned())
    })?;
    target.check(fetched.error_code).map(|()| fetched)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    Start,
    /// Earlier records are only in a remote store (KIP-405).
    LocalStart,
    LastStable,
    /// A new leader reports none that is lower than its predecessor's (KIP-207).
    HighWatermark,
}

/// Returns that offset of each target, in order.
pub(crate) async fn list(source: &Source, targets: &[Target<'_>], at: Bound) -> Vec<Result<i64>> {
    let mut by_node: BTreeMap<i32, Vec<Target<'_>>> = BTreeMap::new();
    targets.iter().for_each(|target| by_node.entry(target.leader.node).or_default().push(*target));
    let listed =
        join_all(by_node.values().map(|targets| list_at_leader(source, targets, at))).await;
    let listed: BTreeMap<_, _> = by_node.keys().zip(listed).collect();
    let result = |target: &Target<'_>| {
        let of_node = listed[&target.leader.node].as_ref().map_err(Error::clone)?;
        let found = of_node.get(target.topic).and_then(|of_topic| of_topic.get(&target.index));
        let (code, offset) = *found.unwrap_or(&(ErrorCode::NONE, -1));
        let is_missing = code.is_none() && offset < 0;
        target.check(if is_missing { ErrorCode::OFFSET_NOT_AVAILABLE } else { code })?;
        Ok(offset)
    };
    targets.iter().map(result).collect()
}

/// Returns the log start and the high watermark of each target.
pub(crate) async fn ranges(source: &Source, targets: &[Target<'_>]) -> Vec<Result<(i64, i64)>> {
    let starts = list(source, targets, Bound::Start).await;
    let ends = list(source, targets, Bound::HighWatermark).await;
    starts.into_iter().zip(ends).map(|(start, end)| Ok((start?, end?))).collect()
}

type Listed = BTreeMap<String, BTreeMap<i32, (ErrorCode, i64)>>;

async fn list_at_leader(source: &Source, targets: &[Target<'_>], at: Bound) -> Result<Listed> {
    let mut by_topic: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for target in targets {
        by_topic.entry(target.topic).or_default().push(ListOffsetsPartition {
            partition_index: target.index,
            current_leader_epoch: target.leader.epoch,
            timestamp: match at {
                Bound::Start => -2,
                Bound::LocalStart => -4,
                Bound::LastStable | Bound::HighWatermark => -1,
            },
        });
    }
    let topics =
        by_topic.into_iter().map(|(name, partitions)| ListOffsetsTopic { name, partitions });
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: (at == Bound::LastStable).into(),
        topics: topics.collect(),
        ..Default::default()
    };
    let connection = source.node(Purpose::Control, targets[0].leader.node).await?;
    let version = if at == Bound::LocalStart { 8 } else { 6 };
    let (answer, mut listed) = (call(&connection, version, &request).await?, Listed::new());
    for topic in &answer.decode::<ListOffsetsRequest<'_>>()?.topics {
        let all =
            topic.partitions.iter().map(|it| (it.partition_index, (it.error_code, it.offset)));
        listed.entry(topic.name.to_owned()).or_default().extend(all);
    }
    Ok(listed)
}
