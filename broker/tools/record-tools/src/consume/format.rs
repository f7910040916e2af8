//! How a record is printed: by a template, or as a line of JSON.

use std::io::Write;
use std::str::Chars;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ringlane_batch::{Header, Record};
use ringlane_schemas::framing::SchemaId;
use serde_json::{Map, Value, json};

use super::decode::Decoded;
use super::json_text;

/// A template, taken apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Format(Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(Vec<u8>),
    Key(Encoding),
    Value(Encoding),
    /// The encoding is that of their values.
    Headers(Encoding),
    Topic,
    Partition,
    Offset,
    Timestamp,
}

/// How bytes are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Raw,
    Hex,
    Base64,
}

impl Encoding {
    /// Takes `{hex}` or `{base64}` from the start of `rest`. Other braces are text, as in JSON.
    fn take(rest: &mut Chars<'_>) -> Self {
        for (modifier, encoding) in [("{hex}", Self::Hex), ("{base64}", Self::Base64)] {
            if let Some(after) = rest.as_str().strip_prefix(modifier) {
                *rest = after.chars();
                return encoding;
            }
        }
        Self::Raw
    }

    fn write(self, bytes: Option<&[u8]>, buffer: &mut Vec<u8>) {
        let bytes = bytes.unwrap_or_default();
        let digit = |nibble: u8| b"0123456789abcdef"[usize::from(nibble)];
        match self {
            Self::Raw => buffer.extend_from_slice(bytes),
            Self::Hex => {
                buffer.extend(bytes.iter().flat_map(|it| [digit(it >> 4), digit(it & 15)]))
            }
            Self::Base64 => buffer.extend_from_slice(BASE64_STANDARD.encode(bytes).as_bytes()),
        }
    }
}

/// Takes a template apart.
pub(super) fn parse(template: &str) -> Result<Format, String> {
    let mut parts = Vec::new();
    let mut text = Vec::new();
    let mut characters = template.chars();
    while let Some(character) = characters.next() {
        let part = match character {
            '\\' => {
                text.push(escape(characters.next())?);
                continue;
            }
            '%' => match characters.next() {
                Some('k') => Part::Key(Encoding::take(&mut characters)),
                Some('v' | 's') => Part::Value(Encoding::take(&mut characters)),
                Some('h') => Part::Headers(Encoding::take(&mut characters)),
                Some('t') => Part::Topic,
                Some('p') => Part::Partition,
                Some('o') => Part::Offset,
                Some('T') => Part::Timestamp,
                Some('%') => {
                    text.push(b'%');
                    continue;
                }
                Some(other) => {
                    return Err(format!(
                        "%{other} is not a placeholder: use %k %v %h %t %p %o %T %%"
                    ));
                }
                None => {
                    return Err(
                        "the format ends with a single %: write %% for a percent sign".into()
                    );
                }
            },
            other => {
                text.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes());
                continue;
            }
        };
        if !text.is_empty() {
            parts.push(Part::Text(std::mem::take(&mut text)));
        }
        parts.push(part);
    }
    if !text.is_empty() {
        parts.push(Part::Text(text));
    }
    Ok(Format(parts))
}

/// `text` with the escapes of a template replaced. A backslash before anything else is one.
pub(crate) fn unescape(text: &str) -> String {
    let mut characters = text.chars();
    let mut unescaped = String::new();
    while let Some(character) = characters.next() {
        let escaped = characters.clone().next().and_then(escaped);
        if let Some(escaped) = escaped.filter(|_| character == '\\') {
            characters.next();
            unescaped.push(char::from(escaped));
        } else {
            unescaped.push(character);
        }
    }
    unescaped
}

fn escaped(character: char) -> Option<u8> {
    match character {
        'n' => Some(b'\n'),
        't' => Some(b'\t'),
        'r' => Some(b'\r'),
        '0' => Some(0),
        '\\' => Some(b'\\'),
        _ => None,
    }
}

fn escape(character: Option<char>) -> Result<u8, String> {
    if let Some(escaped) = character.and_then(escaped) {
        return Ok(escaped);
    }
    match character {
        Some(other) => Err(format!("\\{other} is not a known escape: use \\n \\t \\r \\0 \\\\")),
        None => Err("the text ends with a single \\: write \\\\ for a backslash".into()),
    }
}

