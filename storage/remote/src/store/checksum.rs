//! The checksum with which S3 verifies an upload.

use std::str::FromStr;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_reactor::Reactor;
use sha2::Digest;

/// The shard checksums this much between two turns of its other tasks.
const TURN_BYTES: usize = 128 << 10;

/// The value of `ringlane.remote.checksum`. Downloads are verified by the bucket's own format.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Checksum {
    /// `x-amz-checksum-crc32c`.
    #[default]
    Crc32c,
    /// `x-amz-checksum-crc32`.
    Crc32,
    /// `x-amz-checksum-sha1`.
    Sha1,
    /// `x-amz-checksum-sha256`.
    Sha256,
    /// `Content-MD5`, which older stores know.
    Md5,
    /// The store verifies nothing.
    None,
}

impl FromStr for Checksum {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(match text.to_ascii_lowercase().as_str() {
            "crc32c" => Self::Crc32c,
            "crc32" => Self::Crc32,
            "sha1" => Self::Sha1,
            "sha256" => Self::Sha256,
            "md5" => Self::Md5,
            "none" => Self::None,
            _ => return Err("must be crc32c, crc32, sha1, sha256, md5 or none".to_owned()),
        })
    }
}

impl Checksum {
    /// Returns the header that carries the checksum of `body`.
    pub(super) async fn header(
        self,
        reactor: &Reactor,
        body: &[u8],
    ) -> Option<(&'static str, String)> {
        let (name, sum) = match self {
            Self::Crc32c => {
                let mut crc = 0;
                feed(reactor, body, |part| crc = crc32c::crc32c_append(crc, part)).await;
                ("x-amz-checksum-crc32c", crc.to_be_bytes().to_vec())
            }
            Self::Crc32 => {
                let mut crc = crc32fast::Hasher::new();
                feed(reactor, body, |part| crc.update(part)).await;
                ("x-amz-checksum-crc32", crc.finalize().to_be_bytes().to_vec())
            }
            Self::Sha1 => ("x-amz-checksum-sha1", digest::<sha1::Sha1>(reactor, body).await),
            Self::Sha256 => ("x-amz-checksum-sha256", digest::<sha2::Sha256>(reactor, body).await),
            Self::Md5 => ("content-md5", digest::<md5::Md5>(reactor, body).await),
            Self::None => return None,
        };
        Some((name, BASE64_STANDARD.encode(sum)))
    }
}

async fn digest<D: Digest>(reactor: &Reactor, body: &[u8]) -> Vec<u8> {
    let mut digest = D::new();
    feed(reactor, body, |part| digest.update(part)).await;
    digest.finalize().to_vec()
}

async fn feed(reactor: &Reactor, body: &[u8], mut update: impl FnMut(&[u8])) {
    for part in body.chunks(TURN_BYTES) {
        update(part);
        reactor.yield_now().await;
    }
}
