//! The server's side of SCRAM.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use subtle::ConstantTimeEq;

use super::keys::{Credential, Hash, Nonce};
use crate::error::Rejection;
use crate::gs2;

/// The server retains the first message of a client that has not authenticated yet.
const CLIENT_FIRST_BYTES_MAX: usize = 8192;

/// The client's first message, which says whose credential is needed.
pub struct ClientFirst {
    /// The user name, or the id of a delegation token.
    pub user: String,
    /// Whether the client logs in with a delegation token (KIP-48).
    pub is_token: bool,
    header: String,
    bare: String,
    nonce: String,
}

impl ClientFirst {
    /// Parses the message.
    ///
    /// # Errors
    /// If it is malformed, or asks to act as another user.
    pub fn parse(message: &[u8]) -> Result<Self, Rejection> {
        if message.len() > CLIENT_FIRST_BYTES_MAX {
            return Err(Rejection::Malformed("longer than 8 KiB"));
        }
        let text = gs2::text(message)?;
        let (authorization_id, bare) = gs2::split(text)?;
        let mut fields = bare.split(',');
        let user = gs2::unescape(attribute(fields.next(), "n=", "no user name")?)?;
        let nonce = attribute(fields.next(), "r=", "no nonce")?;
        if !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Rejection::Malformed("the nonce is not printable"));
        }
        gs2::check_authorization_id(&authorization_id, &user)?;
        Ok(Self {
            user,
            is_token: fields.any(|field| field.eq_ignore_ascii_case("tokenauth=true")),
            header: text[..text.len() - bare.len()].to_owned(),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// A server that waits for the client's proof.
pub struct Server {
    hash: Hash,
    first: ClientFirst,
    nonce: String,
    challenge: String,
}

impl Server {
    /// Returns the server and its first message.
    pub fn start(
        hash: Hash,
        first: ClientFirst,
        credential: &Credential,
        random: &Nonce,
    ) -> (Self, Vec<u8>) {
        let nonce = format!("{}{}", first.nonce, URL_SAFE_NO_PAD.encode(random));
        let salt = STANDARD.encode(&credential.salt);
        let challenge = format!("r={nonce},s={salt},i={}", credential.iterations);
        (Self { hash, first, nonce, challenge: challenge.clone() }, challenge.into_bytes())
    }

    /// Returns the message that started the exchange.
    pub fn client_first(&self) -> &ClientFirst {
        &self.first
    }

    /// Verifies the client's final message, and returns the server's.
    ///
    /// # Errors
    /// If the message is malformed, belongs to another exchange, or does not prove the password.
    pub fn finish(&self, message: &[u8], credential: &Credential) -> Result<Vec<u8>, Rejection> {
        const NO_PROOF: Rejection = Rejection::Malformed("no valid proof");
        let (signed, proof) = gs2::text(message)?.rsplit_once(",p=").ok_or(NO_PROOF)?;
        let proof = STANDARD.decode(proof).ok();
        let proof =
            proof.filter(|proof| proof.len() == self.hash.output_bytes()).ok_or(NO_PROOF)?;
        self.check_echo(signed)?;
        let transcript = format!("{},{},{signed}", self.first.bare, self.challenge);
        let client_key = self.hash.mask(&proof, &credential.stored_key, &transcript);
        if !bool::from(self.hash.digest(&client_key).ct_eq(&credential.stored_key)) {
            return Err(Rejection::WrongPassword);
        }
        let signature = self.hash.hmac(&credential.server_key, transcript.as_bytes());
        Ok(format!("v={}", STANDARD.encode(signature)).into_bytes())
    }

    /// Checks that the final message repeats the header and nonce of this exchange.
    fn check_echo(&self, signed: &str) -> Result<(), Rejection> {
        let mut fields = signed.split(',');
        let header = attribute(fields.next(), "c=", "no channel binding attribute")?;
        // Kafka does not check this, so clients may omit their authorization id here.
        let is_abridged = header == "biws" && self.first.header.starts_with('n');
        if !is_abridged && header != STANDARD.encode(&self.first.header) {
            return Err(Rejection::Malformed("the GS2 header has changed"));
        }
        let nonce = attribute(fields.next(), "r=", "no nonce")?;
        // librdkafka before 2.6.1 sends its own nonce again before the combined one. Accepting
        // any other nonce would be CVE-2024-56128.
        match nonce.strip_suffix(self.nonce.as_str()) {
            Some(prefix) if prefix.is_empty() || prefix == self.first.nonce => Ok(()),
            _ => Err(Rejection::Malformed("the nonce belongs to another exchange")),
        }
    }
}

fn attribute<'a>(
    field: Option<&'a str>,
    prefix: &str,
    missing: &'static str,
) -> Result<&'a str, Rejection> {
    let value = field.and_then(|field| field.strip_prefix(prefix));
    value.filter(|value| !value.is_empty()).ok_or(Rejection::Malformed(missing))
}
