//! Keys, trusted certificates and settings, ready for handshakes.
//!
//! Sessions are never resumed: a resumed session would skip the check of a certificate that has
//! expired or lost its trust since.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ringlane_reactor::Reactor;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, UnbufferedClientConnection};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, UnbufferedServerConnection};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, WantsVerifier};

use super::session::{Connection, Session};
use super::settings::{self, ClientAuth};
use super::verifier::Verifier;
use crate::certificate::CertificateSummary;
use crate::diagnosis::{defect, explain};
use crate::error::Error;
use crate::pkix::TrustStore;
use crate::principal_rules::PrincipalRules;
use crate::stores::TlsSource;

/// What a context is used for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TlsRole {
    /// It only opens connections. A key store is optional.
    Client,
    /// It also accepts them.
    Server,
}

/// An immutable TLS configuration. Clones are cheap, and may go to other shards.
#[derive(Clone)]
pub struct TlsContext(Arc<Inner>);

struct Inner {
    client: Arc<ClientConfig>,
    server: Option<Arc<ServerConfig>>,
    verifier: Arc<Verifier>,
    identity: Option<Arc<CertifiedKey>>,
    rules: PrincipalRules,
    clock: Arc<Clock>,
    certificate: Option<CertificateSummary>,
    trust_not_after: Option<i64>,
}

/// The reactor's wall clock in milliseconds, as of the latest handshake.
#[derive(Debug, Default)]
struct Clock(AtomicI64);

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(unix_time(self.0.load(Ordering::Relaxed)))
    }
}

fn unix_time(ms: i64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_millis(ms.max(0) as u64))
}

impl TlsContext {
    /// Decrypts and checks the stores of `source`, off the shard.
    ///
    /// # Errors
    /// [`Error::Settings`] names the setting at fault.
    pub async fn build(reactor: &Reactor, source: TlsSource, role: TlsRole) -> Result<Self, Error> {
        Ok(Self(Arc::new(reactor.compute(move || Inner::new(&source, role)).await??)))
    }

    /// Returns a context for dialing the listener that uses this one. It also trusts the listener's
    /// own chain. It presents no certificate, so it never gets the node's principal.
    ///
    /// # Errors
    /// If no thread is available.
    pub async fn anonymous_client(&self, reactor: &Reactor) -> Result<Self, Error> {
        let inner = self.0.clone();
        Ok(Self(Arc::new(reactor.compute(move || inner.anonymous_client()).await??)))
    }

    /// This side's certificate.
    pub fn certificate(&self) -> Option<&CertificateSummary> {
        self.0.certificate.as_ref()
    }

    /// The earliest expiry in the trust store in Unix seconds, unless the system's CAs are used.
    pub fn trust_not_after(&self) -> Option<i64> {
        self.0.trust_not_after
    }

    /// Whether `ssl.client.auth` asks clients for a certificate.
    pub fn authenticates_clients(&self) -> bool {
        self.0.verifier.offer_client_auth()
    }

    /// Applies `ssl.principal.mapping.rules` to a certificate's subject. As in Kafka, an empty
    /// subject gives an empty user name.
    pub fn user_of(&self, subject: &str) -> Option<String> {
        self.0.rules.apply(subject)
    }

    /// Returns why a peer with the same settings would reject this side's certificate at `host`.
    pub fn peer_objection(&self, host: &str, now_ms: i64) -> Option<String> {
        let (leaf, chain) = self.0.identity.as_ref()?.cert.split_first()?;
        let (verifier, now, name) = (&self.0.verifier, unix_time(now_ms), server_name(host).ok()?);
        let as_server = verifier.verify_server_cert(leaf, chain, &name, &[], now).err();
        let as_client = verifier.verify_client_cert(leaf, chain, now).err();
        let subject = &self.certificate()?.subject;
        Some(match as_server.or(as_client.filter(|_| self.authenticates_clients()))? {
            rustls::Error::InvalidCertificate(error) => {
                format!("the certificate {subject} {}", defect(&error))
            }
            error => error.to_string(),
        })
    }

    pub(super) fn trusts_same_as(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.verifier.trusts_same_as(&other.0.verifier)
    }

