//! Throttles the moves that an operator chooses with Ringlane's commands.
//!
//! Before it sends AlterPartitionReassignments, a command stores a mark for each partition and
//! target. The throttle applies while a reassignment has that target. The balancer deletes the mark
//! when the move has ended, or has not started in time.
//!
//! A mark's key is `move/`, the topic id, the partition and the target's brokers. Its value is the
//! metadata version at its creation, and the partition's size. All numbers are big-endian.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::balance::Change;
use ringlane_client::manage::Call;
use ringlane_controller::{
    BrokerId, ClusterImage, Partition, PartitionId, Reassignment, RecordChange, RecordKind,
    RecordValue,
};
use serde::{Deserialize, Serialize};

use crate::state::partition;
use crate::survey::Survey;

const PREFIX: &[u8] = b"move/";

/// How long a mark waits for its reassignment.
pub(crate) const START_MAX: Duration = Duration::from_secs(60);

/// All that the call of [`Change`] can do. Needs Alter on the cluster. A release that lacks an
/// action responds with INVALID_REQUEST.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Checks reassignments, given as topic, partition and brokers, and marks all or none of them.
    Throttle(Vec<(String, i32, Vec<i32>)>),
    /// Like AlterReplicaLogDirs for one directory, with the throttle. The response lists an error
    /// code for each topic and partition.
    MoveLogs(String, Vec<(String, i32)>),
    /// Changes nothing. The response lists the brokers, live or not, that the metadata says have a
    /// cordoned log directory.
    ListCordoned,
    /// A change for the balancer.
    #[serde(untagged)]
    Change(Change),
}

impl Call for Action {
    const NAME: &str = Change::NAME;
    type Response = serde_json::Value;
}

struct Mark<'a> {
    key: &'a [u8],
    value: &'a RecordValue,
    id: PartitionId,
    version: u64,
    size: u64,
}

impl<'a> Mark<'a> {
    fn decode((key, value): (&'a [u8], &'a RecordValue)) -> Option<Self> {
        let (topic, rest) = key.strip_prefix(PREFIX)?.split_first_chunk()?;
        let partition = PartitionIndex(i32::from_be_bytes(*rest.first_chunk()?));
        let (version, rest) = value.bytes.split_first_chunk()?;
        let (version, size) =
            (u64::from_be_bytes(*version), u64::from_be_bytes(*rest.first_chunk()?));
        let id = PartitionId { topic: TopicId(*topic), partition };
        Some(Self { key, value, id, version, size })
    }

    /// Returns the partition if it is on its way to the mark's target, or has arrived.
    fn aimed<'b>(&self, image: &'b ClusterImage) -> Option<&'b Partition> {
        partition(image, self.id).filter(|current| key(self.id, &current.target()) == self.key)
    }
}

fn marks(image: &ClusterImage) -> impl Iterator<Item = Mark<'_>> {
    image.records(RecordKind::BALANCER).filter_map(Mark::decode)
}

fn key(id: PartitionId, to: &[BrokerId]) -> Vec<u8> {
    let mut key = [PREFIX, &id.topic.0[..], &id.partition.0.to_be_bytes()[..]].concat();
    key.extend(to.iter().flat_map(|broker| broker.0.to_be_bytes()));
    key
}

fn put(image: &ClusterImage, id: PartitionId, to: &[BrokerId], size: u64) -> RecordChange {
    let bytes = [image.version().to_be_bytes(), size.to_be_bytes()].concat();
    RecordChange::put(RecordKind::BALANCER, key(id, to), RecordValue { version: 0, bytes })
}

/// Returns the partition and its target, if the reassignment has something to copy.
fn copying<'a>(
    image: &'a ClusterImage,
    asked: &'a Reassignment,
) -> Option<(PartitionId, &'a Partition, &'a [BrokerId])> {
    let (topic, to) = (image.topic(&asked.topic)?, asked.brokers.as_deref()?);
    let current = topic.partition(asked.partition)?;
    let id = PartitionId { topic: topic.id, partition: asked.partition };
    let is_new = |broker: &BrokerId| !current.is_on(*broker) || current.adding.contains(broker);
    to.iter().any(is_new).then_some((id, current, to))
}

