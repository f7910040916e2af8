//! Password-based encryption: of PEM keys, and of the parts of PKCS#12 and JCEKS stores.

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit, StreamCipher};
use des::{Des, TdesEde2, TdesEde3};
use md5::{Digest, Md5};
use pkcs5::der::Decode;
use pkcs5::{EncryptionScheme, pbes2};
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use rc2::Rc2;
use rc4::Rc4;
use sha1::Sha1;

use super::contents::StoreError;
use crate::ber::Element;

const PBES2: &str = "1.2.840.113549.1.5.13";
const PBE_MD5_DES: &str = "1.2.840.113549.1.5.3";
/// Java's PBEWithMD5AndTripleDES.
const JCEKS_KEY_PROTECTOR: &str = "1.3.6.1.4.1.42.2.19.1";
/// A last number chooses the cipher (RFC 7292, appendix C).
const PKCS12_PBE: &str = "1.2.840.113549.1.12.1.";

/// These keep a damaged file from taking hours or gigabytes.
pub(super) const ITERATIONS_MAX: u32 = 5_000_000;
const SCRYPT_BLOCKS_MAX: u64 = 1 << 23;

const MALFORMED: StoreError = StoreError::Malformed("PKCS#8");

/// Decrypts an EncryptedPrivateKeyInfo (RFC 5208).
pub(super) fn pkcs8(encoded: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let fields = Element::first(encoded).and_then(Element::children).ok_or(MALFORMED)?;
    let [algorithm, data] = fields[..] else { return Err(MALFORMED) };
    open(algorithm, &data.octets().ok_or(MALFORMED)?, password)
}

/// Decrypts an encoded sequence.
pub(super) fn open(
    algorithm: Element<'_>,
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let oid = algorithm.child(0).and_then(Element::oid).ok_or(MALFORMED)?;
    let parameters = || salt_and_iterations(algorithm).ok_or(MALFORMED);
    if let Some(cipher) = oid.strip_prefix(PKCS12_PBE) {
        let (salt, iterations) = parameters()?;
        let forms = bmp_forms(password).into_iter();
        let results = forms.map(|it| checked(pkcs12(cipher, &it, &salt, iterations, data)?));
        return results.reduce(Result::or).unwrap_or(Err(StoreError::KeyPassword));
    }
    checked(match oid.as_str() {
        PBES2 => {
            let scheme = EncryptionScheme::from_der(algorithm.encoded).ok().filter(is_affordable);
            let scheme = scheme.ok_or(StoreError::KeyEncryption)?;
            scheme.decrypt(password, data).map_err(|_| StoreError::KeyPassword)?
        }
        PBE_MD5_DES => {
            let (salt, iterations) = parameters()?;
            let first = Md5::digest([password.as_bytes(), &salt].concat());
            let derived = (1..iterations).fold(first, |digest, _| Md5::digest(digest));
            decrypt::<Des>(&derived[..8], &derived[8..], data)?
        }
        JCEKS_KEY_PROTECTOR => {
            let (salt, iterations) = parameters()?;
            jceks(password, salt.try_into().map_err(|_| MALFORMED)?, iterations, data)?
        }
        _ => return Err(StoreError::KeyEncryption),
    })
}

/// One wrong password in 256 leaves valid padding, and RC4 has no padding.
fn checked(decrypted: Vec<u8>) -> Result<Vec<u8>, StoreError> {
    let first = Element::first(&decrypted).filter(|it| it.identifier() == 0x30);
    let is_sequence = first.and_then(Element::children).is_some();
    if is_sequence { Ok(decrypted) } else { Err(StoreError::KeyPassword) }
}

/// Returns the password as PKCS#12 derives keys from it. Some writers take no bytes at all for an
/// empty one.
pub(super) fn bmp_forms(password: &str) -> Vec<Vec<u8>> {
    let terminated = password.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
    if password.is_empty() { vec![terminated, Vec::new()] } else { vec![terminated] }
}

fn pkcs12(
    cipher: &str,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
    data: &[u8],
) -> Result<Vec<u8>, StoreError> {
    let derive = |purpose, len| {
        derive_key::<Sha1>(password, salt, purpose, iterations as i32, len).map_err(|_| MALFORMED)
    };
    let (key, iv) =
        (|len| derive(Pkcs12KeyType::EncryptionKey, len), || derive(Pkcs12KeyType::Iv, 8));
    let rc4 = |key: Vec<u8>| {
        let mut data = data.to_vec();
        Rc4::new_from_slice(&key).map_err(|_| MALFORMED)?.apply_keystream(&mut data);
        Ok(data)
    };
    match cipher {
        "1" => rc4(key(16)?),
        "2" => rc4(key(5)?),
        "3" => decrypt::<TdesEde3>(&key(24)?, &iv()?, data),
        "4" => decrypt::<TdesEde2>(&key(16)?, &iv()?, data),
        "5" => decrypt::<Rc2>(&key(16)?, &iv()?, data),
        "6" => decrypt::<Rc2>(&key(5)?, &iv()?, data),
        _ => Err(StoreError::KeyEncryption),
    }
}

/// Each half of the salt is hashed with the password repeatedly. Both results are the key and IV.
fn jceks(
    password: &str,
    mut salt: [u8; 8],
    iterations: u32,
    data: &[u8],
) -> Result<Vec<u8>, StoreError> {
    if salt[..4] == salt[4..] {
        salt[..4].reverse();
    }
    let step = |bytes: &[u8]| Md5::new().chain_update(bytes).chain_update(password).finalize();
    let halves = salt.chunks(4).map(|half| (1..iterations).fold(step(half), |it, _| step(&it)));
    let derived: Vec<u8> = halves.flatten().collect();
    decrypt::<TdesEde3>(&derived[..24], &derived[24..], data)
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

fn salt_and_iterations(algorithm: Element<'_>) -> Option<(Vec<u8>, u32)> {
    let [salt, iterations] = algorithm.child(1)?.children()?[..] else { return None };
    let iterations = iterations.number().filter(|count| (1..=ITERATIONS_MAX).contains(count))?;
    Some((salt.octets()?, iterations))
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
        "DES-CBC" => decrypt::<Des>(&key[..8], iv, data),
        "DES-EDE3-CBC" => decrypt::<TdesEde3>(&key[..24], iv, data),
        _ => Err(StoreError::KeyEncryption),
    }
}

fn decrypt<C: KeyInit + BlockCipherDecrypt>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Result<Vec<u8>, StoreError> {
    let cipher = C::new_from_slice(key).map_err(|_| MALFORMED)?;
    let cipher = cbc::Decryptor::inner_iv_slice_init(cipher, iv).map_err(|_| MALFORMED)?;
    cipher.decrypt_padded_vec::<Pkcs7>(data).map_err(|_| StoreError::KeyPassword)
}
