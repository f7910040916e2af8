//! The endpoints that the login module options of Strimzi's OAuth handlers name.

use std::fmt::Display;
use std::time::Duration;

use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::oauth::strimzi::Options;
use ringlane_sasl::{ClientError, SyntaxError};
use serde_json::Value;

use super::server::{Server, Settings};
use super::{Location, Login, ProviderEndpoint, Request, Text};
use super::{basic, bearer, form, redirect, url_encode};

/// The option that names the token endpoint.
pub(crate) const TOKEN_URL: &str = "oauth.token.endpoint.uri";

const TRUST_STORE: &str = "oauth.ssl.truststore.location";
const TIMEOUT_SECONDS: u32 = 60;

/// Returns an error that names the login module's setting.
pub fn error(properties: &Properties, problem: impl Display) -> PropertyError {
    properties.error(module_setting(properties), problem)
}

fn module_setting(properties: &Properties) -> &'static str {
    let [inline, file] = ["sasl.jaas.config", "ringlane.sasl.jaas.file"];
    if properties.get(inline).is_none() && properties.get(file).is_some() { file } else { inline }
}

/// Loads `oauth.jwks.endpoint.uri`, if it is set.
///
/// # Errors
/// If the URL or another option is invalid, or the trust store cannot be used.
pub async fn jwks(
    reactor: &Reactor,
    properties: &Properties,
    options: Options<'_>,
) -> Result<Option<ProviderEndpoint>, PropertyError> {
    endpoint(reactor, properties, options, "oauth.jwks.endpoint.uri", server_login(options)).await
}

/// The endpoints that describe a token (RFC 7662) and its user.
pub struct Introspection {
    endpoint: ProviderEndpoint,
    parameter: String,
    user_info: Option<ProviderEndpoint>,
}

impl Introspection {
    /// Loads `oauth.introspection.endpoint.uri`, if it is set.
    ///
    /// # Errors
    /// As [`jwks`].
    pub async fn load(
        reactor: &Reactor,
        properties: &Properties,
        options: Options<'_>,
    ) -> Result<Option<Self>, PropertyError> {
        let load = |name, login| endpoint(reactor, properties, options, name, login);
        let endpoint = load("oauth.introspection.endpoint.uri", server_login(options)).await?;
        let Some(endpoint) = endpoint else { return Ok(None) };
        let parameter = options.get("oauth.introspection.token.param.name").unwrap_or("token");
        let user_info = load("oauth.userinfo.endpoint.uri", None).await?;
        Ok(Some(Self { endpoint, parameter: parameter.trim().to_owned(), user_info }))
    }

    /// Returns what the provider says about `token`, as JSON.
    ///
    /// # Errors
    /// As [`ProviderEndpoint::get`].
    pub async fn describe(&self, reactor: &Reactor, token: &str) -> Result<Vec<u8>, ClientError> {
        let form = Some(form(&[(self.parameter.as_str(), Some(token))]));
        self.endpoint.send(reactor, Request { authorization: None, form }).await
    }

    /// Returns what the provider says about the user of `token`, if there is such an endpoint.
    ///
    /// # Errors
    /// As [`ProviderEndpoint::get`].
    pub async fn user_info(
        &self,
        reactor: &Reactor,
        token: &str,
    ) -> Result<Option<Vec<u8>>, ClientError> {
        let Some(endpoint) = &self.user_info else { return Ok(None) };
        endpoint
            .send(reactor, Request { authorization: Some(bearer(token)), form: None })
            .await
            .map(Some)
    }
}

/// The endpoint at which a server exchanges the id and secret of a PLAIN client for a token.
pub struct TokenEndpoint {
    endpoint: ProviderEndpoint,
    form: Secret,
}

impl TokenEndpoint {
    /// Loads `oauth.token.endpoint.uri`, if it is set.
    ///
    /// # Errors
    /// As [`jwks`].
    pub async fn load(
        reactor: &Reactor,
        properties: &Properties,
        options: Options<'_>,
    ) -> Result<Option<Self>, PropertyError> {
        let endpoint = endpoint(reactor, properties, options, TOKEN_URL, None).await?;
        let form = grant_form(options, &[("grant_type", Some(grant_type(options)))]);
        Ok(endpoint.map(|endpoint| Self { endpoint, form }))
    }

