//! The syntax that `java.util.Properties` reads: `key=value`, `key: value` or `key value`, comments
//! with `#` or `!`, continuation lines and backslash escapes. Java decodes Latin-1. Here a line
//! that is valid UTF-8 is read as such, and a file may be UTF-16 with a byte order mark.

use crate::text::{NotText, decode_text, without_mark};

/// One entry of a file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    /// The line it starts on, from 1.
    pub(super) line: usize,
    /// The key.
    pub(super) key: String,
    /// The value, without the white space around it.
    pub(super) value: String,
}

/// A line that means nothing, and why.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Fault {
    pub(super) line: usize,
    pub(super) problem: &'static str,
}

const SAVE_AS_UTF_8: &str = "is neither UTF-8 nor Latin-1: save the file as UTF-8";

/// Returns the text of a file, whatever encoding it was saved in.
///
/// # Errors
/// The first line whose characters cannot be told.
pub(super) fn decode(file: &[u8]) -> Result<String, Fault> {
    match (decode_text(file), encoding_rs::Encoding::for_bom(without_mark(file))) {
        (Ok(text), _) => Ok(text.into_owned()),
        (Err(NotText { line }), Some(_)) => Err(Fault { line, problem: SAVE_AS_UTF_8 }),
        (Err(_), None) => Ok(decode_lines(without_mark(file))),
    }
}

/// Decodes each line separately, because a comment may have come from another editor.
fn decode_lines(file: &[u8]) -> String {
    let lines = file.split_inclusive(|byte| matches!(byte, b'\n' | b'\r'));
    let decode = |line: &[u8]| match std::str::from_utf8(line) {
        Ok(text) => text.to_owned(),
        Err(_) => line.iter().copied().map(char::from).collect(),
    };
    lines.map(decode).collect()
}

/// Returns the lines of `text`, which end with CR, LF, or both.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let end = rest.find(['\r', '\n']).unwrap_or(rest.len());
        let (line, behind) = rest.split_at(end);
        let after = behind.strip_prefix("\r\n").or_else(|| behind.strip_prefix(['\r', '\n']));
        rest = after.unwrap_or_default();
        Some(line)
    })
}

/// Returns the entries of `text`, in order.
///
/// # Errors
/// The first line that holds no text, or a malformed escape.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, Fault> {
    let mut entries = Vec::new();
    let mut lines = lines(text).enumerate();
    while let Some((index, line)) = lines.next() {
        let mut logical = line.trim_start_matches(is_space).to_owned();
        if logical.is_empty() || logical.starts_with(['#', '!']) {
            continue;
        }
        while goes_on(&logical) {
            logical.pop();
            let Some((_, next)) = lines.next() else { break };
            logical.push_str(next.trim_start_matches(is_space));
        }
        let line = index + 1;
        if logical.contains(is_no_text) {
            return Err(Fault { line, problem: SAVE_AS_UTF_8 });
        }
        let malformed = Fault { line, problem: "has a \\u without four hexadecimal digits" };
        let (key, value) = split(&logical);
        let key = unescape(key).ok_or_else(|| malformed.clone())?;
        let value = unescape(value).ok_or(malformed)?;
        entries.push(Entry { line, key, value: value.trim_end_matches(is_space).to_owned() });
    }
    Ok(entries)
}

/// Whether a character separates words. Unlike in Java, so do invisible pasted characters.
fn is_space(c: char) -> bool {
    c.is_whitespace() || matches!(c, '\u{feff}' | '\u{200b}')
}

/// Whether a character indicates another encoding. UTF-16 without its mark has zeros, and the code
/// pages of DOS, Windows and old Macs have letters where Latin-1 has control characters.
fn is_no_text(c: char) -> bool {
    matches!(c, '\0' | '\u{80}'..='\u{9f}')
}

/// Whether a line ends with an odd number of backslashes.
fn goes_on(line: &str) -> bool {
    line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1
}

/// The key ends at the first `=`, `:` or white space that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    for (at, c) in line.char_indices() {
        if !escaped && (matches!(c, '=' | ':') || is_space(c)) {
            let rest = line[at..].trim_start_matches(is_space);
            let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
            return (&line[..at], value.trim_start_matches(is_space));
        }
        escaped = c == '\\' && !escaped;
    }
    (line, "")
}

