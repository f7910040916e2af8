//! An endpoint of an OAuth identity provider: a `file:`, `http:` or `https:` URL from the settings.
//! Each request has its own connection. Redirects are not followed, so neither a secret nor trust
//! goes to a host that the operator did not name.

mod response;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use percent_encoding::percent_decode_str;
use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::ClientError;
use ringlane_sasl::jaas::Module;

use crate::error::Error;
use crate::stores::TlsSource;
use crate::stream::Stream;
use crate::tcp;
use crate::tls::{self, TlsContext, TlsRole};

use response::Response;

const BYTES_MAX: usize = 1 << 20;
const TIMEOUT_MS: u32 = 10_000;

/// Where a JWKS or an access token comes from.
pub struct ProviderEndpoint(Location);

enum Location {
    File(PathBuf),
    Server(Box<Server>),
}

struct Server {
    uri: Uri,
    tls: Option<TlsContext>,
    connect_timeout: Duration,
    read_timeout: Duration,
}

/// The content of a POST request.
pub(crate) struct Form {
    pub(crate) authorization: Secret,
    pub(crate) body: String,
}

impl ProviderEndpoint {
    /// Loads the URL in the setting `key`. As in Kafka, the `ssl.*` options of the JAAS `module`
    /// configure HTTPS. Without them, the system's CAs are trusted.
    ///
    /// # Errors
    /// If the URL is missing or invalid, or a key store cannot be used.
    pub async fn load(
        reactor: &Reactor,
        properties: &Properties,
        key: &str,
        module: &Module,
    ) -> Result<Self, PropertyError> {
        let url = properties.get(key).unwrap_or_default();
        if let Some(path) = url.strip_prefix("file:") {
            let path = path.strip_prefix("//localhost").or(path.strip_prefix("//")).unwrap_or(path);
            let path = percent_decode_str(path).decode_utf8_lossy().into_owned();
            return Ok(Self(Location::File(path.into())));
        }
        let invalid = "expected an https:, http: or file: URL without a user name";
        let uri =
            url.parse().ok().filter(is_usable).ok_or_else(|| properties.error(key, invalid))?;
        let tls = match uri.scheme_str() {
            Some("https") => Some(tls_context(reactor, properties, module).await),
            _ => None,
        };
        let timeout = |key: &str| {
            let ms = properties.number::<u32>(key).map(|ms| ms.filter(|ms| *ms > 0));
            ms.map(|ms| Duration::from_millis(ms.unwrap_or(TIMEOUT_MS).into()))
        };
        Ok(Self(Location::Server(Box::new(Server {
            uri,
            tls: tls.transpose().map_err(|error| properties.error(key, error))?,
            connect_timeout: timeout("sasl.login.connect.timeout.ms")?,
            read_timeout: timeout("sasl.login.read.timeout.ms")?,
        }))))
    }

    /// Returns whether the URL names a local file.
    pub fn is_file(&self) -> bool {
        matches!(self.0, Location::File(_))
    }

    /// Returns the content, of at most 1 MiB.
    ///
    /// # Errors
    /// If it cannot be read in time, or the HTTP status is not a success.
    pub async fn get(&self, reactor: &Reactor) -> Result<Vec<u8>, ClientError> {
        self.request(reactor, None).await
    }

    pub(crate) async fn post(
        &self,
        reactor: &Reactor,
        form: &Form,
    ) -> Result<Vec<u8>, ClientError> {
        self.request(reactor, Some(form)).await
    }

    async fn request(
        &self,
        reactor: &Reactor,
        form: Option<&Form>,
    ) -> Result<Vec<u8>, ClientError> {
        let server = match &self.0 {
            Location::Server(server) => server,
            Location::File(path) => {
                return reactor.disk().read(path, BYTES_MAX as u64).await.map_err(|error| {
                    ClientError::Config(format!("cannot read {}: {error}", path.display()))
                });
            }
        };
        let (is_transient, problem) = match Box::pin(server.send(reactor, form)).await {
            Ok(Response { status: 200..300, body }) => return Ok(body),
            Ok(response) => (matches!(response.status, 408 | 429 | 500..), response.describe()),
            Err(error) => (!matches!(error, Error::Tls(_)), error.to_string()),
        };
        let text = format!("identity provider {}: {problem}", authority(&server.uri));
        Err(if is_transient { ClientError::Unavailable(text) } else { ClientError::Rejected(text) })
    }
}

impl Server {
    async fn send(&self, reactor: &Reactor, form: Option<&Form>) -> Result<Response, Error> {
        let host = self.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = self.uri.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let timeout = self.connect_timeout;
        let socket = tcp::connect(reactor, host, port, timeout, timeout).await?;
        let deadline = reactor.now() + self.read_timeout;
        let exchange = async {
            let stream: Stream = match &self.tls {
                Some(context) => tls::connect(reactor, context, socket, host, deadline).await?,
                None => socket.into(),
            };
            stream.write_all(vec![self.encode(form).into()]).await?;
            Ok::<_, Error>(receive(&stream).await?)
        };
        tcp::within(reactor, self.read_timeout, "the HTTP request", exchange).await
    }

    fn encode(&self, form: Option<&Form>) -> String {
        let query = self.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let head = format!(
            "{}{query} HTTP/1.1\r\nHost: {}\r\nUser-Agent: ringlane\r\n\
             Accept: application/json, application/jwk-set+json\r\nConnection: close\r\n",
            self.uri.path(),
            authority(&self.uri)
        );
        let Some(Form { authorization, body }) = form else { return format!("GET {head}\r\n") };
        format!(
            "POST {head}Authorization: {}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {}\r\n\r\n{body}",
            authorization.expose(),
            body.len()
        )
    }
}

async fn receive(stream: &Stream) -> io::Result<Response> {
    let mut bytes = Vec::new();
    loop {
        let is_closed = stream.read_with(|chunk| bytes.extend_from_slice(chunk)).await? == 0;
        let problem = match Response::parse(&bytes, is_closed) {
            _ if bytes.len() > BYTES_MAX => "the HTTP response is larger than 1 MiB",
            Ok(Some(response)) => return Ok(response),
            Ok(None) if is_closed => "the connection closed before the HTTP response was complete",
            Ok(None) => continue,
            Err(problem) => problem,
        };
        return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
    }
}

fn authority(uri: &Uri) -> &str {
    uri.authority().map_or("", |authority| authority.as_str())
}

fn is_usable(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default();
    // `Uri` reports an invalid port as none.
    let has_valid_port = authority(uri) == host || uri.port().is_some();
    matches!(uri.scheme_str(), Some("http" | "https"))
        && !host.is_empty()
        && has_valid_port
        && !authority(uri).contains('@')
}

async fn tls_context(
    reactor: &Reactor,
    properties: &Properties,
    module: &Module,
) -> Result<TlsContext, Error> {
    let librdkafka =
        properties.non_empty("https.ca.location").map(|path| ("ssl.truststore.location", path));
    let options = module.options("").filter(|(key, _)| key.starts_with("ssl."));
    let source = TlsSource::read(reactor, &librdkafka.into_iter().chain(options).collect()).await?;
    TlsContext::build(reactor, source, TlsRole::Client).await
}
