//! The leader is killed: another takes over soon, with everything that was acknowledged.

use std::time::Duration;

use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, all, assert_equal_replicas, create, leader_and_follower, put};
use crate::multi_broker::Brokers;

/// From the kill to the next acknowledgement, the client's own pauses included. The leader may have
/// been the active controller, too.
const GAP_MAX: Duration = Duration::from_millis(1_500);

#[test]
fn producers_go_on_when_the_leader_is_killed() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.crash(leader, CrashKind::Process);
        let killed = brokers.simulation.now();
        assert_eq!(put(&mut brokers, "two"), 1, "seed {seed}");
        let gap = brokers.simulation.now() - killed;
        assert!(gap < GAP_MAX, "seed {seed}: {gap:?}");
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
        brokers.start();
        assert_equal_replicas(brokers);
    }
}
