//! Trust stores of any size and mix, and the settings that restrict what they admit.

use std::sync::Arc;
use std::time::Duration;

use ringlane_reactor::{AddressReservation, Queue, Reactor};
use ringlane_transport::Acceptor;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, ClientConnection, RootCertStore, SignatureScheme};
use x509_parser::asn1_rs::FromDer;
use x509_parser::x509::X509Name;

use crate::pki::Pki;
use crate::world::{assert_fails, handshake, load, run};

const SERVER: &str = "keystore.location=/node.pem;client.auth=required";

/// A client without a certificate, which reports the names in the server's request for one.
#[derive(Debug)]
struct Asked(std::sync::mpsc::Sender<Vec<String>>);

impl ResolvesClientCert for Asked {
    fn resolve(&self, names: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let names = names.iter().map(|der| X509Name::from_der(der).unwrap().1.to_string());
        self.0.send(names.collect()).unwrap();
        None
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Returns the names that a server with the trust store `/trust` sends, sorted.
fn named_issuers(pki: &Pki) -> Vec<String> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(pki.0.join("ca.crt")).unwrap()).unwrap();
    let (sender, asked) = std::sync::mpsc::channel();
    let config =
        ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let config =
        config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let config = config.with_client_cert_resolver(Arc::new(Asked(sender)));
    let mut client = ClientConnection::new(config.into(), "localhost".try_into().unwrap()).unwrap();
    run(pki, async move |reactor| {
        let context = load(&reactor, &format!("{SERVER};truststore.location=/trust")).await;
        let (acceptor, address) = (Acceptor::new(context.unwrap()), ([10, 0, 0, 1], 9093).into());
        let listener = reactor.listen(&AddressReservation::simulated(address), 1).unwrap();
        let mut deadline = reactor.now() + Duration::from_secs(5);
        let _server = reactor.spawn(Queue::Client, async move {
            acceptor.accept(&Reactor::current(), listener.accept().await?, &mut deadline).await
        });
        let (socket, mut hello) = (reactor.connect(address).await.unwrap(), Vec::new());
        client.write_tls(&mut hello).unwrap();
        socket.write_all(vec![hello.into()]).await.unwrap();
        while client.is_handshaking() {
            let chunk = socket.read().await.unwrap();
            let mut rest = &chunk[..];
            assert!(!rest.is_empty(), "the server has closed the connection");
            while !rest.is_empty() {
                client.read_tls(&mut rest).unwrap();
                client.process_new_packets().unwrap();
            }
        }
    });
    let mut names = asked.try_recv().expect("a request for a certificate");
    names.sort();
    names
}

#[test]
fn a_mixed_trust_store_names_its_cas_and_the_issuers_of_pinned_certificates() {
    let Some(pki) = Pki::new() else { return };
    pki.run("ca other; issue partner other /CN=partner; cat ca.crt partner.crt ca.crt > trust");
    assert_eq!(named_issuers(&pki), ["CN=ca", "CN=other", "CN=partner"]);
}

#[test]
fn a_large_trust_store_is_named_while_it_fits_javas_limit() {
    let Some(pki) = Pki::new() else { return };
    // Each name has about 450 bytes.
    let add = |range: &str| {
        pki.run(&format!(
            "unit=/OU=$(printf %064d 0)
             for n in $(seq {range}); do
                 openssl req -x509 -key ca.key -subj $unit$unit$unit$unit$unit$unit/CN=$n >> trust
             done"
        ))
    };
    pki.run("cp ca.crt trust");
    add("1 66");
    assert_eq!(named_issuers(&pki).len(), 67);
    let server = format!("{SERVER};truststore.location=/trust");
    assert!(handshake(&pki, &server, "keystore.location=/alice.pem").is_ok());
    add("67 75");
    assert_eq!(named_issuers(&pki), [""; 0]);
    assert!(handshake(&pki, &server, "keystore.location=/alice.pem").is_ok());
}

