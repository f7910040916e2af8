//! UnregisterController: the cluster forgets a stopped controller that has no vote.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{UnregisterControllerRequest, UnregisterControllerResponse};
use serde_json::json;

use super::quorum;
use crate::apis::{Handled, Request, errors};
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(crate) async fn handle(request: Request) -> Handled {
    let UnregisterControllerRequest { controller_id } = request.decode()?;
    let result = unregister(&request, controller_id).await;
    let (error_code, error_message) = match &result {
        Ok(()) => (ErrorCode::NONE, None),
        Err((code, text)) => (*code, Some(text.as_str())),
    };
    request.audit(Resource::CLUSTER, error_code, || json!({ "controller": controller_id }));
    request.answer(&UnregisterControllerResponse { throttle_time_ms: 0, error_code, error_message })
}

async fn unregister(request: &Request, node: i32) -> Result<(), (ErrorCode, String)> {
    request.require(Operation::Alter, Resource::CLUSTER).map_err(errors::with_message)?;
    let shard = &request.shard;
    let quorum = quorum::state(shard).await;
    if !quorum.members.iter().any(|known| known.member.node == node) {
        let text = format!("Controller ID {node} is not currently registered.");
        return Err((ErrorCode::CONTROLLER_ID_NOT_REGISTERED, text));
    }
    if quorum.active.is_some_and(|active| active.0 == node) {
        let text = "Controller cannot unregister itself while it is active.";
        return Err((ErrorCode::INVALID_REQUEST, text.to_owned()));
    }
    let job = move |shard: &Rc<Shard>| {
        let controller = shard.controller().clone();
        async move { controller.unregister(node).await }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await.map_err(|error| quorum::failure(&error))
}
