//! A record from a line of JSON, as `ringlane consume --json` prints it: a topic is copied with keys,
//! headers, timestamps and what is no text.

use std::collections::BTreeMap;
use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_command::position::rfc3339_ms;
use ringlane_schemas::without_whitespace;
use serde_json::value::RawValue;

/// Its key, and its value if it has one.
type OwnedHeader = (Vec<u8>, Option<Vec<u8>>);

/// Members stay as they were written. Parsing them would round numbers, sort fields and drop
/// repeated ones, and a key that changes so belongs to another partition.
type Object<'a> = BTreeMap<String, &'a RawValue>;

/// The names of a key or a value: as text, in base64, and of the id of its schema.
type Names = [&'static str; 3];
const KEY: Names = ["key", "key_base64", "key_schema_id"];
const VALUE: Names = ["value", "value_base64", "value_schema_id"];

/// A record that owns its parts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct JsonRecord {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<OwnedHeader>,
    pub(super) timestamp: Option<i64>,
    /// Where it was stored before, if the line says so with a number.
    pub(super) partition: Option<i32>,
    /// Whether `consume` decoded the key, and the value.
    pub(super) is_decoded: [bool; 2],
}

/// The years 2001 to 2286. As milliseconds, these are in the first months of 1970.
const RECENT_SECONDS: Range<i64> = 1_000_000_000..10_000_000_000;

/// Names that may stand in a record.
const NAMES: [&str; 11] = [
    "topic",
    "partition",
    "offset",
    "timestamp",
    "key",
    "key_base64",
    "key_schema_id",
    "value",
    "value_base64",
    "value_schema_id",
    "headers",
];

/// Reads a line; the error says what is wrong with it. `has_schema` is for the key and the value.
pub(super) fn parse(line: &[u8], has_schema: [bool; 2]) -> Result<JsonRecord, String> {
    let object: Object<'_> = serde_json::from_slice(line).map_err(|error| {
        format!("not a JSON record in the format of `ringlane consume --json` ({error})")
    })?;
    if let Some(name) = object.keys().find(|name| !NAMES.contains(&name.as_str())) {
        return Err(format!(
            "unknown field {name:?}; the fields of a record are {}",
            NAMES.join(", ")
        ));
    }
    let value = part(&object, VALUE, has_schema[1])?;
    let timestamp = timestamp(&object)?;
    Ok(JsonRecord {
        key: part(&object, KEY, has_schema[0])?.flatten(),
        value: value.ok_or("the field \"value\" is missing; set it to null for a tombstone")?,
        headers: headers(&object)?,
        timestamp,
        partition: text_of(&object, "partition").parse().ok(),
        is_decoded: ["key_schema_id", "value_schema_id"].map(|name| object.contains_key(name)),
    })
}

fn timestamp(object: &Object<'_>) -> Result<Option<i64>, &'static str> {
    let wrong = "the timestamp must be a number of milliseconds since 1970, or a time such as \
                 \"2026-05-01T12:00:00Z\"";
    let Some(json) = object.get("timestamp").map(|json| json.get()) else { return Ok(None) };
    if json.starts_with('"') {
        let text = serde_json::from_str::<String>(json).map_err(|_| wrong)?;
        return rfc3339_ms(&text).filter(|ms| *ms >= 0).map(Some).ok_or(wrong);
    }
    match serde_json::from_str(json).map_err(|_| wrong)? {
        // A line with an offset is the copy of a stored record, which has to stay as it is.
        Some(number) if RECENT_SECONDS.contains(&number) && !object.contains_key("offset") => {
            Err("the timestamp seems to be in seconds; write it in milliseconds, or as a time \
                 such as \"2026-05-01T12:00:00Z\"")
        }
        ms => Ok(ms),
    }
}

/// The JSON of a member, which is null if it is missing.
fn text_of<'a>(object: &Object<'a>, name: &str) -> &'a str {
    object.get(name).copied().map_or("null", RawValue::get)
}

/// The key or the value. For a schema it is JSON, also if it is a string.
fn part(
    object: &Object<'_>,
    names @ [name, encoded_name, schema_name]: Names,
    has_schema: bool,
) -> Result<Option<Option<Vec<u8>>>, String> {
    let is_decoded = object.contains_key(schema_name);
    if !has_schema && is_decoded {
        let flag = if name == "key" { "--key-schema" } else { "--schema" };
        return Err(format!(
            "the {name} was decoded from a schema: pass {flag} to encode it again"
        ));
    }
    if !has_schema {
        return bytes(object, names);
    }
    if object.contains_key(encoded_name) {
        return Err(format!("the {name} is in base64, but encoding with a schema requires JSON"));
    }
    // A null that was decoded had a payload, and must not become a tombstone.
    let content = |json: &str| (is_decoded || json != "null").then(|| json.as_bytes().to_vec());
    Ok(object.get(name).map(|json| content(json.get())))
}

