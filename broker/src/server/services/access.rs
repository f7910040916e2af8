//! Chooses the Kafka listener through which HTTP services act.
//!
//! A service must not open a way around authentication. So it uses a listener without a login only
//! if no listener has one, or if the operator names it.

use ringlane_config::BrokerConfig;
use ringlane_sasl::Mechanism;

const SETTING: &str = "ringlane.http.broker.listener.name";

/// A listener, and those of its SASL mechanisms that work over HTTP.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Access {
    pub(super) listener: String,
    pub(super) mechanisms: Vec<Mechanism>,
}

pub(super) fn choose(config: &BrokerConfig) -> Result<Access, String> {
    let served = config.served_listeners().into_iter().filter(|served| !served.is_controllers);
    let mut names: Vec<String> = served.map(|served| served.endpoint.name).collect();
    let named = config.http_broker_listener_name.trim().to_ascii_uppercase();
    if !named.is_empty() {
        if !names.contains(&named) {
            return Err(format!("{SETTING} must be one of {}", names.join(", ")));
        }
        let problem = "needs a client certificate or Kerberos, which cannot be forwarded from an \
             HTTP request";
        return access(config, &named).ok_or_else(|| format!("{SETTING}: {named} {problem}"));
    }
    // People have their logins on the listeners for clients.
    let inter_broker = config.inter_broker_listener();
    names.sort_by_key(|name| *name == inter_broker);
    let usable = names.iter().filter_map(|name| access(config, name));
    let (open, with_login): (Vec<_>, Vec<_>) = usable.partition(|it| it.mechanisms.is_empty());
    // Without logins, the inter-broker listener is the one that surely reaches the other brokers.
    let chosen = if open.len() == names.len() {
        open.into_iter().next_back()
    } else {
        with_login.into_iter().next()
    };
    chosen.ok_or_else(|| {
        format!(
            "this broker authenticates clients, but no listener takes a password or a token; add \
             one with SCRAM, PLAIN or OAUTHBEARER, or name one without a login in {SETTING}"
        )
    })
}

/// Returns `None` if a caller of an HTTP service cannot authenticate to `listener`.
fn access(config: &BrokerConfig, listener: &str) -> Option<Access> {
    let (protocol, properties) =
        (config.security_protocol(listener), config.listener_properties(listener));
    let own = format!("listener.name.{}.ssl.client.auth", listener.to_ascii_lowercase());
    let client_auth =
        properties.non_empty(if protocol.has_sasl() { &own } else { "ssl.client.auth" });
    if protocol.has_tls() && client_auth.is_some_and(|it| it.eq_ignore_ascii_case("required")) {
        return None;
    }
    let enabled = properties.list("sasl.enabled.mechanisms").filter(|_| protocol.has_sasl());
    let enabled = enabled.into_iter().flatten().filter_map(|name| name.parse().ok());
    let mut mechanisms: Vec<Mechanism> = enabled.filter(|it| *it != Mechanism::Gssapi).collect();
    // PLAIN sends the password itself, so it is tried last.
    mechanisms.sort_by_key(|mechanism| *mechanism == Mechanism::Plain);
    let is_usable = !protocol.has_sasl() || !mechanisms.is_empty();
    is_usable.then(|| Access { listener: listener.to_owned(), mechanisms })
}

#[test]
fn an_open_listener_never_replaces_a_login_by_default() {
    let chosen = |protocol: &str, more: &str| {
        let text = format!(
            "listeners=INTERNAL://localhost:1,CLIENT://localhost:2\n\
             inter.broker.listener.name=INTERNAL\n\
             listener.security.protocol.map=INTERNAL:PLAINTEXT,CLIENT:{protocol}\n{more}"
        );
        let config = ringlane_config::load(Some(("test", text.as_bytes())), &[]).unwrap().config;
        choose(&config).map(|access| access.listener).unwrap_or_default()
    };
    let scram = "sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-256";
    assert_eq!(chosen("PLAINTEXT", scram), "INTERNAL");
    assert_eq!(chosen("SASL_PLAINTEXT", scram), "CLIENT");
    assert_eq!(chosen("SASL_PLAINTEXT", ""), "");
    assert_eq!(chosen("SSL", "ssl.client.auth=required"), "");
    let both = format!("{scram}\nlistener.name.client.ssl.client.auth=required");
    assert_eq!(chosen("SASL_SSL", &both), "");
    assert_eq!(chosen("SASL_PLAINTEXT", &format!("{SETTING}=internal")), "INTERNAL");
    assert_eq!(chosen("PLAINTEXT", &format!("{SETTING}=other")), "");
}
