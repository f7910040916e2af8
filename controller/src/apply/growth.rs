//! Adds replicas to a topic's partitions by reassignment.

use std::collections::BTreeMap;

use ringlane_batch::PartitionIndex;

use crate::apply::reassignment;
use crate::balancing::BrokerMode;
use crate::command::Reassignment;
use crate::growth::Growth;
use crate::image::{BrokerId, ClusterImage, Topic};
use crate::outcome::Outcome;
use crate::record::{RecordKind, RecordValue};

pub(super) fn grow(image: &mut ClusterImage, growth: &Growth) -> Outcome {
    let Some((factor, topic)) = growth.due(image).zip(image.topic_by_id(growth.topic)) else {
        return Outcome::Reassigned(Vec::new());
    };
    let reassignments = plan(image, topic, usize::from(factor));
    let reached = RecordValue { version: 0, bytes: factor.to_be_bytes().to_vec() };
    image.records.put(RecordKind::GROWN_TOPICS, growth.topic.0.to_vec(), reached);
    Outcome::Reassigned(reassignment::reassign_all(image, true, &reassignments))
}

/// Puts each new replica in the least used rack, on the broker with the fewest of this topic.
fn plan(image: &ClusterImage, topic: &Topic, factor: usize) -> Vec<Reassignment> {
    let live = image.brokers().map(|broker| broker.id).filter(|&id| image.is_eligible(id));
    let count = |id| topic.partitions.iter().filter(|partition| partition.is_on(id)).count();
    let mut loads: BTreeMap<BrokerId, usize> = live.map(|id| (id, count(id))).collect();
    let rack = |id: BrokerId| image.broker(id).and_then(|broker| broker.rack.as_deref());
    let mut reassignments = Vec::new();
    for (index, partition) in topic.partitions.iter().enumerate() {
        // A partition that is losing replicas is being moved by an operator.
        if partition.replicas.len() >= factor || !partition.removing.is_empty() {
            continue;
        }
        let mut brokers: Vec<_> = partition.replicas.iter().map(|replica| replica.broker).collect();
        while brokers.len() < factor {
            let in_rack = |id| brokers.iter().filter(|&&other| rack(other) == rack(id)).count();
            let free = loads.iter_mut().filter(|(id, _)| !brokers.contains(id));
            let is_leaving = |id| BrokerMode::Decommissioning.is_on(image, id);
            let chosen = free.min_by_key(|(id, load)| (is_leaving(**id), in_rack(**id), **load));
            let (&id, load) = chosen.expect("the factor is at most the number of live brokers");
            *load += 1;
            brokers.push(id);
        }
        // Otherwise the first broker would stay the preferred leader of every partition.
        brokers.rotate_left(index % factor);
        let (topic, partition) = (topic.name.clone(), PartitionIndex(index as i32));
        reassignments.push(Reassignment { topic, partition, brokers: Some(brokers) });
    }
    reassignments
}
