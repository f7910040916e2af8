//! Records as text on standard output, and how many of them arrived there.

use std::io::{self, IsTerminal};
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::Record;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_reactor::{Either, File, Reactor, race};

use super::decode::Decoded;
use super::format::{Format, write_json};
use super::pipe::Pipe;
use super::written::Written;

/// How often an idle command checks that it still has a reader.
const READER_INTERVAL: Duration = Duration::from_millis(100);

/// How much a reader gets at once with `--fill-pipe`: all that the shrunk pipe holds.
const FILLED_BYTES: usize = 4096;

pub(super) struct Lines {
    reactor: Reactor,
    stdout: File,
    /// Set by the first flush that has to know what a pipe's reader has taken.
    pipe: Option<Pipe>,
    fills_pipe: bool,
    style: Style,
    /// Only a terminal gets control characters escaped. A pipe or a file gets the exact bytes.
    is_terminal: bool,
    /// Not written yet.
    buffer: Vec<u8>,
    /// Where each record ends in it.
    ends: Vec<usize>,
}

pub(super) enum Style {
    Template(Format),
    Json,
}

impl Lines {
    pub(super) fn open(reactor: &Reactor, style: Style, fills_pipe: bool) -> Result<Self, Failure> {
        let stdout = reactor.disk().stdout().map_err(|error| Failure::output(&error))?;
        let (buffer, ends) = (Vec::new(), Vec::new());
        let is_terminal = io::stdout().is_terminal();
        Ok(Self {
            reactor: reactor.clone(),
            stdout,
            pipe: None,
            fills_pipe,
            style,
            is_terminal,
            buffer,
            ends,
        })
    }

    pub(super) fn add(&mut self, place: (&str, i32), record: &Record<'_>, decoded: &Decoded) {
        let start = self.buffer.len();
        match &self.style {
            Style::Template(format) if self.is_terminal => {
                format.write_escaped(place, &decoded.applied(record), &mut self.buffer)
            }
            Style::Template(format) => {
                format.write(place, &decoded.applied(record), &mut self.buffer)
            }
            Style::Json => {
                write_json(place, record, decoded, &mut self.buffer);
                if self.is_terminal {
                    escape::tail(&mut self.buffer, start);
                }
            }
        }
        self.ends.push(self.buffer.len());
    }

    /// Writes what was added. With `arrives` it counts only once the reader of a pipe has taken it, or
    /// a file has it on disk. A signal ends the wait for a reader that takes nothing.
    pub(super) async fn flush(&mut self, arrives: bool) -> Written {
        if arrives && self.pipe.is_none() {
            self.pipe = Pipe::new(&self.stdout);
        }
        let bytes = Rc::new(std::mem::take(&mut self.buffer));
        let (mut len, mut offered) = (0, 0);
        let write = async {
            match &self.pipe {
                Some(pipe) => self.hand_over(pipe, &bytes, (&mut len, &mut offered)).await,
                None => self.write(&bytes, &mut len).await,
            }
        };
        let mut outcome = match race(write, self.reactor.terminated()).await {
            Either::First(outcome) => outcome,
            Either::Second(()) => Err(io::ErrorKind::BrokenPipe.into()),
        };
        // The signal may come before the news that the reader has taken the last line.
        if self.pipe.as_ref().is_some_and(Pipe::is_empty) {
            len = offered;
        }
        if arrives
            && len > 0
            && let Err(error) = self.sync().await
        {
            (len, outcome) = (0, Err(error));
        }
        let records = self.ends.partition_point(|&end| end <= len);
        self.ends.clear();
        // The allocation serves the next records.
        self.buffer = Rc::into_inner(bytes).unwrap_or_default();
        self.buffer.clear();
        Written { records, outcome: outcome.map_err(|error| Failure::output(&error)) }
    }

    /// Writes `bytes` from `len` on, and advances `len`.
    async fn write(&self, bytes: &Rc<Vec<u8>>, len: &mut usize) -> io::Result<()> {
        while *len < bytes.len() {
            match self.stdout.write_next(bytes.clone(), *len).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => *len += written,
            }
        }
        Ok(())
    }

    /// Writes each line once the one before it was read, and advances `len` over those that were.
    /// A reader such as `head` takes all that a pipe holds, and discards what it does not need.
    /// `offered` includes the line in the pipe.
    async fn hand_over(
        &self,
        pipe: &Pipe,
        bytes: &[u8],
        (len, offered): (&mut usize, &mut usize),
    ) -> io::Result<()> {
        while *len < bytes.len() {
            let rest = &bytes[*len..];
            let part = if self.fills_pipe {
                &rest[..rest.len().min(FILLED_BYTES)]
            } else {
                let record_end = self.ends[self.ends.partition_point(|end| *end <= *len)];
                let record = &rest[..record_end - *len];
                record.split_inclusive(|byte| *byte == b'\n').next().expect("it is not empty")
            };
            self.write(&Rc::new(part.to_vec()), &mut 0).await?;
            *offered += part.len();
            pipe.drained(&self.reactor).await?;
            *len = *offered;
        }
        Ok(())
    }

    async fn sync(&self) -> io::Result<()> {
        match self.stdout.sync_data().await {
            // A pipe or a terminal.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }

    /// Returns once the reader has gone. Without records, no write would notice that.
    pub(super) async fn abandoned(&self) -> Failure {
        loop {
            match self.stdout.is_abandoned() {
                Ok(false) => self.reactor.sleep(READER_INTERVAL).await,
                Ok(true) => return Failure::Unread,
                Err(error) => return Failure::output(&error),
            }
        }
    }
}
