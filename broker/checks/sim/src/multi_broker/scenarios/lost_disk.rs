//! The leader's disk is lost with everything on it. The broker comes back empty, gets its replicas
//! and its vote again, and then the cluster can miss another one.

use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, all, assert_equal_replicas, create, leader_and_follower, put};
use crate::multi_broker::Brokers;

#[test]
fn a_broker_that_lost_its_disk_comes_back_empty() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.crash(leader, CrashKind::Power);
        brokers.lose_disk(leader);
        brokers.start();
        assert_eq!(put(&mut brokers, "two"), 1, "seed {seed}");
        let (_, follower) = leader_and_follower(&mut brokers);
        brokers.crash(follower, CrashKind::Process);
        assert_eq!(put(&mut brokers, "three"), 2, "seed {seed}");
        assert_eq!(all(&mut brokers), ["one", "two", "three"], "seed {seed}");
        brokers.start();
        assert_equal_replicas(brokers);
    }
}