/// What stands under `name`, or in base64 under `name_base64`; `None` when neither is there. Whatever
/// is neither text nor null counts as the JSON that it is.
fn bytes(
    object: &Object<'_>,
    [name, encoded_name, _]: Names,
) -> Result<Option<Option<Vec<u8>>>, String> {
    if let Some(encoded) = object.get(encoded_name) {
        let text = serde_json::from_str::<String>(encoded.get()).ok();
        let decoded = text.and_then(|text| BASE64_STANDARD.decode(text).ok());
        return decoded
            .map(Some)
            .map(Some)
            .ok_or_else(|| format!("{encoded_name} is not valid base64"));
    }
    let text = match object.get(name).map(|json| json.get()) {
        None => return Ok(None),
        Some("null") => return Ok(Some(None)),
        Some(json) if json.starts_with('"') => serde_json::from_str(json).map_err(|_| {
            format!(
                "the {name} contains an unpaired UTF-16 surrogate: put its bytes in \
                 {name}_base64 instead"
            )
        })?,
        Some(json) => without_whitespace(json),
    };
    Ok(Some(Some(text.into_bytes())))
}

fn headers(object: &Object<'_>) -> Result<Vec<OwnedHeader>, String> {
    let wrong = || "the headers must be a list of {\"key\": ..., \"value\": ...}".to_owned();
    let list: Option<Vec<Object<'_>>> =
        serde_json::from_str(text_of(object, "headers")).map_err(|_| wrong())?;
    let header = |header: &Object<'_>| {
        let key = bytes(header, KEY)?.flatten().ok_or_else(wrong)?;
        match bytes(header, VALUE)? {
            // A misspelt name would make the value null.
            None if header.keys().any(|name| name != "key" && name != "key_base64") => Err(wrong()),
            value => Ok((key, value.flatten())),
        }
    };
    list.iter().flatten().map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_in_seconds_is_refused_unless_the_line_is_a_copy() {
        let stamp = |fields: &str| {
            let line = format!(r#"{{"value":"v","timestamp":{fields}}}"#);
            parse(line.as_bytes(), [false; 2]).map(|record| record.timestamp)
        };
        assert!(stamp("1700000000").unwrap_err().contains("in seconds"));
        assert_eq!(stamp(r#"1700000000,"offset":7"#), Ok(Some(1_700_000_000)));
        assert_eq!(stamp(r#""2023-11-14T22:13:20Z""#), Ok(Some(1_700_000_000_000)));
    }

    #[test]
    fn a_record_is_read_as_it_was_printed() {
        let line = br#"{"topic":"t","partition":3,"offset":7,"timestamp":5,"key":"k","value_base64":"/wA=",
            "headers":[{"key":"a","value":"1"},{"key":"b","value":null}]}"#;
        let record = JsonRecord {
            key: Some(b"k".to_vec()),
            value: Some(vec![0xff, 0]),
            headers: vec![("a".into(), Some(b"1".to_vec())), ("b".into(), None)],
            timestamp: Some(5),
            partition: Some(3),
            is_decoded: [false; 2],
        };
        assert_eq!(parse(line, [false; 2]), Ok(record));
        let value = |line: &[u8]| parse(line, [false; 2]).map(|record| record.value);
        assert_eq!(value(br#"{"value":null}"#), Ok(None));
        assert_eq!(value(br#"{"value":{"a":[1]}}"#), Ok(Some(br#"{"a":[1]}"#.to_vec())));
    }

    #[test]
    fn what_is_no_record_is_refused() {
        for bad in [
            "text",
            "[1]",
            "{}",
            r#"{"key":"k"}"#,
            r#"{"value":"v","vlaue":"w"}"#,
            r#"{"value_base64":"%"}"#,
            r#"{"value":{},"value_schema_id":1}"#,
            r#"{"value":"v","headers":{"a":"1"}}"#,
            r#"{"value":"v","headers":[{"key":"a","vlaue":"1"}]}"#,
            r#"{"value":"\ud800"}"#,
            r#"{"value":"v","timestamp":"now"}"#,
        ] {
            assert!(parse(bad.as_bytes(), [false; 2]).is_err(), "{bad}");
        }
    }
}
