//! Standard input as records, a line each.

use std::io::{self, IsTerminal};

use ringlane_batch::Header;
use ringlane_client::ProducerRecord;
use ringlane_command::failure::Failure;
use ringlane_command::input::{TYPED_LINE_BYTES_MAX, cut_line};
use ringlane_command::output::eprint_line;
use ringlane_reactor::Reactor;

use super::Sink;
use super::json::{self, JsonRecord};
use super::splitter::{Mode, Splitter};

/// How much is read at once.
const CHUNK_BYTES: usize = 256 << 10;
/// A longer line is no record that a broker takes, and would take all memory.
const LINE_BYTES_MAX: usize = 256 << 20;

/// What a line is.
#[derive(Clone, Copy)]
pub(super) enum Form<'a> {
    Value,
    /// Of a tombstone.
    Key,
    /// With what stands between them.
    KeyAndValue(&'a [u8]),
    Json,
}

impl<'a> Form<'a> {
    fn separator(self) -> &'a [u8] {
        if let Self::KeyAndValue(separator) = self { separator } else { &[] }
    }
}

/// Puts each line into `sink`, without its line end; the last may lack one.
pub(super) async fn produce(
    reactor: &Reactor,
    sink: &Sink<'_>,
    form: Form<'_>,
) -> Result<(), Failure> {
    let failed = |error| Failure::Failed(format!("cannot read standard input: {error}"));
    let stdin = reactor.disk().stdin().map_err(failed)?;
    let is_typed = io::stdin().is_terminal();
    let mut number = 0;
    let mut splitter = Splitter::new(mode(sink, form), form.separator());
    let mut has_warned = false;
    let mut is_ended = false;
    while !is_ended {
        let chunk = stdin.read_at(vec![0; CHUNK_BYTES], 0).await.map_err(failed)?;
        is_ended = chunk.is_empty();
        let unreadable = |why| Failure::Failed(format!("line {}: {why}", number + 1));
        splitter.push(&chunk).map_err(unreadable)?;
        while let Some(line) = splitter.next_line() {
            number += 1;
            if is_typed && is_cut(line, &chunk) {
                return Err(Failure::Failed(cut_line(number).to_string()));
            }
            put(sink, line, form, number).await?;
            if !has_warned && let Some(what) = splitter.kept() {
                has_warned = true;
                eprint_line(format!(
                    "ringlane: line {number} {what}, and is stored unchanged; pass --text if the \
                     input is text, or --binary if it is not"
                ));
            }
        }
        if splitter.pending_bytes() > LINE_BYTES_MAX {
            let sentence = format!(
                "line {} has more than {LINE_BYTES_MAX} bytes: no record may be that long; use --file for whole files",
                number + 1
            );
            return Err(Failure::Failed(sentence));
        }
    }
    Ok(())
}

/// Returns whether a terminal has cut `line`, which ends in `chunk`. The line alone does not show
/// that if it has lost a byte order mark, or if Ctrl-D has sent its beginning earlier.
fn is_cut(line: &[u8], chunk: &[u8]) -> bool {
    let is_full = |typed: &[u8]| typed.len() == TYPED_LINE_BYTES_MAX && !typed.contains(&b'\n');
    is_full(line) || chunk.strip_suffix(b"\n").is_some_and(is_full)
}

/// Lines that are only values can be anything, such as the output of `consume`, and stay exact.
fn mode(sink: &Sink<'_>, form: Form<'_>) -> Mode {
    match form {
        _ if sink.args.binary => Mode::Binary,
        _ if sink.args.text => Mode::Text,
        Form::Key | Form::KeyAndValue(_) => Mode::MostlyText,
        Form::Value if sink.encoders.value.is_none() => Mode::MostlyBinary,
        Form::Value | Form::Json => Mode::Text,
    }
}

/// Whether `line` is blank, and cannot be a record.
fn is_skipped(sink: &Sink<'_>, line: &[u8], form: Form<'_>) -> bool {
    line.trim_ascii().is_empty()
        && match form {
            _ if sink.encoders.key.is_some() || sink.encoders.value.is_some() => true,
            Form::Key | Form::Json => true,
            Form::KeyAndValue(separator) => split(line, separator).is_none(),
            Form::Value => false,
        }
}

async fn put(sink: &Sink<'_>, line: &[u8], form: Form<'_>, number: u64) -> Result<(), Failure> {
    if is_skipped(sink, line, form) {
        sink.lines.borrow_mut().skip(sink.ledger.borrow().record_count());
        return Ok(());
    }
    let separator = match form {
        Form::Value => return sink.put(None, Some(line)).await,
        Form::Key => return sink.put(Some(line), None).await,
        Form::KeyAndValue(separator) => separator,
        Form::Json => {
            let (key, value) = (&sink.encoders.key, &sink.encoders.value);
            let record = json::parse(line, [key.is_some(), value.is_some()]);
            let record = record.map_err(|why| Failure::Failed(format!("line {number}: {why}")))?;
            if sink.args.keep_partition && record.partition.is_none() {
                return Err(format!(
                    "line {number} has no partition field, which --keep-partition requires"
                )
                .into());
            }
            return put_json(sink, &record).await;
        }
    };
    let Some((key, value)) = split(line, separator) else {
        let separator = String::from_utf8_lossy(separator);
        return Err(Failure::Failed(format!(
            "line {number} has no key: the separator {separator:?} is not in it (--key-separator)"
        )));
    };
    sink.put(Some(key), Some(value)).await
}

async fn put_json(sink: &Sink<'_>, record: &JsonRecord) -> Result<(), Failure> {
    let own = record.headers.iter();
    let own = own.map(|(key, value)| Header { key, value: value.as_deref() });
    let own = own.filter(|header| !sink.encoders.is_superseded(header));
    let headers: Vec<Header<'_>> = own.chain(sink.headers.iter().copied()).collect();
    let is_decoded = record.is_decoded;
    let partition = record.partition.filter(|_| sink.args.keep_partition).or(sink.args.partition);
    let record = ProducerRecord {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        timestamp: record.timestamp,
    };
    sink.put_record(&record, partition, is_decoded).await
}

/// What stands before and behind the first `separator`.
fn split<'a>(line: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    if separator.is_empty() {
        return None;
    }
    let at = line.windows(separator.len()).position(|window| window == separator)?;
    Some((&line[..at], &line[at + separator.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_split_at_the_first_separator() {
        assert_eq!(split(b"k::v::w", b"::"), Some((&b"k"[..], &b"v::w"[..])));
        assert_eq!(split(b"::v", b"::"), Some((&b""[..], &b"v"[..])));
        assert_eq!(split(b"k:v", b"::"), None);
        assert_eq!(split(b"k", b""), None);
    }
}
