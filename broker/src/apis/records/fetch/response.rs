//! Builds the response to a fetch. Within a session it has only the partitions that changed.

use std::collections::VecDeque;

use ringlane_batch::PartitionIndex;
use ringlane_controller::{BrokerId, ClusterImage, Topic};
use ringlane_reactor::{FileRange, Part};
use ringlane_wire::messages::fetch::{
    EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
    PartitionData,
};
use ringlane_wire::{ErrorCode, Records};

use crate::apis::records::reading::ReadResult;
use crate::apis::{Answer, Request, error_versions, topics, traffic};
use crate::cluster::nodes::{self, Hint, Hints};
use crate::partition::Batches;
use crate::shard::{AskedPartition, FoundPartition, SessionUse};

/// From this version on a response names new leaders (KIP-951).
const HINTS_FROM: i16 = 16;

/// Updates the session and encodes the response. `results` is empty for a throttled fetch.
pub(super) fn build(
    request: &Request,
    session: SessionUse,
    asked: Vec<AskedPartition>,
    results: Vec<ReadResult>,
) -> Answer {
    if session == SessionUse::None {
        return encode(request, 0, asked.iter().zip(results));
    }
    let partitions: Vec<_> = asked.into_iter().zip(results.iter().map(summary)).collect();
    let shard = &request.shard;
    let (now, random) = (shard.reactor.now(), shard.reactor.random_u64());
    let ended = shard.clients.fetch_sessions.borrow_mut().end(session, &partitions, now, random);
    match ended {
        Ok((session_id, has_changed)) => {
            request.peer.fetch_session.set(session_id);
            let all = partitions.iter().map(|(asked, _)| asked).zip(results).zip(has_changed);
            let changed = all.filter(|(_, has_changed)| *has_changed);
            encode(request, session_id, changed.map(|(partition, _)| partition))
        }
        Err(error_code) => {
            request.answer_later(&FetchResponse { error_code, ..Default::default() })
        }
    }
}

fn summary(result: &ReadResult) -> FoundPartition {
    FoundPartition {
        high_watermark: result.high_watermark,
        log_start_offset: result.log_start_offset,
        has_records: result.batches.len() > 0,
        is_urgent: result.is_error_or_redirect(),
    }
}

fn encode<'a>(
    request: &Request,
    session_id: i32,
    partitions: impl Iterator<Item = (&'a AskedPartition, ReadResult)>,
) -> Answer {
    let image = request.shard.image.borrow();
    let gives_hints =
        request.version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    let mut ranges = VecDeque::new();
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    for (asked, found) in partitions {
        let (topic, topic_id) = (&*asked.topic, asked.topic_id);
        let (index, nearest) = (asked.partition.partition, found.nearest);
        let error_code = error_versions::known(request, found.error_code);
        let is_error_or_redirect = found.is_error_or_redirect();
        if let Some(point) = found.seen.filter(|_| found.batches.len() > 0) {
            let is_cold = found.is_from_disk || found.is_remote;
            traffic::count_fetched(request, point.key, found.batches.len(), is_cold);
        }
        let mut data = partition_data(index, error_code, found, &mut ranges);
        if is_error_or_redirect {
            let known = topics::named(&image, request.version, topic, topic_id).ok();
            if error_code != ErrorCode::NONE {
                traffic::count_partition_error(request, known, index);
            }
            data.preferred_read_replica = preferred_read_replica(&image, known, index, nearest);
            if let Some(hint) = hints.of(error_code, known, index) {
                let Hint { leader_id, leader_epoch } = hint;
                data.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
            }
        }
        match responses.last_mut() {
            Some(last) if last.topic == topic && last.topic_id == topic_id => {
                last.partitions.push(data);
            }
            _ => {
                let partitions = vec![data];
                responses.push(FetchableTopicResponse { topic, topic_id, partitions });
            }
        }
    }
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let node_endpoints = node_endpoints.collect();
    let response = FetchResponse { session_id, responses, node_endpoints, ..Default::default() };
    let answer = request.encode_around(&response, |len| {
        let range: FileRange = ranges.pop_front().expect("a range for each place");
        assert_eq!(range.len(), len, "places and ranges come in the same order");
        request.shard.metrics.bytes_spliced.add(len as u64);
        Part::File(range)
    });
    answer.unwrap_or_else(|refusal| Answer::Close(refusal.0))
}

/// Returns the node from which a consumer is to read; -1: from this one.
fn preferred_read_replica(
    image: &ClusterImage,
    topic: Option<&Topic>,
    index: i32,
    nearest: Option<BrokerId>,
) -> i32 {
    let partition = topic.and_then(|topic| topic.partition(PartitionIndex(index)));
    match partition.zip(nearest) {
        Some((partition, broker)) => nodes::replica_node_id(image, partition, broker),
        None => -1,
    }
}

fn partition_data(
    partition_index: i32,
    error_code: ErrorCode,
    found: ReadResult,
    ranges: &mut VecDeque<FileRange>,
) -> PartitionData<'static> {
    let (epoch, end_offset) = found.diverging.unwrap_or((-1, -1));
    let records = match found.batches {
        Batches::Memory(batches) => Records::Parts(batches),
        Batches::File(range) => {
            let len = range.len();
            ranges.push_back(range);
            Records::Elsewhere(len)
        }
    };
    PartitionData {
        partition_index,
        error_code,
        high_watermark: found.high_watermark,
        last_stable_offset: found.last_stable_offset,
        log_start_offset: found.log_start_offset,
        diverging_epoch: EpochEndOffset { epoch, end_offset },
        aborted_transactions: found.aborted,
        records: Some(records),
        ..Default::default()
    }
}
