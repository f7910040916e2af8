//! What a group refuses with. Each variant is one Kafka error; the handlers map them to wire codes
//! in one place.

use std::fmt;

use ringlane_wire::ErrorCode;

use super::metadata::GroupType;
pub use crate::common::AppendError;

/// Why a group request was refused. The variants carry Kafka's names (`Errors.java`); who is at
/// fault stands beside each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum GroupError {
    /// UNKNOWN_MEMBER_ID (client): the group has no such member, the client rejoins with an empty
    /// member id.
    UnknownMemberId,
    /// ILLEGAL_GENERATION (client): the request names a generation that is over, or never was.
    IllegalGeneration,
    /// REBALANCE_IN_PROGRESS (nobody): the client has to join again.
    RebalanceInProgress,
    /// INCONSISTENT_GROUP_PROTOCOL (client): no protocol that every member supports.
    InconsistentGroupProtocol,
    /// MEMBER_ID_REQUIRED (nobody, KIP-394): join again with the member id in the answer.
    MemberIdRequired,
    /// FENCED_INSTANCE_ID (client, KIP-345): another process took this static member's place.
    FencedInstanceId,
    /// GROUP_MAX_SIZE_REACHED (operator's `group.max.size`, KIP-389).
    GroupMaxSizeReached,
    /// INVALID_SESSION_TIMEOUT (client): outside `group.min/max.session.timeout.ms`.
    InvalidSessionTimeout,
    /// INVALID_GROUP_ID (client): an empty group id.
    InvalidGroupId,
    /// NON_EMPTY_GROUP (client): only an empty group can be deleted.
    NonEmptyGroup,
    /// GROUP_SUBSCRIBED_TO_TOPIC (client): offsets that the members need are not deleted.
    GroupSubscribedToTopic,
    /// GROUP_ID_NOT_FOUND (client).
    GroupIdNotFound,
    /// OFFSET_METADATA_TOO_LARGE (client): over `offset.metadata.max.bytes`.
    OffsetMetadataTooLarge,
    /// INVALID_COMMIT_OFFSET_SIZE (client): the commit does not fit one batch of
    /// `__consumer_offsets`.
    InvalidCommitOffsetSize,
    /// INVALID_PRODUCER_EPOCH (client): another process took this producer's place.
    InvalidProducerEpoch,
    /// COORDINATOR_NOT_AVAILABLE (us): retriable, the client looks the coordinator up again.
    CoordinatorNotAvailable,
    /// NOT_COORDINATOR (us): this broker stopped leading the group's partition.
    NotCoordinator,
    /// UNKNOWN_SERVER_ERROR (client, mostly): the group's metadata cannot be stored, e.g. it is too
    /// large for a batch.
    UnknownServerError,
}

impl fmt::Display for GroupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UnknownMemberId => "UNKNOWN_MEMBER_ID",
            Self::IllegalGeneration => "ILLEGAL_GENERATION",
            Self::RebalanceInProgress => "REBALANCE_IN_PROGRESS",
            Self::InconsistentGroupProtocol => "INCONSISTENT_GROUP_PROTOCOL",
            Self::MemberIdRequired => "MEMBER_ID_REQUIRED",
            Self::FencedInstanceId => "FENCED_INSTANCE_ID",
            Self::GroupMaxSizeReached => "GROUP_MAX_SIZE_REACHED",
            Self::InvalidSessionTimeout => "INVALID_SESSION_TIMEOUT",
            Self::InvalidGroupId => "INVALID_GROUP_ID",
            Self::NonEmptyGroup => "NON_EMPTY_GROUP",
            Self::GroupSubscribedToTopic => "GROUP_SUBSCRIBED_TO_TOPIC",
            Self::GroupIdNotFound => "GROUP_ID_NOT_FOUND",
            Self::OffsetMetadataTooLarge => "OFFSET_METADATA_TOO_LARGE",
            Self::InvalidCommitOffsetSize => "INVALID_COMMIT_OFFSET_SIZE",
            Self::InvalidProducerEpoch => "INVALID_PRODUCER_EPOCH",
            Self::CoordinatorNotAvailable => "COORDINATOR_NOT_AVAILABLE",
            Self::NotCoordinator => "NOT_COORDINATOR",
            Self::UnknownServerError => "UNKNOWN_SERVER_ERROR",
        })
    }
}

impl std::error::Error for GroupError {}

impl AppendError {
    /// What the waiting member is told when its group's metadata was not stored (Kafka's
    /// `appendGroupMetadataErrorToResponseError`).
    pub(super) fn for_metadata(self) -> GroupError {
        match self {
            Self::NotLeader => GroupError::NotCoordinator,
            Self::Unavailable => GroupError::CoordinatorNotAvailable,
            Self::TooLarge => GroupError::UnknownServerError,
            Self::InvalidProducerEpoch => GroupError::InvalidProducerEpoch,
        }
    }

    /// What the waiting client is told when its offsets were not stored.
    pub(super) fn for_commit(self) -> GroupError {
        match self {
            Self::TooLarge => GroupError::InvalidCommitOffsetSize,
            other => other.for_metadata(),
        }
    }
}

/// Messages quote ids that clients chose, and must fit a string of the protocol.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// Why a request to a consumer, share or streams group failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Kafka's code.
    pub code: ErrorCode,
    /// The cause, for the client's log.
    pub message: String,
}

impl Error {
    /// Creates an error. A very long message is shortened.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into().chars().take(MESSAGE_CHARS_MAX).collect() }
    }

    /// Returns the message for a response: none if it only repeats what clients know of the code.
    pub fn detail(&self) -> Option<&str> {
        Some(self.message.as_str()).filter(|message| *message != self.code.message())
    }

    /// Creates an INVALID_REQUEST.
    pub fn invalid_request(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::INVALID_REQUEST, message)
    }

    /// Returns an INVALID_REQUEST with the message of the first condition that holds.
    pub(crate) fn reject_invalid(problems: &[(bool, &str)]) -> Result<(), Self> {
        let problem = problems.iter().find(|(holds, _)| *holds);
        problem.map_or(Ok(()), |(_, message)| Err(Self::invalid_request(*message)))
    }

    /// Creates a GROUP_ID_NOT_FOUND.
    pub fn not_found(group_id: &str) -> Self {
        Self::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {group_id} not found."))
    }

    pub(crate) fn wrong_type(group_id: &str, expected: GroupType) -> Self {
        let message = format!("Group {group_id} is not a {} group.", expected.as_str());
        Self::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Self::new(code, code.message())
    }
}

/// Returns the closest error that the classic protocol has.
pub(super) fn classic_error(code: ErrorCode) -> GroupError {
    match code {
        ErrorCode::ILLEGAL_GENERATION | ErrorCode::STALE_MEMBER_EPOCH => {
            GroupError::IllegalGeneration
        }
        ErrorCode::REBALANCE_IN_PROGRESS => GroupError::RebalanceInProgress,
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => GroupError::InconsistentGroupProtocol,
        ErrorCode::MEMBER_ID_REQUIRED => GroupError::MemberIdRequired,
        ErrorCode::FENCED_INSTANCE_ID => GroupError::FencedInstanceId,
        ErrorCode::GROUP_MAX_SIZE_REACHED => GroupError::GroupMaxSizeReached,
        ErrorCode::GROUP_ID_NOT_FOUND => GroupError::GroupIdNotFound,
        ErrorCode::COORDINATOR_NOT_AVAILABLE => GroupError::CoordinatorNotAvailable,
        _ => GroupError::UnknownMemberId,
    }
}
