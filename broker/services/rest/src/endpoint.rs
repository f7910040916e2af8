//! A webhook endpoint as the cluster stores it, and the rules for its secrets. No I/O.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::digest::{SHA256, digest};
use ringlane_client::webhooks::{CreateEndpoint, EndpointInfo, RotateEndpoint, Scheme, Secret};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;

use crate::signature::standard_key;

const NAME_BYTES_MAX: usize = 249;
/// A shorter secret could be guessed, or occur in a body by chance.
const SECRET_BYTES_MIN: usize = 16;
const SECRET_BYTES_MAX: usize = 1024;
/// A wrong signature costs one HMAC of its body for each.
const OLD_SECRETS_MAX: usize = 4;

/// Where a sender without a login writes, and as whom. Its JSON is a stored format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Endpoint {
    pub(crate) topic: String,
    pub(crate) principal: String,
    pub(crate) scheme: Scheme,
    /// The key of a signature. Of a secret that senders send as it is, the SHA-256 in base64.
    verifier: Secret,
    /// Tells it from an earlier endpoint of its name. Release 0.7 has not stored it.
    #[serde(default)]
    pub(crate) creation_time_ms: i64,
    secret_time_ms: i64,
    /// The verifiers that rotations have replaced, and when each expires.
    old: Vec<(Secret, i64)>,
}

/// Why an endpoint cannot be created or rotated.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEndpoint {
    /// The name does not fit into a URL.
    #[error(
        "An endpoint's name must have 1 to 249 letters, digits, '-', '_' or '.', and must not \
         begin with '.'."
    )]
    Name,
    /// The secret is too short or too long.
    #[error("Choose a secret of {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes.")]
    SecretLength,
    /// A URL would have to escape the secret.
    #[error("Use only letters, digits, '-', '_' and '.' in a secret for a URL.")]
    SecretCharacters,
    /// Too many rotations have kept their old secret.
    #[error(
        "The endpoint already has {OLD_SECRETS_MAX} old secrets that are still valid; let them \
         expire, or rotate without keeping old secrets."
    )]
    OldSecrets,
    /// A header cannot carry the secret.
    #[error("Use only ASCII characters, and no spaces, in a secret for a header.")]
    HeaderCharacters,
    /// The secret is no key of Standard Webhooks.
    #[error("A Standard Webhooks secret must be whsec_ followed by 16 bytes or more in base64.")]
    StandardKey,
}

impl Endpoint {
    /// Returns the endpoint that `call` asks for.
    ///
    /// # Errors
    /// Its name or its secret is invalid.
    pub fn new(call: &CreateEndpoint, now_ms: i64) -> Result<Self, InvalidEndpoint> {
        let name = &call.name;
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !suits_url(name) || name.starts_with('.')
        {
            return Err(InvalidEndpoint::Name);
        }
        Ok(Self {
            topic: call.topic.clone(),
            principal: call.principal.clone(),
            scheme: call.scheme,
            verifier: verifier_of(call.scheme, &call.secret)?,
            creation_time_ms: now_ms,
            secret_time_ms: now_ms,
            old: Vec::new(),
        })
    }

    /// Replaces the secret, and lets no earlier one last longer than the call says. With the
    /// current secret, it does only the latter.
    ///
    /// # Errors
    /// The secret is invalid, or too many would be valid.
    pub fn rotate(&mut self, call: &RotateEndpoint, now_ms: i64) -> Result<(), InvalidEndpoint> {
        let verifier = verifier_of(self.scheme, &call.secret)?;
        let latest_ms = now_ms.saturating_add(call.keep_old_ms);
        let earlier = self.old.iter().cloned().chain([(self.verifier.clone(), latest_ms)]);
        let mut old = Vec::from_iter(earlier.map(|(old, end_ms)| (old, end_ms.min(latest_ms))));
        // An expired one is dropped, or a broker whose clock is behind would still accept it.
        old.retain(|(old, expiry_ms)| now_ms < *expiry_ms && *old != verifier);
        if old.len() > OLD_SECRETS_MAX {
            return Err(InvalidEndpoint::OldSecrets);
        }
        if verifier != self.verifier {
            self.secret_time_ms = now_ms;
        }
        (self.verifier, self.old) = (verifier, old);
        Ok(())
    }

    /// Returns the topic that it writes to.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns whom it writes as: `User:github`.
    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Returns whether both take the same secret, and write alike.
    pub fn is_same(&self, other: &Self) -> bool {
        (&self.topic, &self.principal, self.scheme, &self.verifier)
            == (&other.topic, &other.principal, other.scheme, &other.verifier)
    }

    /// Returns what a listing shows, except for `may_write`.
    pub fn describe(&self, name: &str, now_ms: i64) -> EndpointInfo {
        EndpointInfo {
            name: name.to_owned(),
            topic: self.topic.clone(),
            principal: self.principal.clone(),
            scheme: self.scheme,
            secret_time_ms: self.secret_time_ms,
            old_expiry_time_ms: self.valid_old(now_ms).map(|(_, expiry_ms)| *expiry_ms).max(),
            ..EndpointInfo::default()
        }
    }

    fn valid_old(&self, now_ms: i64) -> impl Iterator<Item = &(Secret, i64)> {
        self.old.iter().filter(move |(_, expiry_ms)| now_ms < *expiry_ms)
    }

