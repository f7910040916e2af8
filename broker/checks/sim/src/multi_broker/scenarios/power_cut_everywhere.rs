//! All brokers lose power at the same moment. Each acknowledged record was on their disks, so it is
//! there when they start again.

use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, all, assert_equal_replicas, create, put};
use crate::multi_broker::Brokers;

#[test]
fn a_power_cut_of_the_whole_cluster_loses_nothing() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        put(&mut brokers, "two");
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
        brokers.start();
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
        assert_eq!(put(&mut brokers, "three"), 2, "seed {seed}");
        assert_equal_replicas(brokers);
    }
}
