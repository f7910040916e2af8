//! Applying a command to the image: a pure function, the only place where cluster state changes. No clock, no randomness:
//! every controller that applies the same commands holds the same image.

mod balancing;
mod brokers;
mod configs;
mod disks;
mod elections;
mod growth;
mod isr;
mod partitions;
mod quorum;
mod reassignment;
mod records;
pub(crate) mod recovery;
mod scope;
mod topics;
mod transition;
mod unclean;

use std::collections::BTreeMap;

pub use elections::{AFTER_CRASH, AFTER_STOP, BEGAN};
pub(crate) use scope::partitions_visited;

use crate::command::Command;
use crate::extension::{Extension, Proposal};
use crate::features::MetadataLevel;
use crate::image::ClusterImage;
use crate::outcome::{CommandError, Outcome};
use crate::record::RecordKind;
use scope::Scope;

/// How many producer ids a block holds (KIP-360's manager: `ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub(crate) const PRODUCER_ID_BLOCK_SIZE: i32 = 1000;

/// How many partitions one command may create: Kafka's bound on the records of an operation.
pub(crate) const PARTITIONS_PER_COMMAND_MAX: usize = 10_000;

/// Applies `command`, the entry of Raft index `version`: the next image, and what became of the command. A refused command
/// leaves everything but the version as it was.
///
/// To validate without making the change, apply to a clone and drop it.
///
/// # Panics
/// When `version` is not greater than the image's: entries are applied once, in order.
pub fn apply(mut image: ClusterImage, version: u64, command: &Command) -> (ClusterImage, Outcome) {
    assert!(version > image.version, "version {version} follows version {}", image.version);
    image.version = version;
    let outcome = execute(&mut image, command);
    finish(&mut image, &Scope::of_command(command));
    (image, outcome)
}

fn execute(image: &mut ClusterImage, command: &Command) -> Outcome {
    match command {
        Command::SetClusterId { cluster_id } => set_cluster_id(image, cluster_id),
        Command::RegisterBroker(registration) => brokers::register(image, registration),
        Command::FenceBroker { broker, epoch, fenced } => {
            brokers::fence(image, *broker, *epoch, *fenced)
        }
        Command::CreateTopics(topics) => Outcome::TopicsCreated(topics::create_all(image, topics)),
        Command::DeleteTopics(ids) => {
            Outcome::TopicsDeleted(ids.iter().map(|&id| topics::delete(image, id)).collect())
        }
        Command::CreatePartitions(topics) => {
            Outcome::PartitionsCreated(partitions::create_all(image, topics))
        }
        Command::AlterConfigs(alterations) => {
            Outcome::ConfigsAltered(configs::alter_all(image, alterations))
        }
        Command::AllocateProducerIds { broker } => {
            brokers::allocate_producer_ids(image, *broker, 0)
        }
        Command::SetPlacement(moves) => Outcome::PlacementSet(
            moves.iter().map(|core_move| brokers::place(image, core_move)).collect(),
        ),
        Command::StopBroker { broker, epoch } => brokers::stop(image, *broker, *epoch),
        Command::UnregisterBroker { broker } => brokers::unregister(image, *broker),
        Command::AlterIsrs { broker, epoch, changes } => {
            isr::alter_all(image, *broker, *epoch, changes)
        }
        Command::ReportLostReplicas { broker, epoch, partitions } => {
            isr::report_lost(image, *broker, *epoch, partitions)
        }
        Command::ElectLeaders { unclean, partitions } => Outcome::LeadersElected(
            partitions.iter().map(|&id| elections::elect(image, *unclean, id)).collect(),
        ),
        Command::Reassign { may_change_replication, reassignments } => Outcome::Reassigned(
            reassignment::reassign_by_request(image, *may_change_replication, reassignments),
        ),
        Command::UpdateFeatures(levels) => update_features(image, levels),
    }
}

