//! `ringlane log dump --export`: prints the committed records in a topic's files as the JSON that
//! `ringlane produce --json` reads. It says which offsets it has found, and fails unless it can
//! show that none are missing.

mod selection;
mod source;
mod uncommitted;

use std::ops::Range;

use ringlane_batch::{BatchView, Offset};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, print_records};
use ringlane_reactor::{Disk, Reactor};
use ringlane_storage::inspect::{PartitionPath, Stored, StoredBatches};
pub(super) use selection::Selection;
use source::{Source, UNBOUNDED};
use uncommitted::Uncommitted;

use super::marker::Marker;
use super::progress::Progress;
use crate::consume::format::write_undecoded_json;

/// No batch is decompressed to more.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;
const OUTPUT_BYTES: usize = 256 << 10;

pub(super) async fn run(reactor: &Reactor, selection: Selection<'_>) -> Result<(), Failure> {
    let disk = reactor.disk();
    let choice = selection.choose(reactor).await?;
    let progress = Progress::new(reactor, None);
    let mut export =
        Export { disk: &disk, progress, buffer: Vec::new(), fault_count: 0, doubt_count: 0 };
    for source in &choice.sources {
        export.source(source).await?;
    }
    choice.faults.iter().for_each(|fault| export.fault(fault));
    choice.doubts.iter().for_each(|doubt| export.doubt(doubt));
    if export.fault_count > 0 {
        return Err(Failure::Failed("some records are missing from the output; see above".into()));
    }
    if export.doubt_count > 0 && !selection.accepts_doubts {
        let sentence = "the output may be incomplete; see above, or pass --accept-doubts to take \
                        it as it is";
        return Err(Failure::Failed(sentence.into()));
    }
    Ok(())
}

struct Export<'a> {
    disk: &'a Disk,
    progress: Progress,
    buffer: Vec<u8>,
    fault_count: u64,
    doubt_count: u64,
}

/// What was found of one partition.
#[derive(Default)]
struct Tally {
    written: u64,
    uncommitted: u64,
    /// The offsets that files have, in order.
    found: Vec<Range<Offset>>,
}

impl Tally {
    /// Takes `offsets` out of the last range that was found, which has no end yet.
    fn exclude(&mut self, offsets: Range<Offset>) {
        self.found.last_mut().into_iter().for_each(|last| last.end = offsets.start);
        self.found.push(offsets.end..UNBOUNDED);
    }

    fn sentence(&self) -> String {
        let found = self.found.iter().filter(|range| !range.is_empty());
        let found = Vec::from_iter(found.map(|range| format!("{}..{}", range.start, range.end)));
        let mut sentence = format!("{} records", self.written);
        if !found.is_empty() {
            sentence += &format!(" at the offsets {}", found.join(", "));
        }
        if self.uncommitted > 0 {
            sentence +=
                &format!(", excluding {} from aborted or open transactions", self.uncommitted);
        }
        sentence
    }
}

impl Export<'_> {
    fn fault(&mut self, what: &str) {
        self.fault_count += 1;
        eprint_line(format!("ringlane: {what}"));
    }

    fn doubt(&mut self, what: &str) {
        self.doubt_count += 1;
        eprint_line(format!("ringlane: {what}"));
    }

    /// Prints the records of a partition.
    async fn source(&mut self, source: &Source) -> Result<(), Failure> {
        let name = format!("{}-{}", source.partition.topic, source.partition.partition);
        if let Some(problem) = source.log.problem() {
            self.fault(&format!("{name}: {problem}"));
        }
        let mut batches = StoredBatches::new(self.disk, &source.log, source.offsets.clone());
        let (mut tally, mut uncommitted) = (Tally::default(), None);
        tally.found.push(source.offsets.start..UNBOUNDED);
        loop {
            let mut wanted = batches.end()..source.offsets.end;
            let batch = match batches.next().await? {
                None => break,
                Some(Stored::Batch(batch)) => batch,
                Some(Stored::Missing(gap)) => {
                    self.fault(&format!("{name}: {}", source.whereabouts(&gap)));
                    tally.exclude(gap);
                    continue;
                }
                Some(Stored::Damage(path, damage)) => {
                    let (file, at) = (path.display(), damage.position);
                    self.fault(&format!("{file} is damaged at byte {at}: {}", damage.what));
                    wanted.end = damage.next_offset.unwrap_or(wanted.start);
                    tally.exclude(wanted);
                    continue;
                }
            };
            self.progress.add(batches.take_read_bytes());
            if batch.is_control {
                continue;
            }
            if batch.is_transactional && uncommitted.is_none() {
                uncommitted = Some(self.find_uncommitted(source).await?);
            }
            if batch.is_transactional && uncommitted.as_ref().is_some_and(|it| it.contains(&batch))
            {
                tally.uncommitted += batch.record_count as u64;
                continue;
            }
            match self.write(&source.partition, batches.bytes(&batch).await?, wanted) {
                Ok(count) => tally.written += count,
                Err(why) => self.fault(&format!("{name}, offset {}: {why}", batch.base_offset)),
            }
            if self.buffer.len() >= OUTPUT_BYTES {
                self.flush()?;
            }
        }
        self.flush()?;
        tally.exclude(batches.end()..UNBOUNDED);
        eprint_line(format!("{name}: {}", tally.sentence()));
        // A commit is acknowledged before its markers are written.
        let open = uncommitted.and_then(|it| it.first_open()).filter(|at| *at < batches.end());
        if let Some(offset) = open {
            self.doubt(&format!(
                "{name}: the transaction at offset {offset} has no marker, and may have been \
                 committed; export again after its end, or from another replica"
            ));
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        print_records(&self.buffer).map(|()| self.buffer.clear())
    }

    /// Returns how many records the batch has at the `wanted` offsets.
    fn write(
        &mut self,
        of: &PartitionPath,
        batch: Option<&[u8]>,
        wanted: Range<Offset>,
    ) -> Result<u64, Box<dyn std::error::Error>> {
        let batch = batch.ok_or("the batch is too large to read into memory")?;
        let records = BatchView::parse(batch).and_then(|it| it.records(DECOMPRESSED_BYTES_MAX));
        let mut count = 0;
        for record in records?.iter() {
            let record = record?;
            if wanted.contains(&record.offset) {
                write_undecoded_json((&of.topic, of.partition.0), &record, &mut self.buffer);
                count += 1;
            }
        }
        Ok(count)
    }

    /// Reads the markers themselves: the transaction indexes of deleted segments may be gone.
    async fn find_uncommitted(&mut self, source: &Source) -> Result<Uncommitted, Failure> {
        let (mut uncommitted, mut start) = (Uncommitted::default(), source.offsets.start);
        for log in [&source.log].into_iter().chain(&source.around) {
            let mut batches = StoredBatches::new(self.disk, log, start..UNBOUNDED);
            while let Some(found) = batches.next().await? {
                self.progress.add(batches.take_read_bytes());
                let Stored::Batch(batch) = found else { continue };
                let mut marker = None;
                if batch.is_control {
                    let bytes = batches.bytes(&batch).await?;
                    marker = bytes.and_then(|bytes| Marker::of(bytes).ok().flatten());
                }
                if batch.is_transactional {
                    uncommitted.add(&batch, marker);
                }
            }
            start = batches.end();
        }
        Ok(uncommitted)
    }
}
