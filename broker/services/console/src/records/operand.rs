//! Compares the operand of a condition with a field: numbers and times by what they mean.

use std::cmp::Ordering;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use ringlane_client::epoch_nanos;

#[derive(Clone)]
pub(super) enum Operand {
    Number(Number),
    Instant(Timestamp),
    LocalTime(DateTime),
    Day(Date),
    TimeOfDay(Time),
    Text,
}

impl Operand {
    pub(super) fn parse(text: &str) -> Self {
        (Number::parse(text).map(Self::Number))
            .or_else(|| text.parse().ok().map(Self::Instant))
            .or_else(|| local_time(text).map(Self::LocalTime))
            .or_else(|| {
                text.parse().ok().filter(|_| text.len() == "2026-01-31".len()).map(Self::Day)
            })
            .or_else(|| time_of_day(text).map(Self::TimeOfDay))
            .unwrap_or(Self::Text)
    }

    /// Orders `field` against this operand, which was written as `text`. A number or a time has no
    /// order with text. The error is the remedy for two times whose order is open.
    pub(super) fn order_of(
        &self,
        field: &str,
        text: &str,
    ) -> Result<Option<Ordering>, &'static str> {
        let field = match self {
            Self::Text => return Ok(Some(field.cmp(text))),
            Self::Number(own) => {
                let as_time = || Some((epoch(text)?, field.parse::<Timestamp>().ok()?));
                let number = Number::parse(field).map(|field| field.compare(own));
                return Ok(number.or_else(|| as_time().map(|(own, field)| field.cmp(&own))));
            }
            _ => match Self::parse(field) {
                // 0 and -1 commonly stand for no time.
                Self::Number(number) if number.sign < 1 => return Ok(None),
                Self::Number(_) => Self::Instant(epoch(field).ok_or("compare it with a number")?),
                other => other,
            },
        };
        Ok(Some(match (field, self) {
            (Self::Instant(field), Self::Instant(own)) => field.cmp(own),
            (Self::LocalTime(field), Self::LocalTime(own)) => field.cmp(own),
            (Self::TimeOfDay(field), Self::TimeOfDay(own)) => field.cmp(own),
            (Self::Day(field), Self::Day(own)) => field.cmp(own),
            (Self::LocalTime(field), Self::Day(own)) => field.date().cmp(own),
            (Self::Instant(field), Self::Day(own)) => {
                Offset::UTC.to_datetime(field).date().cmp(own)
            }
            (Self::Text | Self::Number(_), _) => return Ok(None),
            (Self::Instant(_), _) => {
                return Err("write a time with a zone, as 2026-01-31T23:59:00Z");
            }
            (Self::LocalTime(_), _) => {
                return Err("write a time without a zone, as 2026-01-31T23:59");
            }
            (Self::Day(_), _) => return Err("write a date, as 2026-01-31"),
            (Self::TimeOfDay(_), _) => return Err("write a time of day, as 23:59"),
        }))
    }
}

fn epoch(number: &str) -> Option<Timestamp> {
    Timestamp::from_nanosecond(epoch_nanos(number.parse().ok()?)?).ok()
}

fn local_time(text: &str) -> Option<DateTime> {
    text.parse().ok().filter(|_| text.contains(':') && text.parse::<Timestamp>().is_err())
}

fn time_of_day(text: &str) -> Option<Time> {
    let is_plain = text.contains(':') && !text.contains(['+', '-', '[']);
    text.parse().ok().filter(|_| is_plain)
}

/// A decimal number of any size: `sign` × 0.`digits` × 10^`exponent`. Ids and amounts often have
/// more digits than a float.
#[derive(Clone)]
pub(super) struct Number {
    sign: i8,
    exponent: i128,
    /// Without zeros at either end.
    digits: String,
}

impl Number {
    fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i64 = exponent.parse().ok()?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let significant = all.trim_start_matches('0');
        let magnitude = significant.len() as i128 - fraction.len() as i128;
        let sign = if text.starts_with('-') { -1 } else { 1 };
        Some(Self {
            sign: if significant.is_empty() { 0 } else { sign },
            exponent: i128::from(exponent) + magnitude,
            digits: significant.trim_end_matches('0').to_owned(),
        })
    }

    fn compare(&self, other: &Self) -> Ordering {
        let size = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(match self.sign {
            0 => Ordering::Equal,
            1 => size,
            _ => size.reverse(),
        })
    }
}

#[test]
fn each_row_ascends_and_its_cells_have_equal_spellings() {
    let numbers = "-1e400 -10=-1e1 -9.5 0=-0.0=0e7 1e-400 .05=5E-2 0.1 0.10000000000000000001 \
                   12.5=012.50=+125e-1 100 1000000000000000000000000000000000000001 1e400";
    let instants = "2026-01-31T23:59:00Z=2026-02-01T00:59:00+01:00 2026-01-31T23:59:00.5Z";
    let local = "2026-01-31T23:59:00 2026-01-31T23:59:00.5=2026-01-31T23:59:00.500";
    for row in [numbers, instants, local, "09:30=09:30:00 09:30:00.5=09:30:00.50"] {
        let cells = row.split(' ').enumerate();
        let all = Vec::from_iter(cells.flat_map(|(at, cell)| cell.split('=').zip([at; 3])));
        for (field, field_rank) in &all {
            for (text, rank) in &all {
                let order = Operand::parse(text).order_of(field, text);
                assert_eq!(order, Ok(Some(field_rank.cmp(rank))), "{field} and {text}");
            }
        }
    }
}
