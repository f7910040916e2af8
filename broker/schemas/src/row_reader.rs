//! Reads the payloads of one schema as [`Cell`]s, without JSON in between.

use std::sync::Arc;

use crate::columns::{Cell, ColumnType};
use crate::error::{Result, invalid};
use crate::schema::{Compiled, Schema, contained};
use crate::{avro, json, protobuf};

/// Reads the payloads of one schema, or of one message of a Protobuf schema.
pub struct RowReader {
    schema: Arc<Schema>,
    ty: ColumnType,
    plan: Plan,
}

enum Plan {
    Avro(avro::cells::Plan),
    Protobuf(protobuf::cells::Plan),
    Json(json::cells::Plan),
}

impl Schema {
    /// Splits what follows the schema id into Protobuf's message indexes and the value. Other
    /// languages have no indexes.
    pub fn split_indexes<'a>(&self, payload: &'a [u8]) -> Result<(&'a [u8], &'a [u8])> {
        match &self.compiled {
            Compiled::Protobuf(_) => Ok(payload.split_at(protobuf::cells::indexes_len(payload)?)),
            Compiled::Avro(_) | Compiled::Json(_) => Ok((&[], payload)),
        }
    }
}

impl RowReader {
    /// `indexes` come from [`Schema::split_indexes`].
    pub fn new(schema: Arc<Schema>, indexes: &[u8]) -> Result<Self> {
        let (ty, plan) = match &schema.compiled {
            Compiled::Avro(avro) => avro::cells::plan(avro).map(|(ty, of)| (ty, Plan::Avro(of))),
            Compiled::Json(json) => json::cells::plan(json).map(|(ty, of)| (ty, Plan::Json(of))),
            Compiled::Protobuf(file) => contained(|| protobuf::cells::plan(file, indexes))
                .map(|(ty, of)| (ty, Plan::Protobuf(of))),
        }?;
        Ok(Self { schema, ty, plan })
    }

    /// Returns the type of the values. A type that contains itself is JSON text from there on.
    pub fn column_type(&self) -> &ColumnType {
        &self.ty
    }

    /// Reads a payload without its schema id and message indexes.
    pub fn read<'a>(&'a self, mut payload: &'a [u8]) -> Result<Cell<'a>> {
        let cell = self.read_next(&mut payload)?;
        match payload.len() {
            0 => Ok(cell),
            extra => Err(invalid!("the payload has {extra} bytes after its value")),
        }
    }

    /// Reads one value from the start of `input`. Only an Avro value can end before its input.
    pub fn read_next<'a>(&'a self, input: &mut &'a [u8]) -> Result<Cell<'a>> {
        match (&self.plan, &self.schema.compiled) {
            (Plan::Avro(plan), Compiled::Avro(avro)) => avro::cells::read(avro, plan, input),
            (Plan::Avro(_), _) => unreachable!("the plan was made for this schema"),
            (Plan::Json(plan), _) => json::cells::read(plan, std::mem::take(input)),
            (Plan::Protobuf(plan), _) => {
                contained(|| protobuf::cells::read(plan, std::mem::take(input)))
            }
        }
    }
}

#[test]
fn each_language_gives_the_same_columns_and_cells() {
    use crate::SchemaType;
    use crate::columns::{Column, Primitive};

    let avro = r#"{"type": "record", "name": "R", "fields": [
        {"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"]}]}"#;
    let protobuf = r#"syntax = "proto3"; message R { int64 id = 1; optional string note = 2; }"#;
    let json = r#"{"type": "object", "additionalProperties": false,
        "properties": {"id": {"type": "integer"}, "note": {"type": "string"}}}"#;
    let columns = [Column::new("id", Primitive::Long), Column::new("note", Primitive::String)];
    for (language, text) in
        [(SchemaType::Avro, avro), (SchemaType::Protobuf, protobuf), (SchemaType::Json, json)]
    {
        let schema = Arc::new(Schema::parse(language, text, &[]).unwrap());
        let payload = schema.encode(r#"{"id": 9007199254740993, "note": "tea"}"#, None).unwrap();
        let (indexes, payload) = schema.split_indexes(&payload).unwrap();
        let reader = RowReader::new(schema.clone(), indexes).unwrap();
        assert_eq!(*reader.column_type(), ColumnType::Struct(columns.to_vec()), "{language}");
        let cells = vec![Cell::Long(9_007_199_254_740_993), Cell::text("tea")];
        assert_eq!(reader.read(payload).unwrap(), Cell::Items(cells), "{language}");
        assert!(reader.read(&payload[..payload.len() - 1]).is_err(), "{language}");
    }
}

#[test]
fn a_repeated_key_of_a_map_has_its_last_value() {
    let schema = Schema::parse(crate::SchemaType::Avro, r#"{"type": "map", "values": "int"}"#, &[]);
    let reader = RowReader::new(Arc::new(schema.unwrap()), &[]).unwrap();
    let cells = vec![Cell::text("b"), Cell::Long(2), Cell::text("a"), Cell::Long(3)];
    assert_eq!(reader.read(b"\x06\x02a\x02\x02b\x04\x02a\x06\x00").unwrap(), Cell::Items(cells));
}
