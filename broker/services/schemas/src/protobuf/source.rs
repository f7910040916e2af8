//! Parses the text of one file, within limits that the parser and the linker lack.

use std::iter::Peekable;
use std::str::Chars;

use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use protox::file::File;

use crate::error::{Result, invalid};
use crate::limits::{MAX_DECLARATION_DEPTH, MAX_NAME_BYTES, check_name};

/// The tokens of a schema and its references together. A field has five.
const MAX_TOKENS: usize = 300_000;
/// The linker compares each range with each field.
const MAX_RANGES: usize = 1000;

/// `tokens` counts those of all files so far.
pub(super) fn parse(name: &str, text: &str, tokens: &mut usize) -> Result<FileDescriptorProto> {
    let file = File::from_source(name, &simplified(text, tokens)?).map_err(|error| {
        // Only `Debug` has the line and the column.
        let message = format!("{error:?}");
        let position = message.strip_prefix(name).and_then(|rest| rest.strip_prefix(':'));
        position.map_or_else(|| invalid!("{message}"), |position| invalid!("line {position}"))
    })?;
    let file = FileDescriptorProto { source_code_info: None, ..file.into() };
    check_name(file.package())?;
    check_scope(file.package(), &file.message_type, &file.enum_type)?;
    Ok(file)
}

/// Drops comments and escapes what is not ASCII, because the lexer recurses for each such
/// character. Respells what the parser lacks. Also bounds the nesting and the dotted names, for
/// which the parser recurses.
fn simplified(text: &str, tokens: &mut usize) -> Result<String> {
    let mut out = String::with_capacity(text.len());
    let mut chars = crate::json_text::without_mark(text).chars().peekable();
    let (mut depth, mut dots, mut word) = (0_usize, 0, 0);
    // The depth inside an option's list of values, and what stands for each of its commas.
    let mut list: Option<(usize, String)> = None;
    while let Some(c) = chars.next() {
        word = if c.is_ascii_alphanumeric() || c == '_' { word + 1 } else { 0 };
        *tokens += usize::from(word <= 1 && !c.is_whitespace());
        match c {
            '/' if chars.next_if_eq(&'*').is_some() => skip_block_comment(&mut chars, &mut out)?,
            '/' | '#' if c == '#' || chars.peek() == Some(&'/') => {
                while chars.next_if(|c| *c != '\n').is_some() {}
            }
            '"' | '\'' => copy_string(c, &mut chars, &mut out)?,
            '[' if list.is_none() && out.trim_end().ends_with('=') => {
                list = Some((depth + 1, next_assignment(&out)));
            }
            ']' if list.take_if(|list| list.0 == depth).is_some() => {}
            ',' if list.as_ref().is_some_and(|list| list.0 == depth) => {
                let assignment = list.as_ref().map_or("", |list| &list.1);
                *tokens += assignment.len() / 4;
                out.push_str(assignment);
            }
            '[' => {
                close_range(&mut out);
                out.push(c);
            }
            _ => out.push(c),
        }
        if word > 0 && chars.peek().is_none_or(|c| !c.is_ascii_alphanumeric() && !"_.".contains(*c))
        {
            respell(&mut out, word)?;
        }
        match c {
            '{' | '<' | '[' => (depth, dots) = (depth + 1, 0),
            '}' | '>' | ']' => (depth, dots) = (depth.saturating_sub(1), 0),
            '.' => dots += 1,
            '=' | ';' | ',' | ':' => dots = 0,
            _ => {}
        }
        if depth.max(dots) > MAX_DECLARATION_DEPTH {
            return Err(invalid!(
                "the schema is nested deeper than {MAX_DECLARATION_DEPTH} levels"
            ));
        }
        if word > MAX_NAME_BYTES {
            return Err(invalid!("a name is longer than {MAX_NAME_BYTES} bytes"));
        }
        if *tokens > MAX_TOKENS {
            return Err(invalid!("the schema and its references have over {MAX_TOKENS} tokens"));
        }
    }
    Ok(out)
}

