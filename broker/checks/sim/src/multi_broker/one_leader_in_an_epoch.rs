//! In each leader epoch of a partition one broker leads: no two are ever named, and whoever
//! acknowledges a record of that epoch is the one. Source: KIP-101 and KIP-320, which rest on it;
//! KIP-631 has the controller raise the epoch with every election.

use std::collections::{BTreeMap, BTreeSet};

use super::disks::StoredLog;
use super::replicas_are_equal::Replicas;
use crate::client::Elections;
use crate::invariants::{Violation, violated};
use crate::oracle::Ledger;

/// The leaders that clients were told, and those who acknowledged what is on the disks.
///
/// # Errors
/// The first epoch with two leaders.
pub(super) fn check(
    elections: &Elections,
    ledger: &Ledger,
    replicas: &Replicas,
) -> Result<(), Violation> {
    let mut leaders: BTreeMap<(String, i32, i32), BTreeSet<i32>> = elections.named();
    for (partition, facts) in &ledger.partitions {
        let Some(log) = replicas.values().find_map(|logs| logs.get(partition)) else { continue };
        for (offset, broker) in &facts.acknowledged_by {
            // The answer to a record that was sent again may come from a later leader.
            let is_sent_once = ledger.sent[&facts.acknowledged[offset]].times == 1;
            if let Some(epoch) = epoch_of(log, *offset).filter(|_| is_sent_once) {
                let term = (partition.0.clone(), partition.1, epoch);
                leaders.entry(term).or_default().insert(*broker);
            }
        }
    }
    match leaders.iter().find(|(_, brokers)| brokers.len() > 1) {
        Some(((topic, partition, epoch), brokers)) => {
            Err(violated!("{topic}-{partition}: {brokers:?} led in epoch {epoch}"))
        }
        None => Ok(()),
    }
}

fn epoch_of(log: &StoredLog, offset: i64) -> Option<i32> {
    let index = log.partition_point(|batch| batch.last_offset < offset);
    log.get(index).filter(|batch| batch.first_offset <= offset).map(|batch| batch.epoch)
}
