//! Finds the JAAS login modules of a listener and mechanism, in the settings or in a JAAS file.

use std::path::Path;

use ringlane_config::BrokerConfig;
use ringlane_properties::{Properties, PropertyError, decode_text};
use ringlane_reactor::read_small;
use ringlane_sasl::Mechanism;
use ringlane_sasl::jaas::{self, Module};
use ringlane_sasl::oauth::strimzi::LOGIN_HANDLER;

const CONFIG: &str = "sasl.jaas.config";
const FILE: &str = "ringlane.sasl.jaas.file";
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Returns the name of the setting that has precedence over the file.
pub(super) fn setting(listener: &str, mechanism: Mechanism) -> String {
    format!("listener.name.{listener}.{mechanism}.{CONFIG}").to_ascii_lowercase()
}

/// Returns the modules that apply, which may include those of other mechanisms.
pub(super) fn modules(
    config: &BrokerConfig,
    listener: &str,
    mechanism: Mechanism,
) -> Result<Vec<Module>, PropertyError> {
    let properties = config.mechanism_properties(listener, mechanism.name());
    let is_specific = config.security.non_empty(&setting(listener, mechanism)).is_some();
    let (key, found) = match (properties.non_empty(CONFIG), properties.non_empty(FILE)) {
        (_, Some(path)) if !is_specific => (FILE, read_section(Path::new(path), listener)),
        (Some(text), _) => (CONFIG, jaas::parse_config(text).map_err(|error| error.to_string())),
        _ => return Ok(Vec::new()),
    };
    let modules = found.map_err(|problem| properties.error(key, problem))?;
    let is_custom = |module: &&Module| !Mechanism::ALL.into_iter().any(|one| module.is_for(one));
    if let Some(custom) = modules.iter().find(is_custom) {
        let (class, standard) = (custom.class(), mechanism.login_module());
        let problem = format!("Ringlane cannot run the Java login module {class}; use {standard}");
        return Err(properties.error(key, problem));
    }
    Ok(modules)
}

fn read_section(path: &Path, listener: &str) -> Result<Vec<Module>, String> {
    let bytes =
        read_small(path, FILE_BYTES_MAX).map_err(|error| format!("cannot read it: {error}"))?;
    let text = decode_text(&bytes).map_err(|error| error.to_string())?;
    let mut sections = jaas::parse_file(&text).map_err(|error| error.to_string())?;
    let own = sections.remove(&format!("{}.KafkaServer", listener.to_ascii_lowercase()));
    let modules = own.or_else(|| sections.remove("KafkaServer")).unwrap_or_default();
    // Taken literally, the name of a property would become a guessable password.
    let is_reference =
        |value: &str| value.split_once("${").is_some_and(|(_, end)| end.contains('}'));
    if modules.iter().flat_map(|module| module.options("")).any(|(_, value)| is_reference(value)) {
        return Err("a value refers to a Java system property; write the value itself, or use \
                    sasl.jaas.config with ${env:NAME}"
            .to_owned());
    }
    Ok(modules)
}

/// Returns the setting that names this node's mechanism for `listener` of other nodes.
pub(crate) fn own_mechanism_setting(config: &BrokerConfig, listener: &str) -> &'static str {
    if config.is_controller_listener(listener) {
        "sasl.mechanism.controller.protocol"
    } else {
        "sasl.mechanism.inter.broker.protocol"
    }
}

/// Returns the module with which this node logs in to `listener` of other nodes.
pub(super) fn own_module(
    config: &BrokerConfig,
    listener: &str,
    mechanism: Mechanism,
) -> Result<Option<Module>, PropertyError> {
    // In Java, PLAIN and SCRAM each use the other's name and password if they have none.
    let has_password = matches!(mechanism, Mechanism::Plain | Mechanism::Scram(_));
    let usable = modules(config, listener, mechanism)?.into_iter().filter(|module| {
        if has_password { module.option("username").is_some() } else { module.is_for(mechanism) }
    });
    Ok(usable.min_by_key(|module| !module.is_for(mechanism)))
}

/// Returns the client properties with which this node connects to `listener` of other nodes.
///
/// # Errors
/// If the mechanism is unknown, or the JAAS configuration is invalid or has no login for it.
pub(crate) fn client_properties(
    config: &BrokerConfig,
    listener: &str,
    mechanism: &str,
) -> Result<Properties, String> {
    let mechanism = mechanism.parse::<Mechanism>().map_err(|error| error.to_string())?;
    let mut properties = config.mechanism_properties(listener, mechanism.name());
    let mut module = own_module(config, listener, mechanism).map_err(|error| error.to_string())?;
    if properties.get("sasl.login.callback.handler.class") == Some(LOGIN_HANDLER) {
        module = module.map(super::strimzi::with_environment);
    }
    if module.is_none() && mechanism != Mechanism::OAuthBearer {
        let setting = setting(listener, mechanism);
        return Err(format!("this node has no {mechanism} login of its own; add one to {setting}"));
    }
    properties.insert("sasl.mechanism", mechanism.name());
    properties.insert(CONFIG, module.map(|module| module.to_config()).unwrap_or_default());
    Ok(properties)
}
