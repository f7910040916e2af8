//! Avro, Protobuf and JSON Schema for the schema registry, without I/O.
//!
//! [`Schema::parse`] compiles a schema, [`check_compatibility`] compares two, and
//! [`Schema::encode`] and [`Schema::decode`] convert between JSON and payloads, which [`framing`]
//! prefixes with a schema id. A [`RowReader`] reads payloads as the [`columns`] of a table.
//!
//! Every input is untrusted. `limits` bounds the stack, memory and time of each call, but a large
//! schema still takes some hundred milliseconds to parse or compare, so do both off the shards.

mod avro;
pub mod columns;
mod comments;
mod comparison;
mod connect;
mod datum;
mod error;
pub mod framing;
mod json;
mod json_text;
mod limits;
mod meaning;
mod protobuf;
mod reference;
mod row_reader;
mod scalar;
mod schema;
mod varint;

pub use avro::{BRANCH_MARK, LogicalTypes};
pub use comparison::{Incompatibility, Policy};
pub use connect::split_inline;
pub use error::SchemaError;
pub use json::fit::event_time;
pub use json::infer::Inference;
pub use json_text::without_whitespace;
pub use limits::{MAX_PAYLOAD_BYTES, MAX_REFERENCES};
pub use protobuf::Numbering;
pub use reference::Reference;
pub use row_reader::RowReader;
pub use schema::{Schema, SchemaType, check_compatibility};

#[cfg(test)]
mod tests;
