//! ListGroups (KIP-518, KIP-848): the groups that this broker coordinates.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{self, Effects};
use ringlane_sorted::SortedMap;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};

use crate::apis::{Handled, Request};
use crate::shard::Shard;

type Listed = Result<Vec<group::GroupSummary>, ErrorCode>;

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: ListGroupsRequest = request.decode()?;
    if request.peer.is_at_core_endpoint {
        return request.answer(&ListGroupsResponse::default());
    }
    let owned = |filter: &[&str]| filter.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let (states, types) = (owned(&message.states_filter), owned(&message.types_filter));
    let list = move |shard: &Rc<Shard>| std::future::ready(list_here(shard, &states, &types));
    let by_shard = shard.router.call_all(&shard, list).await;
    let by_shard: Vec<_> = match by_shard.into_iter().collect::<Result<_, _>>() {
        Ok(by_shard) => by_shard,
        Err(error_code) => {
            return request.answer(&ListGroupsResponse { error_code, ..Default::default() });
        }
    };
    let sees_all = request.is_allowed(Operation::Describe, Resource::CLUSTER);
    let visible = by_shard.iter().flatten().filter(|group| {
        sees_all || request.is_allowed(Operation::Describe, Resource::group(&group.group_id))
    });
    let groups = visible.map(|group| ListedGroup {
        group_id: &group.group_id,
        protocol_type: &group.protocol_type,
        group_state: group.state,
        group_type: group.group_type.as_str(),
    });
    request.answer(&ListGroupsResponse { groups: groups.collect(), ..Default::default() })
}

/// Returns the groups of this shard. While some are still loaded a list would leave them out without
/// a word, so the client is told to ask again. Those that cannot be read have no coordinator here.
fn list_here(shard: &Shard, states: &[String], types: &[String]) -> Listed {
    let states: Vec<&str> = states.iter().map(String::as_str).collect();
    let types: Vec<&str> = types.iter().map(String::as_str).collect();
    // A filter may be long, and groups have few states and types.
    let (mut all, mut verdicts) = (Vec::new(), SortedMap::new());
    let mut matches = |group: &group::GroupSummary| {
        let kind = (group.state, group.group_type.as_str());
        *verdicts.entry(kind).or_insert_with(|| group.matches(&states, &types))
    };
    for coordinator in shard.groups.all() {
        match coordinator.with(|groups, _| (groups.summaries(), Effects::default())) {
            Ok(listed) => all.extend(listed.into_iter().filter(&mut matches)),
            Err(ErrorCode::NOT_COORDINATOR) => {}
            Err(error_code) => return Err(error_code),
        }
    }
    Ok(all)
}
