//! What a certificate says about its owner.

use std::fmt::Write;

use x509_parser::asn1_rs::{Any, Tag, ToDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The fields of a certificate that matter to an operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertificateSummary {
    /// The distinguished name, as in Kafka's principals.
    pub subject: String,
    /// The entries of subjectAltName.
    pub alternative_names: Vec<String>,
    /// The start of its validity, in seconds since the Unix epoch.
    pub not_before: i64,
    /// The end of its validity, in seconds since the Unix epoch.
    pub not_after: i64,
}

impl CertificateSummary {
    pub(crate) fn of(der: &[u8]) -> Option<Self> {
        let certificate = parse(der)?;
        let extension = certificate.subject_alternative_name().ok().flatten();
        let names = extension.iter().flat_map(|extension| &extension.value.general_names);
        Some(Self {
            subject: distinguished_name(certificate.subject()),
            alternative_names: names.map(ToString::to_string).collect(),
            not_before: certificate.validity().not_before.timestamp(),
            not_after: certificate.validity().not_after.timestamp(),
        })
    }

    /// The end of its validity, for people.
    pub fn expiry_date(&self) -> String {
        date(self.not_after)
    }

    /// Returns why the certificate is not valid at `now_ms`, if it is not.
    pub fn validity_problem(&self, now_ms: i64) -> Option<String> {
        let (subject, now) = (&self.subject, now_ms / 1000);
        if now > self.not_after {
            let end = self.expiry_date();
            return Some(format!("the certificate {subject} expired on {end}; renew it"));
        }
        (now < self.not_before).then(|| {
            let start = date(self.not_before);
            format!("the certificate {subject} is not valid before {start}; check the clock")
        })
    }
}

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

pub(crate) fn date(seconds: i64) -> String {
    let Ok(time) = ASN1Time::from_timestamp(seconds) else { return seconds.to_string() };
    let time = time.to_datetime();
    format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second())
}

/// Formats `name` by RFC 2253 as Java's `X500Principal` does, so that Kafka's ACLs keep matching.
pub(crate) fn distinguished_name(name: &X509Name<'_>) -> String {
    let parts = name.iter().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+"));
    let mut parts: Vec<String> = parts.collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = match oid.as_str() {
        "2.5.4.3" => "CN",
        "2.5.4.6" => "C",
        "2.5.4.7" => "L",
        "2.5.4.8" => "ST",
        "2.5.4.9" => "STREET",
        "2.5.4.10" => "O",
        "2.5.4.11" => "OU",
        "0.9.2342.19200300.100.1.1" => "UID",
        "0.9.2342.19200300.100.1.25" => "DC",
        _ => return format!("{oid}={}", hexadecimal(value)),
    };
    format!("{keyword}={}", text(value).map_or_else(|| hexadecimal(value), |text| escape(&text)))
}

pub(crate) fn text(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::GeneralString => {
            String::from_utf8(value.data.to_vec()).ok()
        }
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else { return None };
            let units = units.iter().copied().map(u16::from_be_bytes);
            char::decode_utf16(units).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn hexadecimal(value: &Any<'_>) -> String {
    let mut text = String::from("#");
    for byte in value.to_der_vec().unwrap_or_else(|_| value.data.to_vec()) {
        write!(text, "{byte:02x}").expect("writing to a string cannot fail");
    }
    text
}

fn escape(value: &str) -> String {
    let blank = [' ', '\r'];
    let start = value.len() - value.trim_start_matches(blank).len();
    let inner = start..value.trim_end_matches(blank).len();
    let mut escaped = String::new();
    for (at, character) in value.char_indices() {
        if character == '\0' {
            escaped.push_str("\\00");
        } else if ",=+<>#;\"\\".contains(character) || !inner.contains(&at) {
            escaped.extend(['\\', character]);
        } else {
            escaped.push(character);
        }
    }
    escaped
}
