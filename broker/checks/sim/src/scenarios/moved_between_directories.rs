//! A log moves to the other log directory of its broker while a producer writes to it (KIP-113).
//! The broker dies at any disk operation on the way: the next start finds one log, with every
//! record that was acknowledged.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::balance::SetCore;
use ringlane_client::manage::Call;
use ringlane_reactor::sim::{CrashKind, Options, Simulation};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::ManageRequest;

use super::{all, create, put};
use crate::client::{Client, Failure, admin, decode};
use crate::cluster::{BROKER, Cluster};

const DIRECTORIES: [&str; 2] = ["/data", "/second"];

/// The log has so many at first.
const RECORDS: usize = 12;

/// The value of a record: some fill a segment.
fn value(number: usize) -> String {
    format!("{number}-{}", "x".repeat(1500))
}

/// The directories that have something of the log.
fn directories(cluster: &Cluster) -> BTreeSet<String> {
    let files = cluster.simulation.files(cluster.broker).into_iter();
    let of_log = files.filter_map(|path| {
        let (directory, rest) = path.strip_prefix('/')?.split_once('/')?;
        rest.starts_with("orders-0").then(|| format!("/{directory}"))
    });
    of_log.collect()
}

/// A broker of two directories whose log has some segments, and where that is and is not.
fn serving(seed: u64) -> (Cluster, &'static str, &'static str) {
    serving_with(seed, &["log.dirs=/data,/second"])
}

fn serving_with(seed: u64, settings: &[&str]) -> (Cluster, &'static str, &'static str) {
    let settings = [settings, &["log.segment.delete.delay.ms=0"]].concat();
    let mut cluster = Cluster::new(Options::seed(seed), 2, &settings);
    cluster.start();
    create(&mut cluster, "orders");
    cluster.client(|mut client| async move {
        for number in 0..RECORDS {
            client.put("orders", &value(number)).await.expect("a good disk");
        }
    });
    let first = directories(&cluster).contains(DIRECTORIES[0]);
    let [from, to] = if first { DIRECTORIES } else { [DIRECTORIES[1], DIRECTORIES[0]] };
    (cluster, from, to)
}

/// Produces for as long as the broker lives. Returns how many records were acknowledged.
fn produce(cluster: &mut Cluster) -> Rc<Cell<usize>> {
    let (host, acknowledged) = (cluster.client_host(), Rc::new(Cell::new(RECORDS)));
    let told = acknowledged.clone();
    cluster.spawn(host, move |reactor| {
        let (mut client, told) = (Client::new(&reactor, BROKER), told.clone());
        async move {
            while client.put("orders", &value(told.get())).await.is_ok() {
                told.set(told.get() + 1);
                client.reactor().sleep(Duration::from_millis(5)).await;
            }
        }
    });
    acknowledged
}

/// Reads the whole log again and again, for as long as the broker lives.
fn consume(cluster: &mut Cluster) {
    let host = cluster.client_host();
    cluster.spawn(host, move |reactor| {
        let mut client = Client::new(&reactor, BROKER);
        async move {
            loop {
                match client.all("orders").await {
                    Ok(_) => {}
                    // The broker stops.
                    Err(Failure::Io(_) | Failure::Code(ErrorCode::NOT_LEADER_OR_FOLLOWER)) => {
                        return;
                    }
                    Err(Failure::Code(code)) => panic!("a consumer is told {code}"),
                }
            }
        }
    });
}

fn move_to(cluster: &mut Cluster, directory: &'static str) {
    let moved = cluster
        .client(move |mut client| async move { client.move_log("orders", 0, directory).await });
    moved.expect("it can move");
}

/// The log has all acknowledged records, and perhaps the one that was on its way.
fn assert_whole(cluster: &mut Cluster, acknowledged: usize) -> usize {
    let found = all(cluster, "orders");
    assert!(found.len() >= acknowledged, "{} of {acknowledged}", found.len());
    assert!(found.len() <= acknowledged + 1, "{} of {acknowledged}", found.len());
    assert!(found.iter().enumerate().all(|(number, found)| *found == value(number)));
    found.len()
}

