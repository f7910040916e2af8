//! Signs handshakes with the keys that Java takes and ring does not: P-521, RSA outside ring's
//! sizes and exponents, and RSA keys that are for PSS only.

use std::fmt;
use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use rsa::rand_core::{TryCryptoRng, TryRng};
use rsa::{BoxedUint, Pkcs1v15Sign, Pss};
use rustls::crypto::ring::default_provider;
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use crate::ber::Element;
use crate::pkix::{Curve, HANDSHAKE_SCHEMES, PublicKey, Scheme, handshake_scheme, with_hash};

enum Secret {
    P521(p521::ecdsa::SigningKey),
    Rsa(rsa::PrivateKey),
}

#[derive(Debug)]
struct Key {
    secret: Arc<Secret>,
    /// In order of preference.
    schemes: Vec<(SignatureScheme, Scheme)>,
}

#[derive(Debug)]
struct Chosen(Arc<Secret>, SignatureScheme, Scheme);

/// Loads an RSAPrivateKey (RFC 8017) or an ECPrivateKey (RFC 5915), if it belongs to `public`.
pub(super) fn load(der: &[u8], public: PublicKey<'_>) -> Option<Arc<dyn SigningKey>> {
    let fields = Element::first(der)?.children()?;
    let secret = match (public, &fields[..]) {
        (PublicKey::Ecdsa(Curve::P521, point), [_, scalar, ..]) => {
            let key = p521::ecdsa::SigningKey::from_slice(scalar.content).ok()?;
            let is_match = key.verifying_key().to_sec1_point(false).as_bytes() == point;
            is_match.then_some(Secret::P521(key))?
        }
        (PublicKey::Rsa(public), [_, n, e, d, p, q, ..])
            if (n.magnitude()?, e.magnitude()?) == (public.modulus, public.exponent) =>
        {
            let [n, e, d, p, q] = [n, e, d, p, q].map(|it| {
                let bytes =
                    it.magnitude().filter(|it| (1..=public.modulus.len()).contains(&it.len()));
                bytes.map(BoxedUint::from_be_slice_vartime)
            });
            Secret::Rsa(rsa::PrivateKey::from_components(n?, e?, d?, vec![p?, q?]).ok()?)
        }
        _ => return None,
    };
    // rustls offers a key only the schemes of the connection's version. P-521 keeps to SHA-512.
    let is_p521 = matches!(secret, Secret::P521(_));
    let schemes = HANDSHAKE_SCHEMES
        .iter()
        .filter_map(|(code, _)| Some(((*code).into(), handshake_scheme(public, *code, is_p521)?)));
    Some(Arc::new(Key { secret: Arc::new(secret), schemes: schemes.collect() }))
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let (code, scheme) = *self.schemes.iter().find(|(code, _)| offered.contains(code))?;
        Some(Box::new(Chosen(self.secret.clone(), code, scheme)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match *self.secret {
            Secret::P521(_) => SignatureAlgorithm::ECDSA,
            Secret::Rsa(_) => SignatureAlgorithm::RSA,
        }
    }
}

impl Signer for Chosen {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = match (&*self.0, self.2) {
            (Secret::P521(key), _) => {
                let signature: Option<p521::ecdsa::Signature> = key.try_sign(message).ok();
                signature.map(|signature| signature.to_der().as_bytes().to_vec())
            }
            (Secret::Rsa(key), Scheme::Pkcs1(hash)) => {
                let padding = with_hash!(hash, D => Pkcs1v15Sign::new::<D>());
                key.sign_with_rng(&mut TlsRng, padding, &hash.digest(message)).ok()
            }
            (Secret::Rsa(key), Scheme::Pss(hash, salt)) => with_hash!(hash, D => {
                let padding = Pss::<D>::new_with_salt(salt);
                key.sign_with_rng(&mut TlsRng, padding, &hash.digest(message)).ok()
            }),
            (Secret::Rsa(_), _) => None,
        };
        signature.ok_or_else(|| Error::General("the private key cannot sign".into()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.1
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(ringlane_properties::HIDDEN)
    }
}

/// The randomness of rustls, for the salt and the blinding. A signature's length does not depend
/// on it, so a simulation still replays.
struct TlsRng;

impl TryRng for TlsRng {
    type Error = Error;

    fn try_next_u32(&mut self) -> Result<u32, Error> {
        self.try_next_u64().map(|number| number as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Error> {
        let mut bytes = [0; 8];
        self.try_fill_bytes(&mut bytes).map(|()| u64::from_le_bytes(bytes))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Error> {
        default_provider().secure_random.fill(bytes).map_err(|_| Error::FailedToGetRandomBytes)
    }
}

impl TryCryptoRng for TlsRng {}
