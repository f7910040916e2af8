//! Checks the value of one security setting. No problem quotes the value.

use ringlane_properties::Properties;
use ringlane_sasl::oauth::strimzi;

use super::keys::security_setting;
use super::table::Allowed;

/// Kafka's logins, callback handlers, token retrievers and validators that have an equivalent here.
const SASL_CLASSES: &[&str] = &[
    "AbstractLogin$DefaultLoginCallbackHandler",
    "BrokerJwtValidator",
    "ClientCredentialsJwtRetriever",
    "ClientJwtValidator",
    "DefaultJwtRetriever",
    "DefaultJwtValidator",
    "DefaultLogin",
    "FileJwtRetriever",
    "KerberosClientCallbackHandler",
    "KerberosLogin",
    "OAuthBearerLoginCallbackHandler",
    "OAuthBearerRefreshingLogin",
    "OAuthBearerSaslClientCallbackHandler",
    "OAuthBearerValidatorCallbackHandler",
    "PlainServerCallbackHandler",
    "SaslClientCallbackHandler",
    "SaslServerCallbackHandler",
    "ScramServerCallbackHandler",
];

const PRINCIPALS: &str = "must be principals separated by semicolons, such as User:admin;User:node";

/// An empty value is always allowed: it resets a setting for one listener.
pub(super) fn check(allowed: Allowed, value: &str) -> Result<(), String> {
    let is_one_of = |words: &[&str]| words.iter().any(|word| word.eq_ignore_ascii_case(value));
    let java = "Ringlane cannot load Java classes: remove this setting, or set it to";
    Err(match allowed {
        _ if value.is_empty() => return Ok(()),
        Allowed::Boolean if !is_one_of(&["true", "false"]) => "must be true or false".into(),
        Allowed::AtLeast(least) if !value.parse().is_ok_and(|number: i64| number >= least) => {
            format!("must be an integer of at least {least}")
        }
        Allowed::OneOf(words) if !is_one_of(words) => {
            format!("must be {} or empty", words.join(", "))
        }
        Allowed::Class(classes) if !classes.contains(&value) => {
            format!("Ringlane cannot load Java classes: use the built-in {}", classes[0])
        }
        Allowed::KafkaClass if !is_built_in(value) => {
            format!("{java} Kafka's standard class")
        }
        Allowed::Principals | Allowed::OwnPrincipals
            if !principals(value).all(|it| it.contains(':')) =>
        {
            PRINCIPALS.into()
        }
        Allowed::OwnPrincipals
            if value.split(',').skip(1).any(|it| it.trim().starts_with("User:")) =>
        {
            PRINCIPALS.into()
        }
        _ => return Ok(()),
    })
}

/// Plug-ins are sometimes put into Kafka's packages, so the package alone does not decide.
fn is_built_in(class: &str) -> bool {
    let name = class.rsplit('.').next().unwrap_or(class);
    class.starts_with("org.apache.kafka.common.security.") && SASL_CLASSES.contains(&name)
        || strimzi::HANDLERS.contains(&class)
}

/// The entries of `super.users`.
pub(crate) fn principals(value: &str) -> impl Iterator<Item = &str> {
    value.split(';').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Implements `BrokerConfig::set` for security settings.
pub(crate) fn set(security: &mut Properties, key: &str, value: &str) -> Result<(), Option<String>> {
    check(security_setting(key).ok_or(None)?.allowed, value)?;
    security.insert(key, value);
    Ok(())
}

#[test]
fn a_comma_between_principals_is_refused_but_not_one_within_a_name() {
    let values = ["User:a, User:b", "User:CN=a,O=b;User:c"];
    assert_eq!(values.map(|value| check(Allowed::OwnPrincipals, value).is_ok()), [false, true]);
}
