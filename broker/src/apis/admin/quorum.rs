//! The quorum of controllers, as the APIs ask for it and change it.

use std::rc::Rc;

use ringlane_controller::{ControllerError, Member, QuorumDescription, QuorumState};
use ringlane_wire::{ErrorCode, Uuid};

use crate::shard::{CONTROLLER_SHARD, Shard};

/// Returns who votes, who learns and who is active, as this broker's controller knows it.
pub(crate) async fn state(shard: &Rc<Shard>) -> QuorumState {
    let job = |shard: &Rc<Shard>| std::future::ready(shard.controller().quorum());
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// Returns the quorum with the progress that the active controller reports.
pub(crate) async fn describe(shard: &Rc<Shard>) -> QuorumDescription {
    let job = |shard: &Rc<Shard>| {
        let controller = shard.controller().clone();
        async move { controller.describe_quorum().await }
    };
    shard.router.call(shard, CONTROLLER_SHARD, job).await
}

/// Gives a controller a vote, or takes it away.
///
/// # Errors
/// The code and the words of the refusal.
pub(crate) async fn change_voter(
    shard: &Rc<Shard>,
    member: Member,
    votes: bool,
) -> Result<(), (ErrorCode, String)> {
    let job = move |shard: &Rc<Shard>| {
        let controller = shard.controller().clone();
        async move { controller.change_voter(member, votes).await }
    };
    let changed = shard.router.call(shard, CONTROLLER_SHARD, job).await;
    changed.map_err(|error| failure(&error))
}

/// Returns the code and message for a failed change of the quorum.
pub(super) fn failure(error: &ControllerError) -> (ErrorCode, String) {
    let code = match error {
        // As in Kafka, for a voter that is unreachable or lags.
        _ if error.is_retriable_refusal() => ErrorCode::REQUEST_TIMED_OUT,
        ControllerError::Refused(_) => ErrorCode::INVALID_REQUEST,
        ControllerError::NoQuorum | ControllerError::Unanswered(_) => ErrorCode::REQUEST_TIMED_OUT,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    };
    (code, error.to_string())
}

/// Refuses a change of voters that is meant for another cluster, or names no directory.
pub(crate) fn check_voter(
    cluster_id: &str,
    asked: Option<&str>,
    voter: i32,
    directory: Uuid,
) -> Result<(), (ErrorCode, String)> {
    match asked {
        Some(asked) if asked != cluster_id => {
            let text =
                format!("The given id \"{asked}\" doesn't match the cluster id \"{cluster_id}\"");
            Err((ErrorCode::INCONSISTENT_CLUSTER_ID, text))
        }
        _ if voter < 0 || directory.is_zero() => {
            let text = "The request didn't include a valid voter".to_owned();
            Err((ErrorCode::INVALID_REQUEST, text))
        }
        _ => Ok(()),
    }
}

/// Lists the voters in Kafka's words.
pub(crate) fn voters(quorum: &QuorumState) -> String {
    let voters = quorum.members.iter().filter(|voter| voter.votes);
    let keys: Vec<String> =
        voters.map(|voter| key(voter.member.node, Uuid(voter.member.directory))).collect();
    format!("[{}]", keys.join(", "))
}

/// Names a controller in Kafka's words.
pub(crate) fn key(node: i32, directory: Uuid) -> String {
    format!("ReplicaKey(id={node}, directoryId={directory})")
}
