//! An HTTP proxy: its address, the hosts that bypass it, and CONNECT tunnels (RFC 9110, 9.3.6).
//!
//! An `https:` request goes through [`Proxy::tunnel`]. A plain `http:` request goes over
//! [`Proxy::connect`], with its absolute URL as the target and with [`Proxy::authorization`].

use std::net::IpAddr;
use std::time::Duration;
use std::{fmt, io};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Uri;
use httparse::{EMPTY_HEADER, Status};
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use ringlane_properties::Secret;
use ringlane_reactor::{Reactor, Stream as Socket};

use crate::tcp;

const HEAD_BYTES_MAX: usize = 64 << 10;

/// Why a proxy's URL is unusable. It never quotes the URL, which may hold a password.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidProxy {
    /// The URL names SOCKS, or TLS to the proxy itself.
    #[error("only http: proxies are supported; they also carry https: requests")]
    Scheme,
    /// The host or the port is missing or malformed.
    #[error("expected a proxy as http://[USER:PASSWORD@]HOST[:PORT]")]
    Address,
}

/// An HTTP proxy. `Display` shows its host and port, without credentials.
#[derive(Clone, Debug)]
pub struct Proxy {
    host: String,
    port: u16,
    authorization: Option<Secret>,
    no_proxy: Vec<String>,
}

impl Proxy {
    /// Parses `[http://][USER[:PASSWORD]@]HOST[:PORT]`. The credentials are percent-encoded, and
    /// the default port is 80.
    ///
    /// # Errors
    /// If the URL has another scheme, a path, or no valid host and port.
    pub fn parse(url: &str) -> Result<Self, InvalidProxy> {
        let rest = match url.trim().split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
            Some(_) => return Err(InvalidProxy::Scheme),
            None => url.trim(),
        };
        let (login, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let address = address.trim_end_matches('/');
        let uri: Uri = format!("http://{address}").parse().map_err(|_| InvalidProxy::Address)?;
        let host = uri.host().filter(|host| !host.is_empty()).ok_or(InvalidProxy::Address)?;
        let port = match address.strip_prefix(host) {
            Some("") => Some(80),
            rest => rest.and_then(|rest| rest.strip_prefix(':')?.parse().ok()),
        };
        let port = port.filter(|port| *port > 0).ok_or(InvalidProxy::Address)?;
        let host = host.trim_matches(['[', ']']).to_owned();
        let proxy = Self { host, port, authorization: None, no_proxy: Vec::new() };
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let [user, password] =
            [user, password].map(|it| percent_decode_str(it).decode_utf8_lossy());
        Ok(if login.is_empty() { proxy } else { proxy.with_credentials(&user, &password) })
    }

    /// Logs in to the proxy with HTTP Basic.
    #[must_use]
    pub(crate) fn with_credentials(self, user: &str, password: &str) -> Self {
        let basic = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        Self { authorization: Some(Secret::new(basic)), ..self }
    }

    /// Adds hosts that are reached directly, as in `NO_PROXY`: separated by commas or spaces, each
    /// `*`, a domain with its subdomains, an address or a CIDR block, optionally with `:PORT`.
    #[must_use]
    pub fn with_no_proxy(mut self, list: &str) -> Self {
        for entry in list.split([',', ' ', '\t']).filter(|entry| !entry.is_empty()) {
            let entry = entry.trim_start_matches('.').to_ascii_lowercase();
            self.no_proxy.extend([format!("*.{entry}"), entry]);
        }
        self
    }

    /// Adds hosts that are reached directly, as in Java's `http.nonProxyHosts`: separated by `|`,
    /// each a whole name that may begin or end with `*`.
    #[must_use]
    pub(crate) fn with_non_proxy_hosts(mut self, list: &str) -> Self {
        let entries = list.split('|').map(str::trim).filter(|entry| !entry.is_empty());
        self.no_proxy.extend(entries.map(str::to_ascii_lowercase));
        self
    }

    /// Whether a connection to `host` and `port` goes through this proxy.
    pub fn applies_to(&self, host: &str, port: u16) -> bool {
        let host = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
        !self.no_proxy.iter().any(|entry| is_match(entry, &host, port))
    }

    /// The value of the `Proxy-Authorization` header, if the proxy has credentials.
    pub fn authorization(&self) -> Option<&Secret> {
        self.authorization.as_ref()
    }

