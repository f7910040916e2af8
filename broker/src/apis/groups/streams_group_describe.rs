//! StreamsGroupDescribe (KIP-1071): streams groups with their topology, members and tasks.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::streams::{self, Description};
use ringlane_coordinator::group::{Effects, Error, Groups};
use ringlane_sorted::SortedSet;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};

use crate::apis::{Handled, Request, groups};
use crate::cluster::features;

/// What is known of a group's processor graph (KIP-1331).
const NOT_REQUESTED: i8 = 0;
const NOT_STORED: i8 = 1;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: StreamsGroupDescribeRequest = request.decode()?;
    // A repeated id would otherwise multiply a large group in memory.
    let (mut named, mut found) = (SortedSet::new(), Vec::new());
    for group_id in message.group_ids.iter().filter(|id| named.insert(**id)) {
        found.push((*group_id, describe(&request, group_id).await));
    }
    let wants_operations = message.include_authorized_operations;
    let graph = if message.include_topology_description { NOT_STORED } else { NOT_REQUESTED };
    let groups = found.iter().map(|(group_id, found)| match found {
        Ok(group) => DescribedGroup {
            authorized_operations: request
                .authorized_operations(wants_operations, Resource::group(group_id)),
            topology_description_status: graph,
            ..group.to_wire(group_id)
        },
        Err(error) => DescribedGroup {
            group_id,
            error_code: error.code,
            error_message: error.detail(),
            ..Default::default()
        },
    });
    request.answer(&StreamsGroupDescribeResponse { groups: groups.collect(), throttle_time_ms: 0 })
}

async fn describe(request: &Request, group_id: &str) -> Result<Description, Error> {
    features::require_streams_groups(&request.shard)?;
    request.require(Operation::Describe, Resource::group(group_id))?;
    if group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID.into());
    }
    let id = group_id.to_owned();
    let read = move |groups: &mut Groups, _| (streams::describe(groups, &id), Effects::default());
    let group = groups::with(&request.shard, group_id, read).await??;
    for topic in group.topology.topics() {
        request.require(Operation::Describe, Resource::topic(topic))?;
    }
    Ok(group)
}
