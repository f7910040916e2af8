//! Decides what a request may set on a running broker. Like Kafka, it stores names that mean
//! nothing to it, unless the sender would then rely on a protection that does not exist.

use ringlane_properties::is_secret;

use super::aliases::Alias;
use super::broker::BrokerConfig;
use super::connections::listener_limit;
use super::kafka_only::KafkaOnly;
use super::other_keys::reason_without_effect;
use super::value::Type;
use super::{security, stored_names};

const LISTENER_PREFIX: &str = "listener.name.";
const UNKNOWN: &str = "neither Ringlane nor Kafka has such a broker setting";

/// What setting a key on a running broker does.
#[derive(Clone, Copy)]
pub enum Alterable {
    /// It takes effect.
    Effective,
    /// It is stored without effect. Kafka's definition, if any, is that of the key without its
    /// listener's prefix.
    Ignored(Option<&'static KafkaOnly>),
    /// It needs a restart (KIP-226).
    ReadOnly,
    /// It is refused for this reason.
    Refused(&'static str),
}

impl Alterable {
    /// Classifies the broker setting `key`.
    pub fn of(key: &str) -> Self {
        if let Some(setting) = BrokerConfig::SETTINGS.iter().find(|setting| setting.name == key) {
            return if setting.dynamic { Self::Effective } else { Self::ReadOnly };
        }
        if key.starts_with("ringlane.") && !security::is_security_key(key)
            || !stored_names::is_setting(key)
        {
            return Self::Refused("Ringlane has no such setting");
        }
        if listener_limit(key).is_some() {
            return Self::Effective;
        }
        match KafkaOnly::find(without_listener(key)) {
            Some(row) if row.is_dynamic => Self::Ignored(Some(row)),
            Some(_) => Self::ReadOnly,
            None if Alias::find(key).is_some() || security::is_security_key(key) => Self::ReadOnly,
            None if is_secret(key) => {
                Self::Refused("the name suggests a secret, which would be stored but never used")
            }
            None => Self::Ignored(None),
        }
    }

    /// Returns why `key` has no effect, if it is stored all the same.
    pub fn warning(key: &str) -> Option<&'static str> {
        let Self::Ignored(row) = Self::of(key) else { return None };
        let reason = row.and_then(|row| reason_without_effect(row.name));
        Some(reason.unwrap_or(UNKNOWN))
    }
}

fn without_listener(key: &str) -> &str {
    let scoped = key.strip_prefix(LISTENER_PREFIX).and_then(|rest| rest.split_once('.'));
    scoped.map_or(key, |(_, name)| name)
}

/// Returns whether APPEND and SUBTRACT apply to a key without effect.
pub fn is_ignored_list(key: &str) -> bool {
    KafkaOnly::find(key).is_some_and(|row| row.kind == Type::List)
}

/// Checks the value of a key that is [`Alterable::Ignored`]. The error says what is allowed.
pub fn check_ignored(key: &str, value: &str, is_for_all_brokers: bool) -> Result<(), String> {
    let name = without_listener(key);
    let is_per_broker =
        security::is_security_key(key) || (name != key && name != "num.network.threads");
    if is_per_broker && is_for_all_brokers {
        return Err("it must be set per broker, not as a cluster-wide default".into());
    }
    KafkaOnly::find(name).map_or(Ok(()), |row| row.check(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_without_effect_are_stored_unless_somebody_would_rely_on_them() {
        for (key, reason) in [
            ("num.io.threads", "Ringlane runs one shard (thread) per core"),
            (
                "listener.name.client.num.network.threads",
                "Ringlane runs one shard (thread) per core",
            ),
            ("sasl.kerberos.min.time.before.relogin", "credentials are renewed"),
            ("log.preallocate", "segment files are not preallocated"),
            ("cleanup.policy", UNKNOWN),
        ] {
            assert!(Alterable::warning(key).is_some_and(|text| text.starts_with(reason)), "{key}");
        }
        for key in [
            "log.retention.hours",
            "queued.max.requests",
            "super.users",
            "ssl.client.auth",
            "listener.name.client.ssl.truststore.location",
            "create.topic.policy.class.name",
        ] {
            assert!(matches!(Alterable::of(key), Alterable::ReadOnly), "{key}");
        }
        for key in ["ringlane.durabel", "ringlane.client.quota/a", "plugin.password"] {
            assert!(matches!(Alterable::of(key), Alterable::Refused(_)), "{key}");
        }
    }

    #[test]
    fn values_without_effect_have_kafkas_types_and_scopes() {
        for (key, valid, invalid) in [
            ("num.io.threads", "1", "0"),
            ("num.io.threads", "16", "2147483648"),
            ("log.preallocate", "TRUE", "yes"),
            ("sasl.kerberos.ticket.renew.jitter", "0.1", "little"),
        ] {
            assert_eq!(check_ignored(key, valid, false), Ok(()), "{key}");
            assert!(check_ignored(key, invalid, false).is_err(), "{key}");
        }
        assert_eq!(check_ignored("num.io.threads", "4", true), Ok(()));
        assert!(check_ignored("sasl.kerberos.kinit.cmd", "kinit", true).is_err());
    }

    #[test]
    fn kafkas_defaults_pass_their_own_checks() {
        for row in KafkaOnly::all() {
            assert_eq!(row.default.map_or(Ok(()), |text| row.check(text)), Ok(()), "{}", row.name);
        }
    }
}
