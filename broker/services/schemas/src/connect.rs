//! The types that Kafka Connect and Debezium name, and JSON that carries its Connect schema.

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::avro::cells::decimal;
use crate::columns::{Cell, Column, ColumnType, MAX_PRECISION, Primitive};
use crate::error::{Result, invalid};
use crate::scalar::{self, DAY_MICROS};

/// PostgreSQL's infinities become the ends of the years 1 to 9999, which every engine reads.
const FIRST_DAY: i64 = -719_162;
const LAST_DAY: i64 = 2_932_896;
const FIRST_MICROS: i64 = FIRST_DAY * DAY_MICROS;
const LAST_MICROS: i64 = (LAST_DAY + 1) * DAY_MICROS - 1;
/// Debezium's numbers for them, in microseconds.
const INFINITE_TIMESTAMP: i64 = 9_223_372_036_825_200_000;
const MINUS_INFINITE_TIMESTAMP: i64 = -9_223_372_036_832_400_000;
/// Those of dates have overflowed. A snapshot has the second, give or take its time zone.
const INFINITE_DATES: (i64, i64) = (-2_147_472_692, -622_191_234);
const MINUS_INFINITE_DATES: (i64, i64) = (-2_147_472_691, -625_821_272);

/// The types of an inline schema.
const TYPES: &str =
    "struct array map string bytes boolean int8 int16 int32 int64 float float32 double float64";

/// What a named type makes of the value of its underlying type.
#[derive(Clone, Copy)]
pub(crate) enum Semantic {
    Date,
    /// With its digits after the second. It becomes text, because it may exceed a day.
    Time(u32),
    /// With the microseconds of its unit.
    Timestamp(i64),
    DateText,
    TimestampText,
    /// From bytes. Without a precision that a column can have, it becomes text.
    Decimal {
        precision: Option<u8>,
        scale: i64,
    },
    /// From a struct, with the positions of its scale and its bytes.
    VariableDecimal(usize, usize),
}

impl Semantic {
    /// Returns the column of the type `name`, if it has a better one than its `underlying` type.
    pub(crate) fn of(name: &str, underlying: &ColumnType) -> Option<(Primitive, Self)> {
        use Primitive::{Binary, Date, Int, Long, String, Timestamp, TimestampUtc};
        let debezium = name.strip_prefix("io.debezium.time.");
        let connect = name.strip_prefix("org.apache.kafka.connect.data.");
        Some(match (debezium.or(connect).unwrap_or(name), underlying) {
            (
                "io.debezium.data.VariableScaleDecimal" | "confluent.type.Decimal",
                ColumnType::Struct(parts),
            ) => {
                let find = |name: &str, types: &[Primitive]| {
                    let fits = |part: &Column| types.iter().any(|ty| part.ty == (*ty).into());
                    parts.iter().position(|part| part.name == name && fits(part))
                };
                (
                    String,
                    Self::VariableDecimal(find("scale", &[Int, Long])?, find("value", &[Binary])?),
                )
            }
            _ if debezium.or(connect).is_none() => return None,
            (name, ColumnType::Primitive(Int | Long)) => match name {
                "Date" => (Date, Self::Date),
                "Time" => (String, Self::Time(3)),
                "MicroTime" => (String, Self::Time(6)),
                "NanoTime" => (String, Self::Time(9)),
                "Timestamp" if connect.is_some() => (TimestampUtc, Self::Timestamp(1000)),
                "Timestamp" => (Timestamp, Self::Timestamp(1000)),
                "MicroTimestamp" => (Timestamp, Self::Timestamp(1)),
                _ => return None,
            },
            ("IsoDate", ColumnType::Primitive(String)) => (Date, Self::DateText),
            ("IsoTimestamp", ColumnType::Primitive(String)) => (Timestamp, Self::TimestampText),
            ("ZonedTimestamp", ColumnType::Primitive(String)) => {
                (TimestampUtc, Self::TimestampText)
            }
            _ => return None,
        })
    }

    /// Returns the column of Connect's `Decimal`, if `name` is that.
    pub(crate) fn of_decimal(name: &str, parameters: &Value) -> Option<(Primitive, Self)> {
        let number = |key: &str| parameters[key].as_str()?.parse::<i64>().ok();
        let scale = number("scale").filter(|_| name == "org.apache.kafka.connect.data.Decimal")?;
        let fits = |precision: &i64| {
            (1..=MAX_PRECISION.into()).contains(precision) && (0..=*precision).contains(&scale)
        };
        let precision = number("connect.decimal.precision").filter(fits).map(|digits| digits as u8);
        let column = |precision| Primitive::Decimal { precision, scale: scale as u8 };
        Some((precision.map_or(Primitive::String, column), Self::Decimal { precision, scale }))
    }

