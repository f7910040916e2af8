//! A compiled schema of any type.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::str::FromStr;

use crate::avro::QuotedDecimal;
use crate::avro::{Avro, LogicalTypes};
use crate::comparison::{Incompatibility, Policy};
use crate::error::{Result, SchemaError, invalid};
use crate::json::JsonSchema;
use crate::limits::{self, MAX_REFERENCES, MAX_SCHEMA_BYTES, MAX_TOTAL_BYTES};
use crate::protobuf::{Numbering, Protobuf};
use crate::reference::Reference;

/// A schema language. `Display` and `FromStr` use `AVRO`, `PROTOBUF` and `JSON`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaType {
    /// Apache Avro.
    #[default]
    Avro,
    /// Protocol Buffers.
    Protobuf,
    /// JSON Schema.
    Json,
}

impl SchemaType {
    /// The name in the REST API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }
}

impl fmt::Display for SchemaType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for SchemaType {
    type Err = SchemaError;

    fn from_str(name: &str) -> Result<Self> {
        [Self::Avro, Self::Protobuf, Self::Json]
            .into_iter()
            .find(|known| known.as_str().eq_ignore_ascii_case(name))
            .ok_or_else(|| invalid!("{name} is not AVRO, PROTOBUF or JSON"))
    }
}

pub(crate) enum Compiled {
    Avro(Avro),
    Protobuf(Protobuf),
    Json(Box<JsonSchema>),
}

/// A compiled schema. It is `Send + Sync`.
pub struct Schema {
    pub(crate) compiled: Compiled,
    text: String,
    normalized: String,
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.schema_type()).field(&self.text).finish()
    }
}

impl Schema {
    /// Compiles `text`. `references` holds direct and indirect references, each after those that
    /// it needs. Protobuf may be a base64 descriptor.
    pub fn parse(schema_type: SchemaType, text: &str, references: &[Reference]) -> Result<Self> {
        check_size(text, references)?;
        let schema = contained(|| Self::compile(schema_type, text, references))?;
        // What is stored must parse again, and printing may have lengthened it.
        check_size(&schema.text, references)?;
        check_size(&schema.normalized, references)?;
        Ok(schema)
    }

    fn compile(schema_type: SchemaType, text: &str, references: &[Reference]) -> Result<Self> {
        let (text, normalized, compiled) = match schema_type {
            SchemaType::Avro => {
                let avro = Avro::parse(text, references)?;
                let text = avro.text();
                crate::json_text::check_depth(&text)?;
                (text, avro.normalized(), Compiled::Avro(avro))
            }
            SchemaType::Protobuf => {
                let (protobuf, texts) = Protobuf::parse(text, references)?;
                (texts.stored, texts.normalized, Compiled::Protobuf(protobuf))
            }
            SchemaType::Json => {
                let json = Box::new(JsonSchema::parse(text, references)?);
                let text = crate::json_text::compact(crate::json_text::without_mark(text))?;
                // Rounding would make two schemas the same.
                let is_exact = crate::json_text::has_exact_numbers(&text);
                let normalized = if is_exact { json.normalized() } else { text.clone() };
                (text, normalized, Compiled::Json(json))
            }
        };
        Ok(Self { compiled, text, normalized })
    }

    /// The schema's language.
    pub fn schema_type(&self) -> SchemaType {
        match self.compiled {
            Compiled::Avro(_) => SchemaType::Avro,
            Compiled::Protobuf(_) => SchemaType::Protobuf,
            Compiled::Json(_) => SchemaType::Json,
        }
    }

    /// The text to store and to return, Confluent's "canonical string". Parsing it yields it again.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The text to store for `normalize=true`. Schemas that differ only in spelling (key order,
    /// redundant namespaces, the order of Protobuf options, text or descriptor) have the same one,
    /// so a lookup that misses by `text` may compare these.
    pub fn normalized(&self) -> &str {
        &self.normalized
    }

