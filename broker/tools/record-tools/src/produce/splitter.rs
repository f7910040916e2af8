//! Splits input into lines, and removes from text what the program that saved it has added. Pure.

use encoding_rs::{Decoder, DecoderResult, UTF_16BE, UTF_16LE};
use ringlane_properties::without_mark;

const DAMAGED: &str = "it is damaged UTF-16: save it as UTF-8";
const UNMARKED: &str = "it looks like UTF-16 without a byte order mark: save it as UTF-8";

/// The encoding is chosen at the first line feed, or after so many bytes.
const SAMPLE_BYTES: usize = 64 << 10;

/// What the input is taken for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// UTF-16 is converted. Byte order marks, and carriage returns at a line's end, are removed.
    Text,
    /// Like `Text`, except for lines that look binary.
    MostlyText,
    /// Like `Binary`, but it notices what looks like text from Windows.
    MostlyBinary,
    /// Only the line feed is removed.
    Binary,
}

enum Encoding {
    Undecided,
    Bytes,
    Utf16(Decoder),
}

pub(super) struct Splitter<'a> {
    mode: Mode,
    /// Between a line's key and its value. It may consist of control characters.
    separator: &'a [u8],
    encoding: Encoding,
    buffer: Vec<u8>,
    /// Where the next line starts in the buffer.
    start: usize,
    /// How many bytes from there on are known not to end it.
    searched: usize,
    /// A line feed, unless the input has only carriage returns.
    terminator: u8,
    has_lines: bool,
    is_ended: bool,
    /// Whether the previous line lost a carriage return.
    follows_crlf: bool,
    /// What was kept first, although `Mode::Text` would have changed it.
    kept: Option<&'static str>,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(mode: Mode, separator: &'a [u8]) -> Self {
        Self {
            mode,
            separator,
            encoding: if mode == Mode::Binary { Encoding::Bytes } else { Encoding::Undecided },
            buffer: Vec::new(),
            start: 0,
            searched: 0,
            terminator: b'\n',
            has_lines: false,
            is_ended: false,
            follows_crlf: false,
            kept: None,
        }
    }

    /// Takes the next chunk, once all lines were taken. An empty one is the end of the input.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Result<(), &'static str> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        self.is_ended = chunk.is_empty();
        match &mut self.encoding {
            Encoding::Utf16(decoder) => self.buffer.extend(decode(decoder, chunk, self.is_ended)?),
            Encoding::Bytes => self.buffer.extend_from_slice(chunk),
            Encoding::Undecided => {
                self.buffer.extend_from_slice(chunk);
                // In UTF-16, half of the line feed may still be missing.
                let is_cut = self.buffer.ends_with(b"\0\n") && self.buffer.len() % 2 == 1;
                let has_line = !is_cut && self.buffer.contains(&b'\n');
                if self.is_ended || has_line || self.buffer.len() >= SAMPLE_BYTES {
                    self.choose_encoding()?;
                }
            }
        }
        if self.is_ended && !self.has_lines && self.has_only_carriage_returns() {
            match self.mode {
                Mode::Text | Mode::MostlyText => (self.terminator, self.searched) = (b'\r', 0),
                Mode::MostlyBinary => self.keep("has carriage returns"),
                Mode::Binary => {}
            }
        }
        Ok(())
    }

    fn choose_encoding(&mut self) -> Result<(), &'static str> {
        self.encoding = Encoding::Bytes;
        let (encoding, is_marked) = match self.buffer[..] {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] if self.mode == Mode::Text => {
                return Err("it is UTF-32: save it as UTF-8");
            }
            [0xff, 0xfe, ..] => (UTF_16LE, true),
            [0xfe, 0xff, ..] => (UTF_16BE, true),
            [1..=0x7f, 0, ..] => (UTF_16LE, false),
            [0, 1..=0x7f, ..] => (UTF_16BE, false),
            _ => return Ok(()),
        };
        let mut decoder = encoding.new_decoder_with_bom_removal();
        let mut text = match decode(&mut decoder, &self.buffer, false) {
            Ok(text) => text,
            Err(error) if self.mode == Mode::Text => return Err(error),
            Err(_) => return Ok(()),
        };
        if !((is_marked && self.mode == Mode::Text) || self.is_first_line(&text, is_marked)) {
            return Ok(());
        }
        if self.mode == Mode::MostlyBinary {
            self.keep("looks like UTF-16");
            return Ok(());
        }
        if !is_marked {
            return Err(UNMARKED);
        }
        if self.is_ended {
            text.extend(decode(&mut decoder, &[], true)?);
        }
        self.mode = Mode::Text;
        self.buffer = text;
        self.encoding = Encoding::Utf16(decoder);
        Ok(())
    }

    /// Whether `text`, converted from UTF-16, begins with a line that a person may have written.
    /// Binary data can begin like UTF-16, and even with its mark.
    fn is_first_line(&self, text: &[u8], is_marked: bool) -> bool {
        let line = text.trim_ascii_start().split(|byte| matches!(byte, b'\n' | b'\r')).next();
        let line = line.unwrap_or_default();
        let is_certain = is_marked || self.mode == Mode::Text || text.contains(&b'\n');
        is_certain && !self.has_controls(line) && self.has_separator(line)
    }

    /// Whether the whole input is text whose lines end as on the classic Mac OS.
    fn has_only_carriage_returns(&self) -> bool {
        let text = &self.buffer;
        let mut lines = text.split(|byte| *byte == b'\r');
        let is_text = str::from_utf8(text).is_ok() && !self.has_controls(text);
        text.contains(&b'\r')
            && !text.contains(&b'\n')
            && (is_text || self.mode == Mode::Text)
            && lines.all(|line| line.is_empty() || self.has_separator(line))
    }

    fn has_separator(&self, line: &[u8]) -> bool {
        self.separator.is_empty()
            || line.windows(self.separator.len()).any(|window| window == self.separator)
    }

    /// Whether `line` has a control character that text has not. Logs have escape sequences.
    fn has_controls(&self, line: &[u8]) -> bool {
        line.iter().any(|byte| {
            *byte < b' ' && !b"\t\r\x1b".contains(byte) && !self.separator.contains(byte)
        })
    }

    /// Returns the next complete line without its end. The last one needs none.
    pub(super) fn next_line(&mut self) -> Option<&[u8]> {
        if matches!(self.encoding, Encoding::Undecided) {
            return None;
        }
        let rest = &self.buffer[self.start..];
        let found = rest[self.searched..].iter().position(|byte| *byte == self.terminator);
        let len = match found {
            Some(at) => self.searched + at,
            None if self.is_ended && !rest.is_empty() => rest.len(),
            None => {
                self.searched = rest.len();
                return None;
            }
        };
        let start = self.start;
        self.start += rest.len().min(len + 1);
        self.searched = 0;
        self.has_lines = true;
        let (mark_len, returns_len) = self.additions(start, len);
        // A file that has only its mark has no line.
        if found.is_none() && mark_len == len {
            return None;
        }
        Some(&self.buffer[start + mark_len..start + len - returns_len])
    }

    /// Returns how many bytes to remove at the start and at the end of a line of the buffer.
    fn additions(&mut self, start: usize, len: usize) -> (usize, usize) {
        let line = &self.buffer[start..start + len];
        // Files that were concatenated each start with their own byte order mark.
        let mark_len = line.len() - without_mark(line).len();
        let returns_len = line.iter().rev().take_while(|byte| **byte == b'\r').count();
        let follows_crlf = std::mem::take(&mut self.follows_crlf);
        if mark_len + returns_len == 0 || self.mode == Mode::Binary {
            return (0, 0);
        }
        // A line in a Windows code page is not UTF-8, but its neighbours are.
        let is_text = || !self.has_controls(line) && (follows_crlf || str::from_utf8(line).is_ok());
        if self.mode == Mode::Text || (self.mode == Mode::MostlyText && is_text()) {
            self.follows_crlf = returns_len > 0;
            return (mark_len, returns_len);
        }
        if self.kept.is_none() && !self.has_controls(line) {
            self.keep(match mark_len {
                0 => "ends with a carriage return",
                _ => "starts with a byte order mark",
            });
        }
        (0, 0)
    }

    fn keep(&mut self, what: &'static str) {
        self.kept.get_or_insert(what);
    }

    /// Says, as a predicate, what a line has kept that may not have been meant as data.
    pub(super) fn kept(&self) -> Option<&'static str> {
        self.kept
    }

    /// The length of the line that is not complete yet.
    pub(super) fn pending_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }
}

