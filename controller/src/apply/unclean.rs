//! Unclean elections from metadata level 2 on: the live replicas of a leaderless partition report
//! their log ends, and the best log leads.

use std::collections::BTreeSet;

use crate::apply::elections::{self, Electorate};
use crate::apply::scope::Scope;
use crate::apply::{brokers, isr, reassignment};
use crate::command::PartitionId;
use crate::features::MetadataLevel;
use crate::image::{ClusterImage, Partition, Topic};
use crate::leader_election::{self, Rules};
use crate::log_ends::{self, Election, LogReport, LogReports, StaleReplicas};
use crate::outcome::{CommandError, Outcome};
use crate::record::RecordKind;
use crate::slack::{self, slack_of};

fn leaderless(image: &ClusterImage, id: PartitionId) -> Option<(&Topic, &Partition)> {
    let (topic, index) = elections::find(image, id).ok()?;
    let partition = &topic.partitions[index];
    partition.leader.is_none().then_some((topic, partition))
}

/// Stores the reports that are still current.
pub(super) fn report_log_ends(image: &mut ClusterImage, all: &LogReports) -> Outcome {
    if let Err(error) = brokers::check_epoch(image, all.broker, all.epoch) {
        return Outcome::Refused(error);
    }
    for report in &all.reports {
        let Some((_, partition)) = leaderless(image, report.id) else { continue };
        if partition.leader_epoch.0 != report.leader_epoch || !partition.is_on(all.broker) {
            continue;
        }
        let mut election = Election::of(image, report.id);
        election.reports.retain(|&(broker, ..)| broker != all.broker);
        election.reports.push((all.broker, all.epoch, *report));
        election.store(image);
    }
    Outcome::Done
}

/// Takes stale replicas out of ISR and ELR. If both are empty then, the best log leads once every
/// replica has reported, provided that no better one can turn up.
pub(super) fn report_stale(image: &mut ClusterImage, stale: &StaleReplicas) -> Outcome {
    let counts = |id: &PartitionId| {
        elections::find(image, *id).is_ok_and(|(topic, index)| {
            let Partition { isr, elr, .. } = &topic.partitions[index];
            isr.contains(&stale.broker) || elr.contains(&stale.broker)
        })
    };
    let counted: Vec<PartitionId> = stale.partitions.iter().copied().filter(counts).collect();
    let outcome = isr::report_lost(image, stale.broker, stale.epoch, &stale.partitions);
    for id in counted {
        if outcome == Outcome::Done && leaderless(image, id).is_some() {
            Election { has_stale_replica: true, ..Election::of(image, id) }.store(image);
        }
    }
    outcome
}

/// Runs after every command: holds the elections that are due, and deletes the reports of
/// partitions that have a leader or are gone.
pub(super) fn elect_where_due(image: &mut ClusterImage, scope: &Scope) {
    const KIND: RecordKind = RecordKind::ELECTIONS;
    let records: Vec<_> = match scope {
        Scope::All | Scope::Records(_) => image.records(KIND).map(|(_, value)| value).collect(),
        Scope::New(_) => return,
        Scope::Only(ids) => {
            let keys = BTreeSet::from_iter(ids.iter().map(|id| Election::key(*id)));
            keys.iter().filter_map(|key| image.record(KIND, key)).collect()
        }
    };
    let open: Vec<Election> = records.into_iter().filter_map(Election::decode).collect();
    for mut election in open {
        let id = election.id;
        let is_elected = elections::elect_by_log_ends(image, &election)
            || is_due(image, &election) && elect(image, id).is_ok();
        let Some((_, partition)) = leaderless(image, id).filter(|_| !is_elected) else {
            image.records.remove(KIND, &Election::key(id));
            continue;
        };
        // A replica that was moved away has deleted the log that it reported.
        if election.reports.iter().any(|&(broker, ..)| !partition.is_on(broker)) {
            election.reports.retain(|&(broker, ..)| partition.is_on(broker));
            election.store(image);
        }
    }
}

fn is_due(image: &ClusterImage, election: &Election) -> bool {
    let Some((topic, partition)) = leaderless(image, election.id) else { return false };
    let Some(candidates) = election.candidates(image, partition) else { return false };
    let online = candidates.iter().filter(|(_, report)| report.end.is_some());
    let has_all = online.clone().count() == partition.replicas.len();
    // An empty log would erase those of the absent replicas, and no consumer would gain a record.
    let is_written = |report: &LogReport| report.end.is_some_and(|end| end.offset > 0);
    let has_written_log = online.clone().any(|(_, report)| is_written(report));
    let may_be_unclean = image.allows_unclean_leader(topic) && (has_all || has_written_log);
    if election.has_outdated_isr {
        // A replica that was out of sync even before the recovery is known to lack records.
        let was_in_sync = |broker| partition.isr.contains(broker) || partition.elr.contains(broker);
        let members = online.clone().filter(|(broker, _)| was_in_sync(broker)).count();
        let slack = slack::slack_after_recovery(image, election.id);
        if may_be_unclean || members > slack || slack > 0 && has_all && members > 0 {
            return has_all || online.clone().all(|(_, report)| report.has_waited);
        }
    }
    if may_be_unclean {
        return has_all
            || online.clone().any(|(_, report)| report.has_waited && is_written(report));
    }
    let slack = slack_of(image, election.id);
    let has_no_electable = slack::members(partition).count() <= slack;
    // Crashes remove the members of a topic that stopped being durable before its slack was 0.
    let is_allowed = election.has_stale_replica || slack > 0 && !image.is_durable(topic);
    has_all && is_allowed && has_no_electable && !may_miss_a_log(image, partition)
}

/// Returns whether a replica may have a better log than it reports, on a disk that is not mounted.
fn may_miss_a_log(image: &ClusterImage, partition: &Partition) -> bool {
    let mut keys = partition.replicas.iter().map(|replica| replica.broker.0.to_be_bytes());
    image.metadata_level() >= MetadataLevel::V5
        && keys.any(|key| image.record(RecordKind::MISSING_DIRECTORIES, &key).is_some())
}

/// Makes the live replica with the best log the leader, and the only replica in sync.
pub(super) fn elect(image: &mut ClusterImage, id: PartitionId) -> Result<(), CommandError> {
    let (topic, partition) = leaderless(image, id).ok_or(CommandError::ElectionNotNeeded)?;
    let candidates = Election::of(image, id).candidates(image, partition).unwrap_or_default();
    let leader = log_ends::best(&candidates).ok_or(CommandError::EligibleLeadersNotAvailable)?;
    let electorate = Electorate { image, restart: None };
    let rules = elections::rules(image, topic, id, partition);
    let rules = Rules { has_slack: false, needs_log_ends: false, ..rules };
    let after = Partition { isr: Vec::new(), elr: Vec::new(), ..partition.clone() };
    let elected = leader_election::settle(partition, after, Some(leader), &electorate, rules);
    slack::store(image, id, 0);
    let elected = reassignment::after_election(image, id, elected.expect("a leader is a change"));
    elections::put(image, id, elected);
    Ok(())
}
