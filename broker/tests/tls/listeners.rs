//! One broker with a listener for each security protocol.

use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::site::{AUTHORIZER, PLAIN, STORES, Site, logged, wait_for_log};
use crate::support::broker::{Launch, wait_until};
use crate::support::ports::free_ports;

const PROTOCOLS: [&str; 4] = ["SSL", "SASL_SSL", "SASL_PLAINTEXT", "PLAINTEXT"];

/// The first frames of a controller, and of a follower.
const CONTROLLER: &[u8] = b"\0\0\0\x06\x7fR\x01\x05\xff\xff\
    \0\0\0\x11\xff\xff\xff\xff\0\x07\0\x08\x01\0\0\xff\xff\xff\xff\0\0";
const FOLLOWER: &[u8] = b"\0\0\0\x06\x7fR\x01\x05\xff\xff\
    \0\0\0\x11\xff\xff\xff\xff\0\x07\0\x08\x03\0\0\xff\xff\xff\xff\0\0";

fn start(site: &Site, more: &str) -> Launch {
    let listeners = PROTOCOLS.map(|name| format!("{name}://127.0.0.1:0")).join(",");
    let settings = format!(
        "{STORES}listeners={listeners}
         sasl.enabled.mechanisms=PLAIN
         listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} user_alice=tulip;
         listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_alice=tulip;
         {more}"
    );
    site.start(&settings).0
}

fn address(node: &Launch, listener: &str) -> String {
    logged(node, &format!(" {listener} listens on "))
}

/// Sends `bytes`, and waits until the broker closes the connection for `cause`.
fn assert_closed(node: &Launch, listener: &str, bytes: &[u8], cause: &str) {
    let mut stream = TcpStream::connect(address(node, listener)).expect("it listens");
    stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a socket");
    stream.write_all(bytes).expect("it reads");
    stream.read_to_end(&mut Vec::new()).expect("it closes");
    wait_for_log(node, cause);
}

#[test]
fn records_travel_over_every_protocol_and_core_endpoint() {
    let Some(site) = Site::new() else { return };
    let spacing = std::thread::available_parallelism().map_or(64, |cpus| cpus.get() as u16) + 1;
    let ports = (free_ports(4 * spacing)..).step_by(spacing.into());
    let urls = PROTOCOLS.iter().zip(ports).map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
    let urls = urls.collect::<Vec<_>>().join(",");
    // Without the batch cache, a plaintext fetch sends ranges of files.
    let more = format!("listeners={urls}\nringlane.core.endpoints=true\nringlane.tail.bytes=0");
    let node = start(&site, &more);
    let lines = site.pki.run("seq -f %0999g 2000 | tee lines");
    for name in PROTOCOLS {
        let at = address(&node, name);
        site.run(&at, name, &format!("topic create {name} --partitions 1")).unwrap();
        let mut produce = site.command(&at, name, &format!("produce {name}"));
        produce.stdin(File::open(site.pki.0.join("lines")).unwrap());
        assert!(produce.output().unwrap().status.success());
        assert!(
            site.run(&at, name, &format!("consume {name} --from earliest -e")).unwrap() == lines
        );
    }
}

#[test]
fn a_command_that_is_rejected_says_why() {
    let Some(site) = Site::new() else { return };
    site.pki.run("ca other; issue stranger other /CN=alice");
    let node = start(&site, "");
    let wrong = format!("sasl.jaas.config={PLAIN} username=alice password=rose;");
    for (listener, setting, cause) in [
        ("SSL", "security.protocol=PLAINTEXT", "the listener requires TLS"),
        ("SSL", "security.protocol=SASL_SSL", "does not use SASL"),
        ("SSL", "ssl.truststore.location=other.crt", "not signed by a trusted CA"),
        ("SSL", "ssl.keystore.location=", "requires a client certificate"),
        ("SSL", "ssl.keystore.location=stranger.pem", "does not trust this side's certificate"),
        ("SSL", "ssl.keystore.location=nowhere", "client:7: ssl.keystore.location=nowhere"),
        ("PLAINTEXT", "security.protocol=SSL", "check that this listener uses SSL"),
        ("SASL_SSL", "security.protocol=SSL", "--command-config"),
        ("SASL_SSL", &wrong, "SASL_AUTHENTICATION_FAILED"),
    ] {
        site.write_client("client", &format!("security.protocol={listener}\n{setting}"));
        let error = site.run(&address(&node, listener), "client", "topic list").unwrap_err();
        assert!(error.contains(cause), "{setting}: {error}");
    }
    wait_for_log(&node, "the peer does not use TLS");
    site.write_client("client", "security.protocol=SASL_SSL\nssl.keystore.location=");
    site.run(&address(&node, "SASL_SSL"), "client", "topic list").expect("needs no certificate");
}

