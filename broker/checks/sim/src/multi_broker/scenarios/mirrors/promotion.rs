//! A promoted topic takes writes, and nothing of its source gets in their way.

use ringlane_client::mirror::MirrorState;
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::client::TopicSpec;

#[test]
fn a_producer_with_the_id_of_a_copied_one_loses_nothing() {
    let mut pair = Pair::new(1, 1);
    let (id, _) = pair.copy.client(async |mut client| client.init_producer_id().await.unwrap());
    pair.source(|source| try_write(source, Some(id), "theirs").unwrap());
    pair.mirror();
    pair.promote(false);
    assert_eq!(try_write(&mut pair.copy, Some(id), "own"), Ok(1));
    assert_eq!(read(&mut pair.copy), "0:theirs 1:own");
}

#[test]
fn transactions_keep_their_outcome_and_open_ones_are_aborted() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| {
        transact(source, "aborted", Some(false));
        transact(source, "open", None);
        transact(source, "committed", Some(true));
    });
    pair.mirror();
    assert_eq!(read(&mut pair.copy), "");
    assert_eq!(pair.promote(false).partitions[0].aborted_transactions, 1);
    pair.copy.crash(1, CrashKind::Power);
    pair.copy.start();
    transact(&mut pair.copy, "open", Some(true));
    assert_eq!(read(&mut pair.copy), "3:committed 6:open");
}

#[test]
fn an_open_transaction_hides_no_forgotten_producer_from_verify() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| transact(source, "open", None));
    pair.mirror();
    pair.promote(false);
    assert_eq!(pair.first_difference(), None);
    pair.source(|source| write(source, "late"));
    assert_eq!(pair.first_difference(), Some(1));
}

#[test]
fn leader_epochs_pass_those_of_the_source() {
    let mut pair = Pair::new(1, 1);
    for _ in 0..3 {
        pair.source(|source| (source.stop([1]), source.start()));
    }
    pair.mirror();
    pair.promote(false);
    let epoch =
        |it: &mut Brokers| it.client(async |mut it| it.leader(TOPIC, 0).await.unwrap().epoch);
    assert!(epoch(&mut pair.copy) > pair.source(epoch));
}

#[test]
fn a_topic_that_takes_writes_at_the_source_waits_while_another_is_promoted() {
    let mut pair = Pair::new(1, 1);
    let idle = TopicSpec::durable("idle", 1);
    pair.source(|it| it.client(async move |mut it| it.create_topic(&idle).await.unwrap()));
    pair.mirror();
    for _ in 0..6 {
        pair.source(|source| write(source, "a"));
        assert!(!pair.try_promote(&[TOPIC], false, 0).is_done);
    }
    pair.source(|source| transact(source, "open", None));
    assert!(pair.try_promote(&["idle"], false, 10).is_done);
    // The first request has lapsed before its transaction could be aborted.
    pair.copy.simulation.run_for(Duration::from_secs(7));
    let states: Vec<_> = pair.status().topics.iter().map(|topic| topic.state).collect();
    assert_eq!(states, [TopicState::Promoted, TopicState::Mirroring]);
}

#[test]
fn only_a_forced_promotion_does_without_the_source_and_it_says_what_is_missing() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| write(source, "a"));
    pair.mirror();
    pair.alter(Change::Pause);
    pair.source(|source| write(source, "b c"));
    assert_eq!(pair.status().lag, Some(2));
    pair.source.set_connected(&mut pair.copy, false);
    pair.alter(Change::Resume);
    assert!(!pair.try_promote(&[], false, 2).is_done);
    let partition = pair.promote(true).partitions.remove(0);
    assert_eq!((partition.end, partition.source_end), (1, Some(3)));
    pair.source.set_connected(&mut pair.copy, true);
    assert_eq!((write(&mut pair.copy, "own"), pair.first_difference()), (1, Some(1)));
}

#[test]
fn the_topics_of_a_deleted_mirror_can_be_resumed_or_promoted() {
    let mut pair = Pair::new(1, 1);
    for value in ["a", "b"] {
        pair.source(|source| write(source, value));
        pair.mirror();
        pair.alter(Change::Delete);
        assert_eq!(pair.status().state, MirrorState::Deleted);
        assert_eq!(try_write(&mut pair.copy, None, "x"), Err(ErrorCode::POLICY_VIOLATION));
    }
    pair.promote(true);
    assert_eq!(write(&mut pair.copy, "c"), 2);
    pair.until(|pair| pair.call(Status { name: None }).unwrap().is_empty());
}
