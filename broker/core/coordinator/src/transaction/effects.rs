//! What the coordinator wants done: answers, records, producer ids and markers.

use ringlane_batch::LeaderEpoch;

use super::config::TransactionVersion;
use super::end::TransactionResult;
use super::error::TransactionError;
use super::partitions::Partitions;
use super::request::{Producer, Record, RequestToken};

/// What has to happen after a call.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[must_use = "waiting requests starve when effects are dropped"]
pub struct Effects {
    /// To send. Each token appears once in its life.
    pub answers: Vec<Response>,
    /// To append to this partition of `__transaction_state`, in this order. The end of each is
    /// reported with [`Transactions::appended`].
    ///
    /// [`Transactions::appended`]: super::Transactions::appended
    pub appends: Vec<Append>,
    /// Each wants a producer id that nobody had, which [`Transactions::allocated`] takes.
    ///
    /// [`Transactions::allocated`]: super::Transactions::allocated
    pub producer_ids: Vec<ProducerIdRequest>,
    /// To write to the logs of partitions, each of which [`Transactions::marked`] hears of.
    ///
    /// [`Transactions::marked`]: super::Transactions::marked
    pub markers: Vec<Markers>,
}

/// Names an append, from its effect to its report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AppendId(pub(super) u64);

/// Names a wish for a producer id, from its effect to its report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ProducerIdRequest(pub(super) u64);

/// Names the markers of one transaction, from their effect to their last report.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MarkersId(pub(super) u64);

/// Records to write as one batch, without compression, acknowledged by all replicas in sync.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Append {
    /// To report the end with.
    pub id: AppendId,
    /// At least one.
    pub records: Vec<Record>,
}

/// Markers that end a transaction in each of its partitions. They are sent to the partitions'
/// leaders until each has written its own, or the topic is deleted (WriteTxnMarkers).
///
/// A leader that refuses with INVALID_PRODUCER_EPOCH has a later marker, which counts. One that
/// refuses with TRANSACTION_COORDINATOR_FENCED knows a newer coordinator, which sends its own.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Markers {
    /// To report partitions with.
    pub id: MarkersId,
    /// The producer of the transaction, with the epoch of the markers.
    pub producer: Producer,
    /// Fences the markers of earlier coordinators.
    pub coordinator_epoch: LeaderEpoch,
    /// How the transaction ends.
    pub result: TransactionResult,
    /// KIP-1228: with version 2 the marker's epoch must be higher than that of the records.
    pub version: TransactionVersion,
    /// At least one.
    pub partitions: Partitions,
}

/// The answer to a waiting request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Response {
    /// To an InitProducerId.
    Init(RequestToken, Result<Producer, TransactionError>),
    /// To an AddPartitionsToTxn, for all partitions of one transaction, or to an AddOffsetsToTxn.
    Add(RequestToken, Result<(), TransactionError>),
    /// To an EndTxn: with whom the client goes on (version 5 and later).
    End(RequestToken, Result<Producer, TransactionError>),
}

impl Response {
    /// Returns the request that this answers.
    pub fn token(&self) -> RequestToken {
        match self {
            Self::Init(token, _) | Self::Add(token, _) | Self::End(token, _) => *token,
        }
    }
}