/// Returns whether the broker died before the move had ended. With one seed, each operation is the
/// same in all scenarios.
fn story(operation: u64, kind: CrashKind) -> bool {
    let (mut cluster, from, to) = serving(1);
    let acknowledged = produce(&mut cluster);
    move_to(&mut cluster, to);
    cluster.crash_at(operation, kind);
    let is_moving = directories(&cluster).contains(from);
    cluster.start();
    let found = assert_whole(&mut cluster, acknowledged.get());
    put(&mut cluster, "orders", &*value(found).leak()).expect("a good disk");
    cluster.simulation.run_for(Duration::from_secs(3));
    assert_eq!(directories(&cluster), BTreeSet::from([to.to_owned()]), "the move went on");
    cluster.restart(kind);
    assert_whole(&mut cluster, found + 1);
    is_moving
}

#[test]
fn a_crash_leaves_one_whole_log() {
    let mut operation = 0;
    while story(operation, CrashKind::Power) {
        if operation % 4 == 0 {
            story(operation, CrashKind::Process);
        }
        operation += 1;
    }
    assert!(operation > 50, "the move takes {operation} operations");
}

#[test]
fn a_log_moves_while_it_is_written_and_read() {
    let (mut cluster, from, to) = serving(1);
    let acknowledged = produce(&mut cluster);
    consume(&mut cluster);
    for directory in [to, from, to] {
        let before = acknowledged.get();
        move_to(&mut cluster, directory);
        cluster.simulation.run_for(Duration::from_secs(2));
        assert_eq!(directories(&cluster), BTreeSet::from([directory.to_owned()]));
        assert!(acknowledged.get() > before + 100, "the producer went on");
        let read = all(&mut cluster, "orders");
        assert!(read.iter().enumerate().all(|(number, found)| *found == value(number)));
    }
    cluster.stop();
    cluster.start();
    assert_whole(&mut cluster, acknowledged.get());
}

#[test]
fn a_log_moves_no_faster_than_it_may() {
    let rate = "replica.alter.log.dirs.io.max.bytes.per.second=2000";
    let (mut cluster, from, to) = serving_with(1, &["log.dirs=/data,/second", rate]);
    move_to(&mut cluster, to);
    // The one shard that copies has all of the rate, and the log has more than 18,000 bytes.
    cluster.simulation.run_for(Duration::from_secs(6));
    assert!(directories(&cluster).contains(from));
    cluster.simulation.run_for(Duration::from_secs(6));
    assert_eq!(directories(&cluster), BTreeSet::from([to.to_owned()]));
}