/// Rewrites the word of `length` bytes at the end of `out` if `protoc` reads it and `protox` not.
fn respell(out: &mut String, length: usize) -> Result<()> {
    let (before, word) = out.split_at(out.len() - length);
    let is_any = |names: &[&str]| names.iter().any(|name| word.eq_ignore_ascii_case(name));
    if word == "edition" && before.trim_start().is_empty() {
        return Err(invalid!("editions are not supported: use syntax \"proto2\" or \"proto3\""));
    }
    if is_any(&["inf", "infinity", "nan"]) {
        let unsigned = before.trim_end().strip_suffix('-');
        if let Some(start) = unsigned.filter(|it| it.trim_end().ends_with('=')).map(str::len) {
            out.replace_range(start.., if is_any(&["nan"]) { "nan" } else { "-1e999" });
        }
    } else if word.bytes().all(|it| it.is_ascii_digit())
        && !word.starts_with('0')
        && !before.ends_with('.')
        && word.parse::<u64>().is_err()
    {
        out.push_str(".0");
    }
    Ok(())
}

/// What starts another assignment to the option at the end of `out`. Confluent's registry stores
/// `(tags) = ["a", "b"]`, for which `protoc` needs two.
fn next_assignment(out: &str) -> String {
    let head = out.rsplit([';', '{', '}', '[', ',']).next().unwrap_or_default().trim();
    let is_statement = head.starts_with("option");
    format!("{} {head}", if is_statement { ';' } else { ',' })
}

/// Makes `extensions 5` into `extensions 5 to 5`: `protox` takes options only after a range.
fn close_range(out: &mut String) {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c.is_whitespace() || c == ',';
    let before = out.trim_end_matches(is_part);
    let statement = out[before.len()..].trim();
    if let Some(ranges) =
        statement.strip_prefix("extensions").filter(|_| before.ends_with([';', '{', '}']))
        && let Some(last) = ranges.rsplit(',').next().map(str::trim)
        && last.starts_with(|c: char| c.is_ascii_digit())
        && !last.contains(char::is_whitespace)
    {
        *out += &format!(" to {last} ");
    }
}

fn skip_block_comment(chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<()> {
    out.push(' ');
    while let Some(c) = chars.next() {
        if c == '*' && chars.next_if_eq(&'/').is_some() {
            return Ok(());
        }
        out.extend((c == '\n').then_some(c));
    }
    Err(invalid!("a comment is not terminated"))
}

fn copy_string(quote: char, chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<()> {
    out.push(quote);
    let mut is_escaped = false;
    while let Some(c) = chars.next_if(|c| *c != '\n') {
        if is_escaped
            && c == 'u'
            && let Some(joined) = surrogate_pair(chars)
        {
            out.push_str(&format!("U{:08x}", u32::from(joined)));
        } else if c.is_ascii() && c != '\0' {
            out.push(c);
        } else {
            out.extend(c.to_string().as_bytes().escape_ascii().map(char::from));
        }
        if c == quote && !is_escaped {
            return Ok(());
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    Err(invalid!("a string is not terminated before the end of its line"))
}

/// Takes the rest of `\ud83d\ude00`, whose halves `protox` would refuse one by one.
fn surrogate_pair(chars: &mut Peekable<Chars<'_>>) -> Option<char> {
    let ahead: String = chars.clone().take(10).collect();
    let (high, low) = ahead.split_once("\\u")?;
    let units = [high, low].map(|hex| u16::from_str_radix(hex, 16).unwrap_or_default());
    let joined = char::decode_utf16(units).next()?.ok().filter(|c| c.len_utf16() == 2)?;
    chars.nth(9).map(|_| joined)
}

fn check_scope(
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
) -> Result<()> {
    let check_ranges = |name: &str, count: usize| match count {
        ..=MAX_RANGES => Ok(()),
        _ => Err(invalid!("{name} has more than {MAX_RANGES} reserved or extension ranges")),
    };
    for declared in enums {
        check_ranges(declared.name(), declared.reserved_range.len())?;
        let reserved = declared.reserved_range.iter();
        check_disjoint(declared.name(), reserved.map(|range| (range.start(), range.end())))?;
    }
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        check_name(&name)?;
        check_ranges(&name, message.reserved_range.len() + message.extension_range.len())?;
        let reserved = message.reserved_range.iter();
        check_disjoint(&name, reserved.map(|it| (it.start(), it.end().saturating_sub(1))))?;
        check_scope(&name, &message.nested_type, &message.enum_type)?;
    }
    Ok(())
}

/// As `protoc` does. The linker would keep an error for each pair of a field and a range that
/// holds it, which can take gigabytes. Each range includes its end.
fn check_disjoint(name: &str, ranges: impl Iterator<Item = (i32, i32)>) -> Result<()> {
    let mut ranges: Vec<_> = ranges.filter(|(start, end)| start <= end).collect();
    ranges.sort_unstable();
    match ranges.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        Some(pair) => Err(invalid!("{name} reserves the number {} twice", pair[1].0)),
        None => Ok(()),
    }
}
