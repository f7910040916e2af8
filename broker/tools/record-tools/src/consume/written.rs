//! Where records go, and how many of them arrived: a group commits no others.

use ringlane_batch::Record;
use ringlane_client::{Client, Fetched};
use ringlane_command::failure::Failure;

use super::Consume;
use super::decode::Decoded;
use super::files::Files;
use super::lines::{Lines, Style};

/// What became of the records that were added since the last flush.
pub(super) struct Written {
    /// How many were written, from the first on.
    pub(super) records: usize,
    /// Why the others were not.
    pub(super) outcome: Result<(), Failure>,
}

pub(super) enum Output {
    Lines(Lines),
    Files(Files),
}

impl Output {
    pub(super) async fn open(client: &Client, args: &Consume) -> Result<Self, Failure> {
        let reactor = client.reactor();
        Ok(match (&args.output, args.json) {
            (Some(directory), _) => Self::Files(Files::open(reactor, directory).await?),
            (None, true) => Self::Lines(Lines::open(reactor, Style::Json, args.fill_pipe)?),
            (None, false) => Self::Lines(Lines::open(
                reactor,
                Style::Template(args.format.clone()),
                args.fill_pipe,
            )?),
        })
    }

    pub(super) fn add(
        &mut self,
        from: &Fetched,
        record: &Record<'_>,
        decoded: &Decoded,
    ) -> Result<(), Failure> {
        let place = (&*from.topic, from.partition);
        match self {
            Self::Lines(lines) => lines.add(place, record, decoded),
            Self::Files(files) => files.add(place, record)?,
        }
        Ok(())
    }

    /// Writes what was added. With `arrives` only what is durable, or taken by the reader of a pipe,
    /// counts as written.
    pub(super) async fn flush(&mut self, arrives: bool) -> Written {
        match self {
            Self::Lines(lines) => lines.flush(arrives).await,
            Self::Files(files) => files.flush(arrives).await,
        }
    }

    /// Returns once nobody can read the output any more.
    pub(super) async fn abandoned(&self) -> Failure {
        match self {
            Self::Lines(lines) => lines.abandoned().await,
            Self::Files(_) => std::future::pending().await,
        }
    }

    /// Makes the files durable that were written.
    pub(super) async fn sync(&self) -> Result<(), Failure> {
        match self {
            Self::Lines(_) => Ok(()),
            Self::Files(files) => files.sync().await,
        }
    }
}
