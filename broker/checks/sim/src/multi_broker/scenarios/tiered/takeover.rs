//! A takeover adopts what the original did after the backup, or changes nothing.

use ringlane_batch::Codec;
use ringlane_client::remote::{Describe, PollTakeOver, TakeOverReport};
use ringlane_reactor::sim::CrashKind;
use ringlane_wire::messages::CreatePartitionsRequest;
use ringlane_wire::messages::create_partitions::CreatePartitionsTopic;

use super::*;
use crate::client::{Acks, ProduceSpec, batch_of};
use crate::multi_broker::backups::Backup;
use crate::multi_broker::object_store::audit;
use crate::multi_broker::scenarios::put;

fn upload(brokers: &mut Brokers, value: &'static str) {
    let offset = put(brokers, value);
    evict(brokers, offset + 1);
}

/// Backs the cluster up, lets it `go_on`, loses it, and starts the backup.
fn restored_after(brokers: &mut Brokers, go_on: impl FnOnce(&mut Brokers)) {
    rounds(brokers);
    brokers.stop(brokers.nodes());
    let backups = Vec::from_iter(brokers.nodes().map(|node| Backup::take(brokers, node)));
    brokers.start();
    go_on(brokers);
    rounds(brokers);
    for (node, backup) in brokers.nodes().zip(backups) {
        brokers.crash(node, CrashKind::Power);
        backup.restore(brokers, node);
    }
    brokers.elections = Default::default();
    brokers.start();
    brokers.wait_in_sync();
}

fn poll(brokers: &mut Brokers, accept_gaps: bool) -> Result<TakeOverReport, String> {
    let request = PollTakeOver { accept_gaps, ..PollTakeOver::default() };
    loop {
        if let Some(report) = call(brokers, &request)?.report {
            rounds(brokers);
            return Ok(report);
        }
    }
}

fn take_over(brokers: &mut Brokers) -> String {
    let report = poll(brokers, false).expect("a report");
    assert!(report.is_taken, "{report:?}");
    report.changes.into_iter().map(|(_, change)| change).collect()
}

/// Returns the gaps of a takeover that has changed nothing.
fn refusal(brokers: &mut Brokers, store: &ObjectStore) -> String {
    let state =
        |brokers: &mut Brokers| (brokers.wait_in_sync().len(), store.objects.borrow().clone());
    let (before, report) = (state(brokers), poll(brokers, false).expect("a report"));
    assert!(!report.is_taken && state(brokers) == before, "{report:?}");
    assert!(call(brokers, &Describe {}).expect("a status").brokers[0].lacks_ownership);
    report.gaps.into_iter().map(|(_, gap)| gap).collect()
}

fn add_partition(brokers: &mut Brokers) {
    brokers.client(async |mut client| {
        let topics = vec![CreatePartitionsTopic { name: TOPIC, count: 2, assignments: None }];
        let request = CreatePartitionsRequest { topics, timeout_ms: 5000, validate_only: false };
        client.ask(&request).await.expect("a good network");
    });
}

fn delete(brokers: &mut Brokers) {
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).expect("deleted");
}

#[test]
fn it_adopts_the_retention_and_the_partitions_also_after_a_failed_attempt() {
    for count in [1, 3] {
        let (mut brokers, store) = cluster(count, count as i16, &[]);
        alter(&mut brokers, "retention.bytes", "1");
        restored_after(&mut brokers, |brokers| {
            alter(brokers, "retention.bytes", "-1");
            ["one", "two"].into_iter().for_each(|value| upload(brokers, value));
            add_partition(brokers);
            brokers.client(async |mut client| {
                let batch = batch_of(&[b"new".into()], Codec::None, None);
                let spec = ProduceSpec { topic: TOPIC, partition: 1, acks: Acks::All, batch };
                insist(&mut client, async |client| client.produce(&spec).await).await;
            });
        });
        store.is_read_only.set(true);
        assert!(poll(&mut brokers, false).is_err() && brokers.wait_in_sync().len() == 1);
        store.is_read_only.set(false);
        let changes = take_over(&mut brokers);
        assert!(changes.contains("retention.bytes=-1") && changes.contains("2 partitions"));
        upload(&mut brokers, "three");
        assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
        let fetch = async |client: &mut Client| client.fetch(TOPIC, 1, 0, 500).await;
        let added = brokers.client(async move |mut client| insist(&mut client, fetch).await);
        assert_eq!(added.records[0].value, b"new");
        assert_eq!(take_over(&mut brokers), "", "it is repeated");
    }
}

