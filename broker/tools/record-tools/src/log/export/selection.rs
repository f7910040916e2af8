//! Chooses the logs to export. A name does not identify them: a directory may have the logs of
//! several topics of one name, and leftovers of replicas that have moved.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use ringlane_batch::{Offset, PartitionIndex, TopicId};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, list};
use ringlane_controller::{
    BrokerId, ClusterImage, DIRECTORY_NAME, Partition, RecordKind, Topic, metadata_on_disk,
};
use ringlane_properties::Unit;
use ringlane_reactor::{Disk, Reactor};
use ringlane_remote::Head;
use ringlane_storage::inspect::{self, FileKind, PartitionPath, StoredLog, Target};
use ringlane_storage::{Deletion, LogDirectory, StorageError, partition_directory_name};

use super::source::Source;

/// How often the files of a running broker are read until they agree with each other.
const ATTEMPTS_MAX: usize = 4;

/// Which records are wanted.
pub(in crate::log) struct Selection<'a> {
    pub(in crate::log) path: &'a Path,
    pub(in crate::log) topic: Option<&'a str>,
    pub(in crate::log) topic_id: Option<&'a str>,
    pub(in crate::log) partition: Option<i32>,
    pub(in crate::log) is_deleted: bool,
    pub(in crate::log) metadata: Option<&'a Path>,
    pub(in crate::log) accepts_doubts: bool,
}

/// The logs of one topic.
#[derive(Default)]
pub(super) struct Choice {
    pub(super) sources: Vec<Source>,
    /// What is known to be out of reach.
    pub(super) faults: Vec<String>,
    /// Why the sources cannot be shown to have all records.
    pub(super) doubts: Vec<String>,
    /// Which topic it is, for the user.
    description: String,
    is_deleted_topic: bool,
}

/// A data directory.
struct Directory<'a> {
    disk: Disk,
    path: &'a Path,
    node: Option<BrokerId>,
    /// The directory of the cluster's metadata, and what that has.
    holder: PathBuf,
    image: Option<ClusterImage>,
    /// Whether the metadata is as new as the logs: it lies beside them, or a running node has it.
    is_image_current: bool,
    attempts: usize,
    now_ms: i64,
}

