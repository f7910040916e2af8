//! Validates a token as Strimzi's handler does: by its signature, or by what the provider's
//! introspection endpoint says about it (RFC 7662).

use serde_json::Value;

use super::filter::{Filter, text};
use super::path::Path;
use super::{Options, invalid};
use crate::error::{Rejection, SyntaxError};
use crate::gs2;
use crate::oauth::jwt::{time_ms, verified_claims};
use crate::oauth::{Claims, KeySet, Message};

const JWKS: &str = "oauth.jwks.endpoint.uri";
const INTROSPECTION: &str = "oauth.introspection.endpoint.uri";
const ISSUER: &str = "oauth.valid.issuer.uri";
const FILTER: &str = "oauth.custom.claim.check";
const TOKEN_TYPE: &str = "oauth.valid.token.type";

/// Strimzi ignores `nbf`, so the provider's clock must not matter much.
const START_SKEW_MS: i64 = 30_000;

/// What a server requires of a token.
#[derive(Debug)]
pub struct Validator {
    issuer: Option<String>,
    audience: Option<String>,
    /// Whether a JWT's `typ` or `token_type` must be `Bearer`.
    checks_bearer: bool,
    /// The required `token_type`.
    token_type: Option<String>,
    filter: Option<Filter>,
    /// The claims that may name the user, each with its prefix. Without any, `sub` does.
    names: Vec<(Path, String)>,
}

impl Validator {
    /// # Errors
    /// An option is missing, invalid or unsupported, or contradicts another.
    pub fn new(options: Options<'_>) -> Result<Self, SyntaxError> {
        check_endpoints(options)?;
        let issuer = options.get(ISSUER);
        if issuer.is_none() && options.boolean("oauth.check.issuer")? != Some(false) {
            return Err(invalid(ISSUER, "is missing; set it, or oauth.check.issuer=false"));
        }
        let audience =
            match (options.boolean("oauth.check.audience")?, options.get("oauth.client.id")) {
                (Some(true), None) => {
                    return Err(invalid("oauth.check.audience", "needs oauth.client.id"));
                }
                (Some(true), id) => id,
                _ => None,
            };
        let skips_type = options.boolean("oauth.validation.skip.type.check")? == Some(true);
        let filter = options.given(FILTER).map(Filter::parse).transpose().map_err(|position| {
            invalid(FILTER, &format!("is invalid or unsupported near character {position}"))
        })?;
        Ok(Self {
            issuer: issuer.map(str::to_owned),
            audience: audience.map(str::to_owned),
            checks_bearer: options.boolean("oauth.check.access.token.type")?.unwrap_or(!skips_type),
            token_type: options.given(TOKEN_TYPE).map(str::to_owned),
            filter,
            names: names(options)?,
        })
    }