/// Returns whether any of the reassignments has something to copy, and so needs a mark.
pub fn has_copies(image: &ClusterImage, reassignments: &[Reassignment]) -> bool {
    reassignments.iter().any(|asked| copying(image, asked).is_some())
}

/// Returns the marks that throttle `reassignments`. The survey gives their sizes.
pub fn mark(
    image: &ClusterImage,
    survey: &Survey,
    reassignments: &[Reassignment],
) -> Vec<RecordChange> {
    let all = reassignments.iter().filter_map(|asked| copying(image, asked));
    let marks = all.map(|(id, current, to)| {
        let sizes = current.replicas.iter().map(|replica| survey.size(replica.broker, id));
        put(image, id, to, sizes.max().unwrap_or(0))
    });
    marks.collect()
}

/// Returns the marks that keep throttled reassignments throttled after these `redirects`.
pub fn carry_over(image: &ClusterImage, redirects: &[Reassignment]) -> Vec<RecordChange> {
    let all = redirects.iter().filter_map(|asked| copying(image, asked));
    let marks = all
        .filter_map(|(id, current, to)| Some(put(image, id, to, marked_size(image, id, current)?)));
    marks.collect()
}

/// Returns the size in the mark for the partition's present target, if there is one.
fn marked_size(image: &ClusterImage, id: PartitionId, current: &Partition) -> Option<u64> {
    let key = key(id, &current.target());
    let mark = Mark::decode((&key, image.record(RecordKind::BALANCER, &key)?))?;
    Some(mark.size)
}

/// Returns the marked reassignments that are running, each with the partition's size.
pub(crate) fn running(
    image: &ClusterImage,
) -> impl Iterator<Item = (PartitionId, &Partition, u64)> {
    marks(image).filter_map(|mark| {
        let current = mark.aimed(image).filter(|current| current.is_being_reassigned())?;
        Some((mark.id, current, mark.size))
    })
}

/// Returns whether the throttle applies to a reassignment that is not the balancer's.
pub(crate) fn is_throttled(image: &ClusterImage, id: PartitionId, current: &Partition) -> bool {
    marked_size(image, id, current).is_some() && !is_urgent(image, id, current)
}

/// Returns whether the reassignment is marked, and producers wait for its new replicas because the
/// ISR is below its minimum. A throttle would prolong that outage.
pub(crate) fn is_urgent(image: &ClusterImage, id: PartitionId, current: &Partition) -> bool {
    let minimum = image.topic_by_id(id.topic).map(|topic| image.min_in_sync_of(topic, current));
    Some(current.isr.len()) < minimum && marked_size(image, id, current).is_some()
}

/// When each mark, by its key and version, is deleted unless its reassignment is running.
#[derive(Default)]
pub(crate) struct Deadlines(BTreeMap<(Vec<u8>, u64), Duration>);

impl Deadlines {
    /// Returns the deletions that are due.
    pub(crate) fn expire(&mut self, image: &ClusterImage, now: Duration) -> Vec<RecordChange> {
        let (before, mut deletions) = (std::mem::take(&mut self.0), Vec::new());
        for mark in marks(image) {
            let (name, aimed) = ((mark.key.to_vec(), mark.version), mark.aimed(image));
            let deadline = match aimed {
                Some(_) => now,
                None => before.get(&name).copied().unwrap_or(now + START_MAX),
            };
            if deadline <= now && !aimed.is_some_and(Partition::is_being_reassigned) {
                let deletion = RecordChange::delete(RecordKind::BALANCER, mark.key.to_vec());
                deletions.push(deletion.expecting(Some(mark.value.clone())));
            }
            self.0.insert(name, deadline);
        }
        deletions
    }

    /// Returns whether a mark waits for its reassignment.
    pub(crate) fn is_waiting(&self, now: Duration) -> bool {
        self.0.values().any(|deadline| *deadline > now)
    }
}
