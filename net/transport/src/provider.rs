//! An endpoint of an OAuth identity provider: a `file:`, `http:` or `https:` URL from the settings.

mod redirect;
mod server;
pub mod strimzi;

use std::path::PathBuf;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::{LocalFuture, Reactor};
use ringlane_sasl::ClientError;
use ringlane_sasl::jaas::Module;

use server::{Server, Settings};

const BYTES_MAX: usize = 1 << 20;
const TIMEOUT_MS: u32 = 10_000;

/// Where a JWKS or an access token comes from.
pub struct ProviderEndpoint {
    location: Location,
    login: Option<Login>,
}

enum Location {
    File(PathBuf),
    Server(Box<Server>),
}

/// How this side logs in to the endpoint.
enum Login {
    /// The value of the Authorization header.
    Header(Secret),
    Bearer(Text),
}

/// A token from the settings, or from a file that is read for each use.
pub(crate) enum Text {
    Given(Secret),
    File(PathBuf),
}

/// A GET request, or a POST request if it has a form.
#[derive(Clone, Default)]
pub(crate) struct Request {
    pub(crate) authorization: Option<Secret>,
    pub(crate) form: Option<Secret>,
}

impl ProviderEndpoint {
    /// Loads the URL in the setting `key`. As in Kafka, the `ssl.*` options of the JAAS `module`
    /// configure HTTPS, and the [`crate::JavaOptions`] give the default trust store and the proxy.
    ///
    /// # Errors
    /// If the URL is missing or invalid, or a key store cannot be used.
    #[inline(never)]
    pub fn load<'a>(
        reactor: &'a Reactor,
        properties: &'a Properties,
        key: &'a str,
        module: &'a Module,
    ) -> LocalFuture<'a, Result<Self, PropertyError>> {
        Box::pin(async move {
            let url = properties.get(key).unwrap_or_default();
            if let Some(path) = url.strip_prefix("file:") {
                let path =
                    path.strip_prefix("//localhost").or(path.strip_prefix("//")).unwrap_or(path);
                let path = percent_decode_str(path).decode_utf8_lossy().into_owned();
                return Ok(Self { location: Location::File(path.into()), login: None });
            }
            let invalid = "expected an https:, http: or file: URL without a user name";
            let url = redirect::parse(url).ok_or_else(|| properties.error(key, invalid))?;
            let timeout = |key: &str| {
                let ms = properties.number::<u32>(key).map(|ms| ms.filter(|ms| *ms > 0));
                ms.map(|ms| Duration::from_millis(ms.unwrap_or(TIMEOUT_MS).into()))
            };
            let librdkafka = properties
                .non_empty("https.ca.location")
                .map(|path| ("ssl.truststore.location", path));
            let options = module.options("").filter(|(key, _)| key.starts_with("ssl."));
            let settings = Settings {
                tls: librdkafka.into_iter().chain(options).collect(),
                trust_option: "ssl.truststore.location",
                connect_timeout: timeout("sasl.login.connect.timeout.ms")?,
                read_timeout: timeout("sasl.login.read.timeout.ms")?,
                sends_accept: true,
                retries: 0,
                retry_pause: Duration::ZERO,
            };
            let server = Server::load(reactor, properties, key, url, settings).await?;
            Ok(Self { location: Location::Server(server.into()), login: None })
        })
    }

    /// Returns whether the URL names a local file.
    pub fn is_file(&self) -> bool {
        matches!(self.location, Location::File(_))
    }

    /// Returns the content, of at most 1 MiB.
    ///
    /// # Errors
    /// If it cannot be read in time, or the HTTP status is not a success.
    pub async fn get(&self, reactor: &Reactor) -> Result<Vec<u8>, ClientError> {
        self.send(reactor, Request::default()).await
    }

    #[inline(never)]
    pub(crate) fn send<'a>(
        &'a self,
        reactor: &'a Reactor,
        mut request: Request,
    ) -> LocalFuture<'a, Result<Vec<u8>, ClientError>> {
        Box::pin(async move {
            match &self.login {
                Some(Login::Header(value)) => request.authorization = Some(value.clone()),
                Some(Login::Bearer(token)) => {
                    request.authorization = Some(bearer(token.read(reactor).await?.expose()));
                }
                None => {}
            }
            match &self.location {
                Location::Server(server) => Box::pin(server.send(reactor, &request)).await,
                Location::File(path) => read(reactor, path).await,
            }
        })
    }
}

impl Text {
    pub(crate) async fn read(&self, reactor: &Reactor) -> Result<Secret, ClientError> {
        Ok(match self {
            Self::Given(text) => text.clone(),
            Self::File(path) => token_in(&read(reactor, path).await?),
        })
    }
}

/// Returns the token in the content of a file.
pub(crate) fn token_in(bytes: &[u8]) -> Secret {
    Secret::new(String::from_utf8_lossy(ringlane_properties::without_mark(bytes)).trim())
}

async fn read(reactor: &Reactor, path: &std::path::Path) -> Result<Vec<u8>, ClientError> {
    let read = reactor.disk().read(path, BYTES_MAX as u64).await;
    read.map_err(|error| ClientError::Config(format!("cannot read {}: {error}", path.display())))
}

fn bearer(token: &str) -> Secret {
    Secret::new(format!("Bearer {token}"))
}

pub(crate) fn basic(user: &str, password: &str) -> Secret {
    use base64::Engine;
    let pair = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    Secret::new(format!("Basic {pair}"))
}

pub(crate) fn url_encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Encodes the fields that have a value.
pub(crate) fn form(fields: &[(&str, Option<&str>)]) -> Secret {
    let given = fields.iter().filter_map(|(name, value)| Some((name, (*value)?)));
    Secret::new(form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish())
}
