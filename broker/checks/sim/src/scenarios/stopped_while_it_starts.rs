//! The broker is asked to end before it is ready: it ends at once and without an error, and the next start has everything.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::{all, create, put};
use crate::cluster::Cluster;

/// Between the times at which the starts are given up.
const STEP: Duration = Duration::from_micros(500);

#[test]
fn a_start_can_be_given_up_at_any_time() {
    let mut cluster = Cluster::serving(7);
    create(&mut cluster, "orders");
    let mut taken = Vec::new();
    let mut given_up = 0;
    for step in 0.. {
        assert_eq!(put(&mut cluster, "orders", "one").ok(), Some(taken.len() as i64));
        taken.push("one");
        // What its journal holds must be recovered by a start that is not given up.
        cluster.crash(CrashKind::Power);
        cluster.boot();
        cluster.simulation.run_for(STEP * step);
        let was_ready = cluster.is_ready();
        cluster.stop();
        assert_eq!(cluster.exit(), Some(Ok(())), "after {:?}", STEP * step);
        cluster.start();
        assert_eq!(all(&mut cluster, "orders"), taken);
        if was_ready {
            break;
        }
        given_up += 1;
    }
    assert!(given_up > 5, "{given_up} starts were given up");
}

/// The very first one, with two log directories.
#[test]
fn a_first_start_can_be_killed_at_any_time() {
    for operation in 0..80 {
        let mut cluster = Cluster::new(Options::seed(operation), 2, &["log.dirs=/data,/second"]);
        let kind = [CrashKind::Process, CrashKind::Power][operation as usize % 2];
        cluster.boot();
        cluster.crash_at(operation, kind);
        cluster.start();
        create(&mut cluster, "orders");
        put(&mut cluster, "orders", "one").expect("a good disk");
        assert_eq!(all(&mut cluster, "orders"), ["one"], "operation {operation}");
    }
}
