//! The log ends that replicas report of a leaderless partition, and which log is best (KIP-966).

use rkyv::rancor;
use rkyv::util::AlignedVec;
use rkyv::{Archive, Deserialize, Serialize};

use crate::command::PartitionId;
use crate::image::{BrokerId, ClusterImage, Partition};
use crate::record::{RecordKind, RecordValue};

/// Where a replica's log ends.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogEnd {
    /// The leader epoch of the last record; `None` for a log without records.
    pub last_epoch: Option<i32>,
    /// The log end offset.
    pub offset: i64,
}

/// What one replica of a leaderless partition has.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogReport {
    /// The partition.
    pub id: PartitionId,
    /// The epoch in which it has no leader.
    pub leader_epoch: i32,
    /// `None` if the log is offline.
    pub end: Option<LogEnd>,
    /// Whether the replicas that are down had time to return. Applying a command uses no clock.
    pub has_waited: bool,
}

/// The reports of one broker.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct LogReports {
    /// The broker.
    pub broker: BrokerId,
    /// Its registration.
    pub epoch: i64,
    /// One for each partition.
    pub reports: Vec<LogReport>,
}

/// Replicas whose logs exist but may lack committed records, as in a restored directory.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub struct StaleReplicas {
    /// The broker.
    pub broker: BrokerId,
    /// Its registration.
    pub epoch: i64,
    /// The partitions.
    pub partitions: Vec<PartitionId>,
}

/// A `RecordKind::ELECTIONS` record. It exists only while its partition has no leader.
#[derive(Archive, Serialize, Deserialize, Clone, PartialEq, Eq, Debug)]
pub(crate) struct Election {
    pub(crate) id: PartitionId,
    /// Whether a replica left the ISR as one of [`StaleReplicas`].
    pub(crate) has_stale_replica: bool,
    /// Whether the ISR is from before a recovery of the quorum.
    pub(crate) has_outdated_isr: bool,
    /// Each with its broker and that broker's registration.
    pub(crate) reports: Vec<(BrokerId, i64, LogReport)>,
}

impl Election {
    pub(crate) fn key(id: PartitionId) -> Vec<u8> {
        [&id.topic.0[..], &id.partition.0.to_be_bytes()].concat()
    }

    pub(crate) fn decode(value: &RecordValue) -> Option<Self> {
        let mut archive = AlignedVec::<16>::with_capacity(value.bytes.len());
        archive.extend_from_slice(&value.bytes);
        rkyv::from_bytes::<Self, rancor::Error>(&archive).ok()
    }

    pub(crate) fn of(image: &ClusterImage, id: PartitionId) -> Self {
        let stored = image.record(RecordKind::ELECTIONS, &Self::key(id)).and_then(Self::decode);
        stored.unwrap_or(Self {
            id,
            has_stale_replica: false,
            has_outdated_isr: false,
            reports: Vec::new(),
        })
    }

    pub(crate) fn store(&self, image: &mut ClusterImage) {
        let archive = rkyv::to_bytes::<rancor::Error>(self).expect("an archive fits the memory");
        let value = RecordValue { version: 0, bytes: archive.to_vec() };
        image.records.put(RecordKind::ELECTIONS, Self::key(self.id), value);
    }

    /// Returns the report of the process that is registered as `broker`.
    pub(crate) fn report_of(&self, image: &ClusterImage, broker: BrokerId) -> Option<LogReport> {
        let current = (broker, image.broker(broker)?.epoch);
        let found = self.reports.iter().find(|(from, epoch, _)| (*from, *epoch) == current);
        found.map(|&(_, _, report)| report)
    }

    /// Returns the reports of all replicas on eligible brokers, in order of preference, or `None`
    /// while one is missing. A report from before a restart does not count.
    pub(crate) fn candidates(
        &self,
        image: &ClusterImage,
        partition: &Partition,
    ) -> Option<Vec<(BrokerId, LogReport)>> {
        let report = |broker: BrokerId| Some((broker, self.report_of(image, broker)?));
        let brokers = partition.replicas.iter().map(|replica| replica.broker);
        brokers.filter(|&broker| image.is_eligible(broker)).map(report).collect()
    }
}

/// Whether an unclean election of the partition still lacks the log end of a live replica.
pub fn awaits_log_ends(image: &ClusterImage, id: PartitionId) -> bool {
    let partition = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
    partition.is_some_and(|partition| {
        partition.leader.is_none() && Election::of(image, id).candidates(image, partition).is_none()
    })
}

/// Whether the partition has had no leader since a recovery of the quorum. Members of its ISR may
/// lack committed records then, so only a comparison of the logs elects one.
pub fn has_outdated_isr(image: &ClusterImage, id: PartitionId) -> bool {
    Election::of(image, id).has_outdated_isr
}

/// Returns the replica with the highest last epoch, then the longest log, then the preferred one.
pub(crate) fn best(candidates: &[(BrokerId, LogReport)]) -> Option<BrokerId> {
    // Reversed, because `max_by_key` returns the last of equals.
    let logs = candidates.iter().rev().filter_map(|(broker, report)| Some((*broker, report.end?)));
    let (broker, best) = logs.clone().max_by_key(|(_, end)| (end.last_epoch, end.offset))?;
    // If a log starts beyond that one's end, all of its records have been deleted since.
    let emptied = logs.filter(|(_, end)| end.last_epoch.is_none() && end.offset > best.offset);
    Some(emptied.max_by_key(|(_, end)| end.offset).map_or(broker, |(broker, _)| broker))
}
