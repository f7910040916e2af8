//! Times and sizes as people write them, such as `7d` and `1GiB`, in the unit of a setting.
//!
//! Only files and arguments are read in this way. Kafka's protocol has plain numbers.

const SECOND_US: u64 = 1_000_000;

/// The microseconds in each unit of time.
const TIMES: [(&[&str], u64); 7] = [
    // The micro sign, and the Greek letter that looks like it.
    (&["us", "\u{b5}s", "\u{3bc}s"], 1),
    (&["ms", "msec", "millis", "millisecond", "milliseconds"], 1000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND_US),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND_US),
    (&["h", "hr", "hrs", "hour", "hours"], 3600 * SECOND_US),
    (&["d", "day", "days"], 86_400 * SECOND_US),
    (&["w", "week", "weeks"], 7 * 86_400 * SECOND_US),
];

const TIME_NAMES: [(&str, u64); 6] = [
    ("day", 86_400 * SECOND_US),
    ("hour", 3600 * SECOND_US),
    ("minute", 60 * SECOND_US),
    ("second", SECOND_US),
    ("millisecond", 1000),
    ("microsecond", 1),
];

const SIZE_NAMES: [(&str, u64); 8] = [
    ("tebibyte", 1 << 40),
    ("terabyte", 1_000_000_000_000),
    ("gibibyte", 1 << 30),
    ("gigabyte", 1_000_000_000),
    ("mebibyte", 1 << 20),
    ("megabyte", 1_000_000),
    ("kibibyte", 1 << 10),
    ("kilobyte", 1000),
];

/// What a number counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Unit {
    dimension: Dimension,
    /// In microseconds or in bytes.
    factor: u64,
    name: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Dimension {
    Time,
    Size,
    Rate,
}

/// Why a text is no amount of a unit. The message completes "the value …".
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AmountError {
    /// It is not a number with a fitting unit.
    #[error("must be a number of {}, or {}", .0.name, .0.examples())]
    Malformed(Unit),
    /// It is a time that the unit cannot express, such as `90m` in hours.
    #[error("must be a whole number of {}", .0.name)]
    Fractional(Unit),
    /// It does not fit into 63 bits.
    #[error("is too large")]
    TooLarge,
}

impl Unit {
    /// Microseconds.
    pub const US: Self = Self::time(1, "microseconds");
    /// Milliseconds.
    pub const MS: Self = Self::time(1000, "milliseconds");
    /// Seconds.
    pub const SECONDS: Self = Self::time(SECOND_US, "seconds");
    /// Minutes.
    pub const MINUTES: Self = Self::time(60 * SECOND_US, "minutes");
    /// Hours.
    pub(crate) const HOURS: Self = Self::time(3600 * SECOND_US, "hours");
    /// Days.
    pub const DAYS: Self = Self::time(86_400 * SECOND_US, "days");
    /// Bytes.
    pub const BYTES: Self = Self { dimension: Dimension::Size, factor: 1, name: "bytes" };
    /// Mebibytes.
    pub const MIB: Self = Self { dimension: Dimension::Size, factor: 1 << 20, name: "MiB" };
    /// Bytes per second.
    pub const RATE: Self = Self { dimension: Dimension::Rate, factor: 1, name: "bytes per second" };

    const fn time(factor: u64, name: &'static str) -> Self {
        Self { dimension: Dimension::Time, factor, name }
    }

    /// Returns the unit that the name of a setting or a quota implies.
    pub fn of_setting(key: &str) -> Option<Self> {
        let suffixes = [
            (".us", Self::US),
            (".ms", Self::MS),
            (".seconds", Self::SECONDS),
            (".minutes", Self::MINUTES),
            (".hours", Self::HOURS),
            (".bytes", Self::BYTES),
            (".buffer.size", Self::BYTES),
            (".receive.size", Self::BYTES),
            (".bytes.per.second", Self::RATE),
            (".throttled.rate", Self::RATE),
            ("_byte_rate", Self::RATE),
        ];
        let key = key.trim().to_ascii_lowercase();
        suffixes.into_iter().find(|(suffix, _)| key.ends_with(suffix)).map(|(_, unit)| unit)
    }

