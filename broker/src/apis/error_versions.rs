//! Replaces error codes that are newer than a request's version. Old clients treat a code that they
//! do not know as fatal, so they get an older one that leads to the same action.

use ringlane_wire::{ApiKey, ErrorCode};

use super::Request;

/// Returns the code to send in the response to `request`.
pub(super) fn known(request: &Request, code: ErrorCode) -> ErrorCode {
    downgrade(request.key, request.version, code)
}

fn downgrade(api: ApiKey, version: i16, code: ErrorCode) -> ErrorCode {
    use ApiKey::{
        AddOffsetsToTxn, AddPartitionsToTxn, EndTxn, Fetch, InitProducerId, ListOffsets, Produce,
        TxnOffsetCommit,
    };
    match (code, (api, version)) {
        (ErrorCode::KAFKA_STORAGE_ERROR, (Fetch, ..6))
        | (ErrorCode::OFFSET_NOT_AVAILABLE, (Fetch, ..11)) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        (ErrorCode::OFFSET_NOT_AVAILABLE, (ListOffsets, ..5)) => ErrorCode::LEADER_NOT_AVAILABLE,
        (
            ErrorCode::PRODUCER_FENCED,
            (InitProducerId, ..4)
            | (AddPartitionsToTxn | AddOffsetsToTxn | EndTxn, ..2)
            | (Produce | TxnOffsetCommit, _),
        ) => ErrorCode::INVALID_PRODUCER_EPOCH,
        (
            ErrorCode::TRANSACTION_ABORTABLE,
            (Produce, ..11) | (AddPartitionsToTxn | AddOffsetsToTxn | TxnOffsetCommit, ..4),
        ) => ErrorCode::INVALID_TXN_STATE,
        (ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, (TxnOffsetCommit, ..2)) => {
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
        _ => code,
    }
}

#[cfg(test)]
mod tests {
    use ringlane_wire::ErrorCode as Code;

    use super::*;

    #[test]
    fn a_code_is_sent_from_the_version_that_introduced_it() {
        let loading = Code::COORDINATOR_LOAD_IN_PROGRESS;
        for (api, since, code, older) in [
            (ApiKey::Fetch, 6, Code::KAFKA_STORAGE_ERROR, Code::NOT_LEADER_OR_FOLLOWER),
            (ApiKey::Fetch, 11, Code::OFFSET_NOT_AVAILABLE, Code::NOT_LEADER_OR_FOLLOWER),
            (ApiKey::ListOffsets, 5, Code::OFFSET_NOT_AVAILABLE, Code::LEADER_NOT_AVAILABLE),
            (ApiKey::InitProducerId, 4, Code::PRODUCER_FENCED, Code::INVALID_PRODUCER_EPOCH),
            (ApiKey::EndTxn, 2, Code::PRODUCER_FENCED, Code::INVALID_PRODUCER_EPOCH),
            (ApiKey::Produce, 11, Code::TRANSACTION_ABORTABLE, Code::INVALID_TXN_STATE),
            (ApiKey::AddOffsetsToTxn, 4, Code::TRANSACTION_ABORTABLE, Code::INVALID_TXN_STATE),
            (ApiKey::TxnOffsetCommit, 2, loading, Code::COORDINATOR_NOT_AVAILABLE),
        ] {
            assert_eq!(downgrade(api, since - 1, code), older, "{api:?}");
            assert_eq!(downgrade(api, since, code), code, "{api:?}");
            assert_eq!(downgrade(api, since - 1, Code::NONE), Code::NONE);
        }
    }
}