/// Converts the next chunk of a stream to UTF-8.
fn decode(decoder: &mut Decoder, chunk: &[u8], is_last: bool) -> Result<Vec<u8>, &'static str> {
    let room = decoder.max_utf8_buffer_length_without_replacement(chunk.len()).ok_or(DAMAGED)?;
    let mut text = String::with_capacity(room);
    let (result, _) = decoder.decode_to_string_without_replacement(chunk, &mut text, is_last);
    if result == DecoderResult::InputEmpty { Ok(text.into_bytes()) } else { Err(DAMAGED) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines with a bar after each, and whether it warns. No size of chunks changes that.
    fn split(mode: Mode, separator: &str, input: &[u8]) -> (Vec<u8>, bool) {
        let [whole, bytewise] = [input.len(), 1].map(|size| {
            let mut splitter = Splitter::new(mode, separator.as_bytes());
            let mut lines = Vec::new();
            for chunk in input.chunks(size).chain([&[][..]]) {
                splitter.push(chunk).expect("readable");
                while let Some(line) = splitter.next_line() {
                    lines.extend([line, b"|"].concat());
                }
            }
            (lines, splitter.kept().is_some())
        });
        assert_eq!(whole, bytewise, "{}", input.escape_ascii());
        whole
    }

    fn utf_16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn text_has_the_same_lines_however_it_was_saved() {
        let mut inputs = Vec::new();
        for end in ["\n", "\r\n", "\r\r\n", "\r"] {
            inputs.push(format!("a:ä{end}b:上{end}").into_bytes());
            for text in [format!("\u{feff}a:ä{end}b:上{end}"), format!("\u{feff}a:ä{end}b:上")]
            {
                inputs.extend([utf_16(&text, u16::to_le_bytes), utf_16(&text, u16::to_be_bytes)]);
                inputs.push(text.into_bytes());
            }
        }
        inputs.push("a:ä\n\u{feff}b:上\r\n".into());
        for input in inputs {
            for mode in [Mode::Text, Mode::MostlyText] {
                let expected = ("a:ä|b:上|".into(), false);
                assert_eq!(split(mode, ":", &input), expected, "{}", input.escape_ascii());
            }
        }
    }

    #[test]
    fn binary_lines_stay_whole() {
        for line in [&b"k:\0\0\0\r"[..], b"\xff\xfe:\0\x01\0", b"A\0:\0", b"k:a\rb"] {
            let expected = ([line, b"|"].concat(), false);
            assert_eq!(split(Mode::MostlyText, ":", &[line, b"\n"].concat()), expected);
        }
        assert_eq!(split(Mode::MostlyText, ":", b"k:a\rb"), (b"k:a\rb|".into(), false));
        assert_eq!(split(Mode::Binary, ":", b"k:a\r\n"), (b"k:a\r|".into(), false));
    }

    #[test]
    fn utf_16_without_its_mark_is_refused() {
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let pushed = Splitter::new(Mode::MostlyText, b":").push(&utf_16("a:b\r\n", unit));
            assert_eq!(pushed, Err(UNMARKED));
        }
    }

    #[test]
    fn what_may_be_text_is_kept_with_a_warning() {
        assert_eq!(split(Mode::MostlyBinary, "", b"a\r\n\n"), (b"a\r||".into(), true));
        assert!(split(Mode::MostlyBinary, "", "\u{feff}a\n".as_bytes()).1);
        assert!(split(Mode::MostlyBinary, "", &utf_16("\u{feff}a\n", u16::to_le_bytes)).1);
        assert_eq!(split(Mode::MostlyText, ":", b"k:\xe4\r\n"), (b"k:\xe4\r|".into(), true));
        let code_page = split(Mode::MostlyText, ":", b"j:\r\nk:\xe4\r\n");
        assert_eq!(code_page, (b"j:|k:\xe4|".into(), false));
    }
}