#[test]
fn a_move_goes_on_after_a_restart_and_on_another_core() {
    let rate = "replica.alter.log.dirs.io.max.bytes.per.second=2000";
    let (mut cluster, from, to) = serving_with(1, &["log.dirs=/data,/second", rate]);
    move_to(&mut cluster, to);
    cluster.stop();
    cluster.start();
    cluster.simulation.run_for(Duration::from_secs(2));
    cluster.client(async |mut client| {
        let set_core = SetCore { topic: "orders".into(), partition: 0, broker: 1, core: 1 };
        let body = serde_json::to_vec(&set_core).expect("a call is JSON");
        let request = ManageRequest { name: SetCore::NAME, body: &body };
        let frame = client.ask(&request).await.expect("a broker that serves");
        assert_eq!(decode::<ManageRequest<'_>>(&frame).error_code, ErrorCode::NONE);
    });
    assert!(directories(&cluster).contains(from));
    cluster.simulation.run_for(Duration::from_secs(15));
    assert_eq!(directories(&cluster), BTreeSet::from([to.to_owned()]));
    assert_whole(&mut cluster, RECORDS);
    let files = cluster.simulation.files(cluster.broker);
    assert!(!files.iter().any(|path| path.ends_with("replica-moves")), "no move is left");
}

/// Until the copy is complete, the move ends, and the log stays where it is.
#[test]
fn a_target_that_fails_leaves_the_log_as_it_was() {
    // Small segments make the copy long in every seed. The loop ends when the copy is complete.
    for operation in (0..400).step_by(4) {
        let settings = ["log.dirs=/data,/second", "log.segment.bytes=4096"];
        let (mut cluster, from, to) = serving_with(operation, &settings);
        assert_eq!((from, to), ("/data", "/second"), "the controller's data is in the first");
        let acknowledged = produce(&mut cluster);
        move_to(&mut cluster, to);
        let host = cluster.broker;
        let end = cluster.simulation.disk_operations(host) + operation;
        let limit = Duration::from_secs(5);
        let has_come = |simulation: &Simulation| simulation.disk_operations(host) >= end;
        cluster.simulation.run_until(has_come, limit);
        let is_marker = |path: &String| {
            path.starts_with("/second/orders-0") && path.ends_with("/partition.metadata")
        };
        if cluster.simulation.files(host).iter().any(is_marker) {
            return assert!(operation >= 48, "the copy is complete at {operation} already");
        }
        cluster.simulation.fail_directory(host, to).expect("it is there");
        let before = acknowledged.get();
        cluster.simulation.run_for(Duration::from_secs(1));
        assert!(acknowledged.get() > before + 10, "the producer goes on at {operation}");
        cluster.crash(CrashKind::Power);
        cluster.simulation.repair_directories(host);
        cluster.start();
        assert_whole(&mut cluster, acknowledged.get());
        assert_eq!(directories(&cluster), BTreeSet::from([from.to_owned()]));
    }
}

#[test]
fn a_move_back_and_a_deletion_end_a_move() {
    for operation in (0..60).step_by(4) {
        let (mut cluster, from, to) = serving(operation);
        let acknowledged = produce(&mut cluster);
        let host = cluster.broker;
        for is_deleted in [false, true] {
            move_to(&mut cluster, to);
            let end = cluster.simulation.disk_operations(host) + 2 * operation;
            let limit = Duration::from_secs(5);
            let has_come = |simulation: &Simulation| simulation.disk_operations(host) >= end;
            cluster.simulation.run_until(has_come, limit);
            if is_deleted {
                let deleted =
                    cluster.client(|mut client| async move { client.delete_topic("orders").await });
                deleted.expect("it is there");
            } else {
                move_to(&mut cluster, from);
            }
            cluster.simulation.run_for(Duration::from_secs(1));
            let expected = if is_deleted { None } else { Some(from.to_owned()) };
            assert_eq!(directories(&cluster), expected.into_iter().collect(), "{operation}");
            if !is_deleted {
                // The producer goes on while the fetch response travels.
                let before_read = acknowledged.get();
                assert!(all(&mut cluster, "orders").len() >= before_read);
            }
        }
        create(&mut cluster, "orders");
        assert_eq!(all(&mut cluster, "orders"), [""; 0]);
    }
}

#[test]
fn a_copy_that_waits_for_a_missing_directory_keeps_its_log_start() {
    let (mut cluster, from, to) = serving_with(1, &["log.dirs=/data,/second,/third"]);
    assert_eq!((from, to), ("/data", "/second"));
    let deleted =
        cluster.client(async |mut client| admin::delete_records(&mut client, "orders", 0, 1).await);
    assert_eq!(deleted.ok(), Some(1));
    move_to(&mut cluster, to);
    let host = cluster.broker;
    let has_left = |simulation: &Simulation| {
        !simulation.files(host).iter().any(|path| path.starts_with("/data/orders-0/"))
    };
    assert!(cluster.simulation.run_until(has_left, Duration::from_secs(2)));
    cluster.crash(CrashKind::Process);
    cluster.simulation.fail_directory(host, "/third").expect("it is there");
    cluster.start();
    cluster.stop();
    cluster.simulation.repair_directories(host);
    cluster.start();
    let start = cluster.client(async |mut client| client.start_offset("orders", 0).await);
    assert_eq!(start.ok(), Some(1));
}

#[test]
fn a_log_stays_online_when_the_last_rename_of_its_move_fails() {
    let (mut cluster, from, to) = serving(1);
    move_to(&mut cluster, to);
    let host = cluster.broker;
    let is_copied = |simulation: &Simulation| {
        simulation.files(host).iter().any(|path| path.ends_with("-future/partition.metadata"))
    };
    assert!(cluster.simulation.run_until(is_copied, Duration::from_secs(2)));
    cluster.simulation.seal(host, to).expect("it is there");
    cluster.simulation.run_for(Duration::from_secs(2));
    put(&mut cluster, "orders", &*value(RECORDS).leak()).expect("the old directory works");
    cluster.simulation.repair_directories(host);
    cluster.restart(CrashKind::Power);
    assert_eq!(directories(&cluster), BTreeSet::from([from.to_owned()]));
    assert_whole(&mut cluster, RECORDS + 1);
}
