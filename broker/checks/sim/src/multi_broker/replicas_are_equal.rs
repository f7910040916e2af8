//! All replicas of a partition are equal, byte for byte, once nothing is under way: a follower cuts
//! what its leader does not have, and copies the rest as it is. Source: Kafka's documentation,
//! "Replication"; KIP-101 and KIP-279 mend its violations.

use std::collections::BTreeMap;

use super::disks::StoredLog;
use crate::client::PartitionDescription;
use crate::invariants::{Violation, violated};
use crate::oracle::PartitionName;

/// The logs of each broker, by its `node.id`.
pub(super) type Replicas = BTreeMap<i32, BTreeMap<PartitionName, StoredLog>>;

/// The replicas of each partition against that of its first broker.
///
/// # Errors
/// The first batch that differs.
pub(super) fn check(
    partitions: &[PartitionDescription],
    replicas: &Replicas,
) -> Result<(), Violation> {
    let none = StoredLog::new();
    for partition in partitions {
        let name = (partition.topic.clone(), partition.partition);
        let log = |node: &i32| replicas[node].get(&name).unwrap_or(&none);
        let Some((first, others)) = partition.replicas.split_first() else { continue };
        for other in others {
            let (ours, theirs) = (log(first), log(other));
            let at = ours.iter().zip(theirs).take_while(|(ours, theirs)| ours == theirs).count();
            // Clients have finished. A transaction coordinator may still repeat a marker while the
            // brokers stop, and then the last of them alone has it.
            if ours[at..].iter().chain(&theirs[at..]).any(|batch| !batch.is_marker) {
                return Err(violated!(
                    "{name:?}: batch {at} is {:?} on broker {first} and {:?} on broker {other}",
                    ours.get(at),
                    theirs.get(at)
                ));
            }
        }
    }
    Ok(())
}
