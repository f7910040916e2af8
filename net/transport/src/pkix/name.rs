//! Compares distinguished names (RFC 5280, section 7.1): without regard to case, repeated spaces
//! and the type of a string.

use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use crate::certificate::text;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Value {
    Text(String),
    Other(u32, Vec<u8>),
}

/// A distinguished name in canonical form, from its root to its most specific part.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Name(Vec<Vec<(Vec<u8>, Value)>>);

impl Name {
    pub(crate) fn of(name: &X509Name<'_>) -> Self {
        let parts = name.iter().map(|part| {
            let mut attributes: Vec<_> = part.iter().map(canonical).collect();
            attributes.sort();
            attributes
        });
        Self(parts.collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_within(&self, subtree: &Self) -> bool {
        self.0.starts_with(&subtree.0)
    }
}

fn canonical(attribute: &AttributeTypeAndValue<'_>) -> (Vec<u8>, Value) {
    let any = attribute.attr_value();
    let value = match text(any) {
        Some(text) => {
            let words: Vec<_> = text.split(' ').filter(|word| !word.is_empty()).collect();
            Value::Text(words.join(" ").to_lowercase())
        }
        None => Value::Other(any.tag().0, any.data.to_vec()),
    };
    (attribute.attr_type().as_bytes().to_vec(), value)
}

/// Returns the most specific common name.
pub(super) fn common_name(name: &X509Name<'_>) -> Option<String> {
    text(name.iter_common_name().last()?.attr_value())
}