    /// Returns whether a handshake at `now_ms` would accept a client's `chain`. This verifies
    /// signatures, so do not call it on a shard.
    pub(super) fn accepts_client(&self, chain: &[CertificateDer<'_>], now_ms: i64) -> bool {
        chain.split_first().is_some_and(|(leaf, others)| {
            self.0.verifier.verify_client_cert(leaf, others, unix_time(now_ms)).is_ok()
        })
    }

    pub(super) fn client_session(&self, host: &str, now_ms: i64) -> Result<Box<Session>, Error> {
        self.0.clock.0.store(now_ms, Ordering::Relaxed);
        let connection = UnbufferedClientConnection::new(self.0.client.clone(), server_name(host)?);
        session(connection.map(Connection::Client))
    }

    pub(super) fn server_session(&self, now_ms: i64) -> Result<Box<Session>, Error> {
        self.0.clock.0.store(now_ms, Ordering::Relaxed);
        let config = self.0.server.clone().ok_or_else(|| Error::Settings(NO_KEY.into()))?;
        session(UnbufferedServerConnection::new(config).map(Connection::Server))
    }
}

fn session(connection: Result<Connection, rustls::Error>) -> Result<Box<Session>, Error> {
    connection.and_then(Session::new).map_err(|error| Error::Tls(explain(&error)))
}

const NO_KEY: &str = "a TLS listener needs a key store with a private key and its certificate";

const NO_TRUST_STORE: &str = "would accept the certificates of every public CA; set \
    ssl.truststore.location to the CA of your clients";

fn server_name(host: &str) -> Result<ServerName<'static>, Error> {
    // An IPv6 address may have brackets and a zone.
    let bare = host.trim_matches(['[', ']']).split('%').next().unwrap_or(host);
    let name = ServerName::try_from(bare.to_owned());
    name.map_err(|_| Error::Tls(format!("{host:?} is neither a DNS name nor an IP address")))
}

impl Inner {
    fn anonymous_client(&self) -> Result<Self, Error> {
        let provider = self.client.crypto_provider();
        let chain = self.identity.as_ref().map_or(&[][..], |key| &key.cert);
        let verifier = Arc::new(self.verifier.also_trusting(chain));
        let builder = ClientConfig::builder_with_details(provider.clone(), self.clock.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Settings(error.to_string()))?;
        Ok(Self {
            client: client_config(builder, verifier.clone(), None),
            server: None,
            certificate: None,
            rules: settings::principal_rules(&ringlane_properties::Properties::default())?,
            verifier,
            identity: None,
            clock: self.clock.clone(),
            trust_not_after: self.trust_not_after,
        })
    }

    fn new(source: &TlsSource, role: TlsRole) -> Result<Self, Error> {
        let properties = &source.properties;
        let (identity, trusted) = (source.identity()?.map(Arc::new), source.trusted()?);
        let client_auth = match (role, &identity) {
            (TlsRole::Client, _) => ClientAuth::None,
            (_, Some(_)) => settings::client_auth(properties)?,
            (_, None) => return Err(properties.error("ssl.keystore.location", NO_KEY).into()),
        };
        if client_auth != ClientAuth::None && source.uses_system_cas() {
            return Err(properties.error("ssl.client.auth", NO_TRUST_STORE).into());
        }
        let own_cas = trusted.iter().filter(|_| !source.uses_system_cas());
        let trust_not_after =
            own_cas.filter_map(|der| Some(CertificateSummary::of(der)?.not_after)).min();
        let provider = Arc::new(settings::provider(properties)?);
        let checks_host_name = settings::checks_host_name(properties)?;
        let restrictions = settings::restrictions(properties, &source.java_algorithms)?;
        let trusted = TrustStore::new(trusted, source.uses_system_cas(), restrictions);
        let verifier = Arc::new(Verifier::new(trusted, client_auth, checks_host_name));
        let versions = settings::versions(properties, &provider)?;
        let clock = Arc::new(Clock::default());
        let invalid = |error: rustls::Error| Error::Settings(error.to_string());
        let client = ClientConfig::builder_with_details(provider.clone(), clock.clone())
            .with_protocol_versions(&settings::client_versions(properties, &versions))
            .map_err(invalid)?;
        let server = ServerConfig::builder_with_details(provider, clock.clone())
            .with_protocol_versions(&versions)
            .map_err(invalid)?;
        let server_identity = identity.clone().filter(|_| role == TlsRole::Server);
        Ok(Self {
            client: client_config(client, verifier.clone(), identity.clone()),
            server: server_identity.map(|key| server_config(server, verifier.clone(), key)),
            certificate: identity.as_ref().and_then(|key| CertificateSummary::of(&key.cert[0])),
            rules: settings::principal_rules(properties)?,
            verifier,
            identity,
            clock,
            trust_not_after,
        })
    }
}

fn client_config(
    builder: ConfigBuilder<ClientConfig, WantsVerifier>,
    verifier: Arc<Verifier>,
    identity: Option<Arc<CertifiedKey>>,
) -> Arc<ClientConfig> {
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    let mut config = match identity {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

fn server_config(
    builder: ConfigBuilder<ServerConfig, WantsVerifier>,
    verifier: Arc<Verifier>,
    identity: Arc<CertifiedKey>,
) -> Arc<ServerConfig> {
    let builder = builder.with_client_cert_verifier(verifier);
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.ignore_client_order = true;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