/// Returns `text` with its escapes resolved; `None` where one is malformed.
fn unescape(text: &str) -> Option<String> {
    // Two escapes may stand for one character, as in UTF-16.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let plain = match (c, if c == '\\' { chars.next() } else { None }) {
            ('\\', Some('t')) => '\t',
            ('\\', Some('n')) => '\n',
            ('\\', Some('r')) => '\r',
            ('\\', Some('f')) => '\u{c}',
            ('\\', Some('u')) => {
                let digits = chars.as_str().get(..4)?;
                let is_number = digits.bytes().all(|digit| digit.is_ascii_hexdigit());
                units.push(u16::from_str_radix(digits, 16).ok().filter(|_| is_number)?);
                chars = chars.as_str()[4..].chars();
                continue;
            }
            ('\\', Some(other)) => other,
            (c, _) => c,
        };
        units.extend_from_slice(plain.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    type Pair = (usize, String, String);

    fn read(file: &[u8]) -> Result<Vec<Pair>, Fault> {
        let entries = parse(&decode(file)?)?;
        Ok(entries.into_iter().map(|entry| (entry.line, entry.key, entry.value)).collect())
    }

    fn pair(line: usize, key: &str, value: &str) -> Pair {
        (line, key.to_owned(), value.to_owned())
    }

    #[test]
    fn every_form_of_an_entry_is_read() {
        let text = "# comment\n! comment\n\na=1\nb : 2 \n  c 3\nd\ne=x=y\n";
        let expected = [(4, "a", "1"), (5, "b", "2"), (6, "c", "3"), (7, "d", ""), (8, "e", "x=y")];
        let expected = expected.map(|(line, key, value)| pair(line, key, value));
        assert_eq!(read(text.as_bytes()), Ok(expected.to_vec()));
    }

    #[test]
    fn a_backslash_continues_a_line_or_escapes_a_character() {
        let text = "list=a,\\\n    b\npath=C\\:\\\\x\\u0041\\f\\ud83d\\ude00\\u0042\n";
        let expected = [pair(1, "list", "a,b"), pair(3, "path", "C:\\xA\u{c}\u{1f600}B")];
        assert_eq!(read(text.as_bytes()), Ok(expected.to_vec()));
        for malformed in ["a=\\u12", "a=\\uzzzz", "a=\\u+123", "a=\\ud83d", "a=\\u00é9"] {
            let fault = read(format!("\n{malformed}").as_bytes()).expect_err(malformed);
            assert_eq!(fault.line, 2, "{malformed}");
        }
    }

    #[test]
    fn line_ends_are_those_of_any_system() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["# a", "", "a=1,\\", "  2", "b=3", ""].join(end);
            assert_eq!(read(text.as_bytes()), Ok(vec![pair(3, "a", "1,2"), pair(5, "b", "3")]));
        }
        assert_eq!(read(b"a=1\n\rb=2"), Ok(vec![pair(1, "a", "1"), pair(3, "b", "2")]));
    }

    #[test]
    fn a_file_is_read_in_the_encoding_that_it_was_saved_in() {
        let text = "# Größe\r\nlog.dirs=/Größe\r\n";
        let expected = Ok(vec![pair(2, "log.dirs", "/Größe")]);
        let latin_1: Vec<u8> = text.chars().map(|c| u8::try_from(c).expect("Latin-1")).collect();
        let utf_16: Vec<u16> = "\u{feff}".encode_utf16().chain(text.encode_utf16()).collect();
        let little: Vec<u8> = utf_16.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = utf_16.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        let marked = format!("\u{feff}{text}").into_bytes();
        for file in [text.as_bytes(), &latin_1, &little, &big, &marked] {
            assert_eq!(read(file), expected, "{file:x?}");
        }
        // A comment from another editor does not change how the other lines are read.
        let mixed = [&b"# Gr\xf6\xdfe\n"[..], "log.dirs=/Größe".as_bytes()].concat();
        assert_eq!(read(&mixed), expected);
    }

    #[test]
    fn what_cannot_be_told_is_refused_with_its_line() {
        let unmarked: Vec<u8> = "#a\na=1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let dos = b"# Gr\x94\xe1e is only a comment\na=/Gr\x94\xe1e";
        let utf_32 = b"\xff\xfe\0\0a\0\0\0";
        for (file, line) in [(&unmarked[..], 2), (&dos[..], 2), (&utf_32[..], 1)] {
            assert_eq!(read(file), Err(Fault { line, problem: SAVE_AS_UTF_8 }), "{file:x?}");
        }
        let cut_off = b"\xff\xfea\0\n\0\x3d\xd8";
        assert_eq!(read(cut_off).map_err(|fault| fault.line), Err(2));
    }
}
