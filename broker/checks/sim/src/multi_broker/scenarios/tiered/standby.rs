//! A mirror serves what its source serves, whatever happens to the bucket's side of either log.

use ringlane_client::mirror::{Alter, Change, Create, Promote, Status, TopicState};
use ringlane_reactor::sim::CrashKind;

use super::restore::{restore_call, successor};
use super::*;
use crate::multi_broker::mirroring::{self, Site, contents, spec_of};
use crate::multi_broker::scenarios::{self, leader_and_follower, put};

const NAME: &str = "dr";
/// An empty log is never elected, so these scenarios begin with a record that all replicas have.
const UNCLEAN: [&str; 2] = ["min.insync.replicas=1", "unclean.leader.election.enable=true"];

fn read(brokers: &mut Brokers) -> Vec<String> {
    let all = brokers.client(async |mut client| contents(&mut client, TOPIC).await).records;
    all.into_values().map(|(_, value)| value).collect()
}

fn manage<C: Call + 'static>(brokers: &mut Brokers, call: C) -> C::Response {
    brokers.client(async move |mut client| mirroring::call(&mut client, &call).await).unwrap()
}

fn catch_up(copy: &mut Brokers) {
    let deadline = copy.simulation.now() + Duration::from_secs(20);
    loop {
        let status = manage(copy, Status { name: None }).remove(0);
        if status.lag == Some(0) {
            return;
        }
        assert!(copy.simulation.now() < deadline, "{status:#?}");
        copy.simulation.run_for(Duration::from_millis(300));
    }
}

fn change(copy: &mut Brokers, change: Change) {
    manage(copy, Alter { name: NAME.into(), changes: vec![change] });
}

fn promote(copy: &mut Brokers, force: bool) {
    let call = Promote { name: NAME.into(), topics: Vec::new(), force };
    let limit = Duration::from_secs(30);
    let promotion =
        copy.client(async move |mut it| mirroring::promote(&mut it, &call, limit).await);
    assert!(promotion.is_done, "{promotion:?}");
}

/// Returns a second cluster that has caught up with `source`.
fn standby(source: &mut Brokers) -> Site {
    let (mut site, spec) = (Site::new(source, 1, 1), spec_of(source));
    site.visit(source, |copy| {
        copy.start();
        manage(copy, Create { name: NAME.into(), spec });
        catch_up(copy);
    });
    site
}

/// Makes `copy` the mirror of `source`.
fn mirror(copy: &mut Brokers, source: &mut Site) {
    let spec = source.visit(copy, |source| spec_of(source));
    manage(copy, Create { name: NAME.into(), spec });
    catch_up(copy);
}

#[test]
fn a_restored_topic_ends_uploaded_transactions_as_they_ended() {
    for (commits, expected) in [(false, &["new"][..]), (true, &["early", "new"])] {
        let (mut old, store) = cluster(1, 1, &[]);
        upload_without_marker(&mut old, "early", commits);
        let mut new = successor(&store);
        call(&mut new, &restore_call()).expect("restored");
        assert_eq!(put(&mut new, "new"), 2, "the marker comes first");
        assert_eq!(read(&mut new), expected);
        assert_eq!(standby(&mut new).visit(&mut new, read), expected);
    }
}

#[test]
fn a_restarted_log_does_not_end_a_transaction_like_the_producers_next_one() {
    for (commits, expected) in [(false, "next"), (true, "early")] {
        let (mut brokers, _store) = cluster(3, 2, &UNCLEAN);
        put(&mut brokers, "shared");
        let (leader, stale) = leader_and_follower(&mut brokers);
        brokers.stop([stale]);
        upload_without_marker(&mut brokers, "early", commits);
        brokers.crash(leader, CrashKind::Power);
        brokers.boot(stale);
        let next = begin(&mut brokers, "first", "next");
        end(&mut brokers, next, !commits);
        rounds(&mut brokers);
        assert_eq!(read(&mut brokers), ["shared", expected]);
        assert_eq!(standby(&mut brokers).visit(&mut brokers, read), ["shared", expected]);
    }
}

