//! Recognises the keys of security settings, with or without `listener.name.NAME[.MECHANISM].`.

use super::table::{SECURITY_SETTINGS, SecuritySetting};

const LISTENER_PREFIX: &str = "listener.name.";

/// Prefixes of the settings that a listener can override.
const PER_LISTENER: &[&str] = &[
    "principal.",
    "ringlane.proxy.",
    "ringlane.sasl.",
    "ringlane.security.",
    "ringlane.ssl.",
    "sasl.",
    "ssl.",
];

/// Prefixes of the exceptions, which are read only for the whole node.
const PER_NODE: &[&str] = &["ringlane.sasl.scram.", "sasl.mechanism."];

/// Prefixes of the settings that apply before a client has chosen its mechanism.
const BEFORE_MECHANISM: &[&str] = &[
    "connection.failed.",
    "ringlane.proxy.",
    "ringlane.security.",
    "ringlane.ssl.",
    "sasl.enabled.",
    "sasl.server.max.",
    "ssl.",
];

const MECHANISMS: &[&str] = &["plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi"];

const NOT_JAVA: &str = "TLS is implemented by rustls, not by a Java provider";
const RENEWAL: &str = "credentials are renewed when a login needs them";
const CLIENTS: &str = "this is a client setting";

/// Kafka's settings that can be ignored without admitting anyone. A final dot marks a prefix.
const WITHOUT_EFFECT: &[(&str, &str)] = &[
    ("ssl.provider", NOT_JAVA),
    ("ssl.keymanager.algorithm", NOT_JAVA),
    ("ssl.trustmanager.algorithm", NOT_JAVA),
    ("ssl.secure.random.implementation", NOT_JAVA),
    ("sasl.kerberos.kinit.cmd", RENEWAL),
    ("sasl.kerberos.ticket.", RENEWAL),
    ("sasl.kerberos.min.time.before.relogin", RENEWAL),
    ("sasl.login.refresh.", RENEWAL),
    ("sasl.login.retry.", RENEWAL),
    ("sasl.oauthbearer.scope.claim.name", "ACLs apply to a token's subject, not to its scope"),
    ("sasl.mechanism", CLIENTS),
    ("security.protocol", CLIENTS),
    ("early.start.listeners", "super.users can always connect as nodes during startup"),
];

const NO_POLICIES: &str = "Ringlane cannot load Java policies: remove this setting, and bound the \
     replicas, partitions and settings of topics with `ringlane rule set`";

/// Kafka's settings that are neither implemented nor safe to ignore.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("security.providers", "Ringlane cannot load Java security providers: remove this setting"),
    ("jdk.certpath.disabledalgorithms", "move this value to ringlane.ssl.disabled.algorithms"),
    (
        "java.security.properties",
        "pass this file with -Djava.security.properties in KAFKA_OPTS, or set \
         ringlane.ssl.disabled.algorithms",
    ),
    ("create.topic.policy.class.name", NO_POLICIES),
    ("alter.config.policy.class.name", NO_POLICIES),
    (
        "sasl.oauthbearer.assertion.",
        "assertions are not supported: set sasl.oauthbearer.client.credentials.client.id and \
         .client.secret instead",
    ),
];

/// Settings whose default is more permissive, so that a typo in their key would go unnoticed.
pub(super) const RESTRICTIONS: &[&str] = &[
    "authorizer.class.name",
    "connections.max.reauth.ms",
    "ringlane.audit.log.file",
    "ringlane.ssl.disabled.algorithms",
    "ringlane.ssl.strict.name.constraints",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.truststore.location",
];

/// A key differs from a setting's name by at most this many characters to count as a typo.
const TYPO_DISTANCE_MAX: usize = 2;

