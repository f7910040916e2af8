//! `ringlane log dump`: shows what files hold, a batch or an entry a line.

use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_batch::{BatchView, Offset};
use ringlane_command::connect::run_on_shard;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_command::output::print_records;
use ringlane_reactor::{Disk, Reactor};
use ringlane_storage::AbortedTransaction;
use ringlane_storage::inspect::{
    self, Batch, FileKind, Found, IndexEntries, OffsetIndexEntry, PartitionPath, SegmentScan,
    Target, TimeIndexEntry,
};
use serde_json::{Value, json};

use super::end::LogEnd;
use super::export::{self, Selection};
use super::marker::Marker;
use super::progress::Progress;
use super::{row, warn_if_in_use};

/// No batch is decompressed to more: 256 MiB.
const DECOMPRESSED_BYTES_MAX: usize = 256 << 20;
/// As much is gathered before it is printed.
const OUTPUT_BYTES: usize = 64 << 10;

/// Print the batches, records, index entries, producer state or leader epochs in log files.
///
/// Damaged data is reported with its file, byte position and cause, and the dump continues after
/// it. The exit code is then 1.
#[derive(Args, Clone)]
pub(crate) struct Dump {
    /// A .log, .index, .timeindex or .snapshot file, a partition directory, or a broker's data
    /// directory.
    path: PathBuf,
    /// Dump only this topic. PATH must be a data directory.
    #[arg(long)]
    topic: Option<String>,
    /// Dump only this partition. PATH must be a data directory.
    #[arg(long, value_name = "NUMBER")]
    partition: Option<i32>,
    /// Also print the key, value and headers of each record.
    #[arg(long)]
    records: bool,
    /// Decompress every batch and validate its records.
    #[arg(long)]
    deep: bool,
    /// If PATH is a directory, also dump its indexes, snapshots and other files, not only its
    /// segments.
    #[arg(long)]
    all: bool,
    /// Print JSON, one object per line.
    #[arg(long)]
    json: bool,
    /// Print only the committed records, in the format that `ringlane produce --json` reads. The
    /// offsets of each partition go to standard error. The exit code is 1 if records are missing,
    /// or if the files cannot show that none are.
    #[arg(long, conflicts_with_all = ["records", "deep", "all"])]
    export: bool,
    /// Export deleted data that is still on disk: a deleted topic, or the records that retention,
    /// DeleteRecords or a topic's first compaction has removed.
    #[arg(long, requires = "export")]
    deleted: bool,
    /// Export the topic with this id, if the directory has several topics of one name.
    #[arg(long, value_name = "ID", requires_all = ["export", "topic"], allow_hyphen_values = true)]
    topic_id: Option<String>,
    /// The directory that holds the cluster metadata (metadata.log.dir), if it is a different one.
    /// The metadata says which partitions exist, and which records are in the remote store.
    #[arg(long, value_name = "DIR", requires = "export")]
    metadata: Option<PathBuf>,
    /// Exit with 0 if the export cannot be shown to be complete, as that of a replica that was not
    /// in sync. Records that are known to be missing still make it fail.
    #[arg(long, requires = "export")]
    accept_doubts: bool,
}

impl Dump {
    pub(crate) fn run(self) -> Result<(), Failure> {
        run_on_shard(move |reactor| self.clone().dump(reactor))
    }

