//! The calls that explain a group's lag (`crate::lag`).

use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_admin::errors::with_message;
use ringlane_client::groups::lag::{ExplainLag, FindUnread, PartitionLag, Unread};
use ringlane_coordinator::group::{Effects, Groups, Position};

use super::preconditions::Failure;
use crate::apis::{Request, groups};
use crate::lag;

const TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn explain(
    request: &Request,
    call: ExplainLag,
) -> Result<Vec<PartitionLag>, Failure> {
    let (shard, id) = (&request.shard, call.group.clone());
    request.require(Operation::Describe, Resource::group(&id)).map_err(with_message)?;
    let read = move |all: &mut Groups, _| (all.positions(&id), Effects::default());
    let mut positions = groups::with(shard, &call.group, read).await.map_err(with_message)?;
    positions.extend(call.share_starts.into_iter().map(|(topic, partition, offset)| Position {
        topic,
        partition,
        offset,
        times_ms: None,
        has_reader: false,
    }));
    positions.retain(|it| request.is_allowed(Operation::Describe, Resource::topic(&it.topic)));
    let deadline = shard.reactor.now() + TIMEOUT;
    let mut rows = lag::explain(shard, vec![positions], deadline).await.concat();
    // Kafka names a partition's producers only to those who may read it.
    let is_operator = request.is_allowed(Operation::Describe, Resource::CLUSTER);
    for PartitionLag { at: (topic, ..), lag, .. } in &mut rows {
        if let Some(id) = &mut lag.blocking_producer_id
            && !is_operator
            && !request.is_allowed(Operation::Read, Resource::topic(topic))
        {
            *id = -1;
        }
    }
    Ok(rows)
}

pub(super) async fn unread(
    request: &Request,
    call: FindUnread,
) -> Result<Vec<Option<Unread>>, Failure> {
    Ok(lag::find_unread(&request.shard, call).await)
}
