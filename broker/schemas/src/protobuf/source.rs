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
/// character. Also bounds the nesting and the dotted names, for which the parser recurses.
fn simplified(text: &str, tokens: &mut usize) -> Result<String> {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.trim_start_matches('\u{feff}').chars().peekable();
    let (mut depth, mut dots, mut word) = (0_usize, 0, 0);
    while let Some(c) = chars.next() {
        word = if c.is_ascii_alphanumeric() || c == '_' { word + 1 } else { 0 };
        *tokens += usize::from(word <= 1 && !c.is_whitespace());
        match c {
            '/' if chars.next_if_eq(&'*').is_some() => skip_block_comment(&mut chars, &mut out)?,
            '/' | '#' if c == '#' || chars.peek() == Some(&'/') => {
                while chars.next_if(|c| *c != '\n').is_some() {}
            }
            '"' | '\'' => copy_string(c, &mut chars, &mut out)?,
            _ => out.push(c),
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

fn skip_block_comment(chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<()> {
    out.push(' ');
    while let Some(c) = chars.next() {
        if c == '*' && chars.next_if_eq(&'/').is_some() {
            return Ok(());
        }
        out.extend((c == '\n').then_some(c));
    }
    Err(invalid!("a comment does not end"))
}

fn copy_string(quote: char, chars: &mut Peekable<Chars<'_>>, out: &mut String) -> Result<()> {
    out.push(quote);
    let mut is_escaped = false;
    for c in chars.take_while(|c| *c != '\n') {
        if c.is_ascii() {
            out.push(c);
        } else {
            out.extend(c.to_string().as_bytes().escape_ascii().map(char::from));
        }
        if c == quote && !is_escaped {
            return Ok(());
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    Err(invalid!("a string does not end on its line"))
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