    async fn dump(self, reactor: Reactor) -> Result<(), Failure> {
        let disk = reactor.disk();
        let target = Target::of(&disk, &self.path).await?;
        if (self.topic.is_some() || self.partition.is_some())
            && !matches!(target, Target::DataDirectory(_))
        {
            let path = self.path.display();
            return Err(Failure::Usage(format!(
                "--topic and --partition require a data directory, and {path} is not one"
            )));
        }
        if self.export {
            let selection = Selection {
                path: &self.path,
                topic: self.topic.as_deref(),
                topic_id: self.topic_id.as_deref(),
                partition: self.partition,
                is_deleted: self.deleted,
                metadata: self.metadata.as_deref(),
                accepts_doubts: self.accept_doubts,
            };
            return export::run(&reactor, selection).await;
        }
        let dir = if let Target::File(..) = target { self.path.parent() } else { None };
        warn_if_in_use(&reactor, dir.unwrap_or(&self.path)).await;
        let mut output = Output {
            progress: Progress::new(&reactor, None),
            json: self.json,
            buffer: String::new(),
            damage_count: 0,
        };
        match target {
            Target::File(path, kind) => self.file(&disk, &path, kind, None, &mut output).await?,
            Target::Partition(partition) => {
                self.directories(&disk, &[partition], &mut output).await?
            }
            Target::DataDirectory(partitions) => {
                let chosen: Vec<_> =
                    partitions.into_iter().filter(|found| self.wants(found)).collect();
                if chosen.is_empty() {
                    let path = self.path.display();
                    return Err(Failure::Failed(format!(
                        "no partition in {path} matches the selection"
                    )));
                }
                self.directories(&disk, &chosen, &mut output).await?;
            }
        }
        output.end()
    }

    fn wants(&self, found: &PartitionPath) -> bool {
        self.topic.as_ref().is_none_or(|topic| *topic == found.topic)
            && self.partition.is_none_or(|partition| partition == found.partition.0)
    }

    async fn directories(
        &self,
        disk: &Disk,
        partitions: &[PartitionPath],
        output: &mut Output,
    ) -> Result<(), Failure> {
        let mut ends = Vec::new();
        for partition in partitions {
            ends.push(LogEnd::of(disk, partition).await);
        }
        for (partition, end) in partitions.iter().zip(&ends) {
            self.directory(disk, partition, end.as_ref(), output).await?;
        }
        Ok(())
    }

    async fn directory(
        &self,
        disk: &Disk,
        partition: &PartitionPath,
        end: Option<&LogEnd>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let files = match partition.files(disk).await {
            Ok(files) => files,
            Err(error) => {
                let name = partition.path.display().to_string();
                return output.damage_of(&name, &error.to_string());
            }
        };
        for (path, kind) in files {
            let is_shown = match kind {
                FileKind::Segment => !end.is_some_and(|end| end.precedes(&path)),
                _ => self.all,
            };
            if !is_shown {
                continue;
            }
            match self.file(disk, &path, kind, end, output).await {
                // What cannot be read keeps nothing else from being shown.
                Err(Failure::Failed(sentence)) => {
                    output.damage_of(&path.display().to_string(), &sentence)?;
                }
                shown => shown?,
            }
        }
        Ok(())
    }

    async fn file(
        &self,
        disk: &Disk,
        path: &Path,
        kind: FileKind,
        end: Option<&LogEnd>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let name = path.display().to_string();
        if !self.json {
            output.line(&name)?;
        }
        match kind {
            FileKind::Segment => self.segment(disk, path, &name, end, output).await,
            FileKind::OffsetIndex => offset_index(disk, path, &name, output).await,
            FileKind::TimeIndex => time_index(disk, path, &name, output).await,
            FileKind::TransactionIndex => transaction_index(disk, path, &name, output).await,
            FileKind::ProducerSnapshot => snapshot(disk, path, &name, output).await,
        }
    }

    async fn segment(
        &self,
        disk: &Disk,
        path: &Path,
        name: &str,
        end: Option<&LogEnd>,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let mut scan = SegmentScan::open(disk, path).await?;
        if !self.json {
            output.line(row::BATCH_HEAD)?;
        }
        loop {
            if end.is_some_and(|end| end.is_reached(path, scan.position())) {
                return Ok(());
            }
            let found = scan.next().await.map_err(|error| unreadable(name, &error))?;
            output.progress.add(scan.take_read_bytes());
            match found {
                None => return Ok(()),
                Some(Found::Batch(batch)) => {
                    let marker = marker(&scan, &batch, name).await?;
                    match self.json {
                        true => output.object(&row::batch_json(name, &batch, marker))?,
                        false => output.line(&row::batch(&batch, marker))?,
                    }
                    if self.records || self.deep {
                        self.batch_records(&scan, &batch, name, output).await?;
                    }
                }
                Some(Found::Damage(damage)) => {
                    let (first, next) = (damage.first_offset, damage.next_offset);
                    output.damage(
                        name,
                        Some(damage.position),
                        damage.len,
                        (first, next),
                        &damage.what,
                    )?;
                }
            }
        }
    }

