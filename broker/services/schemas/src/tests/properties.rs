//! Seeded properties: values survive a round trip, and no bytes make a library panic.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::protobuf::PROTO3;
use crate::{Schema, SchemaError, SchemaType, check_compatibility};

const AVRO: &str = r#"{"type":"record","name":"n.R","fields":[
    {"name":"long","type":"long"}, {"name":"double","type":"double"},
    {"name":"bytes","type":"bytes"}, {"name":"map","type":{"type":"map","values":"string"}},
    {"name":"enum","type":{"type":"enum","name":"E","symbols":["A","B"]}},
    {"name":"items","type":{"type":"array","items":["null","int","R"]}}]}"#;

const JSON: &str = r##"{"type":"object","required":["a"],"patternProperties":{"^x":{"enum":[1]}},
    "properties":{"a":{"oneOf":[{"$ref":"#"},{"type":["null","number"],"multipleOf":2}]}}}"##;

fn config() -> ProptestConfig {
    let rng_seed = RngSeed::Fixed(1);
    ProptestConfig { cases: 128, rng_seed, failure_persistence: None, ..ProptestConfig::default() }
}

fn avro_value() -> impl Strategy<Value = Value> {
    let double = any::<f64>().prop_filter("JSON has only finite numbers", |n| n.is_finite());
    let item = any::<Option<i32>>().prop_map(|n| n.map_or(Value::Null, |n| json!({ "int": n })));
    (any::<i64>(), double, "[\\x00-\\xff]{0,8}", btree_map(".{0,3}", ".*", 0..3), vec(item, 0..4))
        .prop_map(|(long, double, bytes, map, items)| {
            json!({"long": long, "double": double, "bytes": bytes, "map": map, "enum": "B",
                   "items": items})
        })
}

/// Small schemas from few names, so that invalid and repeated ones are common.
fn avro_schema() -> impl Strategy<Value = Value> {
    let name = || select(&["a", "b", "_c", "a1", "d", "e", "f", "1a", "a-b", ""]);
    let symbols = (name(), vec(name(), 0..3))
        .prop_map(|(name, symbols)| json!({"type": "enum", "name": name, "symbols": symbols}));
    let leaf =
        prop_oneof![3 => select(&["null", "int", "string"]).prop_map(Value::from), 1 => symbols];
    let schema = leaf.prop_recursive(3, 8, 3, move |inner| {
        let field =
            (name(), inner.clone()).prop_map(|(name, ty)| json!({"name": name, "type": ty}));
        prop_oneof![
            vec(inner.clone(), 1..4).prop_map(Value::Array),
            inner.prop_map(|items| json!({"type": "array", "items": items})),
            (name(), vec(field, 0..3)).prop_map(|(name, fields)| {
                json!({"type": "record", "name": name, "fields": fields})
            }),
        ]
    });
    // Ringlane follows Java on a type that is defined twice, and the library does not.
    schema.prop_map(|mut schema| {
        give_namespaces(&mut schema, &mut 0);
        schema
    })
}

fn give_namespaces(schema: &mut Value, count: &mut usize) {
    match schema {
        Value::Array(items) => items.iter_mut().for_each(|item| give_namespaces(item, count)),
        Value::Object(members) => {
            members.values_mut().for_each(|member| give_namespaces(member, count));
            if members.contains_key("fields") || members.contains_key("symbols") {
                *count += 1;
                members.insert("namespace".into(), format!("n{count}").into());
            }
        }
        _ => {}
    }
}

fn edits() -> impl Strategy<Value = Vec<(Index, Index)>> {
    vec(any::<(Index, Index)>(), 1..4)
}

/// Overwrites bytes with others of the same input, which keeps more of it valid than noise would.
fn edited(bytes: &[u8], edits: &[(Index, Index)]) -> Vec<u8> {
    let mut edited = bytes.to_vec();
    edits.iter().for_each(|(to, from)| *to.get_mut(&mut edited) = *from.get(bytes));
    edited
}

fn without_panic<T>(result: Result<T, SchemaError>) -> Option<T> {
    result.inspect_err(|error| assert!(!error.to_string().contains("library failed"))).ok()
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn avro_values_survive_and_the_library_reads_them(value in avro_value(), edits in edits()) {
        let schema = Schema::parse(SchemaType::Avro, AVRO, &[])?;
        let payload = schema.encode(&value.to_string(), None)?;
        prop_assert_eq!(&serde_json::from_str::<Value>(&schema.decode(&payload)?)?, &value);
        without_panic(schema.decode(&edited(&payload, &edits)));

        let theirs = apache_avro::Schema::parse_str(AVRO)?;
        let reader = apache_avro::reader::datum::GenericDatumReader::builder(&theirs).build()?;
        let read = Value::try_from(reader.read_value(&mut &payload[..])?)?;
        prop_assert_eq!((&read["long"], &read["map"]), (&value["long"], &value["map"]));
    }

    #[test]
    fn an_avro_schema_is_valid_if_the_library_accepts_it(schemas in vec(avro_schema(), 8)) {
        for text in schemas.iter().map(Value::to_string) {
            let ours = Schema::parse(SchemaType::Avro, &text, &[]).map(drop);
            let theirs = apache_avro::Schema::parse_str(&text).map(drop);
            prop_assert_eq!(ours.is_ok(), theirs.is_ok(), "{}: {:?}, {:?}", text, ours, theirs);
        }
    }

    #[test]
    fn protobuf_values_survive(id in 1..=i64::MAX, count in 1..=u64::MAX, edits in edits()) {
        let schema = Schema::parse(SchemaType::Protobuf, PROTO3, &[])?;
        let json = format!(r#"{{"id":"{id}","lines":{{"a":{{"count":"{count}"}}}},"card":""}}"#);
        let payload = schema.encode(&json, None)?;
        prop_assert_eq!(schema.decode(&payload)?, json);
        without_panic(schema.decode(&edited(&payload, &edits)));
    }

    #[test]
    fn a_damaged_schema_is_refused_or_works(kind in 0..4_usize, edits in edits(), noise: Vec<u8>) {
        let (schema_type, text) = [(SchemaType::Avro, AVRO), (SchemaType::Json, JSON)]
            .get(kind).copied().unwrap_or((SchemaType::Protobuf, PROTO3));
        let original = Schema::parse(schema_type, text, &[])?;
        let damaged = match kind {
            3 => STANDARD.encode(edited(&STANDARD.decode(original.serialized())?, &edits)),
            _ => String::from_utf8_lossy(&edited(text.as_bytes(), &edits)).into_owned(),
        };
        if let Some(schema) = without_panic(Schema::parse(schema_type, &damaged, &[])) {
            let again = Schema::parse(schema_type, schema.text(), &[])?;
            prop_assert_eq!(again.text(), schema.text());
            prop_assert_eq!(check_compatibility(&again, &schema, crate::Policy::Strict), []);
            check_compatibility(&original, &schema, crate::Policy::Strict);
            without_panic(schema.decode(&noise));
        }
    }
}
