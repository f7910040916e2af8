//! The columns that every row has, whatever its value.

use ringlane_batch::{Header, Record};
use ringlane_schemas::columns::{Cell, Column, ColumnType, Primitive};

/// Begins the name of each such column.
pub(crate) const PREFIX: &str = "_kafka_";
pub(crate) const OFFSET: &str = "_kafka_offset";
pub(crate) const TIMESTAMP: &str = "_kafka_timestamp";

/// Returns the columns of [`cells`], followed by `value`.
pub(crate) fn columns(value: impl IntoIterator<Item = Column>) -> Vec<Column> {
    // A list, since headers have an order and their keys may repeat.
    let header =
        vec![Column::new("key", Primitive::String), Column::new("value", Primitive::Binary)];
    let envelope = [
        Column::new("_kafka_partition", Primitive::Int),
        Column::new(OFFSET, Primitive::Long),
        Column::new(TIMESTAMP, Primitive::TimestampUtc),
        Column::new("_kafka_key", Primitive::Binary),
        Column::new("_kafka_headers", ColumnType::List(ColumnType::Struct(header).into())),
    ];
    envelope.into_iter().chain(value).collect()
}

/// Returns the column for a value without a schema.
pub(crate) fn bytes_column() -> Column {
    Column::new("_kafka_value", Primitive::Binary)
}

pub(crate) fn cells<'a>(partition: i32, record: &Record<'a>) -> [Cell<'a>; 5] {
    // Kafka writes -1 for no timestamp.
    let micros =
        Some(record.timestamp.0).filter(|ms| *ms != -1).and_then(|ms| ms.checked_mul(1000));
    let header = |header: Header<'a>| {
        let key = match str::from_utf8(header.key) {
            Ok(_) => header.key.into(),
            Err(_) => header.key_text().into_owned().into_bytes().into(),
        };
        Cell::Items(vec![Cell::Bytes(key), bytes(header.value)])
    };
    [
        Cell::Long(partition.into()),
        Cell::Long(record.offset.0),
        micros.map_or(Cell::Null, Cell::Long),
        bytes(record.key),
        Cell::Items(record.headers.clone().map(header).collect()),
    ]
}

pub(crate) fn bytes(bytes: Option<&[u8]>) -> Cell<'_> {
    bytes.map_or(Cell::Null, |bytes| Cell::Bytes(bytes.into()))
}
