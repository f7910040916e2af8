//! Finds and refreshes credentials where the AWS tools look for them: in the settings, the
//! environment, a web identity, the shared files, and the role of the container or instance.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use ringlane_http::Client;
use ringlane_http::http::Request;
use ringlane_http::http::request::Builder;
use ringlane_reactor::{Instant, Reactor, Semaphore};
use url::Url;

use super::config::{StoreConfig, amazon_endpoint};
use super::response::{element, reason};
use crate::error::Error;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// How often credentials without an expiry are read again.
const REREAD: Duration = Duration::from_secs(60);
/// The least time between two refreshes.
const RETRY: Duration = Duration::from_secs(1);
const CONTAINER_SERVICE: &str = "http://169.254.170.2";
const INSTANCE_SERVICE: &str = "http://169.254.169.254";
/// Beside loopback, the hosts with which the agents of ECS and EKS may be called without TLS.
const CONTAINER_HOSTS: [&str; 4] =
    ["localhost", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];
/// The keys by which a profile names a source of credentials that is not built.
const UNSUPPORTED_KEYS: [&str; 4] =
    ["role_arn", "credential_process", "sso_session", "sso_start_url"];

pub(super) struct Credentials {
    pub(super) key_id: String,
    pub(super) secret: String,
    pub(super) token: Option<String>,
    expires_ms: Option<i64>,
    /// Where they came from, for error messages.
    pub(super) source: String,
}

impl Credentials {
    /// Looks up the key id, the secret and the session token by these `names`.
    fn of(source: &str, names: [&str; 3], find: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let [key_id, secret, token] = names.map(&find);
        let expires = find("Expiration").and_then(|text| text.parse::<jiff::Timestamp>().ok());
        let expires_ms = expires.map(|time| time.as_millisecond());
        Some(Self { key_id: key_id?, secret: secret?, token, expires_ms, source: source.into() })
    }
}

pub(super) struct Provider {
    reactor: Reactor,
    client: Client,
    /// For metadata services, where a proxy would get its own host's role.
    direct: Client,
    config: StoreConfig,
    region: String,
    latest: RefCell<Option<Result<Rc<Credentials>, Error>>>,
    refreshed: Cell<Instant>,
    interval: Cell<Duration>,
    refreshing: Rc<Semaphore>,
}

impl Provider {
    pub(super) fn new(
        reactor: &Reactor,
        [client, direct]: [Client; 2],
        config: &StoreConfig,
        region: &str,
    ) -> Self {
        Self {
            reactor: reactor.clone(),
            client,
            direct,
            config: config.clone(),
            region: region.to_owned(),
            latest: RefCell::default(),
            refreshed: Cell::new(reactor.now()),
            interval: Cell::new(Duration::ZERO),
            refreshing: Semaphore::new(1).into(),
        }
    }

    /// Returns credentials, which are refreshed after half of their lifetime. If that fails, the
    /// old ones serve until they expire.
    pub(super) async fn current(&self) -> Result<Rc<Credentials>, Error> {
        if let Some(valid) = self.unexpired().filter(|_| self.refreshing.demand() > 0) {
            return Ok(valid);
        }
        let _turn = self.refreshing.acquire_owned().await;
        let is_fresh = self.reactor.now() < self.refreshed.get() + self.interval.get();
        if let Some(latest) = self.latest.borrow().clone().filter(|_| is_fresh) {
            return latest;
        }
        let found = Box::pin(self.find()).await.map(Rc::new);
        let latest = found.or_else(|error| {
            let old = self.unexpired().ok_or(error.clone())?;
            tracing::warn!("the remote store's credentials were not refreshed: {error}");
            Ok(old)
        });
        self.interval.set(latest.as_ref().map_or(RETRY, |found| self.half_life(found)));
        self.refreshed.set(self.reactor.now());
        self.latest.replace(Some(latest.clone()));
        latest
    }

    /// Notes that the store has rejected a request.
    pub(super) fn refresh_soon(&self) {
        self.interval.set(RETRY);
    }

    fn half_life(&self, credentials: &Credentials) -> Duration {
        let left_ms = credentials.expires_ms.map(|at| at - self.reactor.wall_clock_ms());
        left_ms.map_or(REREAD, |ms| Duration::from_millis(ms.max(0) as u64 / 2).max(RETRY))
    }

    fn unexpired(&self) -> Option<Rc<Credentials>> {
        let latest = self.latest.borrow().clone()?.ok();
        latest.filter(|old| old.expires_ms.is_none_or(|at| self.reactor.wall_clock_ms() < at))
    }