    /// Connects to the proxy itself. `timeout` applies to each step.
    ///
    /// # Errors
    /// As [`tcp::connect`], with the proxy's address in the message.
    pub async fn connect(&self, reactor: &Reactor, timeout: Duration) -> io::Result<Socket> {
        let socket = tcp::connect(reactor, &self.host, self.port, timeout, timeout).await;
        socket.map_err(|error| self.error(&error))
    }

    /// Returns a socket whose other end is `host`, which the proxy looks up. The client must speak
    /// first on it, as in TLS and HTTP. `timeout` applies to each step.
    ///
    /// # Errors
    /// As [`Proxy::connect`]; `PermissionDenied` if the proxy responds with 403 or 407.
    pub async fn tunnel(
        &self,
        reactor: &Reactor,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> io::Result<Socket> {
        if !host.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "invalid host name"));
        }
        let socket = self.connect(reactor, timeout).await?;
        let target = authority(host.trim_matches(['[', ']']), port);
        let login = self.authorization().map(Secret::expose);
        let login = login.map(|it| format!("Proxy-Authorization: {it}\r\n")).unwrap_or_default();
        let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{login}\r\n");
        let exchange = async {
            socket.write_all(vec![request.into()]).await?;
            let mut received = Vec::new();
            while !is_established(&received, &target)? {
                let chunk = socket.read().await?;
                if chunk.is_empty() {
                    let text = "the connection closed before the response to CONNECT";
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
                }
                received.extend_from_slice(&chunk);
            }
            Ok(())
        };
        let established = tcp::within(reactor, timeout, "CONNECT", exchange).await;
        established.map_err(|error| self.error(&error))?;
        Ok(socket)
    }

    fn error(&self, cause: &io::Error) -> io::Error {
        io::Error::new(cause.kind(), format!("proxy {self}: {cause}"))
    }
}

impl fmt::Display for Proxy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&authority(&self.host, self.port))
    }
}

fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn is_match(entry: &str, host: &str, port: u16) -> bool {
    let is_address = entry.parse::<IpAddr>().is_ok() || entry.parse::<IpNet>().is_ok();
    let pattern = match entry.rsplit_once(':').map(|(name, port)| (name, port.parse::<u16>())) {
        Some((name, Ok(only))) if !is_address && only == port => name,
        _ => entry,
    };
    let pattern = pattern.trim_matches(['[', ']']);
    let block = pattern.parse::<IpNet>().or_else(|_| pattern.parse::<IpAddr>().map(IpNet::from));
    if let Ok(block) = block {
        return host.parse::<IpAddr>().is_ok_and(|address| block.contains(&address));
    }
    match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        (Some(_), Some(_)) => host.contains(pattern.trim_matches('*')),
        (Some(end), None) => host.ends_with(end),
        (None, Some(start)) => host.starts_with(start),
        (None, None) => host == pattern.trim_end_matches('.'),
    }
}

