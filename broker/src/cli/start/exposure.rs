//! Warns about a listener that gives other hosts access without a login.

use std::net::SocketAddr;

use ringlane_config::BrokerConfig;

/// Returns the warning for the listener `name`, which is bound to `address`.
pub(super) fn warning(
    config: &BrokerConfig,
    name: &str,
    address: SocketAddr,
    is_container: bool,
) -> Option<String> {
    if address.ip().to_canonical().is_loopback() || !admits_anonymous(config, name) {
        return None;
    }
    let prefix = format!("listener.name.{}", name.to_ascii_lowercase());
    let mut lines = Vec::new();
    if !config.security_protocol(name).has_tls() {
        lines.push(format!("listener.security.protocol.map={}", map_with_tls(config, name)));
        lines.push(format!("{prefix}.ssl.keystore.location=DIR/node.pem"));
    }
    lines.push(format!("{prefix}.ssl.truststore.location=DIR/ca.pem"));
    lines.push(format!("{prefix}.ssl.client.auth=required"));
    // Nobody outside a container reaches its loopback.
    let remedy = match is_container {
        true => "Publish its port only to trusted clients",
        false => "Bind it to 127.0.0.1 in listeners",
    };
    Some(format!(
        "the listener {name} is open: anyone who reaches {address} can read and delete data \
         without a login. {remedy}, or require certificates with `{}`. `ringlane security init` \
         generates the certificates, and a configuration with passwords and ACLs",
        lines.join("` `"),
    ))
}

fn admits_anonymous(config: &BrokerConfig, listener: &str) -> bool {
    let (protocol, properties) =
        (config.security_protocol(listener), config.listener_properties(listener));
    let client_auth = properties.get("ssl.client.auth").unwrap_or_default();
    let needs_login =
        protocol.has_sasl() || (protocol.has_tls() && client_auth.eq_ignore_ascii_case("required"));
    let needs_acl = config.has_authorizer()
        && !config.allows_everyone_if_no_acl_found()
        && !config.super_users().contains(&"User:ANONYMOUS");
    !needs_login && !needs_acl
}

/// The protocol map with `listener` changed to SSL.
fn map_with_tls(config: &BrokerConfig, listener: &str) -> String {
    let map = config.listener_security_protocol_map.to_ascii_uppercase().replace(' ', "");
    let own = format!("{listener}:");
    let others = map.split(',').filter(|pair| !pair.is_empty() && !pair.starts_with(&own));
    others.fold(format!("{own}SSL"), |map, pair| format!("{map},{pair}"))
}

#[test]
fn the_lines_of_the_warning_close_the_listener() {
    let warn = |settings: &[&str], address: &str| {
        let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
        let config = ringlane_config::load(None, &settings).expect("valid").config;
        warning(&config, "PLAINTEXT", address.parse().expect("an address"), false)
    };
    assert_eq!(warn(&[], "127.0.0.1:1").or(warn(&[], "[::1]:1")), None);
    let text = warn(&[], "0.0.0.0:1").expect("open");
    let lines: Vec<&str> = text.split('`').filter(|part| part.contains('=')).collect();
    assert_eq!(warn(&lines, "0.0.0.0:1"), None);
    assert!(warn(&lines[..2], "0.0.0.0:1").is_some(), "TLS alone authenticates no client");
}