    pub(crate) fn apply(self, cell: &Cell<'_>) -> Result<Cell<'static>> {
        let converted = match (self, cell) {
            (_, Cell::Null) => Some(Cell::Null),
            (Self::Date, Cell::Long(days)) => {
                let is =
                    |(streamed, read): (i64, i64)| *days == streamed || days.abs_diff(read) <= 2;
                match days {
                    _ if is(INFINITE_DATES) => Some(Cell::Long(LAST_DAY)),
                    _ if is(MINUS_INFINITE_DATES) => Some(Cell::Long(FIRST_DAY)),
                    _ => i32::try_from(*days).ok().map(|_| Cell::Long(*days)),
                }
            }
            (Self::Time(digits), Cell::Long(count)) => {
                Some(Cell::text(scalar::time_text((*count).into(), digits)))
            }
            (Self::Timestamp(unit), Cell::Long(count)) => {
                Some(Cell::Long(match count.saturating_mul(unit) {
                    INFINITE_TIMESTAMP.. => LAST_MICROS,
                    ..=MINUS_INFINITE_TIMESTAMP => FIRST_MICROS,
                    micros => micros,
                }))
            }
            (Self::DateText, Cell::Bytes(text)) => {
                micros_of(text).map(|micros| Cell::Long(micros.div_euclid(DAY_MICROS)))
            }
            (Self::TimestampText, Cell::Bytes(text)) => micros_of(text).map(Cell::Long),
            (Self::Decimal { precision: Some(precision), .. }, Cell::Bytes(unscaled)) => {
                decimal(unscaled, 10u128.pow(precision.into())).ok().map(Cell::Decimal)
            }
            (Self::Decimal { scale, .. }, Cell::Bytes(unscaled)) => {
                scalar::decimal_text(unscaled, scale).map(Cell::text)
            }
            (Self::VariableDecimal(scale, value), Cell::Items(parts)) => {
                match (&parts[scale], &parts[value]) {
                    (Cell::Long(scale), Cell::Bytes(unscaled)) => {
                        scalar::decimal_text(unscaled, *scale).map(Cell::text)
                    }
                    _ => None,
                }
            }
            _ => None,
        };
        converted
            .ok_or_else(|| invalid!("the payload has a date, a time or a decimal out of range"))
    }

    /// Whether [`Self::apply`] cuts nanoseconds or a leap second off `cell`.
    pub(crate) fn rounds(self, cell: &Cell<'_>) -> bool {
        let (Self::TimestampText, Cell::Bytes(text)) = (self, cell) else { return false };
        let is_exact = |text| Primitive::Timestamp.parse(text).is_some();
        str::from_utf8(text).is_ok_and(|text| !text.ends_with("infinity") && !is_exact(text))
    }

    /// Returns a decimal that is written as a number.
    pub(crate) fn of_digits(self, text: &str) -> Option<Cell<'static>> {
        match self {
            Self::Decimal { precision: Some(precision), scale } => {
                Primitive::Decimal { precision, scale: scale as u8 }.parse(text)
            }
            _ => Some(Cell::text(text)),
        }
    }
}

/// Cuts nanoseconds off, which [`Semantic::rounds`] tells.
fn micros_of(text: &[u8]) -> Option<i64> {
    match str::from_utf8(text).ok()? {
        "infinity" => Some(LAST_MICROS),
        "-infinity" => Some(FIRST_MICROS),
        text => scalar::micros_since_epoch(text),
    }
}

/// Returns the schema and the value of what Connect's `JsonConverter` has written with
/// `schemas.enable=true`. A null without a schema has an empty one.
pub fn split_inline(json: &[u8]) -> Option<(&[u8], &[u8])> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Envelope<'a> {
        #[serde(borrow)]
        schema: &'a RawValue,
        #[serde(borrow)]
        payload: &'a RawValue,
    }

    let members = json.trim_ascii_start().strip_prefix(b"{")?.trim_ascii_start();
    if !members.starts_with(b"\"schema\"") && !members.starts_with(b"\"payload\"") {
        return None;
    }
    let Envelope { schema, payload } = serde_json::from_str(str::from_utf8(json).ok()?).ok()?;
    match (schema.get(), payload.get()) {
        ("null", "null") => Some((&[], &[])),
        (schema, payload) => {
            let is_connect = schema.starts_with('{')
                && schema.contains("\"type\"")
                && (schema.contains("\"optional\"") || schema.contains("\"field\""))
                && has_connect_type(schema);
            is_connect.then_some((schema.as_bytes(), payload.as_bytes()))
        }
    }
}

/// A JSON Schema or an Avro schema may have the same words as Connect's, but has other types.
fn has_connect_type(schema: &str) -> bool {
    #[derive(Deserialize)]
    struct Head<'a> {
        r#type: &'a str,
        #[serde(borrow)]
        items: Option<Box<Head<'a>>>,
    }

    // Connect's own records begin like this, and need no second pass over their schema.
    if schema.starts_with(r#"{"type":"struct""#) {
        return true;
    }
    let Ok(head) = serde_json::from_str::<Head<'_>>(schema) else { return false };
    std::iter::successors(Some(&head), |head| head.items.as_deref())
        .all(|head| TYPES.split(' ').any(|name| name == head.r#type))
}