    async fn find(&self) -> Result<Credentials, Error> {
        let config = &self.config;
        if let Some((key_id, secret)) = config.access_key.clone() {
            let source = "the broker's settings".to_owned();
            return Ok(Credentials { key_id, secret, token: None, expires_ms: None, source });
        }
        let names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
        let source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        if let Some(found) =
            Credentials::of(source, names, |at| config.variable(at).map(Into::into))
        {
            return Ok(found);
        }
        let token_file = config.variable("AWS_WEB_IDENTITY_TOKEN_FILE");
        if let Some((path, role)) = token_file.zip(config.variable("AWS_ROLE_ARN")) {
            return self.assume_role(path, role).await;
        }
        match self.of_profile().await? {
            Some(found) => Ok(found),
            None if config.instance_role => self.of_host_role().await,
            None => Err(Error::Config(format!(
                "the remote store needs credentials: set {source}, a web identity, keys in the \
                 AWS profile {}, or ringlane.remote.instance.role.enable=true",
                profile_name(config)
            ))),
        }
    }

    async fn of_profile(&self) -> Result<Option<Credentials>, Error> {
        let profile = profile(&self.reactor, &self.config).await?;
        let token_file = profile.get("web_identity_token_file");
        if let Some((path, role)) = token_file.zip(profile.get("role_arn")) {
            return self.assume_role(path, role).await.map(Some);
        }
        let names = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"];
        let source = format!("the AWS profile {}", profile_name(&self.config));
        let keys = Credentials::of(&source, names, |name| profile.get(name).cloned());
        // The next source would be another identity than the operator has chosen.
        let is_chosen = |key: &&str| keys.is_none() || *key == "role_arn";
        let mut chosen = UNSUPPORTED_KEYS.into_iter().filter(is_chosen);
        if let Some(key) = chosen.find(|key| profile.contains_key(*key)) {
            let reason = format!("its {key} is not supported; use keys or a web identity");
            return Err(no_credentials(&source, reason));
        }
        if profile.is_empty() && profile_name(&self.config) != "default" {
            return Err(no_credentials(
                &source,
                "the profile is not in the AWS config or \
                credentials file; check AWS_PROFILE",
            ));
        }
        Ok(keys)
    }

    /// Calls AssumeRoleWithWebIdentity. The token's file is read each time, because it rotates.
    async fn assume_role(&self, path: &str, role: &str) -> Result<Credentials, Error> {
        let token = read(&self.reactor, path).await.map_err(|error| no_credentials(path, error))?;
        let session = self.config.variable("AWS_ROLE_SESSION_NAME").unwrap_or("ringlane");
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15")])
            .extend_pairs([("RoleArn", role), ("RoleSessionName", session)])
            .append_pair("WebIdentityToken", &token)
            .finish();
        let endpoint = self.config.endpoint_variable("STS").map(str::to_owned);
        let request = Request::post(endpoint.unwrap_or(amazon_endpoint("sts", &self.region)))
            .header("content-type", "application/x-www-form-urlencoded");
        let source = format!("the web identity of {role}");
        // The service's reason may quote the token.
        let hide = |error| match error {
            Error::Config(text) if !token.is_empty() => Error::Config(text.replace(&token, "***")),
            error => error,
        };
        let body = call(&self.client, &source, request, form.into()).await.map_err(hide)?;
        let names = ["AccessKeyId", "SecretAccessKey", "SessionToken"];
        Credentials::of(&source, names, |name| element(body.as_bytes(), name))
            .ok_or_else(|| no_credentials(&source, "the response contains no credentials"))
    }

    async fn of_host_role(&self) -> Result<Credentials, Error> {
        let relative = self.config.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
        let full = self.config.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI").map(str::to_owned);
        let container = relative.map(|path| format!("{CONTAINER_SERVICE}{path}")).or(full);
        let (source, request) = match container {
            Some(url) => ("the container's role", self.container_request(url).await?),
            None => ("the instance's role", self.instance_request().await?),
        };
        let body = call(&self.direct, source, request, Bytes::new()).await?;
        let json: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        let names = ["AccessKeyId", "SecretAccessKey", "Token"];
        Credentials::of(source, names, |name| json[name].as_str().map(str::to_owned))
            .ok_or_else(|| no_credentials(source, "the response contains no credentials"))
    }

