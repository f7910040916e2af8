//! APIs of consumer groups and their offsets, with their error codes and calls to a coordinator.

mod commits;
pub(super) mod delete_groups;
pub(super) mod describe_groups;
pub(super) mod heartbeat;
pub(super) mod join_group;
pub(super) mod leadership;
pub(super) mod leave_group;
pub(super) mod list_groups;
pub(super) mod offset_commit;
pub(super) mod offset_delete;
pub(super) mod offset_fetch;
pub(super) mod sync_group;
pub(super) mod txn_offset_commit;

use std::rc::Rc;

use ringlane_wire::ErrorCode;

use super::coordinators;
use crate::coordinator::{Coordinator, Coordinators};
use crate::group::{Answer, Effects, GroupError, Groups, MemberIdentity, Now, RequestToken};
use crate::shard::Shard;

use leadership::is_latest_leader;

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
) -> Result<Answer, ErrorCode> {
    coordinators::ask(shard, of, group_id, act, ()).await
}

/// The same; `kept` stays on this shard until there is an answer, whether anyone waits for it or
/// not.
pub(super) async fn ask_keeping(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, RequestToken, Now) -> Effects + Send + 'static,
    kept: impl Sized + 'static,
) -> Result<Answer, ErrorCode> {
    coordinators::ask(shard, of, group_id, act, kept).await
}

/// Asks the coordinator of `group_id` something that it answers at once.
pub(super) async fn with<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> (T, Effects) + Send + 'static,
) -> Result<T, ErrorCode> {
    coordinators::with(shard, of, group_id, act).await
}

/// The same, where an outdated answer does harm: who writes exactly once would write again.
pub(super) async fn with_latest<T: Send + 'static>(
    shard: &Rc<Shard>,
    group_id: &str,
    act: impl FnOnce(&mut Groups, Now) -> (T, Effects) + Send + 'static,
) -> Result<T, ErrorCode> {
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Groups>>| {
        let shard = shard.clone();
        async move {
            match is_latest_leader(&shard, coordinator.log.partition()).await {
                true => coordinator.with(act),
                false => Err(ErrorCode::NOT_COORDINATOR),
            }
        }
    };
    coordinators::call(shard, of, group_id, job, ()).await
}
