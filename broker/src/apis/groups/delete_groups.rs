//! DeleteGroups (KIP-229): groups without members, with their offsets.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::Response;
use ringlane_sorted::SortedSet;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::delete_groups::{
    DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse,
};
use serde_json::json;

use super::share_state;
use crate::apis::{Handled, Request, groups};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DeleteGroupsRequest = request.decode()?;
    // A name that comes twice is deleted and answered once, as in Kafka.
    let mut seen = SortedSet::new();
    let mut results = Vec::with_capacity(message.groups_names.len());
    for group_id in message.groups_names.iter().filter(|group_id| seen.insert(**group_id)) {
        let error_code = delete(&request, group_id).await;
        request.audit(Resource::group(group_id), error_code, || json!({}));
        results.push(DeletableGroupResult { group_id, error_code, ..Default::default() });
    }
    request.answer(&DeleteGroupsResponse { results, ..Default::default() })
}

async fn delete(request: &Request, group_id: &str) -> ErrorCode {
    if let Err(error_code) = request.require(Operation::Delete, Resource::group(group_id)) {
        return error_code;
    }
    // A share group loses its state first. Other groups are not found here.
    if let Err(error) = share_state::delete(&request.shard, group_id, None).await
        && error.code != ErrorCode::GROUP_ID_NOT_FOUND
    {
        return error.code;
    }
    let name = group_id.to_owned();
    let answer = groups::ask(&request.shard, group_id, move |groups, token, now| {
        groups.delete(token, &name, now)
    });
    match answer.await {
        Ok(Response::Delete(_, Ok(()))) => ErrorCode::NONE,
        Ok(Response::Delete(_, Err(error))) => groups::code(error),
        Ok(_) => ErrorCode::UNKNOWN_SERVER_ERROR,
        Err(error_code) => error_code,
    }
}
