//! Server-side encryption: the headers that ask S3 for it.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use md5::{Digest, Md5};

const ALGORITHM: &str = "x-amz-server-side-encryption";

/// How the store is asked to encrypt objects. It has no `Debug`, because it may hold a key.
#[derive(Clone, Default)]
pub enum Encryption {
    /// Nothing is asked, so the bucket's default applies.
    #[default]
    None,
    /// SSE-S3: with the store's own keys.
    S3,
    /// SSE-KMS.
    Kms {
        /// Without it, the store uses its default key.
        key_id: Option<String>,
        /// Whether to ask for an S3 Bucket Key, which saves calls to KMS.
        bucket_key: bool,
    },
    /// SSE-C: with this key, which the store does not retain.
    Customer([u8; 32]),
}

impl Encryption {
    /// Returns SSE-C with a key in Base64.
    ///
    /// # Errors
    /// What the key must be.
    pub fn customer(key: &str) -> Result<Self, String> {
        let key = BASE64_STANDARD.decode(key.trim()).ok().and_then(|key| key.try_into().ok());
        let problem = "must be 32 bytes in Base64, as from `openssl rand -base64 32`";
        key.map(Self::Customer).ok_or_else(|| problem.to_owned())
    }

    /// Returns the headers of a PUT.
    pub(super) fn write_headers(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::S3 => vec![(ALGORITHM, "AES256".to_owned())],
            Self::Kms { key_id, bucket_key } => {
                let key_id = key_id.clone();
                let key_id = key_id.map(|id| ("x-amz-server-side-encryption-aws-kms-key-id", id));
                let bucket_key = bucket_key
                    .then(|| ("x-amz-server-side-encryption-bucket-key-enabled", "true".into()));
                [(ALGORITHM, "aws:kms".into())]
                    .into_iter()
                    .chain(key_id)
                    .chain(bucket_key)
                    .collect()
            }
            Self::None | Self::Customer(_) => self.read_headers(),
        }
    }

    /// Returns the headers of a GET. S3 rejects those of SSE-S3 and SSE-KMS there.
    pub(super) fn read_headers(&self) -> Vec<(&'static str, String)> {
        let Self::Customer(key) = self else { return Vec::new() };
        let digest = BASE64_STANDARD.encode(Md5::digest(key));
        vec![
            ("x-amz-server-side-encryption-customer-algorithm", "AES256".to_owned()),
            ("x-amz-server-side-encryption-customer-key", BASE64_STANDARD.encode(key)),
            ("x-amz-server-side-encryption-customer-key-md5", digest),
        ]
    }
}
