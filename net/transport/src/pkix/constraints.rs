//! A CA's name constraints (RFC 5280, section 4.2.1.10).

use std::mem::discriminant;
use std::net::IpAddr;

use x509_parser::asn1_rs::FromDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use super::defect::Defect;
use super::name::{Name, common_name, text};
use crate::ber::Element;

const PERMITTED: u8 = 0xa0;
const EXCLUDED: u8 = 0xa1;

const MALFORMED: Defect = Defect::Malformed("its name constraints are invalid or unsupported");

/// What becomes of the constraints that Java ignores: those of a trust anchor, and those that are
/// not critical and have an entry that it cannot read.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) enum Strictness {
    /// They are ignored.
    Java,
    /// Their entries apply as far as they can be evaluated.
    #[default]
    Applicable,
    /// They apply, and an entry that cannot be evaluated rejects the chain.
    All,
}

#[derive(Default)]
pub(super) struct Constraints<'a> {
    permitted: Vec<GeneralName<'a>>,
    excluded: Vec<GeneralName<'a>>,
}

impl<'a> Constraints<'a> {
    /// Parses the extension itself, because x509-parser drops the parts that it cannot read.
    pub(super) fn of(
        ca: &X509Certificate<'a>,
        is_anchor: bool,
        strictness: Strictness,
    ) -> Result<Option<Self>, Defect> {
        if is_anchor && strictness == Strictness::Java {
            return Ok(None);
        }
        let extension = ca.get_extension_unique(&OID_X509_EXT_NAME_CONSTRAINTS);
        let Some(extension) = extension.map_err(|_| MALFORMED)? else { return Ok(None) };
        let mut constraints = Self::parse(extension.value).ok_or(MALFORMED)?;
        let is_ignored_in_java =
            is_anchor || !extension.critical && constraints.bases().any(is_unreadable_in_java);
        match strictness {
            Strictness::Java if is_ignored_in_java => return Ok(None),
            Strictness::Applicable if is_ignored_in_java => {
                for bases in [&mut constraints.permitted, &mut constraints.excluded] {
                    bases.retain(|base| is_usable(base) && is_comparable(base));
                }
            }
            _ => {}
        }
        if constraints.bases().all(is_usable) { Ok(Some(constraints)) } else { Err(MALFORMED) }
    }

    fn bases(&self) -> impl Iterator<Item = &GeneralName<'a>> {
        self.permitted.iter().chain(&self.excluded)
    }

    fn parse(der: &'a [u8]) -> Option<Self> {
        let mut constraints = Self::default();
        for list in Element::first(der)?.children()? {
            let bases = match list.identifier() {
                PERMITTED => &mut constraints.permitted,
                EXCLUDED => &mut constraints.excluded,
                _ => return None,
            };
            for subtree in list.children()? {
                let base = match subtree.children()?[..] {
                    [base] => base,
                    [base, minimum] if minimum.encoded == [0x80, 1, 0] => base,
                    _ => return None,
                };
                bases.push(GeneralName::from_der(base.encoded).ok()?.1);
            }
        }
        Some(constraints)
    }

    /// Checks the subject and the alternative names.
    pub(super) fn check(&self, certificate: &X509Certificate<'_>) -> Result<(), Defect> {
        let subject = certificate.subject();
        if !Name::of(subject).is_empty() {
            self.check_name(&GeneralName::DirectoryName(subject.clone()))?;
        }
        let extension = certificate.subject_alternative_name();
        match extension.map_err(|_| Defect::Malformed("subjectAltName cannot be parsed"))? {
            Some(names) => names.value.general_names.iter().try_for_each(|it| self.check_name(it)),
            None => subject.iter_email().try_for_each(|address| {
                let address = text(address.attr_value()).unwrap_or_default();
                self.check_name(&GeneralName::RFC822Name(&address))
            }),
        }
    }

    /// Java also checks a common name that looks like a host, unless an alternative name of that
    /// type takes its place.
    pub(super) fn check_common_name(&self, of: &X509Certificate<'_>) -> Result<(), Defect> {
        let Some(text) = common_name(of.subject()) else { return Ok(()) };
        let address = short_ipv4(&text).or_else(|| text.parse().ok()).map(octets);
        let name = match &address {
            Some(address) => GeneralName::IPAddress(address),
            None if is_host_name(&text) => GeneralName::DNSName(&text),
            None => return Ok(()),
        };
        let extension = of.subject_alternative_name().ok().flatten();
        let mut names = extension.iter().flat_map(|extension| &extension.value.general_names);
        if names.any(|other| discriminant(other) == discriminant(&name)) {
            return Ok(());
        }
        self.check_name(&name)
    }

    pub(super) fn check_name(&self, name: &GeneralName<'_>) -> Result<(), Defect> {
        let is_same_type = |base: &&GeneralName<'_>| discriminant(*base) == discriminant(name);
        let mut permitted = self.permitted.iter().filter(is_same_type).peekable();
        let mut excluded = self.excluded.iter().filter(is_same_type);
        let is_allowed = !matches!(name, GeneralName::Invalid(..))
            && (permitted.peek().is_none() || permitted.any(|it| contains(it, name) == Some(true)))
            && excluded.all(|base| contains(base, name) == Some(false));
        if is_allowed { Ok(()) } else { Err(Defect::NameConstraint(name.to_string())) }
    }
}

