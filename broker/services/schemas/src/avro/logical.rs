//! Avro's logical types, between the JSON that people write and the underlying type.

use jiff::SignedDuration;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;

use super::decimal::Decimal;
use super::model::{Node, Type};
use crate::datum::Datum;
use crate::error::{Result, invalid};
use crate::meaning::{MICROSECOND, MILLISECOND, Meaning};
use crate::scalar::has_leap_second;

const SECOND: i128 = 1000 * MILLISECOND;
const DAY: i128 = 86_400 * SECOND;
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
const DURATION_PARTS: [&str; 3] = ["months", "days", "milliseconds"];

/// Which logical types [`crate::Schema::decode_checked`] writes as what they mean. The others
/// appear as their underlying type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogicalTypes {
    /// Decimals as numbers, dates and times as in RFC 3339, UUIDs as text, durations as objects.
    All,
    /// Only decimals.
    Decimals,
    /// None, and their values are not checked.
    None,
}

/// Units are in nanoseconds.
#[derive(Clone, Copy)]
pub(super) enum Logical {
    Decimal(Decimal),
    Uuid { is_fixed: bool },
    Date,
    Time { unit: i128 },
    Timestamp { unit: i128, is_local: bool },
    Duration,
}

/// A value of an underlying type. Strings are their UTF-8.
pub(super) enum Underlying<B> {
    Number(i64),
    Bytes(B),
}

/// Returns what the values of `node` stand for, by its logical type or by its name in Connect.
pub(super) fn meaning(node: &Node) -> Option<Meaning> {
    let property = |key: &str| {
        node.attributes.properties.iter().find(|it| it.0 == key).map(|(_, value)| value)
    };
    Some(match Logical::of(node) {
        Some(Logical::Decimal(Decimal::Scaled { scale, .. })) => {
            Meaning::Decimal { scale: Some(scale) }
        }
        Some(Logical::Decimal(Decimal::Big)) => Meaning::Decimal { scale: None },
        Some(Logical::Date) => Meaning::Date,
        Some(Logical::Time { unit }) => Meaning::Time { unit },
        Some(Logical::Timestamp { unit, is_local }) => {
            Meaning::Timestamp { unit, is_local: Some(is_local) }
        }
        Some(Logical::Uuid { .. } | Logical::Duration) | None => {
            let name = property("connect.name")?.as_str()?;
            let parameters = property("connect.parameters").map(|it| it.to_value());
            return Meaning::of_connect(name, &parameters.unwrap_or_default());
        }
    })
}

impl Logical {
    /// Avro ignores a logical type that is unknown or does not fit its underlying type.
    pub(super) fn of(node: &Node) -> Option<Self> {
        let property = |key: &str| {
            node.attributes.properties.iter().find(|it| it.0 == key).map(|it| it.1.to_value())
        };
        let decimal = |size| {
            let scale = property("scale").map_or(Some(0), |scale| scale.as_u64())?;
            Decimal::scaled(property("precision")?.as_u64()?, scale, size).map(Self::Decimal)
        };
        Some(match (property("logicalType")?.as_str()?, &node.ty) {
            ("decimal", Type::Bytes) => decimal(None)?,
            ("decimal", Type::Fixed(size)) => decimal(Some(*size))?,
            ("big-decimal", Type::Bytes) => Self::Decimal(Decimal::Big),
            ("uuid", Type::String) => Self::Uuid { is_fixed: false },
            ("uuid", Type::Fixed(16)) => Self::Uuid { is_fixed: true },
            ("duration", Type::Fixed(12)) => Self::Duration,
            ("date", Type::Int) => Self::Date,
            ("time-millis", Type::Int) => Self::Time { unit: MILLISECOND },
            ("time-micros", Type::Long) => Self::Time { unit: MICROSECOND },
            (name, Type::Long) => {
                let unit = match name.strip_prefix("local-").unwrap_or(name) {
                    "timestamp-millis" => MILLISECOND,
                    "timestamp-micros" => MICROSECOND,
                    "timestamp-nanos" => 1,
                    _ => return None,
                };
                Self::Timestamp { unit, is_local: name.starts_with("local-") }
            }
            _ => return None,
        })
    }

