//! The trusted certificates, and the rules that an operator has added to those of Java.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;

use super::algorithms::DisabledAlgorithms;
use super::constraints::Strictness;
use super::extensions;
use super::name::Name;
use crate::certificate::parse;

/// What the settings add to the validation.
#[derive(Clone, Default, Debug)]
pub(crate) struct Restrictions {
    pub(crate) disabled: DisabledAlgorithms,
    pub(crate) constraints: Strictness,
}

/// The trusted certificates.
#[derive(Debug)]
pub(crate) struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    /// The indexes of the certificates that vouch for others, by subject.
    anchors: BTreeMap<Name, Vec<usize>>,
    /// The largest number of anchors with one subject.
    pub(super) namesakes_max: usize,
    /// Whether these are the system's CAs, which get no allowance for SHA-1 and odd wildcards.
    pub(super) is_public: bool,
    pub(super) restrictions: Restrictions,
}

impl TrustStore {
    pub(crate) fn new(
        certificates: Vec<CertificateDer<'static>>,
        is_public: bool,
        restrictions: Restrictions,
    ) -> Self {
        let mut anchors = BTreeMap::<_, Vec<_>>::new();
        for (index, der) in certificates.iter().enumerate() {
            if let Some(anchor) = parse(der).filter(extensions::is_anchor) {
                anchors.entry(Name::of(anchor.subject())).or_default().push(index);
            }
        }
        let namesakes_max = anchors.values().map(Vec::len).max().unwrap_or(0);
        Self { certificates, anchors, namesakes_max, is_public, restrictions }
    }

    pub(crate) fn with(&self, more: &[CertificateDer<'static>]) -> Self {
        let certificates = [&self.certificates[..], more].concat();
        Self::new(certificates, self.is_public, self.restrictions.clone())
    }

    /// Returns the encoded names by which a client chooses its certificate, in at most `bytes_max`.
    /// A client withholds one whose issuer is not named, so a list that does not fit is empty.
    ///
    /// Java names all subjects. Here the issuer of a pinned certificate is named too, and its
    /// subject, by which no client chooses, only if there is room.
    pub(crate) fn issuers(&self, bytes_max: usize) -> Vec<Vec<u8>> {
        let (mut needed, mut all) = (BTreeSet::new(), BTreeSet::new());
        for certificate in self.certificates.iter().filter_map(|der| parse(der)) {
            let (subject, issuer) = (certificate.subject(), certificate.issuer());
            let name = if extensions::is_anchor(&certificate) { subject } else { issuer };
            needed.insert(name.as_raw().to_vec());
            let names = [subject, name].into_iter().filter(|name| name.iter().next().is_some());
            all.extend(names.map(|name| name.as_raw().to_vec()));
        }
        // Each name has a length of two bytes.
        let fits = |names: &BTreeSet<Vec<u8>>| {
            names.iter().map(|name| name.len() + 2).sum::<usize>() <= bytes_max
        };
        [all, needed].into_iter().find(fits).map(Vec::from_iter).unwrap_or_default()
    }

    pub(crate) fn has_same_certificates(&self, other: &Self) -> bool {
        self.certificates == other.certificates
    }

    pub(super) fn contains(&self, der: &CertificateDer<'_>) -> bool {
        self.certificates.contains(der)
    }

    /// Returns the anchors that have the name of the issuer of `child`, the likeliest first.
    pub(super) fn anchors_of(&self, child: &X509Certificate<'_>) -> Vec<X509Certificate<'_>> {
        let indexes = self.anchors.get(&Name::of(child.issuer())).into_iter().flatten();
        let mut anchors: Vec<_> = indexes.filter_map(|at| parse(&self.certificates[*at])).collect();
        anchors.sort_by_key(|anchor| !extensions::names_key_of(child, anchor));
        anchors
    }
}
