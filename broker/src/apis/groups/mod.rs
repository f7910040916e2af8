//! APIs of consumer groups and their offsets, with their error codes and calls to a coordinator.

mod commits;
pub(super) mod consumer_group_describe;
pub(super) mod consumer_group_heartbeat;
pub(super) mod delete_groups;
pub(super) mod describe_groups;
pub(super) mod heartbeat;
pub(super) mod join_group;
pub(super) mod leave_group;
pub(super) mod list_groups;
mod members;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
mod resolved;
pub(super) mod share_group_describe;
pub(super) mod share_group_heartbeat;
pub(super) mod share_state;
pub(super) mod streams_group_describe;
pub(super) mod streams_group_heartbeat;
pub(super) mod streams_topology_description;
pub(super) mod sync_group;
pub(super) mod txn_offset_commit;

use std::rc::Rc;

use ringlane_coordinator::group::{
    Effects, Error, GroupError, Groups, MemberIdentity, Now, RequestToken, Response, Written,
};
use ringlane_wire::ErrorCode;

use super::coordinators;
use crate::coordinator::{Coordinator, Coordinators};
use crate::shard::Shard;

/// Kafka's code for a group's refusal.
pub(super) fn code(error: GroupError) -> ErrorCode {
    match error {
        GroupError::UnknownMemberId => ErrorCode::UNKNOWN_MEMBER_ID,
        GroupError::IllegalGeneration => ErrorCode::ILLEGAL_GENERATION,
        GroupError::RebalanceInProgress => ErrorCode::REBALANCE_IN_PROGRESS,
        GroupError::InconsistentGroupProtocol => ErrorCode::INCONSISTENT_GROUP_PROTOCOL,
        GroupError::MemberIdRequired => ErrorCode::MEMBER_ID_REQUIRED,
        GroupError::FencedInstanceId => ErrorCode::FENCED_INSTANCE_ID,
        GroupError::GroupMaxSizeReached => ErrorCode::GROUP_MAX_SIZE_REACHED,
        GroupError::InvalidSessionTimeout => ErrorCode::INVALID_SESSION_TIMEOUT,
        GroupError::InvalidGroupId => ErrorCode::INVALID_GROUP_ID,
        GroupError::NonEmptyGroup => ErrorCode::NON_EMPTY_GROUP,
        GroupError::GroupSubscribedToTopic => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
        GroupError::GroupIdNotFound => ErrorCode::GROUP_ID_NOT_FOUND,
        GroupError::OffsetMetadataTooLarge => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        GroupError::InvalidCommitOffsetSize => ErrorCode::INVALID_COMMIT_OFFSET_SIZE,
        GroupError::InvalidProducerEpoch => ErrorCode::INVALID_PRODUCER_EPOCH,
        GroupError::CoordinatorNotAvailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        GroupError::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        GroupError::UnknownServerError => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

/// The code of an outcome.
pub(super) fn code_of(error: Option<GroupError>) -> ErrorCode {
    error.map_or(ErrorCode::NONE, code)
}

/// Who asks.
pub(super) fn identity(member_id: &str, instance_id: Option<&str>) -> MemberIdentity {
    MemberIdentity { member_id: member_id.to_owned(), instance_id: instance_id.map(str::to_owned) }
}

/// Returns a shard's group coordinators.
pub(super) fn of(shard: &Shard) -> &Coordinators<Groups> {
    &shard.groups
}

/// Asks the coordinator of `group_id` something that it may answer later.
pub(super) async fn ask(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, RequestToken, Now) -> Effects + Send + 'static,
) -> Result<Response, ErrorCode> {
    coordinators::ask(shard, of, group_id, act, ()).await
}

/// Changes a consumer, share or streams group, and returns the result once the group's records are
/// committed. If they cannot be, the change is rolled back and the result is that error.
pub(super) async fn write<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> Written<T> + Send + 'static,
) -> Result<T, Error> {
    write_on_shard(shard, group_id, move |_, groups, now| act(groups, now)).await
}

/// Like [`write()`], and passes the coordinator's shard.
async fn write_on_shard<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&Shard, &mut Groups, Now) -> Written<T> + Send + 'static,
) -> Result<T, Error> {
    write_or_cancel(shard, group_id, act, |_, _, _, _| Effects::default()).await
}

/// Like [`write_on_shard`]. If the caller gets an error instead of the result of `act`, `cancel`
/// gets that result and the group's id. Records that wait for the min ISR are not rolled back.
async fn write_or_cancel<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&Shard, &mut Groups, Now) -> Written<T> + Send + 'static,
    cancel: impl FnOnce(&mut Groups, &str, T, Now) -> Effects + Send + 'static,
) -> Result<T, Error> {
    let id = group_id.to_owned();
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        let mut result = None;
        let committed = coordinator.ask(|groups, token, now| {
            let (value, mut effects) = act(shard, groups, now);
            result = Some(value);
            groups.await_records(token, &id, &mut effects);
            effects
        });
        async move {
            let error = match committed?.await {
                Some(Response::Commit(_, Err(GroupError::UnknownServerError))) => {
                    let message = "The change exceeds max.message.bytes of __consumer_offsets.";
                    Error::new(ErrorCode::UNKNOWN_SERVER_ERROR, message)
                }
                Some(Response::Commit(_, Err(error))) => code(error).into(),
                Some(_) => return result.ok_or(ErrorCode::NOT_COORDINATOR),
                None => ErrorCode::NOT_COORDINATOR.into(),
            };
            if let Some(Ok(value)) = result {
                // A coordinator that has resigned has nothing left to cancel.
                _ = coordinator.with(|groups, now| ((), cancel(groups, &id, value, now)));
            }
            Ok(Err(error))
        }
    };
    coordinators::call(shard, of, group_id, job, ()).await?
}

/// Asks the coordinator of `group_id` something that it answers at once.
pub(super) async fn with<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> (T, Effects) + Send + 'static,
) -> Result<T, ErrorCode> {
    coordinators::with(shard, of, group_id, act).await
}

/// Like [`with`], but confirms leadership first. Stale offsets would make an exactly-once
/// application reprocess records.
pub(super) async fn with_latest<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> (T, Effects) + Send + 'static,
) -> Result<T, ErrorCode> {
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        let shard = shard.clone();
        async move {
            coordinators::confirm_leadership(&shard, &coordinator).await?;
            coordinator.with(act)
        }
    };
    coordinators::call(shard, of, group_id, job, ()).await
}
