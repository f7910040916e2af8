//! Which schema registry a command talks to.

mod affiliation;

use clap::Args;
use ringlane_http::ClientConfig;
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_registry::client::{Client, Error};
use ringlane_registry::subject;
use ringlane_transport::{TlsContext, TlsRole, TlsSource};

use crate::connect::Connect;
use crate::failure::Failure;
use crate::profiles;

const DEFAULT_URL: &str = "http://127.0.0.1:8081";

// Flattened beside `Connect`, whose properties it reads.
#[derive(Args, Clone)]
#[expect(missing_docs, reason = "clap would print it as the description of each command")]
pub struct RegistryUrl {
    /// The URL of the schema registry, or several URLs of the same registry, separated by commas.
    /// The default is the first of: $RINGLANE_REGISTRY, schema.registry.url in --command-config or
    /// the profile, and http://127.0.0.1:8081 unless that registry belongs to another cluster. The
    /// client properties may also set basic.auth.user.info=USER:PASSWORD or bearer.auth.token, and
    /// ssl.truststore.*.
    #[arg(long, value_name = "URL", global = true, help_heading = "Connection")]
    registry: Option<String>,
    /// The schema context, such as .prod, for schema ids and for subjects without a context prefix.
    #[arg(long, value_name = "NAME", global = true, help_heading = "Connection")]
    #[arg(value_parser = subject::context)]
    context: Option<String>,
}

impl RegistryUrl {
    /// Returns a client, which connects when it is used.
    pub async fn client(&self, reactor: &Reactor, connect: &Connect) -> Result<Client, Failure> {
        let properties = connect.properties()?;
        let own = properties.non_empty("schema.registry.url").map(urls);
        let given = self.registry.clone().or_else(|| profiles::variable("RINGLANE_REGISTRY"));
        let chosen = given.as_deref().map(urls).or(own.clone());
        let is_default = chosen.is_none();
        if self.registry.is_none() {
            affiliation::warn_of_mixture(connect, &properties, chosen != own);
        }
        let chosen = chosen.unwrap_or_else(|| urls(DEFAULT_URL));
        let properties = properties.with_overrides("schema.registry.");
        let mut config =
            ClientConfig { request_timeout: connect.timeout(), ..ClientConfig::default() };
        if chosen.iter().any(|url| url.starts_with("https://")) {
            config.tls = Some(tls(reactor, &properties).await?);
        }
        let http = ringlane_http::Client::new(reactor, config);
        let password = properties.non_empty("basic.auth.user.info");
        let server = |url: &String| {
            let client = Client::new(http.clone(), url);
            match (password, properties.non_empty("bearer.auth.token")) {
                // The credentials of one registry are never sent to another.
                _ if own.as_ref().is_some_and(|own| !own.contains(url)) => client,
                (Some(user_info), _) => client.with_password(user_info),
                (None, Some(token)) => client.with_token(token),
                (None, None) => client,
            }
        };
        let client = chosen.iter().map(server).reduce(Client::with_fallback);
        let mut client =
            client.ok_or_else(|| Failure::Usage("the registry's URL is empty".into()))?;
        if is_default && connect.is_named() {
            client = affiliation::only_of_cluster(client, DEFAULT_URL, reactor, connect);
        }
        Ok(match &self.context {
            Some(context) => client.with_context(context),
            None => client,
        })
    }
}

/// Splits a list of URLs. A comma in the password of `[http://]USER:PASSWORD@HOST` separates
/// nothing, or else errors would quote a part of the password as a URL.
fn urls(list: &str) -> Vec<String> {
    let has_scheme =
        |part: &str| ["http://", "https://"].iter().any(|scheme| part.trim().starts_with(scheme));
    let has_port = |part: &str| {
        let address = part.rsplit('@').next().and_then(|rest| rest.split('/').next());
        let port = address.and_then(|address| address.trim().rsplit_once(':'));
        port.is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let (parts, mut urls, mut start) = (Vec::from_iter(list.split(',')), Vec::new(), 0);
    for end in 1..=parts.len() {
        let url = parts[start..end].join(",");
        let mut following = parts[end..].iter().take_while(|part| !has_scheme(part));
        let is_in_password =
            following.any(|part| part.contains('@')) && (has_scheme(&url) || !has_port(&url));
        if !is_in_password {
            urls.push(url.trim().trim_end_matches('/').to_owned());
            start = end;
        }
    }
    urls.retain(|url| !url.is_empty());
    urls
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

#[test]
fn a_list_of_urls_is_split_outside_of_passwords() {
    assert_eq!(urls("http://a:1/, https://b:2 ,"), ["http://a:1", "https://b:2"]);
    assert_eq!(urls("a:1,http://u:p@b:2"), ["a:1", "http://u:p@b:2"]);
    assert_eq!(urls("http://a,http://u:p,q@b/x,c"), ["http://a", "http://u:p,q@b/x", "c"]);
    assert_eq!(urls("http://u:p/q,r@a,https://b"), ["http://u:p/q,r@a", "https://b"]);
    assert_eq!(urls("u:p,q@a:1,u:p@q,r@b:2"), ["u:p,q@a:1", "u:p@q,r@b:2"]);
}
