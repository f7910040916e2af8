//! A place in a topic's partitions, as the command line writes it, and the offsets that it means.

mod last;

use clap::ValueEnum;
use ringlane_client::{
    Client, Error, Isolation, OffsetAt, Position, epoch_nanos, is_plausible_timestamp,
};
use ringlane_properties::Unit;

use crate::failure::Failure;
pub use last::skip;

/// The values of Kafka's `isolation.level`.
#[derive(ValueEnum, Clone, Copy)]
#[value(rename_all = "snake_case")]
pub enum IsolationLevel {
    /// All records, including those of open and aborted transactions.
    #[value(alias = "read-uncommitted")]
    ReadUncommitted,
    /// Skip aborted transactions. An open one holds back the later records of its partition.
    #[value(alias = "read-committed")]
    ReadCommitted,
}

impl From<IsolationLevel> for Isolation {
    fn from(level: IsolationLevel) -> Self {
        match level {
            IsolationLevel::ReadUncommitted => Self::ReadUncommitted,
            IsolationLevel::ReadCommitted => Self::ReadCommitted,
        }
    }
}

/// A place in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A position that the broker resolves.
    At(Position),
    /// So many records before the end.
    Last(i64),
    /// So many milliseconds before now.
    Ago(i64),
}

/// `earliest`, `latest`, an offset, `-` and a number of records before the end, `-` and a duration
/// before now, a time in RFC 3339, a date in UTC, or `@` and milliseconds since 1970.
pub fn parse(text: &str) -> Result<Place, String> {
    let place = match text {
        "earliest" | "beginning" => Some(Place::At(Position::Earliest)),
        "latest" | "end" => Some(Place::At(Position::Latest)),
        _ => match text.split_at_checked(1) {
            Some(("@", ms)) => match number_from(ms) {
                Some(ms) if !is_plausible_timestamp(ms) => return Err(implausible(ms)),
                ms => ms.map(Position::Timestamp).map(Place::At),
            },
            Some(("-", amount)) => {
                let ago = Unit::MS.convert(amount).ok().map(Place::Ago);
                number_from(amount).map(Place::Last).or(ago)
            }
            _ if text.bytes().all(|byte| byte.is_ascii_digit()) => {
                number_from(text).map(Position::Offset).map(Place::At)
            }
            _ => rfc3339_ms(text)
                .or_else(|| rfc3339_ms(&format!("{text}T00:00:00Z")))
                .map(Position::Timestamp)
                .map(Place::At),
        },
    };
    place.ok_or_else(|| {
        "expected earliest, latest, an offset, -COUNT for the last COUNT records, a time such as \
         -15m (s, m, h or d ago), 2026-05-01T12:00:00Z or 2026-05-01 (UTC), or @MILLISECONDS"
            .into()
    })
}

fn number_from(digits: &str) -> Option<i64> {
    digits.parse().ok().filter(|&number: &i64| number >= 0 && !digits.starts_with('+'))
}

fn as_time_ms(number: i64) -> Option<i64> {
    Some((epoch_nanos(number)? / 1_000_000) as i64)
}

/// Nothing is guessed, because records may well have timestamps in another unit.
fn implausible(ms: i64) -> String {
    let meant = as_time_ms(ms).map(|ms| format!("for {}, write @{ms}; ", time(ms)));
    format!(
        "@ takes milliseconds since 1970, and {ms} of them is no time from 1973 to 2286; {}any \
         other time can be written as in 1970-01-01T00:00:05.250Z",
        meant.unwrap_or_default()
    )
}

impl Place {
    /// Turns a relative time into an absolute one, so that it is the same for all topics.
    #[must_use]
    pub fn fixed(self, client: &Client) -> Self {
        match self {
            Self::Ago(ms) => Self::At(Self::time_before(client, ms)),
            _ => self,
        }
    }

    /// Refuses an offset that looks like a time, unless a partition of `topics` has reached it.
    pub async fn check(
        self,
        option: &str,
        client: &Client,
        topics: &[String],
    ) -> Result<(), Failure> {
        let Self::At(Position::Offset(offset)) = self else { return Ok(()) };
        // Scripts write the largest offset for a partition's end.
        let Some(ms) = as_time_ms(offset).filter(|_| offset < i64::MAX) else { return Ok(()) };
        for name in topics {
            let all = Vec::from_iter(0..client.topic(name).await?.partitions.len() as i32);
            let ends = Self::At(Position::Latest).find(client, name, &all).await?;
            if ends.iter().any(|end| end.offset >= offset) {
                return Ok(());
            }
        }
        Err(Failure::Usage(format!(
            "{option} {offset} is an offset that no partition has reached; for the time {}, write \
             @{ms}, and for the end, latest",
            time(ms)
        )))
    }

    fn time_before(client: &Client, ms: i64) -> Position {
        Position::Timestamp(client.reactor().wall_clock_ms().saturating_sub(ms).max(0))
    }

