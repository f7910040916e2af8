//! Requests to an identity provider: redirects, proxies and trust stores.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_properties::Properties;
use ringlane_reactor::{AddressReservation, Queue, Reactor, Task};
use ringlane_sasl::jaas::parse_config;
use ringlane_transport::{Acceptor, ProviderEndpoint, Stream};

use crate::pki::Pki;
use crate::world::{load, run};

const PROXY: &str = "http://a:b@10.0.0.1:3128";

type Log = Rc<RefCell<Vec<String>>>;

/// Logs the request's line, with a mark if it has the proxy's credentials. Returns its target.
async fn read_request(stream: &Stream, log: &Log) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push_str(str::from_utf8(&stream.read().await.unwrap()).unwrap());
    }
    let (line, _) = head.split_once(" HTTP/1.1").unwrap();
    let mark = if head.contains("Proxy-Authorization: Basic YTpi") { " +login" } else { "" };
    log.borrow_mut().push(format!("{line}{mark}"));
    line.split_once(' ').unwrap().1.to_owned()
}

/// Serves as a provider with TLS on port 443 and without on port 80. On port 3128 it is a proxy
/// that responds in the provider's place.
fn serve(reactor: &Reactor, port: u16, log: &Log) -> Task<()> {
    let address = AddressReservation::simulated(([10, 0, 0, 1], port).into());
    let (listener, log) = (reactor.listen(&address, 8).unwrap(), log.clone());
    reactor.spawn(Queue::Client, async move {
        let reactor = Reactor::current();
        let acceptor = Acceptor::new(load(&reactor, "keystore.location=/idp.pem").await.unwrap());
        loop {
            let socket = listener.accept().await.unwrap();
            let mut stream = Stream::from(socket.clone());
            let mut target = String::new();
            if port != 443 {
                target = read_request(&stream, &log).await;
            }
            if target.ends_with(":443") {
                stream.write_all(vec!["HTTP/1.1 200 OK\r\n\r\n".into()]).await.unwrap();
            }
            if port == 443 || target.ends_with(":443") {
                let deadline = &mut (reactor.now() + Duration::from_secs(5));
                let Ok(tls) = acceptor.accept(&reactor, socket, deadline).await else { continue };
                stream = tls.stream;
                target = read_request(&stream, &log).await;
            }
            let head = match target.split_once("?to=") {
                Some((_, to)) => format!("302 Found\r\nlocation: {to}"),
                None if target == "/loop" => "307 Again\r\nLocation: loop".to_owned(),
                None => "200 OK".to_owned(),
            };
            let response = format!("HTTP/1.1 {head}\r\nContent-Length: 4\r\n\r\nkeys");
            stream.write_all(vec![response.into()]).await.unwrap();
        }
    })
}

/// Returns the body or the error, and the requests that were made.
fn get(pki: &Pki, url: &'static str, proxy: &'static str, trust: &'static str) -> (String, String) {
    run(pki, async move |reactor| {
        let log = Log::default();
        let _servers = [80, 443, 3128].map(|port| serve(&reactor, port, &log));
        let settings = [("url", url), ("ringlane.sasl.oauthbearer.proxy.url", proxy)];
        let properties = Properties::from_iter(settings);
        let module = format!("M required ssl.truststore.location=\"/{trust}.crt\";");
        let module = &parse_config(&module).unwrap()[0];
        let endpoint = ProviderEndpoint::load(&reactor, &properties, "url", module).await.unwrap();
        let result = endpoint.get(&reactor).await.map(|body| String::from_utf8(body).unwrap());
        (result.unwrap_or_else(|error| error.to_string()), log.take().join(", "))
    })
}

#[test]
fn requests_follow_redirects_and_use_the_proxy() {
    let Some(pki) = Pki::new() else { return };
    pki.run("issue idp ca /CN=idp subjectAltName=IP:10.0.0.1,DNS:idp.test");
    for (url, proxy, requests) in [
        ("https://10.0.0.1/a?to=b", "", "GET /a?to=b, GET /b"),
        ("http://10.0.0.1?to=https://10.0.0.1/b", "", "GET /?to=https://10.0.0.1/b, GET /b"),
        ("https://idp.test/a", PROXY, "CONNECT idp.test:443 +login, GET /a"),
        ("http://idp.test/a", PROXY, "GET http://idp.test/a +login"),
    ] {
        assert_eq!(get(&pki, url, proxy, "ca"), ("keys".into(), requests.into()));
    }
    for (url, proxy, trust, cause) in [
        ("https://10.0.0.1/?to=http://10.0.0.1/", "", "ca", "from https: to http:"),
        ("http://10.0.0.1/loop", "", "ca", "more than 20 redirects"),
        ("https://other.test/", PROXY, "ca", "not valid for the host name other.test"),
        ("https://10.0.0.1/", "", "alice", "-Djavax.net.ssl.trustStore"),
    ] {
        let (error, _) = get(&pki, url, proxy, trust);
        assert!(error.contains(cause), "{url}: {error}");
    }
}
