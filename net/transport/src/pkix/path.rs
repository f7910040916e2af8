//! Finds a path from a peer's certificate to a trusted CA, and validates it.
//!
//! Two rules are stricter than Java's: a pinned certificate expires, and the dialed host must
//! satisfy the name constraints.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use super::algorithms::Circumstances;
use super::constraints::Constraints;
use super::defect::Defect;
use super::extensions::{self, Purpose};
use super::host;
use super::name::Name;
use super::policy::Policies;
use super::signature::{Hash, PublicKey, Scheme};
use super::trust::TrustStore;
use crate::certificate::{distinguished_name, parse};

/// Without the trust anchor. Java takes no longer chain either.
const PATH_LENGTH_MAX: usize = 10;
/// Bounds the work for a chain whose CAs all have the same name. Trusted CAs that share a name add
/// to it.
const SIGNATURES_MAX: usize = 32;

impl TrustStore {
    /// Validates the certificate `der` at `now`, in Unix seconds. `others` came with it, in any
    /// order. `host` is the name to check, if any.
    pub(crate) fn verify(
        &self,
        der: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        purpose: Purpose,
        host: Option<&str>,
        now: i64,
    ) -> Result<(), Defect> {
        let leaf = parse(der).ok_or(Defect::Malformed("it is not X.509"))?;
        let host = host.map(|host| host.strip_suffix('.').unwrap_or(host));
        extensions::check_validity(&leaf, now)?;
        if !self.contains(der) {
            extensions::check_form(&leaf)?;
            let others = others.iter().filter_map(|der| parse(der));
            let others: Vec<_> = others.map(|it| (Name::of(it.subject()), it)).collect();
            let mut search = Search {
                store: self,
                others: &others,
                host,
                at: Circumstances { purpose, is_public: self.is_public, now },
                signatures_left: SIGNATURES_MAX + self.namesakes_max,
                defect: Defect::UnknownIssuer,
            };
            if !search.extend(&mut vec![&leaf]) {
                return Err(search.defect);
            }
            extensions::check_purpose(&leaf, purpose)?;
        }
        host.map_or(Ok(()), |host| host::check(&leaf, host, self.is_public))
    }
}

/// A depth-first search for a valid path. A cross-signed CA gives several.
struct Search<'a> {
    store: &'a TrustStore,
    others: &'a [(Name, X509Certificate<'a>)],
    host: Option<&'a str>,
    at: Circumstances,
    signatures_left: usize,
    /// The first defect that says more than that no path exists.
    defect: Defect,
}

impl<'a> Search<'a> {
    /// Returns whether `path`, which begins with the leaf, can be completed.
    fn extend(&mut self, path: &mut Vec<&'a X509Certificate<'a>>) -> bool {
        let (store, child) = (self.store, path[path.len() - 1]);
        for anchor in store.anchors_of(child) {
            if self.check_signature(&anchor, path) {
                match self.validate(&anchor, path) {
                    Ok(()) => return true,
                    Err(defect) => self.note(defect),
                }
            }
        }
        let issuer = Name::of(child.issuer());
        for (subject, ca) in self.others {
            let is_new = || path.iter().all(|it| it.as_raw() != ca.as_raw());
            let fits = *subject == issuer && path.len() < PATH_LENGTH_MAX && is_new();
            if fits && self.check_signature(ca, path) {
                path.push(ca);
                if self.extend(path) {
                    return true;
                }
                path.pop();
            }
        }
        false
    }

