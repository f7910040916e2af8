//! `ringlane log verify`: checks every file of every log.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::Args;
use ringlane_command::connect::run_on_shard;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_line};
use ringlane_reactor::Reactor;
use ringlane_storage::inspect::{
    FileKind, LogReport, PartitionPath, Problem, Remedy, Target, verify_log,
};
use ringlane_storage::{LogDirectory, StorageError, partition_directory_name};
use serde_json::{Value, json};

use super::claimed_log::{ClaimedLog, foretell, image};
use super::progress::Progress;
use super::{completeness, partitions, resolved, tell_unserved, warn_if_in_use};

/// Check that a node's data, or a backup of it, is complete and undamaged.
///
/// This validates batches, indexes, producer snapshots and leader epochs, and reports missing logs
/// that the metadata assigns to the node. Nothing is changed.
///
/// The exit code is 1 if there is a problem. After a crash, or in a snapshot of a running broker,
/// problems that startup repairs without losing records are listed but do not fail the check.
#[derive(Args, Clone)]
pub(crate) struct Verify {
    /// One or all data directories of a single node, or one partition directory.
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// The directory that holds the cluster metadata (metadata.log.dir), if it is a different one.
    /// The metadata says which topics exist.
    #[arg(long, value_name = "DIR")]
    metadata: Option<PathBuf>,
    /// Print JSON, one object per log.
    #[arg(long)]
    json: bool,
}

impl Verify {
    pub(crate) fn run(self) -> Result<(), Failure> {
        run_on_shard(move |reactor| self.clone().verify(reactor))
    }

    async fn verify(mut self, reactor: Reactor) -> Result<(), Failure> {
        let (disk, mut output, mut whole) = (reactor.disk(), Output::new(self.json), Vec::new());
        if self.dirs.len() > 1 && self.metadata.is_none() {
            self.metadata = metadata_among(&reactor, &self.dirs).await?;
        }
        for dir in &self.dirs {
            whole.extend(self.verify_logs(&reactor, dir, &mut output).await?.then(|| dir.clone()));
        }
        if let Some(first) = whole.first() {
            let image = image(&disk, first, self.metadata.as_deref()).await?;
            let mut missing = completeness::missing(&reactor, &whole, image.as_ref()).await;
            let holder = self.metadata.as_deref().unwrap_or(first);
            missing.extend(completeness::missing_metadata(&disk, &whole, holder).await);
            output.count += missing.len() as u64;
            output.missing = missing;
        }
        output.end(&self.dirs)
    }

    /// Checks the logs in `dir`. Returns whether that is a data directory on which no broker runs.
    async fn verify_logs(
        &self,
        reactor: &Reactor,
        dir: &Path,
        output: &mut Output,
    ) -> Result<bool, Failure> {
        let partitions = partitions(reactor, dir).await?;
        output.expects_repairs = false;
        let is_in_use = warn_if_in_use(reactor, dir).await;
        let total = total_bytes(reactor, &partitions).await;
        let progress = Progress::new(reactor, Some(total));
        let told = match is_in_use {
            // Its files and journals change meanwhile.
            true => None,
            false => self.told(reactor, dir, &partitions, output).await?,
        };
        for partition in &partitions {
            let add = |bytes| progress.add(bytes);
            let told = told.as_ref().and_then(|told| told.get(&name(partition)));
            // What a start sets aside it does not look at.
            let recovery = told.filter(|told| told.is_stray() != Some(true)).map(|told| &told.log);
            let report = verify_log(&reactor.disk(), &partition.path, recovery, &add).await;
            output.log(partition, &report, told)?;
        }
        drop(progress);
        let is_data_directory = partitions.iter().all(|partition| partition.path != dir);
        if is_data_directory {
            tell_unserved(reactor, dir).await?;
        }
        Ok(is_data_directory && told.is_some())
    }

