//! Transaction markers: the control records that commit or abort a transaction in each of its
//! partitions.
//!
//! ```text
//! coordinator ─► delivery ─┬─────────── leader on this broker ───────────┬─► append
//!                          └─► channel ─► WriteTxnMarkers ─► its handler ┘
//! ```

mod append;
mod channel;
mod delivery;
pub(crate) mod effects;

pub(crate) use append::submit;
pub(crate) use channel::Channels;
pub(crate) use delivery::deliver;
use ringlane_coordinator::group::Producer;
use ringlane_storage::TransactionVersion;
use ringlane_wire::ErrorCode;

/// The end of a producer's transaction.
#[derive(Clone, Copy)]
pub(crate) struct Marker {
    pub(crate) producer: Producer,
    pub(crate) committed: bool,
    pub(crate) coordinator_epoch: i32,
    pub(crate) version: TransactionVersion,
}

/// Returns whether a partition that responds with this code no longer needs the marker. A fenced
/// marker was superseded by one of a newer producer epoch or a newer coordinator.
fn is_final(error_code: ErrorCode) -> bool {
    matches!(
        error_code,
        ErrorCode::NONE
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::TRANSACTION_COORDINATOR_FENCED
    )
}
