//! Keeps other logs from taking the place of those in a directory that is missing at startup. A
//! replaced disk and one that is not mounted look the same, so the missing one may come back.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_controller::{
    BrokerId, ClusterImage, ControllerError, Extension, RecordChange, RecordKind, ReplicaFault,
};

use super::generations::{Generations, is_needed, note_missing};
use super::inventory::{RETRY_INTERVAL, marker_name};
use super::{TICK, id_of, state_of, submit};
use crate::logs::misnamed::logs_in;
use crate::logs::recovery::OpenDirectory;
use crate::partition::PartitionKey;
use crate::shard::Shard;
use crate::start_error::{StartError, failed};

const KIND: RecordKind = RecordKind::MISSING_DIRECTORIES;

fn is_reported(image: &ClusterImage, broker: BrokerId) -> bool {
    image.record(KIND, &broker.0.to_be_bytes()).is_some()
}

/// Tells the controller that this broker's logs may not be the best that it has, so that only an
/// operator elects a replica outside the ISR and the ELR. It must precede every withdrawal.
///
/// # Errors
/// When the controller has failed.
pub(crate) async fn report(shard: &Shard) -> Result<(), StartError> {
    let (controller, broker) = (shard.controller(), shard.broker());
    if !is_needed(&controller.image()) || is_reported(&controller.image(), broker) {
        return Ok(());
    }
    let change = note_missing(broker, &BTreeSet::new());
    loop {
        match controller.submit_extension(Extension::AlterRecords(vec![change.clone()])).await {
            Ok(_) => return Ok(()),
            Err(ControllerError::NoQuorum | ControllerError::Unanswered(_)) => {
                shard.reactor.sleep(RETRY_INTERVAL).await;
            }
            Err(error) => return Err(failed(error)),
        }
    }
}

/// Ends the [`report`] once this broker is in all its ISRs again. On the controller's shard.
pub(crate) async fn end_report_when_in_sync(shard: Rc<Shard>) {
    let broker = shard.broker();
    loop {
        let (changed, image) = (shard.image.changed(), shard.controller().image());
        if !is_reported(&image, broker) {
            return;
        }
        let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
        let is_in_sync = shard.logs.dirs.borrow().are_all_there()
            && partitions.all(|state| !state.is_on(broker) || state.isr.contains(&broker));
        let change = RecordChange::delete(KIND, broker.0.to_be_bytes().into());
        if !is_in_sync {
            changed.await;
        } else if !submit(&shard, Extension::AlterRecords(vec![change])).await {
            shard.reactor.sleep(TICK).await;
        }
    }
}

/// Returns the logs whose current copy may be in the missing directory, each with the reason to
/// keep it offline: the unreplicated ones in old copies, and those that were in doubt before.
pub(crate) fn outdated_logs(
    shard: &Shard,
    image: &ClusterImage,
    all: &[OpenDirectory],
) -> BTreeMap<PartitionKey, String> {
    let recorded = Generations::recorded(image, shard.broker());
    let faults = ReplicaFault::last_reported(image, shard.broker()).into_iter();
    let offline = faults.filter(|(_, fault)| *fault == ReplicaFault::Offline).map(|(id, _)| id);
    let offline: BTreeSet<_> = offline.collect();
    let mut outdated = BTreeMap::new();
    for open in all {
        // A directory without a generation was filled by hand.
        let is_old_copy = open.generation > 0 && recorded.is_old_copy(open, all);
        let is_awaited = recorded.is_awaited(open.id());
        for (key, topic) in logs_in(&open.found, image) {
            let is_unreplicated = state_of(image, key).is_some_and(|it| it.replicas.len() == 1);
            let has_waited_for_it = is_awaited && offline.contains(&id_of(key));
            if is_old_copy && is_unreplicated && !has_waited_for_it
                || open.refused_before.contains(&marker_name(key))
            {
                let path = open.directory.path().join(format!("{topic}-{}", key.1));
                let reason = format!(
                    "{} stays offline: a log directory that is missing may have a newer copy",
                    path.display()
                );
                outdated.insert(key, reason);
            }
        }
    }
    outdated
}
