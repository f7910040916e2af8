//! Connects rustls to [`crate::pkix`], which checks the peer's certificate, and verifies the
//! peer's signature of the handshake.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    ProtocolVersion, SignatureScheme,
};

use super::settings::ClientAuth;
use crate::certificate::parse;
use crate::pkix::{Defect, HANDSHAKE_SCHEMES, PublicKey, Purpose, TrustStore, handshake_scheme};

/// Java rejects handshake messages over 32 KiB, and a CertificateRequest has a few other fields.
/// Without hints a client may send any certificate.
const HINTS_BYTES_MAX: usize = (32 << 10) - 64;

#[derive(Debug)]
pub(super) struct Verifier {
    trusted: TrustStore,
    hints: Vec<DistinguishedName>,
    client_auth: ClientAuth,
    checks_host_name: bool,
}

impl Verifier {
    pub(super) fn new(
        trusted: TrustStore,
        client_auth: ClientAuth,
        checks_host_name: bool,
    ) -> Self {
        let is_asking = client_auth != ClientAuth::None;
        let hints = if is_asking { trusted.issuers(HINTS_BYTES_MAX) } else { Vec::new() };
        let hints = hints.into_iter().map(DistinguishedName::from).collect();
        Self { trusted, hints, client_auth, checks_host_name }
    }

    pub(super) fn trusts_same_as(&self, other: &Self) -> bool {
        self.trusted.has_same_certificates(&other.trusted)
    }

    pub(super) fn also_trusting(&self, more: &[CertificateDer<'static>]) -> Self {
        Self::new(self.trusted.with(more), ClientAuth::None, self.checks_host_name)
    }
}

/// rustls chooses the alert by the variant, and [`crate::diagnosis`] words each of them.
fn rejection(defect: Defect, time: UnixTime) -> Error {
    let at = |seconds: i64| {
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds.max(0) as u64))
    };
    Error::InvalidCertificate(match defect {
        Defect::UnknownIssuer => CertificateError::UnknownIssuer,
        Defect::Expired(end) => CertificateError::ExpiredContext { time, not_after: at(end) },
        Defect::NotValidYet(start) => {
            CertificateError::NotValidYetContext { time, not_before: at(start) }
        }
        defect => other(defect),
    })
}

fn other(defect: Defect) -> CertificateError {
    CertificateError::Other(OtherError(Arc::new(defect)))
}

fn schemes() -> Vec<SignatureScheme> {
    HANDSHAKE_SCHEMES.iter().map(|(code, _)| SignatureScheme::from(*code)).collect()
}

fn check_signature(
    message: &[u8],
    der: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    version: ProtocolVersion,
) -> Result<HandshakeSignatureValid, Error> {
    let leaf = parse(der).ok_or(CertificateError::BadEncoding)?;
    let key = PublicKey::of(leaf.public_key()).ok_or_else(|| other(Defect::Key))?;
    let scheme = handshake_scheme(key, signed.scheme.into(), version == ProtocolVersion::TLSv1_3);
    let scheme = scheme.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    let is_valid = key.has_signed(scheme, message, signed.signature());
    Ok(is_valid.then(HandshakeSignatureValid::assertion).ok_or(CertificateError::BadSignature)?)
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
        let (host, seconds) = (self.checks_host_name.then(|| name.to_str()), now.as_secs() as i64);
        let verified = self.trusted.verify(der, chain, Purpose::Server, host.as_deref(), seconds);
        verified.map(|()| ServerCertVerified::assertion()).map_err(|it| rejection(it, now))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_signature(message, der, signed, ProtocolVersion::TLSv1_2)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_signature(message, der, signed, ProtocolVersion::TLSv1_3)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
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
        &self.hints
    }

    fn verify_client_cert(
        &self,
        der: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.trusted.verify(der, chain, Purpose::Client, None, now.as_secs() as i64);
        verified.map(|()| ClientCertVerified::assertion()).map_err(|it| rejection(it, now))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_signature(message, der, signed, ProtocolVersion::TLSv1_2)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        check_signature(message, der, signed, ProtocolVersion::TLSv1_3)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}
