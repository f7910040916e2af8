//! SCRAM credentials as metadata records. The key is the mechanism's number (one byte), followed
//! by the user name. The value is the Protobuf message [`Stored`].

use prost::Message;
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};
use ringlane_sasl::scram::{Credential, Hash};
use ringlane_sorted::SortedSet;

const KIND: RecordKind = RecordKind::SCRAM_CREDENTIALS;
const VERSION: u16 = 0;

/// A wrong password costs one check for each.
pub(crate) const OLD_PASSWORDS_MAX: usize = 4;

#[derive(Message)]
struct Stored {
    #[prost(bytes = "vec", tag = "1")]
    salt: Vec<u8>,
    #[prost(uint32, tag = "2")]
    iterations: u32,
    #[prost(bytes = "vec", tag = "3")]
    stored_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    server_key: Vec<u8>,
    /// Releases below metadata level 11 ignore these.
    #[prost(message, repeated, tag = "5")]
    old: Vec<StoredOld>,
}

/// The keys of an earlier password. It shares the salt and the iterations, because the server names
/// them before it knows which password the client has.
#[derive(Message)]
struct StoredOld {
    #[prost(bytes = "vec", tag = "1")]
    stored_key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    server_key: Vec<u8>,
    #[prost(int64, tag = "3")]
    expiry_ms: i64,
}

/// What a user may log in with under one mechanism.
pub(crate) struct Passwords {
    pub(crate) current: Credential,
    /// Those that rotations have kept, and when each expires.
    old: Vec<(Credential, i64)>,
}

impl From<Credential> for Passwords {
    fn from(current: Credential) -> Self {
        Self { current, old: Vec::new() }
    }
}

impl Passwords {
    /// Returns the valid ones, the current one first. Each old one comes with its expiry.
    pub(crate) fn valid(&self, now_ms: i64) -> impl Iterator<Item = (&Credential, Option<i64>)> {
        let old = self.old.iter().filter(move |(_, expiry_ms)| now_ms < *expiry_ms);
        [(&self.current, None)].into_iter().chain(old.map(|(old, ms)| (old, Some(*ms))))
    }

    /// Makes `new`, which has the same salt, the current password, and lets no earlier one last
    /// longer than `keep_old_ms`. Returns `None` if too many would be valid.
    pub(crate) fn rotate(self, new: Credential, keep_old_ms: i64, now_ms: i64) -> Option<Self> {
        let latest_ms = now_ms.saturating_add(keep_old_ms);
        let earlier = self.old.into_iter().chain([(self.current, latest_ms)]);
        let mut old = Vec::from_iter(earlier.map(|(old, end_ms)| (old, end_ms.min(latest_ms))));
        // An expired one is dropped, or a broker whose clock is behind would still accept it.
        old.retain(|(old, expiry_ms)| now_ms < *expiry_ms && *old != new);
        (old.len() <= OLD_PASSWORDS_MAX).then_some(Self { current: new, old })
    }
}

pub(super) fn key(user: &str, hash: Hash) -> Vec<u8> {
    [&hash.code().to_be_bytes()[..], user.as_bytes()].concat()
}

pub(crate) fn passwords(image: &ClusterImage, user: &str, hash: Hash) -> Option<Passwords> {
    let value = image.record(KIND, &key(user, hash)).filter(|value| value.version == VERSION)?;
    let Stored { salt, iterations, stored_key, server_key, old } =
        Stored::decode(&value.bytes[..]).ok()?;
    let old = old.into_iter().map(|StoredOld { stored_key, server_key, expiry_ms }| {
        (Credential { salt: salt.clone(), iterations, stored_key, server_key }, expiry_ms)
    });
    let old = old.collect();
    Some(Passwords { current: Credential { salt, iterations, stored_key, server_key }, old })
}

pub(crate) fn credential(image: &ClusterImage, user: &str, hash: Hash) -> Option<Credential> {
    passwords(image, user, hash).map(|passwords| passwords.current)
}

/// Returns whether `user` has a credential.
pub(crate) fn exists(image: &ClusterImage, user: &str) -> bool {
    Hash::ALL.into_iter().any(|hash| image.record(KIND, &key(user, hash)).is_some())
}

/// Returns bytes that change whenever the valid passwords of `user` do.
pub(crate) fn stamp(image: &ClusterImage, user: &str, now_ms: i64) -> Vec<u8> {
    let mut stamp = Vec::new();
    for passwords in Hash::ALL.into_iter().filter_map(|hash| passwords(image, user, hash)) {
        passwords.valid(now_ms).for_each(|(valid, _)| stamp.extend(&valid.stored_key));
    }
    stamp
}

/// Returns every user who has a credential.
pub(crate) fn names(image: &ClusterImage) -> SortedSet<&str> {
    image.records(KIND).filter_map(|(key, _)| str::from_utf8(key.get(1..)?).ok()).collect()
}

pub(crate) fn put(user: &str, hash: Hash, passwords: Passwords) -> RecordChange {
    let Credential { salt, iterations, stored_key, server_key } = passwords.current;
    let old = passwords.old.into_iter().map(|(old, expiry_ms)| StoredOld {
        stored_key: old.stored_key,
        server_key: old.server_key,
        expiry_ms,
    });
    let stored = Stored { salt, iterations, stored_key, server_key, old: old.collect() };
    let value = RecordValue { version: VERSION, bytes: stored.encode_to_vec() };
    RecordChange::put(KIND, key(user, hash), value)
}

/// Returns changes that change nothing, but make their command fail unless the credentials that
/// `user` has in `image` are still the same.
pub(crate) fn guards(image: &ClusterImage, user: &str) -> Vec<RecordChange> {
    let guard = |hash| {
        let value = image.record(KIND, &key(user, hash))?;
        Some(RecordChange::put(KIND, key(user, hash), value.clone()).expecting(Some(value.clone())))
    };
    Hash::ALL.into_iter().filter_map(guard).collect()
}

pub(crate) fn delete(user: &str, hash: Hash) -> RecordChange {
    RecordChange::delete(KIND, key(user, hash))
}

#[test]
fn a_rotation_shortens_every_earlier_grace_and_bounds_their_number() {
    let password = |byte: u8| Credential::new(Hash::Sha256, &[byte], b"salt", 4096);
    let ends = |all: &Passwords, now_ms| Vec::from_iter(all.valid(now_ms).map(|(_, end)| end));
    let second = Passwords::from(password(1)).rotate(password(2), 100, 0).unwrap();
    assert_eq!((ends(&second, 99), ends(&second, 100)), (vec![None, Some(100)], vec![None]));
    let repeated = second.rotate(password(2), 100, 10).unwrap();
    assert_eq!(ends(&repeated, 10), [None, Some(100)], "a retry prolongs nothing");
    let third = repeated.rotate(password(3), 20, 10).unwrap();
    assert_eq!(ends(&third, 10), [None, Some(30), Some(30)]);
    let full = (4..=5).try_fold(third, |all, byte| all.rotate(password(byte), 20, 10)).unwrap();
    assert!(full.rotate(password(6), 20, 10).is_none());
}