#[test]
fn any_number_of_trusted_cas_may_have_the_same_name() {
    let Some(pki) = Pki::new() else { return };
    // A certificate of version 1 has no key identifier that would tell its CA.
    pki.run(
        "for n in $(seq 40); do ca old$n -subj /CN=ca; done; cat old*.crt ca.crt > trust
         openssl x509 -req -in alice.csr -CA ca.crt -CAkey ca.key | cat - alice.key > bare.pem",
    );
    for client in ["alice", "bare"] {
        let server = format!("{SERVER};truststore.location=/trust");
        let subject = handshake(&pki, &server, &format!("keystore.location=/{client}.pem"));
        assert_eq!(subject, Ok(Some("CN=alice,O=Shop".into())));
    }
}

#[test]
fn the_constraints_of_a_trusted_ca_apply_unless_they_are_turned_off() {
    let Some(pki) = Pki::new() else { return };
    pki.run(
        "ca narrow -addext 'nameConstraints=critical,permitted;DNS:elsewhere'
         issue listed narrow /CN=listed
         issue evading narrow /CN=localhost basicConstraints=CA:FALSE",
    );
    for name in ["listed", "evading"] {
        let (server, client) =
            (format!("keystore.location=/{name}.pem"), "truststore.location=/narrow.crt");
        let strict = |value| format!("{client};ringlane.ssl.strict.name.constraints={value}");
        assert_eq!(handshake(&pki, &server, &strict(false)), Ok(None));
        assert_fails(&pki, &server, &strict(true), "name constraints");
        assert_fails(&pki, &server, client, "name constraints");
    }
}

#[test]
fn by_default_sha_1_and_violations_of_readable_constraints_are_refused() {
    let Some(pki) = Pki::new() else { return };
    let rows = [
        ("sign=-sha1; leaf", Some("SHA1withECDSA")),
        ("sign=-sha1; root P-256; leaf", None),
        ("sub nameConstraints=$BLANK; leaf $SAN=DNS:b.test", Some("name constraints")),
        ("sub nameConstraints=$BLANK; leaf $SAN=DNS:a.test,IP:10.0.0.1", None),
        ("root P-256 nameConstraints=critical,$BLANK; leaf $SAN=DNS:a.test", None),
        ("sub \"$ONLY;otherName:$UPN:@a.test\"; pin; leaf \"$SAN=otherName:$UPN:b@a.test\"", None),
    ];
    for (index, (script, cause)) in rows.into_iter().enumerate() {
        pki.run(&format!("{}start row{index}; {script}", crate::java::FUNCTIONS));
        let server = format!("{SERVER};truststore.location=/row{index}.trust");
        let client = format!("keystore.location=/row{index}.pem");
        match cause {
            Some(cause) => assert_fails(&pki, &server, &client, cause),
            None => _ = handshake(&pki, &server, &client).expect(script),
        }
    }
}

#[test]
fn client_certificates_need_a_trust_store() {
    let Some(pki) = Pki::new() else { return };
    run(&pki, async |reactor| {
        for (mode, is_refused) in [("required", true), ("requested", true), ("none", false)] {
            let settings = format!("{SERVER};truststore.location=;client.auth={mode}");
            let error = load(&reactor, &settings).await.err().map(|error| error.to_string());
            assert_eq!(
                error.is_some_and(|it| it.contains("every public CA")),
                is_refused,
                "{mode}"
            );
        }
    });
}

#[test]
fn a_setting_disables_keys_and_hashes_on_both_sides() {
    let Some(pki) = Pki::new() else { return };
    let disable = |list| format!("ringlane.ssl.disabled.algorithms={list}");
    let (server, client) =
        (|list| format!("{SERVER};{}", disable(list)), "keystore.location=/alice.pem");
    assert!(handshake(&pki, &server("SHA1, EC keySize < 256"), client).is_ok());
    let cause = r#"SHA256withECDSA, which is disabled by "SHA256" in ringlane.ssl.disabled"#;
    assert_fails(&pki, &server("SHA256"), client, cause);
    assert_fails(&pki, SERVER, &disable("EC keySize < 384"), "an EC key of 256 bits");
    assert_fails(&pki, &server("SHA_1"), client, "SHA_1 is not a certificate");
    assert_fails(&pki, SERVER, "jdk.certpath.disabledAlgorithms=SHA256", "which is disabled");
}
