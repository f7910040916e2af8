//! The client's message (RFC 7628, section 3.1): `n,,^Aauth=Bearer TOKEN^Akey=value^A^A`.

use crate::error::Rejection;
use crate::gs2;

/// Bounds the JSON that is parsed before a signature has been verified.
const TOKEN_BYTES_MAX: usize = 128 * 1024;

/// Returns the client's message, with `extensions` as in KIP-342.
pub fn client_message(token: &str, extensions: &[(String, String)]) -> Vec<u8> {
    let mut message = format!("n,,\x01auth=Bearer {token}\x01");
    for (key, value) in extensions {
        message.extend([key.as_str(), "=", value.as_str(), "\x01"]);
    }
    message.push('\x01');
    message.into_bytes()
}

/// A client's message. Its extensions are dropped: they are not signed, and nothing reads them.
#[derive(Clone)]
pub struct Message {
    pub(super) authorization_id: String,
    /// The bearer token, which nothing has verified.
    pub token: String,
}

impl Message {
    /// Parses a message.
    ///
    /// # Errors
    /// Unless it holds exactly one bearer token.
    pub fn parse(message: &[u8]) -> Result<Self, Rejection> {
        const NO_TOKEN: Rejection = Rejection::Malformed("expected one bearer token");
        let (authorization_id, pairs) = gs2::split(gs2::text(message)?)?;
        let pairs = pairs.strip_prefix('\x01').and_then(|pairs| pairs.strip_suffix("\x01\x01"));
        let pairs = pairs.ok_or(NO_TOKEN)?.split('\x01');
        let mut values = pairs.filter_map(|pair| pair.strip_prefix("auth="));
        let (scheme, token) =
            values.next().and_then(|auth| auth.split_once(' ')).ok_or(NO_TOKEN)?;
        if !scheme.eq_ignore_ascii_case("bearer") || values.next().is_some() {
            return Err(NO_TOKEN);
        }
        Self::with_token(&authorization_id, token)
    }

    /// Wraps a token that arrived in another way. Unless `authorization_id` is empty, the token
    /// must name that user.
    ///
    /// # Errors
    /// If the token is too long.
    pub fn with_token(authorization_id: &str, token: &str) -> Result<Self, Rejection> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Rejection::Token("is longer than 128 KiB"));
        }
        Ok(Self { authorization_id: authorization_id.to_owned(), token: token.trim().to_owned() })
    }

    /// The token, which must not reach a log or an error.
    pub fn token(&self) -> &str {
        &self.token
    }
}
