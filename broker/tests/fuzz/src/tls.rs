//! Certificate chains, and key stores and trust stores in every format.

use std::fs;
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::signature::Ed25519KeyPair;
use ringlane_properties::Properties;
use ringlane_reactor::sim::{Options, Simulation};
use ringlane_transport::{TlsContext, TlsRole, TlsSource};
use x509_parser::parse_x509_certificate;

use crate::pki::{Pki, is_installed};

/// Stands between the certificates of an input.
const SEPARATOR: u8 = 0xfe;
const SEPARATOR_BYTES: usize = 8;

/// One key signs, and is certified by, every certificate. It is fixed so that inputs replay.
const KEY_SEED: [u8; 32] = [7; 32];
static KEY: LazyLock<Ed25519KeyPair> =
    LazyLock::new(|| Ed25519KeyPair::from_seed_unchecked(&KEY_SEED).expect("32 bytes"));

/// The AlgorithmIdentifier of Ed25519 (RFC 8410).
const ED25519: &[u8] = &[0x30, 5, 6, 3, 0x2b, 0x65, 0x70];

/// 2100-01-01, when the seeds are valid.
const NOW_MS: i64 = 4_102_444_800_000;

/// The input is the unsigned parts of a leaf, its intermediates and a trusted CA. They are signed
/// here, or no mutation would reach the checks of names, constraints and policies.
pub(crate) fn check_chain(input: &[u8]) -> bool {
    let (mut chain, mut rest) = (Vec::new(), input);
    let is_separator = |window: &[u8]| window == [SEPARATOR; SEPARATOR_BYTES];
    while let Some(end) = rest.windows(SEPARATOR_BYTES).position(is_separator) {
        chain.push(sign(&rest[..end]));
        rest = &rest[end + SEPARATOR_BYTES..];
    }
    let (key, chain, ca) = (key_pem(), chain.concat(), sign(rest));
    let settings = [
        ("ssl.keystore.key", key.as_str()),
        ("ssl.keystore.certificate.chain", &chain),
        ("ssl.truststore.certificates", &ca),
        ("ssl.client.auth", "required"),
    ];
    let Some(context) = load(&settings, &[], TlsRole::Server) else { return false };
    let objections =
        ["broker.kafka.test", "192.0.2.1"].map(|host| context.peer_objection(host, NOW_MS));
    objections.contains(&None)
}

fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let header = match (content.len() as u16).to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [header, content].concat()
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

fn key_pem() -> String {
    let key = der(0x04, &[&der(0x04, &[&KEY_SEED])]);
    pem("PRIVATE KEY", &der(0x30, &[&[2, 1, 0], ED25519, &key]))
}

fn sign(unsigned: &[u8]) -> String {
    let signature = der(0x03, &[&[0], KEY.sign(unsigned).as_ref()]);
    pem("CERTIFICATE", &der(0x30, &[unsigned, ED25519, &signature]))
}

pub(crate) fn chain_seeds() -> Vec<Vec<u8>> {
    let Some(pki) = Pki::new() else { return Vec::new() };
    fs::write(pki.0.join("one.key"), key_pem()).expect("a writable directory");
    pki.run(CHAINS);
    let unsigned = |name: &&str| {
        let der = fs::read(pki.0.join(format!("{name}.der"))).expect("a certificate");
        parse_x509_certificate(&der).expect("X.509").1.tbs_certificate.as_ref().to_vec()
    };
    let chain = |names: &[&str]| {
        names.iter().map(unsigned).collect::<Vec<_>>().join(&[SEPARATOR; SEPARATOR_BYTES][..])
    };
    vec![
        chain(&["plain", "root"]),
        chain(&["named", "names", "root"]),
        chain(&["mapped", "policies", "root"]),
    ]
}

const CHAINS: &str = r#"
for name in root plain names named policies mapped; do cp one.key $name.key; done
ca root -days 36500
issue plain root /CN=broker.kafka.test "keyUsage=digitalSignature" 36500
issue names root "/O=Shop/CN=Zoë+UID=1" "basicConstraints=critical,CA:TRUE,pathlen:1
keyUsage=keyCertSign
nameConstraints=critical,permitted;DNS:kafka.test,permitted;IP:192.0.2.0/255.255.255.0,\
permitted;email:.kafka.test,permitted;URI:.kafka.test,\
excluded;DNS:old.kafka.test,permitted;dirName:shop
[shop]
O=Shop" 36500
issue named names /O=Shop/CN=broker/emailAddress=a@b.kafka.test \
    "extendedKeyUsage=serverAuth,clientAuth