/// Windows CAs write empty entries for the types of names that they do not constrain.
fn is_unreadable_in_java(base: &GeneralName<'_>) -> bool {
    match base {
        GeneralName::IPAddress(block) => ![4, 8, 16, 32].contains(&block.len()),
        GeneralName::RFC822Name(base) => base.is_empty(),
        GeneralName::URI(base) => base.is_empty() || !is_uri_base(base),
        _ => false,
    }
}

/// Returns whether [`contains`] can compare names of this type.
fn is_comparable(base: &GeneralName<'_>) -> bool {
    use GeneralName::{DNSName, DirectoryName, IPAddress, RFC822Name, URI};
    matches!(base, DNSName(_) | DirectoryName(_) | IPAddress(_) | RFC822Name(_) | URI(_))
}

fn is_usable(base: &GeneralName<'_>) -> bool {
    match base {
        GeneralName::Invalid(..) => false,
        GeneralName::IPAddress(block) => [8, 32].contains(&block.len()),
        GeneralName::URI(base) => base.is_empty() || is_uri_base(base),
        _ => true,
    }
}

/// A base for URIs is a host or a domain. With a scheme or a path, it would exclude nothing.
fn is_uri_base(base: &str) -> bool {
    is_host_name(base.strip_prefix('.').unwrap_or(base))
}

/// `None` if that cannot be decided, which counts against the name.
fn contains(base: &GeneralName<'_>, name: &GeneralName<'_>) -> Option<bool> {
    use GeneralName::{DNSName, DirectoryName, IPAddress, OtherName, RFC822Name, URI};
    Some(match (base, name) {
        (DNSName(base), DNSName(name)) => {
            has_host(base, name) || has_host(&format!(".{base}"), name)
        }
        (RFC822Name(base), RFC822Name(name)) if base.contains('@') => {
            base.eq_ignore_ascii_case(name)
        }
        (RFC822Name(base), RFC822Name(name)) => has_host(base, name.rsplit_once('@')?.1),
        (URI(base), URI(name)) => has_host(base, url::Url::parse(name).ok()?.host_str()?),
        (DirectoryName(base), DirectoryName(name)) => Name::of(name).is_within(&Name::of(base)),
        (IPAddress(block), IPAddress(address)) => {
            let (network, mask) = block.split_at(block.len() / 2);
            address.len() == mask.len()
                && (0..mask.len()).all(|at| (address[at] ^ network[at]) & mask[at] == 0)
        }
        (OtherName(base, _), OtherName(kind, _)) if base != kind => false,
        _ => return None,
    })
}

/// A base names one host or, with a leading dot, the hosts below a domain. An empty one names all.
fn has_host(base: &str, host: &str) -> bool {
    let is_all = base.is_empty();
    let [base, host] = [base, host].map(|name| name.trim_end_matches('.').to_ascii_lowercase());
    is_all || if base.starts_with('.') { host.ends_with(&base) } else { host == base }
}

fn is_host_name(text: &str) -> bool {
    text.split('.').all(|label| {
        label.starts_with(|first: char| first.is_ascii_alphanumeric())
            && label.chars().all(|next| next.is_ascii_alphanumeric() || next == '-')
    })
}

/// Parses IPv4 as Java does: in one to four decimal parts, of which the last fills the rest.
fn short_ipv4(text: &str) -> Option<IpAddr> {
    let is_decimal =
        text.len() <= 15 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.'));
    let mut parts = text.rsplit('.');
    let last: u32 = parts.next().filter(|_| is_decimal)?.parse().ok()?;
    let first: Vec<u8> = parts.rev().map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let mut octets = last.to_be_bytes();
    if first.len() > 3 || octets[..first.len()].iter().any(|octet| *octet != 0) {
        return None;
    }
    octets[..first.len()].copy_from_slice(&first);
    Some(octets.into())
}

pub(super) fn octets(address: IpAddr) -> Vec<u8> {
    match address.to_canonical() {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}
