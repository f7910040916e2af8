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
use ringlane_coordinator::group::{Now, Producer, RequestToken};
use ringlane_coordinator::transaction::{
    AddRequest, Effects, Partitions, Response, TURN_WAIT_MAX, TransactionError, Transactions,
};
use ringlane_wire::ErrorCode;

use super::coordinators;
use crate::coordinator::{Coordinator, Coordinators};
use crate::shard::Shard;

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

/// Returns whether the error blames the producer for a state that a later coordinator may have
/// changed. Clients do not retry these.
fn is_state_conflict(error: TransactionError) -> bool {
    matches!(
        error,
        TransactionError::ProducerFenced
            | TransactionError::InvalidProducerIdMapping
            | TransactionError::InvalidTxnState
            | TransactionError::TransactionAbortable
    )
}

/// Returns whether a response would do harm if it came from outdated state.
fn needs_latest_state(response: &Response) -> bool {
    match *response {
        // Before KIP-890, the commit of a later transaction looks like a retry of the last one.
        Response::End(_, Ok(_)) => true,
        Response::Init(_, Ok(_)) | Response::Add(_, Ok(())) => false,
        Response::Init(_, Err(error))
        | Response::Add(_, Err(error))
        | Response::End(_, Err(error)) => is_state_conflict(error),
    }
}

/// Asks the coordinator of `id` something that it may answer later. A replicated write proves that
/// the coordinator has no successor. A response that needs no write may have to confirm that.
pub(super) async fn ask(
    shard: &Rc<Shard>,
    id: &str,
    act: impl FnOnce(&mut Transactions, RequestToken, Now) -> Effects + Send + 'static,
) -> Result<Response, ErrorCode> {
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Transactions>>| {
        let (shard, mut is_immediate) = (shard.clone(), false);
        let asked = coordinator.ask(|transactions, token, now| {
            let effects = act(transactions, token, now);
            is_immediate = effects.answers.iter().any(|response| response.token() == token);
            effects
        });
        async move {
            let response = asked?.await.ok_or(ErrorCode::NOT_COORDINATOR)?;
            if is_immediate && needs_latest_state(&response) {
                coordinators::confirm_leadership(&shard, &coordinator).await?;
            }
            Ok(response)
        }
    };
    coordinators::call(shard, of, id, job, ()).await
}

/// Adds partitions to a transaction. A producer's next transaction usually arrives while the
/// markers of its last one are being written, and waits for those.
pub(super) async fn add(shard: &Rc<Shard>, request: AddRequest) -> Result<(), ErrorCode> {
    let (id, deadline) = (&request.transactional_id, shard.reactor.now() + TURN_WAIT_MAX);
    loop {
        let (addition, own_id) = (request.clone(), id.clone());
        let act = move |all: &mut Transactions, token, now| {
            all.add(AddRequest { token, ..addition }, now)
        };
        let Response::Add(_, added) = ask(shard, id, act).await? else {
            return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
        };
        let left = deadline - shard.reactor.now();
        if added != Err(TransactionError::ConcurrentTransactions) || left.is_zero() {
            return added.map_err(code);
        }
        let turn = ask(shard, id, move |all, token, now| all.await_turn(token, &own_id, now));
        if !matches!(shard.reactor.timeout(left, turn).await, Ok(Ok(Response::Add(_, Ok(()))))) {
            return added.map_err(code);
        }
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
    let job = move |shard: &Rc<Shard>, coordinator: Rc<Coordinator<Transactions>>| {
        let shard = shard.clone();
        let verified = coordinator.with(|transactions, _| {
            (transactions.verify(&name, producer, &partitions), Effects::default())
        });
        async move {
            let verified = verified?;
            // A successor that this broker does not know yet may have added the partitions. Or it
            // may have ended the transaction, and no marker would ever follow the batch.
            if verified.as_ref().err().is_none_or(|error| is_state_conflict(*error)) {
                coordinators::confirm_leadership(&shard, &coordinator).await?;
            }
            verified.map_err(code)
        }
    };
    coordinators::call(shard, of, id, job, ()).await
}
