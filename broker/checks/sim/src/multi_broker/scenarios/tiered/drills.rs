//! A backup of a tiered cluster runs beside its original, or replaces it.

use ringlane_client::remote::{Describe, Status, TakeOver};
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::backups::Backup;
use crate::multi_broker::clones::Clones;
use crate::multi_broker::object_store::audit;
use crate::multi_broker::scenarios::put;

fn upload(brokers: &mut Brokers, value: &'static str) {
    let offset = put(brokers, value);
    evict(brokers, offset + 1);
}

fn status(brokers: &mut Brokers) -> Status {
    call(brokers, &Describe {}).expect("a status")
}

/// Lets `brokers` stand for the copies while it acts.
fn in_drill<T>(brokers: &mut Brokers, clones: &mut Clones, act: fn(&mut Brokers) -> T) -> T {
    std::mem::swap(&mut brokers.members, &mut clones.members);
    let elections = std::mem::take(&mut brokers.elections);
    let result = act(brokers);
    brokers.elections = elections;
    std::mem::swap(&mut brokers.members, &mut clones.members);
    result
}

#[test]
fn a_drill_reads_its_history_while_the_original_uploads_and_changes_no_object() {
    for count in [1, 3] {
        let (mut brokers, _store) = cluster(count, count as i16, &[]);
        upload(&mut brokers, "one");
        let (mut clones, nodes) = (Clones::new(&mut brokers), brokers.nodes().collect());
        clones.restore(&mut brokers, nodes);
        // At first the bucket is not ahead of the copies.
        for value in ["two", "three"] {
            clones.boot(&mut brokers);
            rounds(&mut brokers);
            upload(&mut brokers, value);
        }
        let read = in_drill(&mut brokers, &mut clones, |drill| {
            put(drill, "drill");
            rounds(drill);
            let read = committed(drill);
            assert!(status(drill).problems()[0].contains("may be a restored copy"));
            assert!(status(drill).brokers[0].lacks_ownership);
            read
        });
        assert_eq!(read, ["one", "drill"]);
        assert!(clones.delete_topics(&mut brokers));
        rounds(&mut brokers);
        clones.stop(&mut brokers);
        assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
        assert_eq!(audit(&mut brokers)[0].end_offset, 3);
    }
}

#[test]
fn a_restored_cluster_continues_after_the_later_uploads_once_it_takes_the_store_over() {
    for count in [1, 3] {
        let (mut brokers, store) = cluster(count, count as i16, &[]);
        upload(&mut brokers, "one");
        store.is_read_only.set(true);
        put(&mut brokers, "two");
        brokers.stop(brokers.nodes());
        store.is_read_only.set(false);
        let backups = Vec::from_iter(brokers.nodes().map(|node| Backup::take(&brokers, node)));
        brokers.start();
        upload(&mut brokers, "three");
        let last_epoch = brokers.wait_in_sync()[0].epoch;
        for (node, backup) in brokers.nodes().zip(backups) {
            brokers.crash(node, CrashKind::Power);
            backup.restore(&mut brokers, node);
        }
        brokers.elections = Default::default();
        let objects = store.objects.borrow().clone();
        brokers.start();
        rounds(&mut brokers);
        assert_eq!(committed(&mut brokers), ["one", "two"]);
        assert!(*store.objects.borrow() == objects);

        let behind = |brokers: &mut Brokers| {
            let mut preview = restore::restore_call();
            preview.dry_run = true;
            call(brokers, &preview).expect("read").expect("stored").behind
        };
        assert_eq!(behind(&mut brokers), [0]);
        call(&mut brokers, &TakeOver {}).expect("taken");
        rounds(&mut brokers);
        assert!(behind(&mut brokers).is_empty());
        upload(&mut brokers, "four");
        assert_eq!(committed(&mut brokers), ["one", "two", "three", "four"]);
        assert!(brokers.wait_in_sync()[0].epoch > last_epoch);
        assert_eq!(audit(&mut brokers)[0].end_offset, 4);
    }
}

#[test]
fn a_cluster_whose_brokers_are_restored_one_by_one_keeps_its_store() {
    let (mut brokers, _store) = cluster(3, 3, &[]);
    for node in brokers.nodes() {
        brokers.stop([node]);
        Backup::take(&brokers, node).restore(&mut brokers, node);
        brokers.start();
        brokers.wait_in_sync();
    }
    upload(&mut brokers, "one");
    assert!(status(&mut brokers).problems().is_empty());
}

