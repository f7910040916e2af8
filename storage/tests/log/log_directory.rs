//! Tests the data directory: its owner, its files, and what a clean stop leaves.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::{Offset, PartitionIndex};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_reactor::{Queue, Reactor};
use ringlane_storage::{LogDirectory, StorageError, read_high_watermarks, write_high_watermarks};

const DATA: &str = "/data";

#[test]
fn a_directory_has_one_holder_and_keeps_its_identity() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let open = async |node, cluster| {
            LogDirectory::open(&reactor, Path::new(DATA), node, cluster).await
        };
        let directory = open(1, None).await.unwrap();
        let meta = directory.meta().clone();
        let second = open(1, None).await.err().unwrap();
        assert!(matches!(second, StorageError::InUse(_)) && second.to_string().contains("in use"));
        drop(directory);
        let directory = open(1, Some(&meta.cluster_id)).await.unwrap();
        assert_eq!(*directory.meta(), meta);
        drop(directory);
        let other = open(2, None).await.err().unwrap();
        assert!(matches!(&other, StorageError::Foreign { .. }), "{other}");
        assert!(matches!(open(1, Some("x")).await, Err(StorageError::Foreign { .. })));
        let newer = b"version=1\nringlane.format=99\ncluster.id=c\nnode.id=1\n";
        let path = Path::new(DATA).join("meta.properties");
        reactor.disk().replace(&path, newer).await.unwrap();
        let newer = open(1, None).await.err().unwrap().to_string();
        assert!(newer.contains("newer version"), "{newer}");
    });
}

/// A broker that joins a cluster holds its directories before it knows the cluster's id.
#[test]
fn a_claimed_directory_gets_its_identity_later() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let claim = async |node| LogDirectory::claim(&reactor, Path::new(DATA), node).await;
        let claimed = claim(1).await.unwrap();
        assert!(matches!(claim(1).await, Err(StorageError::InUse(_))));
        assert_eq!(claimed.cluster_id(), None);
        assert_eq!(names(&reactor, Path::new(DATA)).await, [".lock"]);
        let id = claimed.directory_id();
        let directory = claimed.identify("ours").await.unwrap();
        assert_eq!((&*directory.meta().cluster_id, directory.meta().directory_id), ("ours", id));
        assert!(directory.is_new());
        directory.close().await.unwrap();
        assert!(matches!(claim(2).await, Err(StorageError::Foreign { .. })));
        let claimed = claim(1).await.unwrap();
        assert_eq!((claimed.cluster_id(), claimed.directory_id()), (Some("ours"), id));
        let other = claimed.identify("theirs").await;
        assert!(matches!(other, Err(StorageError::Foreign { .. })));
        let directory = claim(1).await.unwrap().identify("ours").await.unwrap();
        assert!(directory.was_left_cleanly() && !directory.is_new());
    });
}

fn marks(first: i64) -> BTreeMap<(String, PartitionIndex), Offset> {
    let key = |topic: &str, n| (topic.to_string(), PartitionIndex(n));
    [(key("a-b", 0), Offset(first)), (key("a-b", 1), Offset(0)), (key("c", 0), Offset(7))].into()
}

/// The power fails at each moment of a replacement.
#[test]
fn high_watermarks_stay_whole_in_a_crash() {
    let write = |first| {
        move |reactor: Reactor| async move {
            let (disk, marks) = (reactor.disk(), marks(first));
            write_high_watermarks(&disk, Path::new(DATA), &marks).await.unwrap();
        }
    };
    let cut_at = |operation| {
        let (mut simulation, host) = world(Options::seed(operation));
        simulation.block_on(host, |reactor| async move {
            LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.map(drop).unwrap();
            assert!(read_high_watermarks(&reactor.disk(), Path::new(DATA)).await.is_empty());
        });
        simulation.block_on(host, write(1));
        simulation.crash_at(host, operation, CrashKind::Power);
        let ended = simulation.try_block_on(host, write(2)).is_ok();
        simulation.crash(host, CrashKind::Power);
        simulation.crash_at(host, u64::MAX / 2, CrashKind::Power);
        simulation.block_on(host, move |reactor| async move {
            let disk = reactor.disk();
            let found = read_high_watermarks(&disk, Path::new(DATA)).await;
            assert!(found == marks(2) || !ended && found == marks(1), "{operation}: {found:?}");
            let path = Path::new(DATA).join("replication-offset-checkpoint");
            disk.replace(&path, b"0\n2\na-b 0 5\n").await.unwrap();
            let found = read_high_watermarks(&disk, Path::new(DATA)).await;
            assert!(found.is_empty(), "a damaged file counts for nothing");
        });
        ended
    };
    assert!((0..).take_while(|operation| !cut_at(*operation)).count() > 3, "it takes some steps");
}

