//! Interprets the responses of S3: listings, and errors with their likely cause.

use ringlane_http::Response;
use roxmltree::{Document, Node};

use crate::error::Error;

/// S3 tolerates 15 minutes.
const CLOCK_SKEW_SECONDS_MAX: u64 = 14 * 60;
/// Far beyond Amazon's messages, which name their reason after several ARNs.
const MESSAGE_CHARS_MAX: usize = 8192;

/// A part of a directory. Names are relative to it, and in order.
#[derive(Clone, Default, Debug)]
pub struct Listing {
    /// The objects.
    pub objects: Vec<String>,
    /// The subdirectories, without a slash.
    pub directories: Vec<String>,
    /// The token of the next part, unless this is the last.
    pub next: Option<String>,
}

/// Parses the response to ListObjectsV2 for `prefix`.
pub(super) fn listing(body: &[u8], prefix: &str) -> Option<Listing> {
    let document = Document::parse(std::str::from_utf8(body).ok()?).ok()?;
    let root = Some(document.root_element()).filter(|at| at.has_tag_name("ListBucketResult"))?;
    let names = |parent: &str, field: &str| -> Vec<String> {
        let keys = root.children().filter(|node| node.has_tag_name(parent));
        let names = keys.filter_map(|node| text_of(node, field)?.strip_prefix(prefix));
        let names = names.map(|name| name.trim_end_matches('/').to_owned());
        names.filter(|name| !name.is_empty()).collect()
    };
    let is_truncated = text_of(root, "IsTruncated") == Some("true");
    let next = if is_truncated { Some(text_of(root, "NextContinuationToken")?) } else { None };
    let (objects, directories) = (names("Contents", "Key"), names("CommonPrefixes", "Prefix"));
    Some(Listing { objects, directories, next: next.map(str::to_owned) })
}

fn text_of<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.descendants().find(|node| node.has_tag_name(name))?.text()
}

/// Returns the text of the first XML element with this name.
pub(super) fn element(body: &[u8], name: &str) -> Option<String> {
    let document = Document::parse(std::str::from_utf8(body).ok()?.trim_start()).ok()?;
    text_of(document.root(), name).map(|text| text.trim().to_owned())
}

/// Returns the status, the code and the message of an error, on one line.
pub(super) fn reason(response: &Response) -> String {
    let [code, message] =
        ["Code", "Message"].map(|name| element(response.body(), name).unwrap_or_default());
    let cut = if message.chars().nth(MESSAGE_CHARS_MAX).is_some() { "..." } else { "" };
    let status = response.status().as_u16();
    let said = format!("HTTP {status} {code:.64} {message:.MESSAGE_CHARS_MAX$}{cut}");
    said.trim_end().replace(char::is_control, " ")
}

/// Returns whether the store, or the KMS behind it, asks for fewer requests.
pub(super) fn is_throttled(response: &Response) -> bool {
    let code = element(response.body(), "Code").unwrap_or_default();
    response.status() == 429 || code.starts_with("SlowDown") || code.contains("Throttl")
}

/// What an error message says of the request.
pub(super) struct Attempt<'a> {
    pub(super) method: &'a str,
    pub(super) key: &'a str,
    pub(super) bucket: &'a str,
    pub(super) endpoint: &'a str,
    pub(super) region: &'a str,
    /// Where the credentials came from.
    pub(super) source: &'a str,
    pub(super) now_ms: i64,
}

/// Returns the error of a response that is no success.
pub(super) fn diagnose(response: &Response, attempt: &Attempt<'_>) -> Error {
    let Attempt { method, key, bucket, endpoint, .. } = attempt;
    let status = response.status().as_u16();
    let [code, message] =
        ["Code", "Message"].map(|name| element(response.body(), name).unwrap_or_default());
    let said = reason(response);
    let is_transient = matches!(status, 200 | 408 | 409 | 429 | 500 | 502..)
        || matches!(&*code, "RequestTimeout" | "IncompleteBody" | "BadDigest")
        || code.ends_with("ChecksumMismatch")
        || is_throttled(response);
    if code == "NoSuchKey" {
        Error::NotFound((*key).to_owned())
    } else if status == 416 {
        Error::corrupt(key, "the object is shorter than its manifest says")
    } else if code == "InvalidObjectState" {
        let reason = "it is archived; restore it, and remove the lifecycle rule that archives";
        Error::corrupt(key, format!("{reason} ({said})"))
    } else if is_transient {
        Error::Unavailable(format!("{method} in bucket {bucket} at {endpoint}: {said}"))
    } else {
        Error::Config(format!("{} ({said})", cause(response, &code, &message, attempt)))
    }
}

