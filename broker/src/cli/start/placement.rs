//! Where the shards run: their number, whether they are pinned, and their moves after the process's
//! cpuset has changed.

use std::fmt;
use std::time::Duration;

use ringlane_config::BrokerConfig;
use ringlane_reactor::{
    Queue, Reactor, ShardId, allowed_cpus, cpu_quota, process_cpus, shards_fitting,
};
use ringlane_tuning::{CpuSet, Root, ShardPlan, Topology};
use tracing::{info, warn};

const SETTING: &str = "ringlane.shards.pinned";

/// The kernel has no notification of a changed affinity.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Debug)]
enum Pinning {
    Pinned,
    Disabled,
    /// A quota of this many CPUs is below the allowed ones, so other containers use them too.
    Shared(f64),
}

impl Pinning {
    fn choose(setting: Option<bool>, quota: Option<f64>, allowed: usize) -> Self {
        match (setting, quota) {
            (Some(false), _) => Self::Disabled,
            (None, Some(quota)) if quota < allowed as f64 => Self::Shared(quota),
            _ => Self::Pinned,
        }
    }
}

/// The CPUs of all shards and of their kernel workers.
#[derive(Clone)]
pub(super) struct Placement {
    pub(super) plan: ShardPlan,
    allowed: Vec<usize>,
    setting: Option<bool>,
    pinning: Pinning,
}

impl Placement {
    /// Places the shards on the CPUs of the calling thread.
    pub(super) fn of(config: &BrokerConfig) -> Self {
        let shards = usize::try_from(config.shards).ok().filter(|shards| *shards > 0);
        Self::read(allowed_cpus(), shards, config.shards_pinned)
    }

    fn read(allowed: Vec<usize>, shards: Option<usize>, setting: Option<bool>) -> Self {
        let topology = Topology::read(&Root::default(), &allowed);
        let shards = shards.unwrap_or_else(|| topology.core_count().min(shards_fitting()));
        let pinning = Pinning::choose(setting, cpu_quota(), allowed.len());
        let mut plan = topology.plan(shards);
        if pinning != Pinning::Pinned {
            plan.worker_cpus.fill(allowed.clone());
        }
        Self { plan, allowed, setting, pinning }
    }

    pub(super) fn shard_count(&self) -> u16 {
        u16::try_from(self.plan.cpus.len()).expect("the setting and an affinity are up to 1024")
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.pinning == Pinning::Pinned
    }

    /// Returns the NUMA node of each shard. Shards that are not pinned have none.
    pub(super) fn nodes(&self) -> Vec<Option<usize>> {
        if self.is_pinned() { self.plan.nodes() } else { Vec::new() }
    }

    fn of_shard(&self, shard: ShardId) -> Affinity {
        let shard = usize::from(shard.0);
        Affinity {
            own: if self.is_pinned() { vec![self.plan.cpus[shard]] } else { self.allowed.clone() },
            workers: self.plan.worker_cpus[shard].clone(),
            process: self.allowed.clone(),
        }
    }

    /// Starts the task that moves this shard whenever the process gets other CPUs.
    pub(super) fn follow_cpuset(&self, reactor: &Reactor) {
        let task = follow(reactor.clone(), self.of_shard(reactor.shard()), self.setting);
        reactor.spawn(Queue::Background, task).detach();
    }
}

/// One line for the log.
impl fmt::Display for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = match self.pinning {
            Pinning::Pinned => return write!(f, "pinned {}", self.plan),
            Pinning::Disabled => format!("{SETTING}=false"),
            Pinning::Shared(quota) => {
                format!("the CPU quota is only {quota}; {SETTING}=true overrides that")
            }
        };
        let (count, cpus) = (self.shard_count(), self.allowed.iter().copied().collect::<CpuSet>());
        let subject = if count == 1 { "shard is" } else { "shards are" };
        write!(f, "{count} {subject} not pinned, and may run on CPU {cpus}, because {reason}")
    }
}

/// The CPUs of one shard and its workers, and those of the process that they were chosen from.
struct Affinity {
    own: Vec<usize>,
    workers: Vec<usize>,
    process: Vec<usize>,
}

impl Affinity {
    /// Before Linux 6.2, any change of a cpuset gives each thread all of its CPUs, even if the
    /// change is undone at once. Any other affinity of the thread is an operator's, and stays.
    fn is_outdated(&self, process: &[usize], thread: &[usize]) -> bool {
        let was_reset = thread == process && thread != self.own;
        !process.is_empty() && (process != self.process || was_reset)
    }
}

/// Each shard computes the same placement for itself, so the shards need not agree on a moment.
async fn follow(reactor: Reactor, mut affinity: Affinity, setting: Option<bool>) {
    let (shard, shards) = (reactor.shard(), usize::from(reactor.shard_count()));
    loop {
        reactor.sleep(POLL_INTERVAL).await;
        let allowed = process_cpus();
        if !affinity.is_outdated(&allowed, &allowed_cpus()) {
            continue;
        }
        let has_changed = allowed != affinity.process;
        let read = move || Placement::read(allowed, Some(shards), setting);
        let placement = reactor.offload(true, read).await;
        affinity = placement.of_shard(shard);
        if let Err(error) = reactor.set_affinity(&affinity.own, &affinity.workers).await {
            warn!("shard {} cannot move to CPU {:?}: {error}", shard.0, affinity.own);
            // Not tried again until the next change.
            affinity.own = allowed_cpus();
        } else if has_changed && shard == ShardId(0) {
            info!("the CPUs of this process have changed: {placement}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_quota_below_the_allowed_cpus_or_the_setting_prevents_pinning() {
        for quota in [None, Some(4.0), Some(8.0)] {
            assert_eq!(Pinning::choose(None, quota, 4), Pinning::Pinned);
            assert_eq!(Pinning::choose(Some(false), quota, 4), Pinning::Disabled);
        }
        assert_eq!(Pinning::choose(None, Some(3.5), 4), Pinning::Shared(3.5));
        assert_eq!(Pinning::choose(Some(true), Some(0.5), 4), Pinning::Pinned);
    }

    #[test]
    fn a_shard_moves_after_a_change_or_a_reset_but_not_after_an_operator_has_moved_it() {
        let pinned = Affinity { own: vec![1], workers: vec![0, 1, 2], process: vec![0, 1, 2] };
        assert!(!pinned.is_outdated(&[0, 1, 2], &[1]));
        assert!(pinned.is_outdated(&[1, 2], &[1]));
        assert!(pinned.is_outdated(&[0, 1, 2], &[0, 1, 2]));
        assert!(!pinned.is_outdated(&[0, 1, 2], &[2]));
        assert!(!pinned.is_outdated(&[], &[1]));
        let unpinned = Affinity { own: vec![0, 1, 2], ..pinned };
        assert!(!unpinned.is_outdated(&[0, 1, 2], &[0, 1, 2]));
    }
}
