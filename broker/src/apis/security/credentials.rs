//! What the handlers of SCRAM credentials and delegation tokens share.

use ringlane_acl::{Operation, Resource};
use ringlane_controller::{Extension, Outcome, RecordChange};
use ringlane_wire::ErrorCode;
use serde_json::json;

use crate::apis::{Request, errors};
use crate::cluster;
use crate::security::sasl::tokens::{self, Tokens};

/// The only type of principal that can own or renew a token.
pub(super) const USER: &str = "User";

/// How often a change of a token starts over after a concurrent one.
pub(super) const ATTEMPTS_MAX: usize = 16;

/// Commits `changes`, and waits until this broker has applied them.
pub(super) async fn commit(request: &Request, changes: Vec<RecordChange>) -> Result<(), ErrorCode> {
    match cluster::submit_extension(&request.shard, Extension::AlterRecords(changes)).await {
        Ok(Outcome::Done) => Ok(()),
        Ok(Outcome::Refused(error)) => Err(errors::of_command(&error)),
        _ => Err(ErrorCode::REQUEST_TIMED_OUT),
    }
}

/// Waits for all committed metadata. Without this, revoking a credential that was just created
/// through another broker could report that it does not exist, and leave it valid.
pub(super) async fn catch_up(request: &Request) -> Result<(), ErrorCode> {
    commit(request, Vec::new()).await
}

/// Tokens are for clients that have authenticated, and not with a token.
pub(super) fn check_token_session(request: &Request) -> Result<(), ErrorCode> {
    if request.session.mechanism.is_none() || request.session.is_token {
        return Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    }
    Ok(())
}

/// Returns the token settings, if this client may use them.
pub(super) fn token_settings(request: &Request) -> Result<&Tokens, ErrorCode> {
    check_token_session(request)?;
    request.shard.sasl.tokens().ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)
}

/// Lets a token expire after the period that `period_ms` chooses, or deletes it if that is
/// negative. Returns the error code and the expiry for the response.
pub(super) async fn change_expiry(
    request: &Request,
    hmac: &[u8],
    period_ms: impl Fn(&Tokens) -> i64,
) -> (ErrorCode, i64) {
    let mut id = String::new();
    let result = async {
        let settings = token_settings(request)?;
        let find = || settings.find(&request.shard.image.current(), hmac);
        if find().is_none() {
            catch_up(request).await?;
        }
        id = find().map(|token| token.id).unwrap_or_default();
        for _ in 0..ATTEMPTS_MAX {
            let (change, expiry_ms) = plan(request, settings, hmac, period_ms(settings))?;
            match commit(request, vec![change]).await {
                Err(ErrorCode::INVALID_UPDATE_VERSION) => {}
                result => return result.map(|()| expiry_ms),
            }
        }
        Err(ErrorCode::REQUEST_TIMED_OUT)
    };
    let result = result.await;
    let error_code = result.err().unwrap_or(ErrorCode::NONE);
    request.audit(
        Resource::delegation_token(&id),
        error_code,
        || json!({"expiry_ms": result.ok()}),
    );
    (error_code, result.unwrap_or(-1))
}

fn plan(
    request: &Request,
    settings: &Tokens,
    hmac: &[u8],
    period_ms: i64,
) -> Result<(RecordChange, i64), ErrorCode> {
    let (image, now_ms) = (request.shard.image.current(), request.shard.reactor.wall_clock_ms());
    let mut token = settings.find(&image, hmac).ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)?;
    // Whoever may reset the owner's password could log in as the owner. Kafka has no such rule.
    let revokes_as_administrator = || {
        period_ms < 0
            && request.shard.authorizer.is_enabled()
            && request.authorize(Operation::Alter, Resource::CLUSTER)
    };
    if !token.is_renewable_by(request.session.principal.name()) && !revokes_as_administrator() {
        return Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
    }
    if period_ms < 0 {
        return Ok((tokens::change(&image, hmac, None), now_ms));
    }
    if token.is_expired(now_ms) {
        return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
    }
    token.expire_after(now_ms, period_ms);
    Ok((tokens::change(&image, hmac, Some(&token)), token.expiry_ms))
}
