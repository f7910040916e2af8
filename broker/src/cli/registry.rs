//! Which schema registry a command talks to.

use clap::Args;
use ringlane_client::Properties;
use ringlane_http::ClientConfig;
use ringlane_reactor::Reactor;
use ringlane_registry::client::{Client, Error};
use ringlane_transport::{TlsContext, TlsRole, TlsSource};

use super::connect::Connect;
use super::failure::Failure;
use super::profile;

const DEFAULT_URL: &str = "http://127.0.0.1:8081";

// Flattened beside `Connect`, whose properties it reads.
#[derive(Args, Clone)]
pub(crate) struct RegistryUrl {
    /// The schema registry. The default is $RINGLANE_REGISTRY, schema.registry.url of
    /// --command-config or the profile, or http://127.0.0.1:8081. Those properties may also have
    /// basic.auth.user.info=USER:PASSWORD or bearer.auth.token, and ssl.truststore.*.
    #[arg(long, value_name = "URL", global = true, help_heading = "Connection")]
    registry: Option<String>,
}

impl RegistryUrl {
    /// Returns a client, which connects when it is used.
    pub(crate) async fn client(
        &self,
        reactor: &Reactor,
        connect: &Connect,
    ) -> Result<Client, Failure> {
        let properties = connect.properties()?;
        let own = properties.non_empty("schema.registry.url").and_then(|it| it.split(',').next());
        let given = self.registry.clone().or_else(|| profile::variable("RINGLANE_REGISTRY"));
        let url = given.as_deref().or(own).unwrap_or(DEFAULT_URL);
        let properties = properties.with_overrides("schema.registry.");
        let mut config = ClientConfig::default();
        config.request_timeout = connect.timeout();
        if url.starts_with("https://") {
            config.tls = Some(tls(reactor, &properties).await?);
        }
        let client = Client::new(ringlane_http::Client::new(reactor, config), url);
        // The credentials of one registry are never sent to another.
        if own.is_some_and(|own| own.trim_end_matches('/') != url.trim_end_matches('/')) {
            return Ok(client);
        }
        let password = properties.non_empty("basic.auth.user.info");
        Ok(match (password, properties.non_empty("bearer.auth.token")) {
            (Some(user_info), _) => client.with_password(user_info),
            (None, Some(token)) => client.with_token(token),
            (None, None) => client,
        })
    }
}

async fn tls(reactor: &Reactor, properties: &Properties) -> Result<TlsContext, String> {
    let source = TlsSource::read(reactor, properties).await.map_err(|it| it.to_string())?;
    TlsContext::build(reactor, source, TlsRole::Client).await.map_err(|it| it.to_string())
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let advice = match &error {
            Error::Http { source: ringlane_http::Error::Connect(_), .. } => {
                "; start the broker with ringlane.registry.listener, or name a registry with \
                 --registry"
            }
            Error::Api { code: 401 | 40100..=40199, .. } => {
                "; set basic.auth.user.info=USER:PASSWORD in --command-config or the profile"
            }
            _ => "",
        };
        Self::Failed(format!("{error}{advice}"))
    }
}