    async fn container_request(&self, url: String) -> Result<Builder, Error> {
        if !is_confidential(&url) {
            let reason = "it must use HTTPS, loopback, or the address of the ECS or EKS agent";
            return Err(no_credentials("the URI in AWS_CONTAINER_CREDENTIALS_*", reason));
        }
        let token = match self.config.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
            Some(path) => {
                Some(read(&self.reactor, path).await.map_err(|e| no_credentials(path, e))?)
            }
            None => self.config.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(str::to_owned),
        };
        Ok(token.into_iter().fold(Request::get(url), |to, token| to.header("authorization", token)))
    }

    /// Opens a session with version 2 of the instance metadata service, and finds the role's name.
    async fn instance_request(&self) -> Result<Builder, Error> {
        let service = self.config.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let service = service.unwrap_or(INSTANCE_SERVICE).trim_end_matches('/');
        let source = "the instance metadata service";
        let disabled = self.config.variable("AWS_EC2_METADATA_DISABLED");
        if disabled.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Err(no_credentials(source, "AWS_EC2_METADATA_DISABLED is true"));
        }
        let session = Request::put(format!("{service}/latest/api/token"))
            .header("x-aws-ec2-metadata-token-ttl-seconds", "60");
        let token = call(&self.direct, source, session, Bytes::new()).await?;
        let request = |role: &str| {
            Request::get(format!("{service}/latest/meta-data/iam/security-credentials/{role}"))
                .header("x-aws-ec2-metadata-token", &token)
        };
        Ok(request(&call(&self.direct, source, request(""), Bytes::new()).await?))
    }
}

async fn call(
    client: &Client,
    source: &str,
    request: Builder,
    body: Bytes,
) -> Result<String, Error> {
    let request = request.body(body).map_err(|error| no_credentials(source, error))?;
    let response = client.send(request).await;
    let response = response.map_err(|error| no_credentials(source, error))?;
    if !response.status().is_success() {
        return Err(no_credentials(source, reason(&response)));
    }
    Ok(String::from_utf8_lossy(response.body()).trim().to_owned())
}

/// Returns whether a token and credentials may travel to and from `url`.
pub(super) fn is_confidential(url: &str) -> bool {
    let Ok(url) = Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    url.scheme() == "https"
        || CONTAINER_HOSTS.contains(&host)
        || address.is_ok_and(|address| address.is_loopback())
}

/// Returns the region of the settings, the environment or the profile, or else `us-east-1`.
pub(super) async fn region(reactor: &Reactor, config: &StoreConfig) -> String {
    let variable = config.variable("AWS_REGION").or(config.variable("AWS_DEFAULT_REGION"));
    if let Some(region) = config.region.as_deref().or(variable) {
        return region.to_owned();
    }
    let mut profile = profile(reactor, config).await.unwrap_or_default();
    profile.remove("region").unwrap_or_else(|| "us-east-1".to_owned())
}

fn profile_name(config: &StoreConfig) -> &str {
    config.variable("AWS_PROFILE").unwrap_or("default")
}

/// Returns the settings of the profile. The credentials file overrides the config file.
async fn profile(
    reactor: &Reactor,
    config: &StoreConfig,
) -> Result<BTreeMap<String, String>, Error> {
    let mut settings = BTreeMap::new();
    for (variable, file) in
        [("AWS_CONFIG_FILE", "config"), ("AWS_SHARED_CREDENTIALS_FILE", "credentials")]
    {
        let named = config.variable(variable);
        let in_home = config.variable("HOME").map(|home| format!("{home}/.aws/{file}"));
        let Some(path) = named.or(in_home.as_deref()) else { continue };
        match read(reactor, path).await {
            Ok(text) => settings.extend(section(&text, profile_name(config))),
            // A service often has no access to its home.
            Err(error) if named.is_none() || error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(no_credentials(path, error)),
        }
    }
    Ok(settings)
}

/// Returns the pairs under `[name]` or `[profile name]`.
fn section(text: &str, name: &str) -> Vec<(String, String)> {
    let (mut pairs, mut is_inside) = (Vec::new(), false);
    for line in text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
        if let Some((title, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            is_inside = title.trim().trim_start_matches("profile ").trim() == name;
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
            let value = [" #", " ;"].iter().fold(value, |value, comment| {
                value.split_once(comment).map_or(value, |(before, _)| before)
            });
            pairs.push((key.trim().to_ascii_lowercase(), value.trim().to_owned()));
        }
    }
    pairs
}

async fn read(reactor: &Reactor, path: &str) -> io::Result<String> {
    let bytes = reactor.disk().read(Path::new(path), FILE_BYTES_MAX).await?;
    Ok(ringlane_properties::decode_text(&bytes).map_err(io::Error::other)?.trim().to_owned())
}

fn no_credentials(source: &str, reason: impl std::fmt::Display) -> Error {
    Error::Config(format!("cannot get the remote store's credentials from {source}: {reason}"))
}
