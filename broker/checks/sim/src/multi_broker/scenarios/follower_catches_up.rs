//! A follower is killed: the others go on, and it gets what it missed.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{SEEDS, all, assert_equal_replicas, create, leader_and_follower, put, sum_of_metric};
use crate::multi_broker::Brokers;

#[test]
fn a_killed_follower_catches_up() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let (_, follower) = leader_and_follower(&mut brokers);
        brokers.crash(follower, CrashKind::Power);
        put(&mut brokers, "two");
        put(&mut brokers, "three");
        brokers.start();
        assert_eq!(all(&mut brokers), ["one", "two", "three"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn history_is_sent_from_its_file_unless_zero_copy_is_off() {
    for least in [1, -1] {
        let mut brokers = Brokers::new(Options::seed(1), 3);
        brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
        brokers.set("ringlane.tail.bytes=0");
        brokers.set(&format!("ringlane.fetch.zero.copy.min.bytes={least}"));
        brokers.start();
        create(&mut brokers, 3);
        let (_, follower) = leader_and_follower(&mut brokers);
        brokers.crash(follower, CrashKind::Power);
        put(&mut brokers, "one");
        put(&mut brokers, "two");
        // A clean shutdown writes the batches to their file.
        brokers.stop(brokers.nodes().filter(|node| *node != follower));
        brokers.start();
        brokers.simulation.run_for(Duration::from_secs(10));
        let zero_copy = sum_of_metric(&mut brokers, "ringlane_replication_bytes_zero_copy_total");
        let copied = sum_of_metric(&mut brokers, "ringlane_bytes_copied_as_small_total");
        assert_eq!((zero_copy > 0, copied > 0), (least == 1, least == -1));
        assert_eq!(all(&mut brokers), ["one", "two"]);
        assert_equal_replicas(brokers);
    }
}