/// A process is killed while it writes the broker's identity to the directory. The next process
/// reports that identity, and then the power fails.
#[test]
fn an_identity_that_was_told_stays() {
    let killed_at = |operation, seed| {
        let (mut simulation, host) = world(Options::seed(seed));
        let open = async |reactor: Reactor| {
            let opened = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await;
            opened.expect("nobody else has it").meta().clone()
        };
        simulation.crash_at(host, operation, CrashKind::Process);
        let ended = simulation.try_block_on(host, open).is_ok();
        simulation.crash(host, CrashKind::Process);
        simulation.crash_at(host, u64::MAX / 2, CrashKind::Process);
        let told = simulation.block_on(host, open);
        simulation.crash(host, CrashKind::Power);
        assert_eq!(simulation.block_on(host, open), told, "killed at operation {operation}");
        ended
    };
    let operations = (0..).take_while(|operation| {
        let ended = (0..20).filter(|seed| killed_at(*operation, *seed)).count() > 0;
        !ended
    });
    assert!(operations.count() > 5, "it takes more to make a directory");
}

#[test]
fn a_clean_stop_is_known_once() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, move |reactor| async move {
        let open = async || LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
        let directory = open().await;
        assert!(!directory.was_left_cleanly());
        directory.close().await.unwrap();
        let directory = open().await;
        assert!(directory.was_left_cleanly());
        drop(directory);
        assert!(!open().await.was_left_cleanly());
    });
}

/// The lock of the directory is free, and writes to the journal may still be on their way.
#[test]
fn a_start_waits_until_the_journals_of_the_one_before_are_let_go() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let open = |reactor: Reactor| async move {
            LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.map(drop)
        };
        open(reactor.clone()).await.unwrap();
        let before = manager(&reactor).await;
        begin(&before).await;
        let mut next = reactor.spawn(Queue::Client, open(reactor.clone()));
        assert!(reactor.timeout(Duration::from_secs(60), &mut next).await.is_err());
        before.close().await;
        next.await.unwrap();
    });
}

#[test]
fn partitions_are_listed_and_leftovers_removed() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let directory = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
        create(&reactor, small()).await;
        let disk = reactor.disk();
        for name in [
            "half-made-3",
            "__cluster_metadata-0",
            "other",
            "orders-1.0123456789abcdef0123456789abcdef-delete",
        ] {
            disk.create_dir_all(&Path::new(DATA).join(name)).await.unwrap();
        }
        let found = directory.partitions().await.unwrap();
        let found: Vec<_> = found.iter().map(|p| (&*p.topic, p.partition.0, p.topic_id)).collect();
        assert_eq!(found, [("half-made", 3, None), ("orders", 0, Some(TOPIC))]);
        assert_eq!(directory.remove_deleted().await.unwrap(), 1);
        directory.remove(&Path::new(DATA).join("half-made-3")).await.unwrap();
        // What somebody has put there is no log, though its directory could be a partition's.
        let (photos, photo) = (Path::new(DATA).join("photos-2026"), "photos-2026/sea.jpg");
        disk.create_dir_all(&photos).await.unwrap();
        disk.replace(&Path::new(DATA).join(photo), b"the sea").await.unwrap();
        let refused = directory.remove(&photos).await.unwrap_err().to_string();
        assert!(refused.contains("photos-2026") && refused.contains("sea.jpg"), "{refused}");
        let left = names(&reactor, Path::new(DATA)).await;
        let expected = [
            ".lock",
            "__cluster_metadata-0",
            "journal",
            "meta.properties",
            "orders-0",
            "other",
            "photos-2026",
        ];
        assert_eq!(left, expected);
    });
}

/// The caller that deletes a log does not wait until its files are freed, however large they are.
#[test]
fn a_deleted_log_is_gone_before_its_files_are() {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, |reactor| async move {
        let _directory = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
        let log = create(&reactor, small()).await;
        for n in 0..40 {
            append(&log, batch(n)).await;
        }
        log.delete().await.unwrap();
    });
    // A listing by the process itself would race with the removal.
    let has_deleted = |files: Vec<String>| {
        assert!(!files.iter().any(|path| path.contains("/orders-0/")), "{files:?}");
        files.iter().any(|path| path.contains("/orders-0.") && path.contains("-delete/"))
    };
    assert!(has_deleted(simulation.files(host)), "its files are there under another name");
    simulation.run_for(Duration::from_secs(60));
    assert!(!has_deleted(simulation.files(host)), "and go");
}

#[test]
fn a_deletion_that_a_power_cut_interrupts_is_finished_or_undone() {
    for seed in seeds(100) {
        let (mut simulation, host) = world(Options::seed(seed));
        simulation.block_on(host, |reactor| async move {
            let directory = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
            let log = create(&reactor, small()).await;
            for n in 0..40 {
                append(&log, batch(n)).await;
            }
            log.close().await.unwrap();
            drop(directory);
        });
        simulation.crash_at(host, 1 + seed % 12, CrashKind::Power);
        let _ = simulation.try_block_on(host, |reactor| async move {
            let _directory = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
            open(&reactor, small()).await.delete().await.unwrap();
        });
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, |reactor| async move {
            let directory = LogDirectory::open(&reactor, Path::new(DATA), 1, None).await.unwrap();
            directory.remove_deleted().await.unwrap();
            if !directory.partitions().await.unwrap().is_empty() {
                let log = open(&reactor, small()).await;
                assert_eq!(log.log_end().0, 40, "a log is there as a whole or not at all");
                assert_eq!(read_all(&log).await.len(), 40 * batch(0).len());
            }
        });
    }
}
