//! Every store format loads, and damaged stores give errors.

use std::path::Path;

use ringlane_reactor::Rng;

use crate::pki::Pki;
use crate::world::{assert_fails, handshake, load, run};

#[test]
fn stores_from_openssl_load() {
    let pki = Pki::new();
    pki.run(
        "openssl genrsa -out rsa.key 2048; issue rsa ca /CN=rsa
         openssl genpkey -algorithm ed25519 -out ed.key; issue ed ca /CN=ed
         openssl ecparam -genkey -name secp384r1 -out ec.key; issue ec ca /CN=ec
         issue sub ca /CN=sub basicConstraints=CA:TRUE; issue leaf sub /CN=leaf",
    );
    let pem = "cat rsa.crt; openssl";
    let key = "-in rsa.key -passout pass:secret";
    let p12 = "openssl pkcs12 -export -in leaf.pem -certfile sub.crt -passout pass:secret";
    for script in [
        "cat ed.pem".to_owned(),
        "cat ec.pem".to_owned(),
        "cat ca.crt sub.crt leaf.pem".to_owned(),
        r"printf '\357\273\277'; sed 's/$/\r/' rsa.pem".to_owned(),
        format!("{pem} rsa -traditional -in rsa.key"),
        format!("{pem} rsa -traditional -aes256 {key}"),
        format!("{pem} rsa -traditional -des3 {key}"),
        format!("{pem} pkcs8 -topk8 {key}"),
        format!("{pem} pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1 {key}"),
        format!("{pem} pkcs8 -topk8 -v1 PBE-SHA1-3DES {key}"),
        format!("{pem} pkcs8 -topk8 -v1 PBE-MD5-DES -provider legacy -provider default {key}"),
        p12.to_owned(),
        format!("{p12} -legacy"),
    ] {
        pki.run(&format!("({script}) > store"));
        let server = "keystore.location=/store;key.password=";
        assert_eq!(handshake(&pki, &format!("{server}secret"), ""), Ok(None), "{script}");
        if script.contains("secret") {
            assert_fails(&pki, &format!("{server}wrong"), "", ".password");
        }
    }
    pki.run(
        "openssl x509 -in ca.crt -outform DER -out ca.der
         openssl pkcs12 -export -nokeys -in ca.crt -passout pass: -out ca.p12",
    );
    for client in ["truststore.location=/ca.der", "truststore.location=/ca.p12"] {
        assert_eq!(handshake(&pki, "keystore.location=/node.pem", client), Ok(None));
    }
}

#[test]
fn pem_may_stand_in_the_settings_on_one_line() {
    let pki = Pki::new();
    let [key, chain, ca] =
        ["node.key", "node.crt", "ca.crt"].map(|file| pki.run(&format!("xargs < {file}")));
    let server = format!("keystore.key={key};keystore.certificate.chain={chain}");
    let client = format!("truststore.location=;truststore.certificates={ca}");
    assert_eq!(handshake(&pki, &server, &client), Ok(None));
    assert_fails(&pki, &format!("{server};truststore.certificates={ca}"), "", "is set, too");
}

#[test]
fn stores_from_keytool_load() {
    for (format, algorithm, key_password) in [("JKS", "EC", "another"), ("PKCS12", "RSA", "secret")]
    {
        let pki = Pki::new();
        let store = format!("-storetype {format} -storepass secret");
        let keys = format!("{store} -keystore keys -alias node -keypass {key_password}");
        // Before OpenSSL 3.2, this common recipe makes an X.509 version 1 certificate.
        pki.run(&format!(
            "keytool -genkeypair {keys} -keyalg {algorithm} -dname CN=localhost
             keytool -certreq {keys} | openssl x509 -req -CA ca.crt -CAkey ca.key > signed
             cat signed ca.crt | keytool -importcert {keys}
             keytool -importcert {store} -keystore trust -file ca.crt"
        ));
        let both = format!(
            "keystore.location=/keys;keystore.password=secret;key.password={key_password};\
             truststore.location=/trust;truststore.password=secret;client.auth=required"
        );
        assert_eq!(handshake(&pki, &both, &both), Ok(Some("CN=localhost".into())), "{format}");
        assert_fails(&pki, &format!("{both};keystore.password=x"), "", "ssl.keystore.password");
        assert_fails(&pki, &format!("{both};keystore.location=/trust"), "", "no private key");
        if format == "JKS" {
            assert_fails(&pki, &format!("{both};key.password=x"), "", "ssl.key.password");
            fuzz(&pki, "/keys", "keystore.location=/damaged;key.password=another");
        }
    }
}

#[test]
fn an_unusable_store_is_explained() {
    let pki = Pki::new();
    pki.run(
        "cat node.key alice.crt > mixed; head -c 400 node.pem > cut; : > empty
         openssl genrsa -out weak.key 1024; issue weak ca /CN=weak",
    );
    for (file, cause) in [
        ("missing", "cannot be read"),
        ("empty", "is not a PEM, PKCS#12 or JKS store"),
        ("cut", "is damaged or incomplete PEM"),
        ("mixed", "no certificate matches the private key"),
        ("weak.pem", "the private key is unsupported"),
    ] {
        let server = format!("keystore.location=/{file}");
        assert_fails(&pki, &server, "", &format!("ssl.{server}: {cause}"));
    }
}

#[test]
fn damaged_stores_cause_no_panic() {
    let pki = Pki::new();
    pki.run(
        "key='-in node.key -passout pass:secret'
         openssl pkcs8 -topk8 -iter 1 $key | cat - node.crt > pbes2
         openssl pkcs8 -topk8 -iter 1 -v1 PBE-SHA1-3DES $key | cat - node.crt > pbes1
         openssl ec -aes128 $key | cat - node.crt > traditional
         openssl pkcs12 -export -nomac -keypbe NONE -certpbe NONE -in node.pem -passout pass: >p12",
    );
    for file in ["/node.pem", "/pbes2", "/pbes1", "/traditional", "/p12"] {
        fuzz(&pki, file, "keystore.location=/damaged;key.password=secret");
    }
}

/// Loads seeded mutations of `file`.
fn fuzz(pki: &Pki, file: &'static str, settings: &'static str) {
    run(pki, async move |reactor| {
        let (disk, mut rng) = (reactor.disk(), Rng::new(7));
        let whole = disk.read(Path::new(file), 1 << 20).await.unwrap();
        for _ in 0..400 {
            let mut bytes = whole.clone();
            let [at, from] = [(); 2].map(|()| rng.below(whole.len() as u64) as usize);
            match rng.below(5) {
                0 => bytes.truncate(at),
                1 => bytes[at] = rng.next_u64() as u8,
                2 => drop(bytes.drain(at.min(from)..at.max(from))),
                _ => bytes[at] = whole[from],
            }
            disk.replace(Path::new("/damaged"), &bytes).await.unwrap();
            if let Err(error) = load(&reactor, settings).await {
                assert!(error.to_string().starts_with("ssl.keystore.location="), "{error}");
            }
        }
    });
}
