//! The keys that SCRAM derives from a password (RFC 5802, section 3).

use std::num::NonZeroU32;

use ring::{digest, hmac, pbkdf2};

/// The fewest iterations that Kafka accepts, and its default.
pub const ITERATIONS_MIN: u32 = 4096;
/// The most iterations that Kafka accepts.
pub const ITERATIONS_MAX: u32 = 16_384;

/// Bytes from a secure random source, new for every exchange.
pub type Nonce = [u8; 24];

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Hash {
    /// SCRAM-SHA-256.
    Sha256 = 1,
    /// SCRAM-SHA-512.
    Sha512 = 2,
}

impl Hash {
    /// Both functions.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Returns the mechanism's number in Kafka's admin APIs (KIP-554).
    pub fn code(self) -> i8 {
        self as i8
    }

    /// The inverse of [`Self::code`].
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|hash| hash.code() == code)
    }

    /// Returns the name of the SASL mechanism.
    pub fn mechanism_name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// The inverse of [`Self::mechanism_name`], ignoring case.
    pub fn from_mechanism_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|hash| hash.mechanism_name().eq_ignore_ascii_case(name))
    }

    /// Returns the length of a digest, and thus of every key.
    pub fn output_bytes(self) -> usize {
        self.algorithm().digest_algorithm().output_len()
    }

    /// Computes `SaltedPassword`. This takes milliseconds, so do not call it on a broker's shard.
    pub fn salt_password(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; self.output_bytes()];
        pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
        salted
    }

    /// Computes the HMAC of `data`.
    pub fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithm(), key), data).as_ref().to_vec()
    }

    /// Computes the digest of `data`.
    pub fn digest(self, data: &[u8]) -> Vec<u8> {
        digest::digest(self.algorithm().digest_algorithm(), data).as_ref().to_vec()
    }

    pub(super) fn client_key(self, salted_password: &[u8]) -> Vec<u8> {
        self.hmac(salted_password, b"Client Key")
    }

    pub(super) fn server_key(self, salted_password: &[u8]) -> Vec<u8> {
        self.hmac(salted_password, b"Server Key")
    }

    /// Turns `ClientKey` into `ClientProof`, or back: both are an XOR with `ClientSignature`.
    pub(super) fn mask(self, value: &[u8], stored_key: &[u8], transcript: &str) -> Vec<u8> {
        let signature = self.hmac(stored_key, transcript.as_bytes());
        value.iter().zip(signature).map(|(value, mask)| value ^ mask).collect()
    }

    fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }
}

/// What a server stores for one user and mechanism. It does not suffice to log in.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// The salt, which the server sends to the client.
    pub salt: Vec<u8>,
    /// The number of PBKDF2 iterations.
    pub iterations: u32,
    /// Verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// Proves to the client that the server knows the credential.
    pub server_key: Vec<u8>,
}

impl Credential {
    /// Derives a credential from the result of [`Hash::salt_password`].
    pub fn new(hash: Hash, salted_password: &[u8], salt: &[u8], iterations: u32) -> Self {
        Self {
            salt: salt.to_vec(),
            iterations,
            stored_key: hash.digest(&hash.client_key(salted_password)),
            server_key: hash.server_key(salted_password),
        }
    }

    /// Derives a credential from a password. It is as slow as [`Hash::salt_password`].
    pub fn from_password(hash: Hash, password: &str, salt: &[u8], iterations: u32) -> Self {
        Self::new(hash, &hash.salt_password(password, salt, iterations), salt, iterations)
    }
}
