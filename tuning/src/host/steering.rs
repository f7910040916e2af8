//! Which CPUs process the packets of a network card's queues, given where shards and interrupts go
//! (kernel: networking/scaling, the suggested configurations of RPS and XPS).

use std::collections::{BTreeMap, BTreeSet};

use super::{Core, Host, Nic, Placement};
use crate::cpu_set::CpuSet;

/// The cores that share a cache and memory.
type Domain = (usize, Option<usize>);

fn domain(core: &Core) -> Domain {
    (core.package, core.node)
}

/// The CPUs of each send queue of a card.
pub(crate) struct SendMap(pub(crate) Vec<CpuSet>);

impl SendMap {
    /// Gives each socket or node its share of the queues, and each core's threads the same queues.
    /// The card's node gets the first, so that a queue's interrupt is on a core that sends on it.
    pub(crate) fn of(host: &Host, nic: &Nic) -> Self {
        let (near, mut by_domain) = (host.near(nic.node), BTreeMap::<_, Vec<&Core>>::new());
        for core in &host.cores {
            let is_far = core.cpus.and(&near).is_empty();
            by_domain.entry((is_far, domain(core))).or_default().push(core);
        }
        let mut queues = vec![Vec::new(); nic.tx_queues];
        let (mut first, mut cores_left, domains) = (0, host.cores.len(), by_domain.len());
        for (number, mut cores) in by_domain.into_values().enumerate() {
            cores.sort_by_key(|core| core.cpus.first());
            let own = if nic.tx_queues < domains {
                let shared = number * nic.tx_queues / domains;
                shared..shared + 1
            } else {
                let (left, for_others) = (nic.tx_queues - first, domains - number - 1);
                first..first + (left * cores.len()).div_ceil(cores_left).min(left - for_others)
            };
            for turn in 0..cores.len().max(own.len()) {
                queues[own.start + turn % own.len()].extend(cores[turn % cores.len()].cpus.iter());
            }
            (first, cores_left) = (own.end, cores_left - cores.len());
        }
        Self(queues.into_iter().map(CpuSet::from_iter).collect())
    }

    /// Returns whether every shard has a queue, and contends for it no more than with `other`.
    pub(crate) fn is_as_good_as(&self, other: &Self, placement: &Placement) -> bool {
        let has_queue = |cpu| self.0.iter().any(|queue| queue.contains(cpu));
        let (own, others) = (self.contention(placement), other.contention(placement));
        placement.shards.iter().all(|shard| has_queue(shard.cpu))
            && own.0 <= others.0
            && own.1 <= others.1
    }

    /// Returns the most shards that send on one queue, and the most domains.
    fn contention(&self, placement: &Placement) -> (usize, usize) {
        self.0.iter().fold((0, 0), |(most_shards, most_domains), queue| {
            let shards = || placement.shards.iter().filter(|shard| queue.contains(shard.cpu));
            let domains: BTreeSet<Domain> = shards().map(|it| (it.package, it.node)).collect();
            (most_shards.max(shards().count()), most_domains.max(domains.len()))
        })
    }
}
