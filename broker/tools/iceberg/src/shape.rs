//! What a key or a value says about its own format.

use std::borrow::Cow;

use ringlane_batch::Record;
use ringlane_schemas::framing::{self, SchemaId};
use ringlane_schemas::split_inline;

/// Registries count their ids from 1, and do not get this far. Binary data often does.
const PLAUSIBLE_IDS: std::ops::Range<i32> = 1..1 << 24;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Key,
    Value,
}

/// What decides the columns of a key or a value.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Shape<'a> {
    /// It has none: it is null, or a key that stays bytes.
    Nothing,
    Bytes,
    Text,
    /// A JSON object without a schema.
    Json,
    /// With the text of its schema.
    Inline(Cow<'a, [u8]>),
    /// With Protobuf's message indexes.
    Schema(SchemaId, Cow<'a, [u8]>),
}

/// A schema id, and what follows it.
pub(crate) struct Framed<'a> {
    pub(crate) id: SchemaId,
    /// Begins with the message indexes, if the schema has any.
    pub(crate) rest: &'a [u8],
    pub(crate) is_in_header: bool,
}

impl Part {
    pub(crate) fn of<'a>(self, record: &Record<'a>) -> Option<&'a [u8]> {
        if self == Self::Key { record.key } else { record.value }
    }

    /// Returns the schema that this part of `record` names, in a header or in its first bytes.
    pub(crate) fn framed<'a>(self, record: &Record<'a>) -> Option<Framed<'a>> {
        let bytes = self.of(record)?;
        let name = if self == Self::Key { framing::KEY_HEADER } else { framing::VALUE_HEADER };
        let header = record.headers.clone().filter(|header| header.key == name.as_bytes()).last();
        if let Some((id, rest)) = header.and_then(|header| framing::split(header.value?)) {
            return Some(Framed { id, rest, is_in_header: true });
        }
        // Much other data begins with the byte 1 of a GUID.
        let (id, rest) = framing::split(bytes).filter(|(id, _)| matches!(id, SchemaId::Id(1..)))?;
        (self == Self::Value || is_plausible(id)).then_some(Framed {
            id,
            rest,
            is_in_header: false,
        })
    }
}

pub(crate) fn is_plausible(id: SchemaId) -> bool {
    !matches!(id, SchemaId::Id(id) if !PLAUSIBLE_IDS.contains(&id))
}

/// Returns the shape and the payload of JSON that carries its schema.
pub(crate) fn inline(bytes: &[u8]) -> Option<(Shape<'_>, &[u8])> {
    let (schema, payload) = split_inline(bytes)?;
    let is_null = matches!(payload, b"" | b"null");
    Some((if is_null { Shape::Nothing } else { Shape::Inline(schema.into()) }, payload))
}

/// Returns `bytes` without a byte order mark, if they begin like a JSON object.
pub(crate) fn json_object(bytes: &[u8]) -> Option<&[u8]> {
    let json = ringlane_properties::without_mark(bytes).trim_ascii_start();
    json.starts_with(b"{").then_some(json)
}

/// Numbers that are serialized as bytes are valid UTF-8 too, but have control characters.
pub(crate) fn is_text(bytes: &[u8]) -> bool {
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    !bytes.iter().any(is_control) && str::from_utf8(bytes).is_ok()
}

impl Shape<'_> {
    pub(crate) fn into_owned(self) -> Shape<'static> {
        match self {
            Self::Nothing => Shape::Nothing,
            Self::Bytes => Shape::Bytes,
            Self::Text => Shape::Text,
            Self::Json => Shape::Json,
            Self::Inline(schema) => Shape::Inline(schema.into_owned().into()),
            Self::Schema(id, indexes) => Shape::Schema(id, indexes.into_owned().into()),
        }
    }
}
