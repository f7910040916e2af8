//! Chooses the CPUs of a broker's shards and of their kernel workers, by physical cores and NUMA
//! nodes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::cpus;
use crate::cpu_set::CpuSet;
use crate::root::Root;

/// With one CPU, a worker that spins in the driver of a hung disk would delay all the others.
const WORKER_CPUS_MIN: usize = 2;

/// Workers copy the shards' buffered writes, so a few spare CPUs cannot serve many shards.
const SHARDS_PER_WORKER_CPU_MAX: usize = 2;

/// The CPUs that a process may use, with their physical cores and NUMA nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topology {
    /// The fastest first, then by number.
    cpus: Vec<Cpu>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Cpu {
    number: usize,
    node: Option<usize>,
    /// How many allowed SMT siblings have a lower number.
    thread: usize,
}

/// Where shards and their kernel workers run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShardPlan {
    /// The CPU of each shard. A CPU appears again if there are more shards than CPUs.
    pub cpus: Vec<usize>,
    /// The CPUs of each shard's kernel workers.
    pub worker_cpus: Vec<Vec<usize>>,
    topology: Topology,
}

impl Topology {
    /// Reads what `/sys` says of the `allowed` CPUs. A CPU that it does not describe counts as a
    /// core.
    pub fn read(root: &Root, allowed: &[usize]) -> Self {
        let mut all = Vec::new();
        for core in cpus::cores(root, &allowed.iter().copied().collect()) {
            let threads = core.cpus.iter().enumerate();
            all.extend(threads.map(|(thread, number)| Cpu { number, node: core.node, thread }));
        }
        all.sort_by_cached_key(|cpu| (Reverse(cpus::capacity(root, cpu.number)), cpu.number));
        Self { cpus: all }
    }

    /// Returns the number of physical cores that have an allowed CPU.
    pub fn core_count(&self) -> usize {
        self.cpus.iter().filter(|cpu| cpu.thread == 0).count()
    }

    /// Places `shards` shards: on physical cores, evenly over the NUMA nodes, then on SMT siblings,
    /// and then on the same CPUs again. The plan is empty if no CPU is allowed.
    pub fn plan(&self, shards: usize) -> ShardPlan {
        let chosen: Vec<Cpu> = self.choose(shards).into_iter().cycle().take(shards).collect();
        let mut of_node = BTreeMap::new();
        let workers = chosen.iter().map(|cpu| {
            of_node.entry(cpu.node).or_insert_with(|| self.worker_cpus(cpu.node, &chosen)).clone()
        });
        ShardPlan {
            worker_cpus: workers.collect(),
            cpus: chosen.iter().map(|cpu| cpu.number).collect(),
            topology: self.clone(),
        }
    }

    /// Returns up to `count` different CPUs, cores before siblings.
    fn choose(&self, count: usize) -> Vec<Cpu> {
        let (mut free, mut chosen) = (self.cpus.clone(), Vec::new());
        let mut on_node = BTreeMap::<Option<usize>, usize>::new();
        while chosen.len() < count {
            let cost = |cpu: &Cpu| (cpu.thread, on_node.get(&cpu.node).copied().unwrap_or(0));
            let Some(best) = (0..free.len()).min_by_key(|at| cost(&free[*at])) else { break };
            *on_node.entry(free[best].node).or_default() += 1;
            chosen.push(free.remove(best));
        }
        chosen.sort_by_key(|cpu| (cpu.thread, cpu.number));
        chosen
    }

    /// Returns the first of these that is large enough: the node's CPUs without a shard, all of
    /// the node's CPUs, all CPUs. Without a known node it is the last.
    fn worker_cpus(&self, node: Option<usize>, shards: &[Cpu]) -> Vec<usize> {
        let near: Vec<Cpu> = self.cpus.iter().copied().filter(|cpu| cpu.node == node).collect();
        let spare: Vec<Cpu> = near.iter().copied().filter(|cpu| !shards.contains(cpu)).collect();
        let served = shards.iter().filter(|cpu| cpu.node == node).count();
        let needed = served.div_ceil(SHARDS_PER_WORKER_CPU_MAX).max(WORKER_CPUS_MIN);
        let cpus = if node.is_none() || near.len() < WORKER_CPUS_MIN {
            &self.cpus
        } else if spare.len() < needed {
            &near
        } else {
            &spare
        };
        cpus.iter().map(|cpu| cpu.number).collect::<CpuSet>().iter().collect()
    }
}

impl ShardPlan {
    /// Returns the NUMA node of each shard, where it is known.
    pub fn nodes(&self) -> Vec<Option<usize>> {
        let node = |number: &usize| self.topology.cpus.iter().find(|it| it.number == *number)?.node;
        self.cpus.iter().map(node).collect()
    }

    /// Returns whether every allowed CPU has exactly one shard.
    pub fn is_one_per_cpu(&self) -> bool {
        self.cpus.len() == self.topology.cpus.len()
    }
}

/// One line for the log.
impl fmt::Display for ShardPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpus: CpuSet = self.cpus.iter().copied().collect();
        let workers: CpuSet = self.worker_cpus.iter().flatten().copied().collect();
        let allowed = &self.topology.cpus;
        let nodes: BTreeSet<_> = allowed.iter().map(|cpu| cpu.node).collect();
        write!(
            f,
            "{} on CPU {cpus}, kernel workers on CPU {workers}; \
             this process may use {} of {} in {}",
            counted(self.cpus.len(), "shard"),
            counted(allowed.len(), "CPU"),
            counted(self.topology.core_count(), "physical core"),
            counted(nodes.len(), "NUMA node"),
        )
    }
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
