//! Brokers that come, go and come back with other cores; the producer ids they hand out.

use std::sync::Arc;

use crate::apply::PRODUCER_ID_BLOCK_SIZE;
use crate::apply::elections::{AFTER_CRASH, BEGAN, Restart, is_in_doubt, reconsider_all};
use crate::command::{BrokerRegistration, CoreMove, PartitionId};
use crate::features::MetadataLevel;
use crate::image::{Broker, BrokerId, ClusterImage, ShardIndex, Topic};
use crate::outcome::{CommandError, Outcome};
use crate::record::RecordKind;
use crate::{placement, unsynced};

/// Registers a broker that has started. What it led before it leads again under a new leader epoch
/// once it is alive, unless another in-sync replica took over.
pub(super) fn register(image: &mut ClusterImage, registration: &BrokerRegistration) -> Outcome {
    if let Err(message) = check_registration(registration) {
        return Outcome::Refused(CommandError::InvalidRequest(message));
    }
    let id = registration.broker;
    let before = image.broker(id).cloned();
    let epoch = i64::try_from(image.version).expect("a Raft index fits an epoch");
    assert!(before.as_ref().is_none_or(|broker| broker.epoch < epoch), "epochs rise");
    let mut settings = registration.settings.clone();
    if is_in_doubt(image, id) {
        // Its stop in order has brought no records back.
        settings.insert(BEGAN.to_owned(), AFTER_CRASH.to_owned());
    }
    let broker = Broker {
        id,
        epoch,
        fenced: registration.fenced,
        is_stopping: false,
        core_count: registration.core_count,
        endpoints: registration.endpoints.clone(),
        core_endpoints: registration.core_endpoints.clone(),
        rack: registration.rack.clone(),
        settings,
    };
    let previous = image.clone();
    image.brokers.insert(id, Arc::new(broker));
    image.note_broker_values();
    if let Some(before) = before {
        unsynced::note_durable_topics(image, &previous);
        reconsider_all(image, Some(Restart { broker: id, is_clean: registration.is_clean }));
        if before.core_count != registration.core_count {
            spread_over_cores(image, id, registration.core_count);
        }
    }
    Outcome::BrokerRegistered { epoch }
}

fn check_registration(registration: &BrokerRegistration) -> Result<(), String> {
    let id = registration.broker.0;
    if id < 0 {
        return Err(format!("Broker ID {id} is negative"));
    }
    if registration.core_count == 0 {
        return Err(format!("Broker {id} tried to register with zero cores"));
    }
    let cores = 0..registration.core_count;
    match registration.core_endpoints.iter().find(|endpoint| !cores.contains(&endpoint.core.0)) {
        Some(endpoint) => Err(format!(
            "Broker {id} gives an address to core {}, but registers {} core(s)",
            endpoint.core.0, registration.core_count
        )),
        None => Ok(()),
    }
}

/// Refuses what a broker asks for that has registered again since, or never.
pub(super) fn check_epoch(
    image: &ClusterImage,
    id: BrokerId,
    epoch: i64,
) -> Result<(), CommandError> {
    match image.broker(id) {
        None => Err(CommandError::StaleBrokerEpoch(not_registered(id))),
        Some(broker) if broker.epoch != epoch => Err(CommandError::StaleBrokerEpoch(format!(
            "Expected broker epoch {}, but got broker epoch {epoch}",
            broker.epoch
        ))),
        Some(_) => Ok(()),
    }
}

fn not_registered(id: BrokerId) -> String {
    format!("No broker registration found for broker id {}", id.0)
}

/// Fences a broker or lets it lead again.
pub(super) fn fence(image: &mut ClusterImage, id: BrokerId, epoch: i64, fenced: bool) -> Outcome {
    change_state(image, id, epoch, |broker| broker.fenced = fenced)
}

/// Takes a broker out of all that others can do, while it still serves the rest.
pub(super) fn stop(image: &mut ClusterImage, id: BrokerId, epoch: i64) -> Outcome {
    change_state(image, id, epoch, |broker| broker.is_stopping = true)
}

fn change_state(
    image: &mut ClusterImage,
    id: BrokerId,
    epoch: i64,
    change: impl FnOnce(&mut Broker),
) -> Outcome {
    if let Err(error) = check_epoch(image, id, epoch) {
        return Outcome::Refused(error);
    }
    let before = image.broker(id).expect("it was checked");
    let mut broker = Broker::clone(before);
    change(&mut broker);
    if broker != **before {
        image.brokers.insert(id, Arc::new(broker));
        reconsider_all(image, None);
    }
    Outcome::Done
}

