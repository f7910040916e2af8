//! Which brokers a broker watches, and whose exits it reports. Brokers form a ring in order of
//! `node.id`, and each watches those before it. It looks past those that are fenced or that it
//! cannot reach, so the exit of a whole rack is seen, too.

use ringlane_controller::{BrokerId, ClusterImage};
use ringlane_sorted::SortedSet;

/// So many working brokers watch each broker.
const WATCHERS: usize = 5;

/// So many of them report an exit at once. The others do later, because the first ones may hang.
const FIRST_REPORTERS: usize = 3;

/// The brokers before one broker, the nearest first, each with whether it is live and reachable.
pub(super) struct Neighbours(Vec<(BrokerId, bool)>);

impl Neighbours {
    pub(super) fn of(
        own: BrokerId,
        image: &ClusterImage,
        unreachable: &SortedSet<BrokerId>,
    ) -> Self {
        let all = Vec::from_iter(image.brokers().map(|broker| broker.id));
        Self::among(own, &all, |id| image.is_live(id) && !unreachable.contains(&id))
    }

    fn among(own: BrokerId, all: &[BrokerId], works: impl Fn(BrokerId) -> bool) -> Self {
        let (lower, higher) = all.split_at(all.partition_point(|id| *id < own));
        let (mut found, mut working) = (Vec::new(), 0);
        for &id in lower.iter().rev().chain(higher.iter().rev()).filter(|id| **id != own) {
            if working == WATCHERS {
                break;
            }
            working += usize::from(works(id));
            found.push((id, works(id)));
        }
        Self(found)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = BrokerId> {
        self.0.iter().map(|(id, _)| *id)
    }

    /// Returns those that can confirm an exit.
    pub(super) fn working(&self) -> impl Iterator<Item = BrokerId> {
        self.0.iter().filter(|(_, works)| *works).map(|(id, _)| *id)
    }

    /// Returns whether it is this broker's turn to report the exit of `broker`. One that is not
    /// live itself has no place in the ring, and only helps out in a small cluster.
    pub(super) fn must_report(&self, broker: BrokerId, is_live: bool, is_overdue: bool) -> bool {
        let Some(place) = self.0.iter().position(|(id, _)| *id == broker) else { return false };
        let nearer = self.0[..place].iter().filter(|(_, works)| *works).count();
        if !is_live {
            return self.working().count() < FIRST_REPORTERS;
        }
        is_overdue || nearer < FIRST_REPORTERS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(own: i32, count: i32, down: &[i32]) -> Neighbours {
        let all = Vec::from_iter((1..=count).map(BrokerId));
        Neighbours::among(BrokerId(own), &all, |id| !down.contains(&id.0))
    }

    #[test]
    fn a_broker_watches_five_working_brokers_and_all_in_between() {
        let watched = |own, count, down| Vec::from_iter(of(own, count, down).all().map(|id| id.0));
        assert_eq!(watched(3, 100, &[]), [2, 1, 100, 99, 98]);
        assert_eq!(watched(50, 100, &[49, 47, 20]), [49, 48, 47, 46, 45, 44, 43]);
        assert_eq!(watched(2, 3, &[3]), [1, 3]);
    }

    #[test]
    fn three_brokers_report_at_once_and_five_in_the_end_however_many_exit() {
        let down = Vec::from_iter((90..=100).chain(2..=9));
        let reporters =
            |victim, is_overdue| {
                let up = (1..=100).filter(|own| !down.contains(own));
                Vec::from_iter(up.filter(|own| {
                    of(*own, 100, &down).must_report(BrokerId(victim), true, is_overdue)
                }))
            };
        assert_eq!(reporters(90, false), [1, 10, 11]);
        assert_eq!(reporters(90, true), [1, 10, 11, 12, 13]);
        assert_eq!(reporters(2, false), [10, 11, 12]);
    }
}