    /// How the text that was parsed numbers its messages. A lookup by [`Self::normalized`] has to
    /// compare these too.
    pub fn numbering(&self) -> Numbering {
        match &self.compiled {
            Compiled::Protobuf(protobuf) => protobuf.numbering(),
            _ => Numbering::default(),
        }
    }

    /// For Avro, [`Self::normalized`] with the referenced types written out, as generated classes
    /// carry it. `None` for other languages, and if it would be nested too deeply to parse.
    pub fn self_contained(&self) -> Option<String> {
        match &self.compiled {
            Compiled::Avro(avro) => avro.self_contained(),
            _ => None,
        }
    }

    /// The text for `format=serialized`: Protobuf's base64 descriptor, otherwise `text`.
    pub fn serialized(&self) -> String {
        match &self.compiled {
            Compiled::Protobuf(protobuf) => protobuf.serialized(),
            _ => self.text.clone(),
        }
    }

    /// The name that Confluent's `RecordNameStrategy` gives it: the full name of its type or of its
    /// first message, or its title.
    pub fn record_name(&self) -> Option<String> {
        match &self.compiled {
            Compiled::Avro(avro) => avro.name(),
            Compiled::Protobuf(protobuf) => {
                Some(protobuf.message(None).ok()?.full_name().to_owned())
            }
            Compiled::Json(json) => json.title(),
        }
    }

    /// Checks that [`Self::encode`] can work with `message`, whatever the value.
    pub fn check_encodable(&self, message: Option<&str>) -> Result<()> {
        match (&self.compiled, message) {
            (Compiled::Protobuf(protobuf), _) => protobuf.message(message).map(drop),
            (_, Some(_)) => Err(invalid!("only a Protobuf schema has messages to choose from")),
            (Compiled::Json(json), None) => contained(|| json.check_encodable()),
            (Compiled::Avro(_), None) => Ok(()),
        }
    }

    /// Encodes a JSON value as the payload that follows the schema id. For Protobuf, that includes
    /// the indexes of `message`, which defaults to the schema's first.
    pub fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>> {
        self.encode_json(json, message, QuotedDecimal::Digits)
    }