impl Format {
    /// Appends `record`, of this topic and partition, to `buffer`. What is null is empty.
    pub(super) fn write(&self, place: (&str, i32), record: &Record<'_>, buffer: &mut Vec<u8>) {
        self.0.iter().for_each(|part| part.write(place, record, buffer));
    }

    /// Like [`Self::write`], with the control characters of the record escaped. Those of the
    /// template are the user's own.
    pub(super) fn write_escaped(
        &self,
        place: (&str, i32),
        record: &Record<'_>,
        buffer: &mut Vec<u8>,
    ) {
        for part in &self.0 {
            let start = buffer.len();
            part.write(place, record, buffer);
            if !matches!(part, Part::Text(_)) {
                ringlane_command::escape::tail(buffer, start);
            }
        }
    }
}

impl Part {
    fn write(&self, place: (&str, i32), record: &Record<'_>, buffer: &mut Vec<u8>) {
        match self {
            Part::Text(text) => buffer.extend_from_slice(text),
            Part::Key(encoding) => encoding.write(record.key, buffer),
            Part::Value(encoding) => encoding.write(record.value, buffer),
            Part::Headers(encoding) => write_headers(record, *encoding, buffer),
            Part::Topic => buffer.extend_from_slice(place.0.as_bytes()),
            Part::Partition => write_number(i64::from(place.1), buffer),
            Part::Offset => write_number(record.offset.0, buffer),
            Part::Timestamp => write_number(record.timestamp.0, buffer),
        }
    }
}

fn write_number(number: i64, buffer: &mut Vec<u8>) {
    write!(buffer, "{number}").expect("memory takes what is written");
}

/// `key=value,key=value`.
fn write_headers(record: &Record<'_>, encoding: Encoding, buffer: &mut Vec<u8>) {
    for (index, header) in record.headers.clone().enumerate() {
        if index > 0 {
            buffer.push(b',');
        }
        buffer.extend_from_slice(header.key);
        buffer.push(b'=');
        encoding.write(header.value, buffer);
    }
}