    /// Returns whether `issuer` has signed the last certificate of `path`.
    fn check_signature(
        &mut self,
        issuer: &X509Certificate<'_>,
        path: &[&X509Certificate<'_>],
    ) -> bool {
        let Some(left) = self.signatures_left.checked_sub(1) else { return false };
        self.signatures_left = left;
        let child = path[path.len() - 1];
        let scheme = Scheme::of(&child.signature_algorithm)
            .filter(|scheme| !self.store.is_public || scheme.hash() != Some(Hash::Sha1));
        let defect = match (PublicKey::of(issuer.public_key()), scheme) {
            (Some(key), Some(scheme)) => {
                let signature = &child.signature_value;
                return signature.unused_bits == 0
                    && key.has_signed(scheme, child.tbs_certificate.as_ref(), &signature.data);
            }
            (None, _) => of_issuer(issuer, Defect::Key),
            (_, None) => {
                let oid = child.signature_algorithm.algorithm.to_id_string();
                let defect = Defect::SignatureAlgorithm(oid);
                if path.len() > 1 { of_issuer(child, defect) } else { defect }
            }
        };
        self.note(defect);
        false
    }

    fn note(&mut self, defect: Defect) {
        if self.defect == Defect::UnknownIssuer {
            self.defect = defect;
        }
    }

    /// Checks all but the signatures of `path`, which begins with the leaf and ends below `anchor`.
    fn validate(
        &self,
        anchor: &X509Certificate<'_>,
        path: &[&X509Certificate<'_>],
    ) -> Result<(), Defect> {
        let mut policies = Policies::new();
        self.check_key(anchor).map_err(|defect| of_issuer(anchor, defect))?;
        for (index, ca) in path.iter().enumerate().skip(1).rev() {
            let checked = check_ca(ca, &path[..index], self.at.now)
                .and_then(|()| self.check_algorithms(ca))
                .and_then(|()| policies.pass_ca(ca));
            checked.map_err(|defect| of_issuer(ca, defect))?;
        }
        self.check_algorithms(path[0])?;
        policies.finish(path[0])?;
        for index in 1..=path.len() {
            let (ca, is_anchor) = (path.get(index).copied().unwrap_or(anchor), index == path.len());
            let constraints = Constraints::of(ca, is_anchor, self.store.restrictions.constraints);
            let constraints = constraints.map_err(|defect| of_issuer(ca, defect))?;
            if let Some(constraints) = constraints {
                check_names(&constraints, &path[..index], is_anchor, self.host)?;
            }
        }
        Ok(())
    }

    fn check_algorithms(&self, certificate: &X509Certificate<'_>) -> Result<(), Defect> {
        self.check_key(certificate)?;
        let scheme = Scheme::of(&certificate.signature_algorithm);
        let disabled = &self.store.restrictions.disabled;
        scheme.map_or(Ok(()), |scheme| disabled.check_signature(scheme, self.at))
    }

    fn check_key(&self, certificate: &X509Certificate<'_>) -> Result<(), Defect> {
        let key = PublicKey::of(certificate.public_key()).ok_or(Defect::Key)?;
        self.store.restrictions.disabled.check_key(key, self.at)
    }
}

/// Checks an intermediate CA. `below` begins with the leaf.
fn check_ca(
    ca: &X509Certificate<'_>,
    below: &[&X509Certificate<'_>],
    now: i64,
) -> Result<(), Defect> {
    extensions::check_validity(ca, now)?;
    extensions::check_form(ca)?;
    if !extensions::is_ca(ca) {
        return Err(Defect::NotCa);
    }
    let limit = ca.basic_constraints().ok().flatten().and_then(|it| it.value.path_len_constraint);
    let length = below[1..].iter().filter(|it| !extensions::is_self_issued(it)).count();
    if limit.is_some_and(|limit| length > limit as usize) {
        return Err(Defect::PathLength);
    }
    Ok(())
}

/// Applies a CA's constraints to the certificates `below` it, which begin with the leaf.
fn check_names(
    constraints: &Constraints<'_>,
    below: &[&X509Certificate<'_>],
    is_anchor: bool,
    host: Option<&str>,
) -> Result<(), Defect> {
    // A common name or a wildcard could otherwise reach beyond the constraints.
    if let Some(host) = host.filter(|host| host.parse::<IpAddr>().is_err()) {
        let checked = constraints.check_name(&GeneralName::DNSName(host));
        checked.map_err(|_| Defect::HostConstraint(host.to_owned()))?;
    }
    let check = |certificate: &X509Certificate<'_>| {
        constraints.check(certificate)?;
        // A root for a company's domain also issues to users, whose common names are no hosts.
        if is_anchor { Ok(()) } else { constraints.check_common_name(certificate) }
    };
    check(below[0])?;
    let mut cas = below[1..].iter().filter(|ca| !extensions::is_self_issued(ca));
    cas.try_for_each(|ca| check(ca).map_err(|defect| of_issuer(ca, defect)))
}

fn of_issuer(ca: &X509Certificate<'_>, defect: Defect) -> Defect {
    Defect::OfIssuer(distinguished_name(ca.subject()), Box::new(defect))
}
