//! The cores of a new partition from metadata level 6 on. The leader's core is chosen first,
//! because a leader does most of the work. Followers take the same core number on their brokers,
//! so that a shard replicates over one connection to each broker.

use std::collections::BTreeMap;

use super::{CoreLoads, TopicCores};
use crate::image::{BrokerId, ClusterImage, CoreCounts, Partition, Replica};

/// From this many cores on, core 0 leads less: it also runs the controller and the heartbeats.
const LIGHTER_FIRST_CORE_FROM: usize = 8;

/// How many preferred leaders each core of each broker has.
#[derive(Default)]
pub(crate) struct LeaderCounts {
    in_image: CoreCounts,
    added: BTreeMap<BrokerId, Vec<u32>>,
}

impl LeaderCounts {
    pub(crate) fn of<'a>(partitions: impl IntoIterator<Item = &'a Partition>) -> Self {
        let mut counts = Self::default();
        let leaders = partitions.into_iter().filter_map(|partition| partition.replicas.first());
        leaders.for_each(|leader| counts.add(*leader));
        counts
    }

    pub(crate) fn in_image(image: &ClusterImage) -> Self {
        Self { in_image: image.core_counts(), ..Self::default() }
    }

    fn add(&mut self, leader: Replica) {
        let core = usize::from(leader.core.0);
        let counts = self.added.entry(leader.broker).or_default();
        counts.resize(counts.len().max(core + 1), 0);
        counts[core] += 1;
    }

    fn on(&self, broker: BrokerId, core_count: usize) -> Vec<u32> {
        let mut counts = self.in_image.on(broker, core_count, |it| it.preferred_leaders);
        let added = self.added.get(&broker).into_iter().flatten();
        counts.iter_mut().zip(added).for_each(|(count, added)| *count += added);
        counts
    }
}

/// Places a partition on `brokers`, of which the first leads. Its core is the `allowed` one with
/// the fewest leaders of the topic, then of all topics, then with the fewest replicas on these
/// brokers.
pub(crate) fn place_by_leader(
    loads: &mut CoreLoads,
    all: &mut LeaderCounts,
    of_topic: &mut LeaderCounts,
    allowed: &mut TopicCores,
    brokers: &[BrokerId],
) -> Vec<Replica> {
    let core_count = loads.on(brokers[0]).len();
    let core = {
        let alike = brokers.iter().map(|broker| loads.on(*broker));
        let alike: Vec<_> = alike.filter(|loads| loads.len() == core_count).collect();
        let (all, of_topic) = (all.on(brokers[0], core_count), of_topic.on(brokers[0], core_count));
        let cost = |core: usize| {
            let is_lighter = core == 0 && core_count >= LIGHTER_FIRST_CORE_FROM;
            let leaders = if is_lighter { 2 * all[core] + 1 } else { all[core] };
            (of_topic[core], leaders, alike.iter().map(|loads| loads[core]).sum::<u32>())
        };
        allowed.cheapest(core_count, cost)
    };
    // With another number of cores, equal numbers would leave some of them idle.
    let place = |&broker: &BrokerId| {
        let replica = match loads.on(broker).len() == core_count {
            true => Replica { broker, core },
            false => loads.next_within(broker, allowed),
        };
        allowed.add(loads, &[replica]);
        replica
    };
    let replicas: Vec<Replica> = brokers.iter().map(place).collect();
    loads.replace(&[], &replicas);
    all.add(replicas[0]);
    of_topic.add(replicas[0]);
    replicas
}