#[test]
fn it_shortens_a_retention_unless_that_was_altered_in_the_copy() {
    for is_altered in [false, true] {
        let (mut brokers, _store) = cluster(1, 1, &[]);
        restored_after(&mut brokers, |brokers| _ = alter(brokers, "retention.bytes", "1000000"));
        is_altered.then(|| alter(&mut brokers, "retention.bytes", "2000000"));
        assert_eq!(take_over(&mut brokers).contains("retention.bytes=1000000"), !is_altered);
    }
}

#[test]
fn it_deletes_a_deleted_topic_and_replaces_one_that_was_created_again() {
    for (count, is_recreated, has_list) in [(3, false, true), (3, true, true), (1, true, false)] {
        let (mut brokers, store) = cluster(count, count as i16, &[]);
        upload(&mut brokers, "old");
        restored_after(&mut brokers, |brokers| {
            delete(brokers);
            if is_recreated {
                create(brokers, count as i16).expect("created");
                upload(brokers, "new");
            }
        });
        store.objects.borrow_mut().retain(|key, _| has_list || !key.contains("deleted-topics"));
        assert!(take_over(&mut brokers).contains("the original cluster deleted"));
        assert_eq!(brokers.wait_in_sync().len(), usize::from(is_recreated));
        if is_recreated {
            upload(&mut brokers, "newer");
            assert_eq!(committed(&mut brokers), ["new", "newer"]);
            assert_eq!(audit(&mut brokers)[0].end_offset, 2);
        }
    }
}

#[test]
fn it_changes_nothing_if_a_producer_has_written_to_the_copy() {
    for (count, is_deleted) in [(3, false), (1, true)] {
        let (mut brokers, store) = cluster(count, count as i16, &[]);
        upload(&mut brokers, "one");
        restored_after(&mut brokers, |brokers| {
            upload(brokers, "two");
            if is_deleted { delete(brokers) } else { add_partition(brokers) }
        });
        put(&mut brokers, "fork");
        let gaps = refusal(&mut brokers, &store);
        assert!(
            gaps.contains(if is_deleted { "newer records" } else { "other records" }),
            "{gaps}"
        );
        assert!(poll(&mut brokers, true).expect("a report").is_taken);
        assert_eq!(offset(&mut brokers, -1), 2);
    }
}

#[test]
fn it_takes_no_missing_history_for_a_deletion() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    upload(&mut brokers, "one");
    let stop_tiering = |brokers: &mut Brokers| {
        alter(brokers, "remote.log.delete.on.disable", "true");
        assert!(alter(brokers, "remote.storage.enable", "false").is_none());
    };
    restored_after(&mut brokers, stop_tiering);
    put(&mut brokers, "two");
    assert!(refusal(&mut brokers, &store).contains("remote.storage.enable=false"));
    stop_tiering(&mut brokers);
    rounds(&mut brokers);
    take_over(&mut brokers);
    assert_eq!(committed(&mut brokers), ["two"]);
}

#[test]
fn it_keeps_all_records_of_a_topic_that_it_is_told_to_skip() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    alter(&mut brokers, "retention.bytes", "1");
    restored_after(&mut brokers, |brokers| {
        alter(brokers, "retention.bytes", "-1");
        ["one", "two"].into_iter().for_each(|value| upload(brokers, value));
    });
    store.denied.set(Some("/manifests/"));
    refusal(&mut brokers, &store);
    assert!(poll(&mut brokers, true).expect("a report").is_taken);
    store.denied.set(None);
    rounds(&mut brokers);
    assert_eq!(committed(&mut brokers), ["one", "two"]);
}

#[test]
fn an_owner_that_takes_its_store_back_deletes_no_topic() {
    let (mut old, store) = cluster(1, 1, &[]);
    upload(&mut old, "one");
    let mut new = restore::successor(&store);
    call(&mut new, &restore::restore_call()).expect("restored");
    delete(&mut new);
    rounds(&mut new);
    rounds(&mut old);
    assert!(refusal(&mut old, &store).contains("lacks uploads"));
}
