//! The log directories that each core prefers: those on its NUMA node, and among these one home, so
//! that its shard commits to one journal.

use std::sync::Arc;

/// With fewer cores for each directory, homes would leave some directories idle.
const CORES_PER_HOME_MIN: usize = 2;

/// The NUMA nodes of the shards and of the drives below `log.dirs`, as far as they are known.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct NumaNodes {
    pub(crate) shards: Arc<[Option<usize>]>,
    pub(crate) directories: Arc<[Option<usize>]>,
}

impl NumaNodes {
    /// Returns the directories on the node of `core`, or all if that node has none.
    fn near(&self, core: usize, directories: usize) -> Vec<usize> {
        let node = self.shards.get(core).filter(|node| node.is_some());
        let is_local = |at: &usize| node.is_some() && self.directories.get(*at) == node;
        let local: Vec<usize> = (0..directories).filter(is_local).collect();
        if local.is_empty() { (0..directories).collect() } else { local }
    }
}

/// See the module. Directories are indexes into `log.dirs`.
pub(crate) struct Homes {
    cores: Vec<Preference>,
    /// How many more logs than another a preferred directory may always have. A topic's replicas
    /// come in the order of their cores, so one directory may get its share before the others.
    slack: usize,
}

struct Preference {
    near: Vec<usize>,
    home: Option<usize>,
}

impl Homes {
    pub(crate) fn new(nodes: &NumaNodes, core_count: usize, directories: usize) -> Self {
        let all: Vec<_> = (0..core_count).map(|core| nodes.near(core, directories)).collect();
        let preference = |(core, near): (usize, &Vec<usize>)| {
            let peers = |cores: &[Vec<usize>]| cores.iter().filter(|other| *other == near).count();
            let is_only_local = near.len() == 1 && directories > 1;
            let has_home = is_only_local || peers(&all) / near.len() >= CORES_PER_HOME_MIN;
            let home = has_home.then(|| near[peers(&all[..core]) % near.len()]);
            Preference { near: near.clone(), home }
        };
        let cores: Vec<Preference> = all.iter().enumerate().map(preference).collect();
        let residents = |at| cores.iter().filter(|core| core.home == Some(at)).count();
        let slack = (0..directories).map(residents).min().unwrap_or(0).max(CORES_PER_HOME_MIN);
        Self { cores, slack }
    }

    pub(crate) fn of(&self, core: usize) -> Option<usize> {
        self.cores.get(core)?.home
    }

    /// Narrows `candidates`, each with its number of logs, to the home of `core`, or else to its
    /// NUMA node. A directory with a quarter more logs than another is not preferred.
    pub(super) fn narrow(&self, core: usize, candidates: &mut Vec<(usize, usize)>) {
        let fewest = candidates.iter().map(|(_, logs)| *logs).min();
        let (Some(core), Some(fewest)) = (self.cores.get(core), fewest) else { return };
        let logs_max = fewest + (fewest / 4).max(self.slack);
        for preferred in [core.home.as_slice(), &core.near] {
            let fits = |(at, logs): &(usize, usize)| preferred.contains(at) && *logs < logs_max;
            if candidates.iter().any(fits) {
                return candidates.retain(fits);
            }
        }
    }
}
