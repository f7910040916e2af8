//! Walks ASN.1 values in BER, which unlike DER has indefinite lengths and strings in pieces.

use x509_parser::asn1_rs::{Any, FromBer, Oid};

const INTEGER: u8 = 0x02;
const OBJECT_IDENTIFIER: u8 = 0x06;
const CONSTRUCTED: u8 = 0x20;

/// How deep the pieces of a string may nest.
const DEPTH_MAX: usize = 8;

/// One encoded value.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a> {
    /// With its header, so never empty.
    pub(crate) encoded: &'a [u8],
    pub(crate) content: &'a [u8],
}

impl<'a> Element<'a> {
    /// Returns the first value in `bytes`.
    pub(crate) fn first(bytes: &'a [u8]) -> Option<Self> {
        let (rest, any) = Any::from_ber(bytes).ok()?;
        Some(Self { encoded: &bytes[..bytes.len() - rest.len()], content: any.data })
    }

    /// The first byte of the header: class, form and tag.
    pub(crate) fn identifier(self) -> u8 {
        self.encoded[0]
    }

    /// Returns the values in a sequence, a set or an explicit tag.
    pub(crate) fn children(self) -> Option<Vec<Self>> {
        let (mut rest, mut children) = (self.content, Vec::new());
        while !rest.is_empty() {
            let child = Self::first(rest)?;
            rest = &rest[child.encoded.len()..];
            children.push(child);
        }
        self.is_constructed().then_some(children)
    }

    pub(crate) fn child(self, index: usize) -> Option<Self> {
        self.children()?.get(index).copied()
    }

    /// Returns an object identifier in dotted form.
    pub(crate) fn oid(self) -> Option<String> {
        let is_oid = self.identifier() == OBJECT_IDENTIFIER && !self.content.is_empty();
        is_oid.then(|| Oid::new(self.content.into()).to_id_string())
    }

    /// Returns the big-endian bytes of an integer that is not negative, without leading zeros.
    pub(crate) fn magnitude(self) -> Option<&'a [u8]> {
        let zeros = self.content.iter().take_while(|byte| **byte == 0).count();
        let is_unsigned = self.identifier() == INTEGER && *self.content.first()? < 0x80;
        is_unsigned.then(|| &self.content[zeros..])
    }

    pub(crate) fn number(self) -> Option<u32> {
        let bytes = self.magnitude().filter(|bytes| bytes.len() <= 4)?;
        Some(bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    /// Returns the bytes of an octet string, which may have an implicit tag.
    pub(crate) fn octets(self) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        self.append_to(&mut bytes, DEPTH_MAX)?;
        Some(bytes)
    }

    fn append_to(self, bytes: &mut Vec<u8>, depth: usize) -> Option<()> {
        if !self.is_constructed() {
            bytes.extend_from_slice(self.content);
            return Some(());
        }
        let depth = depth.checked_sub(1)?;
        self.children()?.into_iter().try_for_each(|piece| piece.append_to(bytes, depth))
    }

    fn is_constructed(self) -> bool {
        self.identifier() & CONSTRUCTED != 0
    }
}
