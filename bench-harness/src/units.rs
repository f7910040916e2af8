//! Values with units, written as people write them: sizes (`1KiB`), times (`15s`), rates (`20k`). Each reads what it writes,
//! on the command line and in scenario files alike. Letter case counts only where it tells units apart.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use ringlane_properties::Unit;
use serde::{Deserialize, Serialize};

/// A number or text in a scenario file: `rate = 1000` and `rate = "1000"` are the same.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Scalar {
    Integer(i64),
    Float(f64),
    Boolean(bool),
    Text(String),
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(number) => number.fmt(f),
            Self::Float(number) => number.fmt(f),
            Self::Boolean(value) => value.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}

/// Lets a type be read from and written to a scenario file as its text.
macro_rules! as_text {
    ($($name:ty),+) => {$(
        impl TryFrom<$crate::units::Scalar> for $name {
            type Error = String;

            fn try_from(scalar: $crate::units::Scalar) -> Result<Self, String> {
                scalar.to_string().trim().parse()
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )+};
}
pub(crate) use as_text;

/// A number of bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "Scalar", into = "String")]
pub struct Size(pub u64);

impl FromStr for Size {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = text.parse().ok().or_else(|| Unit::BYTES.convert(text).ok());
        bytes
            .filter(|bytes| (0..10_i64.pow(18)).contains(bytes))
            .map(|bytes| Self(bytes as u64))
            .ok_or_else(|| format!("{text:?} is not a size: write 100B, 1KiB or 4MiB"))
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = |(_, bytes): &(&str, u64)| self.0 >= *bytes && self.0.is_multiple_of(*bytes);
        match [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)].into_iter().find(whole) {
            Some((name, bytes)) => write!(f, "{}{name}", self.0 / bytes),
            None => write!(f, "{}B", self.0),
        }
    }
}

/// A length of time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "Scalar", into = "String")]
pub struct Span(pub Duration);

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let us = if text == "0" { Some(0) } else { Unit::US.convert(text).ok() };
        us.filter(|us| *us < 10_i64.pow(13))
            .map(|us| Self(Duration::from_micros(us as u64)))
            .ok_or_else(|| format!("{text:?} is not a duration: write 500us, 5ms, 15s or 2min"))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let us = self.0.as_micros();
        match us {
            _ if us.is_multiple_of(1_000_000) => write!(f, "{}s", us / 1_000_000),
            _ if us.is_multiple_of(1_000) => write!(f, "{}ms", us / 1_000),
            _ => write!(f, "{us}us"),
        }
    }
}

/// How fast records come.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(try_from = "Scalar", into = "String")]
pub enum Rate {
    /// Open loop: so many a second, whatever the target does.
    PerSecond(f64),
    /// Closed loop: the next as soon as there is room. Its latencies are those of the generator's own queue.
    Max,
}

/// More is a typing error: no host sends as much.
const RATE_MAX: f64 = 1e8;

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.eq_ignore_ascii_case("max") {
            return Ok(Self::Max);
        }
        let (number, unit) = split(text);
        let unit = match unit {
            "" => Some(1.0),
            "k" | "K" => Some(1e3),
            "M" => Some(1e6),
            _ => None,
        };
        let rate = number.zip(unit).map(|(number, unit)| number * unit);
        match rate {
            Some(rate) if rate > 0.0 && rate <= RATE_MAX => Ok(Self::PerSecond(rate)),
            Some(rate) if rate > RATE_MAX => Err(format!(
                "a rate of {text:?} records a second is too high: the maximum is {}M",
                RATE_MAX / 1e6
            )),
            _ => Err(format!("{text:?} is not a rate in records a second: write 1000, 20k or max")),
        }
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerSecond(rate) => rate.fmt(f),
            Self::Max => f.write_str("max"),
        }
    }
}

as_text!(Size, Span, Rate);

/// The number that `text` starts with, and what follows it.
fn split(text: &str) -> (Option<f64>, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    (number.parse().ok(), unit.trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_with_their_units() {
        for (text, bytes) in
            [("100", 100), ("100B", 100), ("1KiB", 1024), ("1.5 kB", 1500), ("2kib", 2048)]
        {
            assert_eq!(text.parse(), Ok(Size(bytes)), "{text}");
        }
        for bad in ["", "KiB", "-1", "1kbit", "1e3", "9999999999GiB"] {
            assert!(bad.parse::<Size>().is_err(), "{bad}");
        }
        for size in ["0B", "100B", "1KiB", "1025B", "3MiB"] {
            assert_eq!(size.parse::<Size>().expect(size).to_string(), size);
        }
    }

    #[test]
    fn times_need_a_unit() {
        for text in ["0s", "500us", "5ms", "15s", "1500ms"] {
            assert_eq!(text.parse::<Span>().expect(text).to_string(), text);
        }
        assert_eq!("2min".parse(), Ok(Span(Duration::from_secs(120))));
        assert_eq!("5 MS".parse(), Ok(Span(Duration::from_millis(5))));
        assert_eq!("7 μs".parse::<Span>(), "7µs".parse());
        assert_eq!("0".parse(), Ok(Span(Duration::ZERO)));
        for bad in ["", "5", "s", "5 parsecs", "-5s"] {
            assert!(bad.parse::<Span>().is_err(), "{bad}");
        }
    }

    #[test]
    fn an_impossible_rate_is_refused_with_a_sentence() {
        assert_eq!("20k".parse(), Ok(Rate::PerSecond(20_000.0)));
        assert_eq!(("20K".parse(), "Max".parse()), (Ok(Rate::PerSecond(20_000.0)), Ok(Rate::Max)));
        let refused = |text: &str| text.parse::<Rate>().expect_err("no rate");
        assert!(refused("1000000M").contains("is too high"));
        for bad in ["0", "-1", "fast", "", "1KiB", "20m"] {
            assert!(refused(bad).contains("is not a rate"), "{bad}");
        }
    }
}
