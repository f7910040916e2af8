//! JSON as the rows of a table: each value is in its column as it was given, or is kept aside.

mod equivalence;
mod examples;
mod generate;

use self::equivalence::Equivalence;
use self::generate::{Json, Random};
use crate::columns::{Cell, Column, ColumnType, Mapping};
use crate::{Inference, RowReader, Schema, SchemaType};

const SEEDS: u64 = 1000;
const RECORDS_PER_SEED: usize = 6;

fn of_json_schema(text: &str) -> RowReader {
    let schema = Schema::parse(SchemaType::Json, text, &[]).unwrap();
    RowReader::with_mapping(schema.into(), &[], Mapping::Second).unwrap()
}

/// Checks the records of each seed with the reader that `reader_for` makes of the columns that they
/// were made for, and of the records themselves.
fn check_seeds(has_schema: bool, reader_for: impl Fn(Vec<Column>, &[Json]) -> RowReader) {
    let mut without_aside = 0;
    for seed in 0..SEEDS {
        let mut random = Random::new(seed, has_schema);
        let columns = random.columns(0);
        let records = [(); RECORDS_PER_SEED].map(|()| random.object(&columns));
        let reader = reader_for(columns, &records);
        let ty = reader.column_type();
        for record in records {
            let text = record.to_string();
            let row = match reader.read_with_loss(text.as_bytes()) {
                Ok((row, false)) => row,
                // The table keeps the bytes of these, in `_kafka_value` or as a dead letter.
                Ok((_, true)) | Err(_) if has_schema => continue,
                other => panic!("seed {seed}: {text} gives {other:?}"),
            };
            let holds = Equivalence { has_schema }.holds(ty, &row, &record);
            assert!(holds, "seed {seed}: {text}\nis not {row:?}\nof {ty:?}");
            let Cell::Items(cells) = row else { panic!("seed {seed}: a row is a struct") };
            let has_values = cells.iter().any(|cell| *cell != Cell::Null);
            without_aside += u64::from(has_values && cells.last() == Some(&Cell::Null));
        }
    }
    // A reader that kept everything aside would pass the check above.
    assert!(without_aside > SEEDS / 4, "only {without_aside} records are all in their columns");
}

#[test]
fn any_record_can_be_rebuilt_from_declared_columns() {
    check_seeds(false, |columns, _| RowReader::of_columns(columns));
}

#[test]
fn any_record_can_be_rebuilt_from_inferred_columns() {
    check_seeds(false, |_, records| {
        // The later records meet types that were fixed without them.
        let mut inference = Inference::default();
        for record in &records[..RECORDS_PER_SEED / 2] {
            inference.add(record.to_string().as_bytes());
        }
        RowReader::of_columns(inference.extend(Vec::new(), |_| false))
    });
}

#[test]
fn any_record_can_be_rebuilt_from_the_columns_of_its_json_schema() {
    check_seeds(true, |columns, _| {
        of_json_schema(&generate::json_schema(&ColumnType::Struct(columns)).to_string())
    });
}

#[test]
fn nanoseconds_that_a_column_lacks_count_as_a_loss() {
    let avro = r#"{"type": "record", "name": "R", "fields": [{"name": "at",
        "type": {"type": "string", "connect.name": "io.debezium.time.ZonedTimestamp"}}]}"#;
    let protobuf = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message R { google.protobuf.Timestamp at = 1; }"#;
    for (language, text) in [(SchemaType::Avro, avro), (SchemaType::Protobuf, protobuf)] {
        let schema = std::sync::Arc::new(Schema::parse(language, text, &[]).unwrap());
        for (fraction, is_lossy) in [("123456+01:00", false), ("123456789Z", true)] {
            let json = format!(r#"{{"at": "2026-05-01T12:00:00.{fraction}"}}"#);
            let payload = schema.encode(&json, None).unwrap();
            let (indexes, payload) = schema.split_indexes(&payload).unwrap();
            let reader = RowReader::with_mapping(schema.clone(), indexes, Mapping::Second).unwrap();
            assert_eq!(reader.read_with_loss(payload).unwrap().1, is_lossy, "{language} {json}");
        }
    }
}