#[test]
fn a_forced_promotion_commits_what_the_copys_bucket_knows_as_committed() {
    let (mut copy, _store) = cluster(3, 2, &UNCLEAN);
    let mut source = Site::new(&mut copy, 1, 1);
    source.visit(&mut copy, |source| {
        (source.start(), scenarios::create(source, 1), put(source, "shared"))
    });
    mirror(&mut copy, &mut source);
    let (leader, stale) = leader_and_follower(&mut copy);
    copy.stop([stale]);
    source.visit(&mut copy, |source| {
        let early = begin(source, "first", "early");
        rounds(source);
        begin(source, "second", "late");
        end(source, early, true);
    });
    evict(&mut copy, 2);
    change(&mut copy, Change::Pause);
    copy.crash(leader, CrashKind::Power);
    copy.boot(stale);
    promote(&mut copy, true);
    assert_eq!(put(&mut copy, "new"), 3, "the marker comes first");
    assert_eq!(read(&mut copy), ["shared", "early", "new"]);
}

#[test]
fn copying_goes_on_while_the_sources_store_is_down() {
    for copy_restarts in [false, true] {
        let (mut source, store) = cluster(1, 1, &[]);
        put(&mut source, "old");
        let mut copy = standby(&mut source);
        evict(&mut source, 1);
        rounds(&mut source);
        store.is_down.set(true);
        copy.visit(&mut source, |copy| copy.stop(copy_restarts.then_some(1)));
        source.stop([1]);
        source.start();
        put(&mut source, "new");
        copy.visit(&mut source, |copy| (copy.start(), catch_up(copy), promote(copy, false)));
        assert_eq!(copy.visit(&mut source, read), ["old", "new"]);
    }
}

#[test]
fn a_source_that_has_diverged_in_its_store_is_not_continued_while_that_is_down() {
    let (mut source, store) = cluster(3, 2, &UNCLEAN);
    put(&mut source, "shared");
    let (leader, stale) = leader_and_follower(&mut source);
    source.stop([stale]);
    store.is_down.set(true);
    put(&mut source, "lost");
    let mut copy = standby(&mut source);
    copy.visit(&mut source, |copy| (rounds(copy), change(copy, Change::Pause)));
    source.crash(leader, CrashKind::Power);
    source.boot(stale);
    store.is_down.set(false);
    assert_eq!(put(&mut source, "other"), 1);
    evict(&mut source, 2);
    store.is_down.set(true);
    put(&mut source, "next");
    copy.visit(&mut source, |copy| (change(copy, Change::Resume), rounds(copy), rounds(copy)));
    assert_eq!(copy.visit(&mut source, read), ["shared", "lost"]);
    // The stored epoch cannot prove the divergence. The batch can, once the store is back.
    store.is_down.set(false);
    let topic = copy.visit(&mut source, |copy| {
        copy.simulation.run_for(Duration::from_secs(30));
        manage(copy, Status { name: None }).remove(0).topics.remove(0)
    });
    assert_eq!(topic.state, TopicState::Stopped, "{topic:?}");
}

#[test]
fn the_way_back_keeps_the_history_in_the_bucket_until_its_deletion_is_allowed() {
    let (mut east, store) = cluster(1, 1, &[]);
    for value in ["one", "two"] {
        let offset = put(&mut east, value);
        evict(&mut east, offset + 1);
    }
    let mut west = standby(&mut east);
    west.visit(&mut east, |west| {
        promote(west, true);
        put(west, "three");
        let trim = async |mut it| crate::client::admin::delete_records(&mut it, TOPIC, 0, 2).await;
        west.client(trim).unwrap();
    });
    mirror(&mut east, &mut west);
    rounds(&mut east);
    assert_eq!(committed(&mut east), ["one", "two", "three"]);
    let before = segments(&store);
    change(&mut east, Change::DeleteHistory);
    rounds(&mut east);
    rounds(&mut east);
    assert_eq!(committed(&mut east), ["three"]);
    assert!(segments(&store) < before);
}
