//! DescribeLogDirs: what is asked for, and where it lies. AlterReplicaLogDirs: logs move, or the
//! answer says why not.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use ringlane_wire::ErrorCode;
use ringlane_wire::messages as m;
use ringlane_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ringlane_wire::messages::describe_log_dirs::DescribableLogDirTopic;

use super::topic_partitions::{broker_with_topics, create_topics};
use crate::support::broker::Directory;
use crate::support::raw::{Raw, ask};

type Partitions = BTreeSet<(String, i32)>;

/// A directory of the answer.
struct Described {
    error_code: ErrorCode,
    log_dir: String,
    partitions: Partitions,
    total_bytes: i64,
    usable_bytes: i64,
}

fn describe(
    connection: &mut Raw,
    version: i16,
    topics: Option<&[(&str, &[i32])]>,
) -> Vec<Described> {
    let topics = topics.map(|topics| {
        let topics = topics.iter();
        topics
            .map(|&(topic, partitions)| DescribableLogDirTopic {
                topic,
                partitions: partitions.to_vec(),
            })
            .collect()
    });
    let request = m::DescribeLogDirsRequest { topics };
    ask(connection, version, &request, |answer| {
        assert_eq!(answer.error_code, ErrorCode::NONE);
        let described = answer.results.iter().map(|result| {
            let partitions = result.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|partition| {
                    assert_eq!((partition.offset_lag, partition.is_future_key), (0, false));
                    (topic.name.to_owned(), partition.partition_index)
                })
            });
            Described {
                error_code: result.error_code,
                log_dir: result.log_dir.to_owned(),
                partitions: partitions.collect(),
                total_bytes: result.total_bytes,
                usable_bytes: result.usable_bytes,
            }
        });
        described.collect()
    })
}

/// The partitions whose logs are in a directory.
fn within(directory: &Path) -> Partitions {
    let names = fs::read_dir(directory).expect("it is there");
    let names = names.filter_map(|entry| entry.expect("a name").file_name().into_string().ok());
    let partition = |name: String| {
        let (topic, index) = name.rsplit_once('-')?;
        let is_ours = ["a", "b"].contains(&topic);
        is_ours.then_some((topic.to_owned(), index.parse().ok()?))
    };
    names.filter_map(partition).collect()
}

#[test]
fn directories_are_described_with_the_logs_that_were_asked_for() {
    let disks = Directory::new();
    let paths = ["one", "two"].map(|name| disks.path(name));
    let log_dirs = format!("log.dirs={},{}", paths[0].display(), paths[1].display());
    let settings = [&*log_dirs, "ringlane.shards=2"];
    let (_broker, mut connection) = broker_with_topics(&settings, &[("a", 3), ("b", 3)]);

    let all = describe(&mut connection, 5, None);
    for (path, described) in paths.iter().zip(&all) {
        assert_eq!(
            (described.error_code, Path::new(&described.log_dir)),
            (ErrorCode::NONE, &**path)
        );
        assert_eq!(described.partitions, within(path));
        assert_eq!(described.partitions.len(), 3);
        assert!(0 < described.usable_bytes && described.usable_bytes < described.total_bytes);
    }
    let asked = |connection: &mut Raw, topics| -> Partitions {
        describe(connection, 5, Some(topics)).into_iter().flat_map(|one| one.partitions).collect()
    };
    assert_eq!(asked(&mut connection, &[]), BTreeSet::new());
    let some = asked(&mut connection, &[("b", &[0, 2, 7]), ("c", &[0])]);
    assert_eq!(some, BTreeSet::from([("b".to_owned(), 0), ("b".to_owned(), 2)]));
    // KIP-827: older versions do not say how large the volume is.
    assert_eq!(describe(&mut connection, 3, None)[0].total_bytes, -1);
}

/// Asks to move partitions of one topic to the directory `path`; what is said of each.
fn alter(
    connection: &mut Raw,
    path: &Path,
    topic: &str,
    partitions: &[i32],
) -> Vec<(i32, ErrorCode)> {
    let topics = vec![AlterReplicaLogDirTopic { name: topic, partitions: partitions.to_vec() }];
    let path = path.to_str().expect("text");
    let request = m::AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path, topics }] };
    ask(connection, 2, &request, |answer| {
        assert_eq!(answer.results[0].topic_name, topic);
        let partitions = answer.results[0].partitions.iter();
        partitions.map(|partition| (partition.partition_index, partition.error_code)).collect()
    })
}

#[test]
fn a_log_moves_to_the_directory_that_is_asked_for() {
    let disks = Directory::new();
    let paths = ["one", "two"].map(|name| disks.path(name));
    let log_dirs = format!("log.dirs={},{}", paths[0].display(), paths[1].display());
    let (_broker, mut connection) = broker_with_topics(&[&*log_dirs], &[("a", 3)]);

    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let to = |path: &Path, topic: &str, partition: i32, connection: &mut Raw| {
        alter(connection, path, topic, &[partition])[0].1
    };
    assert_eq!(to(&disks.path("three"), "a", 0, &mut connection), ErrorCode::LOG_DIR_NOT_FOUND);
    assert_eq!(to(Path::new("one"), "a", 0, &mut connection), ErrorCode::LOG_DIR_NOT_FOUND);
    assert_eq!(to(&paths[1], "a", 7, &mut connection), unknown);
    assert_eq!(to(&paths[1], "a", -1, &mut connection), unknown);
    let long = "t".repeat(249);
    assert_eq!(to(&paths[1], &long, 0, &mut connection), ErrorCode::INVALID_TOPIC_EXCEPTION);

    let none = ErrorCode::NONE;
    let all = alter(&mut connection, &paths[1], "a", &[2, 0, 1]);
    assert_eq!(all, [(2, none), (0, none), (1, none)]);
    let deadline = Instant::now() + Duration::from_secs(30);
    while within(&paths[1]).len() < 3 || !within(&paths[0]).is_empty() {
        assert!(Instant::now() < deadline, "the logs do not move");
        std::thread::sleep(Duration::from_millis(10));
    }

    // A log that is not here yet is created where it was asked for.
    let asked = alter(&mut connection, &paths[1], "b", &[0, 1, 2]);
    assert_eq!(asked, [(0, unknown), (1, unknown), (2, unknown)]);
    create_topics(&mut connection, &[("b", 4)]);
    let named = |partitions: &[i32]| -> Partitions {
        partitions.iter().map(|partition| ("b".to_owned(), *partition)).collect()
    };
    assert_eq!(within(&paths[0]), named(&[3]));
    assert!(within(&paths[1]).is_superset(&named(&[0, 1, 2])));
}