    /// Validates the JWT in `message` at the wall-clock time `now_ms`.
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
        let kind = claims.get("typ").unwrap_or(&claims["token_type"]);
        if self.checks_bearer && kind != "Bearer" {
            return Err(Rejection::Token("does not have the type Bearer in typ or token_type"));
        }
        // With a JWKS, the option may name either claim.
        if self.token_type.as_ref().is_some_and(|it| kind != it && claims["token_type"] != *it) {
            return Err(Rejection::Token("does not have the expected type"));
        }
        self.check(message, &claims, self.user(&claims), now_ms)
    }

    /// Whether an introspection `response` is for an active token, but lacks a configured claim
    /// with the user's name. Strimzi then asks the userinfo endpoint.
    pub fn needs_user_info(&self, response: &[u8]) -> bool {
        let claims = json(response);
        claims["active"] == true && (self.names.is_empty() || self.user(&claims).is_none())
    }

    /// Validates the token in `message` by the provider's responses.
    ///
    /// # Errors
    /// The first requirement that the token does not meet.
    pub fn validate_introspected(
        &self,
        message: &Message,
        response: &[u8],
        user_info: Option<&[u8]>,
        now_ms: i64,
    ) -> Result<Claims, Rejection> {
        let claims = json(response);
        if claims["active"] != true {
            return Err(Rejection::Token("is not active"));
        }
        if self.token_type.as_ref().is_some_and(|kind| claims["token_type"] != *kind) {
            return Err(Rejection::Token("does not have the expected type"));
        }
        let user = user_info.and_then(|info| self.user(&json(info)));
        self.check(message, &claims, user.or_else(|| self.user(&claims)), now_ms)
    }

    fn check(
        &self,
        message: &Message,
        claims: &Value,
        user: Option<String>,
        now_ms: i64,
    ) -> Result<Claims, Rejection> {
        let expiry_ms = time_ms(&claims["exp"]).ok_or(Rejection::Token("has no expiry"))?;
        let is_audience = |name: &String| match &claims["aud"] {
            Value::Array(all) => all.iter().any(|one| one == name),
            one => one.as_str().is_some_and(|all| all.split(' ').any(|one| one == name)),
        };
        let problem = if expiry_ms <= now_ms {
            "has expired"
        } else if time_ms(&claims["nbf"]).is_some_and(|ms| ms > now_ms + START_SKEW_MS) {
            "is not valid yet"
        } else if self.issuer.as_ref().is_some_and(|issuer| claims["iss"] != *issuer) {
            "does not have the expected issuer"
        } else if !self.audience.as_ref().is_none_or(is_audience) {
            "does not have an expected audience"
        } else if self.filter.as_ref().is_some_and(|filter| !filter.admits(claims)) {
            "does not pass oauth.custom.claim.check"
        } else if let Some(subject) = user {
            gs2::check_authorization_id(&message.authorization_id, &subject)?;
            return Ok(Claims { subject, expiry_ms });
        } else {
            "has no claim with a user name"
        };
        Err(Rejection::Token(problem))
    }

    fn user(&self, claims: &Value) -> Option<String> {
        let name = |value: &Value| text(value).filter(|name| !name.trim().is_empty());
        if self.names.is_empty() {
            return name(&claims["sub"]);
        }
        let mut names = self.names.iter();
        names.find_map(|(path, prefix)| Some(format!("{prefix}{}", name(path.find(claims)?)?)))
    }
}

fn json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_default()
}

fn check_endpoints(options: Options<'_>) -> Result<(), SyntaxError> {
    let has_jwks = options.get(JWKS).is_some();
    if has_jwks == options.get(INTROSPECTION).is_some() {
        return Err(invalid(JWKS, &format!("or {INTROSPECTION} must be set, and not both")));
    }
    let is_opaque = options.boolean("oauth.tokens.not.jwt")? == Some(true);
    if has_jwks && !options.boolean("oauth.access.token.is.jwt")?.unwrap_or(!is_opaque) {
        return Err(invalid(JWKS, &format!("validates only JWTs; use {INTROSPECTION}")));
    }
    Ok(())
}

fn names(options: Options<'_>) -> Result<Vec<(Path, String)>, SyntaxError> {
    let is_path = options.boolean("oauth.force.jsonpath.username.extraction")? == Some(true);
    let mut names = Vec::new();
    for (rank, stem) in ["oauth.username", "oauth.fallback.username"].into_iter().enumerate() {
        let [claim, prefix] = ["claim", "prefix"].map(|part| format!("{stem}.{part}"));
        let path = match options.get(&claim).map(str::trim) {
            None if options.get(&prefix).is_none() => continue,
            None => return Err(invalid(&prefix, &format!("needs {claim}"))),
            Some(_) if names.len() < rank => {
                return Err(invalid(&claim, "needs oauth.username.claim"));
            }
            Some(query) if is_path || query.starts_with('[') => Path::parse(query),
            Some(name) => Some(Path::member(name)),
        };
        let path =
            path.ok_or_else(|| invalid(&claim, "must be a name, or a path like ['a'].['b']"))?;
        names.push((path, options.get(&prefix).unwrap_or_default().to_owned()));
    }
    Ok(names)
}
