//! Reads the payloads of one schema as [`Cell`]s, without JSON in between.

use std::sync::Arc;

use crate::columns::{Cell, Column, ColumnType, Mapping, Primitive, UNDECLARED};
use crate::error::{Result, invalid};
use crate::json::read::Source;
use crate::schema::{Compiled, Schema, contained};
use crate::{avro, json, json_text, protobuf};

/// Reads the payloads of one schema, or of one message of a Protobuf schema.
pub struct RowReader {
    name: Option<String>,
    ty: ColumnType,
    plan: Plan,
}

enum Plan {
    Avro(avro::cells::Plan, Arc<Schema>),
    Protobuf(protobuf::cells::Plan),
    Json(json::read::Plan, Source),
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
        Self::with_mapping(schema, indexes, Mapping::First)
    }

    /// Like [`Self::new`], with another mapping than the first.
    pub fn with_mapping(schema: Arc<Schema>, indexes: &[u8], mapping: Mapping) -> Result<Self> {
        let (name, ty, plan) = match &schema.compiled {
            Compiled::Avro(avro) => {
                let (ty, plan) = avro::cells::plan(avro, mapping)?;
                (schema.record_name(), ty, Plan::Avro(plan, schema.clone()))
            }
            Compiled::Json(json) => {
                let (ty, plan) = json::cells::plan(json, mapping)?;
                (schema.record_name(), ty, Plan::Json(plan, Source::Schema))
            }
            Compiled::Protobuf(file) => {
                let (ty, plan) = contained(|| protobuf::cells::plan(file, indexes, mapping))?;
                (Some(plan.name().to_owned()), ty, Plan::Protobuf(plan))
            }
        };
        Ok(Self { name, ty, plan })
    }

    /// Returns the reader of the values that [`crate::split_inline`] finds beside `schema`.
    pub fn of_inline(schema: &[u8]) -> Result<Self> {
        let text = str::from_utf8(schema).map_err(|_| invalid!("the schema is not UTF-8"))?;
        let schema: serde_json::Value = json_text::parse_document(text)?;
        let (ty, plan) = json::inline::plan(&schema)?;
        Ok(Self {
            name: schema["name"].as_str().map(str::to_owned),
            ty,
            plan: Plan::Json(plan, Source::Schema),
        })
    }

    /// Returns a reader of JSON objects without a schema into `columns`. It adds the column
    /// [`UNDECLARED`], which keeps each member that has no column or that its column does not give
    /// back.
    pub fn of_columns(columns: Vec<Column>) -> Self {
        Self::without_schema(columns, Source::Value)
    }

    /// Like [`Self::of_columns`], for keys, whose bytes a row has too. [`UNDECLARED`] leaves out a
    /// member that its column holds whole in another form, such as a number as text.
    pub fn of_key_columns(columns: Vec<Column>) -> Self {
        Self::without_schema(columns, Source::Key)
    }

    fn without_schema(mut columns: Vec<Column>, source: Source) -> Self {
        let plan = Plan::Json(json::read::Plan::of_columns(&columns, true), source);
        columns.push(Column::new(UNDECLARED, Primitive::String));
        Self { name: None, ty: ColumnType::Struct(columns), plan }
    }

    /// Returns the full name of its record or message, or the title of its JSON Schema.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Returns the type of the values. A type that contains itself is JSON text from there on.
    pub fn column_type(&self) -> &ColumnType {
        &self.ty
    }

    /// Reads a payload without its schema id and message indexes.
    pub fn read<'a>(&'a self, payload: &'a [u8]) -> Result<Cell<'a>> {
        Ok(self.read_with_loss(payload)?.0)
    }

    /// Like [`Self::read`], and also returns whether a payload with a schema has something that no
    /// cell keeps, such as more digits than a `double` holds, or the nanoseconds of a time.
    pub fn read_with_loss<'a>(&'a self, mut payload: &'a [u8]) -> Result<(Cell<'a>, bool)> {
        let read = self.next_with_loss(&mut payload)?;
        match payload.len() {
            0 => Ok(read),
            extra => Err(invalid!("the payload has {extra} bytes after its value")),
        }
    }

    /// Reads one value from the start of `input`. Only an Avro value can end before its input.
    pub fn read_next<'a>(&'a self, input: &mut &'a [u8]) -> Result<Cell<'a>> {
        Ok(self.next_with_loss(input)?.0)
    }

    fn next_with_loss<'a>(&'a self, input: &mut &'a [u8]) -> Result<(Cell<'a>, bool)> {
        match &self.plan {
            Plan::Avro(plan, schema) => match &schema.compiled {
                Compiled::Avro(avro) => avro::cells::read(avro, plan, input),
                _ => unreachable!("the plan was made for this schema"),
            },
            Plan::Json(plan, source) => json::read::read(plan, std::mem::take(input), *source),
            Plan::Protobuf(plan) => {
                contained(|| protobuf::cells::read(plan, std::mem::take(input)))
            }
        }
    }
}

