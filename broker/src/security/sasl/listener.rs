//! The SASL mechanisms of one listener, built from its settings.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_properties::{Properties, PropertyError};
use ringlane_reactor::Reactor;
use ringlane_reactor::gssapi::{self, Identity};
use ringlane_sasl::jaas::Module;
use ringlane_sasl::kerberos::{self, Rules};
use ringlane_sasl::oauth::Validator;
use ringlane_sasl::scram::Hash;
use ringlane_sasl::{Mechanism, plain};
use tracing::warn;

use super::strimzi::Strimzi;
use super::{jaas, jwks};

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const RULES: &str = "sasl.kerberos.principal.to.local.rules";

/// How clients of one listener log in.
#[derive(Default)]
pub(crate) struct Listener {
    pub(crate) enabled: Vec<Rc<Enabled>>,
    /// `connection.failed.authentication.delay.ms`.
    pub(crate) failure_delay: Duration,
    /// Whether other brokers or controllers connect to it.
    pub(crate) serves_nodes: bool,
}

/// A mechanism that a listener offers.
pub(crate) struct Enabled {
    pub(crate) mechanism: Mechanism,
    /// `connections.max.reauth.ms`, if positive.
    pub(crate) session_ms_max: Option<i64>,
    pub(crate) verifier: Verifier,
}

/// What a mechanism checks a login with.
pub(crate) enum Verifier {
    Plain(plain::Users),
    Scram(Hash),
    OAuth(Arc<Validator>),
    /// For OAUTHBEARER, or for OAuth over PLAIN.
    Strimzi(Box<Strimzi>),
    Kerberos(Kerberos),
}

/// The broker's service principal, and how it names clients.
pub(crate) struct Kerberos {
    pub(crate) identity: Identity,
    pub(crate) rules: Rules,
    pub(crate) default_realm: String,
}

impl Listener {
    pub(super) async fn load(
        reactor: &Reactor,
        config: &BrokerConfig,
        name: &str,
    ) -> Result<Self, PropertyError> {
        let properties = config.listener_properties(name);
        let mut enabled = Vec::new();
        for mechanism in properties.list(MECHANISMS).unwrap_or_else(|| vec!["GSSAPI"]) {
            let mechanism = mechanism.parse::<Mechanism>();
            let mechanism = mechanism.map_err(|error| properties.error(MECHANISMS, error))?;
            enabled.push(Rc::new(Enabled::load(reactor, config, name, mechanism).await?));
        }
        if enabled.is_empty() {
            return Err(properties.error(MECHANISMS, format!("listener {name} needs a mechanism")));
        }
        let delay_ms = properties.number("connection.failed.authentication.delay.ms")?;
        Ok(Self {
            enabled,
            failure_delay: Duration::from_millis(delay_ms.unwrap_or(100)),
            serves_nodes: config.node_listeners().iter().any(|listener| listener == name),
        })
    }

    pub(crate) fn mechanism_names(&self) -> Vec<&'static str> {
        self.enabled.iter().map(|enabled| enabled.mechanism.name()).collect()
    }
}

impl Enabled {
    /// Whether it checks logins with a JWKS.
    pub(super) fn needs_keys(&self) -> bool {
        match &self.verifier {
            Verifier::Strimzi(strimzi) => strimzi.introspection.is_none(),
            verifier => matches!(verifier, Verifier::OAuth(_)),
        }
    }

