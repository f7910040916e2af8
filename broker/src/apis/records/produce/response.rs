//! Builds the response to a produce.

use ringlane_wire::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use ringlane_wire::{ErrorCode, Records, Uuid};

use super::result::ProduceResult;
use crate::apis::{Answer, Request, error_versions, topics, traffic};
use crate::cluster::nodes::Hints;

/// From this version on a response names new leaders (KIP-951).
const HINTS_FROM: i16 = 10;

/// A topic of the request, as the response names it.
pub(super) struct RequestedTopic {
    name: String,
    topic_id: Uuid,
    /// The index of each partition, and the bytes of its batch.
    partitions: Vec<(i32, usize)>,
}

impl RequestedTopic {
    pub(super) fn of(topic: &TopicProduceData) -> Self {
        let partitions = topic.partition_data.iter().map(|partition| match &partition.records {
            Some(Records::Borrowed(bytes)) => (partition.index, bytes.len()),
            _ => (partition.index, 0),
        });
        let partitions = partitions.collect();
        Self { name: topic.name.to_owned(), topic_id: topic.topic_id, partitions }
    }
}

/// Returns the response, in the order of the request. With acks=0 there is none, so an error closes
/// the connection: the only way to make such a producer look at its metadata again.
pub(super) fn build(
    request: &Request,
    acks: i16,
    asked: &[RequestedTopic],
    slots: Vec<Option<ProduceResult>>,
) -> Answer {
    let slots: Vec<ProduceResult> =
        slots.into_iter().map(|slot| slot.expect("every partition has a result")).collect();
    count_traffic(request, asked, &slots);
    if acks == 0 {
        let failed = slots.iter().find(|produced| produced.error_code != ErrorCode::NONE);
        return match failed {
            Some(produced) => {
                Answer::Close(format!("a produce with acks=0 failed: {}", produced.error_code))
            }
            None => Answer::Nothing,
        };
    }
    let image = request.shard.image.borrow();
    let gives_hints =
        request.version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    let mut produced = slots.iter();
    let mut responses = Vec::with_capacity(asked.len());
    for topic in asked {
        let find = || topics::named(&image, request.version, &topic.name, topic.topic_id).ok();
        let mut partition_responses = Vec::with_capacity(topic.partitions.len());
        for (&(index, _), produced) in topic.partitions.iter().zip(&mut produced) {
            let mut response = partition_response(index, produced);
            response.error_code = error_versions::known(request, response.error_code);
            if produced.error_code != ErrorCode::NONE
                && let Some(hint) = hints.of(produced.error_code, find(), index)
            {
                response.current_leader =
                    LeaderIdAndEpoch { leader_id: hint.leader_id, leader_epoch: hint.leader_epoch };
            }
            partition_responses.push(response);
        }
        let (name, topic_id) = (topic.name.as_str(), topic.topic_id);
        responses.push(TopicProduceResponse { name, topic_id, partition_responses });
    }
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let node_endpoints = node_endpoints.collect();
    request.answer_later(&ProduceResponse { responses, node_endpoints, ..Default::default() })
}

fn count_traffic(request: &Request, asked: &[RequestedTopic], results: &[ProduceResult]) {
    let partitions =
        asked.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    for ((topic, &(index, bytes)), result) in partitions.zip(results) {
        if let Some((key, records)) = result.appended {
            traffic::count_produced(request, key, bytes as u64, records);
        } else {
            let image = request.shard.image.borrow();
            let topic = topics::named(&image, request.version, &topic.name, topic.topic_id);
            traffic::count_partition_error(request, topic.ok(), index);
        }
    }
}

fn partition_response(index: i32, produced: &ProduceResult) -> PartitionProduceResponse<'_> {
    let record_errors =
        produced.record_errors.iter().map(|(batch_index, message)| BatchIndexAndErrorMessage {
            batch_index: *batch_index,
            batch_index_error_message: message.as_deref(),
        });
    PartitionProduceResponse {
        index,
        error_code: produced.error_code,
        base_offset: produced.base_offset,
        log_append_time_ms: produced.log_append_time_ms,
        log_start_offset: produced.log_start_offset,
        record_errors: record_errors.collect(),
        error_message: produced.message.as_deref(),
        ..Default::default()
    }
}
