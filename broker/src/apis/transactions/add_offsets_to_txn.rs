//! AddOffsetsToTxn (KIP-98): the offsets of a group belong to a transaction.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::RequestToken;
use ringlane_coordinator::transaction::{AddRequest, TransactionVersion};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::add_offsets_to_txn::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse,
};

use crate::apis::{Handled, Request, coordinators, error_versions, transactions};
use crate::coordinator::{OFFSETS_TOPIC, partition_of};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: AddOffsetsToTxnRequest = request.decode()?;
    let error_code = match add(&request, &message).await {
        Ok(()) => {
            super::stalled_producer::watch(&request);
            ErrorCode::NONE
        }
        Err(error_code) => error_versions::known(&request, error_code),
    };
    request.answer(&AddOffsetsToTxnResponse { error_code, ..Default::default() })
}

async fn add(request: &Request, message: &AddOffsetsToTxnRequest<'_>) -> Result<(), ErrorCode> {
    request.require_transactional_id(message.transactional_id)?;
    request.require(Operation::Read, Resource::group(message.group_id))?;
    let shard = &request.shard;
    // Clients look for the group coordinator only after this request.
    coordinators::ensure_topic(shard, OFFSETS_TOPIC).await;
    let index = partition_of(&shard.image.current(), OFFSETS_TOPIC, message.group_id)?;
    let wanted = AddRequest {
        token: RequestToken(0),
        transactional_id: message.transactional_id.to_owned(),
        producer: transactions::producer(message.producer_id, message.producer_epoch),
        partitions: [(OFFSETS_TOPIC, index)].into_iter().collect(),
        client_version: TransactionVersion::V0,
    };
    transactions::add(shard, wanted).await
}
