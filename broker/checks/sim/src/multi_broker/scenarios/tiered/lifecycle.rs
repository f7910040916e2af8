//! Outages, restarts and deletions of a tiered topic on one broker.

use ringlane_client::remote::Describe;
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::client::admin::delete_records;
use crate::multi_broker::object_store::audit;
use crate::multi_broker::scenarios::deleted_records::{PATIENCE, SECRET, SETTINGS, holders};
use crate::multi_broker::scenarios::put;

fn with_two_remote_records() -> (Brokers, Rc<ObjectStore>) {
    let (mut brokers, store) = cluster(1, 1, &["log.retention.check.interval.ms=500"]);
    for value in ["one", "two"] {
        let offset = put(&mut brokers, value);
        evict(&mut brokers, offset + 1);
    }
    (brokers, store)
}

#[test]
fn an_outage_keeps_local_segments_and_a_restart_keeps_the_log_start() {
    let (mut brokers, store) = with_two_remote_records();
    store.is_down.set(true);
    put(&mut brokers, "three");
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    rounds(&mut brokers);
    let special = [EARLIEST, EARLIEST_LOCAL, LATEST_TIERED, -6];
    assert_eq!(special.map(|at| offset(&mut brokers, at)), [0, 2, 1, 2]);
    let status = call(&mut brokers, &Describe {}).expect("a status");
    assert!(status.problems()[0].contains("unavailable") && status.topics[TOPIC].pending_bytes > 0);
    store.is_down.set(false);
    evict(&mut brokers, 3);
    assert_eq!(committed(&mut brokers), ["one", "two", "three"]);
    assert_eq!([1, 2, -3].map(|time| offset(&mut brokers, time)), [0, -1, 0]);
    // A shard forgets the outage only at the end of its next round.
    rounds(&mut brokers);
    assert_eq!(call(&mut brokers, &Describe {}).expect("a status").problems(), [""; 0]);
}

#[test]
fn failed_uploads_do_not_count_toward_retention() {
    let (mut brokers, store) = with_two_remote_records();
    alter(&mut brokers, "retention.bytes", "200");
    store.held.set(Some("manifests/"));
    put(&mut brokers, "six");
    assert!(brokers.simulation.run_until(|_| segments(&store) > 4, Duration::from_secs(60)));
    assert_eq!(offset(&mut brokers, EARLIEST_LOCAL), 2, "evicted before its manifest");
    store.held.set(None);
    evict(&mut brokers, 3);
    assert_eq!(audit(&mut brokers)[0].segments, 3);
    put(&mut brokers, "ten");
    evict(&mut brokers, 4);
    assert_eq!(committed(&mut brokers), ["two", "six", "ten"]);
}

#[test]
fn deletions_reach_the_bucket_after_an_outage_and_spare_a_new_topic_of_the_name() {
    let (mut brokers, store) = with_two_remote_records();
    store.is_down.set(true);
    let delete = |mut client: Client| async move { delete_records(&mut client, TOPIC, 0, 1).await };
    assert_eq!(brokers.client(delete).expect("no store is needed"), 1);
    store.is_down.set(false);
    rounds(&mut brokers);
    assert_eq!((segments(&store), committed(&mut brokers)), (1, vec!["two".to_owned()]));
    store.is_down.set(true);
    brokers.client(|mut client| async move { client.delete_topic(TOPIC).await }).expect("deleted");
    create(&mut brokers, 1).expect("created");
    put(&mut brokers, "new");
    brokers.crash(1, CrashKind::Power);
    brokers.start();
    store.is_down.set(false);
    rounds(&mut brokers);
    assert_eq!((segments(&store), committed(&mut brokers)), (1, vec!["new".to_owned()]));
    alter(&mut brokers, "retention.ms", "1");
    rounds(&mut brokers);
    assert_eq!((segments(&store), offset(&mut brokers, EARLIEST)), (0, 1));
}

#[test]
fn tiering_is_paused_disabled_and_enabled_again() {
    let (mut brokers, store) = with_two_remote_records();
    alter(&mut brokers, "local.retention.bytes", "-2");
    alter(&mut brokers, "remote.log.copy.disable", "true");
    alter(&mut brokers, "segment.bytes", "100");
    for value in ["three", "four"] {
        put(&mut brokers, value);
    }
    rounds(&mut brokers);
    assert_eq!((segments(&store), committed(&mut brokers).len()), (2, 4));
    assert_eq!(alter(&mut brokers, "remote.storage.enable", "false"), ErrorCode::INVALID_CONFIG);
    alter(&mut brokers, "remote.log.delete.on.disable", "true");
    alter(&mut brokers, "remote.storage.enable", "false");
    rounds(&mut brokers);
    assert_eq!((store.objects.borrow().len(), offset(&mut brokers, EARLIEST)), (1, 2));
    alter(&mut brokers, "remote.log.copy.disable", "false");
    alter(&mut brokers, "local.retention.bytes", "0");
    alter(&mut brokers, "remote.storage.enable", "true");
    evict(&mut brokers, 4);
    assert_eq!(committed(&mut brokers), ["three", "four"]);
}

