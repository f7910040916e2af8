//! Placement: which brokers hold a partition's replicas, and which core of a broker owns a replica. Pure functions of the
//! image, so every controller comes to the same answer.

mod brokers;
mod leaders;
mod topic_cores;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt;

use ringlane_batch::TopicId;

use crate::balancing::BrokerMode;
use crate::image::{BrokerId, ClusterImage, CoreCounts, Replica, ShardIndex};

pub(crate) use brokers::BrokerLoads;
pub(crate) use leaders::{LeaderCounts, place_by_leader};
pub(crate) use topic_cores::TopicCores;

/// How many replicas each core of each broker owns. Only the brokers that are asked for are read.
pub(crate) struct CoreLoads {
    in_image: CoreCounts,
    /// With each broker's number of cores.
    by_broker: BTreeMap<BrokerId, (u16, OnceCell<Vec<u32>>)>,
}

impl CoreLoads {
    /// The loads in `image`.
    pub(crate) fn of(image: &ClusterImage) -> Self {
        debug_assert!(image.has_true_counts());
        let unread = image.brokers().map(|it| (it.id, (it.core_count, OnceCell::new())));
        Self { in_image: image.core_counts(), by_broker: unread.collect() }
    }

    fn on(&self, broker: BrokerId) -> &[u32] {
        let (cores, loads) = self.by_broker.get(&broker).expect("it is a registered broker");
        loads.get_or_init(|| self.in_image.on(broker, usize::from(*cores), |it| it.replicas))
    }

    /// Returns the place of a new replica on `broker`: the first of its least loaded cores.
    fn next_on(&self, broker: BrokerId) -> Replica {
        Replica { broker, core: ShardIndex(least_loaded(self.on(broker)) as u16) }
    }

    /// Like [`Self::next_on`], among the cores that a topic may use.
    pub(crate) fn next_within(&self, broker: BrokerId, cores: &TopicCores) -> Replica {
        let loads = self.on(broker);
        Replica { broker, core: cores.cheapest(loads.len(), |core| loads[core]) }
    }

    fn core_count(&self, broker: BrokerId) -> usize {
        self.by_broker.get(&broker).expect("it is a registered broker").0.into()
    }

    /// Places one more replica on `broker`.
    pub(crate) fn place(&mut self, broker: BrokerId) -> Replica {
        let replica = self.next_on(broker);
        *self.load_of(replica) += 1;
        replica
    }

    /// Accounts for a partition whose replicas have changed.
    pub(crate) fn replace(&mut self, before: &[Replica], after: &[Replica]) {
        before.iter().for_each(|&replica| *self.load_of(replica) -= 1);
        after.iter().for_each(|&replica| *self.load_of(replica) += 1);
    }

    fn load_of(&mut self, replica: Replica) -> &mut u32 {
        self.on(replica.broker);
        let loads = self.by_broker.get_mut(&replica.broker).and_then(|(_, loads)| loads.get_mut());
        &mut loads.expect("they were just read")[usize::from(replica.core.0)]
    }
}

fn least_loaded(loads: &[u32]) -> usize {
    let least = loads.iter().enumerate().min_by_key(|&(core, &load)| (load, core));
    least.expect("a broker has at least one core").0
}

/// Evens out the replicas of one broker over `core_count` cores: no two cores differ by more than one replica afterwards,
/// and no more replicas move than that takes. `cores` holds the present core of each replica, in a fixed order, and is
/// changed in place.
pub(crate) fn spread(cores: &mut [ShardIndex], core_count: u16) {
    assert!(core_count > 0, "a broker has at least one core");
    let quotas = quotas(cores, core_count);
    let mut loads = vec![0; usize::from(core_count)];
    let mut homeless = Vec::new();
    for (at, core) in cores.iter().enumerate() {
        let core = usize::from(core.0);
        match loads.get_mut(core) {
            Some(load) if *load < quotas[core] => *load += 1,
            _ => homeless.push(at),
        }
    }
    for at in homeless {
        let core = least_loaded(&loads);
        loads[core] += 1;
        cores[at] = ShardIndex(core as u16);
    }
    let (least, most) = (loads.iter().min(), loads.iter().max());
    assert!(most.zip(least).is_some_and(|(most, least)| most - least <= 1), "cores are even");
}

/// How many replicas each core may keep: an even share, the remainder going to the cores that hold most now.
fn quotas(cores: &[ShardIndex], core_count: u16) -> Vec<u32> {
    let count = usize::from(core_count);
    let mut loads = vec![0u32; count];
    for core in cores {
        if let Some(load) = loads.get_mut(usize::from(core.0)) {
            *load += 1;
        }
    }
    let mut quotas = vec![(cores.len() / count) as u32; count];
    let mut by_load: Vec<usize> = (0..count).collect();
    by_load.sort_by_key(|&core| (std::cmp::Reverse(loads[core]), core));
    by_load[..cores.len() % count].iter().for_each(|&core| quotas[core] += 1);
    quotas
}

