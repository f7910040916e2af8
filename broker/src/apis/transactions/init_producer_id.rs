//! InitProducerId (KIP-98, KIP-360): an id for an idempotent producer, or the next epoch of a
//! transactional one.

use ringlane_acl::{Operation, Resource};
use ringlane_coordinator::group::{Producer, RequestToken};
use ringlane_coordinator::transaction::{InitRequest, Response, Transactions};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use crate::apis::{Handled, Request, error_versions, transactions};
use crate::cluster::producer_ids;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: InitProducerIdRequest = request.decode()?;
    if let Err(error_code) = authorize(&request, message.transactional_id) {
        return refuse(&request, error_code);
    }
    // KIP-360: a producer knows both its id and its epoch, or neither.
    let is_half_known = (message.producer_id == -1) != (message.producer_epoch == -1);
    if is_half_known || message.transactional_id == Some("") {
        return refuse(&request, ErrorCode::INVALID_REQUEST);
    }
    let initialized = match message.transactional_id {
        Some(id) => initialize(&request, &message, id).await,
        None => match producer_ids::allocate(&request.shard).await {
            Ok(id) => Ok(transactions::producer(id.0, 0)),
            Err(_) => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        },
    };
    match initialized {
        Ok(producer) => request.answer(&InitProducerIdResponse {
            producer_id: producer.id.0,
            producer_epoch: producer.epoch.0,
            ..Default::default()
        }),
        Err(error_code) => refuse(&request, error_versions::known(&request, error_code)),
    }
}

fn authorize(request: &Request, transactional_id: Option<&str>) -> Result<(), ErrorCode> {
    match transactional_id {
        Some(id) => request.require_transactional_id(id),
        // KIP-679: producers are idempotent by default, so that needs no permission of its own.
        None if request.shard.authorizer.may_write_any_topic(&request.session) => Ok(()),
        None => request.require(Operation::IdempotentWrite, Resource::CLUSTER),
    }
}

async fn initialize(
    request: &Request,
    message: &InitProducerIdRequest<'_>,
    transactional_id: &str,
) -> Result<Producer, ErrorCode> {
    let known = transactions::producer(message.producer_id, message.producer_epoch);
    let wanted = InitRequest {
        token: RequestToken(0),
        transactional_id: transactional_id.to_owned(),
        timeout_ms: message.transaction_timeout_ms,
        expected: known.id.is_some().then_some(known),
        two_phase_commit: false,
        keep_prepared: false,
    };
    let act = move |transactions: &mut Transactions, token, now| {
        transactions.init(InitRequest { token, ..wanted }, now)
    };
    match transactions::ask(&request.shard, transactional_id, act).await? {
        Response::Init(_, result) => result.map_err(transactions::code),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}

fn refuse(request: &Request, error_code: ErrorCode) -> Handled {
    request.answer(&InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() })
}
