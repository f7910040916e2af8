//! A mechanism whose callback handler is one of Strimzi's: its options, and what checks its tokens.

use std::sync::Arc;

use ringlane_properties::{Properties, PropertyError};
use ringlane_reactor::Reactor;
use ringlane_sasl::Mechanism;
use ringlane_sasl::jaas::Module;
use ringlane_sasl::oauth::strimzi::{self, Options, Validator};
use ringlane_transport::JavaOptions;
use ringlane_transport::strimzi::{Introspection, TokenEndpoint, error};
use tracing::warn;

const HANDLER: &str = "sasl.server.callback.handler.class";

/// How a listener checks tokens.
pub(crate) struct Strimzi {
    pub(crate) validator: Arc<Validator>,
    /// `None` if a JWKS verifies the tokens.
    pub(crate) introspection: Option<Introspection>,
    /// Where PLAIN clients get a token for their id and secret.
    pub(crate) token_endpoint: Option<TokenEndpoint>,
}

impl Strimzi {
    /// Returns `None` unless Strimzi's handler for `mechanism` is set.
    pub(super) async fn load(
        reactor: &Reactor,
        properties: &Properties,
        mechanism: Mechanism,
        modules: &[Module],
    ) -> Result<Option<Self>, PropertyError> {
        let Some(module) = server_module(properties, mechanism, modules)? else { return Ok(None) };
        let options = Options::of(&module).map_err(|problem| error(properties, problem))?;
        let validator = Validator::new(options).map_err(|problem| error(properties, problem))?;
        for (name, reason) in strimzi::WITHOUT_EFFECT {
            if options.get(name).is_some() && reactor.shard().0 == 0 {
                warn!("the login module's option {name} has no effect: {reason}");
            }
        }
        let token_endpoint = match mechanism {
            Mechanism::Plain => TokenEndpoint::load(reactor, properties, options).await?,
            _ => None,
        };
        let introspection = Introspection::load(reactor, properties, options).await?;
        Ok(Some(Self { validator: Arc::new(validator), introspection, token_endpoint }))
    }
}

/// Returns the module of `mechanism`, if its handler is Strimzi's.
///
/// # Errors
/// Kafka's handler would ignore one of Strimzi's restrictions, or there are several modules.
pub(super) fn server_module(
    properties: &Properties,
    mechanism: Mechanism,
    modules: &[Module],
) -> Result<Option<Module>, PropertyError> {
    let own: Vec<_> = modules.iter().filter(|module| module.is_for(mechanism)).collect();
    let class = match mechanism {
        Mechanism::OAuthBearer => strimzi::SERVER_HANDLER,
        Mechanism::Plain => strimzi::PLAIN_HANDLER,
        _ => return Ok(None),
    };
    if properties.get(HANDLER) == Some(class) {
        if own.len() > 1 {
            return Err(error(properties, "Strimzi's handler takes exactly one login module"));
        }
        return Ok(Some(with_environment(own.first().copied().cloned().unwrap_or_default())));
    }
    let is_given = |name: &&&str| own.iter().any(|module| module.option(name).is_some());
    match strimzi::RESTRICTIONS.iter().find(is_given) {
        Some(name) => Err(error(properties, format!("{name} needs {HANDLER}={class}"))),
        None => Ok(None),
    }
}

/// As in Strimzi, a system property overrides an option, and so does an environment variable.
pub(super) fn with_environment(module: Module) -> Module {
    let java = JavaOptions::from_environment();
    strimzi::names().fold(module, |module, name| {
        let variables = [name.to_ascii_uppercase().replace('.', "_"), name.to_owned()];
        let variable = || variables.iter().find_map(std::env::var_os);
        let variable = || variable().map(|value| value.to_string_lossy().into_owned());
        match java.get(name).map(str::to_owned).or_else(variable) {
            Some(value) => module.with_option(name, &value),
            None => module,
        }
    })
}
