//! Turns the errors of rustls into sentences with a cause and a remedy.

use rustls::{AlertDescription as Alert, CertificateError, Error};

use crate::certificate::date;

const NOT_TLS: &str = "the peer does not use TLS; the client's security.protocol must match the \
                       listener's protocol";

const NOTHING_IN_COMMON: &str = "check that ssl.enabled.protocols and ssl.cipher.suites of both \
                                 sides have TLS 1.2 or 1.3 and a cipher suite in common";

pub(crate) fn explain(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => format!("the peer's certificate {}", defect(error)),
        Error::NoCertificatesPresented => "the client sent no certificate, but ssl.client.auth is \
                                           required; give it a key store from a trusted CA"
            .into(),
        Error::AlertReceived(alert) => explain_alert(*alert),
        Error::InvalidMessage(
            rustls::InvalidMessage::InvalidContentType
            | rustls::InvalidMessage::UnknownProtocolVersion,
        ) => NOT_TLS.into(),
        Error::PeerIncompatible(_) => format!("{error}; {NOTHING_IN_COMMON}"),
        _ => error.to_string(),
    }
}

/// Completes a sentence whose subject is the certificate.
pub(crate) fn defect(error: &CertificateError) -> String {
    use CertificateError as E;
    match error {
        E::ExpiredContext { not_after, .. } => {
            format!("expired on {}; renew it", date(not_after.as_secs() as i64))
        }
        E::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}; check the clocks", date(not_before.as_secs() as i64))
        }
        E::UnknownIssuer | E::BadSignature => "is not signed by a trusted CA; add its CA to the \
                                               trust store (ssl.truststore.location)"
            .into(),
        E::NotValidForNameContext { expected, presented } => format!(
            "is not valid for the host name {} (it lists [{}]); add that name to its \
             subjectAltName, or connect by a name that it lists",
            expected.to_str(),
            presented.join(", ")
        ),
        E::InvalidPurposeContext { required, .. } => format!(
            "does not allow {required}; a broker's certificate needs \
             extendedKeyUsage=serverAuth,clientAuth"
        ),
        E::UnsupportedSignatureAlgorithmContext { .. }
        | E::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "has a signature that cannot be verified; check its CA, and that it is signed with \
             SHA-256 or better by an RSA, P-256, P-384 or Ed25519 key"
                .into()
        }
        E::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::UnsupportedCertVersion) => {
                "is X.509 version 1 and not signed directly by a trusted CA; add its issuer to the \
                 trust store, or reissue it with extensions (openssl x509 -req -extfile)"
                    .into()
            }
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "is a CA certificate that is not trusted; add it to the trust store, or reissue it \
                 with basicConstraints=CA:FALSE"
                    .into()
            }
            _ => format!("is invalid: {other}"),
        },
        _ => format!("is invalid: {error}"),
    }
}

fn explain_alert(alert: Alert) -> String {
    match alert {
        Alert::CertificateRequired => {
            "the server requires a client certificate; set ssl.keystore.location".into()
        }
        Alert::CertificateExpired => {
            "the peer rejected this side's certificate as expired or not yet valid; renew it".into()
        }
        Alert::UnknownCA => "the peer does not trust this side's certificate; add its CA to the \
                             peer's trust store"
            .into(),
        Alert::BadCertificate
        | Alert::CertificateUnknown
        | Alert::UnsupportedCertificate
        | Alert::DecryptError => format!(
            "the peer rejected this side's certificate ({alert:?}); check its host names, expiry \
             and key usage, and the peer's trust store"
        ),
        Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity => {
            format!("the peer sent the alert {alert:?}; {NOTHING_IN_COMMON}")
        }
        _ => format!("the peer sent the alert {alert:?}"),
    }
}