    /// Returns the client's access token.
    ///
    /// # Errors
    /// If the provider is unavailable, or rejects the client.
    pub async fn token(
        &self,
        reactor: &Reactor,
        id: &str,
        secret: &str,
    ) -> Result<Secret, ClientError> {
        let (authorization, form) = (Some(client_login(id, secret)), Some(self.form.clone()));
        let json = self.endpoint.send(reactor, Request { authorization, form }).await?;
        let json: Value = serde_json::from_slice(&json).unwrap_or_default();
        let missing = || ClientError::Rejected(format!("{TOKEN_URL} returned no access_token"));
        json["access_token"].as_str().map(Secret::new).ok_or_else(missing)
    }
}

pub(crate) fn grant_type(options: Options<'_>) -> &str {
    options.get("oauth.client.credentials.grant.type").unwrap_or("client_credentials")
}

/// Adds the scope and the audience to `fields`.
pub(crate) fn grant_form(options: Options<'_>, fields: &[(&str, Option<&str>)]) -> Secret {
    let more = [("scope", options.get("oauth.scope")), ("audience", options.get("oauth.audience"))];
    form(&[fields, &more].concat())
}

/// A token endpoint takes both parts URL-encoded (RFC 6749, section 2.3.1).
pub(crate) fn client_login(id: &str, secret: &str) -> Secret {
    basic(&url_encode(id), &url_encode(secret))
}

/// Returns the file in the option `NAME.location`, or else the option `name` itself.
pub(crate) fn text(options: Options<'_>, name: &str) -> Option<Text> {
    let file = options.get(&format!("{name}.location")).map(|path| Text::File(path.into()));
    file.or_else(|| Some(Text::Given(Secret::new(options.get(name)?))))
}

fn server_login(options: Options<'_>) -> Option<Login> {
    let client = options.get("oauth.client.id").zip(options.get("oauth.client.secret"));
    let token = text(options, "oauth.server.bearer.token").map(Login::Bearer);
    token.or(client.map(|(id, secret)| Login::Header(basic(id, secret))))
}

/// Loads the URL in the option `name` for requests that bring their own credentials.
pub(crate) async fn open_endpoint(
    reactor: &Reactor,
    properties: &Properties,
    options: Options<'_>,
    name: &str,
) -> Result<Option<ProviderEndpoint>, PropertyError> {
    endpoint(reactor, properties, options, name, None).await
}

/// `file:` URLs are invalid here, as in Strimzi. A mirror relies on that to name no file.
async fn endpoint(
    reactor: &Reactor,
    properties: &Properties,
    options: Options<'_>,
    name: &str,
    login: Option<Login>,
) -> Result<Option<ProviderEndpoint>, PropertyError> {
    let Some(url) = options.get(name) else { return Ok(None) };
    let invalid = format!("{name} must be an https: or http: URL without a user name");
    let url = redirect::parse(url).ok_or_else(|| error(properties, invalid))?;
    let settings = settings(options).map_err(|problem| error(properties, problem))?;
    let server = Server::load(reactor, properties, module_setting(properties), url, settings);
    Ok(Some(ProviderEndpoint { location: Location::Server(server.await?.into()), login }))
}

fn settings(options: Options<'_>) -> Result<Settings, SyntaxError> {
    let inline = options.get("oauth.ssl.truststore.certificates");
    let algorithm = options.given("oauth.ssl.endpoint.identification.algorithm");
    let tls = [
        ("ssl.truststore.certificates", inline),
        ("ssl.truststore.location", options.get(TRUST_STORE).filter(|_| inline.is_none())),
        ("ssl.truststore.password", options.get("oauth.ssl.truststore.password")),
        ("ssl.endpoint.identification.algorithm", algorithm.filter(|it| it.is_empty())),
    ];
    let timeout = |name| {
        options.positive(name).map(|it| Duration::from_secs(it.unwrap_or(TIMEOUT_SECONDS).into()))
    };
    let pause_ms = options.positive("oauth.http.retry.pause.millis")?.unwrap_or(0);
    Ok(Settings {
        tls: tls.into_iter().filter_map(|(key, value)| Some((key, value?))).collect(),
        trust_option: TRUST_STORE,
        connect_timeout: timeout("oauth.connect.timeout.seconds")?,
        read_timeout: timeout("oauth.read.timeout.seconds")?,
        sends_accept: options.boolean("oauth.include.accept.header")?.unwrap_or(true),
        retries: options.positive("oauth.http.retries")?.unwrap_or(0),
        retry_pause: Duration::from_millis(pause_ms.into()),
    })
}
