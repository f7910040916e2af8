//! What a user is told when not every record was written: which one was not and why, how far it came,
//! and how to continue without writing records twice.

use std::ops::Range;

use ringlane_client::{Error, ErrorResponse, FailedRecords};
use ringlane_command::failure::Failure;
use ringlane_wire::ErrorCode;

use super::line_numbers::LineNumbers;

/// How many lines or files are named one by one.
const NAMED_MAX: usize = 5;
/// What a batch of one record has beside the record, rounded up.
const OVERHEAD_BYTES: usize = 200;
/// Brokers end a connection on which more comes in one request, if their settings say nothing else.
const REQUEST_BYTES_MAX: usize = 100 << 20;

/// What was sent until the command ended early.
pub(super) struct Sent<'a> {
    pub(super) topic: &'a str,
    /// The files, in order; empty when the records are lines.
    pub(super) names: &'a [String],
    pub(super) lines: &'a LineNumbers,
    /// How many records were sent.
    pub(super) count: u64,
    /// There is no more to send.
    pub(super) is_complete: bool,
    /// Those that were not written.
    pub(super) failed: &'a [FailedRecords],
    /// The longest record: its number from 0, and its bytes with key and headers.
    pub(super) longest: (u64, usize),
}

impl Sent<'_> {
    /// The whole message; `stopped` is why no more was read, if it was not for what failed.
    pub(super) fn failure(&self, stopped: Option<Failure>) -> Failure {
        let reason = match (self.failed.first(), stopped) {
            (Some(first), _) => self.reason(first),
            (None, Some(stopped)) => stopped,
            (None, None) => Failure::Failed("not every record was written".into()),
        };
        reason.and(&self.how_far())
    }

    fn reason(&self, failed: &FailedRecords) -> Failure {
        let (what, topic, error) = (self.name(failed.records.start), self.topic, &failed.error);
        let (longest, bytes) = self.longest;
        let is_longest = failed.records.start == longest;
        let has = if is_longest { format!(" has {bytes} bytes and") } else { String::new() };
        let advice = match error.code() {
            Some(ErrorCode::MESSAGE_TOO_LARGE) => {
                let wanted =
                    if is_longest { (bytes + OVERHEAD_BYTES).to_string() } else { "BYTES".into() };
                format!(
                    "raise the limit with `ringlane topic alter {topic} --set max.message.bytes={wanted}`"
                )
            }
            Some(ErrorCode::RECORD_LIST_TOO_LARGE) => {
                "raise the limit named in the broker's error".into()
            }
            None if is_longest && bytes > REQUEST_BYTES_MAX && is_in_doubt(error) => {
                return Failure::Failed(format!(
                    "{what}{has} is larger than the broker's maximum request size: shorten it, or \
                     raise the broker's socket.request.max.bytes"
                ));
            }
            _ => return error.clone().into(),
        };
        let told = match error {
            Error::Refused(ErrorResponse { message: Some(message), .. }) => format!(" ({message})"),
            _ => String::new(),
        };
        Failure::Failed(format!(
            "{what}{has} is larger than the topic {topic} allows{told}; shorten it, or {advice}"
        ))
    }

    fn how_far(&self) -> String {
        let noun = if self.names.is_empty() { "lines" } else { "files" };
        let (Some(first), Some(last)) = (self.failed.first(), self.failed.last()) else {
            return match self.count {
                0 => String::new(),
                count => format!(
                    "the topic has the first {} {noun}; {}",
                    self.before(count),
                    self.go_on(count)
                ),
            };
        };
        let (start, end) = (first.records.start, last.records.end);
        let failed: u64 = self.failed.iter().map(|f| f.records.end - f.records.start).sum();
        let is_in_doubt = self.failed.iter().any(|failed| is_in_doubt(&failed.error));
        if end == self.count && failed == end - start {
            let doubt = if is_in_doubt { ", and perhaps some after them" } else { "" };
            return match start {
                0 if is_in_doubt => format!("it is unknown whether any of the {noun} were written"),
                0 if self.count == 1 => String::new(),
                0 => format!("the topic has none of the {noun}"),
                _ => {
                    let written = self.before(start);
                    format!(
                        "the topic has the first {written} {noun}{doubt}; {}",
                        self.go_on(start)
                    )
                }
            };
        }
        let doubt = if is_in_doubt { ", some of which may have been written" } else { "" };
        let sent = self.before(self.count);
        let but = format!("the topic has the first {sent} {noun} except {}{doubt}", self.list());
        if self.is_complete { but } else { format!("{but}; {}", self.go_on(self.count)) }
    }

    /// How many lines or files precede the record with this index.
    fn before(&self, record: u64) -> u64 {
        self.lines.line_of(record) - 1
    }

    /// How to write what is behind the first `count` records.
    fn go_on(&self, count: u64) -> String {
        match self.names.get(count as usize) {
            Some(name) => format!("continue with {name}"),
            None if self.names.is_empty() => {
                format!(
                    "continue with line {0}, for example with `tail -n +{0}`",
                    self.lines.line_of(count)
                )
            }
            None => "continue with the next file".into(),
        }
    }

    fn name(&self, number: u64) -> String {
        let file = self.names.get(number as usize).cloned();
        file.unwrap_or_else(|| format!("line {}", self.lines.line_of(number)))
    }

    fn list(&self) -> String {
        let range = |Range { start, end }: &Range<u64>| match end - start {
            1 => self.name(*start),
            _ => format!("{} to {}", self.name(*start), self.name(end - 1)),
        };
        let named: Vec<_> = self.failed.iter().take(NAMED_MAX).map(|f| range(&f.records)).collect();
        let more = if self.failed.len() > NAMED_MAX { ", and more" } else { "" };
        format!("{}{more}", named.join(", "))
    }
}

