//! The values of connection limits: overrides for hosts, and limits with a listener's prefix.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::value::{Type, Value};

/// The limit of open connections, which a listener may have of its own.
pub const MAX_CONNECTIONS: &str = "max.connections";
/// The limit of new connections a second, which a listener may have of its own.
pub const MAX_CREATION_RATE: &str = "max.connection.creation.rate";

const LISTENER_PREFIX: &str = "listener.name.";

/// `max.connections.per.ip.overrides`: addresses or host names, each with its limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AddressOverrides(pub Vec<(String, i32)>);

impl Value for AddressOverrides {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Result<Self, String> {
        let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
        let allowed = "must be comma-separated HOST:COUNT pairs, such as 10.1.2.3:100,gateway:0";
        pairs.map(parse_override).collect::<Option<_>>().map(Self).ok_or_else(|| allowed.into())
    }

    fn show(&self) -> String {
        let pairs: Vec<_> = self.0.iter().map(|(host, count)| format!("{host}:{count}")).collect();
        pairs.join(",")
    }
}

/// An IPv6 address may have brackets.
fn parse_override(pair: &str) -> Option<(String, i32)> {
    let (host, count) = pair.rsplit_once(':')?;
    let host = host.trim();
    let host = host.strip_prefix('[').and_then(|it| it.strip_suffix(']')).unwrap_or(host);
    let is_name = !host.is_empty()
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    let count = count.trim().parse().ok().filter(|count| *count >= 0)?;
    (is_name || host.parse::<IpAddr>().is_ok()).then(|| (host.to_owned(), count))
}

/// Splits `listener.name.NAME.LIMIT` into the listener's name and the limit's.
pub fn listener_limit(key: &str) -> Option<(&str, &'static str)> {
    let rest = key.strip_prefix(LISTENER_PREFIX)?;
    [MAX_CONNECTIONS, MAX_CREATION_RATE]
        .into_iter()
        .find_map(|limit| Some((rest.strip_suffix(limit)?.strip_suffix('.')?, limit)))
}

/// The limits of single listeners (KIP-402, KIP-612).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListenerLimits(BTreeMap<String, String>);

impl ListenerLimits {
    pub(super) fn set(&mut self, key: &str, text: &str) -> Result<(), Option<String>> {
        listener_limit(key).ok_or(None)?;
        let value = text.parse::<i32>().ok().filter(|value| *value > 0);
        let value = value.ok_or_else(|| format!("must be from 1 to {}", i32::MAX))?;
        self.0.insert(key.to_ascii_lowercase(), value.to_string());
        Ok(())
    }

    /// Returns `limit` of `listener`, if it is set.
    pub fn of(&self, listener: &str, limit: &str) -> Option<i32> {
        let key = format!("{LISTENER_PREFIX}{}.{limit}", listener.to_ascii_lowercase());
        self.0.get(&key)?.parse().ok()
    }

    /// Returns the values by their whole keys, with the listener's prefix.
    pub fn by_key(&self) -> &BTreeMap<String, String> {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    #[test]
    fn overrides_take_names_and_both_kinds_of_addresses() {
        let parsed = AddressOverrides::parse(" gateway : 7,10.0.0.1:0, ::1:2,[fe80::1]:3,");
        assert_eq!(parsed.unwrap().show(), "gateway:7,10.0.0.1:0,::1:2,fe80::1:3");
        for wrong in ["gateway", "gateway:many", "gateway:-1", ":5", "10.0.0.0/8:5"] {
            assert!(AddressOverrides::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_listeners_limit_is_checked_with_its_listener() {
        let load = |setting: &str| load(None, &[setting.to_owned()]);
        let loaded = load("listener.name.PLAINTEXT.max.connections=5").unwrap();
        assert_eq!(loaded.config.listener_limits.of("PLAINTEXT", MAX_CONNECTIONS), Some(5));
        assert_eq!(loaded.warnings, [""; 0]);
        let loaded = load("listener.name.other.max.connection.creation.rate=5").unwrap();
        assert!(loaded.warnings[0].ends_with("this node has no listener OTHER"));
        let error = load("listener.name.plaintext.max.connections=0").unwrap_err();
        assert!(error.to_string().contains("must be from 1 to"), "{error}");
    }
}
