//! No partition has two owners (KIP-848).
//!
//! A member that was removed does not know it at once, so what it believes proves nothing. But an
//! accepted commit is replicated, and so proves that the member belonged to the group when it sent
//! the commit. The periods from an assignment to such a commit must not overlap.

use std::collections::BTreeMap;

use super::{MEMBER_COUNT, PARTITION_COUNT};

/// Times are positions in the order of events.
#[derive(Default)]
pub(super) struct Ownership {
    now: u64,
    /// Each process's partitions, and since when it has them.
    held: [BTreeMap<i32, u64>; MEMBER_COUNT],
    /// The end of each proven period, by partition and start.
    proven: BTreeMap<i32, BTreeMap<u64, u64>>,
    /// Whether each process's partitions were confirmed after the last fault.
    is_final: [bool; MEMBER_COUNT],
    has_converged: bool,
}

impl Ownership {
    /// Notes what a process believes to own from now on, and returns the time.
    pub(super) fn set(&mut self, process: usize, partitions: &[i32]) -> u64 {
        self.now += 1;
        let old = &self.held[process];
        let new = partitions.iter().map(|it| (*it, *old.get(it).unwrap_or(&self.now))).collect();
        self.is_final[process] &= *old == new;
        self.held[process] = new;
        self.now
    }

    /// A commit that the process sent at `sent` was accepted.
    pub(super) fn confirm(&mut self, process: usize, sent: u64, is_final: bool) {
        for (partition, since) in &self.held[process] {
            let periods = self.proven.entry(*partition).or_default();
            let other = periods.range(..=sent).find(|(from, to)| *from != since && *to >= since);
            assert!(
                other.is_none(),
                "mixed group: partition {partition} had two owners: process {process} during \
                 {since}..={sent}, and another during {other:?}"
            );
            periods.insert(*since, sent);
        }
        self.is_final[process] = is_final;
        let mut all: Vec<i32> = self.held.iter().flat_map(BTreeMap::keys).copied().collect();
        all.sort_unstable();
        self.has_converged |=
            !self.is_final.contains(&false) && all.into_iter().eq(0..PARTITION_COUNT);
    }

    /// Returns whether every process has had a partition, and every partition an owner, at once.
    pub(super) fn has_converged(&self) -> bool {
        self.has_converged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic = "two owners"]
    fn a_commit_after_another_members_assignment_is_found() {
        let mut ownership = Ownership::default();
        for process in [0, 1, 0] {
            let now = ownership.set(process, &[3]);
            ownership.confirm(process, now, false);
        }
    }
}