fn cause(response: &Response, code: &str, message: &str, attempt: &Attempt<'_>) -> String {
    let Attempt { method, bucket, endpoint, region, source, now_ms, .. } = attempt;
    let header = |name: &str| response.headers().get(name)?.to_str().ok();
    let date = header("date").and_then(|date| jiff::fmt::rfc2822::parse(date).ok());
    let skew = date.map_or(0, |date| date.timestamp().as_second().abs_diff(now_ms / 1000));
    let actual = header("x-amz-bucket-region").map(str::to_owned);
    let actual = actual.or_else(|| element(response.body(), "Region"));
    if skew > CLOCK_SKEW_SECONDS_MAX {
        return format!(
            "this host's clock differs from that of {endpoint} by {skew} s; synchronise the clocks"
        );
    }
    if let Some(actual) = actual.filter(|actual| actual != region) {
        return format!(
            "bucket {bucket} is in region {actual:.64}, not {region}; set ringlane.remote.region"
        );
    }
    if let Some(remedy) = remedy(response.status().as_u16(), code, message, bucket) {
        return format!("{method} in bucket {bucket} at {endpoint} is rejected; {remedy}");
    }
    match code {
        "NoSuchBucket" | "InvalidBucketName" => format!(
            "bucket {bucket} does not exist at {endpoint}; create it or correct ringlane.remote.url"
        ),
        "InvalidAccessKeyId" => format!("{endpoint} does not know the access key id from {source}"),
        "SignatureDoesNotMatch" => {
            format!("{endpoint} rejects the secret access key from {source}")
        }
        "ExpiredToken" | "InvalidToken" | "InvalidTokenId" => {
            format!("the session token from {source} is expired or invalid")
        }
        "RequestTimeTooSkewed" => format!("this host's clock differs from that of {endpoint}"),
        "AccessDenied" => format!(
            "the credentials from {source} may not {method} in bucket {bucket}; allow \
             s3:GetObject, s3:PutObject, s3:DeleteObject, s3:ListBucket and any action that the \
             store names, and check that no policy denies them or requires \
             ringlane.remote.encryption"
        ),
        _ => format!(
            "{endpoint} rejects {method} in bucket {bucket}; check ringlane.remote.endpoint and \
             ringlane.remote.region"
        ),
    }
}

/// Returns the remedy for a rejection that concerns an optional setting. The message counts only
/// beside a code that names no cause, and never its ARNs, keys and bucket, which users have named.
fn remedy(status: u16, code: &str, message: &str, bucket: &str) -> Option<&'static str> {
    let is_vague = matches!(
        code,
        "BadRequest" | "InvalidArgument" | "InvalidParameter" | "InvalidRequest" | "NotImplemented"
    );
    let is_name = |word: &str| {
        word.contains("arn:")
            || word.contains('/')
            || word.trim_matches(|it: char| !it.is_alphanumeric()) == bucket
    };
    let words = message.split_whitespace().filter(|word| is_vague && !is_name(word));
    let said = Vec::from_iter(words.chain([code])).join(" ").to_ascii_lowercase();
    if status == 407 || status == 403 && code.is_empty() {
        Some("check ringlane.remote.endpoint, and the rules and credentials of any proxy")
    } else if said.contains("kms") {
        Some(
            "check that the KMS key exists and is enabled, and that the brokers may use it with \
             kms:GenerateDataKey and kms:Decrypt",
        )
    } else if said.contains("encrypt") {
        Some("check ringlane.remote.encryption and its key")
    } else if said.contains("checksum") || said.contains("content-md5") {
        Some("set ringlane.remote.checksum to one that the store supports")
    } else {
        None
    }
}
