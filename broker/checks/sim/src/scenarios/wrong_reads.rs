//! Reads go wrong while a broker recovers from a crash. The files are intact, so the broker serves
//! every acknowledged record, at the latest after its next startup.

use std::ops::Range;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options, ReadFault, Simulation};
use ringlane_wire::ErrorCode;

use super::{all, code, create, put};
use crate::client::batch_of;
use crate::cluster::{Cluster, DATA};
use crate::member::START_MAX;

/// Enough for two segments.
const RECORDS: usize = 12;

fn value(number: usize) -> String {
    format!("{number:01000}")
}

fn produce(cluster: &mut Cluster, numbers: Range<usize>) {
    cluster.client(|mut client| async move {
        for number in numbers {
            client.put("orders", &value(number)).await.expect("a good disk");
        }
    });
}

/// Returns a crashed broker with records before and after its last checkpoint.
fn crashed(kind: CrashKind) -> Cluster {
    let mut cluster = Cluster::new(Options::seed(1), 1, &[]);
    cluster.start();
    create(&mut cluster, "orders");
    produce(&mut cluster, 0..2);
    cluster.stop();
    cluster.start();
    produce(&mut cluster, 2..RECORDS);
    cluster.crash(kind);
    cluster
}

/// Returns the numbers of the records that the running broker serves.
fn served(cluster: &mut Cluster) -> Vec<usize> {
    all(cluster, "orders").iter().map(|value| value.parse().expect("a number")).collect()
}

/// Lets `count` reads in a row go wrong, beginning with each read of a startup in turn.
fn sweep(fault: ReadFault, count: u64, kind: CrashKind) {
    let mut cluster = crashed(kind);
    let before = cluster.simulation.disk_reads(cluster.broker);
    cluster.start();
    let reads = cluster.simulation.disk_reads(cluster.broker) - before;
    assert!(reads > 10, "a recovery reads more than {reads} times");
    let is_whole = |first: &u64| {
        let mut cluster = crashed(kind);
        cluster.simulation.fail_reads(cluster.broker, *first..first + count, fault);
        cluster.boot();
        let has_started = cluster.wait_until_ready();
        cluster.simulation.fail_reads(cluster.broker, 0..0, fault);
        if fault == ReadFault::Short && count == 1 {
            assert!(has_started, "read {first} is repeated: {:?}", cluster.exit());
        } else {
            cluster.restart(kind);
        }
        served(&mut cluster) == Vec::from_iter(0..RECORDS)
    };
    let lossy: Vec<u64> = (0..reads).filter(|first| !is_whole(first)).collect();
    assert_eq!(lossy, [0; 0], "these of {reads} reads have cost records");
}

#[test]
fn a_short_read_goes_unnoticed() {
    sweep(ReadFault::Short, 1, CrashKind::Process);
}

#[test]
fn reads_that_stay_short_destroy_nothing() {
    sweep(ReadFault::Short, 100, CrashKind::Process);
}

#[test]
fn a_read_that_fails_once_destroys_nothing() {
    sweep(ReadFault::Error, 1, CrashKind::Power);
}

#[test]
fn a_read_of_wrong_bytes_destroys_nothing() {
    sweep(ReadFault::Zeros, 1, CrashKind::Power);
}

/// The journal has the batches, so damage in the replayed segment is no torn write.
#[test]
fn a_segment_that_reads_wrongly_after_the_replay_is_not_truncated() {
    let mut cluster = crashed(CrashKind::Power);
    let (host, path) = (cluster.broker, format!("{DATA}/orders-0/00000000000000000000.log"));
    let checkpointed = 2 * batch_of(&[value(0).into_bytes()], Codec::None, None).len();
    let segment = cluster.simulation.read_file(host, &path).expect("it is there");
    cluster.simulation.write_file(host, &path, &segment[..checkpointed]).expect("a good disk");
    cluster.boot();
    let len = |simulation: &Simulation| simulation.read_file(host, &path).map_or(0, |it| it.len());
    assert!(cluster.simulation.run_until(|simulation| len(simulation) > checkpointed, START_MAX));
    cluster.simulation.corrupt(host, &path, checkpointed as u64 + 500).expect("it is replayed");
    assert!(cluster.wait_until_ready());
    assert_eq!(code(put(&mut cluster, "orders", "refused")), Some(ErrorCode::KAFKA_STORAGE_ERROR));
    assert!(len(&cluster.simulation) > checkpointed);
    cluster.restart(CrashKind::Power);
    assert_eq!(served(&mut cluster), Vec::from_iter(0..RECORDS));
}