#[test]
fn old_metadata_in_the_original_directory_deletes_nothing() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    upload(&mut brokers, "one");
    brokers.stop([1]);
    let backup = Backup::take(&brokers, 1);
    brokers.start();
    rounds(&mut brokers);
    brokers.stop([1]);
    let (host, data) = (brokers.member(1).host, brokers.member(1).data.clone());
    for (name, bytes) in backup.0.iter().filter(|(name, _)| name.contains("__cluster_metadata")) {
        brokers.simulation.write_file(host, format!("{data}{name}"), bytes).expect("a good disk");
    }
    let objects = store.objects.borrow().clone();
    brokers.start();
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).expect("deleted");
    rounds(&mut brokers);
    assert!(*store.objects.borrow() == objects);
    assert!(status(&mut brokers).problems()[0].contains("recovered to an older state"));
}

#[test]
fn history_counts_as_unreadable_without_the_store_or_its_objects_but_not_without_uploads() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    upload(&mut brokers, "one");
    let is_unreadable = |brokers: &mut Brokers| {
        brokers.simulation.run_for(Duration::from_secs(20));
        status(brokers).topics[TOPIC].unreadable.is_some()
    };
    store.is_read_only.set(true);
    put(&mut brokers, "two");
    assert!(!is_unreadable(&mut brokers));
    store.is_down.set(true);
    assert!(is_unreadable(&mut brokers));
    store.is_down.set(false);
    store.is_read_only.set(false);
    assert!(!is_unreadable(&mut brokers));
    brokers.stop([1]);
    store.objects.borrow_mut().retain(|key, _| key.ends_with("cluster.json"));
    brokers.start();
    assert!(is_unreadable(&mut brokers));
    brokers.stop([1]);
    Backup::take(&brokers, 1).restore(&mut brokers, 1);
    brokers.start();
    assert!(is_unreadable(&mut brokers), "in a copy");
}

#[test]
fn a_takeover_continues_a_log_whose_last_batch_the_store_does_not_have() {
    for was_open in [true, false] {
        let (mut brokers, _store) = cluster(1, 1, &[]);
        upload(&mut brokers, "one");
        let open = was_open.then(|| begin(&mut brokers, "open", "two"));
        let last = (!was_open).then(|| put(&mut brokers, "two"));
        brokers.stop([1]);
        let backup = Backup::take(&brokers, 1);
        brokers.start();
        open.into_iter().for_each(|producer| end(&mut brokers, producer, true));
        upload(&mut brokers, "three");
        if let Some(last) = last {
            let delete = async move |mut client| {
                crate::client::admin::delete_records(&mut client, TOPIC, 0, last + 1).await
            };
            brokers.client(delete).expect("deleted");
            rounds(&mut brokers);
        }
        let expected = committed(&mut brokers);
        brokers.crash(1, CrashKind::Power);
        backup.restore(&mut brokers, 1);
        brokers.elections = Default::default();
        brokers.start();
        if was_open {
            // The next producer with that id aborts the transaction.
            brokers.client(async |mut client| {
                insist(&mut client, async |at| {
                    TransactionalProducer::begin(at, "open", 9_000).await
                })
                .await
            });
        }
        call(&mut brokers, &TakeOver {}).expect("taken");
        rounds(&mut brokers);
        assert_eq!(committed(&mut brokers), expected, "a transaction was open: {was_open}");
    }
}

#[test]
fn copies_of_a_majority_never_dial_the_broker_that_was_left_out() {
    let (mut brokers, _store) = cluster(3, 3, &[]);
    upload(&mut brokers, "one");
    let mut clones = Clones::new(&mut brokers);
    clones.restore(&mut brokers, vec![1, 2]);
    clones.boot(&mut brokers);
    brokers.simulation.run_for(Duration::from_secs(20));
    assert!(clones.delete_topics(&mut brokers));
    clones.stop(&mut brokers);
}

#[test]
fn a_takeover_continues_a_topic_that_became_tiered_after_the_backup() {
    for count in [1, 3] {
        let mut brokers = start(1, count, &Rc::default(), &[]);
        crate::multi_broker::scenarios::create(&mut brokers, count as i16);
        put(&mut brokers, "one");
        brokers.stop(brokers.nodes());
        let backups = Vec::from_iter(brokers.nodes().map(|node| Backup::take(&brokers, node)));
        brokers.start();
        put(&mut brokers, "two");
        alter(&mut brokers, "local.retention.bytes", "0");
        assert_eq!(alter(&mut brokers, "remote.storage.enable", "true"), ErrorCode::NONE);
        evict(&mut brokers, 2);
        for (node, backup) in brokers.nodes().zip(backups) {
            brokers.crash(node, CrashKind::Power);
            backup.restore(&mut brokers, node);
        }
        brokers.elections = Default::default();
        brokers.start();
        let mut preview = restore::restore_call();
        preview.dry_run = true;
        let restored = call(&mut brokers, &preview).expect("read").expect("stored");
        assert!(restored.warnings[0].contains("remote.storage.enable=true"), "{restored:?}");
        brokers.wait_in_sync();
        call(&mut brokers, &TakeOver {}).expect("taken");
        rounds(&mut brokers);
        upload(&mut brokers, "three");
        assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
    }
}
