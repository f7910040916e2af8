//! EndTxn, and the end of transactions that the coordinator aborts.

use ringlane_batch::{ProducerEpoch, ProducerId};

use super::change::{Decision, Situation};
use super::config::TransactionVersion;
use super::error::TransactionError;
use super::request::{Producer, RequestToken};
use super::state::{Transaction, TransactionState};

/// How a transaction ends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TransactionResult {
    /// Its records become visible.
    Commit,
    /// Its records are passed over.
    Abort,
}

/// EndTxn.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EndRequest {
    /// Names the waiting request.
    pub token: RequestToken,
    /// The transactional id.
    pub transactional_id: String,
    /// Whose transaction ends.
    pub producer: Producer,
    /// Commit or abort.
    pub result: TransactionResult,
    /// `V2` from version 5 on, else `V0`.
    pub client_version: TransactionVersion,
}

impl EndRequest {
    pub(super) fn decide(&self, at: Situation<'_>) -> Result<Decision, TransactionError> {
        if self.client_version >= TransactionVersion::V2 {
            self.decide_with_new_epoch(at)
        } else {
            self.decide_with_same_epoch(at)
        }
    }

    /// Decides for clients that know only version 1 or 0. They keep their epoch.
    fn decide_with_same_epoch(&self, at: Situation<'_>) -> Result<Decision, TransactionError> {
        let transaction = at.transaction;
        if transaction.producer.id != self.producer.id {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        if transaction.producer.epoch != self.producer.epoch {
            return Err(TransactionError::ProducerFenced);
        }
        if at.is_changing {
            return Err(TransactionError::ConcurrentTransactions);
        }
        if transaction.state == TransactionState::Ongoing {
            return Ok(Decision::become_next(Transaction {
                client_version: TransactionVersion::V0,
                ..transaction.ending(self.result, at.now)
            }));
        }
        self.confirm(transaction)
    }

    /// Decides for clients of version 2 (KIP-890). Each end has a new epoch, so a request with the
    /// epoch before it is a repeated one.
    fn decide_with_new_epoch(&self, at: Situation<'_>) -> Result<Decision, TransactionError> {
        let transaction = at.transaction;
        if at.is_changing {
            return Err(TransactionError::ConcurrentTransactions);
        }
        // Kafka takes a request for a repeated one also if the last end did not bump the epoch.
        // Then it can tell a fenced producer that it has committed.
        let has_bumped = transaction.state.completed().is_some()
            && transaction.client_version >= TransactionVersion::V2;
        let has_new_id = has_bumped
            && transaction.previous_id == self.producer.id
            && self.producer.is_exhausted()
            && transaction.producer == Producer::first(transaction.producer.id);
        if transaction.producer.id != self.producer.id && !has_new_id {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        let is_repeated =
            has_new_id || (has_bumped && transaction.producer == self.producer.bumped());
        if is_repeated {
            // A commit that meets an abort is no repetition: the coordinator has ended the
            // transaction, and the application can recover from being fenced (KAFKA-20785).
            return self.confirm(transaction).map_err(|error| match self.result {
                TransactionResult::Commit => TransactionError::ProducerFenced,
                TransactionResult::Abort => error,
            });
        }
        if transaction.producer != self.producer {
            return Err(TransactionError::ProducerFenced);
        }
        let is_open = transaction.state == TransactionState::Ongoing;
        if !is_open && self.result == TransactionResult::Commit {
            return Err(TransactionError::InvalidTxnState);
        }
        Ok(end_with_new_epoch(self.result, at))
    }

    /// Answers as the first request was, if the transaction has ended in that way.
    fn confirm(&self, transaction: &Transaction) -> Result<Decision, TransactionError> {
        if transaction.state.completed() == Some(self.result) {
            Ok(Decision::Keep)
        } else {
            Err(TransactionError::InvalidTxnState)
        }
    }
}

/// Aborts an open transaction for the coordinator, with a new epoch, so that its producer cannot go
/// on with it.
pub(super) fn fence(at: Situation<'_>) -> Decision {
    if at.config.version >= TransactionVersion::V2 {
        return end_with_new_epoch(TransactionResult::Abort, at);
    }
    Decision::become_next(Transaction {
        producer: at.transaction.producer.bumped(),
        last_epoch: ProducerEpoch::NONE,
        client_version: TransactionVersion::V0,
        ..at.transaction.ending(TransactionResult::Abort, at.now)
    })
}

/// The markers get the next epoch. If that is the last one, the client goes on with a new producer
/// id.
fn end_with_new_epoch(result: TransactionResult, at: Situation<'_>) -> Decision {
    let producer = at.transaction.producer;
    let next_id = match at.new_id {
        _ if !producer.is_exhausted() => ProducerId::NONE,
        Some(id) => id,
        None => return Decision::WantProducerId,
    };
    Decision::become_next(Transaction {
        producer: producer.bumped(),
        last_epoch: producer.epoch,
        next_id,
        client_version: TransactionVersion::V2,
        ..at.transaction.ending(result, at.now)
    })
}