/// Parses all bytes received so far. `false` means that more are needed.
fn is_established(received: &[u8], target: &str) -> io::Result<bool> {
    let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
    if received.len() > HEAD_BYTES_MAX {
        return Err(invalid("the response to CONNECT is larger than 64 KiB"));
    }
    let mut rest = received;
    loop {
        let mut headers = [EMPTY_HEADER; 128];
        let mut head = httparse::Response::new(&mut headers);
        let parsed = head.parse(rest).map_err(|_| invalid("the response is not HTTP/1.1"))?;
        let Status::Complete(length) = parsed else { return Ok(false) };
        rest = &rest[length..];
        let status = head.code.unwrap_or_default();
        let (kind, remedy) = match status {
            100..200 => continue,
            200..300 if rest.is_empty() => return Ok(true),
            200..300 => return Err(invalid("data arrived before the tunnel's first request")),
            403 => (io::ErrorKind::PermissionDenied, "; allow this host in the proxy"),
            407 => (io::ErrorKind::PermissionDenied, "; check the proxy's user and password"),
            _ => (io::ErrorKind::ConnectionRefused, ""),
        };
        let text = format!("CONNECT {target} failed with HTTP status {status}{remedy}");
        return Err(io::Error::new(kind, text));
    }
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::sim::{Options, Simulation};
    use ringlane_reactor::{AddressReservation, Queue};

    use super::*;

    #[test]
    fn a_url_gives_the_address_and_the_credentials() {
        for (url, address, authorization) in [
            ("proxy.test", "proxy.test:80", None),
            ("HTTP://[::1]:3128/", "[::1]:3128", None),
            ("http://a:b%40c@proxy.test:8", "proxy.test:8", Some("Basic YTpiQGM=")),
            ("a:b@c@proxy.test:8", "proxy.test:8", Some("Basic YTpiQGM=")),
        ] {
            let proxy = Proxy::parse(url).unwrap();
            assert_eq!(proxy.to_string(), address);
            assert_eq!(proxy.authorization().map(Secret::expose), authorization);
        }
        for url in ["", "http://", "a:", "a:0", "a:99999", "a:1/path", "a b", "u@"] {
            assert_eq!(Proxy::parse(url).unwrap_err(), InvalidProxy::Address, "{url}");
        }
        assert_eq!(Proxy::parse("socks5://a:1").unwrap_err(), InvalidProxy::Scheme);
    }

    #[test]
    fn listed_hosts_bypass_the_proxy() {
        let proxy = || Proxy::parse("proxy.test").unwrap();
        let unix = proxy().with_no_proxy("A.test, .b.test,c.test:443,d.test:1,10.0.0.0/8,::1");
        for host in ["a.test", "x.a.test.", "b.test", "x.c.test", "10.1.2.3", "[::1]"] {
            assert!(!unix.applies_to(host, 443), "{host}");
        }
        for host in ["xa.test", "a.test.x", "d.test", "11.0.0.1", "::2"] {
            assert!(unix.applies_to(host, 443), "{host}");
        }
        assert!(!proxy().with_no_proxy("*").applies_to("a", 1));
        let java = proxy().with_non_proxy_hosts("a.test|*.b.test|127.*|[::1]");
        let direct = ["a.test", "x.a.test", "x.b.test", "b.test", "127.0.0.1", "::1"]
            .map(|host| !java.applies_to(host, 443));
        assert_eq!(direct, [true, false, true, false, true, true]);
    }

    /// Opens a tunnel through a proxy that sends `response` in single bytes.
    async fn tunnel(reactor: Reactor, response: &'static str) -> io::Result<()> {
        let address = ([10, 0, 0, 1], 3128).into();
        let listener = reactor.listen(&AddressReservation::simulated(address), 1).unwrap();
        let _proxy = reactor.spawn(Queue::Client, async move {
            let (peer, mut request) = (listener.accept().await.unwrap(), Vec::new());
            while !request.ends_with(b"\r\n\r\n") {
                request.extend_from_slice(&peer.read().await.unwrap());
            }
            let expected = "CONNECT s3.test:443 HTTP/1.1\r\nHost: s3.test:443\r\n\
                            Proxy-Authorization: Basic YTpi\r\n\r\n";
            assert_eq!(request, expected.as_bytes());
            for byte in response.bytes() {
                peer.write_all(vec![vec![byte].into()]).await.unwrap();
            }
            drop(peer.read().await);
        });
        let proxy = Proxy::parse("http://a:b@10.0.0.1:3128").unwrap();
        proxy.tunnel(&reactor, "s3.test", 443, Duration::from_secs(5)).await.map(drop)
    }

    #[test]
    fn a_tunnel_opens_only_after_a_success() {
        for (response, expected) in [
            ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\nVia: x\r\n\r\n", Ok(())),
            ("HTTP/1.1 407 No\r\n\r\n", Err(io::ErrorKind::PermissionDenied)),
            ("HTTP/1.1 502 No\r\n\r\n", Err(io::ErrorKind::ConnectionRefused)),
            ("HTTP/1.1 200 OK\r\n", Err(io::ErrorKind::TimedOut)),
            ("S", Err(io::ErrorKind::InvalidData)),
        ] {
            let mut simulation = Simulation::new(Options::seed(1));
            let host = simulation.host("host", [10, 0, 0, 1].into(), 1);
            let result = simulation.block_on(host, move |reactor| tunnel(reactor, response));
            assert_eq!(result.map_err(|error| error.kind()), expected, "{response}");
        }
    }
}
