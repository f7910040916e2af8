//! Signs requests to Amazon's other services with Signature Version 4, in their headers. `rusty-s3`
//! signs only URLs, and only for S3.

use hmac::{Hmac, KeyInit, Mac};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ringlane_http::http::{HeaderValue, header};
use ringlane_http::{Client, ClientConfig, Query, Request};
use ringlane_reactor::Reactor;
use sha2::{Digest, Sha256};

use super::config::StoreConfig;
use super::credentials::{self, Credentials, Provider};
use crate::error::Error;

/// All but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Signs the requests to one service.
pub struct Signer {
    reactor: Reactor,
    credentials: Provider,
    region: String,
    service: String,
}

impl Signer {
    /// Finds the region and the credentials as a store with `config` would.
    pub async fn new(reactor: &Reactor, config: &StoreConfig, service: &str) -> Self {
        let region = credentials::region(reactor, config).await;
        let mut proxied = ClientConfig::default();
        proxied.proxy.clone_from(&config.proxy);
        let clients = [proxied, ClientConfig::default()].map(|own| Client::new(reactor, own));
        let credentials = Provider::new(reactor, clients, config, &region);
        Self { reactor: reactor.clone(), credentials, region, service: service.to_owned() }
    }

    /// Sets the Authorization header of `request`, whose URI is absolute.
    ///
    /// # Errors
    /// No credentials are found.
    pub async fn sign(&self, request: &mut Request) -> Result<(), Error> {
        let credentials = self.credentials.current().await?;
        let now = jiff::Timestamp::from_millisecond(self.reactor.wall_clock_ms());
        let time = now.unwrap_or_default().strftime("%Y%m%dT%H%M%SZ").to_string();
        sign(request, &credentials, [&time, &self.region, &self.service]).ok_or_else(|| {
            Error::Config(
                "the AWS credentials are not valid in an HTTP \
                header"
                    .into(),
            )
        })
    }
}

fn sign(request: &mut Request, by: &Credentials, [time, region, service]: [&str; 3]) -> Option<()> {
    let body = hex::encode(Sha256::digest(request.body()));
    let host = request.uri().authority()?.to_string();
    // In the order of their names.
    let mut headers = vec![("host", &*host), ("x-amz-content-sha256", &body), ("x-amz-date", time)];
    headers.extend(by.token.as_deref().map(|token| ("x-amz-security-token", token)));
    let names = Vec::from_iter(headers.iter().map(|(name, _)| *name)).join(";");
    let lines = String::from_iter(headers.iter().map(|(name, value)| format!("{name}:{value}\n")));
    let canonical = format!("{}\n{}\n{lines}\n{names}\n{body}", request.method(), target(request));

    let scope = [&time[..8], region, service, "aws4_request"];
    let key = scope.iter().fold(format!("AWS4{}", by.secret).into_bytes(), |key, to| mac(&key, to));
    let (scope, digest) = (scope.join("/"), hex::encode(Sha256::digest(canonical)));
    let signature = hex::encode(mac(&key, &format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{digest}")));
    let authorization = format!(
        "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
        by.key_id
    );
    for (name, value) in headers {
        request.headers_mut().insert(name, HeaderValue::from_str(value).ok()?);
    }
    request.headers_mut().insert(header::AUTHORIZATION, authorization.parse().ok()?);
    Some(())
}

/// Returns the canonical path and query. Every service but S3 encodes the path a second time.
fn target(request: &Request) -> String {
    let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
    let path = Vec::from_iter(request.uri().path().split('/').map(encode)).join("/");
    let query = Query::of(request.uri());
    let mut pairs = Vec::from_iter(query.iter().map(|(key, value)| [encode(key), encode(value)]));
    pairs.sort_unstable();
    format!("{path}\n{}", Vec::from_iter(pairs.iter().map(|pair| pair.join("="))).join("&"))
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.chain_update(text).finalize().into_bytes().to_vec()
}
