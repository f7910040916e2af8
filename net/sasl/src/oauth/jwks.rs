//! An identity provider's public keys (RFC 7517), and the signatures they verify (RFC 7518).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use p521::ecdsa::signature::Verifier;
use ring::signature::{self as algorithms, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

use crate::error::{Rejection, SyntaxError};

/// A token without a key id is tried against at most this many keys.
const CANDIDATES_MAX: usize = 8;

const P521_BYTES: usize = 66;

enum Algorithm {
    Rsa(&'static algorithms::RsaParameters),
    /// With the name of the curve that the key must be on.
    Curve(&'static str, &'static dyn algorithms::VerificationAlgorithm),
    /// ring lacks this curve.
    P521,
}

impl Algorithm {
    /// `none` and the HMAC algorithms are absent on purpose: anyone could make such a token.
    fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&algorithms::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&algorithms::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&algorithms::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&algorithms::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &algorithms::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &algorithms::ECDSA_P384_SHA384_FIXED),
            "ES512" => Self::P521,
            "EdDSA" | "Ed25519" => Self::Curve("Ed25519", &algorithms::ED25519),
            _ => return None,
        })
    }
}

enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    Curve(String, Vec<u8>),
}

struct Key {
    id: Option<String>,
    algorithm: Option<String>,
    material: Material,
}

impl Key {
    /// Returns `None` for a key that cannot verify signatures here.
    fn parse(json: &Value) -> Option<Self> {
        let text = |name: &str| json[name].as_str();
        let bytes = |name: &str| decode(text(name)?);
        // Some providers write a sign byte, which `ring` refuses.
        let integer =
            |name: &str| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect());
        let material = match (text("kty")?, text("crv")) {
            ("RSA", _) => {
                Material::Rsa(RsaPublicKeyComponents { n: integer("n")?, e: integer("e")? })
            }
            // 4 marks an uncompressed point.
            ("EC", Some(curve @ ("P-256" | "P-384"))) => {
                Material::Curve(curve.to_owned(), [vec![4], bytes("x")?, bytes("y")?].concat())
            }
            // Some providers drop the leading zero, which every second coordinate has.
            ("EC", Some(curve @ "P-521")) => {
                let padded = |name| {
                    let digits: Vec<u8> = integer(name)?;
                    Some([vec![0; P521_BYTES.checked_sub(digits.len())?], digits].concat())
                };
                Material::Curve(curve.to_owned(), [vec![4], padded("x")?, padded("y")?].concat())
            }
            ("OKP", Some(curve @ "Ed25519")) => Material::Curve(curve.to_owned(), bytes("x")?),
            _ => return None,
        };
        let [id, algorithm] = ["kid", "alg"].map(|name| text(name).map(str::to_owned));
        Some(Self { id, algorithm, material })
    }

    /// Returns whether the signature is valid, or `None` if the key does not fit `algorithm`.
    fn verify(&self, algorithm: &Algorithm, signed: &[u8], signature: &[u8]) -> Option<bool> {
        match (&self.material, algorithm) {
            (Material::Rsa(key), Algorithm::Rsa(parameters)) => {
                Some(key.verify(parameters, signed, signature).is_ok())
            }
            (Material::Curve(curve, key), Algorithm::Curve(name, algorithm)) if curve == name => {
                Some(UnparsedPublicKey::new(*algorithm, key).verify(signed, signature).is_ok())
            }
            (Material::Curve(curve, key), Algorithm::P521) if curve == "P-521" => {
                let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
                let signature = p521::ecdsa::Signature::from_slice(signature);
                Some(signature.is_ok_and(|signature| key.verify(signed, &signature).is_ok()))
            }
            _ => None,
        }
    }
}

/// Which keys of a JWKS count, by the purpose that they declare.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum KeyUse {
    /// Those for signatures, and those that declare none.
    #[default]
    NotOther,
    /// Only those with `"use": "sig"`.
    Signature,
    /// All.
    Any,
}

impl KeyUse {
    fn includes(self, key: &Value) -> bool {
        let operations = key["key_ops"].as_array();
        let may_verify = operations.is_none_or(|all| all.iter().any(|one| one == "verify"));
        match (self, key["use"].as_str()) {
            (Self::Any, _) => true,
            (_, Some("sig")) | (Self::NotOther, None) => may_verify,
            _ => false,
        }
    }
}

/// The signing keys of a JWKS.
pub struct KeySet(Vec<Key>);

impl KeySet {
    /// Parses a JWKS, and skips keys of other types or purposes.
    ///
    /// # Errors
    /// If it is not a JSON object with an array `keys`.
    pub fn parse(json: &[u8]) -> Result<Self, SyntaxError> {
        Self::parse_with(json, KeyUse::default())
    }

    /// Like [`KeySet::parse`], with the keys that `key_use` selects.
    ///
    /// # Errors
    /// As [`KeySet::parse`].
    pub fn parse_with(json: &[u8], key_use: KeyUse) -> Result<Self, SyntaxError> {
        let json = ringlane_properties::without_mark(json);
        let json: Value = serde_json::from_slice(json)
            .map_err(|error| SyntaxError(format!("the JWKS is not JSON: {error}")))?;
        let keys = json["keys"].as_array();
        let keys = keys.ok_or_else(|| SyntaxError("the JWKS has no array \"keys\"".to_owned()))?;
        Ok(Self(keys.iter().filter(|key| key_use.includes(key)).filter_map(Key::parse).collect()))
    }

    /// Returns whether no token can be valid.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Verifies a token's signature. Keys and URLs in its `header` are never used.
    pub(super) fn verify(
        &self,
        header: &Value,
        signed: &[u8],
        signature: &[u8],
    ) -> Result<(), Rejection> {
        let (name, id) = (header["alg"].as_str().unwrap_or_default(), header["kid"].as_str());
        let algorithm = Algorithm::from_name(name)
            .ok_or(Rejection::Token("is not signed with RSA, ECDSA or Ed25519"))?;
        let keys = self.0.iter().filter(|key| {
            (id.is_none() || key.id.as_deref() == id)
                && key.algorithm.as_deref().is_none_or(|only| only == name)
        });
        let results = keys.filter_map(|key| key.verify(&algorithm, signed, signature));
        match results.take(CANDIDATES_MAX).max() {
            Some(true) => Ok(()),
            Some(false) if id.is_some() => Err(Rejection::InvalidSignature),
            _ => Err(Rejection::UnknownKey),
        }
    }
}

/// Decodes base64url, with or without padding.
pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}