    /// What a start would do with the logs, by name; `None` where that cannot be known.
    async fn told(
        &self,
        reactor: &Reactor,
        dir: &Path,
        partitions: &[PartitionPath],
        output: &mut Output,
    ) -> Result<Option<BTreeMap<String, ClaimedLog>>, Failure> {
        let disk = reactor.disk();
        let Some((dir, all)) = data_directory(reactor, dir).await? else {
            let dir = dir.display();
            eprint_line(format!(
                "ringlane: {dir} is not inside a data directory: without the checkpoint and the \
                 journal, it is unknown what was synced, so damage at the end of the last segment \
                 is treated as an incomplete write from a crash"
            ));
            return Ok(None);
        };
        let image = image(&disk, &dir, self.metadata.as_deref()).await?;
        let wanted = |path: &PartitionPath| partitions.iter().any(|own| name(own) == name(path));
        let told = foretell(&disk, &dir, &all, &wanted, image.as_ref(), &|_| ()).await;
        let is_clean = disk.metadata(&dir.join(".kafka_cleanshutdown")).await.is_ok();
        output.expects_repairs = told.is_ok() && !is_clean;
        match told {
            Ok(told) => Ok(Some(
                told.into_iter()
                    .map(|told| {
                        (partition_directory_name(&told.log.topic, told.log.partition), told)
                    })
                    .collect(),
            )),
            Err(error) => {
                // Another product's logs can be looked at all the same.
                output.count += u64::from(!matches!(error, StorageError::Foreign { .. }));
                eprint_line(format!("ringlane: {error}"));
                Ok(None)
            }
        }
    }
}

/// Returns the one of `dirs` that has the controller's data. They must be those of one node.
async fn metadata_among(reactor: &Reactor, dirs: &[PathBuf]) -> Result<Option<PathBuf>, Failure> {
    let (mut owners, mut found) = (BTreeSet::new(), None);
    for dir in dirs {
        let identity = LogDirectory::identity(reactor, dir).await;
        owners.extend(identity.map(|meta| (meta.cluster_id, meta.node_id)));
        if found.is_none() && image(&reactor.disk(), dir, None).await?.is_some() {
            found = Some(dir.clone());
        }
    }
    if owners.len() > 1 {
        let remedy = "these directories belong to different nodes: verify one node at a time";
        return Err(Failure::Usage(remedy.to_owned()));
    }
    Ok(found)
}

/// The data directory that `dir` is, or lies in as a partition's, and the partitions in it.
async fn data_directory(
    reactor: &Reactor,
    dir: &Path,
) -> Result<Option<(PathBuf, Vec<PartitionPath>)>, Failure> {
    let disk = reactor.disk();
    if let Target::DataDirectory(partitions) = Target::of(&disk, dir).await? {
        return Ok(Some((dir.to_path_buf(), partitions)));
    }
    let Some(around) = resolved(dir).parent().map(Path::to_path_buf) else { return Ok(None) };
    let is_data = disk.metadata(&around.join("meta.properties")).await.is_ok();
    match Target::of(&disk, &around).await {
        Ok(Target::DataDirectory(partitions)) if is_data => Ok(Some((around, partitions))),
        _ => Ok(None),
    }
}

/// What is printed, and how much is wrong.
struct Output {
    json: bool,
    table: Table,
    sentences: Vec<String>,
    missing: Vec<String>,
    /// Whether the broker was running when its files were left, and its journals tell the rest.
    expects_repairs: bool,
    /// The problems that fail the check.
    count: u64,
    /// Those that cost no record, and need no operator.
    harmless: u64,
}

impl Output {
    fn new(json: bool) -> Self {
        let head = ["LOG", "SEGMENTS", "BYTES", "BATCHES", "RECORDS", "OFFSETS", "PROBLEMS"];
        let (sentences, missing, expects_repairs, count, harmless) = Default::default();
        Self {
            json,
            table: Table::new(&head),
            sentences,
            missing,
            expects_repairs,
            count,
            harmless,
        }
    }