/// Appends `record` as a line of JSON.
pub(super) fn write_json(
    place: (&str, i32),
    record: &Record<'_>,
    decoded: &Decoded,
    buffer: &mut Vec<u8>,
) {
    // Written by hand, in the order of the names, because a `Map` for each record is too slow.
    buffer.extend_from_slice(b"{\"headers\":[");
    for (index, header) in record.headers.clone().enumerate() {
        buffer.extend_from_slice(if index == 0 { b"" } else { b"," });
        json_text::write_header(header, buffer);
    }
    buffer.push(b']');
    if decoded.key.is_none() {
        json_text::write_bytes(b",\"key", record.key, buffer);
    }
    json_text::write_number(b",\"offset", record.offset.0, buffer);
    json_text::write_number(b",\"partition", place.1.into(), buffer);
    json_text::write_number(b",\"timestamp", record.timestamp.0, buffer);
    json_text::write_bytes(b",\"topic", Some(place.0.as_bytes()), buffer);
    if decoded.value.is_none() {
        json_text::write_bytes(b",\"value", record.value, buffer);
    }
    // Decoded JSON is appended as text, so that its numbers and the order of its keys stay.
    for (name, json) in [("key", &decoded.key), ("value", &decoded.value)] {
        let Some((id, json)) = json else { continue };
        let id = if let SchemaId::Id(id) = id { json!(id) } else { json!(id.to_string()) };
        write!(buffer, r#","{name}":{json},"{name}_schema_id":{id}"#)
            .expect("memory takes what is written");
    }
    buffer.extend_from_slice(b"}\n");
}

/// Like [`write_json`], with the key and the value as they are stored.
pub(crate) fn write_undecoded_json(place: (&str, i32), record: &Record<'_>, buffer: &mut Vec<u8>) {
    write_json(place, record, &Decoded::default(), buffer);
}

/// A name that is not UTF-8 is also in base64, because `key` cannot hold it exactly.
pub(crate) fn header_json(header: Header<'_>) -> Value {
    let mut object = Map::new();
    object.insert("key".into(), json!(header.key_text()));
    insert_bytes(&mut object, "key", Some(header.key));
    insert_bytes(&mut object, "value", header.value);
    Value::Object(object)
}

/// Text as it is; other bytes in base64, under a name that says so.
pub(crate) fn insert_bytes(object: &mut Map<String, Value>, name: &str, bytes: Option<&[u8]>) {
    match bytes.map(std::str::from_utf8) {
        None => object.insert(name.into(), Value::Null),
        Some(Ok(text)) => object.insert(name.into(), json!(text)),
        Some(Err(_)) => object.insert(
            format!("{name}_base64"),
            json!(BASE64_STANDARD.encode(bytes.unwrap_or_default())),
        ),
    };
}

#[cfg(test)]
mod tests {
    use ringlane_batch::{BatchBuilder, BatchView, Codec, TimestampMs};

    use super::*;

    fn with_record(check: impl FnOnce(&Record<'_>)) {
        let mut builder = BatchBuilder::new(Codec::None);
        let headers = [Header { key: b"a", value: Some(b"1") }, Header { key: b"b", value: None }];
        builder.append(TimestampMs(5), Some(b"key"), Some(&[0xff, 0]), &headers);
        let bytes = builder.finish(&Default::default());
        let batch = BatchView::parse(&bytes).expect("a batch");
        let records = batch.records(1000).expect("records");
        check(&records.iter().next().expect("one").expect("whole"));
    }

    #[test]
    fn a_template_is_filled_in() {
        with_record(|record| {
            let mut buffer = Vec::new();
            let format = parse("%t-%p@%o %T %k=%v [%h] 100%%\\t\\n").expect("a template");
            format.write(("t", 3), record, &mut buffer);
            assert_eq!(buffer, b"t-3@0 5 key=\xff\0 [a=1,b=] 100%\t\n");
        });
        for bad in ["%x", "%", "\\q", "\\"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn bytes_can_be_hex_or_base64_and_other_braces_stay() {
        with_record(|record| {
            let mut buffer = Vec::new();
            let format =
                parse("%k{hex} %v{hex} %v{base64} %h{hex} {%k} %k{x}").expect("a template");
            format.write(("t", 3), record, &mut buffer);
            assert_eq!(buffer, b"6b6579 ff00 /wA= a=31,b= {key} key{x}");
        });
    }

    #[test]
    fn a_separator_has_the_escapes_of_a_template() {
        for (text, separator) in
            [("\\t", "\t"), ("::", "::"), ("\\", "\\"), ("\\|", "\\|"), ("\\\\", "\\")]
        {
            assert_eq!(unescape(text), separator, "{text}");
        }
    }

    #[test]
    fn a_line_is_what_a_json_library_writes() {
        let long =
            |byte: u8, at: usize| [&b"abcdefghijklmnopq"[..at], &[byte], b"rstuvwxyz"].concat();
        for bytes in (0..=255).flat_map(|byte| (0..17).map(move |at| long(byte, at))) {
            let mut builder = BatchBuilder::new(Codec::None);
            let header = Header { key: &bytes, value: Some(&bytes) };
            builder.append(TimestampMs(-1), None, Some(&bytes), &[header, header]);
            let batch = builder.finish(&Default::default());
            let records = BatchView::parse(&batch).and_then(|it| it.records(1000)).expect("whole");
            let (record, mut line) = (records.iter().next().expect("one").expect("whole"), vec![]);
            write_undecoded_json(("é", 3), &record, &mut line);
            let mut expected = json!({
                "topic": "é", "partition": 3, "offset": 0, "timestamp": -1, "key": null,
                "headers": [header_json(header), header_json(header)],
            });
            insert_bytes(expected.as_object_mut().expect("an object"), "value", Some(&bytes));
            assert_eq!(String::from_utf8(line), Ok(format!("{expected}\n")));
        }
    }

    #[test]
    fn json_keeps_bytes_that_are_no_text() {
        with_record(|record| {
            let mut buffer = Vec::new();
            write_json(("t", 3), record, &Decoded::default(), &mut buffer);
            let value: Value = serde_json::from_slice(&buffer).expect("JSON");
            assert_eq!(value["key"], json!("key"));
            assert_eq!(value["value_base64"], json!("/wA="));
            assert_eq!(value["headers"][1], json!({"key": "b", "value": null}));
            assert_eq!(
                (buffer.last(), buffer.iter().filter(|&&b| b == b'\n').count()),
                (Some(&b'\n'), 1)
            );
        });
    }
}
