//! The same log lies in two log directories, as after a copy that was meant to be a move, or a
//! restore. No copy is served that may lack records, and none loses any.

use std::collections::BTreeSet;

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::SEEDS;
use crate::client::{Acks, Client, Failure, ProduceSpec, TopicSpec, batch_of};
use crate::cluster::Cluster;

const PARTITIONS: i32 = 2;

async fn put(client: &mut Client, partition: i32, value: &str) -> Result<i64, Failure> {
    let batch = batch_of(&[value.as_bytes().to_vec()], Codec::None, None);
    client.produce(&ProduceSpec { topic: "orders", partition, acks: Acks::All, batch }).await
}

pub(super) fn put_all(cluster: &mut Cluster, values: &'static [&'static str]) {
    cluster.client(move |mut client| async move {
        for value in values {
            for partition in 0..PARTITIONS {
                put(&mut client, partition, value).await.expect("a good disk");
            }
        }
    });
}

pub(super) fn values_of(cluster: &mut Cluster, partition: i32) -> Vec<String> {
    let fetched = cluster
        .client(move |mut client| async move { client.fetch("orders", partition, 0, 0).await });
    let records = fetched.expect("it is served").records;
    records.into_iter().map(|record| String::from_utf8(record.value).expect("text")).collect()
}

/// The files in a directory.
pub(super) fn files_in(cluster: &Cluster, directory: &str) -> Vec<String> {
    let files = cluster.simulation.files(cluster.broker).into_iter();
    files.filter(|path| path.starts_with(directory)).collect()
}

/// The partition that lives in the second directory.
fn second(cluster: &Cluster) -> i32 {
    let of =
        |partition: &i32| !files_in(cluster, &format!("/second/orders-{partition}/")).is_empty();
    let found: BTreeSet<i32> = (0..PARTITIONS).filter(of).collect();
    assert_eq!(found.len(), 1, "new logs go where the fewest are");
    found.into_iter().next().expect("one")
}

/// A broker of two directories that has lost power, and the partition that lives in the second: two records in its segment, four with
/// the journal.
pub(super) fn lived_in_two(seed: u64) -> (Cluster, i32) {
    let mut cluster = Cluster::new(Options::seed(seed), 2, &["log.dirs=/data,/second"]);
    cluster.start();
    let created = cluster.client(move |mut client| async move {
        client.create_topic(&TopicSpec::durable("orders", PARTITIONS)).await
    });
    created.expect("nothing keeps it from being created");
    put_all(&mut cluster, &["one", "two"]);
    // The stop records the log; what follows only the journal has.
    cluster.stop();
    cluster.start();
    put_all(&mut cluster, &["three", "four"]);
    cluster.crash(CrashKind::Power);
    let partition = second(&cluster);
    (cluster, partition)
}

/// Copies the log from the second directory to the first, and returns the copy's path.
fn copy_to_first(cluster: &mut Cluster, partition: i32) -> String {
    let (host, copy) = (cluster.broker, format!("/data/orders-{partition}/"));
    for path in files_in(cluster, &format!("/second/orders-{partition}/")) {
        let content = cluster.simulation.read_file(host, &path).expect("it is there");
        let name = path.rsplit_once('/').expect("a path").1;
        cluster.simulation.write_file(host, format!("{copy}{name}"), &content).expect("room");
    }
    copy
}

#[test]
fn the_partition_is_offline_while_either_may_be_current() {
    for seed in SEEDS {
        let (mut cluster, partition) = lived_in_two(seed);
        let copy = copy_to_first(&mut cluster, partition);
        let kind = if seed % 2 == 0 { CrashKind::Power } else { CrashKind::Process };
        for shards in [1, 3] {
            cluster.set_shards(shards);
            cluster.start();
            let produced = cluster.client(async move |mut it| put(&mut it, partition, "no").await);
            let code = produced.err().and_then(|failure| failure.code());
            assert_eq!(code, Some(ErrorCode::KAFKA_STORAGE_ERROR), "seed {seed}");
            cluster.crash(kind);
        }
        for path in files_in(&cluster, &copy) {
            cluster.simulation.remove_file(cluster.broker, &path).expect("it is there");
        }
        cluster.start();
        for _ in 0..2 {
            let values = values_of(&mut cluster, partition);
            assert_eq!(values, ["one", "two", "three", "four"], "seed {seed}");
            cluster.restart(kind);
        }
    }
}

#[test]
fn a_copy_that_is_longer_than_the_restored_log_is_not_set_aside() {
    let (mut cluster, partition) = lived_in_two(0);
    cluster.start();
    cluster.stop();
    let read =
        |path: String| Some((cluster.simulation.read_file(cluster.broker, &path).ok()?, path));
    let backup = Vec::from_iter(files_in(&cluster, "/second/").into_iter().filter_map(read));
    cluster.start();
    put_all(&mut cluster, &["five"]);
    cluster.stop();
    let copy = copy_to_first(&mut cluster, partition);
    for path in files_in(&cluster, "/second/") {
        cluster.simulation.remove_file(cluster.broker, &path).expect("it is there");
    }
    for (content, path) in backup {
        cluster.simulation.write_file(cluster.broker, path, &content).expect("room");
    }
    cluster.start();
    let produced = cluster.client(async move |mut it| put(&mut it, partition, "no").await);
    assert!(produced.is_err() && !files_in(&cluster, &copy).is_empty(), "{produced:?}");
}

#[test]
fn a_copy_that_has_never_been_served_is_set_aside() {
    let (mut cluster, partition) = lived_in_two(0);
    cluster.start();
    let copy = copy_to_first(&mut cluster, partition);
    put_all(&mut cluster, &["five"]);
    cluster.stop();
    cluster.start();
    assert_eq!(values_of(&mut cluster, partition), ["one", "two", "three", "four", "five"]);
    assert!(files_in(&cluster, &copy).is_empty());
    assert!(files_in(&cluster, "/data/").iter().any(|path| path.contains("-stray/")));
}
