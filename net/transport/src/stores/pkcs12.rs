//! Reads PKCS#12 stores.

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive};
use rustls::pki_types::PrivateKeyDer;

use super::contents::{Contents, Passwords, StoreError};

pub(super) fn read(bytes: &[u8], passwords: Passwords<'_>) -> Result<Contents, StoreError> {
    let password = passwords.store.or(passwords.key).unwrap_or_default();
    let archive = Pkcs12Archive::from_pkcs12(bytes, password).map_err(|error| match error {
        Error::MacError(_) | Error::UnpadError => StoreError::StorePassword,
        error => StoreError::Pkcs12(error.to_string()),
    })?;
    // Java trusts marked certificates and those of keys. `openssl pkcs12 -nokeys` marks none.
    let is_trusted = |bag: &&CertificateBag| {
        bag.trusted || bag.local_key_id.is_some() || archive.keys.is_empty()
    };
    let der = |bag: &CertificateBag| bag.cert.as_der().to_vec().into();
    let keys = archive.keys.iter().map(|bag| bag.key.as_der().to_vec());
    Ok(Contents {
        keys: keys.map(|key| PrivateKeyDer::Pkcs8(key.into())).collect(),
        certificates: archive.certs.iter().map(der).collect(),
        trusted: archive.certs.iter().filter(is_trusted).map(der).collect(),
    })
}
