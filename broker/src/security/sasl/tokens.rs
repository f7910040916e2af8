//! Delegation tokens (KIP-48) as metadata records. A token's password is the HMAC of its id under
//! `delegation.token.secret.key`, and is never stored. The record's key is the SHA-256 of that
//! HMAC, so both a login (by id) and a renewal (by HMAC) take one lookup.

use std::cell::RefCell;
use std::io;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};
use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::scram::{Credential, Hash, ITERATIONS_MIN};
use ringlane_sorted::SortedMap;

const KIND: RecordKind = RecordKind::DELEGATION_TOKENS;
const VERSION: u16 = 0;
const DAY_MS: i64 = 86_400_000;

/// Every user may create tokens. These bounds leave room in the metadata for ACLs and elections.
const TOKEN_BYTES_MAX: usize = 8 << 10;
const TABLE_BYTES_MAX: usize = 4 << 20;

const CACHED_CREDENTIALS_MAX: usize = 1024;

/// A record's value, in Protobuf. All principals have the type `User`, so only names are stored.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Token {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    /// Whom a login with the token authenticates.
    #[prost(string, tag = "2")]
    pub(crate) owner: String,
    /// Who created it (KIP-373).
    #[prost(string, tag = "3")]
    pub(crate) requester: String,
    #[prost(string, repeated, tag = "4")]
    pub(crate) renewers: Vec<String>,
    #[prost(int64, tag = "5")]
    pub(crate) issued_ms: i64,
    #[prost(int64, tag = "6")]
    pub(crate) expiry_ms: i64,
    /// No renewal extends it beyond this time.
    #[prost(int64, tag = "7")]
    pub(crate) expiry_ms_max: i64,
}

impl Token {
    pub(crate) fn is_expired(&self, now_ms: i64) -> bool {
        self.expiry_ms <= now_ms
    }

    pub(crate) fn is_renewable_by(&self, user: &str) -> bool {
        self.owner == user || self.renewers.iter().any(|renewer| renewer == user)
    }

    /// Returns its owner, requester and renewers.
    pub(crate) fn users(&self) -> impl Iterator<Item = &str> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers).map(String::as_str)
    }

    pub(crate) fn expire_after(&mut self, now_ms: i64, period_ms: i64) {
        self.expiry_ms = now_ms.saturating_add(period_ms).min(self.expiry_ms_max);
    }

    fn from_record(value: &RecordValue) -> Option<Self> {
        Self::decode(&value.bytes[..]).ok().filter(|_| value.version == VERSION)
    }
}

/// The settings of delegation tokens, on a broker that has them enabled.
pub(crate) struct Tokens {
    secret: Secret,
    lifetime_ms_max: i64,
    renewal_ms_max: i64,
    /// How often expired tokens are deleted.
    pub(crate) check_interval: Duration,
    credentials: RefCell<SortedMap<(String, Hash), Credential>>,
}

impl Tokens {
    pub(super) fn load(properties: &Properties) -> Result<Option<Self>, PropertyError> {
        let keys = ["delegation.token.secret.key", "delegation.token.master.key"];
        let Some(secret) = keys.into_iter().find_map(|key| properties.non_empty(key)) else {
            return Ok(None);
        };
        let positive = |key: &str, default: i64| match properties.number(key)?.unwrap_or(default) {
            ..=0 => Err(properties.error(key, "must be at least 1")),
            ms => Ok(ms),
        };
        let check_ms = positive("delegation.token.expiry.check.interval.ms", 3_600_000)?;
        Ok(Some(Self {
            secret: Secret::new(secret),
            lifetime_ms_max: positive("delegation.token.max.lifetime.ms", 7 * DAY_MS)?,
            renewal_ms_max: positive("delegation.token.expiry.time.ms", DAY_MS)?,
            check_interval: Duration::from_millis(check_ms.min(365 * DAY_MS).unsigned_abs()),
            credentials: RefCell::default(),
        }))
    }

    /// Returns the password of the token with this id.
    pub(crate) fn hmac(&self, id: &str) -> Vec<u8> {
        Hash::Sha512.hmac(self.secret.expose().as_bytes(), id.as_bytes())
    }

    /// Sets the times of a new token.
    pub(crate) fn issue(&self, token: &mut Token, now_ms: i64, lifetime_ms: i64) {
        token.issued_ms = now_ms;
        token.expiry_ms_max = now_ms.saturating_add(granted(lifetime_ms, self.lifetime_ms_max));
        token.expire_after(now_ms, self.renewal_ms_max);
    }