    /// Asks for the offsets of the place in these partitions, in their order.
    pub async fn find(
        self,
        client: &Client,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Vec<OffsetAt>, Error> {
        self.find_as(Isolation::ReadUncommitted, client, topic, partitions).await
    }

    /// Like [`Self::find`]. With `ReadCommitted`, a partition ends at its last stable offset.
    pub async fn find_as(
        self,
        isolation: Isolation,
        client: &Client,
        topic: &str,
        partitions: &[i32],
    ) -> Result<Vec<OffsetAt>, Error> {
        let position = match self {
            Self::At(position) => position,
            Self::Ago(ms) => Self::time_before(client, ms),
            Self::Last(_) => Position::Latest,
        };
        let wanted = Vec::from_iter(partitions.iter().map(|partition| (*partition, position)));
        let found = client.list_offsets_as(isolation, topic, &wanted).await?;
        match self {
            Self::Last(count) => last::find(isolation, client, topic, &found, count).await,
            _ => Ok(found),
        }
    }

    /// Like [`Self::find_as`], in the partitions of `ends`. The last records are those before
    /// `ends`, whatever was produced since.
    pub async fn find_before(
        self,
        isolation: Isolation,
        client: &Client,
        topic: &str,
        ends: &[OffsetAt],
    ) -> Result<Vec<OffsetAt>, Error> {
        match self {
            Self::Last(count) => last::find(isolation, client, topic, ends, count).await,
            Self::At(Position::Latest) => Ok(ends.to_vec()),
            _ => {
                let partitions = Vec::from_iter(ends.iter().map(|end| end.partition));
                self.find_as(isolation, client, topic, &partitions).await
            }
        }
    }
}

/// Formats milliseconds since 1970 in RFC 3339.
pub fn time(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms).ok().filter(|_| ms >= 0);
    time.map_or("-".to_owned(), |time| format!("{time:.0}"))
}

/// Milliseconds since 1970-01-01T00:00:00Z of a time in RFC 3339.
pub fn rfc3339_ms(text: &str) -> Option<i64> {
    text.parse().ok().map(jiff::Timestamp::as_millisecond)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_told_apart() {
        let at = |position| Ok(Place::At(position));
        assert_eq!(parse("earliest"), at(Position::Earliest));
        assert_eq!(parse("latest"), at(Position::Latest));
        assert_eq!(parse("1200"), at(Position::Offset(1200)));
        assert_eq!(parse("-5"), Ok(Place::Last(5)));
        assert_eq!(parse("-5m"), Ok(Place::Ago(300_000)));
        assert_eq!(parse("-1h30m"), Ok(Place::Ago(5_400_000)));
        assert!(["-m", "5m", "-5y", "-999999999999999d"].iter().all(|bad| parse(bad).is_err()));
        assert_eq!(parse("@1700000000000"), at(Position::Timestamp(1_700_000_000_000)));
        assert_eq!(parse("2023-11-14T22:13:20Z"), at(Position::Timestamp(1_700_000_000_000)));
        assert_eq!(parse("2023-11-14"), at(Position::Timestamp(1_699_920_000_000)));
        for bad in ["", "-", "--1", "-+1", "@", "@-5", "soon", "2023-11", "99999999999999999999"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_time_in_another_unit_is_refused_with_its_milliseconds() {
        for text in ["@1700000000", "@1700000000000000", "@1700000000000000000"] {
            assert!(parse(text).unwrap_err().contains("write @1700000000000;"), "{text}");
        }
        assert!(parse("@20260501").is_err() && parse("@20260501120000").is_err());
        assert_eq!(parse("@0"), Ok(Place::At(Position::Timestamp(0))));
        assert_eq!(parse("1970-01-01T00:00:05.250Z"), Ok(Place::At(Position::Timestamp(5250))));
    }

    /// `date -u -d TIME +%s`.
    #[test]
    fn times_are_milliseconds_since_1970() {
        let cases = [
            ("1970-01-01T00:00:00Z", 0),
            ("2000-02-29T12:34:56.789Z", 951_827_696_789),
            ("2024-12-31T23:59:59.5+01:00", 1_735_685_999_500),
            ("2100-03-01T00:00:00-05:30", 4_107_562_200_000),
            ("1969-12-31T23:59:59Z", -1000),
            ("2023-01-01T00:00Z", 1_672_531_200_000),
        ];
        for (text, ms) in cases {
            assert_eq!(rfc3339_ms(text), Some(ms), "{text}");
        }
        for bad in [
            "2023-02-29T00:00:00Z",
            "2023-13-01T00:00:00Z",
            "2023-01-01T24:00:00Z",
            "2023-01-01T00:00:00",
            "2023-01-01T00:00:00+2",
        ] {
            assert_eq!(rfc3339_ms(bad), None, "{bad}");
        }
    }
}
