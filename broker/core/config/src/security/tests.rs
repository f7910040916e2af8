//! Security settings, from the text of a file to values, warnings and errors.

use crate::{Loaded, load};

const SECURED: &str = "listeners=SSL://:9093\ninter.broker.listener.name=SSL\n";

fn read(file: &str) -> Result<Loaded, String> {
    load(Some(("f", file.as_bytes())), &[]).map_err(|error| error.to_string())
}

#[test]
fn a_mechanism_overrides_its_listener_which_overrides_the_node() {
    let key = "connections.max.reauth.ms";
    let file = format!("{key}=1\nlistener.name.SSL.{key}=2\nlistener.name.ssl.plain.{key}=3\n");
    let config = read(&format!("{SECURED}{file}")).expect("valid").config;
    assert_eq!(config.listener_properties("OTHER").get(key), Some("1"));
    assert_eq!(config.mechanism_properties("SSL", "GSSAPI").get(key), Some("2"));
    assert_eq!(config.mechanism_properties("SSL", "PLAIN").get(key), Some("3"));
}

#[test]
fn a_setting_that_cannot_be_honoured_stops_only_a_secured_node() {
    for (line, problem) in [
        ("authorizer.class.name=example.Authorizer", "cannot load Java classes"),
        ("principal.builder.class=example.Builder", "cannot load Java classes"),
        ("sasl.server.callback.handler.class=example.Ldap", "cannot load Java classes"),
        ("sasl.login.class=org.apache.kafka.common.security.Own", "cannot load Java classes"),
        ("security.providers=example.Provider", "cannot load Java security providers"),
        ("create.topic.policy.class.name=example.Policy", "ringlane rule"),
        ("jdk.certpath.disabledAlgorithms=SHA1", "to ringlane.ssl.disabled.algorithms"),
        ("ringlane.ssl.disabled.algorithm=SHA1", "write ringlane.ssl.disabled.algorithms"),
        ("ssl.client.auth=true", "none, requested, required"),
        ("ssl.clinet.auth=required", "write ssl.client.auth"),
        ("ssl.keystore.type=PKCS11", "JKS, PKCS12, PEM"),
        ("broker.rack=a\\\nssl.client.auth=required", "remove the backslash"),
        ("broker.rack=a\\\nssl.key.password=b", "contains a secret"),
        ("super.users=admin", "User:admin"),
        ("ssl.key.password=${env:RINGLANE_UNSET}", "RINGLANE_UNSET is not set"),
        ("broker.rack=${env:RINGLANE_UNSET}", "RINGLANE_UNSET is not set"),
    ] {
        let error = read(&format!("{line}\n{SECURED}")).expect_err(line);
        assert!(error.starts_with("f:1: ") && error.contains(problem), "{error}");
        let open = read(line).expect(line);
        assert!(open.warnings[0].contains(problem), "{:?}", open.warnings);
        assert_eq!(open.config.security.keys().count(), 0);
    }
}

#[test]
fn an_override_is_checked_if_the_node_has_its_listener() {
    let with = |line: &str| read(&format!("{SECURED}listener.name.{line}"));
    let warnings = with("other.ssl.client.auth=yes").expect("unused").warnings;
    assert!(warnings[0].ends_with("this node has no listener OTHER"), "{warnings:?}");
    with("ssl.ssl.client.auth=yes").expect_err("invalid");
    assert!(with("ssl.super.users=User:a").expect_err("global").contains("remove the prefix"));
    with("ssl.plain.ssl.client.auth=required").expect_err("TLS precedes the mechanism");
    let warnings = with("ssl.sasl.mechanism.controller.protocol=PLAIN").expect("harmless").warnings;
    assert!(warnings[0].contains("has no effect"), "{warnings:?}");
}

#[test]
fn an_authorizer_that_denies_anonymous_nodes_causes_a_warning() {
    let line = format!("authorizer.class.name={}\n", super::AUTHORIZERS[0]);
    let warnings = |more: &str| read(&format!("{line}{more}")).expect("valid").warnings;
    assert!(warnings("")[0].contains("User:ANONYMOUS"));
    assert!(warnings(SECURED).is_empty() && warnings("super.users=User:ANONYMOUS").is_empty());
}

#[test]
fn an_argument_replaces_an_invalid_value_of_the_file() {
    let file = format!("{SECURED}super.users=${{env:RINGLANE_UNSET}}");
    let loaded = load(Some(("f", file.as_bytes())), &["super.users=User:a; User:b;".into()]);
    assert_eq!(loaded.expect("valid").config.super_users(), ["User:a", "User:b"]);
}

#[test]
fn no_slip_in_a_file_reveals_a_secret() {
    for file in [
        "ssl.key.password=tulip",
        "ssl.key.pasword=tulip",
        "ssl.key.passwordtulip",
        "ssl.key.password=\nmy.tulip",
        "ssl.key.password=tulip\\u12",
        "ssl.keystore.key=-----BEGIN PRIVATE KEY-----\nAAtulip\ntulip+A==\ntulip tulip",
        "sasl.jaas.config=Module required\n  password=\n  \"tulip\";",
        "ringlane.sasl.scram.initial.users=SCRAM-SHA-512=[name=a,password=tulip]",
        "listeners=A://:1\\\nssl.key.password=tulip",
        "delegation.token.master.key=tulip",
    ] {
        for listeners in ["", SECURED] {
            let outcome = format!("{:?}", read(&format!("{listeners}{file}")));
            assert!(!outcome.contains("tulip"), "{file}: {outcome}");
        }
    }
    let error = load(None, &["ssl.key.password:tulip".into()]).expect_err("no equals sign");
    assert!(!error.to_string().contains("tulip"), "{error}");
}

#[test]
fn a_secret_never_becomes_the_value_of_a_public_setting() {
    for secret in ["ssl.key.password=tulip", "ssl.key.password: tulip", "a.url=user:tulip@host"] {
        let loaded = read(&format!("broker.rack=a\\\n{secret}")).expect("no listener is secured");
        assert_eq!(loaded.config.broker_rack, "");
        assert!(loaded.warnings[0].contains("the setting is ignored"), "{:?}", loaded.warnings);
        let error = read(&format!("ringlane.remote.region=a\\\n{secret}")).expect_err(secret);
        assert!(error.starts_with("f:1: ") && !error.contains("tulip"), "{error}");
    }
}

#[test]
fn no_error_or_warning_quotes_the_credentials_of_a_url() {
    let keys = crate::BrokerConfig::SETTINGS.iter().map(|setting| setting.name);
    let keys = keys.chain(super::SECURITY_SETTINGS.iter().map(|row| row.setting.name));
    for key in keys {
        let outcome = format!("{:?}", read(&format!("{key}=http://user:a/b,tulip@host:1")));
        assert!(!outcome.to_lowercase().contains("tulip"), "{key}: {outcome}");
    }
    for argument in ["http://user:tulip@host", "user:tulip=@host", "a.url:user:tulip@host"] {
        let outcome = format!("{:?}", load(None, &[argument.into()]));
        assert!(!outcome.contains("tulip"), "{outcome}");
    }
}
