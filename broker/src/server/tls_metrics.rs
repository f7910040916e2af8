//! Metrics of the certificates in use.

use super::metrics_endpoint::{Family, Page};
use crate::shard::Shard;

/// Adds a row for each TLS listener. Runs on the controller's shard.
pub(super) fn add(page: &mut Page, shard: &Shard) {
    for (listener, status) in shard.transport.tls_status.borrow().iter() {
        if let Some(certificate) = status.context.certificate() {
            page.add(Family::CertificateExpiry, &[listener], certificate.not_after);
        }
        if let Some(not_after) = status.context.trust_not_after() {
            page.add(Family::TrustStoreExpiry, &[listener], not_after);
        }
        page.add(Family::TlsReloadFailing, &[listener], u8::from(status.is_reload_failing));
    }
}
