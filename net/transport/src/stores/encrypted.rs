//! Decrypts password-protected PEM keys.

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use des::{Des, TdesEde3};
use md5::{Digest, Md5};
use pkcs5::der::Encode;
use pkcs5::{AlgorithmIdentifierRef, EncryptionScheme, pbes2};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use sha1::Sha1;

use super::contents::{StoreError, sequence};

const PBES2: &str = "1.2.840.113549.1.5.13";
const PBE_MD5_DES: &str = "1.2.840.113549.1.5.3";
const PBE_SHA1_3DES: &str = "1.2.840.113549.1.12.1.3";

/// These keep a damaged file from taking hours or gigabytes.
const ITERATIONS_MAX: u32 = 5_000_000;
const SCRYPT_BLOCKS_MAX: u64 = 1 << 20;

const MALFORMED: StoreError = StoreError::Malformed("PKCS#8");

/// Decrypts an EncryptedPrivateKeyInfo (RFC 5208).
pub(super) fn pkcs8(der: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let [algorithm, data] = sequence(der).ok_or(MALFORMED)?[..] else { return Err(MALFORMED) };
    let algorithm: AlgorithmIdentifierRef<'_> = algorithm.decode_as().map_err(|_| MALFORMED)?;
    match algorithm.oid.to_string().as_str() {
        PBES2 => {
            let scheme = EncryptionScheme::try_from(algorithm).ok().filter(is_affordable);
            let scheme = scheme.ok_or(StoreError::KeyEncryption)?;
            scheme.decrypt(password, data.value()).map_err(|_| StoreError::KeyPassword)
        }
        PBE_SHA1_3DES => {
            let (salt, iterations) = salt_and_iterations(&algorithm).ok_or(MALFORMED)?;
            let derive = |purpose, len| {
                derive_key_utf8::<Sha1>(password, &salt, purpose, iterations as i32, len)
                    .map_err(|_| StoreError::KeyPassword)
            };
            let key = derive(Pkcs12KeyType::EncryptionKey, 24)?;
            decrypt::<TdesEde3>(&key, &derive(Pkcs12KeyType::Iv, 8)?, data.value())
        }
        PBE_MD5_DES => {
            let (salt, iterations) = salt_and_iterations(&algorithm).ok_or(MALFORMED)?;
            let first = Md5::digest([password.as_bytes(), &salt].concat());
            let derived = (1..iterations).fold(first, |digest, _| Md5::digest(digest));
            decrypt::<Des>(&derived[..8], &derived[8..], data.value())
        }
        _ => Err(StoreError::KeyEncryption),
    }
}

fn is_affordable(scheme: &EncryptionScheme) -> bool {
    match scheme.pbes2().map(|parameters| &parameters.kdf) {
        Some(pbes2::Kdf::Pbkdf2(kdf)) => kdf.iteration_count <= ITERATIONS_MAX,
        Some(pbes2::Kdf::Scrypt(kdf)) => {
            let factor = u64::from(kdf.block_size) * u64::from(kdf.parallelization);
            (1..=SCRYPT_BLOCKS_MAX).contains(&kdf.cost_parameter.saturating_mul(factor))
        }
        _ => false,
    }
}

fn salt_and_iterations(algorithm: &AlgorithmIdentifierRef<'_>) -> Option<(Vec<u8>, u32)> {
    let parameters = algorithm.parameters?.to_der().ok()?;
    let [salt, iterations] = sequence(&parameters)?[..] else { return None };
    let iterations: u32 = iterations.decode_as().ok()?;
    (1..=ITERATIONS_MAX).contains(&iterations).then(|| (salt.value().to_vec(), iterations))
}

/// Decrypts OpenSSL's traditional format, whose key comes from EVP_BytesToKey(3) with MD5.
pub(super) fn traditional(
    cipher: &str,
    iv: &[u8],
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let seed = [password.as_bytes(), iv.get(..8).ok_or(StoreError::Malformed("PEM"))?].concat();
    let mut key = Md5::digest(&seed).to_vec();
    key.extend(Md5::digest([&key[..], &seed].concat()));
    match cipher {
        "AES-128-CBC" => decrypt::<Aes128>(&key[..16], iv, data),
        "AES-192-CBC" => decrypt::<Aes192>(&key[..24], iv, data),
        "AES-256-CBC" => decrypt::<Aes256>(&key, iv, data),
        "DES-EDE3-CBC" => decrypt::<TdesEde3>(&key[..24], iv, data),
        _ => Err(StoreError::KeyEncryption),
    }
}

fn decrypt<C: KeyInit + BlockCipherDecrypt>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Result<Vec<u8>, StoreError> {
    let cipher = cbc::Decryptor::<C>::new_from_slices(key, iv).map_err(|_| MALFORMED)?;
    cipher.decrypt_padded_vec::<Pkcs7>(data).map_err(|_| StoreError::KeyPassword)
}
