//! Changes metadata records, within a bound on their memory.

use crate::image::ClusterImage;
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
        return Outcome::Refused(CommandError::PolicyViolation(format!(
            "The cluster's metadata records would exceed {RECORDS_BYTES_MAX} bytes."
        )));
    }
    image.records = records;
    Outcome::Done
}
