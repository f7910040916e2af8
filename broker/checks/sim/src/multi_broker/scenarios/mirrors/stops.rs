//! A source whose log no longer continues the copy stops the partition, which keeps its records.

use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::backups::Backup;

fn restart(brokers: &mut Brokers) {
    brokers.crash(1, CrashKind::Power);
    brokers.start();
}

/// The source loses its last two records while the mirror is paused.
fn truncated() -> Pair {
    let mut pair = Pair::new(1, 1);
    let backup = pair.source(|source| {
        write(source, "a");
        source.stop([1]);
        let backup = Backup::take(source, 1);
        source.start();
        write(source, "b c");
        backup
    });
    pair.mirror();
    pair.alter(Change::Pause);
    pair.source(|source| (source.stop([1]), backup.restore(source, 1), source.start()));
    pair
}

#[test]
fn a_truncated_source_stays_stopped_after_the_evidence_is_gone() {
    let mut pair = truncated();
    pair.alter(Change::Resume);
    pair.reaches(TopicState::Stopped, "truncated to offset 1");
    pair.copy.stop([1]);
    pair.source(|source| (write(source, "x y"), write(source, "z"), trim(source, 3)));
    pair.copy.start();
    assert!(pair.try_promote(&[], false, 3).waiting_for.unwrap().contains("truncated"));
    assert_eq!(read(&mut pair.copy), "0:a 1:b 2:c");
}

#[test]
fn a_stopped_partition_is_not_equal_after_the_evidence_is_gone() {
    let mut pair = truncated();
    pair.alter(Change::Resume);
    pair.reaches(TopicState::Stopped, "truncated to offset 1");
    pair.source(|source| (write(source, "x y z"), trim(source, 3)));
    assert_eq!(pair.first_difference(), Some(3));
}

#[test]
fn group_offsets_in_a_recreated_topic_are_not_copied() {
    for is_forced in [false, true] {
        let mut pair = Pair::new(1, 1);
        pair.source(|source| (write(source, "a b c"), commit(source, 1)));
        pair.mirror();
        pair.until(|pair| committed(&mut pair.copy) == Some(1));
        pair.alter(Change::Pause);
        pair.source(|source| {
            source.client(async |mut it| it.delete_topic(TOPIC).await.unwrap());
            (create(source, 1), write(source, "x y z"), commit(source, 3))
        });
        if is_forced {
            pair.promote(true);
        } else {
            pair.alter(Change::Resume);
            pair.reaches(TopicState::Stopped, "re-created");
        }
        assert_eq!(committed(&mut pair.copy), Some(1));
    }
}

#[test]
fn a_source_that_has_grown_again_in_the_same_epoch_is_found_out() {
    let mut pair = truncated();
    pair.source(|source| (write(source, "b y"), write(source, "z")));
    restart(&mut pair.copy);
    pair.alter(Change::Resume);
    pair.reaches(TopicState::Stopped, "diverged");
    assert_eq!((&*read(&mut pair.copy), pair.first_difference()), ("0:a 1:b 2:c", Some(2)));
}

#[test]
fn a_recreated_topic_is_copied_only_after_the_old_copy_is_deleted() {
    let delete = |it: &mut Brokers| it.client(async |mut it| it.delete_topic(TOPIC).await.unwrap());
    let mut pair = Pair::new(1, 1);
    pair.source(|source| write(source, "a"));
    pair.mirror();
    pair.source(|source| {
        (delete(source), create(source, 1), write(source, "a"), write(source, "y"))
    });
    pair.reaches(TopicState::Stopped, "re-created");
    assert_eq!(read(&mut pair.copy), "0:a");
    delete(&mut pair.copy);
    pair.until(|pair| read(&mut pair.copy) == "0:a 1:y");
}

#[test]
fn a_gap_is_skipped_only_on_request_and_ends_the_transactions_before_it() {
    let mut pair = Pair::new(1, 1);
    pair.source(|source| (write(source, "a"), transact(source, "id", None)));
    pair.mirror();
    pair.alter(Change::Pause);
    pair.source(|it| (transact(it, "id", Some(true)), write(it, "b c"), trim(it, 6)));
    pair.alter(Change::Resume);
    pair.reaches(TopicState::Stopped, "trimmed offsets 2 to 5");
    assert_eq!(read(&mut pair.copy), "0:a");
    pair.alter(Change::SkipTrimmed);
    assert_eq!(pair.promote(false).partitions[0].aborted_transactions, 0);
    assert_eq!(read(&mut pair.copy), "6:c");
}
