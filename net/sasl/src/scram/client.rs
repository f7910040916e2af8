//! The client's side of SCRAM. The caller salts the password, so that it can do so on another
//! thread and cache the result.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use subtle::ConstantTimeEq;

use super::keys::{Hash, ITERATIONS_MIN, Nonce};
use crate::error::ClientError;
use crate::gs2;

/// Bounds the work that a server can demand before it has proven its identity.
const ITERATIONS_LIMIT: u32 = 1_000_000;

/// A client that waits for the server's first message.
pub struct Client {
    hash: Hash,
    bare: String,
    nonce: String,
}

impl Client {
    /// Returns the client and its first message. With `is_token`, `user` is a token id.
    pub fn start(hash: Hash, user: &str, is_token: bool, random: &Nonce) -> (Self, Vec<u8>) {
        let nonce = URL_SAFE_NO_PAD.encode(random);
        let extension = if is_token { ",tokenauth=true" } else { "" };
        let bare = format!("n={},r={nonce}{extension}", gs2::escape(user));
        let message = format!("n,,{bare}").into_bytes();
        (Self { hash, bare, nonce }, message)
    }

    /// Parses the server's first message.
    ///
    /// # Errors
    /// If it is malformed, does not extend the nonce, or has an unsafe iteration count.
    pub fn receive(self, message: &[u8]) -> Result<Challenge, ClientError> {
        const MALFORMED: ClientError = ClientError::Server("sent a malformed SCRAM challenge");
        let text = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let mut fields = text.split(',');
        let mut next = |name: &str| fields.next()?.strip_prefix(name);
        let nonce = next("r=").ok_or(MALFORMED)?;
        let salt = next("s=").and_then(|salt| STANDARD.decode(salt).ok()).ok_or(MALFORMED)?;
        let iterations = next("i=").and_then(|count| count.parse().ok()).ok_or(MALFORMED)?;
        if nonce.strip_prefix(self.nonce.as_str()).is_none_or(str::is_empty) {
            return Err(ClientError::Server("did not extend the client's SCRAM nonce"));
        }
        if !(ITERATIONS_MIN..=ITERATIONS_LIMIT).contains(&iterations) {
            return Err(ClientError::Server("asked for too few or too many SCRAM iterations"));
        }
        let signed = format!("c=biws,r={nonce}");
        let transcript = format!("{},{text},{signed}", self.bare);
        Ok(Challenge { hash: self.hash, salt, iterations, signed, transcript })
    }
}

/// The server's first message, with the arguments for [`Hash::salt_password`].
pub struct Challenge {
    /// The hash function of the exchange.
    pub hash: Hash,
    /// The salt of the user's credential.
    pub salt: Vec<u8>,
    /// Its number of iterations.
    pub iterations: u32,
    pub(super) signed: String,
    pub(super) transcript: String,
}

impl Challenge {
    /// Returns what the server must respond, and the client's final message.
    pub fn prove(self, salted_password: &[u8]) -> (ServerSignature, Vec<u8>) {
        let Self { hash, signed, transcript, .. } = self;
        let client_key = hash.client_key(salted_password);
        let proof = hash.mask(&client_key, &hash.digest(&client_key), &transcript);
        let signature = hash.hmac(&hash.server_key(salted_password), transcript.as_bytes());
        let expected = ServerSignature(format!("v={}", STANDARD.encode(signature)));
        (expected, format!("{signed},p={}", STANDARD.encode(proof)).into_bytes())
    }
}

/// The final message of a server that knows the user's credential.
pub struct ServerSignature(String);

impl ServerSignature {
    /// Verifies the server's final message.
    ///
    /// # Errors
    /// If it has another signature, or none.
    pub fn verify(self, message: &[u8]) -> Result<(), ClientError> {
        let first = message.split(|byte| *byte == b',').next().unwrap_or_default();
        if bool::from(first.ct_eq(self.0.as_bytes())) {
            return Ok(());
        }
        Err(ClientError::Server("did not prove that it knows the user's SCRAM credential"))
    }
}
