//! Kafka's error code for what the controller refuses.

use ringlane_controller::CommandError;
use ringlane_wire::ErrorCode;

/// An error code with its message.
pub type Refused = (ErrorCode, String);

/// Returns `code` with Kafka's standard message.
pub fn with_message(code: ErrorCode) -> (ErrorCode, String) {
    (code, code.message().to_owned())
}

/// The code of a refused command.
pub fn of_command(error: &CommandError) -> ErrorCode {
    match error {
        CommandError::TopicAlreadyExists(_) => ErrorCode::TOPIC_ALREADY_EXISTS,
        CommandError::InvalidTopic(_) => ErrorCode::INVALID_TOPIC_EXCEPTION,
        CommandError::InvalidPartitions(_) => ErrorCode::INVALID_PARTITIONS,
        CommandError::InvalidReplicationFactor(_) => ErrorCode::INVALID_REPLICATION_FACTOR,
        CommandError::InvalidReplicaAssignment(_) => ErrorCode::INVALID_REPLICA_ASSIGNMENT,
        CommandError::InvalidRequest(_) => ErrorCode::INVALID_REQUEST,
        CommandError::InvalidConfig(_) => ErrorCode::INVALID_CONFIG,
        CommandError::PolicyViolation(_) => ErrorCode::POLICY_VIOLATION,
        CommandError::UnknownTopicOrPartition(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        CommandError::UnknownTopicId => ErrorCode::UNKNOWN_TOPIC_ID,
        CommandError::BrokerIdNotRegistered(_) => ErrorCode::BROKER_ID_NOT_REGISTERED,
        CommandError::StaleBrokerEpoch(_) => ErrorCode::STALE_BROKER_EPOCH,
        CommandError::InconsistentClusterId(_) => ErrorCode::INCONSISTENT_CLUSTER_ID,
        CommandError::UnknownServerError(_) => ErrorCode::UNKNOWN_SERVER_ERROR,
        CommandError::FencedLeaderEpoch => ErrorCode::FENCED_LEADER_EPOCH,
        CommandError::InvalidUpdateVersion => ErrorCode::INVALID_UPDATE_VERSION,
        CommandError::IneligibleReplica(_) => ErrorCode::INELIGIBLE_REPLICA,
        CommandError::ElectionNotNeeded => ErrorCode::ELECTION_NOT_NEEDED,
        CommandError::PreferredLeaderNotAvailable => ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        CommandError::EligibleLeadersNotAvailable => ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
        CommandError::NoReassignmentInProgress => ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
        CommandError::FeatureUpdateFailed(_) => ErrorCode::FEATURE_UPDATE_FAILED,
        CommandError::DuplicateBrokerRegistration(_) => ErrorCode::DUPLICATE_BROKER_REGISTRATION,
    }
}

/// What a client is told of one item of its request.
pub type EntryResult = (ErrorCode, Option<String>);

/// Returns what became of one item of a command.
pub fn fate(result: &Result<(), CommandError>) -> EntryResult {
    match result {
        Ok(()) => (ErrorCode::NONE, None),
        Err(error) => (of_command(error), Some(error.to_string())),
    }
}