impl Selection<'_> {
    pub(super) async fn choose(&self, reactor: &Reactor) -> Result<Choice, Failure> {
        let disk = reactor.disk();
        let sources = match Target::of(&disk, self.path).await? {
            Target::File(path, FileKind::Segment) => {
                let partition = PartitionPath::around(&path);
                let around = StoredLog::of_directory(&disk, &partition.path).await?;
                vec![Source::of_segment(partition, StoredLog::of_segment(&path), around)]
            }
            Target::File(path, _) => {
                let remedy =
                    format!("{} is not a log segment; specify a .log file", path.display());
                return Err(Failure::Usage(remedy));
            }
            Target::Partition(partition) if partition.is_deleted() => {
                let log = StoredLog::of_directory(&disk, &partition.path).await?;
                let deletion = Deletion::read(&disk, &partition.path).await;
                vec![Source::of_deleted(partition, log, deletion)]
            }
            Target::Partition(partition) => return self.partition(reactor, partition).await,
            Target::DataDirectory(all) => return self.topic(reactor, all).await,
        };
        Ok(Choice { sources, ..Choice::default() })
    }

    /// Uses the journal and the metadata around a partition's directory, if it is in its place.
    async fn partition(&self, reactor: &Reactor, one: PartitionPath) -> Result<Choice, Failure> {
        let (disk, name) = (reactor.disk(), partition_directory_name(&one.topic, one.partition));
        let path = one.path.canonicalize().unwrap_or_else(|_| one.path.clone());
        let mut around = None;
        // The directory may be a link to another volume.
        for path in [&one.path, &path].into_iter().filter(|path| path.ends_with(&name)) {
            let parent = Path::new(".").join(path).parent().map(PathBuf::from).unwrap_or_default();
            if around.is_none() && disk.metadata(&parent.join("meta.properties")).await.is_ok() {
                around = Some(parent);
            }
        }
        let choice = match around.zip(one.topic_id(&disk).await) {
            Some((around, id)) => {
                let directory = Directory::open(reactor, &around, self.metadata).await?;
                directory.live(Some(id), vec![one], self.is_deleted).await?
            }
            None => {
                let doubt = format!(
                    "{} is not a log of a data directory: without the checkpoint and the journal, \
                     it is unknown where the log starts and ends",
                    one.path.display()
                );
                let log = StoredLog::of_directory(&disk, &one.path).await?;
                let of = if self.is_deleted { Source::of_removed } else { Source::of_live };
                Choice {
                    sources: vec![of(one, log, None)],
                    doubts: vec![doubt],
                    ..Choice::default()
                }
            }
        };
        if self.is_deleted && choice.is_empty() { Err(self.nothing(false)) } else { Ok(choice) }
    }

    async fn topic(&self, reactor: &Reactor, all: Vec<PartitionPath>) -> Result<Choice, Failure> {
        let usage =
            || Failure::Usage("--export needs --topic when the path is a data directory".into());
        let (name, disk) = (self.topic.ok_or_else(usage)?, reactor.disk());
        let directory = Directory::open(reactor, self.path, self.metadata).await?;
        let live = by_topic_id(&disk, all.into_iter().filter(|it| it.topic == name)).await;
        let mut deleted = BTreeMap::new();
        if self.is_deleted {
            deleted =
                by_topic_id(&disk, PartitionPath::deleted(&disk, self.path, name).await?).await;
        }
        let mut choices = Vec::new();
        for (id, mut logs) in deleted.into_iter().filter(|(id, _)| self.has_id(*id)) {
            // A topic that exists has only leftovers of moves. Its deletion may be under way, too.
            let exists = live.contains_key(&id) || directory.topic(id).is_some();
            logs.retain(|log| self.has_partition(log.partition));
            choices.extend(directory.deleted(id, logs, exists, self).await?);
        }
        for (id, mut logs) in live.into_iter().filter(|(id, _)| self.has_id(*id)) {
            logs.retain(|log| self.has_partition(log.partition));
            let mut choice = directory.live(id, logs, self.is_deleted).await?;
            let lacks_deleted = self.is_deleted && choice.is_empty();
            if !choice.sources.is_empty() && !lacks_deleted {
                choice.faults.extend(directory.elsewhere(id, &choice, self));
                choices.push(choice);
            }
        }
        self.only(choices, name)
    }

    fn has_id(&self, id: Option<TopicId>) -> bool {
        self.topic_id.is_none_or(|wanted| id.is_some_and(|id| id.to_string() == wanted))
    }

    fn has_partition(&self, index: PartitionIndex) -> bool {
        self.partition.is_none_or(|wanted| wanted == index.0)
    }

    /// Returns the wanted ones of `count` partitions that `choice` lacks.
    fn absent(&self, count: i32, choice: &Choice) -> Vec<i32> {
        let present = BTreeSet::from_iter(choice.sources.iter().map(|it| it.partition.partition));
        let wanted = (0..count).map(PartitionIndex).filter(|index| self.has_partition(*index));
        wanted.filter(|index| !present.contains(index)).map(|index| index.0).collect()
    }

    fn only(&self, mut choices: Vec<Choice>, name: &str) -> Result<Choice, Failure> {
        if choices.len() > 1 {
            let path = self.path.display();
            let head =
                format!("{path} has several topics named {name}; choose one with --topic-id:");
            let lines = choices.into_iter().map(|choice| choice.description);
            return Err(Failure::Lines([head].into_iter().chain(lines).collect()));
        }
        let mut choice = choices.pop().ok_or_else(|| self.nothing(true))?;
        if choice.is_deleted_topic {
            eprint_line(format!("{name}: {}", choice.description));
        }
        choice.sources.sort_by_key(|source| source.partition.partition);
        Ok(choice)
    }

    fn nothing(&self, is_data_directory: bool) -> Failure {
        let path = self.path.display();
        let place = if is_data_directory { "log directory or broker" } else { "replica" };
        Failure::Failed(match self.is_deleted {
            true => format!(
                "{path} has no deleted records that match; try another {place}, or a backup"
            ),
            false => format!("{path} has no such log; for a deleted topic, add --deleted"),
        })
    }
}

impl Choice {
    fn is_empty(&self) -> bool {
        self.faults.is_empty() && self.sources.iter().all(|source| source.offsets.is_empty())
    }
}

async fn by_topic_id(
    disk: &Disk,
    logs: impl IntoIterator<Item = PartitionPath>,
) -> BTreeMap<Option<TopicId>, Vec<PartitionPath>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for log in logs {
        topics.entry(log.topic_id(disk).await).or_default().push(log);
    }
    topics
}

fn id_text(id: Option<TopicId>) -> String {
    id.map_or("no id in partition.metadata".to_owned(), |id| format!("the id {id}"))
}

async fn read_image(disk: &Disk, holder: &Path, attempts: usize) -> Option<ClusterImage> {
    let mut read = Ok(None);
    for _ in 0..attempts {
        read = metadata_on_disk(disk, holder, &mut |_| ()).await;
        if read.is_ok() {
            break;
        }
    }
    Some(read.inspect_err(|error| eprint_line(format!("ringlane: {error}"))).ok()??.latest)
}

