//! JSON as Confluent's proxy reads and writes it.

use std::fmt;
use std::marker::PhantomData;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use ringlane_client::is_plausible_timestamp;
use serde::de::{self, DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::error::{self, Error, Result};

/// The most items of one list. An item of two bytes can take a hundred in memory.
pub(crate) const ITEMS_MAX: usize = 10_000;

/// A number of seconds beyond this is in the year 5138, and as milliseconds in 1973.
const SECONDS_MAX: f64 = 1e11;

/// Some encoders omit the padding, but none sets the bits after the last byte.
pub(crate) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A list of at most `MAX` items.
pub(crate) struct List<T, const MAX: usize = ITEMS_MAX>(pub(crate) Vec<T>);

/// A number, which may stand in quotes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Number<T>(pub(crate) T);

impl<T, const MAX: usize> Default for List<T, MAX> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Deserialize<'de> for List<T, MAX> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        from.deserialize_any(Self::default())
    }
}

impl<'de, T: Deserialize<'de>, const MAX: usize> Visitor<'de> for List<T, MAX> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_unit<E>(self) -> std::result::Result<Self, E> {
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> std::result::Result<Self, A::Error> {
        while let Some(item) = items.next_element()? {
            if self.0.len() == MAX {
                return Err(de::Error::custom(format!("a list can have at most {MAX} items")));
            }
            self.0.push(item);
        }
        Ok(self)
    }
}

struct NumberVisitor<T>(PhantomData<T>);

impl<'de, T: TryFrom<i64>> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> std::result::Result<Self, D::Error> {
        from.deserialize_any(NumberVisitor(PhantomData))
    }
}

impl<T: TryFrom<i64>> Visitor<'_> for NumberVisitor<T> {
    type Value = Number<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer")
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> std::result::Result<Number<T>, E> {
        number.try_into().map(Number).map_err(|_| E::custom(format!("{number} is out of range")))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> std::result::Result<Number<T>, E> {
        self.visit_i64(number.try_into().map_err(E::custom)?)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> std::result::Result<Number<T>, E> {
        self.visit_i64(text.trim().parse().map_err(E::custom)?)
    }
}

/// Parses an object. As in Confluent's proxy, an unknown field gets 422, and other faults 400.
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    let body = ringlane_properties::without_mark(body).trim_ascii();
    match body.first() {
        None => return Err(Error::new(error::EMPTY_PAYLOAD, "Payload error. The body is empty.")),
        // Serde would take a list for the fields in their order.
        Some(first) if *first != b'{' => {
            return Err(Error::new(
                error::BAD_REQUEST,
                "The body must be a JSON object, in UTF-8.",
            ));
        }
        _ => {}
    }
    serde_json::from_slice(body).map_err(|error| {
        let message = error.to_string();
        let is_about_field =
            message.starts_with("unknown field") || message.starts_with("missing field");
        Error::new(if is_about_field { error::UNPROCESSABLE } else { error::BAD_REQUEST }, message)
    })
}

pub(crate) fn decode_base64(text: &str) -> Result<Vec<u8>> {
    BASE64.decode(text).map_err(|_| {
        Error::new(
            error::BAD_REQUEST,
            format!("Bad Request: \"{text:.80}\" is not a base64 string."),
        )
    })
}

/// Like [`decode_base64`], for a request that has not said that it is binary. It may hold plain
/// text, and a word of four or eight letters is valid base64.
pub(crate) fn decode_presumed_base64(text: &str) -> Result<Vec<u8>> {
    let is_word = text.bytes().enumerate().all(|(index, byte)| {
        byte.is_ascii_lowercase()
            || byte.is_ascii_digit()
            || index == 0 && byte.is_ascii_uppercase()
    });
    let is_text = |bytes: &[u8]| bytes.iter().all(|byte| (b' '..=b'~').contains(byte));
    let bytes = BASE64.decode(text).ok().filter(|_| text.len().is_multiple_of(4));
    bytes.filter(|bytes| !is_word || is_text(bytes)).ok_or_else(|| {
        let advice = "Name the format, as in Content-Type: application/vnd.kafka.json.v2+json, \
                      or post to /webhooks/TOPIC.";
        Error::new(
            error::BAD_REQUEST,
            format!("\"{text:.80}\" does not look like base64. {advice}"),
        )
    })
}