    /// A log was checked.
    fn log(
        &mut self,
        partition: &PartitionPath,
        report: &LogReport,
        told: Option<&ClaimedLog>,
    ) -> Result<(), Failure> {
        let is_harmless = |it: &&Problem| matches!(it.remedy, Remedy::Start | Remedy::Nothing);
        let harmless = report.problems.iter().filter(is_harmless).count() as u64;
        let harmless = if self.expects_repairs { harmless } else { 0 };
        self.harmless += harmless;
        self.count += report.problem_count - harmless;
        if self.json {
            return print_line(log_json(partition, report, told).to_string());
        }
        self.table.row(row(partition, report));
        self.sentences.extend(report.problems.iter().map(sentence));
        let more = report.problem_count - report.problems.len() as u64;
        if more > 0 {
            self.sentences.push(format!("and {more} more in {}", partition.path.display()));
        }
        if let Some(stray) = told.and_then(ClaimedLog::stray_sentence) {
            self.sentences.push(format!("{}: {stray}", partition.path.display()));
        }
        Ok(())
    }

    fn end(self, dirs: &[PathBuf]) -> Result<(), Failure> {
        if !self.json {
            print(self.table.text())?;
            self.sentences.iter().try_for_each(print_line)?;
        }
        self.missing.iter().for_each(|sentence| eprint_line(format!("ringlane: {sentence}")));
        let dirs = Vec::from_iter(dirs.iter().map(|dir| dir.display().to_string())).join(", ");
        if self.count == 0 && self.harmless > 0 {
            eprint_line(format!(
                "ringlane: {dirs}: no record is lost, and the broker repairs the listed problems \
                 at startup"
            ));
        }
        match self.count {
            0 => Ok(()),
            1 => Err(Failure::Failed(format!("{dirs}: 1 problem"))),
            count => Err(Failure::Failed(format!("{dirs}: {count} problems"))),
        }
    }
}

/// Bytes of all segments, as far as they can be listed.
pub(super) async fn total_bytes(reactor: &Reactor, partitions: &[PartitionPath]) -> u64 {
    let disk = reactor.disk();
    let mut total = 0;
    for partition in partitions {
        for (path, kind) in partition.files(&disk).await.unwrap_or_default() {
            if kind == FileKind::Segment {
                total += disk.metadata(&path).await.map_or(0, |metadata| metadata.len);
            }
        }
    }
    total
}

fn name(partition: &PartitionPath) -> String {
    partition_directory_name(&partition.topic, partition.partition)
}

fn row(partition: &PartitionPath, report: &LogReport) -> Vec<String> {
    let offsets = report.offsets.map(|(first, end)| format!("{first}..{end}"));
    vec![
        name(partition),
        report.segments.to_string(),
        report.bytes.to_string(),
        report.batches.to_string(),
        report.records.to_string(),
        offsets.unwrap_or_else(|| "none".into()),
        report.problem_count.to_string(),
    ]
}

fn sentence(problem: &Problem) -> String {
    format!("{problem}; {}", problem.remedy)
}

fn log_json(partition: &PartitionPath, report: &LogReport, told: Option<&ClaimedLog>) -> Value {
    let problem = |problem: &Problem| {
        json!({
            "file": problem.path.display().to_string(),
            "position": problem.position,
            "what": problem.what,
            "remedy": problem.remedy.name(),
        })
    };
    json!({
        "topic": partition.topic,
        "partition": partition.partition.0,
        "topic_id": report.topic_id.map(|id| id.to_string()),
        "segments": report.segments,
        "bytes": report.bytes,
        "batches": report.batches,
        "records": report.records,
        "first_offset": report.offsets.map(|(first, _)| first.0),
        "end_offset": report.offsets.map(|(_, end)| end.0),
        "problem_count": report.problem_count,
        "stray": told.and_then(ClaimedLog::is_stray),
        "problems": report.problems.iter().map(problem).collect::<Vec<_>>(),
    })
}
