//! Kafka's error code for what the layers below refuse.

pub(super) use ringlane_admin::errors::{EntryResult, of_command, with_message};
use ringlane_storage::{AppendError, ReadError};
use ringlane_wire::ErrorCode;

/// The code of a refused append; `None` for a duplicate, which is a success.
pub(super) fn of_append(error: &AppendError) -> Option<ErrorCode> {
    Some(match error {
        AppendError::Duplicate(_) => return None,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        AppendError::InvalidProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        AppendError::NotInTransaction(_) | AppendError::InTransaction(_) => {
            ErrorCode::INVALID_TXN_STATE
        }
        AppendError::FencedCoordinator { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        AppendError::LargerThanSegment { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
        AppendError::FencedLeaderEpoch { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        AppendError::Malformed(_) => ErrorCode::CORRUPT_MESSAGE,
        AppendError::StorageFull | AppendError::Offline(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        AppendError::UnexpectedOffset { .. } => ErrorCode::UNKNOWN_SERVER_ERROR,
    })
}

/// The code of a failed read.
pub(super) fn of_read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OffsetOutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::Disk(_) | ReadError::Damaged(_) => ErrorCode::KAFKA_STORAGE_ERROR,
        ReadError::Closed => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}
