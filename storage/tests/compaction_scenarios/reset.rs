//! A log that is emptied and copied again is dirty, also after a restart. If it counted as clean,
//! its tombstones would be purged before the records that they delete.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_reactor::{Queue, Reactor};

use crate::common::*;
use crate::{COMPACTION, clean, compacted, fill, filled};

async fn first_dirty_after_restart(reactor: &Reactor) -> Option<Offset> {
    let log = open(reactor, compacted(COMPACTION)).await;
    clean(reactor, &log).await.map(|cleaned| cleaned.from)
}

#[test]
fn a_round_that_ends_during_a_reset_leaves_no_checkpoint() {
    for replacements in 1..=4 {
        let (mut simulation, host) = filled(replacements, 40, compacted(COMPACTION));
        simulation.block_on(host, move |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let has_ended = Rc::new(Cell::new(false));
            let (cleaning, cleaned, ended) = (reactor.clone(), log.clone(), has_ended.clone());
            let round = reactor.spawn(Queue::Background, async move {
                clean(&cleaning, &cleaned).await;
                ended.set(true);
            });
            while log.compaction_count() < replacements && !has_ended.get() {
                reactor.sleep(Duration::from_micros(20)).await;
            }
            log.reset_to(Offset::ZERO).await.expect("a good disk");
            round.await;
            fill(&log, 60).await;
            log.close().await.expect("a good disk");
            let first = first_dirty_after_restart(&reactor).await;
            assert_eq!(first, Some(Offset::ZERO), "after {replacements} replacements");
        });
    }
}

#[test]
fn an_inherited_end_is_durable_although_the_first_attempt_was_cancelled() {
    let (mut simulation, host) = filled(1, 40, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        let inherit = || log.inherit_compaction(Offset(900), Offset::ZERO);
        assert!(reactor.timeout(Duration::from_nanos(1), inherit()).await.is_err());
        inherit().await.expect("a good disk");
        log.close().await.expect("a good disk");
        let log = open(&reactor, compacted(COMPACTION)).await;
        assert_eq!(log.required_end(), Offset(900));
        log.reset_to(Offset(500)).await.expect("a good disk");
        log.close().await.expect("a good disk");
        assert_eq!(open(&reactor, compacted(COMPACTION)).await.required_end(), Offset::ZERO);
    });
}

#[test]
fn a_checkpoint_that_is_unreadable_during_a_reset_does_not_return() {
    let (mut simulation, host) = filled(1, 40, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        clean(&reactor, &log).await.expect("it is due");
        log.close().await.expect("a good disk");
    });
    let path = dir().join("cleaner-offset-checkpoint");
    let checkpoint = simulation.read_file(host, &path).expect("it was written");
    simulation.write_file(host, &path, b"misread").expect("a good disk");
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        log.reset_to(Offset::ZERO).await.expect("a good disk");
        fill(&log, 60).await;
        log.close().await.expect("a good disk");
    });
    if simulation.read_file(host, &path).is_ok_and(|bytes| bytes == b"misread") {
        simulation.write_file(host, &path, &checkpoint).expect("a good disk");
    }
    simulation.block_on(host, |reactor| async move {
        assert_eq!(first_dirty_after_restart(&reactor).await, Some(Offset::ZERO));
    });
}
