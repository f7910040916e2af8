//! OAUTHBEARER (RFC 7628) with signed JSON Web Tokens (KIP-768).

mod jwks;
mod jwt;
mod message;
pub mod strimzi;

pub use jwks::{KeySet, KeyUse};
pub use jwt::{Claims, Validator, unverified_expiry_ms, unverified_subject};
pub use message::{Message, client_message};

#[cfg(test)]
pub(crate) mod tests;
