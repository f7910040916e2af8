//! The signatures with which GitHub, Stripe and the senders of Standard Webhooks authenticate a
//! body. Each is an HMAC-SHA256.

use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use ring::hmac::{Context, HMAC_SHA256, Key};
use ringlane_client::webhooks::{Scheme, Secret};
use ringlane_http::http::HeaderMap;
use subtle::ConstantTimeEq;

/// The default of the libraries of Stripe and of Standard Webhooks. Each attempt is signed again.
const AGE_MS_MAX: i64 = 300_000;

pub(crate) struct Signature {
    scheme: Scheme,
    /// Seconds since 1970.
    timestamp: Option<i64>,
    /// What is signed before the body.
    prefix: String,
    /// A sender has one for each of its secrets during a rotation.
    tags: Vec<[u8; 32]>,
}

impl Signature {
    /// Returns `None` if a header of `scheme` is missing or malformed.
    pub(crate) fn parse(scheme: Scheme, headers: &HeaderMap) -> Option<Self> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        let (timestamp, prefix, tags) = match scheme {
            Scheme::GitHub => {
                let tags = values(text("x-hub-signature-256")?, "sha256").filter_map(decode_tag);
                (None, String::new(), Vec::from_iter(tags))
            }
            Scheme::Stripe => {
                let pairs = text("stripe-signature")?;
                let timestamp: i64 = values(pairs, "t").next()?.parse().ok()?;
                let tags = values(pairs, "v1").filter_map(decode_tag).collect();
                (Some(timestamp), format!("{timestamp}."), tags)
            }
            Scheme::Standard => {
                // Svix, on which the standard is based, still sends its own names.
                let family = if headers.contains_key("webhook-id") { "webhook" } else { "svix" };
                let part = |name| text(&format!("{family}-{name}"));
                let timestamp: i64 = part("timestamp")?.parse().ok()?;
                // Supabase puts a comma after each signature but the last.
                let tags = part("signature")?.split(' ').map(|it| it.trim_end_matches(','));
                let tags = tags.filter_map(|it| it.strip_prefix("v1,"));
                let tags = tags.filter_map(|tag| decode_base64(tag)?.try_into().ok()).collect();
                (Some(timestamp), format!("{}.{timestamp}.", part("id")?), tags)
            }
            _ => return None,
        };
        (!tags.is_empty()).then_some(Self { scheme, timestamp, prefix, tags })
    }

    pub(crate) fn is_of(&self, secret: &Secret, body: &[u8]) -> bool {
        let key = match self.scheme {
            Scheme::Standard => standard_key(secret),
            _ => Some(secret.0.clone().into_bytes()),
        };
        let Some(key) = key else { return false };
        let mut context = Context::with_key(&Key::new(HMAC_SHA256, &key));
        context.update(self.prefix.as_bytes());
        context.update(body);
        let expected = context.sign();
        self.tags.iter().any(|tag| expected.as_ref().ct_eq(tag).into())
    }

    /// Stripe's libraries accept a time in the future, and those of Standard Webhooks do not.
    pub(crate) fn is_expired(&self, now_ms: i64) -> bool {
        let Some(at_ms) = self.timestamp.map(|seconds| seconds.saturating_mul(1000)) else {
            return false;
        };
        at_ms < now_ms - AGE_MS_MAX
            || (self.scheme == Scheme::Standard && at_ms > now_ms + AGE_MS_MAX)
    }
}

/// Returns the key in a secret of Standard Webhooks.
pub(crate) fn standard_key(secret: &Secret) -> Option<Vec<u8>> {
    // Supabase shows its secrets with a version.
    let text = secret.0.strip_prefix("v1,").unwrap_or(&secret.0);
    decode_base64(text.strip_prefix("whsec_").unwrap_or(text))
}

fn decode_base64(text: &str) -> Option<Vec<u8>> {
    // The reference libraries ignore the unused bits of the last character.
    const LENIENT: GeneralPurpose = GeneralPurpose::new(
        &base64::alphabet::STANDARD,
        NO_PAD.with_decode_allow_trailing_bits(true),
    );
    LENIENT.decode(text.trim_end_matches('=')).ok()
}

