//! Schemas as they evolve, and nested rows as Parquet's own reader sees them.

use std::rc::Rc;

use bytes::Bytes;
use parquet::file::reader::{FileReader, SerializedFileReader};
use ringlane_schemas::columns::{Cell, Column, ColumnType, Primitive};

use super::evolve::{Evolved, evolve};
use super::file::OpenFile;
use super::layout::{Layout, Row};
use crate::error::Unconvertible;
use crate::format::metadata::Metadata;
use crate::format::schema::Schema;

fn first(columns: &[Column]) -> Evolved {
    evolve(&Metadata::default(), Schema::default(), columns).unwrap()
}

fn next(from: &Evolved, columns: &[Column]) -> Result<Evolved, Unconvertible> {
    let mut metadata = Metadata::default();
    metadata.last_column_id = from.last_column_id;
    evolve(&metadata, from.schema.clone(), columns)
}

#[test]
fn columns_keep_their_ids_and_are_only_promoted() {
    let old = first(&[Column::new("a", Primitive::Int), Column::new("b", Primitive::String)]);
    let new = next(&old, &[Column::new("c", Primitive::Date), Column::new("a", Primitive::Long)])
        .unwrap();
    let fields =
        new.schema.fields.iter().map(|of| format!("{} {} {}", of.id, of.name, of.kind.name()));
    assert_eq!(Vec::from_iter(fields), ["1 a long", "2 b string", "3 c date"]);
    assert_eq!(Vec::from_iter(new.bindings.iter().map(|of| of.source)), [Some(1), None, Some(0)]);
    assert_eq!(next(&new, &[Column::new("a", Primitive::Int)]).unwrap().schema, new.schema);
    assert!(next(&new, &[Column::new("b", Primitive::Long)]).is_err());
}

#[test]
fn null_and_empty_stay_apart_at_every_level() {
    let numbers = ColumnType::List(ColumnType::from(Primitive::Long).into());
    let evolved = first(&[Column::new("map", ColumnType::Map(Primitive::Int, numbers.into()))]);
    let mut file = OpenFile::new(Rc::new(Layout::new(evolved.schema).unwrap()));
    let (key, full) = (Cell::Long, Cell::Items(vec![Cell::Long(7), Cell::Null]));
    let pairs = vec![key(1), Cell::Null, key(2), Cell::Items(Vec::new()), key(3), full];
    for cell in [Cell::Null, Cell::Items(Vec::new()), Cell::Items(pairs)] {
        file.append(&evolved.bindings, Row { envelope: &[], value: &[cell] }, usize::MAX).unwrap();
    }
    let reader = SerializedFileReader::new(Bytes::from(file.close().unwrap().0)).unwrap();
    let rows = reader.get_row_iter(None).unwrap().map(|row| row.unwrap().to_string());
    let expected = ["{map: null}", "{map: {}}", "{map: {1 -> null, 2 -> [], 3 -> [7, null]}}"];
    assert_eq!(Vec::from_iter(rows), expected);
}

#[test]
fn names_that_differ_only_in_case_get_distinct_columns() {
    let columns = [Column::new("id", Primitive::Long), Column::new("ID", Primitive::String)];
    let both = first(&columns);
    assert_eq!(Vec::from_iter(both.schema.fields.iter().map(|of| &*of.name)), ["id", "ID_cased"]);
    let second = next(&both, &columns[1..]).unwrap().bindings;
    assert_eq!(Vec::from_iter(second.iter().map(|of| of.source)), [None, Some(0)]);
}

#[test]
fn an_alias_renames_its_column() {
    let mut renamed = Column::new("b", Primitive::Long);
    renamed.aliases.push("a".into());
    let fields =
        next(&first(&[Column::new("a", Primitive::Long)]), &[renamed]).unwrap().schema.fields;
    assert_eq!(Vec::from_iter(fields.iter().map(|of| (of.id, &*of.name))), [(1, "b")]);
}

#[test]
fn a_name_with_a_dot_must_not_be_that_of_a_nested_column() {
    let nested = Column::new("a", ColumnType::Struct(vec![Column::new("b", Primitive::Long)]));
    assert!(next(&first(&[nested]), &[Column::new("a.b", Primitive::Long)]).is_err());
}
