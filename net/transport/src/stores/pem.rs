//! Reads PEM. Any whitespace separates lines, because properties files join them with spaces.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::PrivateKeyDer;

use super::contents::{Contents, Passwords, StoreError};
use super::encrypted;
use crate::ber::Element;

const MALFORMED: StoreError = StoreError::Malformed("PEM");

pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, StoreError> {
    // PEM is ASCII, so this also decodes UTF-16 and drops a byte order mark.
    let ascii = bytes.iter().copied().filter(|byte| (1..128).contains(byte));
    let text: String = ascii.map(char::from).collect();
    let (_, blocks) = text.split_once("-----BEGIN ").ok_or(StoreError::UnknownFormat)?;
    let mut contents = Contents::default();
    for block in blocks.split("-----BEGIN ") {
        let (label, rest) = block.split_once("-----").ok_or(MALFORMED)?;
        let (body, _) = rest.split_once("-----END ").ok_or(MALFORMED)?;
        if matches!(label, "CERTIFICATE" | "X509 CERTIFICATE") {
            contents.certificates.push(decode(body)?.into());
        } else if label == "TRUSTED CERTIFICATE" {
            // Kafka ignores the trust settings that OpenSSL appends, too.
            let der = decode(body)?;
            let certificate = Element::first(&der).ok_or(MALFORMED)?;
            contents.certificates.push(certificate.encoded.to_vec().into());
        } else if let Some(password) = passwords.key.filter(|_| label.ends_with("PRIVATE KEY")) {
            contents.keys.push(read_key(label, body, password)?);
        }
    }
    contents.trusted.clone_from(&contents.certificates);
    Ok(contents)
}

/// Returns one block that [`read`] accepts.
pub(super) fn write(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

fn read_key(label: &str, body: &str, password: &str) -> Result<PrivateKeyDer<'static>, StoreError> {
    let decrypted = if label == "ENCRYPTED PRIVATE KEY" {
        encrypted::pkcs8(&decode(body)?, password)?
    } else if let Some((_, rest)) = body.split_once("DEK-Info:") {
        let (header, body) = rest.trim_start().split_once(char::is_whitespace).ok_or(MALFORMED)?;
        let (cipher, iv) = header.split_once(',').ok_or(MALFORMED)?;
        encrypted::traditional(
            cipher,
            &hex::decode(iv).map_err(|_| MALFORMED)?,
            &decode(body)?,
            password,
        )?
    } else {
        return decode(body)?.try_into().map_err(|_| StoreError::KeyType);
    };
    // One wrong password in 256 leaves valid padding.
    decrypted.try_into().map_err(|_| StoreError::KeyPassword)
}

fn decode(body: &str) -> Result<Vec<u8>, StoreError> {
    STANDARD.decode(body.split_whitespace().collect::<String>()).map_err(|_| MALFORMED)
}