    /// Converts an amount that names its own unit. A time may have several parts, as `1h30m` has.
    /// A size is rounded down.
    ///
    /// # Errors
    /// The text is no such amount. That includes a plain or a negative number.
    pub fn convert(self, text: &str) -> Result<i64, AmountError> {
        let (malformed, is_time) =
            (AmountError::Malformed(self), self.dimension == Dimension::Time);
        let mut rest = text.trim();
        if self.dimension == Dimension::Rate {
            rest = rest.strip_suffix("/s").unwrap_or(rest);
        }
        let mut total = 0u128;
        loop {
            let (number, after) = split_while(rest, |it| it.is_ascii_digit() || it == '.');
            let (name, after) = split_while(after.trim_start(), char::is_alphabetic);
            let factor = if is_time { time_factor(name) } else { size_factor(name) };
            let (digits, scale) = decimal(number).ok_or(malformed)?;
            let scaled = digits.saturating_mul(factor.ok_or(malformed)?.into());
            total = total.saturating_add(scaled / scale);
            rest = after.trim_start();
            match (rest.is_empty(), is_time) {
                (true, _) => break,
                (false, true) => {}
                (false, false) => return Err(malformed),
            }
        }
        let factor = u128::from(self.factor);
        let amount = i64::try_from(total / factor).map_err(|_| AmountError::TooLarge)?;
        if is_time && !total.is_multiple_of(factor) {
            return Err(AmountError::Fractional(self));
        }
        Ok(amount)
    }

    /// Returns `amount` of this unit in words, such as `6 minutes` or `500 megabytes per second`.
    pub fn describe(self, amount: u64) -> String {
        let mut rest = u128::from(amount) * u128::from(self.factor);
        let counted = |count: u128, name: &str| {
            format!("{count} {name}{}", if count == 1 { "" } else { "s" })
        };
        if self.dimension != Dimension::Time {
            let fits =
                |(_, factor): &(&str, u64)| rest > 0 && rest.is_multiple_of((*factor).into());
            let (name, factor) = SIZE_NAMES.into_iter().find(fits).unwrap_or(("byte", 1));
            let suffix = if self.dimension == Dimension::Rate { " per second" } else { "" };
            return counted(rest / u128::from(factor), name) + suffix;
        }
        let mut parts = Vec::new();
        for (name, factor) in TIME_NAMES.map(|(name, factor)| (name, u128::from(factor))) {
            parts.extend((rest >= factor).then(|| counted(rest / factor, name)));
            rest %= factor;
        }
        if parts.is_empty() { format!("0 {}", self.name) } else { parts.join(" ") }
    }

    /// Returns whether `text` is a time with a bare `m`, which some people write for months.
    pub fn may_mean_months(self, text: &str) -> bool {
        self.dimension == Dimension::Time && text.chars().filter(|it| it.is_alphabetic()).eq(['m'])
    }

    fn examples(self) -> &'static str {
        match self.dimension {
            Dimension::Time => "a time such as 30s, 10min, 12h or 7d; write months in days",
            Dimension::Size => "a size such as 500MB or 1GiB",
            Dimension::Rate => "a rate such as 20MiB or 1GB/s",
        }
    }
}

/// Returns the number that `value` means for the setting `key`, if it has a unit. A plain number,
/// an empty value and a reference to a config provider are left to whoever checks the setting.
///
/// # Errors
/// The setting is a time or a size, and `value` is not.
pub fn in_unit_of_setting(key: &str, value: &str) -> Result<Option<i64>, AmountError> {
    let value = value.trim();
    let is_plain = value.is_empty() || value.parse::<f64>().is_ok() || value.contains("${");
    Unit::of_setting(key).filter(|_| !is_plain).map(|unit| unit.convert(value)).transpose()
}

/// Returns a warning if `value` is a retention time in `m`, which may have been meant as months.
pub fn months_warning(key: &str, value: &str) -> Option<String> {
    let unit = Unit::of_setting(key).filter(|unit| unit.may_mean_months(value))?;
    let words = unit.describe(unit.convert(value).ok()?.unsigned_abs());
    key.to_ascii_lowercase().contains("retention").then(|| {
        format!("{key}={value} means {words}; write min for minutes, and months in days, as 180d")
    })
}

/// Says what `value` means for the setting `key`, if it has a unit or is a retention: a plain
/// retention is easily taken for days or hours.
pub fn meaning(key: &str, value: &str) -> Option<String> {
    let plain = value.trim().parse().ok().filter(|_| key.contains("retention"));
    let amount = in_unit_of_setting(key, value).ok()?.map(i64::unsigned_abs).or(plain)?;
    let words = Unit::of_setting(key)?.describe(amount);
    Some(months_warning(key, value).unwrap_or_else(|| format!("{key}={value} means {words}")))
}

fn split_while(text: &str, belongs: fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|it| !belongs(it)).unwrap_or(text.len()))
}

/// Returns the digits of a number, and the power of ten to divide them by.
fn decimal(number: &str) -> Option<(u128, u128)> {
    const DECIMALS_MAX: usize = 18;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}").parse().ok()?;
    (fraction.len() <= DECIMALS_MAX).then(|| (digits, 10u128.pow(fraction.len() as u32)))
}

