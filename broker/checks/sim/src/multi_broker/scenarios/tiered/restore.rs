//! A second cluster meets the bucket of the first.

use ringlane_client::remote::{Describe, Restore, TakeOver};
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::backups::Backup;
use crate::multi_broker::object_store::audit;
use crate::multi_broker::scenarios::put;

fn producer_id(brokers: &mut Brokers) -> i64 {
    let init = |mut client: Client| async move { client.init_producer_id().await };
    brokers.client_of(1, init).expect("an id").0
}

pub(super) fn restore_call() -> Restore {
    Restore { topic: TOPIC.to_owned(), ..Restore::default() }
}

/// Returns a new cluster that owns the store.
pub(super) fn successor(store: &Rc<ObjectStore>) -> Brokers {
    let mut new = start(2, 1, store, &[]);
    rounds(&mut new);
    call(&mut new, &TakeOver {}).expect("taken");
    rounds(&mut new);
    new
}

#[test]
fn a_second_cluster_is_refused_until_it_takes_over_and_then_restores_the_offsets() {
    let (mut old, store) = cluster(3, 1, &[]);
    // The producer ids of a quorum follow the clock, so the new cluster starts with lower ones.
    (1..=3).for_each(|node| old.jump_wall_clock(node, 3_600_000));
    put(&mut old, "one");
    let used = upload_half_of_an_abort(&mut old).identity().id;
    let (objects, mut new) = (store.objects.borrow().clone(), start(2, 3, &store, &[]));
    rounds(&mut new);
    let mut restore = restore_call();
    restore.replication_factor = Some(3);
    assert_eq!(create(&mut new, 1).expect_err("refused").code(), Some(ErrorCode::INVALID_CONFIG));
    assert!(call(&mut new, &restore).expect_err("refused").contains("another cluster"));
    assert!(producer_id(&mut new) <= used);
    assert!(*store.objects.borrow() == objects);

    call(&mut new, &TakeOver {}).expect("taken");
    rounds(&mut new);
    for existed in [false, true] {
        let restored = call(&mut new, &restore).expect("restored").expect("found");
        assert_eq!((restored.offsets, restored.existed), (vec![(0, 2)], existed));
    }
    assert!(producer_id(&mut new) > used);
    assert_eq!(put(&mut new, "two"), 3, "the abort marker comes first");
    evict(&mut new, 4);
    rounds(&mut old);
    assert!(call(&mut old, &Describe {}).expect("a status").problems()[0].contains("another"));
    assert_eq!(committed(&mut new), ["one", "two"]);
    assert_eq!(audit(&mut new)[0].end_offset, 4);
}

#[test]
fn a_cluster_that_starts_from_a_backup_deletes_no_newer_object() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    brokers.stop([1]);
    let backup = Backup::take(&brokers, 1);
    brokers.start();
    for value in ["one", "two"] {
        let offset = put(&mut brokers, value);
        evict(&mut brokers, offset + 1);
    }
    brokers.stop([1]);
    let objects = store.objects.borrow().clone();
    backup.restore(&mut brokers, 1);
    brokers.start();
    for _ in 0..3 {
        put(&mut brokers, "fork");
        rounds(&mut brokers);
    }
    assert!(*store.objects.borrow() == objects);
    assert!(call(&mut brokers, &Describe {}).expect("a status").problems()[0].contains("restore"));
    assert_eq!(committed(&mut brokers), ["fork"; 3]);
}

#[test]
fn a_restore_skips_the_leader_epochs_and_producer_ids_that_no_manifest_has_seen() {
    let (mut old, store) = cluster(1, 1, &[]);
    put(&mut old, "one");
    evict(&mut old, 1);
    let mut used = 0;
    for _ in 0..3 {
        old.crash(1, CrashKind::Power);
        old.start();
        used = producer_id(&mut old);
    }
    let mut new = successor(&store);
    call(&mut new, &restore_call()).expect("restored");
    assert!(new.wait_in_sync()[0].epoch > old.wait_in_sync()[0].epoch);
    assert!(producer_id(&mut new) > used);
}

#[test]
fn a_restore_names_what_it_leaves_out() {
    let store = Rc::default();
    let mut old = start(1, 1, &store, &[]);
    let (topic, tiers) = (TopicSpec::durable(TOPIC, 2), [("remote.storage.enable", "true".into())]);
    old.client(async move |mut it| it.create_topic_with(&topic, &tiers).await).expect("created");
    rounds(&mut old);
    store.objects.borrow_mut().retain(|key, _| !key.contains("/1/manifests/"));
    let mut new = successor(&store);
    let mut preview = restore_call();
    preview.dry_run = true;
    let warnings = |new: &mut Brokers| {
        call(new, &preview).expect("a preview").expect("found").warnings.concat()
    };
    assert!(warnings(&mut new).contains("partitions [1]"));
    new.jump_wall_clock(1, 3_600_000);
    create(&mut new, 1).expect("created");
    rounds(&mut new);
    assert!(warnings(&mut new).contains("older topic"));
}

#[test]
fn a_cluster_that_takes_its_store_back_continues_from_the_newest_manifest() {
    let (mut old, store) = cluster(1, 1, &[]);
    put(&mut old, "one");
    evict(&mut old, 1);
    let (mut new, mut restore) = (successor(&store), restore_call());
    restore.configs.insert("retention.ms".into(), "-1".into());
    call(&mut new, &restore).expect("restored");
    rounds(&mut new);
    alter(&mut new, "segment.ms", "86400000");
    rounds(&mut new);
    rounds(&mut old);
    call(&mut old, &TakeOver {}).expect("taken back");
    put(&mut old, "two");
    evict(&mut old, 2);
    assert_eq!(audit(&mut old)[0].end_offset, 2);
    assert_eq!(committed(&mut old), ["one", "two"]);
}

#[test]
fn a_consumer_does_not_skip_uploads_that_restored_metadata_lacks() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    put(&mut brokers, "one");
    evict(&mut brokers, 1);
    let backup = Backup::take(&brokers, 1);
    put(&mut brokers, "two");
    evict(&mut brokers, 2);
    store.is_down.set(true);
    put(&mut brokers, "three");
    brokers.crash(1, CrashKind::Process);
    backup.restore_part(&mut brokers, 1, "/__cluster_metadata");
    brokers.start();
    rounds(&mut brokers);
    let fetched = brokers.client(async |mut client| client.fetch(TOPIC, 0, 1, 0).await);
    let next_offset = fetched.map(|fetched| fetched.next_offset).map_err(|error| error.code());
    assert_eq!(next_offset, Err(Some(ErrorCode::KAFKA_STORAGE_ERROR)));
    store.is_down.set(false);
    call(&mut brokers, &TakeOver {}).expect("taken");
    assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
}
