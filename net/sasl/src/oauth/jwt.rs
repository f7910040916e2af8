//! Validates a JSON Web Token (RFC 7519): first its signature, then its claims.

use serde_json::Value;

use super::jwks::{KeySet, decode};
use super::message::Message;
use crate::error::Rejection;
use crate::gs2;

const NOT_A_JWT: Rejection = Rejection::Token("is not a JWT");

/// What a server requires of a token.
#[derive(Clone, Debug)]
pub struct Validator {
    /// The value of `iss`. `None` accepts any.
    pub issuer: Option<String>,
    /// `aud` must contain one of these. `None` accepts any.
    pub audiences: Option<Vec<String>>,
    /// The claim that names the user.
    pub subject_claim: String,
    /// How far the clocks of the issuer and the server may differ.
    pub clock_skew_ms: i64,
}

/// What a valid token says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claims {
    /// The user.
    pub subject: String,
    /// When the session must end, since the Unix epoch. Always after the time of validation.
    pub expiry_ms: i64,
}

impl Validator {
    /// Validates the token in `message` at the wall-clock time `now_ms`.
    ///
    /// # Errors
    /// The first requirement that the token does not meet.
    pub fn validate(
        &self,
        message: &Message,
        keys: &KeySet,
        now_ms: i64,
    ) -> Result<Claims, Rejection> {
        let claims = verified_claims(&message.token, keys)?;
        let expiry_ms = self.check_times(&claims, now_ms)?;
        if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            return Err(Rejection::Token("does not have the expected issuer"));
        }
        let is_audience = |name: &String| match &claims["aud"] {
            Value::Array(all) => all.iter().any(|one| one == name),
            one => one == name,
        };
        if self.audiences.as_ref().is_some_and(|names| !names.iter().any(is_audience)) {
            return Err(Rejection::Token("does not have an expected audience"));
        }
        let subject = claims[&self.subject_claim].as_str().filter(|name| !name.trim().is_empty());
        let subject = subject.ok_or(Rejection::Token("has no subject"))?;
        gs2::check_authorization_id(&message.authorization_id, subject)?;
        Ok(Claims { subject: subject.to_owned(), expiry_ms })
    }

    /// Returns the end of the session.
    fn check_times(&self, claims: &Value, now_ms: i64) -> Result<i64, Rejection> {
        let expiry_ms = time_ms(&claims["exp"]).ok_or(Rejection::Token("has no expiry"))?;
        if let Some(start) = claims.get("nbf")
            && time_ms(start).is_none_or(|ms| ms > now_ms.saturating_add(self.clock_skew_ms))
        {
            return Err(Rejection::Token("is not valid yet"));
        }
        let ends = [expiry_ms, expiry_ms.saturating_add(self.clock_skew_ms)];
        ends.into_iter().find(|end| *end > now_ms).ok_or(Rejection::Token("has expired"))
    }
}

/// Returns when a client should stop using its own token, if that is a JWT with an expiry.
pub fn unverified_expiry_ms(token: &str) -> Option<i64> {
    time_ms(&object(token.split('.').nth(1)?).ok()?["exp"])
}

/// Returns the user that a JWT names in `claim`. Trust it only after a server accepts the token.
pub fn unverified_subject(token: &str, claim: &str) -> Option<String> {
    object(token.split('.').nth(1)?).ok()?[claim].as_str().map(str::to_owned)
}

pub(super) fn verified_claims(token: &str, keys: &KeySet) -> Result<Value, Rejection> {
    let (signed, signature) = token.rsplit_once('.').ok_or(NOT_A_JWT)?;
    let (header, claims) = signed.split_once('.').ok_or(NOT_A_JWT)?;
    let header = object(header)?;
    // RFC 7515, section 4.1.11: critical extensions must be understood, and none is.
    if header.get("crit").is_some() {
        return Err(Rejection::Token("has an unsupported critical header"));
    }
    keys.verify(&header, signed.as_bytes(), &decode(signature).ok_or(NOT_A_JWT)?)?;
    object(claims)
}

fn object(part: &str) -> Result<Value, Rejection> {
    let json = decode(part).and_then(|json| serde_json::from_slice(&json).ok());
    json.filter(Value::is_object).ok_or(NOT_A_JWT)
}

pub(super) fn time_ms(seconds: &Value) -> Option<i64> {
    seconds.as_f64().map(|seconds| (seconds * 1000.0) as i64)
}
