//! Records as typed values, for tables. The types are those of Iceberg's format 2.

use std::borrow::Cow;

use crate::error::{Result, invalid};
use crate::limits::MAX_DECLARATION_DEPTH;

/// The most columns of one schema, nested ones included.
pub const MAX_COLUMNS: usize = 2000;
/// The column for the members of a JSON object that have no column of their own, or do not fit it.
pub const UNDECLARED: &str = "_undeclared";
/// The most values of one record, nested ones included.
const MAX_CELLS: usize = 1 << 20;
/// The most digits of [`Primitive::Decimal`].
pub(crate) const MAX_PRECISION: u8 = 38;

/// A type without parts, and the [`Cell`] that holds its values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    /// [`Cell::Boolean`].
    Boolean,
    /// [`Cell::Long`], within 32 bits.
    Int,
    /// [`Cell::Long`].
    Long,
    /// [`Cell::Double`], within 32 bits.
    Float,
    /// [`Cell::Double`].
    Double,
    /// [`Cell::Decimal`].
    Decimal {
        /// All digits.
        precision: u8,
        /// The digits after the point.
        scale: u8,
    },
    /// [`Cell::Long`]: days since 1970.
    Date,
    /// [`Cell::Long`]: microseconds since midnight.
    Time,
    /// [`Cell::Long`]: microseconds since 1970, without a time zone.
    Timestamp,
    /// [`Cell::Long`]: microseconds since 1970 in UTC.
    TimestampUtc,
    /// [`Cell::Bytes`], in UTF-8.
    String,
    /// [`Cell::Bytes`], 16 of them.
    Uuid,
    /// [`Cell::Bytes`], this many.
    Fixed(u32),
    /// [`Cell::Bytes`].
    Binary,
}

/// The type of a column. Every value but the key of a map may be null.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// A single value.
    Primitive(Primitive),
    /// At least one column.
    Struct(Vec<Column>),
    /// The type of the items.
    List(Box<ColumnType>),
    /// The types of the keys and of the values.
    Map(Primitive, Box<ColumnType>),
}

/// How a schema's types become columns. A table keeps the mapping that it began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mapping {
    /// That of release 0.5.
    First,
    /// Also the types of Kafka Connect and Debezium, JSON Schemas that are composed of parts, and
    /// Protobuf's field numbers.
    Second,
}

/// A part of a struct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name in the schema.
    pub name: String,
    /// The names that it had in earlier versions, if the schema says so.
    pub aliases: Vec<String>,
    /// In Protobuf, its message and its number, which a rename keeps.
    pub tag: Option<(String, u32)>,
    /// Its type.
    pub ty: ColumnType,
    /// Whether it partitions a table by time, so that JSON without a schema may have any number
    /// that [`crate::event_time`] takes.
    pub is_event_time: bool,
}

impl Column {
    /// Returns a column without aliases.
    pub fn new(name: impl Into<String>, ty: impl Into<ColumnType>) -> Self {
        Self {
            name: name.into(),
            aliases: Vec::new(),
            tag: None,
            ty: ty.into(),
            is_event_time: false,
        }
    }
}

impl From<Primitive> for ColumnType {
    fn from(primitive: Primitive) -> Self {
        Self::Primitive(primitive)
    }
}

/// A value of a [`ColumnType`].
#[derive(Clone, Debug, PartialEq)]
pub enum Cell<'a> {
    /// No value.
    Null,
    /// A boolean.
    Boolean(bool),
    /// An integer, a date or a time.
    Long(i64),
    /// A floating-point number.
    Double(f64),
    /// The digits of a decimal, without its point.
    Decimal(i128),
    /// Text or bytes.
    Bytes(Cow<'a, [u8]>),
    /// The columns of a struct, the items of a list, or the keys and values of a map in turns.
    Items(Vec<Cell<'a>>),
}

impl ColumnType {
    /// Returns the type of a record without fields. A struct needs one, and more may follow later.
    pub(crate) fn empty_record() -> Self {
        Self::Struct(vec![Column::new("_present", Primitive::Boolean)])
    }
}

impl Cell<'_> {
    /// Returns a value of [`ColumnType::empty_record`].
    pub(crate) fn empty_record() -> Self {
        Self::Items(vec![Self::Boolean(true)])
    }

    pub(crate) fn text(text: impl Into<String>) -> Self {
        Self::Bytes(text.into().into_bytes().into())
    }
}

/// Bounds a schema's columns, because a type that is used twice at each level doubles them.
#[derive(Default)]
pub(crate) struct Expansion<Id> {
    /// The types that contain the current one.
    pub(crate) parents: Vec<Id>,
    columns: usize,
}

impl<Id: PartialEq> Expansion<Id> {
    pub(crate) fn count_column(&mut self) -> Result<()> {
        self.columns += 1;
        if self.columns > MAX_COLUMNS {
            return Err(invalid!("the schema has more than {MAX_COLUMNS} columns"));
        }
        Ok(())
    }

    /// Whether the type contains itself or is nested too deeply, so that its column holds JSON.
    pub(crate) fn is_opaque(&self, id: &Id) -> bool {
        self.parents.len() >= MAX_DECLARATION_DEPTH || self.parents.contains(id)
    }
}

/// Bounds the values of a record, some of which take no bytes of its payload.
#[derive(Default)]
pub(crate) struct CellCount(usize);

impl CellCount {
    pub(crate) fn add(&mut self, cells: usize) -> Result<()> {
        self.0 = self.0.saturating_add(cells);
        if self.0 > MAX_CELLS {
            return Err(invalid!("the record has more than {MAX_CELLS} values"));
        }
        Ok(())
    }
}
