//! The signature schemes of a TLS handshake, and the keys that they fit (RFC 8446, 4.2.3).

use super::signature::Hash::{Sha256, Sha384, Sha512};
use super::signature::{Curve, PublicKey, Scheme};

/// The codes in order of preference. SHA-1 is absent on purpose (RFC 9155).
pub(crate) const HANDSHAKE_SCHEMES: [(u16, Scheme); 13] = [
    (0x0403, Scheme::Ecdsa(Sha256)),
    (0x0503, Scheme::Ecdsa(Sha384)),
    (0x0603, Scheme::Ecdsa(Sha512)),
    (0x0807, Scheme::Ed25519),
    (0x0804, Scheme::Pss(Sha256, 32)),
    (0x0805, Scheme::Pss(Sha384, 48)),
    (0x0806, Scheme::Pss(Sha512, 64)),
    (FIRST_FOR_PSS_KEYS, Scheme::Pss(Sha256, 32)),
    (0x080a, Scheme::Pss(Sha384, 48)),
    (0x080b, Scheme::Pss(Sha512, 64)),
    (0x0401, Scheme::Pkcs1(Sha256)),
    (0x0501, Scheme::Pkcs1(Sha384)),
    (0x0601, Scheme::Pkcs1(Sha512)),
];

/// rsa_pss_pss_sha256.
const FIRST_FOR_PSS_KEYS: u16 = 0x0809;

/// Returns the scheme with `code`, if `key` may use it. TLS 1.3 ties each curve to one hash, and
/// has no PKCS#1 signatures.
pub(crate) fn handshake_scheme(key: PublicKey<'_>, code: u16, is_tls13: bool) -> Option<Scheme> {
    let (_, scheme) = *HANDSHAKE_SCHEMES.iter().find(|row| row.0 == code)?;
    let fits = match (key, scheme) {
        (PublicKey::Ecdsa(curve, _), Scheme::Ecdsa(hash)) => {
            let pairs = [(Curve::P256, Sha256), (Curve::P384, Sha384), (Curve::P521, Sha512)];
            !is_tls13 || pairs.contains(&(curve, hash))
        }
        (PublicKey::Ed25519(_), Scheme::Ed25519) => true,
        (PublicKey::Rsa(key), Scheme::Pss(hash, salt)) => {
            key.is_pss == (code >= FIRST_FOR_PSS_KEYS)
                && key.only_hash.is_none_or(|only| only == hash)
                && key.modulus.len() >= hash.bytes() + salt + 2
        }
        (PublicKey::Rsa(key), Scheme::Pkcs1(_)) => !key.is_pss && !is_tls13,
        _ => false,
    };
    fits.then_some(scheme)
}