#[test]
fn the_mapped_subject_is_the_principal() {
    let Some(site) = Site::new() else { return };
    site.pki.run("issue bob ca /O=Shop/CN=bob");
    let rules = "ssl.principal.mapping.rules=RULE:^CN=(.*),O=Shop$/$1/U";
    let node = start(&site, &format!("{AUTHORIZER}\nsuper.users=User:ALICE\n{rules}"));
    let create = |user: &str| {
        site.write_client("client", &format!("ssl.keystore.location={user}.pem"));
        site.run(&address(&node, "SSL"), "client", &format!("topic create {user}"))
    };
    create("alice").unwrap();
    assert!(create("bob").unwrap_err().contains("AUTHORIZATION_FAILED"));
    create("node").unwrap_err();
    wait_for_log(&node, "no rule of ssl.principal.mapping.rules");
    assert_closed(&node, "PLAINTEXT", CONTROLLER, "User:ANONYMOUS lacks ClusterAction");
}

#[test]
fn an_empty_subject_is_no_principal_for_an_authorizer() {
    let Some(site) = Site::new() else { return };
    site.pki.run("issue nameless ca / subjectAltName=critical,DNS:a.test");
    let node = start(&site, AUTHORIZER);
    site.write_client("client", "ssl.keystore.location=nameless.pem");
    site.run(&address(&node, "SSL"), "client", "topic list").unwrap_err();
    wait_for_log(&node, "gives an empty user name");
}

#[test]
fn before_its_login_a_connection_gets_little_time_few_bytes_and_no_handshake() {
    let Some(site) = Site::new() else { return };
    let more = "ringlane.security.login.timeout.ms=1000\ninter.broker.listener.name=SSL";
    let node = start(&site, more);
    assert_closed(&node, "SSL", b"\x16\x03", "TLS handshake failed: not complete within");
    assert_closed(&node, "SASL_PLAINTEXT", CONTROLLER, "SASL");
    assert!(!node.log().contains("no SASL login within"));
    assert_closed(&node, "SASL_PLAINTEXT", b"\0\0", "no SASL login within");
    assert_closed(&node, "SASL_PLAINTEXT", b"\0\x08\0\x01", "over the limit of 524288");
    assert_closed(&node, "PLAINTEXT", FOLLOWER, "nodes must use the listener SSL");
}

#[test]
fn an_open_controller_listener_serves_no_replication_and_no_other_serves_raft() {
    let Some(site) = Site::new() else { return };
    let more = "listeners=SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0,QUORUM://127.0.0.1:0
        listener.security.protocol.map=SSL:SSL,PLAINTEXT:PLAINTEXT,QUORUM:PLAINTEXT
        controller.listener.names=QUORUM";
    let node = start(&site, more);
    assert_closed(&node, "QUORUM", FOLLOWER, "cannot be used for replication");
    assert_closed(&node, "PLAINTEXT", CONTROLLER, "must use controller.listener.names");
}

#[test]
fn a_command_renews_its_session_on_the_same_connection() {
    let Some(site) = Site::new() else { return };
    let node = start(&site, "connections.max.reauth.ms=2000");
    let at = address(&node, "SASL_SSL");
    site.run(&at, "SASL_SSL", "topic create t").unwrap();
    let mut producer = site.command(&at, "SASL_SSL", "produce t");
    let mut producer = producer.stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    wait_until("it has logged in again twice", || {
        writeln!(producer.stdin.as_ref()?, "record").unwrap();
        (super::renewal::metric(&node, "sasl_reauthentications_total") >= 2).then_some(())
    });
    assert!(producer.wait().unwrap().success());
}

#[test]
fn a_renegotiation_is_refused_at_once() {
    let Some(site) = Site::new() else { return };
    let node = start(&site, "");
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-tls1_2", "-cert", "alice.pem", "-connect", &address(&node, "SSL")]);
    openssl.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut client = openssl.current_dir(&site.pki.0).spawn().unwrap();
    // The input stays open, so only the broker's alert can end the client.
    client.stdin.as_mut().unwrap().write_all(b"R\n").unwrap();
    wait_until("the client has the refusal", || client.try_wait().unwrap());
    let errors = String::from_utf8(client.wait_with_output().unwrap().stderr).unwrap();
    assert!(errors.contains("no renegotiation"), "{errors}");
}
