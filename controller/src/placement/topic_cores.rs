//! Keeps a topic with `ringlane.topic.shards.max` on that many cores. They are the same ones on all
//! brokers that have as many cores, so that followers can take their leaders' core numbers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::CoreLoads;
use crate::image::{Partition, Replica, ShardIndex};

/// The cores that a topic uses.
pub(crate) struct TopicCores {
    limit: Option<usize>,
    /// Its replicas on each core, summed over the brokers with the key's number of cores. Empty
    /// without a limit.
    replicas: BTreeMap<usize, Vec<u32>>,
}

impl TopicCores {
    pub(crate) fn of(loads: &CoreLoads, limit: Option<usize>, partitions: &[Partition]) -> Self {
        let mut cores = Self { limit, replicas: BTreeMap::new() };
        if limit.is_some() {
            partitions.iter().for_each(|partition| cores.add(loads, &partition.replicas));
        }
        cores
    }

    pub(crate) fn add(&mut self, loads: &CoreLoads, replicas: &[Replica]) {
        for replica in replicas.iter().filter(|_| self.limit.is_some()) {
            let core_count = loads.core_count(replica.broker);
            let counts = self.replicas.entry(core_count).or_insert_with(|| vec![0; core_count]);
            counts[usize::from(replica.core.0)] += 1;
        }
    }

    /// Returns the first of the allowed cores with the lowest `cost`, on a broker that has
    /// `core_count`. A topic that exceeds its limit may use those that have most of its replicas.
    pub(crate) fn cheapest<C: Ord>(
        &self,
        core_count: usize,
        cost: impl Fn(usize) -> C,
    ) -> ShardIndex {
        let full = self.replicas.get(&core_count).zip(self.limit);
        let full =
            full.filter(|(counts, limit)| counts.iter().filter(|it| **it > 0).count() >= *limit);
        let core = match full {
            None => (0..core_count).min_by_key(|core| cost(*core)),
            Some((counts, limit)) => {
                let mut cores: Vec<usize> = (0..core_count).collect();
                cores.sort_by_key(|core| Reverse(counts[*core]));
                cores.into_iter().take(limit).min_by_key(|core| (cost(*core), *core))
            }
        };
        ShardIndex(core.expect("a broker has a core, and a limit is at least 1") as u16)
    }
}
