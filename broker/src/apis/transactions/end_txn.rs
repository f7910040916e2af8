//! EndTxn (KIP-98): commits or aborts a transaction. From version 5 on its answer has the producer's
//! next epoch (KIP-890).

use ringlane_coordinator::group::{Producer, RequestToken};
use ringlane_coordinator::transaction::{
    EndRequest, Response, TransactionResult, TransactionVersion, Transactions,
};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::end_txn::{EndTxnRequest, EndTxnResponse};

use crate::apis::{Handled, Request, error_versions, transactions};

/// The first version whose clients take another epoch for the next transaction.
const NEW_EPOCH_FROM: i16 = 5;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: EndTxnRequest = request.decode()?;
    super::stalled_producer::cancel(&request);
    match end(&request, &message).await {
        Ok(producer) => request.answer(&EndTxnResponse {
            producer_id: producer.id.0,
            producer_epoch: producer.epoch.0,
            ..Default::default()
        }),
        Err(ErrorCode::INVALID_TXN_STATE) if may_precede_its_records(&request, &message) => {
            let error_code = ErrorCode::CONCURRENT_TRANSACTIONS;
            request.answer(&EndTxnResponse { error_code, ..Default::default() })
        }
        Err(error_code) => {
            let error_code = error_versions::known(&request, error_code);
            request.answer(&EndTxnResponse { error_code, ..Default::default() })
        }
    }
}

/// Java's sender looks for unsent batches before it takes the next request, and an application can
/// send and commit in between. The commit then finds no transaction, which is fatal. After a
/// retriable error, the sender looks again. So each epoch gets one.
fn may_precede_its_records(request: &Request, message: &EndTxnRequest<'_>) -> bool {
    let producer = Some((message.producer_id, message.producer_epoch));
    message.committed
        && request.version >= NEW_EPOCH_FROM
        && request.peer.software.borrow().is_java()
        && request.peer.early_commit.replace(producer) != producer
}

async fn end(request: &Request, message: &EndTxnRequest<'_>) -> Result<Producer, ErrorCode> {
    request.require_transactional_id(message.transactional_id)?;
    let wanted = EndRequest {
        token: RequestToken(0),
        transactional_id: message.transactional_id.to_owned(),
        producer: transactions::producer(message.producer_id, message.producer_epoch),
        result: match message.committed {
            true => TransactionResult::Commit,
            false => TransactionResult::Abort,
        },
        client_version: match request.version >= NEW_EPOCH_FROM {
            true => TransactionVersion::V2,
            false => TransactionVersion::V0,
        },
    };
    let act = move |transactions: &mut Transactions, token, now| {
        transactions.end(EndRequest { token, ..wanted }, now)
    };
    match transactions::ask(&request.shard, message.transactional_id, act).await? {
        Response::End(_, result) => result.map_err(transactions::code),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}
