//! Keys and passwords of secured runs. A client knows a listener's protocol by its port.
//!
//! Each process has its own keys, but Ed25519 keeps all lengths the same, so seeds replay.

use std::io;
use std::sync::LazyLock;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, PKCS_ED25519,
};
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_transport::{Dialer, SecurityProtocol};

/// The ports of secured client listeners. Every other port is plaintext.
pub(crate) const PORTS: [(SecurityProtocol, u16); 3] = [
    (SecurityProtocol::Ssl, 29_192),
    (SecurityProtocol::SaslPlaintext, 29_292),
    (SecurityProtocol::SaslSsl, 29_392),
];

pub(crate) const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

/// The certificate of `User:node` names this many brokers.
pub(crate) const CERTIFIED_NODES: usize = 30;

/// The `ssl.*` settings with a user's key.
type Stores = [(&'static str, String); 3];

pub(crate) struct Keys {
    pub(crate) node: Stores,
    pub(crate) client: Stores,
}

pub(crate) static KEYS: LazyLock<Keys> = LazyLock::new(|| generate().expect("valid parameters"));

fn generate() -> Result<Keys, rcgen::Error> {
    let parameters = |name: &str, hosts: Vec<String>| {
        CertificateParams::new(hosts).map(|mut parameters| {
            parameters.distinguished_name.push(DnType::CommonName, name);
            parameters.serial_number = Some(1.into());
            parameters
        })
    };
    let mut ca = parameters("ca", Vec::new())?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate_for(&PKCS_ED25519)?)?;
    let issue = |name, hosts| -> Result<Stores, rcgen::Error> {
        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        Ok([
            (
                "ssl.keystore.certificate.chain",
                parameters(name, hosts)?.signed_by(&key, &ca)?.pem(),
            ),
            ("ssl.keystore.key", key.serialize_pem()),
            ("ssl.truststore.certificates", ca.pem()),
        ])
    };
    // Each change of a broker's address raises the second byte.
    let addresses = |node| (0..=8).map(move |moves| format!("10.{moves}.0.{node}"));
    let names = |node| addresses(node).chain([format!("broker-{node}")]);
    let hosts = (1..=CERTIFIED_NODES).flat_map(names);
    Ok(Keys { node: issue("node", hosts.collect())?, client: issue("client", Vec::new())? })
}

/// Returns the dialer of `User:client` for the listener at `port`.
pub(crate) async fn dialer(reactor: &Reactor, port: u16) -> io::Result<Dialer> {
    Ok(Box::pin(Dialer::for_client(reactor, &client_properties(port))).await?)
}

/// Returns the settings behind [`dialer`].
pub(crate) fn client_properties(port: u16) -> Properties {
    let Some((protocol, _)) = PORTS.into_iter().find(|(_, secured)| *secured == port) else {
        return Properties::default();
    };
    let mut properties = Properties::from_iter(KEYS.client.clone());
    // Clients are told IP addresses, which some runs change.
    properties.insert("ssl.endpoint.identification.algorithm", "");
    properties.insert("sasl.mechanism", "PLAIN");
    properties.insert("sasl.jaas.config", format!("{PLAIN} username=client password=tulip;"));
    properties.insert("security.protocol", protocol.to_string());
    properties
}
