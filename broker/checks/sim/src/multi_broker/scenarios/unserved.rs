//! A leader with a disk fault that no replica can replace: the cluster's health names it, and a
//! lowered retention frees a full disk at once.

use std::time::Duration;

use ringlane_client::health::{DescribeFaults, Fault, FaultKind};
use ringlane_reactor::sim::{DiskFaults, Options};

use super::bad_disk::put_large;
use super::quorum_commit::configure;
use super::{SEEDS, TOPIC, create, put};
use crate::multi_broker::{Brokers, balancing};

const A_WHILE: Duration = Duration::from_secs(8);

fn faults(brokers: &mut Brokers) -> Vec<Fault> {
    let ask = async |mut client| balancing::call(&mut client, &DescribeFaults::default()).await;
    brokers.client_of(1, ask).expect("it responds")
}

#[track_caller]
fn assert_unserved(brokers: &mut Brokers, leader: i32, cause: &str) {
    let faults = faults(brokers);
    let fault = faults.first().expect("it is not healthy");
    assert_eq!((fault.kind, fault.node), (FaultKind::FaultyLeader, Some(leader)), "{faults:?}");
    assert!(fault.text.ends_with(cause), "{faults:?}");
    assert_eq!(fault.partitions, [(TOPIC.to_owned(), 0)]);
}

#[test]
fn the_only_replica_on_a_replaced_disk_is_a_fault() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 1);
        put(&mut brokers, "one");
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(faults(&mut brokers), []);
        let leader = brokers.wait_in_sync()[0].leader.expect("a leader");
        brokers.stop([leader]);
        brokers.lose_disk(leader);
        brokers.start();
        brokers.simulation.run_for(A_WHILE);
        assert_unserved(&mut brokers, leader, "with an offline log");
    }
}

#[test]
fn a_full_disk_is_a_fault_until_a_lowered_retention_has_freed_it() {
    for (seed, count) in [(0, 1), (1, 1), (2, 3), (3, 3)] {
        let mut brokers = Brokers::new(Options::seed(seed), count);
        brokers.set("ringlane.disk.reserve.bytes=1048576");
        brokers.start();
        create(&mut brokers, 1);
        put_large(&mut brokers, 400);
        brokers.simulation.run_for(A_WHILE);
        let leader = brokers.wait_in_sync()[0].leader.expect("a leader");
        let host = brokers.member(leader).host;
        let used = brokers.simulation.disk_bytes(host);
        let full =
            DiskFaults { capacity_bytes: used + used / 50, ..brokers.simulation.disk_faults(host) };
        brokers.simulation.set_disk_faults(host, full);
        assert_unserved(&mut brokers, leader, "on a full disk");
        assert_eq!(configure(&mut brokers, &[("retention.bytes", "1")]), Ok(()));
        brokers.simulation.run_for(A_WHILE);
        assert_eq!(faults(&mut brokers), [], "seed {seed}");
        assert_eq!(put(&mut brokers, "more"), 400, "seed {seed}");
    }
}
