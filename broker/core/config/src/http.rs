//! The settings of HTTP services: their addresses and host names.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The listener name under which HTTP services find their `ssl.*` settings.
pub const TLS_LISTENER: &str = "HTTPS";

/// Where an HTTP service listens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HttpListener {
    /// The address to bind.
    pub address: SocketAddr,
    /// Whether the service speaks HTTPS.
    pub has_tls: bool,
}

impl HttpListener {
    /// Parses `[http:// or https://]ADDRESS:PORT`.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase();
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", &text));
        let address = parse_address(rest.trim_end_matches('/'))?;
        matches!(scheme, "http" | "https").then_some(Self { address, has_tls: scheme == "https" })
    }
}

/// Returns ::1 if the setting `text` promises `localhost`, which many clients resolve to that
/// address first. An explicit 127.0.0.1 is taken literally.
pub fn second_address(text: &str) -> Option<IpAddr> {
    let text = text.to_ascii_lowercase();
    let address = text.split_once("://").map_or(text.as_str(), |(_, address)| address);
    let (host, _) = address.rsplit_once(':')?;
    matches!(host, "localhost" | "0.0.0.0").then_some(Ipv6Addr::LOCALHOST.into())
}

/// Takes no host name but `localhost`: a lookup would delay the startup.
pub(super) fn parse_address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.trim_start_matches('[').trim_end_matches(']') {
        "" => Ipv6Addr::UNSPECIFIED.into(),
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.parse::<IpAddr>().ok()?,
    };
    Some(SocketAddr::new(host, port.parse().ok()?))
}

/// An HTTP listener or nothing: a check for the rows of a settings table.
pub(super) fn listener(text: &str) -> Result<(), String> {
    if text.is_empty() || HttpListener::parse(text).is_some() {
        return Ok(());
    }
    Err("must be ADDRESS:PORT or https://ADDRESS:PORT, or :PORT for every address".into())
}

/// Host names without scheme and port: a check for the rows of a settings table.
pub(super) fn hosts(text: &str) -> Result<(), String> {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    let is_pattern = |host: &str| host == "*" || is_name(host.strip_prefix("*.").unwrap_or(host));
    if text.split(',').map(str::trim).all(is_pattern) {
        return Ok(());
    }
    Err("must be host names without scheme and port, such as kafka.example.com,*.svc".into())
}

/// Origins as browsers send them: a check for the rows of a settings table. `*` is refused, because
/// a browser adds its user's password or certificate to the requests of any page.
pub(super) fn origins(text: &str) -> Result<(), &'static str> {
    let is_origin = |origin: &str| {
        let has_domain = origin.split_once("://*.").is_none_or(|(_, domain)| domain.contains('.'));
        has_domain && path_of(&origin.replacen("://*.", "://", 1)).is_some_and(str::is_empty)
    };
    if text.split(',').map(str::trim).filter(|origin| !origin.is_empty()).all(is_origin) {
        return Ok(());
    }
    Err("must be origins of http or https without a path, such as \
         https://shop.example.com,https://*.example.com:8443")
}

/// A URL without a query, or nothing: a check for the rows of a settings table.
pub(super) fn url(text: &str) -> Result<(), &'static str> {
    if text.is_empty() || path_of(text).is_some_and(|path| !path.contains(['?', '#', ' '])) {
        return Ok(());
    }
    Err("must be a URL such as https://api.example.com/kafka")
}

/// Returns what follows `http[s]://HOST[:PORT]/`.
fn path_of(url: &str) -> Option<&str> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let is_legal = |c: char| c.is_ascii_alphanumeric() || ".-_:[]".contains(c);
    let is_http = ["http", "https"].iter().any(|known| known.eq_ignore_ascii_case(scheme));
    (is_http && !authority.is_empty() && authority.chars().all(is_legal)).then_some(path)
}

#[test]
fn an_origin_names_its_scheme_and_its_domain() {
    assert_eq!(origins("https://a.test/, http://*.b.test:81,http://[::1]:1,"), Ok(()));
    let wildcards = ["*", "https://*", "https://*.com", "https://a*.test"];
    for wrong in wildcards.into_iter().chain(["null", "a.test", "https://a.test/page"]) {
        assert!(origins(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn only_https_selects_tls() {
    let has_tls = |text| HttpListener::parse(text).map(|listener| listener.has_tls);
    assert_eq!([":1", "http://localhost:1/"].map(has_tls), [Some(false); 2]);
    assert_eq!(has_tls("HTTPS://[::1]:1"), Some(true));
    assert_eq!(["", "ssl://:1", "name:1", "https://"].map(has_tls), [None; 4]);
}