    /// Returns the verifiers that are valid at `now_ms`.
    pub(crate) fn verifiers(&self, now_ms: i64) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.verifier).chain(self.valid_old(now_ms).map(|(old, _)| old))
    }

    /// Returns whether senders send the secret itself, and no signature.
    pub(crate) fn takes_token(&self) -> bool {
        matches!(self.scheme, Scheme::Url | Scheme::Bearer | Scheme::GitLab)
    }

    pub(crate) fn has_token(&self, token: &str, now_ms: i64) -> bool {
        let hashed = hash(token);
        let matches = |own: &Secret| own.0.as_bytes().ct_eq(hashed.0.as_bytes()).into();
        self.takes_token() && self.verifiers(now_ms).any(matches)
    }
}

fn verifier_of(scheme: Scheme, secret: &Secret) -> Result<Secret, InvalidEndpoint> {
    if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&secret.0.len()) {
        return Err(InvalidEndpoint::SecretLength);
    }
    match scheme {
        Scheme::Url if suits_url(&secret.0) => Ok(hash(&secret.0)),
        Scheme::Url => Err(InvalidEndpoint::SecretCharacters),
        Scheme::Bearer | Scheme::GitLab => match secret.0.bytes().all(|it| it.is_ascii_graphic()) {
            true => Ok(hash(&secret.0)),
            false => Err(InvalidEndpoint::HeaderCharacters),
        },
        Scheme::Standard if standard_key(secret).is_none_or(|it| it.len() < SECRET_BYTES_MIN) => {
            Err(InvalidEndpoint::StandardKey)
        }
        _ => Ok(secret.clone()),
    }
}

fn hash(secret: &str) -> Secret {
    Secret(STANDARD.encode(digest(&SHA256, secret.as_bytes())))
}

fn suits_url(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRETS: [&str; 3] = ["first-0123456789", "second-0123456789", "third-0123456789"];

    fn create(name: &str, secret: &str) -> Result<Endpoint, InvalidEndpoint> {
        let mut call = CreateEndpoint::default();
        (call.name, call.secret) = (name.into(), Secret(secret.into()));
        Endpoint::new(&call, 0)
    }

    #[test]
    fn an_old_secret_ends_on_time_also_if_the_rotation_is_retried() {
        let mut endpoint = create("shop", SECRETS[0]).unwrap();
        let mut rotate = |index: usize, keep_old_ms, now_ms| {
            let mut call = RotateEndpoint::default();
            (call.secret, call.keep_old_ms) = (Secret(SECRETS[index].into()), keep_old_ms);
            endpoint.rotate(&call, now_ms).unwrap();
            [0, 110].map(|at| SECRETS.map(|secret| u8::from(endpoint.has_token(secret, at))))
        };
        assert_eq!(rotate(1, 100, 10), [[1, 1, 0], [0, 1, 0]]);
        assert_eq!(rotate(1, 100, 20), [[1, 1, 0], [0, 1, 0]]);
        assert_eq!(rotate(2, 100, 25), [[1, 1, 1], [0, 1, 1]]);
        assert_eq!(rotate(2, 0, 30), [[0, 0, 1], [0, 0, 1]]);
    }

    #[test]
    fn the_stored_form_has_only_the_hash_of_a_urls_secret() {
        let stored = r#"{"topic": "", "principal": "", "scheme": "url", "secret_time_ms": 0,
            "verifier": "5smNpmUsSyOqGHpnUW2hNGaz0+VXAt3zPTpz9/KV1sc=", "old": []}"#;
        let stored: Endpoint = serde_json::from_str(stored).unwrap();
        assert!(stored.is_same(&create("shop", SECRETS[0]).unwrap()));
        assert!(!stored.has_token(&stored.verifier.0, 0));
    }

    #[test]
    fn a_token_is_stored_as_its_hash_and_a_key_must_be_base64() {
        let create = |scheme, secret: &str| {
            let mut call = CreateEndpoint::default();
            (call.name, call.scheme, call.secret) = ("a".into(), scheme, Secret(secret.into()));
            Endpoint::new(&call, 0)
        };
        for scheme in [Scheme::Bearer, Scheme::GitLab] {
            let endpoint = create(scheme, "0123456789/abcdef==").unwrap();
            assert!(endpoint.has_token("0123456789/abcdef==", 0));
            assert!(!serde_json::to_string(&endpoint).unwrap().contains("0123456789"));
            let spaced = create(scheme, "0123456789 abcdef");
            assert_eq!(spaced.unwrap_err(), InvalidEndpoint::HeaderCharacters);
        }
        let signed = create(Scheme::Standard, "whsec_MDEyMzQ1Njc4OWFiY2RlZg").unwrap();
        assert!(!signed.has_token("whsec_MDEyMzQ1Njc4OWFiY2RlZg", 0));
        for wrong in ["whsec_MDEyMzQ1Njc4OQ==", "whsec_not-base64-not-base64-"] {
            assert_eq!(create(Scheme::Standard, wrong).unwrap_err(), InvalidEndpoint::StandardKey);
        }
    }

    #[test]
    fn names_and_secrets_must_suit_a_url() {
        for name in ["", "..", "a/b", "ü"] {
            assert_eq!(create(name, SECRETS[0]).unwrap_err(), InvalidEndpoint::Name);
        }
        assert_eq!(create("a", "short").unwrap_err(), InvalidEndpoint::SecretLength);
        let escaped = create("a", "0123456789/0123456789");
        assert_eq!(escaped.unwrap_err(), InvalidEndpoint::SecretCharacters);
    }
}