    /// Whether `value` can only be meant as this type, and not as the underlying one.
    pub(super) fn is_converted(self, value: &Datum<'_>) -> bool {
        match (self, value) {
            (Self::Decimal(_), Datum::Number(_))
            | (Self::Duration, Datum::Object(_))
            | (Self::Date | Self::Time { .. } | Self::Timestamp { .. }, Datum::String(_)) => true,
            (Self::Uuid { is_fixed }, Datum::String(text)) => {
                is_fixed && text.chars().count() != 16
            }
            _ => false,
        }
    }

    /// Whether `value` is a string whose characters are the bytes of a decimal of this type.
    pub(super) fn fits_as_bytes(self, value: &Datum<'_>) -> bool {
        let Self::Decimal(decimal) = self else { return false };
        value.as_str().is_some_and(|text| fits(decimal, text))
    }

    /// `None` if `value` is not written as this type, but perhaps as the underlying one.
    pub(super) fn parse(self, value: &Datum<'_>) -> Result<Option<Underlying<Vec<u8>>>> {
        let bytes = match (self, value) {
            (Self::Decimal(decimal), Datum::Number(text)) => decimal.encode(text)?,
            (Self::Decimal(decimal), Datum::String(text)) => return quoted_decimal(decimal, text),
            _ if !self.is_converted(value) => return Ok(None),
            (Self::Uuid { .. }, Datum::String(text)) => uuid(text.as_bytes())?,
            (_, Datum::String(text)) => return self.count(text).map(Underlying::Number).map(Some),
            _ => duration(value)?,
        };
        Ok(Some(Underlying::Bytes(bytes)))
    }

    /// The days or units that a date, a time or a timestamp stands for.
    fn count(self, text: &str) -> Result<i64> {
        let pieces = Pieces::parse(text).ok();
        let form = pieces.as_ref().map(|it| (it.time().is_some(), it.offset().is_some()));
        let since_epoch = |wanted| {
            let pieces = pieces.as_ref().filter(|_| form == Some(wanted))?;
            let moment = pieces.date().to_datetime(pieces.time().unwrap_or_default());
            let offset = pieces.to_numeric_offset().map_or(0, |offset| offset.seconds());
            Some(moment.duration_since(EPOCH).as_nanos() - i128::from(offset) * SECOND)
        };
        let (nanoseconds, unit, example) = match self {
            Self::Time { unit } => {
                let is_plain = text.contains(':') && !text.contains(['+', '-', '[']);
                let time = text.parse::<Time>().ok().filter(|_| is_plain);
                (time.map(|it| it.duration_since(Time::midnight()).as_nanos()), unit, "23:59:00")
            }
            Self::Timestamp { unit, is_local: true } => {
                (since_epoch((true, false)), unit, "2026-01-31T23:59:00, without an offset")
            }
            Self::Timestamp { unit, .. } => {
                (since_epoch((true, true)), unit, "2026-01-31T23:59:00Z, with an offset")
            }
            _ => (since_epoch((false, false)), DAY, "2026-01-31"),
        };
        let nanoseconds = nanoseconds.ok_or_else(|| {
            invalid!("expected a number or text such as {example}, found \"{text:.80}\"")
        })?;
        if has_leap_second(text) {
            return Err(invalid!("\"{text:.80}\" is a leap second, which its type cannot hold"));
        }
        if nanoseconds % unit != 0 {
            return Err(invalid!("\"{text:.80}\" is more precise than its type allows"));
        }
        i64::try_from(nanoseconds / unit).map_err(|_| invalid!("\"{text:.80}\" is out of range"))
    }