    async fn batch_records(
        &self,
        scan: &SegmentScan,
        batch: &Batch,
        name: &str,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let offsets = (batch.base_offset, Some(batch.next_offset()));
        let bytes = scan.bytes(batch).await.map_err(|error| unreadable(name, &error))?;
        let Some(bytes) = bytes else {
            let what = "the batch is too large to read into memory";
            return output.damage(name, Some(batch.position), batch.len, offsets, what);
        };
        let records =
            BatchView::parse(&bytes).and_then(|view| view.records(DECOMPRESSED_BYTES_MAX));
        let records = match records {
            Ok(records) => records,
            Err(error) => {
                let what = error.to_string();
                return output.damage(name, Some(batch.position), batch.len, offsets, &what);
            }
        };
        let mut next = batch.base_offset;
        for record in records.iter() {
            let fault = match &record {
                Err(error) => Some(error.to_string()),
                Ok(record) if record.offset < next || record.offset > batch.last_offset => {
                    Some(format!(
                        "the record's offset {} is out of order or outside its batch",
                        record.offset
                    ))
                }
                Ok(_) => None,
            };
            if let Some(what) = fault {
                return output.damage(name, Some(batch.position), batch.len, offsets, &what);
            }
            let Ok(record) = record else { unreachable!("an error is a fault") };
            next = record.offset.plus(1);
            match (self.records, self.json) {
                (false, _) => {}
                (true, true) => {
                    output.record(&row::record_json(name, batch, &record).to_string())?
                }
                (true, false) => output.record(&row::record(&record))?,
            }
        }
        Ok(())
    }
}

/// What a control batch marks. One that cannot be decoded is told as damage where batches are looked into.
async fn marker(scan: &SegmentScan, batch: &Batch, name: &str) -> Result<Option<Marker>, Failure> {
    if !batch.is_control {
        return Ok(None);
    }
    let bytes = scan.bytes(batch).await.map_err(|error| unreadable(name, &error))?;
    Ok(bytes.and_then(|bytes| Marker::of(&bytes).ok().flatten()))
}

async fn offset_index(
    disk: &Disk,
    path: &Path,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut entries = IndexEntries::<OffsetIndexEntry>::open(disk, path).await?;
    let mut before: Option<OffsetIndexEntry> = None;
    while let Some((at, entry)) = entries.next().await.map_err(|error| unreadable(name, &error))? {
        let OffsetIndexEntry { offset, position } = entry;
        let json = json!({"type": "offset-index-entry", "file": name, "offset": offset.0, "position": position});
        output.either(&json, || format!("  offset {offset} at byte {position}"))?;
        if before.is_some_and(|before| before.offset >= offset || before.position >= position) {
            output.damage(name, Some(at), 8, (offset, None), "the index entry is out of order")?;
        }
        before = Some(entry);
    }
    output.partial(name, entries.partial_bytes())
}

async fn time_index(
    disk: &Disk,
    path: &Path,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut entries = IndexEntries::<TimeIndexEntry>::open(disk, path).await?;
    let mut before: Option<TimeIndexEntry> = None;
    while let Some((at, entry)) = entries.next().await.map_err(|error| unreadable(name, &error))? {
        let TimeIndexEntry { timestamp, offset } = entry;
        let json = json!({"type": "time-index-entry", "file": name, "timestamp": timestamp.0, "offset": offset.0});
        output.either(&json, || format!("  timestamp {timestamp} offset {offset}"))?;
        if before.is_some_and(|before| before.timestamp >= timestamp || before.offset >= offset) {
            output.damage(name, Some(at), 12, (offset, None), "the index entry is out of order")?;
        }
        before = Some(entry);
    }
    output.partial(name, entries.partial_bytes())
}

