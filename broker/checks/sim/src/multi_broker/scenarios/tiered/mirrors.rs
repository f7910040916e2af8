//! Mirrors whose topics are tiered.

use ringlane_client::mirror::{Alter, Change, Create, Promote, Spec, Status, Tiering, TopicState};

use super::*;
use crate::multi_broker::backups::Backup;
use crate::multi_broker::mirroring::{self, Site, spec_of};
use crate::multi_broker::scenarios::{self, put};

const NAME: &str = "old";

/// Returns a cluster and its source, which has the topic. Each has a directory for a store.
fn clusters(interval_ms: u64) -> (Brokers, Site) {
    let start = |brokers: &mut Brokers| {
        brokers.set("remote.log.storage.system.enable=true");
        brokers.set("ringlane.remote.url=file:///history");
        brokers.set(&format!("remote.log.manager.task.interval.ms={interval_ms}"));
        brokers.start();
    };
    let mut copy = Brokers::new(Options::seed(0), 1);
    let mut source = Site::new(&mut copy, 1, 1);
    start(&mut copy);
    source.visit(&mut copy, |source| (start(source), scenarios::create(source, 1)));
    (copy, source)
}

fn tier(brokers: &mut Brokers) {
    for (name, value) in [("local.retention.bytes", "0"), ("remote.storage.enable", "true")] {
        assert_eq!(alter(brokers, name, value), ErrorCode::NONE);
    }
}

fn mirror(copy: &mut Brokers, source: &mut Site) {
    let mut spec: Spec = source.visit(copy, |source| spec_of(source));
    spec.truncates = true;
    call(copy, &Create { name: NAME.into(), spec }).expect("a mirror");
    rounds(copy);
}

fn change(copy: &mut Brokers, change: Change) {
    call(copy, &Alter { name: NAME.into(), changes: vec![change] }).expect("altered");
    rounds(copy);
}

fn state(copy: &mut Brokers) -> TopicState {
    call(copy, &Status { name: None }).expect("a status").remove(0).topics.remove(0).state
}

#[test]
fn a_tiered_copy_finds_out_that_its_source_has_diverged() {
    let (mut copy, mut source) = clusters(1000);
    let backup = source.visit(&mut copy, |source| {
        source.stop([1]);
        let backup = Backup::take(source, 1);
        source.start();
        put(source, "lost");
        backup
    });
    mirror(&mut copy, &mut source);
    tier(&mut copy);
    change(&mut copy, Change::Pause);
    assert_eq!(offset(&mut copy, LATEST_TIERED), 0);
    source.visit(&mut copy, |source| {
        source.stop([1]);
        backup.restore(source, 1);
        source.start();
        ["other", "next"].map(|value| put(source, value))
    });
    copy.stop([1]);
    copy.start();
    change(&mut copy, Change::Resume);
    assert_eq!(committed(&mut copy), ["lost"]);
    assert_eq!(state(&mut copy), TopicState::Stopped);
}

#[test]
fn the_option_tiers_a_copy_and_the_source_never_gives_it_forbidden_settings() {
    let (mut copy, mut source) = clusters(1000);
    source.visit(&mut copy, |source| put(source, "one"));
    mirror(&mut copy, &mut source);
    let mut tiering = Tiering::default();
    (tiering.local_retention_ms, tiering.local_retention_bytes) = (Some(86_400_000), Some(0));
    change(&mut copy, Change::Tiering(Some(tiering)));
    rounds(&mut copy);
    assert_eq!(offset(&mut copy, LATEST_TIERED), 0);
    for (key, value) in [("retention.ms", "3600000"), ("cleanup.policy", "compact")] {
        assert_eq!(source.visit(&mut copy, |source| alter(source, key, value)), ErrorCode::NONE);
        rounds(&mut copy);
        // Every alteration checks all settings of the topic together.
        assert_eq!(alter(&mut copy, "ringlane.durable", "true"), ErrorCode::NONE, "{key}");
        let topic = call(&mut copy, &Status { name: None }).unwrap().remove(0).topics.remove(0);
        assert_eq!(topic.error.is_some_and(|it| it.contains("compacted")), value == "compact");
    }
}

#[test]
fn a_topic_is_not_truncated_below_uploads_that_it_has_yet_to_delete() {
    let (mut copy, mut source) = clusters(20_000);
    source.visit(&mut copy, |source| put(source, "one"));
    mirror(&mut copy, &mut source);
    change(&mut copy, Change::Pause);
    source.visit(&mut copy, |source| put(source, "lost"));
    let promote = Promote { name: NAME.into(), topics: Vec::new(), force: true };
    let limit = Duration::from_secs(30);
    assert!(
        copy.client(async move |mut it| mirroring::promote(&mut it, &promote, limit).await).is_done
    );
    put(&mut copy, "two");

    source.swap(&mut copy);
    tier(&mut copy);
    evict(&mut copy, 2);
    alter(&mut copy, "remote.log.delete.on.disable", "true");
    assert_eq!(alter(&mut copy, "remote.storage.enable", "false"), ErrorCode::NONE);
    mirror(&mut copy, &mut source);
    assert_eq!(state(&mut copy), TopicState::Skipped);
    assert_eq!(committed(&mut copy), ["one", "lost"]);
}
