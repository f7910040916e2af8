//! Stores that change while the broker runs.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use super::site::{AUTHORIZER, STORES, Site, logged, wait_for_log};
use crate::support::broker::{Launch, wait_until};

const EXPIRY: &str = "tls_certificate_expiry_timestamp_seconds{listener=\"SSL\"}";
const FAILING: &str = "tls_reload_failing{listener=\"SSL\"}";

/// Makes `expired.pem`. `openssl x509` cannot set a date in the past in every version.
const EXPIRED: &str = "
    printf '[ca]\\ndatabase=index\\nserial=serial\\npolicy=any\\n[any]\\nCN=supplied\\n' > ca.cnf
    : > index
    openssl ca -batch -config ca.cnf -name ca -cert ca.crt -keyfile ca.key -md sha256 -outdir . \\
        -rand_serial -extfile node.ext -startdate 200101000000Z -enddate 210101000000Z \\
        -in node.csr -out expired.crt
    cat expired.crt node.key > expired.pem";

pub(crate) fn metric(node: &Launch, name: &str) -> i64 {
    let mut stream = TcpStream::connect(logged(node, "metrics: http://")).expect("it listens");
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("it reads");
    let mut page = String::new();
    stream.read_to_string(&mut page).expect("text");
    let value = page.lines().find_map(|line| line.strip_prefix(&format!("ringlane_{name} ")));
    value.expect(name).parse().expect("a number")
}

/// Returns the certificate that OpenSSL's client gets.
fn served(site: &Site, address: &str) -> String {
    site.pki.run(&format!("openssl s_client -connect {address} -cert alice.pem | openssl x509"))
}

#[test]
fn a_bad_renewal_keeps_the_old_certificate_and_a_good_one_replaces_it() {
    let Some(site) = Site::new() else { return };
    site.pki.run(EXPIRED);
    site.pki.run(
        "head -c 400 node.pem > cut.pem; ca other; issue foreign other /CN=node
         issue moved ca /CN=node subjectAltName=DNS:elsewhere; issue renewed ca /CN=node '' 20",
    );
    let (node, at) = site.start(&format!("{STORES}listeners=SSL://127.0.0.1:0\n{AUTHORIZER}"));
    let expiry = metric(&node, EXPIRY);
    for (name, cause) in [
        ("missing", "cannot be read"),
        ("cut", "damaged or incomplete"),
        ("expired", "expired on 2021-01-01"),
        ("foreign", "not signed by a trusted CA"),
        ("moved", "not valid for the host name 127.0.0.1"),
        ("alice", "ssl.allow.dn.changes"),
    ] {
        site.pki.run(&format!("ln -sf {name}.pem node.pem"));
        wait_for_log(&node, cause);
        assert_eq!(served(&site, &at), site.pki.run("cat node.crt"), "{name}");
        assert_eq!((metric(&node, EXPIRY), metric(&node, FAILING)), (expiry, 1));
    }
    site.pki.run("ln -sf renewed.pem node.pem");
    wait_until("the expiry is later", || (metric(&node, EXPIRY) > expiry).then_some(()));
    assert_eq!(metric(&node, FAILING), 0);
    // Connections land on any shard.
    (0..6).for_each(|_| assert_eq!(served(&site, &at), site.pki.run("cat renewed.crt")));

    site.write_client("foreign", "ssl.keystore.location=foreign.pem");
    site.run(&at, "foreign", "topic list").unwrap_err();
    site.pki.run("cat other.crt >> ca.crt");
    wait_until("the added CA is trusted", || site.run(&at, "foreign", "topic list").ok());
}

#[test]
fn a_node_without_a_usable_certificate_does_not_start() {
    let Some(site) = Site::new() else { return };
    site.pki.run(EXPIRED);
    for (file, cause) in [("", "needs a key store"), ("expired.pem", "expired on 2021-01-01")] {
        let settings = format!("listeners=SSL://127.0.0.1:0\nssl.keystore.location={file}");
        let (status, log) = site.launch(1, &settings).ended();
        assert!(!status.success() && log.contains(cause), "{log}");
    }
}

#[test]
fn a_certificate_that_leaves_the_trust_store_loses_its_connections() {
    let Some(site) = Site::new() else { return };
    site.pki.run("ca other; issue guest other /CN=guest; cat ca.crt other.crt > trust");
    let (node, at) = site.start(&format!(
        "{STORES}listeners=SSL://127.0.0.1:0\nssl.truststore.location=trust
         ringlane.rest.listener=https://127.0.0.1:0\nlistener.name.https.ssl.client.auth=required"
    ));
    let rest = logged(&node, "rest: https://");
    let connect = |address: &str, user: &str| {
        let mut client = Command::new("openssl");
        client.args(["s_client", "-connect", address, "-cert", &format!("{user}.pem")]);
        client.current_dir(&site.pki.0).stdin(Stdio::piped()).stderr(Stdio::null());
        client.stdout(Stdio::piped()).spawn().expect("OpenSSL starts")
    };
    let [mut kept, kafka, mut http] =
        [(&at, "alice"), (&at, "guest"), (&rest, "guest")].map(|(at, user)| connect(at, user));
    wait_until("both have logged in", || {
        (metric(&node, "tls_handshakes_total") == 2).then_some(())
    });
    let request = b"GET /topics HTTP/1.1\r\nHost: localhost\r\n\r\n";
    http.stdin.as_mut().expect("a pipe").write_all(request).expect("it reads");
    let mut lines = BufReader::new(http.stdout.as_mut().expect("a pipe")).lines();
    assert!(lines.any(|line| line.is_ok_and(|line| line.starts_with("HTTP/1.1"))));
    site.pki.run("cp ca.crt next; mv next trust");
    for mut client in [kafka, http] {
        wait_until("the connection is closed", || client.try_wait().expect("a child"));
    }
    wait_for_log(&node, "the new trust store rejects its certificate");
    assert!(kept.try_wait().expect("a child").is_none());
    drop(kept.stdin.take());
    kept.wait().expect("a child");
}
