//! Where a store is, and how to reach it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use ringlane_transport::proxy::Proxy;
use url::{Host, Url};

use super::checksum::Checksum;
use super::encryption::Encryption;

/// The value of `ringlane.remote.url`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Location {
    /// A directory that all brokers share.
    File(PathBuf),
    /// A bucket of S3, or of a store with its API.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// Empty, or ends in a slash.
        prefix: String,
    },
}

impl FromStr for Location {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(path) = text.strip_prefix("file://").filter(|path| path.starts_with('/')) {
            return Ok(Self::File(PathBuf::from(path).components().collect()));
        }
        let forms = "must be s3://BUCKET/PREFIX or file:///ABSOLUTE/PATH";
        let rest = text.strip_prefix("s3://").ok_or(forms)?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if !bucket.starts_with(char::is_alphanumeric) || !bucket.chars().all(is_legal) {
            return Err(format!("{forms}; the server belongs in ringlane.remote.endpoint"));
        }
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        if parts.clone().any(|part| part == "." || part == "..") {
            return Err("must not have . or .. in its prefix".to_owned());
        }
        let prefix = parts.flat_map(|part| [part, "/"]).collect();
        Ok(Self::S3 { bucket: bucket.to_owned(), prefix })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "file://{}", path.display()),
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

/// Checks the URL of an S3 server.
///
/// # Errors
/// What is allowed.
pub fn check_endpoint(text: &str) -> Result<(), String> {
    parse_endpoint(text).map(drop)
}

pub(super) fn parse_endpoint(text: &str) -> Result<Url, String> {
    let url = Url::parse(&format!("{}/", text.trim_end_matches('/'))).ok().filter(|url| {
        let is_bare = url.username().is_empty() && url.password().or(url.query()).is_none();
        is_bare && ["http", "https"].contains(&url.scheme())
    });
    url.ok_or_else(|| "must be https://HOST[:PORT] or http://HOST[:PORT]".to_owned())
}

/// Where a request names its bucket: the value of `ringlane.remote.addressing.style`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Addressing {
    /// In the host name at Amazon's own endpoint, unless the name has dots. Otherwise in the path.
    #[default]
    Auto,
    /// `https://HOST/BUCKET/KEY`.
    Path,
    /// `https://BUCKET.HOST/KEY`.
    Virtual,
}

impl FromStr for Addressing {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Ok(Self::Auto),
            "path" => Ok(Self::Path),
            "virtual" => Ok(Self::Virtual),
            _ => Err("must be auto, path or virtual".to_owned()),
        }
    }
}

/// The settings of a store. It has no `Debug`, because it holds secrets.
#[derive(Clone)]
pub struct StoreConfig {
    /// Where the objects are.
    pub location: Location,
    /// The server. Without it, the environment names one, or it is Amazon's.
    pub endpoint: Option<String>,
    /// The region that requests are signed for.
    pub region: Option<String>,
    /// An access key id and its secret, which take precedence over the environment.
    pub access_key: Option<(String, String)>,
    /// Whether credentials may come from the metadata service of the instance or container.
    pub instance_role: bool,
    /// How long a request may go without progress.
    pub request_timeout: Duration,
    /// Where a request names its bucket.
    pub addressing: Addressing,
    /// What the store verifies uploads with.
    pub checksum: Checksum,
    /// How the store encrypts objects.
    pub encryption: Encryption,
    /// The way to S3 and STS. Metadata services are always reached directly.
    pub proxy: Option<Proxy>,
    /// The `AWS_*` variables and `HOME`.
    pub environment: BTreeMap<String, String>,
}

impl StoreConfig {
    /// Returns the defaults, with an empty environment.
    pub fn new(location: Location) -> Self {
        Self {
            location,
            endpoint: None,
            region: None,
            access_key: None,
            instance_role: false,
            request_timeout: Duration::from_secs(30),
            addressing: Addressing::default(),
            checksum: Checksum::default(),
            encryption: Encryption::default(),
            proxy: None,
            environment: BTreeMap::new(),
        }
    }

    /// Takes the variables of this process.
    pub fn read_environment(&mut self) {
        let all = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        self.environment.extend(all.filter(|(name, _)| name.starts_with("AWS_") || name == "HOME"));
    }

    /// Checks that the store and its endpoint allow the addressing style and the encryption.
    ///
    /// # Errors
    /// The name of a setting, and its problem.
    pub fn check(&self) -> Result<(), (&'static str, &'static str)> {
        const ENCRYPTION: &str = "ringlane.remote.encryption";
        if matches!(self.location, Location::File(_)) {
            return match self.encryption {
                Encryption::None => Ok(()),
                _ => Err((ENCRYPTION, "needs an s3:// store; encrypt the file system instead")),
            };
        }
        let Some(Ok(url)) = self.s3_endpoint().map(parse_endpoint) else { return Ok(()) };
        if self.addressing == Addressing::Virtual && !matches!(url.host(), Some(Host::Domain(_))) {
            let problem = "needs a host name in ringlane.remote.endpoint, not an IP address";
            return Err(("ringlane.remote.addressing.style", problem));
        }
        if matches!(self.encryption, Encryption::Customer(_)) && url.scheme() != "https" {
            return Err((
                ENCRYPTION,
                "sends its key with each request, so the endpoint needs https",
            ));
        }
        Ok(())
    }

    /// Returns the endpoint of S3, unless it is Amazon's own.
    pub(super) fn s3_endpoint(&self) -> Option<&str> {
        self.endpoint.as_deref().or(self.endpoint_variable("S3"))
    }

    /// Returns a variable, unless it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.environment.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns the endpoint that the environment sets for a service, such as `S3`.
    pub(super) fn endpoint_variable(&self, service: &str) -> Option<&str> {
        self.variable(&format!("AWS_ENDPOINT_URL_{service}")).or(self.variable("AWS_ENDPOINT_URL"))
    }
}

/// Returns Amazon's own endpoint of a service.
pub(super) fn amazon_endpoint(service: &str, region: &str) -> String {
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    format!("https://{service}.{region}.amazonaws.com{suffix}")
}
