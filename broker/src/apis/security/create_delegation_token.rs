//! CreateDelegationToken (KIP-48): issues a token for the caller, or for another user (KIP-373).

use ringlane_acl::{Operation, Principal, Resource};
use ringlane_batch::TopicId;
use ringlane_controller::{ClusterImage, RecordChange};
use ringlane_reactor::Reactor;
use ringlane_sasl::scram::Hash;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use serde_json::json;

use super::credentials::{ATTEMPTS_MAX, USER, check_token_session, commit, token_settings};
use crate::apis::{Handled, Request};
use crate::security::sasl::tokens::{self, Token};
use crate::security::sasl::users;

pub(in crate::apis) async fn handle(request: Request) -> Handled {
    let message: CreateDelegationTokenRequest = request.decode()?;
    let requester = &request.session.principal;
    let owner = match message.owner_principal_name {
        None | Some("") => requester.clone(),
        Some(name) => Principal::new(message.owner_principal_type.unwrap_or_default(), name),
    };
    let none = Token { issued_ms: -1, expiry_ms: -1, expiry_ms_max: -1, ..Token::default() };
    let (error_code, (token, hmac)) = match create(&request, &message, &owner).await {
        Ok(created) => (ErrorCode::NONE, created),
        Err(error_code) => (error_code, (none, Vec::new())),
    };
    request.audit(Resource::delegation_token(&token.id), error_code, || {
        json!({"owner": owner.as_str(), "renewers": token.renewers, "expiry_ms": token.expiry_ms})
    });
    let since_v3 = |text| if request.version >= 3 { text } else { "" };
    request.answer(&CreateDelegationTokenResponse {
        error_code,
        principal_type: owner.kind(),
        principal_name: owner.name(),
        token_requester_principal_type: since_v3(requester.kind()),
        token_requester_principal_name: since_v3(requester.name()),
        issue_timestamp_ms: token.issued_ms,
        expiry_timestamp_ms: token.expiry_ms,
        max_timestamp_ms: token.expiry_ms_max,
        token_id: &token.id,
        hmac: &hmac,
        throttle_time_ms: 0,
    })
}

/// Returns the token and its password.
async fn create(
    request: &Request,
    message: &CreateDelegationTokenRequest<'_>,
    owner: &Principal,
) -> Result<(Token, Vec<u8>), ErrorCode> {
    check_token_session(request)?;
    let (shard, requester) = (&request.shard, &request.session.principal);
    if owner != requester
        && !request.authorize(Operation::CreateTokens, Resource::user(owner.as_str()))
    {
        return Err(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    }
    if owner.kind() != USER || message.renewers.iter().any(|one| one.principal_type != USER) {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }
    let settings = token_settings(request)?;
    let mut token = Token {
        id: new_id(&shard.reactor),
        owner: owner.name().to_owned(),
        requester: requester.name().to_owned(),
        renewers: message.renewers.iter().map(|one| one.principal_name.to_owned()).collect(),
        ..Token::default()
    };
    settings.issue(&mut token, shard.reactor.wall_clock_ms(), message.max_lifetime_ms);
    let hmac = settings.hmac(&token.id);
    for _ in 0..ATTEMPTS_MAX {
        match commit(request, plan(request, &shard.image.current(), &token, &hmac)?).await {
            Err(ErrorCode::INVALID_UPDATE_VERSION) => {}
            result => return result.map(|()| (token, hmac)),
        }
    }
    Err(ErrorCode::REQUEST_TIMED_OUT)
}

/// The changes fail if the requester was deleted through another broker, where the deletion could
/// not revoke a token that did not exist yet.
fn plan(
    request: &Request,
    image: &ClusterImage,
    token: &Token,
    hmac: &[u8],
) -> Result<Vec<RecordChange>, ErrorCode> {
    let (initial, requester) = (request.shard.sasl.initial_users(), &token.requester);
    let scram = request.session.mechanism.and_then(Hash::from_mechanism_name);
    if scram.is_some_and(|hash| initial.stored_or_initial(image, requester, hash).is_none()) {
        return Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    }
    if !tokens::has_room(image, token) {
        return Err(ErrorCode::POLICY_VIOLATION);
    }
    let mut changes = users::guards(image, requester);
    changes.push(tokens::change(image, hmac, Some(token)));
    Ok(changes)
}

/// Kafka gives tokens ids of the same form as topics.
fn new_id(reactor: &Reactor) -> String {
    loop {
        let mut bytes = [0; 16];
        reactor.fill_secure(&mut bytes);
        if let Some(id) = TopicId::from_random(bytes) {
            return id.to_string();
        }
    }
}