subjectAltName=DNS:*.kafka.test,IP:192.0.2.1,email:a@b.kafka.test,URI:spiffe://a.kafka.test/b" 36500
issue policies root /DC=test/CN=policies "basicConstraints=critical,CA:TRUE
certificatePolicies=1.2.3.4,2.5.29.32.0
policyMappings=1.2.3.4:1.2.3.5
policyConstraints=requireExplicitPolicy:0,inhibitPolicyMapping:1
inhibitAnyPolicy=1" 36500
issue mapped policies /CN=mapped "certificatePolicies=1.2.3.5
subjectAltName=DNS:broker.kafka.test" 36500
for name in *.crt; do openssl x509 -in $name -outform DER -out ${name%.crt}.der; done
"#;

/// The input is a key store and a trust store, with and without the password that lets Ringlane
/// check its integrity.
pub(crate) fn check_store(store: &[u8]) -> bool {
    let (keys, trust) =
        (("ssl.keystore.location", "/store"), ("ssl.truststore.location", "/store"));
    let uses: [&[_]; 3] = [
        &[keys, trust, ("ssl.keystore.password", "secret"), ("ssl.truststore.password", "secret")],
        &[keys, trust, ("ssl.key.password", "secret"), ("ssl.truststore.password", "secret")],
        &[trust],
    ];
    let contexts = uses.map(|settings| load(settings, store, TlsRole::Client));
    for context in contexts.iter().flatten() {
        context.peer_objection("localhost", NOW_MS);
    }
    contexts.iter().any(Option::is_some)
}

pub(crate) fn store_seeds() -> Vec<Vec<u8>> {
    let Some(pki) = Pki::new().filter(|_| is_installed("keytool")) else { return Vec::new() };
    let names = pki.run(STORES);
    names.lines().map(|name| fs::read(pki.0.join(name)).expect("a store")).collect()
}

/// Key derivations have the fewest iterations that the tools allow, for the fuzzer's speed.
const STORES: &str = r#"
p12() {
    name=$1; shift
    openssl pkcs12 -export -in node.pem -certfile ca.crt -passout pass:secret -iter 1 -nomaciter \
        -out $name.store "$@"
}
p12 aes
p12 plain -nomac -keypbe NONE -certpbe NONE
p12 des -nomac -keypbe PBE-SHA1-3DES -certpbe NONE
p12 rc -legacy -keypbe PBE-SHA1-RC4-128 -certpbe PBE-SHA1-RC2-40
for type in jks jceks; do
    keytool -importkeystore -srckeystore aes.store -srcstorepass secret -destkeystore $type.store \
        -deststoretype $type -deststorepass secret -J-Djdk.jceks.iterationCount=10000 >&2
done
openssl x509 -in ca.crt -outform DER -out der.store
cat node.pem ca.crt > pem.store
openssl pkcs8 -topk8 -in node.key -iter 1 -passout pass:secret | cat - node.crt > pkcs8.store
openssl ec -in node.key -aes128 -passout pass:secret | cat - node.crt > traditional.store
openssl genpkey -algorithm RSA -out rsa.key
ca rsa -sigopt rsa_padding_mode:pss
openssl pkcs12 -export -in rsa.pem -passout pass: -nomac -keypbe NONE -certpbe NONE -out rsa.store
ls *.store
"#;

/// Builds a context on a simulated host that has `store` in the file `/store`.
fn load(settings: &[(&str, &str)], store: &[u8], role: TlsRole) -> Option<TlsContext> {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("host", [10, 0, 0, 1].into(), 1);
    simulation.write_file(host, "/store", store).expect("an empty disk");
    let properties: Properties = settings.iter().copied().collect();
    simulation.block_on(host, move |reactor| async move {
        let source = TlsSource::read(&reactor, &properties).await.ok()?;
        TlsContext::build(&reactor, source, role).await.ok()
    })
}
