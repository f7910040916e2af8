//! Tokens that differ from a valid one in a single respect.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

use super::*;
use crate::Rejection;

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

pub(crate) fn jwks() -> String {
    let x = URL_SAFE_NO_PAD.encode(key(1).public_key());
    json!({"keys": [
        {"kty": "oct", "kid": "one", "k": x},
        {"kty": "OKP", "kid": "encryption", "use": "enc", "crv": "Ed25519", "x": x},
        {"kty": "OKP", "kid": "one", "crv": "Ed25519", "x": x},
    ]})
    .to_string()
}

/// Returns a token with `name` set to `value` in both its header and its claims.
pub(crate) fn token(seed: u8, name: &str, value: &Value) -> String {
    let header = json!({"alg": "EdDSA", "kid": "one"});
    let claims = json!({"iss": "idp", "aud": "kafka", "sub": "app", "exp": 2000});
    let parts = [header, claims].map(|mut part| {
        part[name] = value.clone();
        URL_SAFE_NO_PAD.encode(part.to_string())
    });
    let signed = parts.join(".");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(key(seed).sign(signed.as_bytes())))
}

pub(crate) fn validate(message: &[u8], jwks: &str) -> Result<Claims, Rejection> {
    let validator = Validator {
        issuer: Some("idp".to_owned()),
        audiences: Some(vec!["kafka".to_owned()]),
        subject_claim: "sub".to_owned(),
        clock_skew_ms: 30_000,
    };
    let keys = KeySet::parse(jwks.as_bytes()).unwrap();
    validator.validate(&Message::parse(message)?, &keys, 1_000_000)
}

#[test]
fn valid_tokens_are_accepted() {
    for (name, value, expiry_ms) in [
        ("aud", json!(["other", "kafka"]), 2_000_000),
        ("kid", json!(null), 2_000_000),
        ("nbf", json!(1030), 2_000_000),
        ("exp", json!(971.5), 1_001_500),
        ("exp", json!(1e300), i64::MAX),
    ] {
        let message = client_message(&token(1, name, &value), &[("a".into(), "b".into())]);
        assert_eq!(validate(&message, &jwks()), Ok(Claims { subject: "app".into(), expiry_ms }));
    }
}

#[test]
fn each_defect_has_its_error() {
    for (seed, name, value, expected) in [
        (2, "sub", json!("admin"), "invalid signature"),
        (1, "alg", json!("none"), "not signed"),
        (1, "alg", json!("HS256"), "not signed"),
        (1, "alg", json!("ES256"), "not in the JWKS"),
        (1, "kid", json!("encryption"), "not in the JWKS"),
        (1, "crit", json!(["b64"]), "critical"),
        (1, "exp", json!(970), "expired"),
        (1, "exp", json!(null), "no expiry"),
        (1, "nbf", json!(1031), "not valid yet"),
        (1, "iss", json!("idp2"), "issuer"),
        (1, "iss", json!(null), "issuer"),
        (1, "aud", json!(["other"]), "audience"),
        (1, "aud", json!(null), "audience"),
        (1, "sub", json!(" "), "no subject"),
    ] {
        let message = client_message(&token(seed, name, &value), &[]);
        let error = validate(&message, &jwks()).unwrap_err().to_string();
        assert!(error.contains(expected), "{name}={value}: {error}");
    }
    let message = format!("n,a=admin,\x01auth=Bearer {}\x01\x01", token(1, "x", &json!(1)));
    assert_eq!(validate(message.as_bytes(), &jwks()), Err(Rejection::Impersonation));
}

#[test]
fn es512_is_verified_and_the_declared_use_selects_keys() {
    use p521::ecdsa::signature::Signer;
    let key = p521::ecdsa::SigningKey::from_slice(&[1; 66]).unwrap();
    let point = key.verifying_key().to_sec1_point(false);
    let [x, y] = [1..67, 67..133].map(|range| URL_SAFE_NO_PAD.encode(&point.as_bytes()[range]));
    let jwks = json!({"keys": [{"kty": "EC", "kid": "one", "crv": "P-521", "x": x, "y": y}]});
    let (jwks, token) = (jwks.to_string(), token(1, "alg", &json!("ES512")));
    let (signed, _) = token.rsplit_once('.').unwrap();
    for (text, is_valid) in [(signed, true), ("other", false)] {
        let signature: p521::ecdsa::Signature = key.sign(text.as_bytes());
        let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.to_bytes()));
        assert_eq!(validate(&client_message(&token, &[]), &jwks).is_ok(), is_valid);
    }
    assert!(KeySet::parse_with(jwks.as_bytes(), KeyUse::Signature).unwrap().is_empty());
}
