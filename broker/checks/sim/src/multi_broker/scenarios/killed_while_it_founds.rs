//! A broker is killed at any disk operation of the very first start of its cluster. The cluster
//! forms all the same.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, DiskFaults, Options};

use super::{all, create, put};
use crate::multi_broker::Brokers;

/// A first start makes fewer disk operations.
const OPERATIONS: std::ops::Range<u64> = 0..150;
/// One in so many is tried.
const STRIDE: usize = 7;
const START_MAX: Duration = Duration::from_secs(10);

#[test]
fn a_cluster_forms_though_a_broker_is_killed_at_any_time() {
    for operation in OPERATIONS.step_by(STRIDE) {
        let mut brokers = Brokers::new(Options::seed(operation), 3);
        brokers.add_directories();
        for node in brokers.nodes() {
            brokers.boot(node);
        }
        let kind = [CrashKind::Process, CrashKind::Power][operation as usize % 2];
        let node = 1 + operation as i32 / 2 % 3;
        brokers.crash_at(node, operation, kind, START_MAX);
        brokers.crash(node, kind);
        brokers.start();
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        assert_eq!(all(&mut brokers), ["one"], "operation {operation}");
    }
}

/// The founder's vote must not reach the disk if the entry with the voters did not.
#[test]
fn a_cluster_forms_after_write_errors_of_its_founder() {
    for seed in 0..16 {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        let host = brokers.member(1).host;
        brokers.boot(1);
        brokers.member_mut(1).may_fail = true;
        brokers.simulation.run_for(Duration::from_millis(200));
        let faults = DiskFaults { write_error_one_in: 2, ..DiskFaults::default() };
        brokers.simulation.set_disk_faults(host, faults);
        (2..=3).for_each(|node| brokers.boot(node));
        brokers.simulation.run_for(Duration::from_secs(1));
        brokers.crash(1, CrashKind::Process);
        brokers.simulation.set_disk_faults(host, DiskFaults::default());
        brokers.start();
    }
}