    /// The JSON of what `value` means, or `None` if it has no better one than the underlying type.
    /// Fails if the type forbids it.
    pub(super) fn json(self, value: &Underlying<impl AsRef<[u8]>>) -> Result<Option<String>> {
        let bytes = match value {
            Underlying::Number(count) => return self.moment(i128::from(*count)),
            Underlying::Bytes(bytes) => bytes.as_ref(),
        };
        Ok(Some(match self {
            Self::Decimal(decimal) => decimal.decode(bytes)?,
            Self::Uuid { is_fixed: false } => return uuid(bytes).map(|_| None),
            Self::Uuid { is_fixed: true } => {
                let dash = |at| if matches!(at, 4 | 6 | 8 | 10) { "-" } else { "" };
                let pairs =
                    bytes.iter().enumerate().map(|(at, it)| format!("{}{it:02x}", dash(at)));
                format!("\"{}\"", pairs.collect::<String>())
            }
            _ => {
                let parts = DURATION_PARTS.iter().zip(bytes.as_chunks().0);
                let parts =
                    parts.map(|(name, it)| format!("\"{name}\":{}", u32::from_le_bytes(*it)));
                format!("{{{}}}", parts.collect::<Vec<_>>().join(","))
            }
        }))
    }

    /// `None` beyond the years 0 to 9999.
    fn moment(self, count: i128) -> Result<Option<String>> {
        let at = |unit: i128| {
            let seconds = (count * unit / SECOND).try_into().ok()?;
            let since = SignedDuration::new(seconds, (count * unit % SECOND) as i32);
            EPOCH.checked_add(since).ok().filter(|it| it.year() >= 0)
        };
        Ok(match self {
            Self::Time { unit } if !(0..DAY).contains(&(count * unit)) => {
                return Err(invalid!("{count} is not a time of day"));
            }
            Self::Time { unit } => at(unit).map(|it| format!("\"{}\"", it.time())),
            Self::Timestamp { unit, is_local } => {
                at(unit).map(|it| format!("\"{it}{}\"", if is_local { "" } else { "Z" }))
            }
            _ => at(DAY).map(|it| format!("\"{}\"", it.date())),
        })
    }
}

/// Avro's JSON encoding writes a decimal's bytes as a string, and people write its digits.
fn quoted_decimal(decimal: Decimal, text: &str) -> Result<Option<Underlying<Vec<u8>>>> {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let has_fraction = unsigned.split_once('.').is_some_and(|(a, b)| is_digits(a) && is_digits(b));
    let is_numeric = |it: u8| it.is_ascii_digit() || b"+-.,eE ".contains(&it);
    if !text.bytes().all(is_numeric) || !text.contains(|c: char| c.is_ascii_digit()) {
        return Ok(None);
    }
    if has_fraction || (is_digits(unsigned) && !fits(decimal, text)) {
        return decimal.encode(text).map(Underlying::Bytes).map(Some);
    }
    Err(invalid!(
        "\"{text:.80}\" could be the digits of a decimal or its bytes: write a number without \
         quotes, such as 12.50"
    ))
}

fn fits(decimal: Decimal, text: &str) -> bool {
    let has_size = match decimal {
        Decimal::Scaled { size: Some(size), .. } => size as usize == text.len(),
        _ => true,
    };
    has_size && decimal.decode(text.as_bytes()).is_ok()
}

pub(super) fn uuid(text: &[u8]) -> Result<Vec<u8>> {
    let is_shaped = text.split(|it| *it == b'-').map(<[u8]>::len).eq([8, 4, 4, 4, 12]);
    let digits = text.iter().filter(|it| **it != b'-').map(|it| char::from(*it).to_digit(16));
    match digits.collect::<Option<Vec<_>>>().filter(|_| is_shaped) {
        Some(digits) => Ok(digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect()),
        None => Err(invalid!("expected a UUID, found \"{:.80}\"", String::from_utf8_lossy(text))),
    }
}

fn duration(value: &Datum<'_>) -> Result<Vec<u8>> {
    let wrong = || invalid!("a duration has months, days and milliseconds, each from 0 to 2^32-1");
    let Datum::Object(members) = value else {
        return Err(wrong());
    };
    let part = |name: &&str| members.get(*name)?.number().map(u32::to_le_bytes);
    let parts: Option<Vec<_>> = DURATION_PARTS.iter().map(part).collect();
    parts.filter(|parts| parts.len() == members.len()).map(|it| it.concat()).ok_or_else(wrong)
}