#[test]
fn a_fetch_ends_at_its_deadline_while_the_store_stalls() {
    let (mut brokers, store) = with_two_remote_records();
    let fetch = |mut client: Client| async move {
        client.fetch(TOPIC, 0, 0, 0).await.expect("no error").records.len()
    };
    store.held.set(Some("segments/"));
    let began = brokers.simulation.now();
    assert_eq!(brokers.client(fetch), 0);
    assert!((500..600).contains(&(brokers.simulation.now() - began).as_millis()));
    store.held.set(None);
    assert_eq!(brokers.client(fetch), 1);
}

#[test]
fn a_denied_read_shows_in_the_status_for_as_long_as_it_would_fail() {
    let (mut brokers, store) = with_two_remote_records();
    let problems = |brokers: &mut Brokers| {
        rounds(brokers);
        call(brokers, &Describe {}).expect("a status").problems().concat()
    };
    for (offset, named) in [(None, "cannot search"), (Some(1), "cannot read offset 1")] {
        store.denied.set(Some("segments/"));
        let is_denied = brokers.client(move |mut client| async move {
            match offset {
                Some(offset) => client.fetch(TOPIC, 0, offset, 2000).await.is_err(),
                None => client.list_offset(TOPIC, 0, 1).await.is_err(),
            }
        });
        let shown = problems(&mut brokers);
        assert!(is_denied && shown.contains(named) && shown.contains("AccessDenied"), "{shown}");
        store.denied.set(None);
        assert_eq!(problems(&mut brokers), "");
    }
}

#[test]
fn local_copies_stay_while_the_manifest_is_missing() {
    let (mut brokers, store) = cluster(1, 1, &[]);
    alter(&mut brokers, "local.retention.bytes", "-2");
    alter(&mut brokers, "segment.bytes", "100");
    for value in ["one", "two"] {
        put(&mut brokers, value);
    }
    rounds(&mut brokers);
    assert_eq!(offset(&mut brokers, LATEST_TIERED), 0);
    brokers.stop([1]);
    store.objects.borrow_mut().retain(|key, _| key.ends_with("cluster.json"));
    brokers.start();
    alter(&mut brokers, "local.retention.bytes", "0");
    rounds(&mut brokers);
    assert_eq!(offset(&mut brokers, EARLIEST_LOCAL), 0);
}

#[test]
fn an_internal_topic_is_never_tiered() {
    let (mut brokers, _store) = cluster(1, 1, &[]);
    begin(&mut brokers, "id", "one");
    let mut set = |name, value| alter_topic(&mut brokers, "__transaction_state", name, value);
    assert_eq!(set("cleanup.policy", "delete"), ErrorCode::NONE);
    assert_eq!(set("remote.storage.enable", "true"), ErrorCode::INVALID_CONFIG);
}

#[test]
fn one_busy_shard_of_sixteen_has_the_whole_cache_and_both_whole_rates() {
    let (mut brokers, store) = (Brokers::new(Options::seed(1), 1), Rc::<ObjectStore>::default());
    store.attach(&mut brokers);
    brokers.set_shards(1, 16);
    brokers.set("log.segment.bytes=30000");
    // A sixteenth of these is too small for one file, and takes 16 s for a record.
    brokers.set("ringlane.remote.cache.bytes=640000");
    brokers.set("remote.log.manager.copy.max.bytes.per.second=20000");
    brokers.set("remote.log.manager.fetch.max.bytes.per.second=20000");
    brokers.start();
    create(&mut brokers, 1).expect("tiering is on");
    let value: &'static str = "x".repeat(20_000).leak();
    let began = brokers.simulation.now();
    for _ in 0..5 {
        let offset = put(&mut brokers, value);
        evict(&mut brokers, offset + 1);
    }
    let uploaded = brokers.simulation.now();
    assert!(uploaded - began < Duration::from_secs(40), "{:?}", uploaded - began);
    assert_eq!(committed(&mut brokers).len(), 5);
    let took = brokers.simulation.now() - uploaded;
    assert!((3..15).contains(&took.as_secs()), "{took:?}");
    // An idle shard keeps blocks only on disk.
    brokers.simulation.run_for(Duration::from_secs(75));
    store.denied.set(Some(".segment"));
    assert_eq!(committed(&mut brokers).len(), 5);
}

#[test]
fn the_cache_loses_the_records_of_a_deleted_topic() {
    let (mut brokers, _store) = cluster(1, 1, &SETTINGS);
    put(&mut brokers, SECRET);
    evict(&mut brokers, 1);
    assert_eq!(committed(&mut brokers), [SECRET]);
    brokers.simulation.run_for(Duration::from_secs(1));
    assert!(holders(&brokers).iter().any(|file| file.contains("/remote.cache/")));
    brokers.client(async |mut client| client.delete_topic(TOPIC).await).expect("it exists");
    brokers.simulation.run_for(PATIENCE);
    assert_eq!(holders(&brokers), [""; 0]);
}
