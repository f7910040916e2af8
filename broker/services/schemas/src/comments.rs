//! Finds the comments in the text of a schema.

use std::ops::Range;

/// Replaces `// ...` and `/* ... */` with spaces, so that errors keep their line and column.
pub(crate) fn blank_comments(text: &mut [u8]) {
    let mut from = 0;
    while let Some(comment) = next_comment(text, from) {
        from = comment.end;
        text[comment].iter_mut().filter(|byte| **byte != b'\n').for_each(|byte| *byte = b' ');
    }
}

fn next_comment(text: &[u8], mut at: usize) -> Option<Range<usize>> {
    let mut quote = None;
    loop {
        match (quote, text.get(at..)?) {
            (Some(_), [b'\\', ..]) => at += 1,
            (Some(open), [close, ..]) if open == *close => quote = None,
            (None, [open @ (b'"' | b'\''), ..]) => quote = Some(*open),
            (None, [b'/', b'/', rest @ ..]) => {
                let end = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
                return Some(at..at + 2 + end.unwrap_or(rest.len()));
            }
            (None, [b'/', b'*', rest @ ..]) => {
                return Some(at..at + 4 + rest.windows(2).position(|pair| pair == b"*/")?);
            }
            _ => {}
        }
        at += 1;
    }
}