/// Returns the values of `name` in `NAME=VALUE,NAME=VALUE`.
fn values<'a>(pairs: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    pairs.split(',').filter_map(move |pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

fn decode_tag(hex: &str) -> Option<[u8; 32]> {
    let (pairs, []) = hex.as_bytes().as_chunks::<2>() else { return None };
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let bytes = pairs.iter().map(|[high, low]| Some((digit(*high)? * 16 + digit(*low)?) as u8));
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use ringlane_http::http::HeaderName;

    use super::*;

    /// From Python's `hmac` with the key `key`, for `body` and for `1000.body`.
    const PLAIN: &str = "515aae133b435d4000956731f68ae5cf5eb85d4f0dc6a546d2bfcd3595ec1ae1";
    const TIMED: &str = "062f6ed108cb94155be54ddfb5d8e80ef70ed54fe9bbf747b5507a21aaf1d704";

    fn accepts(scheme: Scheme, value: &str, body: &str, now_ms: i64) -> bool {
        let mut headers = HeaderMap::new();
        for name in ["x-hub-signature-256", "stripe-signature"] {
            headers.insert(name, value.parse().unwrap());
        }
        Signature::parse(scheme, &headers).is_some_and(|signature| {
            signature.is_of(&Secret("key".into()), body.as_bytes()) && !signature.is_expired(now_ms)
        })
    }

    #[test]
    fn github_signs_the_body() {
        let right = format!("sha256={PLAIN}");
        assert!(accepts(Scheme::GitHub, &right, "body", 0));
        assert!(!accepts(Scheme::GitHub, &right, "body\n", 0));
        for wrong in ["", "sha256=", PLAIN, &right[..69], &format!("{right}0")] {
            assert!(!accepts(Scheme::GitHub, wrong, "body", 0), "{wrong}");
        }
    }

    #[test]
    fn standard_webhooks_sign_an_id_a_time_near_ours_and_the_body() {
        // From Python's `hmac` with the key `key`, for `msg_1.1000.body`.
        const TAG: &str = "4ww9LTO/pnmWXTqWIWSpV/QzQSbsMEQzAiZ5sxfqObU=";
        let accepts = |family, id: &str, tags: String, now_ms| {
            let mut headers = HeaderMap::new();
            for (part, value) in [("id", id), ("timestamp", "1000"), ("signature", &tags)] {
                let name: HeaderName = format!("{family}-{part}").parse().unwrap();
                headers.insert(name, value.parse().unwrap());
            }
            Signature::parse(Scheme::Standard, &headers).is_some_and(|signature| {
                signature.is_of(&Secret("whsec_a2V5".into()), b"body")
                    && !signature.is_expired(now_ms)
            })
        };
        for family in ["webhook", "svix"] {
            let right = || format!("v1a,{TAG} v1,AAAA v1,{TAG}");
            let times = [699_999, 700_000, 1_300_000, 1_300_001];
            let accepted = times.map(|now_ms| accepts(family, "msg_1", right(), now_ms));
            assert_eq!(accepted, [false, true, true, false]);
            assert!(!accepts(family, "msg_2", right(), 1_000_000));
            assert!(!accepts(family, "msg_1", format!("v1a,{TAG}"), 1_000_000));
        }
    }

    #[test]
    fn stripe_signs_a_recent_time_and_the_body() {
        let right = format!("t=1000,v1={PLAIN},v1={TIMED},v0={PLAIN}");
        assert!(accepts(Scheme::Stripe, &right, "body", 1_300_000));
        assert!(!accepts(Scheme::Stripe, &right, "body", 1_300_001));
        for (start, tag) in [("t=1001,v1", TIMED), ("t=1000,v0", TIMED), ("v1", PLAIN)] {
            assert!(!accepts(Scheme::Stripe, &format!("{start}={tag}"), "body", 0), "{start}");
        }
    }
}