    /// Like [`Self::encode`], for JSON from [`Self::decode`] or [`Self::decode_checked`]. There an
    /// Avro decimal in quotes is always bytes, whereas people write its digits so.
    pub fn encode_decoded(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>> {
        self.encode_json(json, message, QuotedDecimal::Bytes)
    }

    /// Like [`Self::encode`], for programs that write Avro's JSON encoding. A decimal in quotes is
    /// bytes, unless those do not fit its type.
    pub fn encode_standard(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>> {
        self.encode_json(json, message, QuotedDecimal::BytesIfTheyFit)
    }

    fn encode_json(
        &self,
        json: &str,
        message: Option<&str>,
        quoted: QuotedDecimal,
    ) -> Result<Vec<u8>> {
        self.check_encodable(message)?;
        limits::check_payload_size(json.len())?;
        contained(|| match &self.compiled {
            Compiled::Avro(avro) => avro.encode(json, quoted),
            Compiled::Protobuf(protobuf) => protobuf.encode(json, message),
            Compiled::Json(schema) => schema.encode(json),
        })
    }

    /// Decodes the payload that follows the schema id to one line of JSON. Logical types appear as
    /// their underlying type, and whatever can be read is returned.
    pub fn decode(&self, payload: &[u8]) -> Result<String> {
        self.decode_within(payload, limits::MAX_PAYLOAD_BYTES)
    }

    /// Like [`Self::decode`], but fails once the JSON exceeds `max_bytes`. This also bounds the
    /// time, which a small payload with many empty values could otherwise prolong.
    pub(crate) fn decode_within(&self, payload: &[u8], max_bytes: usize) -> Result<String> {
        self.convert(payload, limits::Output::new(max_bytes), None)
    }

    /// Like `Self::decode_within`, but applies `logical`. A value that its logical type forbids
    /// appears as the underlying type. With `marks_branches`, see [`crate::BRANCH_MARK`].
    pub fn decode_logical(
        &self,
        payload: &[u8],
        max_bytes: usize,
        logical: LogicalTypes,
        marks_branches: bool,
    ) -> Result<String> {
        let logical = matches!(self.compiled, Compiled::Avro(_)).then_some(logical);
        let mut out = limits::Output::new(max_bytes);
        (out.is_lenient, out.marks_branches) = (true, marks_branches);
        self.convert(payload, out, logical)
    }

    /// Like `Self::decode_within`, but with the Protobuf fields that have their default value, as
    /// Confluent's tools print them.
    pub fn decode_with_defaults(&self, payload: &[u8], max_bytes: usize) -> Result<String> {
        let mut out = limits::Output::new(max_bytes);
        out.has_defaults = true;
        self.convert(payload, out, None)
    }

    /// Like [`Self::decode`], but fails if the schema forbids the value, and applies `logical`.
    pub fn decode_checked(&self, payload: &[u8], logical: LogicalTypes) -> Result<String> {
        let json =
            self.convert(payload, limits::Output::new(limits::MAX_PAYLOAD_BYTES), Some(logical))?;
        if let Compiled::Json(schema) = &self.compiled {
            contained(|| schema.check(&json))?;
        }
        Ok(json)
    }

    fn convert(
        &self,
        payload: &[u8],
        mut out: limits::Output,
        checked: Option<LogicalTypes>,
    ) -> Result<String> {
        limits::check_payload_size(payload.len())?;
        let logical = checked.unwrap_or(LogicalTypes::None);
        contained(|| match &self.compiled {
            Compiled::Avro(avro) => avro.decode(payload, logical, &mut out),
            Compiled::Protobuf(protobuf) => protobuf.decode(payload, checked.is_some(), &mut out),
            Compiled::Json(_) => JsonSchema::decode(payload, &mut out),
        })?;
        out.finish()
    }
}

/// Why `reader` cannot read what was written with `writer`; empty if it can. BACKWARD checks
/// `(new, old)`, FORWARD `(old, new)`. Schemas of different types are incompatible.
pub fn check_compatibility(
    reader: &Schema,
    writer: &Schema,
    policy: Policy,
) -> Vec<Incompatibility> {
    match (&reader.compiled, &writer.compiled) {
        (Compiled::Avro(reader), Compiled::Avro(writer)) => reader.check_reads(writer),
        (Compiled::Protobuf(reader), Compiled::Protobuf(writer)) => reader.check_reads(writer),
        (Compiled::Json(reader), Compiled::Json(writer)) => reader.check_reads(writer, policy),
        _ => vec![Incompatibility {
            kind: "SCHEMA_TYPE_CHANGED",
            path: "/".into(),
            description: format!(
                "the reader's schema type is {} and the writer's is {}",
                reader.schema_type(),
                writer.schema_type()
            ),
        }],
    }
}

fn check_size(text: &str, references: &[Reference]) -> Result<()> {
    if text.len() > MAX_SCHEMA_BYTES {
        return Err(invalid!("the schema is larger than {} MiB", MAX_SCHEMA_BYTES >> 20));
    }
    if references.len() > MAX_REFERENCES {
        return Err(invalid!("the schema has more than {MAX_REFERENCES} references"));
    }
    let referenced: usize = references.iter().map(|reference| reference.text.len()).sum();
    if text.len() + referenced > MAX_TOTAL_BYTES {
        let mebibytes = MAX_TOTAL_BYTES >> 20;
        return Err(invalid!("the schema and its references are larger than {mebibytes} MiB"));
    }
    references.iter().try_for_each(|reference| limits::check_name(&reference.name))
}

/// Turns a library's panic into an error: the libraries are written for trusted schemas.
pub(crate) fn contained<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(invalid!("the schema library failed on this input")))
}