/// Forgets a broker. Its replicas must have moved away before: a partition names registered brokers
/// only.
pub(super) fn unregister(image: &mut ClusterImage, id: BrokerId) -> Outcome {
    let refused = |message: String| Outcome::Refused(CommandError::InvalidRequest(message));
    if image.broker(id).is_none() {
        let message = format!("Broker ID {} is not currently registered", id.0);
        return Outcome::Refused(CommandError::BrokerIdNotRegistered(message));
    }
    let has_replicas =
        |topic: &&Arc<Topic>| topic.partitions.iter().any(|partition| partition.is_on(id));
    if let Some(topic) = image.topics().find(has_replicas) {
        return refused(format!(
            "Broker {} has replicas of topic {}; reassign its partitions to other brokers first",
            id.0, topic.name
        ));
    }
    if image.is_live(id) {
        return refused(format!("Broker {} is alive; stop it first", id.0));
    }
    let before = image.clone();
    image.brokers.remove(&id);
    image.broker_configs.remove(&Some(id));
    image.note_broker_values();
    image.records.remove(RecordKind::BROKER_MODES, &id.0.to_be_bytes());
    unsynced::forget_broker(image, id);
    unsynced::note_durable_topics(image, &before);
    if image.metadata_level() >= MetadataLevel::V2 {
        // Its `min.insync.replicas` may have been the highest, on which the ELRs rely.
        reconsider_all(image, None);
    }
    Outcome::Done
}

/// Places the replicas of a broker anew after its number of cores has changed.
fn spread_over_cores(image: &mut ClusterImage, id: BrokerId, core_count: u16) {
    let replicas = image.topics().flat_map(|topic| &topic.partitions);
    let mut cores: Vec<ShardIndex> =
        replicas.filter_map(|partition| partition.core_on(id)).collect();
    placement::spread(&mut cores, core_count);
    // The same replicas in the same order as above.
    let mut cores = cores.into_iter();
    image.change_topics(|topic| {
        let mut after = topic.clone();
        let replicas = after.partitions.iter_mut().flat_map(|partition| &mut partition.replicas);
        for replica in replicas.filter(|replica| replica.broker == id) {
            replica.core = cores.next().expect("a core for each replica");
        }
        (after != *topic).then_some(after)
    });
    assert!(cores.next().is_none(), "a replica for each core");
}

/// Moves one replica to another core of its broker.
pub(super) fn place(image: &mut ClusterImage, core_move: &CoreMove) -> Result<(), CommandError> {
    let topic = image.topic_by_id(core_move.topic).ok_or(CommandError::UnknownTopicId)?;
    let cores = image.broker(core_move.broker).map_or(0, |broker| broker.core_count);
    if core_move.core.0 >= cores {
        let message = format!(
            "Broker {} has {cores} core(s), so a replica cannot be placed on core {}",
            core_move.broker.0, core_move.core.0
        );
        return Err(CommandError::InvalidReplicaAssignment(message));
    }
    let found = topic.partition(core_move.partition).cloned();
    let mut partition = found.ok_or_else(CommandError::unknown_topic)?;
    let replica = partition.replicas.iter_mut().find(|replica| replica.broker == core_move.broker);
    replica.ok_or_else(CommandError::unknown_topic)?.core = core_move.core;
    let id = PartitionId { topic: topic.id, partition: core_move.partition };
    image.put_partition(id, partition);
    Ok(())
}

/// Gives a broker the next block of producer ids. No block is given twice, even when its answer is lost.
pub(super) fn allocate_producer_ids(
    image: &mut ClusterImage,
    broker: BrokerId,
    lowest: i64,
) -> Outcome {
    if image.broker(broker).is_none() {
        return Outcome::Refused(CommandError::StaleBrokerEpoch(not_registered(broker)));
    }
    let first = image.next_producer_id.max(lowest);
    let Some(next) = first.checked_add(i64::from(PRODUCER_ID_BLOCK_SIZE)) else {
        let message = "Exhausted all producerIds as the next block's end producerId has exceeded the int64 type limit";
        return Outcome::Refused(CommandError::UnknownServerError(message.to_owned()));
    };
    assert!(first < next, "blocks do not overlap");
    image.next_producer_id = next;
    Outcome::ProducerIds { first, count: PRODUCER_ID_BLOCK_SIZE }
}
