//! The result of a produce for one partition.

use ringlane_batch::Rejected;
use ringlane_wire::ErrorCode;

use crate::partition::PartitionKey;

/// The offsets of an appended batch, or an error.
pub(super) struct ProduceResult {
    pub(super) error_code: ErrorCode,
    pub(super) base_offset: i64,
    pub(super) log_append_time_ms: i64,
    pub(super) log_start_offset: i64,
    /// The partition and the number of records, unless there is an error.
    pub(super) appended: Option<(PartitionKey, u64)>,
    pub(super) message: Option<String>,
    pub(super) record_errors: Vec<(i32, Option<String>)>,
}

impl ProduceResult {
    pub(super) fn error(error_code: ErrorCode, message: Option<String>) -> Self {
        Self {
            error_code,
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            appended: None,
            message,
            record_errors: Vec::new(),
        }
    }
}

impl From<ErrorCode> for ProduceResult {
    fn from(error_code: ErrorCode) -> Self {
        Self::error(error_code, None)
    }
}

impl From<Rejected> for ProduceResult {
    fn from(rejected: Rejected) -> Self {
        let error_code = match &rejected {
            Rejected::CorruptMessage(_) => ErrorCode::CORRUPT_MESSAGE,
            Rejected::InvalidRecord { .. } => ErrorCode::INVALID_RECORD,
            Rejected::UnsupportedCompressionType(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
            Rejected::MessageTooLarge(_) => ErrorCode::MESSAGE_TOO_LARGE,
            Rejected::InvalidTimestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
        };
        let record_errors = rejected.record_errors().iter();
        let record_errors = record_errors.map(|error| (error.index, Some(error.message.clone())));
        Self {
            record_errors: record_errors.collect(),
            ..Self::error(error_code, Some(rejected.message().to_owned()))
        }
    }
}
