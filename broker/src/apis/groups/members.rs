//! What the heartbeats and descriptions of consumer groups and share groups have in common.

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{Effects, Error, GroupDescription, Groups};
use ringlane_wire::ErrorCode;

use crate::apis::{Request, groups};

/// Bounds the work of one heartbeat. A member's record must also fit one batch.
const SUBSCRIBED_TOPICS_MAX: usize = 100_000;

/// Checks that the client may read the group and describe the topics. Returns their names.
pub(super) fn authorize_subscription(
    request: &Request,
    group_id: &str,
    topics: Option<&[&str]>,
) -> Result<Option<Arc<BTreeSet<String>>>, Error> {
    request.require(Operation::Read, Resource::group(group_id))?;
    let Some(topics) = topics else { return Ok(None) };
    if topics.len() > SUBSCRIBED_TOPICS_MAX {
        let message = format!("A member can subscribe to at most {SUBSCRIBED_TOPICS_MAX} topics.");
        return Err(Error::invalid_request(message));
    }
    for topic in topics {
        request.require(Operation::Describe, Resource::topic(topic))?;
    }
    Ok(Some(Arc::new(topics.iter().map(|topic| (*topic).to_owned()).collect())))
}

/// Describes each group once, however often the request names it. `enabled` is the error of all
/// groups while their protocol is switched off.
pub(super) async fn describe_all<'a>(
    request: &Request,
    group_ids: &[&'a str],
    enabled: Result<(), ErrorCode>,
    look_up: fn(&Groups, &str) -> Result<GroupDescription, Error>,
) -> Vec<(&'a str, Result<GroupDescription, Error>)> {
    let (mut seen, mut all) = (BTreeSet::new(), Vec::new());
    for &group_id in group_ids.iter().filter(|group_id| seen.insert(**group_id)) {
        let found = match enabled {
            Ok(()) => describe(request, group_id, look_up).await,
            Err(error_code) => Err(error_code.into()),
        };
        all.push((group_id, found));
    }
    all
}

async fn describe(
    request: &Request,
    group_id: &str,
    look_up: fn(&Groups, &str) -> Result<GroupDescription, Error>,
) -> Result<GroupDescription, Error> {
    request.require(Operation::Describe, Resource::group(group_id))?;
    if group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID.into());
    }
    let id = group_id.to_owned();
    let act = move |groups: &mut Groups, _| (look_up(groups, &id), Effects::default());
    let group = groups::with(&request.shard, group_id, act).await??;
    let mut topics = group.members.iter().flat_map(|it| it.assignment.iter().chain(&it.target));
    if topics.any(|topic| !request.authorize(Operation::Describe, Resource::topic(&topic.name))) {
        let message = "The group is assigned topics that the client is not authorized to describe.";
        return Err(Error::new(ErrorCode::TOPIC_AUTHORIZATION_FAILED, message));
    }
    Ok(group)
}
