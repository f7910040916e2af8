//! Makes sure that no other broker leads in this one's place. A broker that is cut off does not
//! hear of its successor, and clients may still reach it: what it knows may be outdated.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::LeaderEpoch;
use ringlane_controller::{BrokerId, Endpoint};
use ringlane_reactor::{Notify, join_all, race};
use ringlane_sorted::SortedSet;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::OffsetForLeaderEpochRequest;
use ringlane_wire::messages::describe_topic_partitions::{
    Cursor, DescribeTopicPartitionsRequest, TopicRequest,
};
use ringlane_wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::partition::Partition;
use crate::peers;
use crate::shard::Shard;

/// How long another broker may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// How long the controller may take, which needs several round trips.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(2);

/// The version of OffsetForLeaderEpoch in which brokers ask each other.
const VERSION: i16 = 4;

/// Returns whether nobody else has led the partition when this was called. Asks the replicas that
/// could be elected, or the controller if too many of them are fenced.
pub(crate) async fn is_latest_leader(shard: &Rc<Shard>, partition: &Partition) -> bool {
    let (epoch, image) = (partition.leader_epoch(), shard.image.current());
    let state = image.topic_by_id(partition.key.0).and_then(|it| it.partition(partition.key.1));
    let elr = state.into_iter().flat_map(|state| state.elr.iter().copied());
    let mut candidates: SortedSet<BrokerId> =
        partition.others_in_sync().into_iter().chain(elr).collect();
    candidates.remove(&shard.broker());
    // Under quorum commit, an election needs more replicas than those that are spared.
    let needed = candidates.len().saturating_sub(partition.spared_confirmations());
    candidates.retain(|broker| image.is_live(*broker));
    let is_confirmed = if candidates.len() >= needed {
        collect_confirmations(shard, partition, epoch, candidates, needed).await
    } else {
        // A fenced replica may still be down, or may have returned and been elected.
        let caught_up = Box::pin(super::catch_up(shard));
        matches!(shard.reactor.timeout(CONTROLLER_TIMEOUT, caught_up).await, Ok(Ok(())))
    };
    is_confirmed && partition.leads() && partition.leader_epoch() == epoch
}

/// Asks all `candidates`. Returns true as soon as `needed` of them know of no later epoch.
async fn collect_confirmations(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
    candidates: SortedSet<BrokerId>,
    needed: usize,
) -> bool {
    let missing = &Cell::new(needed);
    let confirmed = &Notify::new();
    let ask = |broker| async move {
        if knows_no_later(shard, partition, epoch, broker).await {
            missing.set(missing.get().saturating_sub(1));
        }
        if missing.get() == 0 {
            confirmed.notify_all();
        }
    };
    let responses = join_all(Vec::from_iter(candidates.into_iter().map(ask).map(Box::pin)));
    race(confirmed.notified(), responses).await;
    missing.get() == 0
}

/// Returns whether `broker` says that it has heard of no leader after that of `epoch`.
async fn knows_no_later(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
    broker: BrokerId,
) -> bool {
    let image = shard.image.current();
    let Some(endpoint) = peers::endpoint(&image, &shard.config, broker, None) else { return false };
    let ask = async {
        // The response to the second request is always an error, which brokers of release 0.5.0
        // count in their metrics. So it is sent only if the first one does not decide.
        match describe_epoch(shard, partition, broker, endpoint).await {
            Err(_) => false,
            Ok(Some(known)) if known >= epoch => known == epoch,
            Ok(_) => follows(shard, partition, epoch, broker, endpoint).await,
        }
    };
    shard.reactor.timeout(ANSWER_MAX, Box::pin(ask)).await.unwrap_or(false)
}

/// Returns the partition's leader epoch in the image of `broker`, if that tells it.
async fn describe_epoch(
    shard: &Shard,
    partition: &Partition,
    broker: BrokerId,
    endpoint: &Endpoint,
) -> Result<Option<LeaderEpoch>, ringlane_client::Error> {
    let is_denied = &shard.cluster.is_denied_describe;
    if is_denied.get() {
        return Ok(None);
    }
    let (topic_id, index) = partition.key;
    let request = DescribeTopicPartitionsRequest {
        topics: vec![TopicRequest { name: &partition.topic }],
        response_partition_limit: 1,
        cursor: Some(Cursor { topic_name: &partition.topic, partition_index: index.0 }),
    };
    let frame = shard.cluster.leadership_client.call(shard, broker, endpoint, 0, &request).await?;
    let response = frame.decode::<DescribeTopicPartitionsRequest<'_>>()?;
    let Some(topic) = response.topics.first() else { return Ok(None) };
    if topic.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
        is_denied.set(true);
    }
    let found = topic.partitions.first().filter(|_| topic.topic_id.0 == topic_id.0);
    Ok(found.map(|found| LeaderEpoch(found.leader_epoch)))
}

/// Returns whether `broker` follows in `epoch`, or has not heard of it yet.
async fn follows(
    shard: &Shard,
    partition: &Partition,
    epoch: LeaderEpoch,
    broker: BrokerId,
    endpoint: &Endpoint,
) -> bool {
    let asked = OffsetForLeaderPartition {
        partition: partition.key.1.0,
        current_leader_epoch: epoch.0,
        leader_epoch: epoch.0,
    };
    let topic = OffsetForLeaderTopic { topic: &partition.topic, partitions: vec![asked] };
    let request = OffsetForLeaderEpochRequest { topics: vec![topic], replica_id: shard.broker().0 };
    let answer = shard.cluster.leadership_client.call(shard, broker, endpoint, VERSION, &request);
    let Ok(answer) = answer.await else { return false };
    let Ok(response) = answer.decode::<OffsetForLeaderEpochRequest<'_>>() else { return false };
    let mut answers = response.topics.iter().flat_map(|topic| &topic.partitions);
    let follows = [ErrorCode::NOT_LEADER_OR_FOLLOWER, ErrorCode::UNKNOWN_LEADER_EPOCH];
    answers.next().is_some_and(|answer| follows.contains(&answer.error_code))
}
