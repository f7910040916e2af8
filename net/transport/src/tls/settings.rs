//! The `ssl.*` settings other than the stores.

use ringlane_properties::{Properties, Property, PropertyError};
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use crate::java_security::CERTPATH;
use crate::pkix::{Restrictions, Strictness};
use crate::principal_rules::PrincipalRules;

const PROTOCOLS: &str = "ssl.enabled.protocols";
const DISABLED: &str = "ringlane.ssl.disabled.algorithms";
const SUITES: &str = "ssl.cipher.suites";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClientAuth {
    None,
    Requested,
    Required,
}

pub(super) fn client_auth(properties: &Properties) -> Result<ClientAuth, PropertyError> {
    let key = "ssl.client.auth";
    match properties.non_empty(key).map(str::to_ascii_lowercase).as_deref() {
        None | Some("none") => Ok(ClientAuth::None),
        Some("requested") => Ok(ClientAuth::Requested),
        Some("required") => Ok(ClientAuth::Required),
        Some(_) => Err(properties.error(key, "must be none, requested or required")),
    }
}

pub(super) fn checks_host_name(properties: &Properties) -> Result<bool, PropertyError> {
    let key = "ssl.endpoint.identification.algorithm";
    match properties.get(key).map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None | Some("https") => Ok(true),
        Some("" | "none") => Ok(false),
        Some(_) => Err(properties.error(key, "must be https, or empty to skip host name checks")),
    }
}

pub(super) fn principal_rules(properties: &Properties) -> Result<PrincipalRules, PropertyError> {
    let key = "ssl.principal.mapping.rules";
    let rules = PrincipalRules::parse(properties.non_empty(key).unwrap_or("DEFAULT"));
    rules.map_err(|error| properties.error(key, error))
}

/// All lists of disabled algorithms apply: those in `properties`, and those `from_java`.
pub(super) fn restrictions(
    properties: &Properties,
    from_java: &[Property],
) -> Result<Restrictions, PropertyError> {
    let constraints = match properties.boolean("ringlane.ssl.strict.name.constraints")? {
        None => Strictness::Applicable,
        Some(false) => Strictness::Java,
        Some(true) => Strictness::All,
    };
    let mut restrictions = Restrictions { constraints, ..Default::default() };
    let own = properties.property(DISABLED).map(|list| (list, true));
    if own.is_none() {
        // Collisions of SHA-1 let the holder of one certificate forge another.
        restrictions.disabled.add(DISABLED, "SHA1", true).expect("a valid entry");
    }
    let java = from_java.iter().chain(properties.property(CERTPATH)).map(|list| (list, false));
    for (list, checks_names) in own.into_iter().chain(java) {
        let added = restrictions.disabled.add(&list.key, &list.value, checks_names);
        added.map_err(|problem| list.error(problem))?;
    }
    Ok(restrictions)
}

/// Returns the cryptography with the enabled cipher suites, in order of preference.
pub(super) fn provider(properties: &Properties) -> Result<CryptoProvider, PropertyError> {
    let mut provider = rustls::crypto::ring::default_provider();
    let mut all = std::mem::take(&mut provider.cipher_suites);
    // AES-128 takes the least CPU.
    all.sort_by_key(|suite| !standard_name(suite).contains("AES_128"));
    let find = |name| all.iter().find(|suite| standard_name(suite).eq_ignore_ascii_case(name));
    provider.cipher_suites = match properties.list(SUITES).filter(|names| !names.is_empty()) {
        Some(names) => names.into_iter().filter_map(find).copied().collect(),
        None => all.clone(),
    };
    if provider.cipher_suites.is_empty() {
        let names: Vec<String> = all.iter().map(standard_name).collect();
        return Err(properties.error(SUITES, format!("must include one of {}", names.join(", "))));
    }
    Ok(provider)
}

fn standard_name(suite: &SupportedCipherSuite) -> String {
    suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_")
}

/// Returns the enabled versions that have a cipher suite. Older ones in the list are ignored.
pub(super) fn versions(
    properties: &Properties,
    provider: &CryptoProvider,
) -> Result<Vec<&'static SupportedProtocolVersion>, PropertyError> {
    let names = properties.list(PROTOCOLS).unwrap_or_default();
    let mut versions = vec![("TLSv1.3", &TLS13), ("TLSv1.2", &TLS12)];
    versions.retain(|(name, _)| {
        names.is_empty() || names.iter().any(|given| given.eq_ignore_ascii_case(name))
    });
    if versions.is_empty() {
        return Err(properties.error(PROTOCOLS, "must include TLSv1.2 or TLSv1.3"));
    }
    versions.retain(|(_, version)| provider.cipher_suites.iter().any(|s| s.version() == *version));
    if versions.is_empty() {
        return Err(properties.error(
            SUITES,
            format!(
                "has no cipher suite for any TLS version in \
            {PROTOCOLS}"
            ),
        ));
    }
    Ok(versions.into_iter().map(|(_, version)| version).collect())
}

/// `ssl.protocol=TLSv1.2` keeps a client from offering TLS 1.3.
pub(super) fn client_versions(
    properties: &Properties,
    enabled: &[&'static SupportedProtocolVersion],
) -> Vec<&'static SupportedProtocolVersion> {
    let is_limited = properties.get("ssl.protocol") == Some("TLSv1.2");
    if is_limited && enabled.contains(&&TLS12) { vec![&TLS12] } else { enabled.to_vec() }
}
