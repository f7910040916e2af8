//! Tests through the public API.

mod avro;
mod hostile;
mod java;
mod json;
mod logical;
mod properties;
mod protobuf;
mod rows;

use crate::framing::{SchemaId, frame, split, unframe};
use crate::{Reference, Schema, SchemaType, check_compatibility};

fn references(named: &[(&str, &str)]) -> Vec<Reference> {
    named.iter().map(|&(name, text)| Reference { name: name.into(), text: text.into() }).collect()
}

/// Parses a valid schema, and checks that each of its texts means the same.
#[track_caller]
fn parse_with(schema_type: SchemaType, text: &str, named: &[(&str, &str)]) -> Schema {
    let parse = |text: &str| match Schema::parse(schema_type, text, &references(named)) {
        Ok(schema) => schema,
        Err(error) => panic!("{error}, in {text}"),
    };
    let schema = parse(text);
    assert_eq!(parse(schema.text()).text(), schema.text());
    assert_eq!(parse(schema.text()).normalized(), schema.normalized());
    assert_eq!(parse(schema.normalized()).normalized(), schema.normalized());
    assert_eq!(
        check_compatibility(&schema, &parse(&schema.serialized()), crate::Policy::Strict),
        []
    );
    schema
}

#[track_caller]
fn assert_invalid(schema_type: SchemaType, text: &str, part: &str) {
    let error = Schema::parse(schema_type, text, &[]).map(drop).expect_err(part).to_string();
    assert!(error.contains(part), "{error:?} lacks {part:?}");
}

/// The kind of the first reason, or "" if `reader` can read `writer`.
fn verdict(reader: &Schema, writer: &Schema) -> &'static str {
    check_compatibility(reader, writer, crate::Policy::Strict)
        .first()
        .map_or("", |reason| reason.kind)
}

/// Checks rows of two schemas, the verdict with the first as reader, and that with the second.
fn assert_verdicts(parse: fn(&str) -> Schema, rows: &[(&str, &str, &str, &str)]) {
    for &(a, b, a_reads, b_reads) in rows {
        let (first, second) = (parse(a), parse(b));
        let verdicts = (verdict(&first, &second), verdict(&second, &first));
        assert_eq!(verdicts, (a_reads, b_reads), "{a} and {b}");
    }
}

#[test]
fn a_schema_can_move_between_threads() {
    fn assert_shared<T: Send + Sync>() {}
    assert_shared::<Schema>();
}

#[test]
fn schemas_of_different_types_are_incompatible() {
    let avro = parse_with(SchemaType::Avro, r#"{"type":"string"}"#, &[]);
    let json = parse_with(SchemaType::Json, r#"{"type":"string"}"#, &[]);
    assert_eq!(verdict(&avro, &json), "SCHEMA_TYPE_CHANGED");
}

#[test]
fn a_record_names_its_schema_in_a_prefix_or_a_header() {
    let framed = frame(SchemaId::Id(258), b"x");
    assert_eq!(framed, [0, 0, 0, 1, 2, b'x']);
    assert_eq!(unframe(None, &framed), Some((SchemaId::Id(258), b"x".to_vec())));
    assert_eq!(split(&framed[..4]), None);

    let guid = SchemaId::Guid(std::array::from_fn(|at| at as u8));
    assert_eq!(guid.to_string(), "00010203-0405-0607-0809-0a0b0c0d0e0f");
    assert_eq!(unframe(Some(&frame(guid, &[0])), b"x"), Some((guid, b"\0x".to_vec())));
    assert_eq!(unframe(None, &frame(guid, b"x")), None);
}
