//! The brokers of new partitions from metadata level 9 on. Each replica goes to the broker that has
//! the fewest, so neither the numbering of the brokers nor the size of the topics matters.
//!
//! Kafka's priorities come first: as many racks as possible, even with brokers that are down, and
//! then brokers that are up. A topic is spread before the totals are evened out, so that a new
//! broker does not get all of the next topic.

use std::collections::BTreeMap;

use ringlane_batch::TopicId;

use super::{TooFewBrokers, candidates, check_candidates, choose_brokers, racks};
use crate::features::MetadataLevel;
use crate::image::{BrokerId, ClusterImage, CoreCount, Partition, Successions};

/// What each broker has, in all topics.
pub(crate) struct BrokerLoads {
    totals: BTreeMap<BrokerId, CoreCount>,
    successions: Successions,
}

struct Candidate {
    id: BrokerId,
    rack: usize,
    is_down: bool,
    total: CoreCount,
    of_topic: CoreCount,
}

impl BrokerLoads {
    pub(crate) fn of(image: &ClusterImage) -> Self {
        Self { totals: image.core_counts().by_broker(), successions: image.successions() }
    }

    /// Returns the brokers of `count` partitions that follow `present`, the preferred leader first.
    ///
    /// # Errors
    /// Kafka's message when there are not that many brokers.
    pub(crate) fn choose(
        &mut self,
        image: &ClusterImage,
        (topic, present): (TopicId, &[Partition]),
        count: usize,
        replication_factor: usize,
    ) -> Result<Vec<Vec<BrokerId>>, TooFewBrokers> {
        if image.metadata_level() < MetadataLevel::V9 {
            return choose_brokers(image, topic, present.len(), count, replication_factor);
        }
        let ids = candidates(image, replication_factor);
        check_candidates(image, &ids, replication_factor)?;
        let mut all = self.describe(image, &ids, present);
        let mut partitions = vec![Vec::new(); count];
        // All leaders first, so that the followers can even out what those leave.
        for position in 0..replication_factor {
            for (index, chosen) in (present.len()..).zip(&mut partitions) {
                let next = self.next_replica(&all, chosen, |id| lot(topic, index, id));
                all[next].total.add(position, 1);
                all[next].of_topic.add(position, 1);
                if let [leader] = chosen[..] {
                    *self.successions.entry((ids[leader], ids[next])).or_default() += 1;
                }
                chosen.push(next);
            }
        }
        self.totals.extend(all.iter().map(|it| (it.id, it.total)));
        Ok(partitions.iter().map(|chosen| chosen.iter().map(|at| ids[*at]).collect()).collect())
    }

    fn describe(
        &self,
        image: &ClusterImage,
        ids: &[BrokerId],
        present: &[Partition],
    ) -> Vec<Candidate> {
        let mut of_topic = BTreeMap::<BrokerId, CoreCount>::new();
        for (position, replica) in present.iter().flat_map(|it| it.replicas.iter().enumerate()) {
            of_topic.entry(replica.broker).or_default().add(position, 1);
        }
        let describe = |(&id, rack)| Candidate {
            id,
            rack,
            is_down: !image.is_eligible(id),
            total: self.totals.get(&id).copied().unwrap_or_default(),
            of_topic: of_topic.get(&id).copied().unwrap_or_default(),
        };
        ids.iter().zip(racks(image, ids)).map(describe).collect()
    }

    /// Returns the index of the broker that follows those `chosen` for a partition.
    fn next_replica(
        &self,
        all: &[Candidate],
        chosen: &[usize],
        lot: impl Fn(BrokerId) -> u64,
    ) -> usize {
        let (mut in_rack, mut is_free) = (vec![0_u32; all.len()], vec![true; all.len()]);
        for &at in chosen {
            in_rack[all[at].rack] += 1;
            is_free[at] = false;
        }
        let cost = |at: &usize| {
            let Candidate { id, rack, is_down, total, of_topic } = all[*at];
            let in_role = match *chosen {
                [] => (of_topic.preferred_leaders, total.preferred_leaders),
                // The second replica takes over, so each leader's are spread, too.
                [leader] => {
                    let shared = self.successions.get(&(all[leader].id, id)).unwrap_or(&0);
                    (of_topic.replicas, 2 * shared + total.second_replicas)
                }
                _ => (of_topic.replicas, 0),
            };
            (in_rack[rack], is_down, in_role, total.replicas, lot(id))
        };
        (0..all.len()).filter(|at| is_free[*at]).min_by_key(cost).expect("there are enough brokers")
    }
}

/// Decides between equal brokers. Every node places for itself, so this must never change.
fn lot(topic: TopicId, partition: usize, broker: BrokerId) -> u64 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let topic = u128::from_be_bytes(topic.0);
    let words = [broker.0 as u64, partition as u64, topic as u64, (topic >> 64) as u64];
    words.iter().fold(0, |sum, word| (sum ^ word).wrapping_mul(GOLDEN_RATIO).rotate_left(29))
}

#[cfg(test)]
mod tests;
