//! The calls that record which topics and users `ringlane apply` manages.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_client::managed::{AlterManaged, ListManaged, Names};
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue, Topic};
use ringlane_wire::ErrorCode;
use serde_json::json;

use super::preconditions::{Failure, catch_up};
use crate::apis::{Request, metadata_records};

/// Keeps one Raft entry small.
const REMOVALS_MAX: usize = 1000;

pub(super) async fn list(request: &Request, _: ListManaged) -> Result<Names, Failure> {
    let image = request.shard.image.current();
    let mut names = Names::default();
    let topics =
        image.records(RecordKind::MANAGED_TOPICS).filter_map(|(key, _)| topic(&image, key));
    let may_describe =
        |name: &&String| request.is_allowed(Operation::Describe, Resource::topic(name));
    names.topics = topics.map(|topic| &topic.name).filter(may_describe).cloned().collect();
    if request.is_allowed(Operation::Describe, Resource::CLUSTER) {
        let users = image.records(RecordKind::MANAGED_USERS);
        names.users = users.map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect();
    }
    Ok(names)
}

fn topic<'a>(image: &'a ClusterImage, key: &[u8]) -> Option<&'a Topic> {
    image.topic_by_id(TopicId(key.try_into().ok()?)).map(|topic| &**topic)
}

pub(super) async fn alter(request: &Request, mut call: AlterManaged) -> Result<Names, Failure> {
    let mut refused = Names::default();
    let may_delete = |topic: &str| {
        let resources = [Resource::CLUSTER, Resource::topic(topic)];
        resources.into_iter().any(|resource| request.is_allowed(Operation::Delete, resource))
    };
    for names in [&mut call.adopt, &mut call.release] {
        refused.topics.extend(names.topics.iter().filter(|topic| !may_delete(topic)).cloned());
        names.topics.retain(|topic| !refused.topics.contains(topic));
        if !request.is_allowed(Operation::Alter, Resource::CLUSTER) {
            refused.users.append(&mut names.users);
        }
    }
    if call.adopt == Names::default() && call.release == Names::default() {
        return Ok(refused);
    }
    let result = store(request, &call).await;
    let code = result.as_ref().map_or_else(|failure| failure.0, |()| ErrorCode::NONE);
    request.audit(Resource::CLUSTER, code, || json!({ "managed": call }));
    result.map(|()| refused)
}

async fn store(request: &Request, call: &AlterManaged) -> Result<(), Failure> {
    // Another broker may have created the topics a moment ago.
    catch_up(request).await?;
    metadata_records::alter(request, changes(&request.shard.image.current(), call)).await
}

/// Also removes the markers of topics that were deleted.
fn changes(image: &ClusterImage, call: &AlterManaged) -> Vec<RecordChange> {
    let keys = |names: &Names| {
        let topics = names.topics.iter().filter_map(|name| image.topic(name));
        let topics = topics.map(|topic| (RecordKind::MANAGED_TOPICS, topic.id.0.to_vec()));
        let users = names.users.iter().map(|name| (RecordKind::MANAGED_USERS, name.clone().into()));
        topics.chain(users).collect::<Vec<_>>()
    };
    let marked = image.records(RecordKind::MANAGED_TOPICS).map(|(key, _)| key);
    let stale = marked.filter(|key| topic(image, key).is_none()).take(REMOVALS_MAX);
    let stale = stale.map(|key| (RecordKind::MANAGED_TOPICS, key.to_vec()));
    let removals =
        stale.chain(keys(&call.release)).map(|(kind, key)| RecordChange::delete(kind, key));
    let marker = || RecordValue { version: 0, bytes: Vec::new() };
    let additions = keys(&call.adopt).into_iter();
    removals.chain(additions.map(|(kind, key)| RecordChange::put(kind, key, marker()))).collect()
}
