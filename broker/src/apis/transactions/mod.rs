//! APIs of transactions, with their error codes and calls to a transaction's coordinator, which may
//! be on another broker.

pub(super) mod add_offsets_to_txn;
pub(super) mod add_partitions_to_txn;
pub(super) mod describe_producers;
pub(super) mod describe_transactions;
pub(super) mod end_txn;
pub(super) mod init_producer_id;
pub(super) mod join_transaction;
pub(super) mod list_transactions;
mod stalled_producer;
pub(super) mod write_txn_markers;

use std::rc::Rc;

use ringlane_batch::{ProducerEpoch, ProducerId};
use ringlane_wire::ErrorCode;

use super::coordinators;
use crate::coordinator::Coordinators;
use crate::group::{Now, Producer, RequestToken};
use crate::shard::Shard;
use crate::transaction::{AddRequest, Answer, Effects, Partitions, TransactionError, Transactions};

/// Kafka's code for a refusal.
pub(super) fn code(error: TransactionError) -> ErrorCode {
    match error {
        TransactionError::ConcurrentTransactions => ErrorCode::CONCURRENT_TRANSACTIONS,
        TransactionError::ProducerFenced => ErrorCode::PRODUCER_FENCED,
        TransactionError::InvalidProducerIdMapping => ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        TransactionError::InvalidTxnState => ErrorCode::INVALID_TXN_STATE,
        TransactionError::InvalidTransactionTimeout => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
        TransactionError::TransactionAbortable => ErrorCode::TRANSACTION_ABORTABLE,
        TransactionError::TransactionalIdNotFound => ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
        TransactionError::TransactionalIdAuthorizationFailed => {
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        }
        TransactionError::InvalidRequest => ErrorCode::INVALID_REQUEST,
        TransactionError::UnsupportedVersion => ErrorCode::UNSUPPORTED_VERSION,
        TransactionError::CoordinatorLoadInProgress => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        TransactionError::CoordinatorNotAvailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        TransactionError::NotCoordinator => ErrorCode::NOT_COORDINATOR,
        TransactionError::UnknownServerError => ErrorCode::UNKNOWN_SERVER_ERROR,
    }
}

/// Returns who a request says that it is of.
pub(super) fn producer(id: i64, epoch: i16) -> Producer {
    Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) }
}

/// Returns a shard's transaction coordinators.
pub(super) fn of(shard: &Shard) -> &Coordinators<Transactions> {
    &shard.transactions.coordinators
}

/// Asks the coordinator of `id` something that it may answer later.
pub(super) async fn ask(
    shard: &Rc<Shard>,
    id: &str,
    act: impl FnOnce(&mut Transactions, RequestToken, Now) -> Effects + Send + 'static,
) -> Result<Answer, ErrorCode> {
    coordinators::ask(shard, of, id, act, ()).await
}

/// Adds partitions to a transaction.
pub(super) async fn add(shard: &Rc<Shard>, request: AddRequest) -> Result<(), ErrorCode> {
    let id = request.transactional_id.clone();
    let act = move |transactions: &mut Transactions, token, now| {
        transactions.add(AddRequest { token, ..request }, now)
    };
    match ask(shard, &id, act).await? {
        Answer::Add(_, result) => result.map_err(code),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}

/// Checks that partitions are in a transaction. Returns those that are not.
pub(super) async fn verify(
    shard: &Rc<Shard>,
    id: &str,
    producer: Producer,
    partitions: Partitions,
) -> Result<Partitions, ErrorCode> {
    let name = id.to_owned();
    let act = move |transactions: &mut Transactions, _| {
        (transactions.verify(&name, producer, &partitions), Effects::default())
    };
    coordinators::with(shard, of, id, act).await?.map_err(code)
}
