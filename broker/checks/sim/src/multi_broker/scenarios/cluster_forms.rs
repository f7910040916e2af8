//! Three empty brokers find each other, and all know the same cluster.

use std::time::Duration;

use ringlane_reactor::sim::Options;

use super::{SEEDS, all, assert_equal_replicas, create, put};
use crate::multi_broker::Brokers;

/// From their start until they serve.
const START_MAX: Duration = Duration::from_secs(3);

#[test]
fn three_brokers_form_a_cluster() {
    for seed in SEEDS {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        brokers.start();
        let took = brokers.simulation.now().as_nanos();
        assert!(Duration::from_nanos(took) < START_MAX, "seed {seed}: {took} ns");
        create(&mut brokers, 3);
        assert_eq!(put(&mut brokers, "one"), 0);
        assert_eq!(all(&mut brokers), ["one"]);
        let partitions = brokers.wait_in_sync();
        let mut replicas = partitions[0].replicas.clone();
        replicas.sort_unstable();
        assert_eq!(replicas, [1, 2, 3], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

/// Slow syncs and late votes make the founder's campaign overlap its first election.
#[test]
fn a_cluster_forms_on_slow_disks() {
    for seed in 0..40 {
        let mut options = Options::seed(seed);
        options.disk.latency_max = Duration::from_millis(20);
        options.network.slow_one_in = 20;
        options.network.slow_max = Duration::from_millis(100);
        Brokers::new(options, 3).start();
    }
}