    /// Returns the period that a renewal gets.
    pub(crate) fn renewal_ms(&self, requested_ms: i64) -> i64 {
        granted(requested_ms, self.renewal_ms_max)
    }

    /// Returns the token whose password is `hmac` under the current secret key.
    pub(crate) fn find(&self, image: &ClusterImage, hmac: &[u8]) -> Option<Token> {
        let wanted = key(hmac);
        let token = Token::from_record(image.record(KIND, &wanted)?)?;
        (key(&self.hmac(&token.id)) == wanted).then_some(token)
    }

    /// Returns the tokens that `filter` selects, with their passwords.
    pub(crate) fn select(
        &self,
        image: &ClusterImage,
        filter: impl Fn(&Token) -> bool,
    ) -> Vec<(Token, Vec<u8>)> {
        let selected = image.records(KIND).filter_map(|(stored_key, value)| {
            let token = Token::from_record(value).filter(&filter)?;
            let hmac = self.hmac(&token.id);
            (key(&hmac) == stored_key).then_some((token, hmac))
        });
        selected.collect()
    }

    /// Returns the SCRAM credential of a token. The id is random, so it serves as the salt.
    pub(crate) async fn credential(
        &self,
        reactor: &Reactor,
        id: &str,
        hash: Hash,
    ) -> io::Result<Credential> {
        let cache_key = (id.to_owned(), hash);
        if let Some(cached) = self.credentials.borrow().get(&cache_key) {
            return Ok(cached.clone());
        }
        let (password, salt) = (STANDARD.encode(self.hmac(id)), id.as_bytes().to_vec());
        let derive = move || Credential::from_password(hash, &password, &salt, ITERATIONS_MIN);
        let credential = reactor.compute(derive).await?;
        let mut cache = self.credentials.borrow_mut();
        if cache.len() >= CACHED_CREDENTIALS_MAX {
            cache.clear();
        }
        cache.insert(cache_key, credential.clone());
        Ok(credential)
    }
}

/// A request that is not positive asks for the maximum.
fn granted(requested_ms: i64, ms_max: i64) -> i64 {
    if requested_ms > 0 { requested_ms.min(ms_max) } else { ms_max }
}

fn key(hmac: &[u8]) -> Vec<u8> {
    Hash::Sha256.digest(hmac)
}

pub(crate) fn has_room(image: &ClusterImage, token: &Token) -> bool {
    let used: usize = image.records(KIND).map(|(key, value)| key.len() + value.bytes.len()).sum();
    token.encoded_len() <= TOKEN_BYTES_MAX && used < TABLE_BYTES_MAX
}

/// Writes or deletes a token. The change fails unless the record is still as in `image`, so a
/// renewal cannot restore a token that was revoked through another broker.
pub(crate) fn change(image: &ClusterImage, hmac: &[u8], token: Option<&Token>) -> RecordChange {
    let key = key(hmac);
    let current = image.record(KIND, &key).cloned();
    let change = match token.map(Message::encode_to_vec) {
        Some(bytes) => RecordChange::put(KIND, key, RecordValue { version: VERSION, bytes }),
        None => RecordChange::delete(KIND, key),
    };
    change.expecting(current)
}

/// Returns the changes that delete expired tokens.
pub(crate) fn deletions(image: &ClusterImage, now_ms: i64) -> impl Iterator<Item = RecordChange> {
    let is_expired = move |value| Token::from_record(value).is_some_and(|t| t.is_expired(now_ms));
    let expired = image.records(KIND).filter(move |(_, value)| is_expired(*value));
    expired
        .map(|(key, value)| RecordChange::delete(KIND, key.to_vec()).expecting(Some(value.clone())))
}

/// Returns the changes that delete the tokens whose passwords the selected users know: those that
/// they own or have requested.
pub(crate) fn revocations(
    image: &ClusterImage,
    is_selected: &dyn Fn(&str) -> bool,
) -> Vec<RecordChange> {
    let is_theirs = |token: Token| is_selected(&token.owner) || is_selected(&token.requester);
    let theirs = image.records(KIND).filter(|it| Token::from_record(it.1).is_some_and(is_theirs));
    theirs.map(|(key, _)| RecordChange::delete(KIND, key.to_vec())).collect()
}