fn head(image: &ClusterImage, id: TopicId, index: PartitionIndex) -> Option<Head> {
    let key = ringlane_remote::head_key((id, index));
    Head::decode(&image.record(RecordKind::REMOTE_HEADS, &key)?.bytes)
}

/// Returns a doubt if the replica on `node` need not have all committed records.
fn lag_doubt(
    (image, topic): (&ClusterImage, &Topic),
    index: PartitionIndex,
    node: BrokerId,
) -> Option<String> {
    let Partition { leader, isr, elr, replicas, .. } = topic.partition(index)?;
    let name = format!("{}-{index}", topic.name);
    let complete = Vec::from_iter(isr.iter().chain(elr).map(|broker| broker.0));
    if !complete.is_empty() && !complete.contains(&node.0) {
        return Some(format!(
            "{name} was not in sync on this broker, and may lack its newest records; export it \
             from one of the brokers {}",
            list(&complete)
        ));
    }
    (image.commits_by_quorum(topic) && replicas.len() > 1 && *leader != Some(node)).then(|| {
        format!(
            "{name} has quorum commit, so only its leader is sure to have its newest records; \
             export it from there, or from the replica that ends last"
        )
    })
}

async fn is_in_use(disk: &Disk, directory: &Path) -> bool {
    matches!(inspect::lock(disk, directory).await, Err(StorageError::InUse(_)))
}

impl<'a> Directory<'a> {
    async fn open(
        reactor: &Reactor,
        path: &'a Path,
        metadata: Option<&Path>,
    ) -> Result<Self, Failure> {
        let (disk, holder) = (reactor.disk(), metadata.unwrap_or(path).join(DIRECTORY_NAME));
        let attempts = if is_in_use(&disk, path).await { ATTEMPTS_MAX } else { 1 };
        let is_image_current = match metadata {
            Some(other) if other.canonicalize().ok() != path.canonicalize().ok() => {
                is_in_use(&disk, other).await
            }
            _ => true,
        };
        let image = read_image(&disk, &holder, attempts).await;
        if image.is_none() && metadata.is_some() {
            return Err(Failure::Usage(format!("{} has no controller data", holder.display())));
        }
        let node = LogDirectory::identity(reactor, path).await.map(|meta| BrokerId(meta.node_id));
        let now_ms = reactor.wall_clock_ms();
        Ok(Self { disk, path, node, holder, image, is_image_current, attempts, now_ms })
    }

    fn topic(&self, id: Option<TopicId>) -> Option<&Topic> {
        self.image.as_ref()?.topic_by_id(id?).map(|topic| &**topic)
    }

    async fn recovered(
        &self,
        id: TopicId,
        logs: &[PartitionPath],
    ) -> Result<Vec<StoredLog>, StorageError> {
        for _ in 1..self.attempts {
            let read = StoredLog::recovered(&self.disk, self.path, id, logs).await;
            if read.as_ref().is_ok_and(|all| all.iter().all(|log| log.problem().is_none())) {
                return read;
            }
        }
        StoredLog::recovered(&self.disk, self.path, id, logs).await
    }

    /// Returns the records of the `logs` of a topic that exists, or those that were `removed`.
    async fn live(
        &self,
        id: Option<TopicId>,
        logs: Vec<PartitionPath>,
        removed: bool,
    ) -> Result<Choice, Failure> {
        let description = format!("the existing topic with {}", id_text(id));
        let mut choice = Choice { description, ..Choice::default() };
        let recovered = match id {
            Some(id) => self.recovered(id, &logs).await.map_err(|error| error.to_string()),
            None => Err("partition.metadata is missing or damaged".to_owned()),
        };
        let unknown = |why: &_| format!("{why}, so the journal's records are left out");
        choice.faults.extend(recovered.as_ref().err().map(unknown));
        let mut recovered = recovered.unwrap_or_default().into_iter();
        // A running broker may have uploaded and evicted segments since the metadata was read.
        let mut newer = None;
        if self.attempts > 1 && self.image.is_some() {
            newer = read_image(&self.disk, &self.holder, self.attempts).await;
        }
        let image = newer.as_ref().or(self.image.as_ref());
        for partition in logs {
            let log = match recovered.next() {
                Some(log) => log,
                None => StoredLog::of_directory(&self.disk, &partition.path).await?,
            };
            let of = if removed { Source::of_removed } else { Source::of_live };
            let index = partition.partition;
            let head = image.zip(id).and_then(|(image, id)| head(image, id, index));
            // Metadata from elsewhere may be older than the log's first upload.
            let may_lack_uploads =
                head.is_none() && !(self.is_image_current && self.topic(id).is_some());
            let source = of(partition, log, head);
            let Range { start, end } = source.offsets;
            if Offset::ZERO < start && if removed { start < end } else { may_lack_uploads } {
                let topic = &source.partition.topic;
                eprint_line(format!(
                    "ringlane: {topic}-{index}: the offsets before {start} have left the disk"
                ));
            }
            let replica = self.image.as_ref().zip(self.topic(id)).zip(self.node);
            let replica = replica.filter(|_| !removed);
            choice.doubts.extend(replica.and_then(|(topic, node)| lag_doubt(topic, index, node)));
            choice.sources.push(source);
        }
        choice.doubts.extend(self.metadata_doubt(id, &choice.sources));
        Ok(choice)
    }

