//! The proxies from which a listener takes the PROXY protocol, and the checks of that setting.

use std::net::{IpAddr, Ipv4Addr};

use ringlane_acl::Network;

use super::broker::BrokerConfig;
use super::error::ConfigError;
use super::listeners::Served;

/// The setting that lists the proxies whose PROXY header is believed.
pub const TRUSTED_PROXIES: &str = "ringlane.proxy.protocol.trusted.addresses";

fn key_of(listener: &str) -> String {
    format!("listener.name.{}.{TRUSTED_PROXIES}", listener.to_ascii_lowercase())
}

/// Returns the networks whose connections to `listener` must begin with a PROXY header.
pub fn trusted_proxies(config: &BrokerConfig, listener: &str) -> Vec<Network> {
    let entries = config.security.list(&key_of(listener)).unwrap_or_default();
    entries.into_iter().filter_map(Network::parse).collect()
}

/// Checks the setting, also on a node without a secured listener. Returns warnings.
pub(super) fn check(config: &BrokerConfig) -> Result<Vec<String>, ConfigError> {
    let (security, mut warnings) = (&config.security, Vec::new());
    for key in security.keys().filter(|key| key.ends_with(TRUSTED_PROXIES)) {
        let entries = security.list(key).unwrap_or_default();
        if entries.is_empty() {
            continue;
        }
        let error = |problem: String| security.error(key, problem);
        let served = listener_of(config, key).map_err(error)?;
        check_entries(&entries).map_err(error)?;
        warnings.extend(own_address_warning(config, &served));
    }
    Ok(warnings)
}

fn listener_of(config: &BrokerConfig, key: &str) -> Result<Served, String> {
    if let Some(name) = config.node_listeners().into_iter().find(|name| key_of(name) == key) {
        return Err(format!(
            "nodes connect to the listener {name}, and must not come through a proxy: set this for \
             a listener that only clients use, and name a different listener in \
             inter.broker.listener.name"
        ));
    }
    let mut served = config.served_listeners().into_iter();
    served.find(|served| key_of(&served.endpoint.name) == key).ok_or_else(|| {
        format!(
            "the key must name one of this node's listeners: listener.name.NAME.{TRUSTED_PROXIES}"
        )
    })
}

fn check_entries(entries: &[&str]) -> Result<(), String> {
    let networks: Option<Vec<_>> = entries.iter().map(|entry| Network::parse(entry)).collect();
    let networks = networks.ok_or(
        "must be comma-separated IP addresses or CIDR networks, such as 10.0.0.5,10.1.0.0/24",
    )?;
    if Network::cover_most_addresses(&networks) {
        return Err("with these networks, any client could claim any address: list only the \
                    proxies' addresses"
            .into());
    }
    Ok(())
}

/// The HTTP services are clients of their own broker, and send no header. Unless they are given
/// a listener, they use one for clients only if it has SASL.
fn own_address_warning(config: &BrokerConfig, served: &Served) -> Option<String> {
    let name = &served.endpoint.name;
    let services = [&config.console_listener, &config.registry_listener, &config.rest_listener];
    let has_service = services.iter().any(|listener| !listener.is_empty());
    let may_be_used = match config.http_broker_listener_name.trim() {
        "" => config.security_protocol(name).has_sasl(),
        named => named.eq_ignore_ascii_case(name),
    };
    let own = own_source_address(&served.endpoint.host)?;
    let is_trusted = trusted_proxies(config, name).iter().any(|network| network.contains(own));
    (has_service && may_be_used && is_trusted).then(|| {
        format!(
            "{} includes {own}, from which the console and the schema registry connect without a \
             PROXY header: give the proxy another source address, or name another listener in \
             ringlane.http.broker.listener.name",
            key_of(name)
        )
    })
}

/// Returns the source of this host's connections to a socket that is bound to `host`, if known.
fn own_source_address(host: &str) -> Option<IpAddr> {
    let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() || (ip.is_ipv4() && ip.is_loopback()) => Some(loopback),
        Ok(ip) => Some(ip),
        Err(_) => matches!(host, "" | "localhost").then_some(loopback),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Loaded, load};

    const LISTENERS: &str = "listeners=CLIENT://:1,INTERNAL://:2,CONTROLLER://:3\n\
        controller.listener.names=CONTROLLER\ninter.broker.listener.name=INTERNAL\n\
        listener.security.protocol.map=CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT\n";

    fn read(key: &str, value: &str, more: &str) -> Result<Loaded, String> {
        let file = format!("{key}={value}\n{LISTENERS}{more}");
        load(Some(("f", file.as_bytes())), &[]).map_err(|error| error.to_string())
    }

    #[test]
    fn only_the_named_listener_trusts_the_listed_addresses() {
        let loaded = read(&key_of("CLIENT"), "10.0.0.5, 10.1.0.0/24,fd00::/8", "").unwrap();
        assert_eq!(loaded.warnings, [""; 0]);
        let is_trusted = |listener, address: &str| {
            let networks = trusted_proxies(&loaded.config, listener);
            networks.iter().any(|network| network.contains(address.parse().unwrap()))
        };
        for address in ["10.0.0.5", "::ffff:10.0.0.5", "10.1.0.255", "fd00::1"] {
            assert!(is_trusted("CLIENT", address) && !is_trusted("INTERNAL", address), "{address}");
        }
        for address in ["10.0.0.6", "10.1.1.0", "127.0.0.1", "::1"] {
            assert!(!is_trusted("CLIENT", address), "{address}");
        }
    }

    #[test]
    fn an_unsafe_or_invalid_value_stops_even_a_plaintext_node() {
        for (key, value, problem) in [
            (key_of("CLIENT"), "10.0.0.5,0.0.0.0/0", "any client could claim any address"),
            (key_of("CLIENT"), "0.0.0.0/1,128.0.0.0/1", "any client could claim any address"),
            (key_of("CLIENT"), "::/0", "any client could claim any address"),
            (key_of("CLIENT"), "balancer.example.com", "IP addresses or CIDR networks"),
            (key_of("CLIENT"), "*", "IP addresses or CIDR networks"),
            (key_of("CLIENT"), "10.0.0.0/33", "IP addresses or CIDR networks"),
            (key_of("INTERNAL"), "10.0.0.5", "nodes connect to the listener INTERNAL"),
            (key_of("CONTROLLER"), "10.0.0.5", "nodes connect to the listener CONTROLLER"),
            (key_of("HTTPS"), "10.0.0.5", "one of this node's listeners"),
            (TRUSTED_PROXIES.to_owned(), "10.0.0.5", "one of this node's listeners"),
        ] {
            let error = read(&key, value, "").expect_err(value);
            assert!(error.starts_with("f:1: ") && error.contains(problem), "{error}");
        }
        read(&key_of("INTERNAL"), "", "").expect("an empty value is off");
    }

    #[test]
    fn trusting_the_address_of_the_console_causes_a_warning() {
        let warnings = |value, more| read(&key_of("CLIENT"), value, more).unwrap().warnings;
        let named = "ringlane.http.broker.listener.name=client";
        assert!(warnings("127.0.0.0/8", named)[0].contains("includes 127.0.0.1"));
        assert!(warnings("127.0.0.2", named).is_empty() && warnings("127.0.0.1", "").is_empty());
    }
}
