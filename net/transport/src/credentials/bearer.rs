//! A client's OAuth access token: read from a file, or requested with the client credentials
//! grant (RFC 6749, section 4.4; KIP-768).

use std::cell::RefCell;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_sasl::jaas::Module;
use ringlane_sasl::{ClientError, oauth};
use serde_json::Value;

use crate::provider::{Form, ProviderEndpoint};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";

pub(crate) struct Bearer {
    endpoint: ProviderEndpoint,
    /// `None` if the endpoint is a file that holds the token.
    grant: Option<Form>,
    extensions: Vec<(String, String)>,
    cache: RefCell<Option<Token>>,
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
        let endpoint = ProviderEndpoint::load(reactor, properties, URL, module).await?;
        let grant = if endpoint.is_file() { None } else { Some(grant(properties, module)?) };
        let listed = properties.list("sasl.oauthbearer.extensions").unwrap_or_default();
        let listed = listed.into_iter().filter_map(|pair| pair.split_once('='));
        let extensions = module.options("extension_").chain(listed);
        let extensions = extensions.map(|(key, value)| (key.into(), value.into())).collect();
        Ok(Self { endpoint, grant, extensions, cache: RefCell::default() })
    }

    /// Returns the client's SASL message.
    pub(super) async fn message(&self, reactor: &Reactor) -> Result<Vec<u8>, ClientError> {
        let token = match &self.grant {
            Some(grant) => self.token(reactor, grant).await?.text,
            None => Secret::new(String::from_utf8_lossy(&self.endpoint.get(reactor).await?)),
        };
        let token = token.expose().trim_start_matches('\u{feff}').trim();
        Ok(oauth::client_message(token, &self.extensions))
    }

    async fn token(&self, reactor: &Reactor, grant: &Form) -> Result<Token, ClientError> {
        let now_ms = reactor.wall_clock_ms();
        let valid = self.cache.borrow().clone().filter(|token| now_ms < token.expiry_ms);
        if let Some(token) = &valid {
            if now_ms < token.refresh_ms {
                return Ok(token.clone());
            }
            // Other logins keep using the old token, even if the provider never responds.
            let refresh_ms = now_ms.midpoint(token.expiry_ms);
            self.cache.replace(Some(Token { refresh_ms, ..token.clone() }));
        }
        match self.endpoint.post(reactor, grant).await.and_then(|json| parse(&json, now_ms)) {
            Ok(token) => Ok(self.cache.borrow_mut().insert(token).clone()),
            Err(error) => valid.ok_or(error),
        }
    }
}

fn parse(json: &[u8], now_ms: i64) -> Result<Token, ClientError> {
    let json: Value = serde_json::from_slice(json).unwrap_or_default();
    let missing = || ClientError::Config(format!("the response from {URL} has no access_token"));
    let text = json["access_token"].as_str().ok_or_else(missing)?;
    let lifetime_ms = json["expires_in"].as_i64().unwrap_or(0).saturating_mul(1000);
    let expiry_ms = oauth::unverified_expiry_ms(text).unwrap_or(now_ms.saturating_add(lifetime_ms));
    Ok(Token { text: Secret::new(text), refresh_ms: now_ms.midpoint(expiry_ms), expiry_ms })
}

fn grant(properties: &Properties, module: &Module) -> Result<Form, PropertyError> {
    let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let is_encoded = properties.boolean("sasl.oauthbearer.header.urlencode")?.unwrap_or(false);
    let required = |name: &str, option: &str| {
        let java = format!("sasl.oauthbearer.client.credentials.client.{name}");
        let librdkafka = properties.non_empty(&format!("sasl.oauthbearer.client.{name}"));
        let value = properties.non_empty(&java).or(module.option(option)).or(librdkafka);
        let value = value.map(|text| if is_encoded { encode(text) } else { text.to_owned() });
        value.ok_or_else(|| properties.error(&java, format!("set it, or the JAAS option {option}")))
    };
    let basic = [required("id", "clientId")?, required("secret", "clientSecret")?].join(":");
    let scope = properties.non_empty("sasl.oauthbearer.scope").or(module.option("scope"));
    let scope = scope.map(|scope| format!("&scope={}", encode(scope))).unwrap_or_default();
    Ok(Form {
        authorization: Secret::new(format!("Basic {}", STANDARD.encode(basic))),
        body: format!("grant_type=client_credentials{scope}"),
    })
}
