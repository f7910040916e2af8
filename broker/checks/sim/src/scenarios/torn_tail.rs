//! What a power cut leaves behind the last acknowledged record, garbage or half a batch, is cut off; offsets go on where
//! the acknowledged ones ended.

use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, all, create, put};
use crate::cluster::{Cluster, DATA};

#[test]
fn a_torn_tail_is_cut_and_the_log_goes_on() {
    for seed in SEEDS {
        let mut cluster = Cluster::serving(seed);
        create(&mut cluster, "orders");
        assert_eq!(put(&mut cluster, "orders", "one").ok(), Some(0));
        assert_eq!(put(&mut cluster, "orders", "two").ok(), Some(1));
        // From the journal into the segment.
        cluster.restart(CrashKind::Power);
        cluster.crash(CrashKind::Power);
        let path = format!("{DATA}/orders-0/00000000000000000000.log");
        let mut log = cluster.simulation.read_file(cluster.broker, &path).expect("it is there");
        log.extend_from_within(..40 + seed as usize);
        cluster.simulation.write_file(cluster.broker, &path, &log).expect("a good disk");
        cluster.start();
        assert_eq!(all(&mut cluster, "orders"), ["one", "two"]);
        assert_eq!(put(&mut cluster, "orders", "three").ok(), Some(2));
    }
}

#[test]
fn truncated_bytes_are_kept_within_a_bound_unless_they_are_zeros() {
    let mut cluster = Cluster::serving(1);
    create(&mut cluster, "orders");
    put(&mut cluster, "orders", "one").expect("a good disk");
    let path = format!("{DATA}/orders-0/00000000000000000000.log");
    let mut kept_after = |tail: &[u8]| {
        cluster.restart(CrashKind::Power);
        cluster.crash(CrashKind::Power);
        let host = cluster.broker;
        let log = cluster.simulation.read_file(host, &path).expect("it is there");
        cluster.simulation.write_file(host, &path, &[&log, tail].concat()).expect("a good disk");
        cluster.start();
        assert_eq!(all(&mut cluster, "orders"), ["one"]);
        cluster.simulation.disk_view(host).read_files(|path| {
            path.starts_with(&format!("{DATA}/orders-0/")) && path.ends_with(".torn")
        })
    };
    assert_eq!(kept_after(&[0; 5000]), [b""; 0]);
    assert_eq!(kept_after(&[0, 0, 1, 0]), [[0, 0, 1, 0]]);
    let kept = (2..=9).map(|byte| kept_after(&[byte; 100])).last();
    assert_eq!(kept, Some((2..=9).map(|byte| vec![byte; 100]).collect()), "the newest eight");
}
