//! The cores of a new partition from metadata level 6 on. The leader's core is chosen first,
//! because a leader does most of the work. Followers take the same core number on their brokers,
//! so that a shard replicates over one connection to each broker.

use std::collections::BTreeMap;

use super::CoreLoads;
use crate::image::{BrokerId, ClusterImage, CoreIndex, Partition, Replica};

/// From this many cores on, core 0 leads less: it also runs the controller and the heartbeats.
const LIGHTER_FIRST_CORE_FROM: usize = 8;

/// How many preferred leaders each core of each broker has.
#[derive(Default)]
pub(crate) struct LeaderCounts(BTreeMap<BrokerId, Vec<u32>>);

impl LeaderCounts {
    pub(crate) fn of<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> Self {
        let mut counts = Self::default();
        let leaders = partitions.into_iter().filter_map(|partition| partition.replicas.first());
        leaders.for_each(|leader| counts.add(*leader, 1));
        counts
    }

    pub(crate) fn in_image(image: &ClusterImage) -> Self {
        let mut counts = Self::default();
        image.core_counts().for_each(|(core, count)| counts.add(core, count.preferred_leaders));
        counts
    }

    fn add(&mut self, leader: Replica, count: u32) {
        let (counts, core) = (self.0.entry(leader.broker).or_default(), usize::from(leader.core.0));
        counts.resize(counts.len().max(core + 1), 0);
        counts[core] += count;
    }

    fn on(&self, broker: BrokerId) -> impl Fn(usize) -> u32 {
        let counts = self.0.get(&broker).map_or(&[][..], Vec::as_slice);
        |core| counts.get(core).copied().unwrap_or(0)
    }
}

/// Places a partition on `brokers`, of which the first leads. Its core is the one with the fewest
/// leaders of the topic, then of all topics, then with the fewest replicas on these brokers.
pub(crate) fn place_by_leader(
    loads: &mut CoreLoads,
    all: &mut LeaderCounts,
    of_topic: &mut LeaderCounts,
    brokers: &[BrokerId],
) -> Vec<Replica> {
    let core_count = loads.0[&brokers[0]].len();
    let core = {
        let alike = brokers.iter().map(|broker| &loads.0[broker]);
        let alike: Vec<_> = alike.filter(|loads| loads.len() == core_count).collect();
        let (all, of_topic) = (all.on(brokers[0]), of_topic.on(brokers[0]));
        let cost = |core: usize| {
            let is_lighter = core == 0 && core_count >= LIGHTER_FIRST_CORE_FROM;
            let leaders = if is_lighter { 2 * all(core) + 1 } else { all(core) };
            (of_topic(core), leaders, alike.iter().map(|loads| loads[core]).sum::<u32>())
        };
        CoreIndex((0..core_count).min_by_key(|core| cost(*core)).expect("it has a core") as u16)
    };
    // With another number of cores, equal numbers would leave some of them idle.
    let place = |&broker: &BrokerId| match loads.0[&broker].len() == core_count {
        true => Replica { broker, core },
        false => loads.next_on(broker),
    };
    let replicas: Vec<Replica> = brokers.iter().map(place).collect();
    loads.replace(&[], &replicas);
    all.add(replicas[0], 1);
    of_topic.add(replicas[0], 1);
    replicas
}
