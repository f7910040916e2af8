//! The GS2 header (RFC 5801, section 4), with which SCRAM and OAUTHBEARER begin.

use crate::error::Rejection;

/// Returns a client's message as text.
pub(crate) fn text(message: &[u8]) -> Result<&str, Rejection> {
    str::from_utf8(message).map_err(|_| Rejection::Malformed("not UTF-8"))
}

/// Splits `message` into the authorization id, which may be empty, and what follows the header.
pub(crate) fn split(message: &str) -> Result<(String, &str), Rejection> {
    const NO_HEADER: Rejection = Rejection::Malformed("no GS2 header");
    if message.starts_with("p=") {
        return Err(Rejection::Malformed("channel binding is not supported"));
    }
    let rest = message.strip_prefix("n,").or_else(|| message.strip_prefix("y,"));
    let (id, rest) = rest.and_then(|rest| rest.split_once(',')).ok_or(NO_HEADER)?;
    let id = if id.is_empty() { id } else { id.strip_prefix("a=").ok_or(NO_HEADER)? };
    Ok((unescape(id)?, rest))
}

/// Kafka lets nobody act as another user.
pub(crate) fn check_authorization_id(id: &str, user: &str) -> Result<(), Rejection> {
    if id.is_empty() || id == user { Ok(()) } else { Err(Rejection::Impersonation) }
}

pub(crate) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

pub(crate) fn unescape(name: &str) -> Result<String, Rejection> {
    let plain = name.replace("=2C", ",").replace("=3D", "=");
    if escape(&plain) != name || name.contains('\0') {
        return Err(Rejection::Malformed("a name has an invalid character or escape"));
    }
    Ok(plain)
}