/// Whether a broker may have written the records all the same.
fn is_in_doubt(error: &Error) -> bool {
    matches!(
        error,
        Error::NotDelivered { .. } | Error::Disconnected { .. } | Error::TimedOut { .. }
    )
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;
    use std::time::Duration;

    use super::*;

    fn failed(records: Range<u64>) -> FailedRecords {
        FailedRecords { records, error: Error::Invalid("no".into()) }
    }

    fn told(count: u64, failed: &[FailedRecords], is_complete: bool) -> String {
        let lines = &LineNumbers::default();
        let sent =
            Sent { topic: "t", names: &[], lines, count, is_complete, failed, longest: (0, 0) };
        sent.how_far()
    }

    #[test]
    fn it_is_told_how_far_it_came() {
        assert_eq!(told(0, &[], false), "");
        assert_eq!(
            told(4, &[], false),
            "the topic has the first 4 lines; continue with line 5, for example with `tail -n +5`"
        );
        assert_eq!(
            told(9, &[failed(2..3)], false),
            "the topic has the first 9 lines except line 3; continue with line 10, for example \
             with `tail -n +10`"
        );
        assert_eq!(
            told(9, &[failed(2..3), failed(5..7)], true),
            "the topic has the first 9 lines except line 3, line 6 to line 7"
        );
        assert_eq!(told(9, &[failed(0..9)], true), "the topic has none of the lines");
        let last = Some(Rc::new(Error::Invalid("no".into())));
        let error = Error::NotDelivered { within: Duration::from_secs(1), last };
        assert_eq!(
            told(9, &[FailedRecords { records: 4..9, error }], true),
            "the topic has the first 4 lines, and perhaps some after them; continue with \
             line 5, for example with `tail -n +5`"
        );
    }

    #[test]
    fn files_are_named() {
        let names: Vec<String> = ["a", "b", "c"].map(str::to_owned).to_vec();
        let failed = [failed(1..2)];
        let sent = Sent {
            topic: "t",
            names: &names,
            lines: &LineNumbers::default(),
            count: 3,
            is_complete: true,
            failed: &failed,
            longest: (0, 0),
        };
        assert_eq!(sent.how_far(), "the topic has the first 3 files except b");
    }
}