#[test]
fn each_language_gives_the_same_columns_and_cells() {
    use crate::SchemaType;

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Inference, SchemaType, split_inline};

    /// Returns each column with its type and its value.
    fn show(ty: &ColumnType, cell: &Cell<'_>) -> String {
        let all = |parts: Vec<String>| format!("({})", parts.join(" "));
        match (ty, cell) {
            (_, Cell::Null) => "-".into(),
            (ColumnType::Primitive(ty), _) => format!("{ty:?}:{}", ty.format(cell).unwrap()),
            (ColumnType::Struct(columns), Cell::Items(cells)) => {
                let part =
                    |(own, cell): (&Column, _)| format!("{}={}", own.name, show(&own.ty, cell));
                all(columns.iter().zip(cells).map(part).collect())
            }
            (ColumnType::List(ty), Cell::Items(cells)) => {
                all(cells.iter().map(|cell| show(ty, cell)).collect())
            }
            _ => format!("{cell:?}"),
        }
    }

    fn read(reader: &RowReader, json: &str) -> String {
        show(reader.column_type(), &reader.read(json.as_bytes()).unwrap())
    }

    #[test]
    fn json_without_a_schema_gets_columns_and_loses_nothing() {
        let mut inference = Inference::default();
        inference.add(br#"{"id": 1, "price": 10, "user": {"tags": []}, "any": 1, "none": null}"#);
        inference
            .add(br#"{"ID": 2, "price": 0.5, "user": {"tags": ["a"]}, "any": [1], "_own": 1}"#);
        let reader = RowReader::of_columns(inference.extend(Vec::new(), |name| name == "_own"));
        assert_eq!(
            read(
                &reader,
                r#"{"price": 3, "Id": 7, "user": {"tags": ["\u00e9"]}, "any": {"a": 1}}"#
            ),
            r#"(id=Long:7 price=Double:3 user=(tags=(String:é)) any=String:{"a":1} _undeclared=-)"#
        );
        assert_eq!(
            read(
                &reader,
                r#"{"id": 1.5, "price": 9007199254740993, "user": {"age": 3}, "b": null}"#
            ),
            "(id=- price=- user=(tags=-) any=- \
             _undeclared=String:{\"id\":1.5,\"price\":9007199254740993,\"user\":{\"age\":3}})"
        );
        assert!(reader.read(b"[1]").is_err() && reader.read(b"{} {}").is_err());
    }

    #[test]
    fn a_column_gets_its_own_member_and_a_truncated_one_is_kept() {
        let types =
            [("e", Primitive::String), ("at", Primitive::Timestamp), ("n", Primitive::Double)];
        let reader = RowReader::of_columns(types.map(|(name, ty)| Column::new(name, ty)).into());
        let (at, number) = (r#""at":"2024-03-01T10:00:00.1234567""#, r#""n":9007199254740993.0"#);
        assert_eq!(
            read(&reader, &format!(r#"{{"E": 17, "e": "trade", {at}, {number}}}"#)),
            format!(
                "(e=String:trade at=Timestamp:2024-03-01T10:00:00.123456 n=- \
                 _undeclared=String:{{{at},{number},\"E\":17}})"
            )
        );
    }

    #[test]
    fn a_map_leaves_room_for_later_members_and_no_path_is_taken_twice() {
        let mut inference = Inference::default();
        for user in 0..90 {
            let members = r#"{"a": 1, "b": 1, "c": 1, "d": 1, "e": 1}"#;
            inference.add(format!(r#"{{"by": {{"u{user}": {members}}}}}"#).as_bytes());
        }
        inference.add(br#"{"tags": ["a"], "tags.element": 1}"#);
        let columns = inference.extend(Vec::new(), |_| false);
        assert_eq!(Vec::from_iter(columns.iter().map(|column| &*column.name)), ["by", "tags"]);
    }

    #[test]
    fn a_decimal_that_avro_cannot_name_has_its_digits() {
        let text = r#"{"type": "bytes", "connect.name": "org.apache.kafka.connect.data.Decimal",
            "connect.parameters": {"scale": "-2"}}"#;
        let schema = Arc::new(Schema::parse(SchemaType::Avro, text, &[]).unwrap());
        let reader = RowReader::with_mapping(schema, &[], Mapping::Second).unwrap();
        assert_eq!(reader.read(b"\x0c").unwrap(), Cell::text("1200"));
    }

    #[test]
    fn debeziums_types_have_their_values() {
        let record = r#"{"schema": {"type": "struct", "optional": false, "fields": [
            {"field": "a", "type": "int32", "name": "io.debezium.time.Date"},
            {"field": "b", "type": "int64", "name": "io.debezium.time.Timestamp"},
            {"field": "c", "type": "string", "name": "io.debezium.time.ZonedTimestamp"},
            {"field": "d", "type": "int64", "name": "io.debezium.time.MicroTime"},
            {"field": "e", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal",
             "parameters": {"scale": "2", "connect.decimal.precision": "5"}},
            {"field": "f", "type": "struct", "name": "io.debezium.data.VariableScaleDecimal",
             "fields": [{"field": "scale", "type": "int32"},
                {"field": "value", "type": "bytes"}]}]},
            "payload": {"a": -1, "b": 9223372036825200000, "c": "2024-03-01T10:22:47.048491Z",
                "d": 86400000000, "e": "/w==", "f": {"scale": 1, "value": "MDk="}}}"#;
        let (schema, payload) = split_inline(record.as_bytes()).unwrap();
        assert_eq!(
            read(&RowReader::of_inline(schema).unwrap(), str::from_utf8(payload).unwrap()),
            "(a=Date:1969-12-31 b=Timestamp:9999-12-31T23:59:59.999999 \
             c=TimestampUtc:2024-03-01T10:22:47.048491Z d=String:24:00:00 \
             e=Decimal { precision: 5, scale: 2 }:-0.01 f=String:1234.5)"
        );
        assert_eq!(split_inline(br#"{"schema": {"type": "order"}, "payload": 1}"#), None);
    }

    #[test]
    fn a_json_schema_of_parts_has_the_columns_of_all() {
        let text = r##"{"definitions": {"Base": {"properties": {"id": {"type": "integer"}}}},
            "allOf": [{"$ref": "#/definitions/Base"}], "oneOf": [
                {"properties": {"kind": {"const": "a"}, "size": {"type": "string"}}},
                {"properties": {"kind": {"const": "b"}, "size": {"type": "number"},
                    "part": {"allOf": [{"$ref": "#/definitions/Base"},
                        {"required": ["id"]}]}}}]}"##;
        let schema = Arc::new(Schema::parse(SchemaType::Json, text, &[]).unwrap());
        let json = r#"{"id": 1, "kind": "b", "size": 2, "part": {"id": 3}}"#;
        assert_eq!(
            read(&RowReader::with_mapping(schema.clone(), &[], Mapping::Second).unwrap(), json),
            "(id=Long:1 kind=String:b part=(id=Long:3 _undeclared=-) size=String:2 _undeclared=-)"
        );
        assert_eq!(*RowReader::new(schema, &[]).unwrap().column_type(), Primitive::String.into());
    }
}