    async fn load(
        reactor: &Reactor,
        config: &BrokerConfig,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<Self, PropertyError> {
        let properties = config.mechanism_properties(listener, mechanism.name());
        let modules = jaas::modules(config, listener, mechanism)?;
        let session_ms_max = properties.number("connections.max.reauth.ms")?.filter(|ms| *ms > 0);
        let strimzi = Box::pin(Strimzi::load(reactor, &properties, mechanism, &modules)).await?;
        if let Some(strimzi) = strimzi {
            let verifier = Verifier::Strimzi(Box::new(strimzi));
            return Ok(Self { mechanism, session_ms_max, verifier });
        }
        let setting = jaas::setting(listener, mechanism);
        let missing = || {
            let problem = format!(
                "listener {listener} enables {mechanism}, which needs {} here or in the \
                 KafkaServer section of a JAAS file; add it, or change {MECHANISMS}",
                mechanism.login_module()
            );
            config.security.error(&setting, problem)
        };
        let mut own = modules.iter().filter(|module| module.is_for(mechanism));
        let verifier = match mechanism {
            Mechanism::Plain if modules.is_empty() => return Err(missing()),
            Mechanism::Plain => Verifier::Plain(plain_users(reactor, listener, own)),
            Mechanism::Scram(hash) => Verifier::Scram(hash),
            Mechanism::OAuthBearer => Verifier::OAuth(Arc::new(validator(&properties)?)),
            Mechanism::Gssapi => {
                let module = own.next().ok_or_else(missing)?;
                Verifier::Kerberos(Kerberos::load(reactor, &properties, module).await?)
            }
        };
        Ok(Self { mechanism, session_ms_max, verifier })
    }
}

fn plain_users<'a>(
    reactor: &Reactor,
    listener: &str,
    modules: impl Iterator<Item = &'a Module>,
) -> plain::Users {
    let mut users = plain::Users::default();
    for (user, password) in modules.flat_map(|module| module.options("user_")) {
        users.add(user, password);
    }
    if users.is_empty() && reactor.shard().0 == 0 {
        warn!(listener, "PLAIN has no users: add user_NAME=\"PASSWORD\" to its login module");
    }
    users
}

fn validator(properties: &Properties) -> Result<Validator, PropertyError> {
    if properties.non_empty(jwks::URL).is_none() {
        let problem = "OAUTHBEARER needs the URL of the identity provider's keys, because \
                       Ringlane never accepts unsigned tokens";
        return Err(properties.error(jwks::URL, problem));
    }
    let split = |list: &str| {
        list.split(',').map(str::trim).filter(|one| !one.is_empty()).map(str::to_owned).collect()
    };
    let skew_seconds = properties.number::<u32>("sasl.oauthbearer.clock.skew.seconds")?;
    let subject_claim = properties.non_empty("sasl.oauthbearer.sub.claim.name").unwrap_or("sub");
    Ok(Validator {
        issuer: expected(properties, "issuer")?.map(str::to_owned),
        audiences: expected(properties, "audience")?.map(split),
        subject_claim: subject_claim.to_owned(),
        clock_skew_ms: i64::from(skew_seconds.unwrap_or(30)) * 1000,
    })
}

/// A provider signs tokens for many applications with the same keys, so skipping the check of
/// issuer or audience takes an explicit setting, as in Kafka 4.4.
fn expected<'a>(properties: &'a Properties, claim: &str) -> Result<Option<&'a str>, PropertyError> {
    let key = format!("sasl.oauthbearer.expected.{claim}");
    let waiver = format!("sasl.oauthbearer.allow.unverified.{claim}");
    let value = properties.non_empty(&key);
    if value.is_none() && properties.boolean(&waiver)? != Some(true) {
        let problem =
            format!("OAUTHBEARER needs this setting; to accept any {claim}, set {waiver}=true");
        return Err(properties.error(&key, problem));
    }
    Ok(value)
}

impl Kerberos {
    async fn load(
        reactor: &Reactor,
        properties: &Properties,
        module: &Module,
    ) -> Result<Self, PropertyError> {
        let rules = Rules::parse(properties.non_empty(RULES).unwrap_or("DEFAULT"));
        let rules = rules.map_err(|error| properties.error(RULES, error))?;
        let identity = kerberos::identity(module);
        let probed = identity.clone();
        // Without a default realm the rule DEFAULT matches nobody, but other rules still work.
        let probe = move || {
            let server = kerberos::Server::new(&probed).map_err(std::io::Error::other);
            server.map(|_| gssapi::default_realm().unwrap_or_default())
        };
        let default_realm = reactor.blocking(probe).await.flatten().map_err(|error| {
            let keytab = identity.keytab.as_deref().unwrap_or("the default keytab");
            properties.error(MECHANISMS, format!("GSSAPI cannot use {keytab}: {error}"))
        })?;
        Ok(Self { identity, rules, default_realm })
    }
}