/// The brokers for partitions `first..first + count` of a topic below metadata level 9.
///
/// Leaders go round the live brokers from a start that follows from the topic's id. Followers go
/// round the others with a shift that grows with every lap, and skip the racks in use. That favours
/// the first broker of a rack with consecutive ids. Fenced brokers are used only where the live
/// ones do not suffice.
///
/// # Errors
/// Kafka's message when there are not that many brokers.
fn choose_brokers(
    image: &ClusterImage,
    topic: TopicId,
    first: usize,
    count: usize,
    replication_factor: usize,
) -> Result<Vec<Vec<BrokerId>>, TooFewBrokers> {
    let all = candidates(image, replication_factor);
    check_candidates(image, &all, replication_factor)?;
    let (live, fenced): (Vec<_>, Vec<_>) = all.into_iter().partition(|&id| image.is_live(id));
    let start = topic.0.iter().fold(0, |sum, &byte| sum + usize::from(byte));
    let from_live = replication_factor.min(live.len());
    let racks = racks(image, &live);
    Ok((first..first + count)
        .map(|partition| {
            let chosen = spread_over_racks(&racks, start, partition, from_live);
            let mut chosen: Vec<_> = chosen.into_iter().map(|at| live[at]).collect();
            let spare = stripe(fenced.len(), start, partition);
            chosen.extend(spare.take(replication_factor - from_live).map(|at| fenced[at]));
            chosen
        })
        .collect())
}

fn check_candidates(
    image: &ClusterImage,
    all: &[BrokerId],
    replication_factor: usize,
) -> Result<(), TooFewBrokers> {
    if !all.iter().any(|id| image.is_live(*id)) {
        Err(TooFewBrokers::AllFenced)
    } else if replication_factor > all.len() {
        Err(TooFewBrokers::Registered { registered: all.len(), replication_factor })
    } else {
        Ok(())
    }
}

/// Why a partition cannot be placed. Displays as Kafka's message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TooFewBrokers {
    AllFenced,
    Registered { registered: usize, replication_factor: usize },
}

impl fmt::Display for TooFewBrokers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AllFenced => f.write_str("All brokers are currently fenced."),
            Self::Registered { registered, replication_factor } => write!(
                f,
                "The target replication factor of {replication_factor} cannot be reached because \
                 only {registered} broker(s) are registered."
            ),
        }
    }
}

/// Returns the brokers that are not being decommissioned, or all if those do not suffice.
fn candidates(image: &ClusterImage, replication_factor: usize) -> Vec<BrokerId> {
    let all = || image.brokers().map(|broker| broker.id);
    let stay: Vec<_> = all().filter(|id| !BrokerMode::Decommissioning.is_on(image, *id)).collect();
    let suffice = stay.len() >= replication_factor && stay.iter().any(|id| image.is_live(*id));
    if suffice { stay } else { all().collect() }
}

/// Returns the rack of each of `brokers`, numbered densely from 0. No rack counts as one rack.
fn racks(image: &ClusterImage, brokers: &[BrokerId]) -> Vec<usize> {
    let mut numbers = BTreeMap::new();
    let number = |id: &BrokerId| {
        let next = numbers.len();
        *numbers.entry(image.broker(*id).and_then(|it| it.rack.as_deref())).or_insert(next)
    };
    brokers.iter().map(number).collect()
}

/// Returns the indexes of `count` brokers for one partition, from as many of `racks` as possible.
fn spread_over_racks(racks: &[usize], start: usize, partition: usize, count: usize) -> Vec<usize> {
    let mut candidates: Vec<usize> = stripe(racks.len(), start, partition).collect();
    let mut uses = vec![0; racks.len()];
    let choose = |_| {
        // The first of those whose rack has the fewest replicas so far.
        let next = (0..candidates.len()).min_by_key(|&at| uses[racks[candidates[at]]]);
        let chosen = candidates.remove(next.expect("there are enough brokers"));
        uses[racks[chosen]] += 1;
        chosen
    };
    (0..count).map(choose).collect()
}

/// The indexes of all `total` brokers, in the order in which one partition prefers them.
fn stripe(total: usize, start: usize, partition: usize) -> impl Iterator<Item = usize> {
    let shift = move |place: usize| match place {
        0 => 0,
        _ => 1 + (start + partition / total + place - 1) % (total - 1),
    };
    (0..total).map(move |place| (start + partition + shift(place)) % total)
}

#[cfg(test)]
mod tests;
