//! Turns the errors of rustls into sentences with a cause and a remedy.

use rustls::{AlertDescription as Alert, CertificateError, Error};

use crate::pkix::Defect;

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
            Defect::Expired(not_after.as_secs() as i64).to_string()
        }
        E::NotValidYetContext { not_before, .. } => {
            Defect::NotValidYet(not_before.as_secs() as i64).to_string()
        }
        E::UnknownIssuer => Defect::UnknownIssuer.to_string(),
        E::BadSignature => "does not match the key that signed the handshake".into(),
        // Names in a certificate may contain anything.
        E::Other(defect) => defect.to_string().replace(char::is_control, " "),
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
