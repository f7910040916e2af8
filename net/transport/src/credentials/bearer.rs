//! A client's OAuth access token: given, read from a file, or requested from a token endpoint.

use std::cell::RefCell;

use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::jaas::Module;
use ringlane_sasl::oauth::strimzi::{EXTENSION, LOGIN_HANDLER, Options};
use ringlane_sasl::{ClientError, oauth};
use serde_json::Value;

use super::grant::Grant;
use crate::provider::{ProviderEndpoint, Text, strimzi, token_in};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";

pub(crate) struct Bearer {
    source: Source,
    extensions: Vec<(String, String)>,
    cache: RefCell<Option<Token>>,
}

enum Source {
    Text(Text),
    /// A `file:` URL.
    File(ProviderEndpoint),
    Endpoint {
        endpoint: ProviderEndpoint,
        grant: Grant,
        lifetime_ms_max: i64,
    },
}

#[derive(Clone)]
struct Token {
    text: Secret,
    /// Halfway through its life, which is before any connection re-authenticates with it.
    refresh_ms: i64,
    expiry_ms: i64,
}

impl Bearer {
    pub(super) async fn load(
        reactor: &Reactor,
        properties: &Properties,
        module: &Module,
    ) -> Result<Self, PropertyError> {
        let has_options = module.options("oauth.").next().is_some();
        let is_strimzi = properties.non_empty(URL).is_none() && has_options
            || properties.get("sasl.login.callback.handler.class") == Some(LOGIN_HANDLER);
        let source = if is_strimzi {
            Source::strimzi(reactor, properties, module).await?
        } else {
            Source::kafka(reactor, properties, module).await?
        };
        let listed = properties.list("sasl.oauthbearer.extensions").unwrap_or_default();
        let listed = listed.into_iter().filter_map(|pair| pair.split_once('='));
        let extensions =
            module.options("extension_").chain(module.options(EXTENSION)).chain(listed);
        let extensions = extensions.map(|(key, value)| (key.into(), value.into())).collect();
        Ok(Self { source, extensions, cache: RefCell::default() })
    }

    /// Returns the client's SASL message.
    pub(super) async fn message(&self, reactor: &Reactor) -> Result<Vec<u8>, ClientError> {
        let token = match &self.source {
            Source::Text(text) => text.read(reactor).await?,
            Source::File(file) => token_in(&file.get(reactor).await?),
            Source::Endpoint { endpoint, grant, lifetime_ms_max } => {
                let request = async |now_ms| {
                    let json = endpoint.send(reactor, grant.request(reactor).await?).await?;
                    parse(&json, now_ms, *lifetime_ms_max)
                };
                self.token(reactor.wall_clock_ms(), request).await?.text
            }
        };
        Ok(oauth::client_message(token.expose().trim(), &self.extensions))
    }

    async fn token(
        &self,
        now_ms: i64,
        request: impl AsyncFnOnce(i64) -> Result<Token, ClientError>,
    ) -> Result<Token, ClientError> {
        let valid = self.cache.borrow().clone().filter(|token| now_ms < token.expiry_ms);
        if let Some(token) = &valid {
            if now_ms < token.refresh_ms {
                return Ok(token.clone());
            }
            // Other logins keep using the old token, even if the provider never responds.
            let refresh_ms = now_ms.midpoint(token.expiry_ms);
            self.cache.replace(Some(Token { refresh_ms, ..token.clone() }));
        }
        match request(now_ms).await {
            Ok(token) => Ok(self.cache.borrow_mut().insert(token).clone()),
            Err(error) => valid.ok_or(error),
        }
    }
}

impl Source {
    async fn kafka(
        reactor: &Reactor,
        properties: &Properties,
        module: &Module,
    ) -> Result<Self, PropertyError> {
        let endpoint = ProviderEndpoint::load(reactor, properties, URL, module).await?;
        if endpoint.is_file() {
            return Ok(Self::File(endpoint));
        }
        let grant = Grant::kafka(properties, module)?;
        Ok(Self::Endpoint { endpoint, grant, lifetime_ms_max: i64::MAX })
    }

    async fn strimzi(
        reactor: &Reactor,
        properties: &Properties,
        module: &Module,
    ) -> Result<Self, PropertyError> {
        let options = Options::of(module).map_err(|it| strimzi::error(properties, it))?;
        if let Some(token) = strimzi::text(options, "oauth.access.token") {
            return Ok(Self::Text(token));
        }
        let endpoint = strimzi::open_endpoint(reactor, properties, options, strimzi::TOKEN_URL);
        let missing = format!("needs {} or oauth.access.token", strimzi::TOKEN_URL);
        let endpoint = endpoint.await?.ok_or_else(|| strimzi::error(properties, missing))?;
        let grant = Grant::strimzi(options).map_err(|it| strimzi::error(properties, it))?;
        let seconds = options.positive("oauth.max.token.expiry.seconds");
        let seconds = seconds.map_err(|it| strimzi::error(properties, it))?;
        let lifetime_ms_max = seconds.map_or(i64::MAX, |seconds| i64::from(seconds) * 1000);
        Ok(Self::Endpoint { endpoint, grant, lifetime_ms_max })
    }
}

fn parse(json: &[u8], now_ms: i64, lifetime_ms_max: i64) -> Result<Token, ClientError> {
    let json: Value = serde_json::from_slice(json).unwrap_or_default();
    let missing = || ClientError::Config("the token endpoint returned no access_token".to_owned());
    let text = json["access_token"].as_str().ok_or_else(missing)?;
    let lifetime_ms = json["expires_in"].as_i64().unwrap_or(0).saturating_mul(1000);
    let expiry_ms = oauth::unverified_expiry_ms(text).unwrap_or(now_ms.saturating_add(lifetime_ms));
    let expiry_ms = expiry_ms.min(now_ms.saturating_add(lifetime_ms_max));
    Ok(Token { text: Secret::new(text), refresh_ms: now_ms.midpoint(expiry_ms), expiry_ms })
}
