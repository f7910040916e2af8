//! Builds the responses to ShareFetch and ShareAcknowledge, with hints at new leaders (KIP-951).

use ringlane_controller::ClusterImage;
use ringlane_share::partition::Acquired;
use ringlane_sorted::SortedMap;
use ringlane_wire::messages::{share_acknowledge as acknowledge, share_fetch as fetch};
use ringlane_wire::{ErrorCode, Uuid};

use super::acknowledgements::Outcome;
use crate::apis::spans::{self, Spans};
use crate::apis::{Request, ResponseAction, traffic};
use crate::cluster::nodes::{Hint, Hints};
use crate::partition::{Batches, PartitionKey};

/// The partitions of a ShareFetch response.
pub(super) type Fetched = SortedMap<PartitionKey, FetchedPartition>;

#[derive(Default)]
pub(super) struct FetchedPartition {
    pub(super) error: Option<ErrorCode>,
    pub(super) acknowledged: Option<Outcome>,
    pub(super) batches: Batches,
    pub(super) acquired: Vec<Acquired>,
}

pub(super) fn fetched(request: &Request, lock_ms: i32, partitions: Fetched) -> ResponseAction {
    let image = request.shard.image.current();
    let (mut hints, mut spans) = (hints(request, &image), Spans::default());
    let partitions = partitions.into_iter().map(|(key, result)| {
        let error = result.error.or(result.acknowledged.map(|outcome| outcome.0));
        if result.error.is_some_and(|error| error != ErrorCode::NONE) {
            traffic::count_partition_error(
                request,
                image.topic_by_id(key.0).map(|it| &**it),
                key.1.0,
            );
        } else if result.batches.len() > 0 {
            traffic::count_fetched(request, (key, &mut None), result.batches.len(), false);
        }
        (key, fetched_partition(key, hint(&mut hints, &image, key, error), result, &mut spans))
    });
    let topics = by_topic(partitions).into_iter();
    let topics = topics
        .map(|(topic_id, partitions)| fetch::ShareFetchableTopicResponse { topic_id, partitions });
    let nodes = hints.nodes().map(|node| fetch::NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: node.endpoint.port.into(),
        rack: node.rack,
    });
    let response = fetch::ShareFetchResponse {
        acquisition_lock_timeout_ms: lock_ms,
        responses: topics.collect(),
        node_endpoints: nodes.collect(),
        ..Default::default()
    };
    spans::answer(request, &response, spans)
}

fn fetched_partition(
    key: PartitionKey,
    Hint { leader_id, leader_epoch }: Hint,
    result: FetchedPartition,
    spans: &mut Spans,
) -> fetch::PartitionData<'static> {
    let acquired = result.acquired.iter().map(|range| fetch::AcquiredRecords {
        first_offset: range.offsets.start.0,
        last_offset: range.offsets.end.0 - 1,
        delivery_count: range.delivery_count,
    });
    let acknowledged = result.acknowledged.unwrap_or((ErrorCode::NONE, None));
    fetch::PartitionData {
        partition_index: key.1.0,
        error_code: result.error.unwrap_or(ErrorCode::NONE),
        error_message: result.error.map(ErrorCode::message),
        acknowledge_error_code: acknowledged.0,
        acknowledge_error_message: acknowledged.1,
        current_leader: fetch::LeaderIdAndEpoch { leader_id, leader_epoch },
        acquired_records: acquired.collect(),
        records: spans.place(result.batches),
    }
}

pub(super) fn acknowledged(
    request: &Request,
    lock_ms: i32,
    outcomes: impl Iterator<Item = (PartitionKey, Outcome)>,
) -> ResponseAction {
    use acknowledge::{LeaderIdAndEpoch, PartitionData, ShareAcknowledgeTopicResponse as Topic};
    let image = request.shard.image.current();
    let mut hints = hints(request, &image);
    let partitions = outcomes.map(|(key, (error_code, error_message))| {
        let Hint { leader_id, leader_epoch } = hint(&mut hints, &image, key, Some(error_code));
        let current_leader = LeaderIdAndEpoch { leader_id, leader_epoch };
        (key, PartitionData { partition_index: key.1.0, error_code, error_message, current_leader })
    });
    let topics = by_topic(partitions).into_iter();
    let nodes = hints.nodes().map(|node| acknowledge::NodeEndpoint {
        node_id: node.id,
        host: &node.endpoint.host,
        port: node.endpoint.port.into(),
        rack: node.rack,
    });
    request.respond_later(&acknowledge::ShareAcknowledgeResponse {
        acquisition_lock_timeout_ms: lock_ms,
        responses: topics.map(|(topic_id, partitions)| Topic { topic_id, partitions }).collect(),
        node_endpoints: nodes.collect(),
        ..Default::default()
    })
}

fn hints<'a>(request: &'a Request, image: &'a ClusterImage) -> Hints<'a> {
    Hints::new(image, &request.listener, !request.shard.cluster.isolation.is_isolated())
}

fn hint(
    hints: &mut Hints,
    image: &ClusterImage,
    key: PartitionKey,
    error: Option<ErrorCode>,
) -> Hint {
    let topic = || image.topic_by_id(key.0).map(|topic| &**topic);
    let hint = error.and_then(|error| hints.of(error, topic(), key.1.0));
    hint.unwrap_or(Hint { leader_id: -1, leader_epoch: -1 })
}

/// Groups partitions that are in order.
fn by_topic<T>(partitions: impl Iterator<Item = (PartitionKey, T)>) -> Vec<(Uuid, Vec<T>)> {
    let mut topics: Vec<(Uuid, Vec<T>)> = Vec::new();
    for ((topic, _), partition) in partitions {
        match topics.last_mut().filter(|last| last.0 == Uuid(topic.0)) {
            Some(last) => last.1.push(partition),
            None => topics.push((Uuid(topic.0), vec![partition])),
        }
    }
    topics
}
