//! Changes metadata records, within a bound on their memory.

use crate::image::ClusterImage;
use crate::leader_record::LeaderRecord;
use crate::outcome::{CommandError, Outcome};
use crate::record::{Precondition, RecordChange};

/// Every node holds all records in memory and writes them into each snapshot.
const RECORDS_BYTES_MAX: usize = 64 << 20;

/// Makes all of `changes`, in order, or none.
pub(super) fn alter(image: &mut ClusterImage, changes: &[RecordChange]) -> Outcome {
    let mut records = image.records.clone();
    for RecordChange { kind, key, value, precondition } in changes {
        if let Precondition::Is(expected) = precondition
            && records.get(*kind, key) != expected.as_ref()
        {
            return Outcome::Refused(CommandError::InvalidUpdateVersion);
        }
        match value {
            Some(value) => records.put(*kind, key.clone(), value.clone()),
            None => records.remove(*kind, key),
        }
    }
    if records.bytes() > RECORDS_BYTES_MAX.max(image.records.bytes()) {
        return Outcome::Refused(too_large());
    }
    image.records = records;
    Outcome::Done
}

/// Makes each change by itself.
pub(super) fn alter_as_leaders(image: &mut ClusterImage, records: &[LeaderRecord]) -> Outcome {
    Outcome::ConfigsAltered(records.iter().map(|record| alter_as_leader(image, record)).collect())
}

fn alter_as_leader(image: &mut ClusterImage, record: &LeaderRecord) -> Result<(), CommandError> {
    let LeaderRecord { id, leader, leader_epoch, change } = record;
    let state = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
    let leads =
        state.is_some_and(|at| (at.leader, at.leader_epoch.0) == (Some(*leader), *leader_epoch));
    let current = image.records.get(change.kind, &change.key);
    if !leads || matches!(&change.precondition, Precondition::Is(old) if old.as_ref() != current) {
        return Err(CommandError::InvalidUpdateVersion);
    }
    // A record that exists has a bounded size, and its partition must not get stuck.
    if current.is_none() && image.records.bytes() > RECORDS_BYTES_MAX {
        return Err(too_large());
    }
    match &change.value {
        Some(value) => image.records.put(change.kind, change.key.clone(), value.clone()),
        None => image.records.remove(change.kind, &change.key),
    }
    Ok(())
}

fn too_large() -> CommandError {
    CommandError::PolicyViolation(format!(
        "The cluster's metadata records would exceed {RECORDS_BYTES_MAX} bytes."
    ))
}