fn time_factor(name: &str) -> Option<u64> {
    // Whoever means a month must not get a minute, least of all as a retention time.
    let name = Some(name).filter(|name| *name != "M")?.to_lowercase();
    TIMES.iter().find(|(names, _)| names.contains(&name.as_str())).map(|(_, factor)| *factor)
}

/// `kB` is 1,000 bytes. `KiB`, `Ki` and `K` are 1,024.
fn size_factor(name: &str) -> Option<u64> {
    let name = name.to_ascii_lowercase();
    if ["b", "byte", "bytes"].contains(&name.as_str()) {
        return Some(1);
    }
    let (prefix, rest) = name.split_at_checked(1)?;
    let power = "kmgtp".find(prefix)? as u32 + 1;
    match rest {
        "b" => Some(1000u64.pow(power)),
        "" | "i" | "ib" => Some(1024u64.pow(power)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_converted_to_the_unit_of_its_setting() {
        for (key, value, number) in [
            ("retention.ms", "7d", 604_800_000),
            ("retention.ms", " 7 Days ", 604_800_000),
            ("retention.ms", "1h30m", 5_400_000),
            ("retention.ms", "1.5h", 5_400_000),
            ("retention.ms", "250ms", 250),
            ("log.retention.hours", "2w", 336),
            ("offsets.retention.minutes", "12h", 720),
            ("quota.window.size.seconds", "1m", 60),
            ("ringlane.spin.us", "0.05ms", 50),
            ("retention.bytes", "1GiB", 1 << 30),
            ("retention.bytes", "500MB", 500_000_000),
            ("RETENTION.BYTES", "2Ti", 2 << 40),
            ("segment.bytes", "1m", 1 << 20),
            ("segment.bytes", "1.1KiB", 1126),
            ("log.cleaner.dedupe.buffer.size", "64M", 64 << 20),
            ("leader.replication.throttled.rate", "20 MiB/s", 20 << 20),
            ("producer_byte_rate", "10MB", 10_000_000),
        ] {
            assert_eq!(in_unit_of_setting(key, value), Ok(Some(number)), "{key}={value}");
        }
    }

    #[test]
    fn plain_numbers_and_other_settings_stay() {
        for (key, value) in [
            ("retention.ms", "-1"),
            ("retention.ms", ""),
            ("retention.ms", "${env:KEEP}"),
            ("log.cleaner.io.max.bytes.per.second", "1.7976931348623157E308"),
            ("group.max.size", "1k"),
            ("broker.rack", "1d"),
        ] {
            assert_eq!(in_unit_of_setting(key, value), Ok(None), "{key}={value}");
        }
    }

    #[test]
    fn an_amount_is_described_in_words() {
        for (unit, text, words) in [
            (Unit::MS, "6m", "6 minutes"),
            (Unit::MS, "25h7ms", "1 day 1 hour 7 milliseconds"),
            (Unit::HOURS, "0s", "0 hours"),
            (Unit::BYTES, "1m", "1 mebibyte"),
            (Unit::BYTES, "1.1KiB", "1126 bytes"),
            (Unit::RATE, "100Mb/s", "100 megabytes per second"),
        ] {
            assert_eq!(unit.describe(unit.convert(text).unwrap() as u64), words);
        }
        let warns = |key, value| months_warning(key, value).is_some();
        assert!(warns("retention.ms", "6m") && warns("offsets.retention.minutes", "1 m"));
        assert!(!warns("retention.ms", "6min") && !warns("retention.ms", "1h30m"));
        assert!(!warns("segment.ms", "6m") && !warns("retention.bytes", "6m"));
    }

    #[test]
    fn nothing_is_guessed() {
        for text in ["soon", "d", "5", "-1d", "1M", "1y", "1GiB", "1h30", "1.2.3s", "1,5h", "1s/s"]
        {
            assert_eq!(Unit::MS.convert(text), Err(AmountError::Malformed(Unit::MS)), "{text}");
        }
        for text in ["7d", "1G1M", "5Mbit", "1MB/s", "1µ"] {
            let malformed = AmountError::Malformed(Unit::BYTES);
            assert_eq!(Unit::BYTES.convert(text), Err(malformed), "{text}");
        }
        assert_eq!(Unit::HOURS.convert("90m"), Err(AmountError::Fractional(Unit::HOURS)));
        assert_eq!(Unit::BYTES.convert("8192PiB"), Err(AmountError::TooLarge));
        let huge = format!("{}w", "9".repeat(38));
        assert_eq!(Unit::MS.convert(&huge), Err(AmountError::TooLarge));
    }
}
