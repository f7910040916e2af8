//! Which partitions a command can affect. That decides which open elections are looked at again,
//! whether a shard has time to apply the command, and when the log is worth a snapshot.

use std::collections::BTreeSet;

use crate::command::{Command, NewTopic, PartitionId};
use crate::extension::{Extension, Proposal};
use crate::image::ClusterImage;
use crate::record::{RecordChange, RecordKind};

/// A change copies the other partitions of its topic, which is this much cheaper.
const COPIES_PER_VISIT: usize = 10;

/// About what a partition takes in the image.
const RECORD_BYTES_PER_VISIT: usize = 200;

pub(crate) enum Scope {
    /// It changes these partitions, and nothing that decides about others.
    Only(Vec<PartitionId>),
    /// It creates this many partitions, and changes none.
    New(usize),
    /// It writes records of this many bytes, which may decide any open election.
    Records(usize),
    /// It may change brokers, settings or records that decide about any partition.
    All,
}

impl Scope {
    pub(super) fn of_command(command: &Command) -> Self {
        let size = |new: &NewTopic| new.assignments.len().max(new.partition_count.max(0) as usize);
        match command {
            Command::CreateTopics(topics) => Self::New(topics.iter().map(size).sum()),
            Command::AllocateProducerIds { .. } => Self::New(0),
            Command::AlterIsrs { changes, .. } => Self::only(changes, |change| change.id),
            Command::ElectLeaders { partitions, .. } => Self::only(partitions, |id| *id),
            _ => Self::All,
        }
    }

    pub(super) fn of_extension(extension: &Extension) -> Self {
        match extension {
            Extension::AllocateProducerIdsFrom(_) => Self::New(0),
            Extension::Guarded(guarded) => Self::of_command(&guarded.command),
            Extension::AlterQuorums(all) => Self::only(&all.changes, |change| change.isr.id),
            Extension::ReportLogEnds(all) => Self::only(&all.reports, |report| report.id),
            Extension::AlterRecords(all) => {
                Self::Records(all.iter().map(RecordChange::bytes).sum())
            }
            Extension::AlterLeaderRecords(all) => {
                Self::Records(all.iter().map(|record| record.change.bytes()).sum())
            }
            _ => Self::All,
        }
    }

    fn only<T>(changes: &[T], id: fn(&T) -> PartitionId) -> Self {
        Self::Only(changes.iter().map(id).collect())
    }
}

/// Returns about how many partitions `proposal` visits, and at least 1.
pub(crate) fn partitions_visited(image: &ClusterImage, proposal: &Proposal) -> usize {
    let scope = match proposal {
        Proposal::Command(command) => Scope::of_command(command),
        Proposal::Extension(extension) => Scope::of_extension(extension),
    };
    let count = match scope {
        Scope::Only(ids) => {
            let topics = BTreeSet::from_iter(ids.iter().map(|id| id.topic));
            let topics = topics.into_iter().filter_map(|id| image.topic_by_id(id));
            ids.len() + topics.map(|topic| topic.partitions.len()).sum::<usize>() / COPIES_PER_VISIT
        }
        Scope::Records(bytes) => {
            bytes / RECORD_BYTES_PER_VISIT + image.records.count(RecordKind::ELECTIONS)
        }
        Scope::New(count) => count,
        Scope::All => image.partition_count(),
    };
    count.max(1)
}