async fn transaction_index(
    disk: &Disk,
    path: &Path,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    let mut entries = IndexEntries::<AbortedTransaction>::open(disk, path).await?;
    let mut before = None;
    while let Some((at, entry)) = entries.next().await.map_err(|error| unreadable(name, &error))? {
        let AbortedTransaction { producer_id, first_offset, last_offset, last_stable_offset } =
            entry;
        let json = json!({
            "type": "aborted-transaction", "file": name, "producer_id": producer_id.0,
            "first_offset": first_offset.0, "last_offset": last_offset.0,
            "last_stable_offset": last_stable_offset.0,
        });
        output.either(&json, || {
            format!(
                "  producer {producer_id} aborted {first_offset}..={last_offset} last stable offset {last_stable_offset}"
            )
        })?;
        if before >= Some(last_offset) {
            output.damage(
                name,
                Some(at),
                34,
                (last_offset, None),
                "the index entry is out of order",
            )?;
        }
        before = Some(last_offset);
    }
    output.partial(name, entries.partial_bytes())
}

async fn snapshot(
    disk: &Disk,
    path: &Path,
    name: &str,
    output: &mut Output,
) -> Result<(), Failure> {
    match inspect::producers(disk, path).await? {
        Err(problem) => output.damage_of(name, &problem.what),
        Ok(producers) => {
            if !output.json {
                output.line(row::PRODUCER_HEAD)?;
            }
            producers.iter().try_for_each(|entry| {
                output.either(&row::producer_json(name, entry), || row::producer(entry))
            })
        }
    }
}

fn unreadable(name: &str, error: &std::io::Error) -> Failure {
    Failure::Failed(format!("cannot read {name}: {error}"))
}

/// What is printed, and how much of it was damage.
struct Output {
    progress: Progress,
    json: bool,
    buffer: String,
    damage_count: u64,
}

impl Output {
    fn line(&mut self, text: &str) -> Result<(), Failure> {
        self.record(&escape::text(text.as_bytes()))
    }

    /// Adds the line of a record, which is quoted text or JSON. Only a terminal gets it escaped.
    fn record(&mut self, text: &str) -> Result<(), Failure> {
        self.buffer.push_str(text);
        self.buffer.push('\n');
        if self.buffer.len() >= OUTPUT_BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<(), Failure> {
        print_records(std::mem::take(&mut self.buffer).as_bytes())
    }

    fn object(&mut self, value: &Value) -> Result<(), Failure> {
        self.line(&value.to_string())
    }

    fn either(&mut self, json: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
        if self.json { self.object(json) } else { self.line(&text()) }
    }

    /// Bytes that are not what they should be.
    fn damage(
        &mut self,
        file: &str,
        position: Option<u64>,
        bytes: u64,
        (first, next): (Offset, Option<Offset>),
        what: &str,
    ) -> Result<(), Failure> {
        self.damage_count += 1;
        let json = json!({
            "type": "damage",
            "file": file,
            "position": position,
            "bytes": bytes,
            "first_offset": (first >= Offset::ZERO).then_some(first.0),
            "next_offset": next.map(|next| next.0),
            "what": what,
        });
        self.either(&json, || {
            let at = position.map(|position| format!(" at byte {position}")).unwrap_or_default();
            let next = next.map(|next| format!("..{next}")).unwrap_or_default();
            match first >= Offset::ZERO {
                true => format!("DAMAGE {file}{at}: {what} ({bytes} bytes, offsets {first}{next})"),
                false => format!("DAMAGE {file}{at}: {what}"),
            }
        })
    }

    /// A file that is damaged as a whole.
    fn damage_of(&mut self, file: &str, what: &str) -> Result<(), Failure> {
        self.damage(file, None, 0, (Offset(-1), None), what)
    }

    fn partial(&mut self, file: &str, bytes: u64) -> Result<(), Failure> {
        if bytes == 0 {
            return Ok(());
        }
        self.damage_of(file, &format!("the last {bytes} bytes are an incomplete index entry"))
    }

    fn end(mut self) -> Result<(), Failure> {
        self.flush()?;
        match self.damage_count {
            0 => Ok(()),
            count => {
                let places = if count == 1 { "1 place is" } else { &format!("{count} places are") };
                Err(Failure::Failed(format!(
                    "{places} damaged; `ringlane log verify` says what to do"
                )))
            }
        }
    }
}
