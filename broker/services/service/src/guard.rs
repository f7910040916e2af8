//! Rejects requests that another web site makes a browser send.
//!
//! The Origin check stops cross-site requests. The Host check stops DNS rebinding, in which the
//! other site's own name resolves to this host. An IP address cannot be rebound.

use std::net::IpAddr;

use ringlane_http::Request;
use ringlane_http::http::uri::Authority;

/// Checks the headers Host and Origin.
#[derive(Clone, Debug)]
pub struct Guard {
    hosts: Vec<String>,
}

/// Why a request gets 403.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The Host header is missing or names an unknown host.
    #[error("This host name is not allowed. Add it to ringlane.http.allowed.hosts.")]
    Host,
    /// A page of another origin sent the request.
    #[error(
        "Cross-origin requests are not allowed. A proxy must forward the original Host header."
    )]
    Origin,
}

impl Guard {
    /// Allows IP addresses, `localhost` and `hosts`. `*.example.com` allows a domain, `*` any name.
    pub fn new(hosts: impl IntoIterator<Item = String>) -> Self {
        let hosts = hosts.into_iter().chain(["localhost".to_owned()]);
        Self { hosts: hosts.map(|host| normalize(&host)).collect() }
    }

    /// Checks `request`.
    ///
    /// # Errors
    /// If it must not be served.
    pub fn check(&self, request: &Request) -> Result<(), Rejection> {
        let header = |name| text(request, name);
        let host = self.check_host(request)?;
        // A proxy may have replaced Host, or dropped its port. No page of another origin can set
        // the headers that say so.
        let is_proxied = |authority: &str| {
            self.allows(authority)
                && (header("sec-fetch-site") == Some("same-origin")
                    || public_authority(request).eq_ignore_ascii_case(authority))
        };
        // The scheme may differ behind a proxy that terminates TLS.
        let is_own = |origin: &str| {
            // Under `Referrer-Policy: no-referrer`, a form hides even its own origin.
            if origin == "null" {
                return header("sec-fetch-site") == Some("same-origin");
            }
            let authority = origin.split_once("://").map(|(_, authority)| authority);
            authority.is_some_and(|own| own.eq_ignore_ascii_case(host) || is_proxied(own))
        };
        // Images and scripts are requested without Origin. Links from other sites stay usable.
        let is_embedded = matches!(header("sec-fetch-site"), Some("cross-site" | "same-site"))
            && header("sec-fetch-dest") != Some("document");
        if is_embedded || !header("origin").is_none_or(is_own) {
            return Err(Rejection::Origin);
        }
        Ok(())
    }

    /// Checks only the Host header, for a page whose origin is allowed. Returns that header.
    ///
    /// # Errors
    /// If `request` must not be served.
    pub fn check_host<'a>(&self, request: &'a Request) -> Result<&'a str, Rejection> {
        text(request, "host").filter(|host| self.allows(host)).ok_or(Rejection::Host)
    }

    fn allows(&self, authority: &str) -> bool {
        let Ok(authority) = authority.parse::<Authority>() else { return false };
        let host = normalize(authority.host());
        let matches = |allowed: &String| match allowed.strip_prefix('*') {
            Some(suffix) => host.ends_with(suffix),
            None => host == *allowed,
        };
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() || self.hosts.iter().any(matches)
    }
}

fn text<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    request.headers().get(name).map(|value| value.to_str().unwrap_or_default())
}

/// Returns what the outermost proxy has put into `X-Forwarded-NAME`, or into the parameter of that
/// name in `Forwarded` (RFC 7239). Any client can set these.
pub fn forwarded<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    let first = |header: &str| text(request, header)?.split(',').next();
    let standard = || {
        let mut pairs = first("forwarded")?.split(';').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value)
    };
    let value = first(&format!("x-forwarded-{name}")).or_else(standard)?;
    Some(value.trim().trim_matches('"')).filter(|value| !value.is_empty())
}

/// Returns the host and the port that the client has connected to, which may be those of a proxy.
pub fn public_authority(request: &Request) -> String {
    let host = forwarded(request, "host").or(text(request, "host")).unwrap_or_default();
    let has_port = host.parse::<Authority>().is_ok_and(|authority| authority.port().is_some());
    match forwarded(request, "port") {
        Some(port) if !has_port && !matches!(port, "80" | "443") => format!("{host}:{port}"),
        _ => host.to_owned(),
    }
}

fn normalize(host: &str) -> String {
    host.trim().trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(headers: &[(&'static str, &str)]) -> Result<(), Rejection> {
        let mut request = Request::default();
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        Guard::new(["Broker.test".into(), "*.own.test".into()]).check(&request)
    }

    #[test]
    fn only_known_names_and_addresses_are_hosts() {
        for host in ["localhost:1", "10.0.0.1", "[::1]:1", "broker.TEST.:1", "a.own.test"] {
            assert_eq!(check(&[("host", host)]), Ok(()), "{host}");
        }
        for host in ["", "localhost.other.test", "127.0.0.1.other.test", "notown.test"] {
            assert_eq!(check(&[("host", host)]), Err(Rejection::Host), "{host}");
        }
        assert_eq!(check(&[]), Err(Rejection::Host));
    }

    #[test]
    fn a_page_behind_a_proxy_is_its_own_origin() {
        let origin = ("origin", "https://broker.test:8443");
        for proxied in [
            [("host", "broker.test"), ("x-forwarded-port", "8443")],
            [("host", "broker.test"), ("sec-fetch-site", "same-origin")],
            [("host", "10.0.0.1:1"), ("x-forwarded-host", "broker.test:8443, inner")],
            [("host", "10.0.0.1:1"), ("forwarded", "for=a;Host=\"broker.test:8443\"")],
        ] {
            assert_eq!(check(&[proxied[0], proxied[1], origin]), Ok(()), "{proxied:?}");
            assert_eq!(check(&[proxied[0], origin]), Err(Rejection::Origin), "{proxied:?}");
        }
        let rebound = [("origin", "http://other.test"), ("x-forwarded-host", "other.test")];
        assert_eq!(check(&[("host", "10.0.0.1"), rebound[0], rebound[1]]), Err(Rejection::Origin));
    }

    #[test]
    fn a_hidden_origin_passes_only_if_the_browser_calls_it_the_same() {
        let from = |site| {
            let (host, form) = (("host", "localhost:1"), ("sec-fetch-dest", "document"));
            check(&[host, form, ("origin", "null"), ("sec-fetch-site", site)]).is_ok()
        };
        assert_eq!(["same-origin", "same-site", "cross-site"].map(from), [true, false, false]);
    }

    #[test]
    fn another_site_may_only_link() {
        let (host, foreign) = (("host", "localhost:1"), ("sec-fetch-site", "cross-site"));
        assert_eq!(check(&[host, ("origin", "https://localhost:1")]), Ok(()));
        for origin in ["null", "http://localhost:2", "http://other.test"] {
            assert_eq!(check(&[host, ("origin", origin)]), Err(Rejection::Origin));
        }
        assert_eq!(check(&[host, foreign, ("sec-fetch-dest", "image")]), Err(Rejection::Origin));
        assert_eq!(check(&[host, foreign, ("sec-fetch-dest", "document")]), Ok(()));
    }
}