/// What a key means for security.
#[derive(Clone, Copy, Debug)]
pub(super) enum Meaning {
    Setting(&'static SecuritySetting),
    /// With the reason.
    WithoutEffect(&'static str),
    /// With the cause and the remedy.
    Unsupported(&'static str),
    /// Nearly the name of this setting.
    Misspelled(&'static str),
}

/// A parsed key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Key<'a> {
    /// `listener.name.NAME[.MECHANISM].`, or empty.
    pub(super) prefix: &'a str,
    pub(super) meaning: Meaning,
}

impl<'a> Key<'a> {
    /// Parses a key in lower case. `None` if it has nothing to do with security.
    pub(super) fn parse(key: &'a str) -> Option<Self> {
        Self::parse_by(key, exact).or_else(|| Self::parse_by(key, misspelled))
    }

    fn parse_by(key: &'a str, meaning: fn(&str) -> Option<Meaning>) -> Option<Self> {
        let split = |at: usize| Some(Self { prefix: &key[..at], meaning: meaning(&key[at..])? });
        let parsed = name_starts(key).into_iter().find_map(split)?;
        Some(Self { meaning: parsed.misplaced().unwrap_or(parsed.meaning), ..parsed })
    }

    /// The meaning of a setting whose prefix is narrower than the scope that it is read for.
    fn misplaced(&self) -> Option<Meaning> {
        let Meaning::Setting(row) = self.meaning else { return None };
        let name = row.setting.name;
        let has_mechanism = self.prefix.len() > LISTENER_PREFIX.len() + self.listener()?.len() + 1;
        let is_among = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        let problem = if !is_per_listener(row) || is_among(PER_NODE) {
            "this setting applies to all listeners: remove the prefix"
        } else if has_mechanism && is_among(BEFORE_MECHANISM) {
            "this setting applies to the whole listener: remove the mechanism from the prefix"
        } else {
            return None;
        };
        let is_harmless = is_per_listener(row) && !RESTRICTIONS.contains(&name);
        Some(if is_harmless {
            Meaning::WithoutEffect(problem)
        } else {
            Meaning::Unsupported(problem)
        })
    }

    /// The listener that the prefix names, in upper case.
    pub(super) fn listener(&self) -> Option<String> {
        let scope = self.prefix.strip_prefix(LISTENER_PREFIX)?.strip_suffix('.')?;
        let split = scope.rsplit_once('.').filter(|(_, last)| MECHANISMS.contains(last));
        Some(split.map_or(scope, |(listener, _)| listener).to_ascii_uppercase())
    }
}

/// Where the setting's own name may start. A listener can be called `ssl`, or contain dots.
fn name_starts(key: &str) -> Vec<usize> {
    match key.strip_prefix(LISTENER_PREFIX) {
        Some(rest) => rest.match_indices('.').map(|it| LISTENER_PREFIX.len() + it.0 + 1).collect(),
        None => vec![0],
    }
}

fn is_per_listener(row: &SecuritySetting) -> bool {
    let name = row.setting.name;
    name.starts_with("connection") || PER_LISTENER.iter().any(|prefix| name.starts_with(prefix))
}

fn exact(name: &str) -> Option<Meaning> {
    // The name before KIP-681.
    let name = name.replace("delegation.token.master.key", "delegation.token.secret.key");
    let find = |table: &[(&str, &'static str)]| {
        let matches = |key: &str| name == key || (key.ends_with('.') && name.starts_with(key));
        table.iter().find(|row| matches(row.0)).map(|row| row.1)
    };
    let row = SECURITY_SETTINGS.iter().find(|row| row.setting.name == name);
    row.map(Meaning::Setting)
        .or_else(|| find(WITHOUT_EFFECT).map(Meaning::WithoutEffect))
        .or_else(|| find(UNSUPPORTED).map(Meaning::Unsupported))
}

fn misspelled(name: &str) -> Option<Meaning> {
    // The lengths rule out most names, and a distance takes microseconds.
    let is_near = |known: &&str| {
        known.len().abs_diff(name.chars().count()) <= TYPO_DISTANCE_MAX
            && strsim::osa_distance(known, name) <= TYPO_DISTANCE_MAX
    };
    RESTRICTIONS.iter().copied().find(is_near).map(Meaning::Misspelled)
}

/// Returns the row for `key`, which may have a listener's prefix.
pub fn security_setting(key: &str) -> Option<&'static SecuritySetting> {
    match Key::parse_by(key, exact)?.meaning {
        Meaning::Setting(row) => Some(row),
        _ => None,
    }
}

/// Returns why `key` has no effect, if it is one of Kafka's security settings that are ignored.
pub(crate) fn reason_without_effect(key: &str) -> Option<&'static str> {
    match Key::parse_by(key, exact)?.meaning {
        Meaning::WithoutEffect(reason) => Some(reason),
        _ => None,
    }
}