/// Returns ms since 1970, which `text` may be already, or else a time of RFC 3339.
pub(crate) fn parse_time(text: &str) -> Result<i64> {
    if text.parse().is_ok_and(|ms| !is_plausible_timestamp(ms)) {
        let problem = format!(
            "{text:.80} ms since 1970 is no time from 1973 to 2286. Give milliseconds, or a time \
             such as 2026-01-31T23:59:00Z."
        );
        return Err(Error::new(error::BAD_REQUEST, problem));
    }
    let of_date = || text.parse().ok().map(jiff::Timestamp::as_millisecond);
    text.parse().ok().or_else(of_date).filter(|ms| *ms >= 0).ok_or_else(|| {
        Error::new(
            error::BAD_REQUEST,
            format!("{text:.80} is not a valid time, such as 2026-01-31T23:59:00Z."),
        )
    })
}

/// Reads a time of RFC 3339, or a number with or without quotes. Java's `Instant` is in seconds,
/// and the timestamps of records are in milliseconds: the size of the number tells which it is.
pub(crate) fn time_of(value: &serde_json::Value) -> Result<i64> {
    let text = value.as_str();
    match value.as_f64().or_else(|| text?.trim().parse().ok()) {
        Some(seconds) if (0.0..SECONDS_MAX).contains(&seconds) => {
            Ok((seconds * 1000.0).round() as i64)
        }
        Some(ms) if (SECONDS_MAX..SECONDS_MAX * 1000.0).contains(&ms) => Ok(ms as i64),
        Some(number) => Err(Error::new(
            error::BAD_REQUEST,
            format!("{number:.0} is not a valid time in seconds or milliseconds since 1970."),
        )),
        None => parse_time(text.unwrap_or("this")),
    }
}

pub(crate) fn push_string(to: &mut Vec<u8>, text: &str) {
    serde_json::to_writer(to, text).expect("a vector takes any write");
}

/// Appends valid JSON without white space and needless escapes. Equal keys then have equal bytes,
/// and go to one partition. Numbers keep their digits.
pub(crate) fn push_compact(to: &mut Vec<u8>, json: &[u8]) {
    let mut at = 0;
    while let Some(&byte) = json.get(at) {
        if byte != b'"' {
            to.extend(Some(byte).filter(|byte| !byte.is_ascii_whitespace()));
            at += 1;
            continue;
        }
        let (start, mut has_escapes) = (at, false);
        at += 1;
        while json[at] != b'"' {
            has_escapes |= json[at] == b'\\';
            at += 1 + usize::from(json[at] == b'\\');
        }
        at += 1;
        // Half a surrogate pair stays as it is.
        match has_escapes.then(|| serde_json::from_slice::<String>(&json[start..at]).ok()).flatten()
        {
            Some(text) => push_string(to, &text),
            None => to.extend_from_slice(&json[start..at]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_json_has_equal_bytes() {
        let mut compact = Vec::new();
        push_compact(&mut compact, br#"{ "a b" : [1.10, "\u00e9\/\"\n", "\ud800"] }"#);
        assert_eq!(String::from_utf8(compact).unwrap(), r#"{"a b":[1.10,"é/\"\n","\ud800"]}"#);
    }

    #[test]
    fn a_list_is_bounded_and_a_number_may_be_quoted() {
        let list = |count: usize| format!("[{}\"7\"]", "1,".repeat(count - 1));
        let parse = |count| serde_json::from_str::<List<Number<i32>>>(&list(count));
        assert_eq!(parse(ITEMS_MAX).unwrap().0.last().unwrap().0, 7);
        assert!(parse(ITEMS_MAX + 1).is_err());
    }

    #[test]
    fn words_are_not_taken_for_base64() {
        for word in ["order12", "shipped", "paid", "Test", "order123", "booking", "1234"] {
            assert!(decode_presumed_base64(word).is_err(), "{word}");
        }
        for encoded in ["", "AA==", "AQID", "Zm9v", "a2V5", "cmVk", "b3JkZXIxMg=="] {
            assert_eq!(decode_presumed_base64(encoded), decode_base64(encoded), "{encoded}");
        }
        assert!(decode_base64("AA").is_ok() && decode_base64("shipped").is_err());
    }

    #[test]
    fn a_time_has_an_offset_or_is_a_number() {
        assert_eq!(parse_time("1970-01-01T01:00:01.5+01:00"), Ok(1500));
        assert_eq!(time_of(&1.5.into()), Ok(1500));
        for ms in [1_767_225_600.into(), "1767225600".into(), 1_767_225_600_000_i64.into()] {
            assert_eq!(time_of(&ms), Ok(1_767_225_600_000), "{ms}");
        }
        assert!(time_of(&1_767_225_600_000_000_i64.into()).is_err());
        assert!(parse_time("1970-01-01T00:00:00").is_err() && parse_time("-1").is_err());
    }
}
