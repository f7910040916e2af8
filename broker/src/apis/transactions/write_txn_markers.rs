//! WriteTxnMarkers (KIP-98): ends transactions in the partitions that this broker leads. It is sent
//! by transaction coordinators, and by administrators who abort a hanging transaction (KIP-664).

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_storage::TransactionVersion;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use serde_json::json;

use crate::apis::{Handled, Request, ResponseAction, Started, transactions};
use crate::markers::{self, Marker};

/// The client id of the inter-broker client.
const BROKER_CLIENT_ID: &str = "ringlane";

/// Starts all appends in order. Their replication overlaps, also with that of later requests.
pub(crate) async fn handle(request: Request) -> Handled {
    let message: WriteTxnMarkersRequest = request.decode()?;
    if !request.is_allowed(Operation::Alter, Resource::CLUSTER)
        && let Err(error_code) = request.require(Operation::ClusterAction, Resource::CLUSTER)
    {
        let mut codes = std::iter::repeat(error_code);
        let markers = message.markers.iter().map(|marker| result(marker, &mut codes)).collect();
        return request.answer(&WriteTxnMarkersResponse { markers });
    }
    let mut replies = Vec::new();
    for message in &message.markers {
        let marker = marker(message);
        for topic in &message.topics {
            for index in topic.partition_indexes.iter().copied().map(PartitionIndex) {
                replies.push(markers::submit(&request.shard, topic.name, index, marker).await);
            }
        }
    }
    Ok(Started::Waiting(Box::pin(async move {
        let mut codes = Vec::with_capacity(replies.len());
        for reply in replies {
            codes.push(reply.await);
        }
        let Ok(message) = request.decode::<WriteTxnMarkersRequest<'_>>() else {
            return ResponseAction::Close(
                "internal error: the request could not be decoded a second time".into(),
            );
        };
        let mut codes = codes.into_iter();
        let markers = message.markers.iter().map(|marker| result(marker, &mut codes)).collect();
        let response = WriteTxnMarkersResponse { markers };
        audit(&request, &message, &response);
        request.respond_later(&response)
    })))
}

/// Records the markers of administrators. Those of coordinators are routine.
fn audit(request: &Request, message: &WriteTxnMarkersRequest, response: &WriteTxnMarkersResponse) {
    if &*request.client_id == BROKER_CLIENT_ID
        && request.is_allowed(Operation::ClusterAction, Resource::CLUSTER)
    {
        return;
    }
    for (marker, result) in message.markers.iter().zip(&response.markers) {
        let (id, commit) = (marker.producer_id, marker.transaction_result);
        for topic in &result.topics {
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let details = || json!({ "partition": index, "producer_id": id, "commit": commit });
                request.audit(Resource::topic(topic.name), partition.error_code, details);
            }
        }
    }
}

fn marker(message: &WritableTxnMarker<'_>) -> Marker {
    Marker {
        producer: transactions::producer(message.producer_id, message.producer_epoch),
        committed: message.transaction_result,
        coordinator_epoch: message.coordinator_epoch,
        version: match message.transaction_version {
            2.. => TransactionVersion::V2,
            _ => TransactionVersion::V1,
        },
    }
}

fn result<'a>(
    message: &WritableTxnMarker<'a>,
    codes: &mut impl Iterator<Item = ErrorCode>,
) -> WritableTxnMarkerResult<'a> {
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partition_indexes.iter().zip(&mut *codes);
        let partitions = partitions.map(|(&partition_index, error_code)| {
            WritableTxnMarkerPartitionResult { partition_index, error_code }
        });
        WritableTxnMarkerTopicResult { name: topic.name, partitions: partitions.collect() }
    });
    WritableTxnMarkerResult { producer_id: message.producer_id, topics: topics.collect() }
}
