//! Times and sizes with a unit, in options and in `KEY=VALUE` arguments.

use std::fmt;
use std::io::{self, IsTerminal};
use std::ops::RangeInclusive;

use ringlane_properties::{AmountError, Unit, in_unit_of_setting, meaning};

use crate::failure::Failure;
use crate::output::eprint_line;

/// Why an option refuses its value.
#[derive(Debug, PartialEq, Eq)]
pub enum Invalid {
    /// It is no amount of this kind.
    Amount(AmountError),
    /// It is below this minimum.
    Below(i64),
    /// It is above this maximum.
    Above(i64),
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Amount(error) => write!(f, "it {error}"),
            Self::Below(least) => write!(f, "it must be at least {least}"),
            Self::Above(most) => write!(f, "it must be at most {most}"),
        }
    }
}

impl std::error::Error for Invalid {}

/// Converts an amount with a unit, and says what it has understood: to a person at a terminal, and
/// to everybody if the unit has two senses, as `m` (months) and `Mb` (megabits) have.
pub fn read(unit: Unit, text: &str) -> Result<i64, AmountError> {
    let number = unit.convert(text)?;
    // Nobody waits for months.
    let may_be_months = unit != Unit::SECONDS && unit.may_mean_months(text);
    let may_be_bits = text.trim_end_matches("/s").ends_with('b');
    if may_be_months || may_be_bits || io::stderr().is_terminal() {
        eprint_line(format!("ringlane: {text} means {}", unit.describe(number.unsigned_abs())));
    }
    Ok(number)
}

/// Returns the parser of an option that counts `unit`s, and also takes an amount such as `2m`.
pub fn amount<T: TryFrom<i64>>(
    unit: Unit,
    range: RangeInclusive<i64>,
) -> impl Fn(&str) -> Result<T, Invalid> + Clone {
    move |text| {
        let number = text.parse::<i64>().or_else(|_| read(unit, text)).map_err(Invalid::Amount)?;
        if number < *range.start() {
            return Err(Invalid::Below(*range.start()));
        }
        let fitting = T::try_from(number).ok().filter(|_| range.contains(&number));
        fitting.ok_or(Invalid::Above(*range.end()))
    }
}

/// Replaces each time and size with the plain number that brokers take, and says what it means.
pub fn convert_settings(settings: &mut [(String, String)]) -> Result<(), Failure> {
    for (key, value) in settings {
        let number = in_unit_of_setting(key, value);
        let number = number.map_err(|error| format!("{key}={value}: {error}"))?;
        if let Some(meaning) = meaning(key, value) {
            eprint_line(format!("ringlane: {meaning}"));
        }
        if let Some(number) = number {
            *value = number.to_string();
        }
    }
    Ok(())
}

#[test]
fn an_option_takes_a_number_or_an_amount_within_its_range() {
    let seconds = amount::<u64>(Unit::SECONDS, 1..=3600);
    assert_eq!(["90", "2m", "1h"].map(&seconds), [Ok(90), Ok(120), Ok(3600)]);
    assert_eq!(["0", "2h"].map(&seconds), [Err(Invalid::Below(1)), Err(Invalid::Above(3600))]);
    let error = seconds("500ms").expect_err("a fraction");
    assert_eq!(error.to_string(), "it must be a whole number of seconds");
}