/// Like [`apply`], for an [`Extension`].
///
/// # Panics
/// When `version` is not greater than the image's.
pub fn apply_extension(
    mut image: ClusterImage,
    version: u64,
    extension: &Extension,
) -> (ClusterImage, Outcome) {
    assert!(version > image.version, "version {version} follows version {}", image.version);
    image.version = version;
    if let Err(error) = check_level(&image, extension) {
        return (image, Outcome::Refused(error));
    }
    let outcome = match extension {
        Extension::FinalizeFeatures(levels) => update_features(&mut image, levels),
        Extension::ReportFaults(report) => disks::report_faults(&mut image, report),
        Extension::ReleaseReplicas(release) => disks::release(&mut image, release),
        Extension::TransferLeaders(transfers) => disks::transfer_leaders(&mut image, transfers),
        Extension::TransitionTopics(change) => transition::apply(&mut image, change),
        Extension::Balance(step) => balancing::step(&mut image, step),
        Extension::AlterRecords(changes) => records::alter(&mut image, changes),
        Extension::AlterLeaderRecords(all) => records::alter_as_leaders(&mut image, all),
        Extension::ReportLogEnds(reports) => unclean::report_log_ends(&mut image, reports),
        Extension::ReportStaleReplicas(stale) => unclean::report_stale(&mut image, stale),
        Extension::AllocateProducerIdsFrom((broker, lowest)) => {
            brokers::allocate_producer_ids(&mut image, *broker, *lowest)
        }
        Extension::AlterQuorums(changes) => quorum::alter_all(&mut image, changes),
        Extension::GrowTopic(growth) => growth::grow(&mut image, growth),
        Extension::GrowDefaultTopics(all) => growth::grow_defaults(&mut image, all),
        Extension::Guarded(guarded) => match records::alter(&mut image, &guarded.guards) {
            Outcome::Done => execute(&mut image, &guarded.command),
            refused => refused,
        },
    };
    finish(&mut image, &Scope::of_extension(extension));
    (image, outcome)
}

/// Holds the elections that a command has made due.
fn finish(image: &mut ClusterImage, scope: &Scope) {
    unclean::elect_where_due(image, scope);
    if cfg!(debug_assertions) {
        // Earlier releases look at all open elections, and all images must be equal.
        let open = image.record_table(RecordKind::ELECTIONS);
        unclean::elect_where_due(image, &Scope::All);
        assert!(open.is_same(&image.record_table(RecordKind::ELECTIONS)), "no other was due");
        assert!(image.has_true_broker_values(), "every change of their settings is noted");
    }
}

/// Applies an entry of the Raft log.
pub(crate) fn apply_proposal(
    image: ClusterImage,
    version: u64,
    proposal: &Proposal,
) -> (ClusterImage, Outcome) {
    match proposal {
        Proposal::Command(command) => apply(image, version, command),
        Proposal::Extension(extension) => apply_extension(image, version, extension),
    }
}

/// Refuses a command that some node of the cluster may be unable to read.
pub(crate) fn check_level(image: &ClusterImage, extension: &Extension) -> Result<(), CommandError> {
    let level = extension.finalized_level().unwrap_or_else(|| image.metadata_level());
    let message = if level > MetadataLevel::LATEST {
        format!("This release does not support {level}.")
    } else if level < extension.since() {
        format!("{extension} needs {}; finish the upgrade first.", extension.since())
    } else {
        return Ok(());
    };
    Err(CommandError::FeatureUpdateFailed(message))
}

fn set_cluster_id(image: &mut ClusterImage, cluster_id: &str) -> Outcome {
    if cluster_id.is_empty() {
        let message = "The cluster id must not be empty".to_owned();
        return Outcome::Refused(CommandError::InvalidRequest(message));
    }
    if image.cluster_id.is_empty() {
        cluster_id.clone_into(&mut image.cluster_id);
    }
    if image.cluster_id == cluster_id {
        Outcome::Done
    } else {
        Outcome::Refused(CommandError::InconsistentClusterId(image.cluster_id.clone()))
    }
}

/// Finalizes levels that the proposer has checked against every node.
fn update_features(image: &mut ClusterImage, levels: &BTreeMap<String, i16>) -> Outcome {
    let current = image.metadata_level();
    if levels.get(MetadataLevel::FEATURE).is_some_and(|&level| level < current.0) {
        let message = format!("{current} is finalized and cannot be downgraded.");
        return Outcome::Refused(CommandError::FeatureUpdateFailed(message));
    }
    image.features.extend(levels.clone());
    image.note_broker_values();
    if image.metadata_level() < MetadataLevel::V2 {
        // Older nodes drop level 0, and all images must be equal.
        image.features.retain(|_, level| *level != 0);
    } else if current < image.metadata_level() {
        // The rules of the new level can lower `min.insync.replicas`.
        elections::reconsider_all(image, None);
    }
    Outcome::Done
}

#[cfg(test)]
mod tests;
