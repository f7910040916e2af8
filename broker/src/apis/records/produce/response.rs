//! Builds the response to a produce.

use bytes::BytesMut;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
};
use ringlane_wire::streaming::ProduceResponseWriter;

use super::result::ProduceResult;
use super::routing::Requested;
use crate::apis::{Request, ResponseAction, error_versions, topics, traffic};
use crate::cluster::nodes::{Hint, Hints};

/// From this version on a response names new leaders (KIP-951).
const HINTS_FROM: i16 = 10;

/// Room for the responses to a few produces of one partition each.
const BUFFER_BYTES_MIN: usize = 256;

/// Appends the response to `buffer`. `results` has one for each slot. With acks=0 there is no
/// response, so an error closes the connection: the only way to make such a producer look at its
/// metadata again.
pub(super) fn write(
    request: &Request,
    acks: i16,
    requested: &Requested,
    results: &[(usize, ProduceResult)],
    buffer: &mut BytesMut,
) -> ResponseAction {
    assert_eq!(results.len(), requested.partitions.len(), "every partition has a result");
    count_traffic(request, requested, results);
    if acks == 0 {
        request.exempt_time();
        let mut codes = results.iter().map(|(_, result)| result.error_code);
        return codes
            .find(|code| *code != ErrorCode::NONE)
            .map_or(ResponseAction::Nothing, |code| {
                ResponseAction::Close(format!("a produce with acks=0 failed: {code}"))
            });
    }
    let (image, version) = (request.shard.image.borrow(), request.version);
    let gives_hints = version >= HINTS_FROM && !request.shard.cluster.isolation.is_isolated();
    let mut hints = Hints::new(&image, &request.listener, gives_hints);
    if buffer.capacity() == 0 {
        *buffer = BytesMut::with_capacity(BUFFER_BYTES_MIN);
    }
    let topics = requested.topics();
    let mut w = ProduceResponseWriter::new(buffer, version, request.correlation_id, topics.len());
    for (name, topic_id, slots) in topics {
        w.topic(name, topic_id, slots.len());
        for slot in slots {
            let (index, produced) = (requested.partitions[slot].index, &results[slot].1);
            let mut response = partition_response(index, produced);
            if produced.error_code != ErrorCode::NONE {
                response.error_code = error_versions::known(request, produced.error_code);
                let topic = topics::named(&image, version, name, topic_id).ok();
                if let Some(Hint { leader_id, leader_epoch }) =
                    hints.of(produced.error_code, topic, index)
                {
                    response.current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
                }
            }
            w.partition(&response);
        }
    }
    hints.name_all_if(|| request.peer.software.borrow().is_franz_go());
    let node_endpoints = hints.nodes().map(|node| NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: i32::from(node.endpoint.port),
        rack: node.rack,
    });
    let pause_ms = request.throttle_time_ms();
    let finished = w.finish(pause_ms, node_endpoints.collect());
    request.sent(finished.map(|errors| (ResponseAction::Buffered, errors)), pause_ms)
}

fn count_traffic(request: &Request, requested: &Requested, results: &[(usize, ProduceResult)]) {
    for (name, topic_id, slots) in requested.topics() {
        for slot in slots {
            let partition = &requested.partitions[slot];
            if let Some((key, records)) = results[slot].1.appended {
                traffic::count_produced(request, key, partition.records.len() as u64, records);
            } else {
                let image = request.shard.image.borrow();
                let topic = topics::named(&image, request.version, name, topic_id);
                traffic::count_partition_error(request, topic.ok(), partition.index);
            }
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
