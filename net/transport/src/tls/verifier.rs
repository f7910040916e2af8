//! Checks the peer's certificate. webpki decides, except in three cases that Java accepts and that
//! the usual recipes for Kafka produce:
//!
//! - the certificate itself is in the trust store, as self-signed ones are;
//! - it is X.509 version 1, and signed directly by a trusted CA;
//! - it has no DNS name in subjectAltName, and its common name is the host name.
//!
//! The last two do not apply under a CA with name constraints, which they would evade.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Version;

use super::settings::ClientAuth;
use crate::certificate::parse;

/// Java rejects handshake messages over 32 KiB. Without hints a client may send any certificate.
const HINTS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    /// `None` if nothing is trusted.
    clients: Option<Arc<dyn ClientCertVerifier>>,
    algorithms: WebPkiSupportedAlgorithms,
    client_auth: ClientAuth,
    checks_host_name: bool,
}

impl Verifier {
    pub(super) fn new(
        trusted: Vec<CertificateDer<'static>>,
        provider: &Arc<CryptoProvider>,
        client_auth: ClientAuth,
        checks_host_name: bool,
    ) -> Self {
        let mut roots = RootCertStore::empty();
        // A pinned certificate that is no CA must not vouch for others.
        let issuers = trusted.iter().filter(|der| parse(der).is_some_and(|it| may_issue(&it)));
        roots.add_parsable_certificates(issuers.cloned());
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let (clients, algorithms) =
            (clients.build().ok(), provider.signature_verification_algorithms);
        Self { trusted, roots, clients, algorithms, client_auth, checks_host_name }
    }

    pub(super) fn also_trusting(
        &self,
        more: &[CertificateDer<'static>],
        provider: &Arc<CryptoProvider>,
    ) -> Self {
        let trusted = [&self.trusted[..], more].concat();
        Self::new(trusted, provider, ClientAuth::None, self.checks_host_name)
    }

    /// Accepts a pinned or version 1 certificate that webpki rejected with `error`.
    fn reconsider(
        &self,
        der: &CertificateDer<'_>,
        now: UnixTime,
        error: Error,
    ) -> Result<(), Error> {
        let is_signed = |leaf: X509Certificate<'_>| {
            let mut issuers = self.trusted.iter().filter_map(|der| parse(der));
            issuers.any(|issuer| self.has_signed(&issuer, &leaf))
        };
        if !self.trusted.contains(der) && !version_1(der).is_some_and(is_signed) {
            return Err(error);
        }
        Ok(check_validity(&parse(der).ok_or(error)?, now)?)
    }

    fn has_signed(&self, issuer: &X509Certificate<'_>, leaf: &X509Certificate<'_>) -> bool {
        let (signed, signature) = (leaf.tbs_certificate.as_ref(), &leaf.signature_value.data);
        issuer.subject().as_raw() == leaf.issuer().as_raw()
            && may_issue(issuer)
            && !has_name_constraints(issuer)
            && is_signature(issuer, self.algorithms.all, signed, signature)
    }

    fn check_host_name(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let checked = ParsedCertificate::try_from(der).and_then(|it| verify_server_name(&it, name));
        let Err(error) = checked else { return Ok(()) };
        let Some(common_name) = parse(der).as_ref().and_then(fallback_name) else {
            return Err(error);
        };
        let is_constrained = self.roots.roots.iter().any(|root| root.name_constraints.is_some())
            || intermediates.iter().any(|der| parse(der).is_none_or(|c| has_name_constraints(&c)));
        if let ServerName::DnsName(host) = name
            && !is_constrained
            && is_name_of(&common_name, host.as_ref())
        {
            return Ok(());
        }
        let (expected, presented) = (name.to_owned(), vec![format!("CN={common_name:?}")]);
        Err(CertificateError::NotValidForNameContext { expected, presented }.into())
    }

    fn check_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, der, signed, &self.algorithms).or_else(|error| {
            let leaf = version_1(der).ok_or(error)?;
            let is_valid = self.algorithms.mapping.iter().any(|(scheme, algorithms)| {
                *scheme == signed.scheme
                    && is_signature(&leaf, algorithms, message, signed.signature())
            });
            let valid = is_valid.then(HandshakeSignatureValid::assertion);
            Ok(valid.ok_or(CertificateError::BadSignature)?)
        })
    }

    fn check_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, der, signed, &self.algorithms).or_else(|error| {
            let leaf = version_1(der).ok_or(error)?;
            let key = leaf.public_key().raw.into();
            crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
        })
    }
}

fn version_1(der: &[u8]) -> Option<X509Certificate<'_>> {
    parse(der).filter(|it| it.version() == X509Version::V1 && it.extensions().is_empty())
}

/// As in Java, only a version 1 root may lack basicConstraints. A self-signed certificate from
/// `keytool -genkeypair` lacks it too, and its owner must not be able to issue other identities.
fn may_issue(certificate: &X509Certificate<'_>) -> bool {
    if certificate.version() == X509Version::V1 {
        return certificate.subject().as_raw() == certificate.issuer().as_raw();
    }
    let is_ca = matches!(certificate.basic_constraints(), Ok(Some(it)) if it.value.ca);
    is_ca && certificate.key_usage().is_ok_and(|it| it.is_none_or(|it| it.value.key_cert_sign()))
}

fn has_name_constraints(certificate: &X509Certificate<'_>) -> bool {
    !matches!(certificate.name_constraints(), Ok(None))
}

fn is_signature(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key: rustls::pki_types::SubjectPublicKeyInfoDer<'_> = signer.public_key().raw.into();
    webpki::RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
        algorithms.iter().any(|it| key.verify_signature(*it, message, signature).is_ok())
    })
}

fn check_validity(leaf: &X509Certificate<'_>, time: UnixTime) -> Result<(), CertificateError> {
    let [not_before, not_after] = [leaf.validity().not_before, leaf.validity().not_after]
        .map(|at| UnixTime::since_unix_epoch(Duration::from_secs(at.timestamp().max(0) as u64)));
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before });
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after });
    }
    Ok(())
}

/// Returns the most specific common name, unless subjectAltName has a DNS name (RFC 2818, 3.1).
fn fallback_name(leaf: &X509Certificate<'_>) -> Option<String> {
    let extension = leaf.subject_alternative_name().ok()?;
    let mut names = extension.iter().flat_map(|extension| &extension.value.general_names);
    if names.any(|name| matches!(name, GeneralName::DNSName(_) | GeneralName::Invalid(..))) {
        return None;
    }
    Some(leaf.subject().iter_common_name().last()?.as_str().ok()?.to_owned())
}

fn is_name_of(pattern: &str, host: &str) -> bool {
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let all = self.algorithms.all;
        let verified = ParsedCertificate::try_from(der).and_then(|leaf| {
            verify_server_cert_signed_by_trust_anchor(&leaf, &self.roots, chain, now, all)
        });
        verified.or_else(|error| self.reconsider(der, now, error))?;
        if self.checks_host_name {
            self.check_host_name(der, chain, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls12_signature(message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls13_signature(message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Verifier {
    fn offer_client_auth(&self) -> bool {
        self.client_auth != ClientAuth::None
    }

    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        let hints = self.clients.as_ref().map_or(&[][..], |it| it.root_hint_subjects());
        let is_complete = hints.len() == self.trusted.len();
        if is_complete && hints.len() <= HINTS_MAX { hints } else { &[] }
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match &self.clients {
            Some(clients) => clients.verify_client_cert(der, chain, now).map(|_| ()),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        verified.or_else(|error| self.reconsider(der, now, error))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls12_signature(message, der, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_tls13_signature(message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
