//! Turns bytes into text: UTF-8, or UTF-16 with a byte order mark. Nothing is guessed.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// Bytes that are no such text.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("line {line} is neither UTF-8 nor UTF-16 with a byte order mark: save the file as UTF-8")]
pub struct NotText {
    /// The first line that cannot be read, from 1.
    pub line: usize,
}

/// Returns the text without its byte order mark.
///
/// # Errors
/// It is damaged, or in another encoding. UTF-32, and UTF-16 without its mark, have zeros.
pub fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    let is_wrong = |c| c == '\0' || is_malformed && c == char::REPLACEMENT_CHARACTER;
    match text.split_once(is_wrong) {
        None => Ok(text),
        Some((before, _)) => {
            Err(NotText { line: before.replace("\r\n", "\n").split(['\n', '\r']).count() })
        }
    }
}

/// Returns UTF-8 without its byte order mark, for a parser that checks the rest itself.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    let mark = Encoding::for_bom(bytes).filter(|(encoding, _)| *encoding == UTF_8);
    &bytes[mark.map_or(0, |(_, len)| len)..]
}

#[test]
fn a_mark_names_the_encoding_and_anything_else_is_refused_with_its_line() {
    const TEXT: &str = "a\r\nKöln 😀\r";
    let marked = format!("\u{feff}{TEXT}");
    let [little, big] = [u16::to_le_bytes, u16::to_be_bytes]
        .map(|unit| marked.encode_utf16().flat_map(unit).collect::<Vec<_>>());
    for file in [TEXT.as_bytes(), marked.as_bytes(), &little, &big] {
        assert_eq!(decode_text(file).as_deref(), Ok(TEXT));
    }
    let cut = &little[..little.len() - 1];
    for (file, line) in [(&little[2..], 1), (cut, 2), (b"\r\r\n\xf6", 3), (b"\xff\xfe\0\0", 1)] {
        assert_eq!(decode_text(file), Err(NotText { line }), "{file:x?}");
    }
}
