//! Which partitions a command can affect. That decides which open elections are looked at again,
//! whether a shard has time to apply the command, and when the log is worth a snapshot.

use crate::command::{Command, NewTopic, PartitionId};
use crate::extension::{Extension, Proposal};
use crate::image::ClusterImage;

pub(crate) enum Scope {
    /// It changes these partitions, and nothing that decides about others.
    Only(Vec<PartitionId>),
    /// It creates this many partitions, and changes none.
    New(usize),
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
            Extension::AlterQuorums(all) => Self::only(&all.changes, |change| change.isr.id),
            Extension::ReportLogEnds(all) => Self::only(&all.reports, |report| report.id),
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
        Scope::Only(ids) => ids.len(),
        Scope::New(count) => count,
        Scope::All => image.partition_count(),
    };
    count.max(1)
}
