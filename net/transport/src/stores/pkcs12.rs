//! Reads PKCS#12 stores (RFC 7292), in DER or, as Bouncy Castle and NSS write them, in BER.
//!
//! ```text
//! store  version, content of type data (a list of safes), optional MAC of that content
//! safe   content of type data or encryptedData (a list of bags)
//! bag    type, [0] value, optional attributes
//! ```

use hmac::digest::block_api::{BlockSizeUser, EagerHash};
use hmac::digest::{Digest, FixedOutputReset};
use hmac::{Hmac, KeyInit, Mac};
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::contents::{Contents, Passwords, StoreError};
use super::encrypted::{self, ITERATIONS_MAX, bmp_forms};
use crate::ber::Element;
use crate::pkix::{Hash, with_hash};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const X509_CERTIFICATE: &str = "1.2.840.113549.1.9.22.1";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
const JAVA_TRUSTED_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const SHA512_224: &str = "2.16.840.1.101.3.4.2.5";
const SHA512_256: &str = "2.16.840.1.101.3.4.2.6";

const MALFORMED: StoreError = StoreError::Malformed("PKCS#12");

/// As in Java, a trust store's integrity check is skipped without a password.
pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, StoreError> {
    let store = Element::first(bytes).and_then(Element::children).ok_or(MALFORMED)?;
    let [_version, content, ref mac @ ..] = store[..] else { return Err(MALFORMED) };
    let safes = match typed(content).ok_or(MALFORMED)? {
        (kind, value) if kind == DATA => value.octets().ok_or(MALFORMED)?,
        (kind, _) => return Err(StoreError::Pkcs12(kind)),
    };
    let password = passwords.store.or(passwords.key);
    if let (Some(mac), Some(password)) = (mac.first(), password) {
        check_mac(*mac, &safes, password)?;
    }
    let (mut contents, mut has_key) = (Contents::default(), false);
    for safe in Element::first(&safes).and_then(Element::children).ok_or(MALFORMED)? {
        let bags = open_safe(safe, password.unwrap_or_default())?;
        for bag in Element::first(&bags).and_then(Element::children).ok_or(MALFORMED)? {
            let (kind, value) = typed(bag).ok_or(MALFORMED)?;
            has_key |= [KEY_BAG, SHROUDED_KEY_BAG].contains(&kind.as_str());
            let key = match (kind.as_str(), passwords.key) {
                (KEY_BAG, Some(_)) => value.encoded.to_vec(),
                (SHROUDED_KEY_BAG, Some(own)) => open_key(value, own, passwords.store)?,
                (CERTIFICATE_BAG, _) => {
                    add_certificate(&mut contents, bag, value).ok_or(MALFORMED)?;
                    continue;
                }
                _ => continue,
            };
            contents.keys.push(PrivateKeyDer::Pkcs8(key.into()));
        }
    }
    // `openssl pkcs12 -nokeys` marks no certificate as trusted.
    if !has_key {
        contents.trusted.clone_from(&contents.certificates);
    }
    Ok(contents)
}

/// Splits a sequence of a type and a value with an explicit tag.
fn typed(element: Element<'_>) -> Option<(String, Element<'_>)> {
    Some((element.child(0)?.oid()?, element.child(1)?.child(0)?))
}

/// Returns the encoded list of bags.
fn open_safe(safe: Element<'_>, password: &str) -> Result<Vec<u8>, StoreError> {
    let (kind, value) = typed(safe).ok_or(MALFORMED)?;
    match kind.as_str() {
        DATA => value.octets().ok_or(MALFORMED),
        ENCRYPTED_DATA => {
            let fields = value.child(1).and_then(Element::children).ok_or(MALFORMED)?;
            let [_, algorithm, data] = fields[..] else { return Err(MALFORMED) };
            let data = data.octets().ok_or(MALFORMED)?;
            encrypted::open(algorithm, &data, password).map_err(|error| match error {
                StoreError::KeyPassword => StoreError::StorePassword,
                StoreError::KeyEncryption => StoreError::Pkcs12("its encryption".into()),
                error => error,
            })
        }
        _ => Err(StoreError::Pkcs12(kind)),
    }
}

/// Java's API can give a key its own password. keytool and openssl always use the store's.
fn open_key(value: Element<'_>, own: &str, store: Option<&str>) -> Result<Vec<u8>, StoreError> {
    match (encrypted::pkcs8(value.encoded, own), store.filter(|store| *store != own)) {
        (Err(StoreError::KeyPassword), Some(store)) => encrypted::pkcs8(value.encoded, store),
        (result, _) => result,
    }
}

/// Java trusts marked certificates and those of keys.
fn add_certificate(contents: &mut Contents, bag: Element<'_>, value: Element<'_>) -> Option<()> {
    let (kind, certificate) = typed(value)?;
    if kind == X509_CERTIFICATE {
        let der = CertificateDer::from(certificate.octets()?);
        let attributes = bag.child(2).and_then(Element::children).unwrap_or_default();
        let mut kinds = attributes.iter().filter_map(|attribute| attribute.child(0)?.oid());
        if kinds.any(|kind| kind == LOCAL_KEY_ID || kind == JAVA_TRUSTED_USAGE) {
            contents.trusted.push(der.clone());
        }
        contents.certificates.push(der);
    }
    Some(())
}

fn check_mac(element: Element<'_>, data: &[u8], password: &str) -> Result<(), StoreError> {
    let (algorithm, mac) = StoredMac::parse(element).ok_or(MALFORMED)?;
    let matches = match (Hash::from_oid(&algorithm), algorithm.as_str()) {
        (Some(hash), _) => with_hash!(hash, D => mac.is_of::<D>(data, password)),
        (_, SHA512_224) => mac.is_of::<sha2::Sha512_224>(data, password),
        (_, SHA512_256) => mac.is_of::<sha2::Sha512_256>(data, password),
        _ => return Err(StoreError::Pkcs12(format!("the MAC algorithm {algorithm}"))),
    };
    if matches { Ok(()) } else { Err(StoreError::StorePassword) }
}

struct StoredMac {
    digest: Vec<u8>,
    salt: Vec<u8>,
    iterations: u32,
}

impl StoredMac {
    /// Also returns its algorithm.
    fn parse(element: Element<'_>) -> Option<(String, Self)> {
        let [algorithm, digest] = element.child(0)?.children()?[..] else { return None };
        let iterations = element.child(2).map_or(Some(1), Element::number);
        let iterations = iterations.filter(|count| (1..=ITERATIONS_MAX).contains(count))?;
        let (digest, salt) = (digest.octets()?, element.child(1)?.octets()?);
        Some((algorithm.child(0)?.oid()?, Self { digest, salt, iterations }))
    }

    fn is_of<D>(&self, data: &[u8], password: &str) -> bool
    where
        D: Digest + EagerHash + FixedOutputReset + BlockSizeUser,
    {
        let (rounds, len) = (self.iterations as i32, <D as Digest>::output_size());
        bmp_forms(password).iter().any(|password| {
            let key = derive_key::<D>(password, &self.salt, Pkcs12KeyType::Mac, rounds, len);
            let hmac = key.ok().and_then(|key| Hmac::<D>::new_from_slice(&key).ok());
            hmac.is_some_and(|hmac| hmac.chain_update(data).verify_slice(&self.digest).is_ok())
        })
    }
}
