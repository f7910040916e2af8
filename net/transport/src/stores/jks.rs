//! Reads Java's JKS format, and JCEKS, which differs in its magic and in how it encrypts keys.
//! Numbers are big-endian; a text has a u16 length, a blob a u32 length.
//!
//! ```text
//! store        magic, version u32 (2), count u32, entries, SHA-1 of the password and all before
//! entry        tag u32, alias text, time u64, then by tag
//!   1          protected key blob, count u32, certificates
//!   2          trusted certificate
//!   3          secret key as a serialized Java object (JCEKS)
//! certificate  type text, DER blob
//! ```

use bytes::Buf;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha1::{Digest, Sha1};

use super::contents::{Contents, Passwords, StoreError, sequence};
use super::encrypted;
use crate::ber::Element;

/// Of JKS and of JCEKS.
pub(super) const MAGICS: [&[u8]; 2] = [&[0xfe, 0xed, 0xfe, 0xed], &[0xce; 4]];

/// The algorithm of a key in JKS, which JCEKS may hold too.
const KEY_PROTECTOR: &str = "1.3.6.1.4.1.42.2.17.1.1";

/// A constant of the format, hashed between the password and the data.
const INTEGRITY_PHRASE: &[u8] = b"Mighty Aphrodite";

const DIGEST_BYTES: usize = 20;
const MALFORMED: StoreError = StoreError::Malformed("JKS");

/// As in Java, the integrity check is skipped without a store password.
pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, StoreError> {
    let mut rest = bytes;
    let (mut contents, protected_keys) = read_entries(&mut rest).ok_or(MALFORMED)??;
    let data = &bytes[..bytes.len() - rest.len()];
    let stored = rest.get(..DIGEST_BYTES).ok_or(MALFORMED)?;
    if passwords.store.is_some_and(|password| digest(password, &[INTEGRITY_PHRASE, data]) != stored)
    {
        return Err(StoreError::StorePassword);
    }
    if let Some(password) = passwords.key {
        for protected in protected_keys {
            let algorithm = Element::first(protected).and_then(|it| it.child(0)?.child(0)?.oid());
            let key = if algorithm.ok_or(MALFORMED)? == KEY_PROTECTOR {
                recover_key(protected, password).ok_or(StoreError::KeyPassword)?
            } else {
                encrypted::pkcs8(protected, password)?
            };
            contents.keys.push(PrivateKeyDer::Pkcs8(key.into()));
        }
    }
    Ok(contents)
}

/// The certificates, and the keys that are still encrypted.
type Entries<'a> = (Contents, Vec<&'a [u8]>);

/// `None` if the store is malformed.
fn read_entries<'a>(rest: &mut &'a [u8]) -> Option<Result<Entries<'a>, StoreError>> {
    let _magic = rest.try_get_u32().ok()?;
    rest.try_get_u32().ok().filter(|version| *version == 2)?;
    let (mut contents, mut keys) = (Contents::default(), Vec::new());
    for _ in 0..rest.try_get_u32().ok()? {
        let tag = rest.try_get_u32().ok()?;
        let (_alias, _time) = (text(rest)?, rest.try_get_u64().ok()?);
        let count = match tag {
            1 => {
                keys.push(blob(rest)?);
                rest.try_get_u32().ok()?
            }
            2 => 1,
            3 => return Some(Err(StoreError::SecretKey)),
            _ => return None,
        };
        let chain: Vec<_> = (0..count).map(|_| certificate(rest)).collect::<Option<_>>()?;
        // Java trusts the first certificate of a key's entry, too.
        contents.trusted.extend(chain.first().cloned());
        contents.certificates.extend(chain);
    }
    Some(Ok((contents, keys)))
}

fn certificate(rest: &mut &[u8]) -> Option<CertificateDer<'static>> {
    text(rest)?;
    Some(blob(rest)?.to_vec().into())
}

fn text<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = rest.try_get_u16().ok()?;
    rest.split_off(..usize::from(len))
}

fn blob<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let len = rest.try_get_u32().ok()?;
    rest.split_off(..len as usize)
}

/// The format masks a key with a chain of digests that starts at a salt, and appends its digest.
fn recover_key(protected: &[u8], password: &str) -> Option<Vec<u8>> {
    let data = sequence(protected)?.get(1)?.value();
    let (salt, rest) = data.split_first_chunk::<DIGEST_BYTES>()?;
    let (masked, check) = rest.split_last_chunk::<DIGEST_BYTES>()?;
    let masks = std::iter::successors(Some(*salt), |last| Some(digest(password, &[last])));
    let key: Vec<u8> = masked.iter().zip(masks.skip(1).flatten()).map(|(a, b)| a ^ b).collect();
    (digest(password, &[&key]) == *check).then_some(key)
}

fn digest(password: &str, parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut hasher = Sha1::new();
    password.encode_utf16().for_each(|unit| hasher.update(unit.to_be_bytes()));
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize().into()
}