    /// Only the metadata says which partitions exist, which replicas are in sync, and what is in a
    /// remote store. Returns why it may not say so for `sources`.
    fn metadata_doubt(&self, id: Option<TopicId>, sources: &[Source]) -> Option<String> {
        let holder = self.holder.display();
        let knows = |source: &Source| {
            self.topic(id).is_some_and(|it| it.partition(source.partition.partition).is_some())
        };
        let cause = if self.image.is_none() {
            format!("without {DIRECTORY_NAME}")
        } else if !sources.iter().all(knows) {
            format!("{holder} does not know all of these logs, so")
        } else if !self.is_image_current {
            format!("{holder} may be older than these logs, so")
        } else {
            return None;
        };
        Some(format!(
            "{cause} it is unknown whether other directories or a remote store have more of this \
             topic; specify the directory of a running node's metadata with --metadata"
        ))
    }

    /// Says where the partitions are that `choice` lacks.
    fn elsewhere(&self, id: Option<TopicId>, choice: &Choice, wanted: &Selection) -> Vec<String> {
        let Some(topic) = self.topic(id) else { return Vec::new() };
        let sentence = |index: i32| {
            let replicas = topic.partitions[index as usize].replicas.iter();
            let brokers = list(&Vec::from_iter(replicas.map(|replica| replica.broker.0)));
            format!(
                "{}-{index} is not in this log directory; export it with --partition {index} from \
                 one of the brokers {brokers}",
                topic.name
            )
        };
        wanted.absent(topic.partitions.len() as i32, choice).into_iter().map(sentence).collect()
    }

    /// Returns the records of a deleted topic, unless all `logs` are leftovers.
    async fn deleted(
        &self,
        id: Option<TopicId>,
        logs: Vec<PartitionPath>,
        exists: bool,
        wanted: &Selection<'_>,
    ) -> Result<Option<Choice>, Failure> {
        let mut found = Vec::new();
        for log in logs {
            found.push((Deletion::read(&self.disk, &log.path).await, log));
        }
        let noted = found.iter().filter(|it| matches!(it.0, Some(Deletion::Topic { .. })));
        let noted = BTreeMap::from_iter(noted.map(|(deletion, log)| (log.partition, *deletion)));
        found.retain(|(deletion, log)| match deletion {
            None => !exists && !noted.contains_key(&log.partition),
            Some(deletion) => *deletion != Deletion::Replica,
        });
        let description = format!("the former topic with {}", id_text(id));
        let mut choice = Choice { description, is_deleted_topic: true, ..Choice::default() };
        found.sort_by_key(|(_, log)| log.partition);
        for copies in found.chunk_by(|one, other| one.1.partition == other.1.partition) {
            let (deletion, partition) = copies[0].clone();
            if let Some((_, other)) = copies.get(1) {
                let (one, other) = (partition.path.display(), other.path.display());
                let remedy = "export the right one by its path";
                choice.faults.push(format!("{one} and {other} are the same partition; {remedy}"));
                continue;
            }
            let log = StoredLog::of_directory(&self.disk, &partition.path).await?;
            choice.sources.push(Source::of_deleted(partition, log, deletion));
        }
        if let Some(Some(Deletion::Topic { partition_count, time_ms, .. })) = noted.values().next()
        {
            let age = Unit::MS.describe(self.now_ms.abs_diff(*time_ms).div_ceil(1000) * 1000);
            choice.description += &format!(" (--partitions {partition_count}), deleted {age} ago");
            let absent = wanted.absent(*partition_count, &choice);
            choice.faults.extend((!absent.is_empty()).then(|| {
                format!(
                    "the partitions {} are not in this log directory; export each with \
                     --partition from another log directory or broker",
                    list(&absent)
                )
            }));
        } else if wanted.partition.is_none() {
            let doubt = "it is unknown how many partitions the deleted topic had; export each \
                         with --partition";
            choice.doubts.push(doubt.into());
        }
        Ok((!found.is_empty()).then_some(choice))
    }
}
