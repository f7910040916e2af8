//! What a number or the bytes of a decimal stand for. A record holds only the digits, so a reader
//! with another scale or unit decodes it without an error, and gets another value.

use std::fmt;

use serde_json::Value;

use crate::comparison::Compare;

pub(crate) const MILLISECOND: i128 = 1_000_000;
pub(crate) const MICROSECOND: i128 = 1000;

/// Units are in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// Without a scale, each value has its own.
    Decimal {
        scale: Option<i64>,
    },
    Date,
    Time {
        unit: i128,
    },
    /// Debezium's types do not say whether they are local.
    Timestamp {
        unit: i128,
        is_local: Option<bool>,
    },
    Duration {
        unit: i128,
    },
}

impl Meaning {
    /// Returns the meaning of a type that Kafka Connect or Debezium names.
    pub(crate) fn of_connect(name: &str, parameters: &Value) -> Option<Self> {
        let connect = name.strip_prefix("org.apache.kafka.connect.data.");
        let name = connect.or(name.strip_prefix("io.debezium.time."))?;
        let in_unit = |prefix, unit| Some((unit, name.strip_prefix(prefix)?));
        let (unit, kind) =
            in_unit("Micro", MICROSECOND).or(in_unit("Nano", 1)).unwrap_or((MILLISECOND, name));
        Some(match kind {
            "Decimal" => Self::Decimal { scale: Some(parameters["scale"].as_str()?.parse().ok()?) },
            "Date" => Self::Date,
            "Time" => Self::Time { unit },
            "Timestamp" => Self::Timestamp { unit, is_local: None },
            "Duration" => Self::Duration { unit },
            _ => return None,
        })
    }

    /// Returns whether a reader of this meaning gets other values than `writer` has written.
    pub(crate) fn misreads(self, writer: Self) -> bool {
        match (self, writer) {
            (
                Self::Timestamp { unit, is_local },
                Self::Timestamp { unit: other, is_local: was },
            ) => unit != other || is_local.zip(was).is_some_and(|(is, was)| is != was),
            _ => self != writer,
        }
    }
}

/// Reports that the reader takes the writer's values for something else.
pub(crate) fn report(check: &mut impl Compare, reader: Option<Meaning>, writer: Option<Meaning>) {
    let [reader, writer] = [reader, writer]
        .map(|meaning| meaning.map_or("no logical type".to_owned(), |it| it.to_string()));
    let cause = format_args!(
        "the reader has {reader} where the writer has {writer}, so values would change; add a \
         field with another name instead"
    );
    check.report("LOGICAL_TYPE_CHANGED", cause);
}

impl fmt::Display for Meaning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, unit) = match *self {
            Self::Decimal { scale: Some(scale) } => return write!(f, "a decimal of scale {scale}"),
            Self::Decimal { scale: None } => return f.write_str("a decimal of any scale"),
            Self::Date => return f.write_str("a date"),
            Self::Time { unit } => ("time of day", unit),
            Self::Timestamp { unit, is_local: Some(true) } => ("local timestamp", unit),
            Self::Timestamp { unit, .. } => ("timestamp", unit),
            Self::Duration { unit } => ("duration", unit),
        };
        let prefix = match unit {
            MILLISECOND => "milli",
            MICROSECOND => "micro",
            _ => "nano",
        };
        write!(f, "a {kind} in {prefix}seconds")
    }
}
