//! The envelope of all metadata in a bucket: JSON with a version and a checksum of its body.

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;

const VERSION: u32 = 1;
const SUFFIX: &[u8] = b"}\n";

fn prefix(body: &[u8]) -> String {
    format!(r#"{{"version":{VERSION},"crc32c":"{:08x}","body":"#, crc32c::crc32c(body))
}

pub(crate) fn encode(body: &impl Serialize) -> Bytes {
    let body = serde_json::to_vec(body).expect("every map has text keys");
    [prefix(&body).as_bytes(), &body, SUFFIX].concat().into()
}

pub(crate) fn decode<T: DeserializeOwned>(key: &str, bytes: &[u8]) -> Result<T, Error> {
    let body = bytes.get(prefix(&[]).len()..).and_then(|rest| rest.strip_suffix(SUFFIX));
    let body = body.filter(|body| bytes.starts_with(prefix(body).as_bytes()));
    let body = body.ok_or_else(|| Error::corrupt(key, fault(bytes)))?;
    serde_json::from_slice(body).map_err(|error| Error::corrupt(key, error))
}

fn fault(bytes: &[u8]) -> String {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    match serde_json::from_slice(bytes) {
        Ok(Versioned { version }) if version > VERSION => {
            format!("it has format version {version}, which needs a newer release of Ringlane")
        }
        _ => "its checksum does not match".to_owned(),
    }
}

/// Writes an offset as a number.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ringlane_batch::Offset")]
pub(crate) struct AsOffset(pub i64);

/// Writes a leader epoch as a number.
#[derive(Serialize, Deserialize)]
#[serde(remote = "ringlane_batch::LeaderEpoch")]
pub(crate) struct AsEpoch(pub i32);

#[test]
fn any_changed_byte_and_a_newer_version_are_refused() {
    let bytes = encode(&[17, 4]);
    assert_eq!(decode("k", &bytes), Ok(vec![17, 4]));
    for position in 0..bytes.len() {
        let mut changed = bytes.to_vec();
        changed[position] ^= 1;
        assert!(decode::<Vec<i32>>("k", &changed).is_err(), "byte {position}");
        assert!(decode::<Vec<i32>>("k", &bytes[..position]).is_err(), "{position} bytes");
    }
    assert!(fault(br#"{"version":2}"#).contains("newer release"));
}
