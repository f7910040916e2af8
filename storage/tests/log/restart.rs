//! Tests a log that begins anew at a later offset, as that of a follower does whose leader has
//! deleted what comes next.

use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use crate::common::*;
use ringlane_batch::{LeaderEpoch, Offset, PartitionIndex, stamp};
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_storage::inspect::{PartitionPath, log_recoveries};
use ringlane_storage::{Log, Origin};

/// How many records the log has before.
const OLD: i64 = 40;
/// Where it begins anew.
const START: i64 = 500;
/// The leader was elected uncleanly, so its epoch is older.
const OLD_EPOCH: LeaderEpoch = LeaderEpoch(5);
const NEW_EPOCH: LeaderEpoch = LeaderEpoch(3);

/// Returns the record at `offset` as a leader sends it.
fn replicated(offset: i64) -> Vec<u8> {
    let epoch = if offset < START { OLD_EPOCH } else { NEW_EPOCH };
    let mut bytes = batch_of(&[offset], 50, Some((7, 0, offset as i32)));
    stamp(&mut bytes, Offset(offset), epoch);
    bytes
}

async fn follow(log: &Log, offset: i64) {
    let epoch = if offset < START { OLD_EPOCH } else { NEW_EPOCH };
    let appended = log.append(&mut replicated(offset), epoch, Origin::Replication, 0).await;
    assert_eq!(appended.expect("the log takes it").base_offset.0, offset);
}

/// Returns a log with records that its checkpoint has, and some that only the journal has.
async fn filled(reactor: &Reactor) -> Log {
    let log = create(reactor, small()).await;
    for offset in 0..OLD {
        if offset == OLD / 2 {
            log.checkpoint().await.expect("a good disk");
        }
        follow(&log, offset).await;
    }
    durable(&log).await;
    reactor.disk().sync_dir(Path::new("/")).await.expect("a good disk");
    log
}

#[test]
fn a_log_that_begins_anew_has_nothing_of_before() {
    run(|reactor| async move {
        let log = filled(&reactor).await;
        assert!(log.segment_count() > 2);
        assert_eq!((log.epochs(), log.producer_count()), (vec![(OLD_EPOCH, Offset(0))], 1));
        log.restart_at(Offset(START)).await.expect("a good disk");
        let (start, point) = (log.log_start().0, log.recovery_point().0);
        assert_eq!([start, point, log.durable_end().0, log.log_end().0], [START; 4]);
        assert_eq!((log.epochs(), log.producer_count()), (vec![], 0));
        follow(&log, START).await;
        assert_eq!(log.epochs(), [(NEW_EPOCH, Offset(START))]);
        assert_eq!(read_all(&log).await, replicated(START));
        reactor.sleep(Duration::from_secs(90)).await;
        let names = names(&reactor, &dir()).await;
        let is_new = |name: &String| name.starts_with("00000000000000000500.");
        assert!(names.iter().all(|name| is_new(name) || name == "partition.metadata"), "{names:?}");
    });
}

/// What a process told before it died.
#[derive(Clone, Copy, Default)]
struct Acknowledged {
    is_restarted: bool,
    /// The records before this are durable.
    end: i64,
}

/// Begins the log anew and appends to it, up to a crash at one of its disk operations. Returns
/// whether that came too late.
fn crash_at(operation: u64, kind: CrashKind) -> bool {
    let (mut simulation, host) = world(Options::seed(operation));
    let log = simulation.block_on(host, |reactor| async move { filled(&reactor).await });
    let told = Rc::new(Cell::new(Acknowledged::default()));
    let tell = told.clone();
    simulation.crash_at(host, operation, kind);
    let ended = simulation.try_block_on(host, move |reactor| async move {
        log.restart_at(Offset(START)).await.expect("a good disk");
        for end in START..START + 4 {
            durable(&log).await;
            // A process that crashed does not return from here.
            reactor.yield_now().await;
            tell.set(Acknowledged { is_restarted: true, end });
            follow(&log, end).await;
        }
    });
    simulation.crash(host, kind);
    simulation.crash_at(host, u64::MAX / 2, kind);
    for _ in 0..2 {
        let told = told.get();
        simulation.block_on(host, move |reactor| async move { check(&reactor, told).await });
        simulation.crash(host, kind);
    }
    ended.is_ok()
}

/// Checks that the log is as it was, or has only what came after its restart.
async fn check(reactor: &Reactor, told: Acknowledged) {
    let foretold = foretold_end(reactor).await;
    let log = open(reactor, small()).await;
    let (start, end) = (log.log_start().0, log.log_end().0);
    assert_eq!(end, foretold, "the log ends as was foretold");
    let is_new = start == START;
    assert!(is_new || !told.is_restarted && (start, end) == (0, OLD), "{start} to {end}");
    assert!(end >= told.end, "{end}: what is durable stays");
    let records: Vec<u8> = (start..end).flat_map(replicated).collect();
    assert_eq!(read_all(&log).await, records);
    let epoch = if is_new { NEW_EPOCH } else { OLD_EPOCH };
    let epochs = if start < end { vec![(epoch, Offset(start))] } else { vec![] };
    assert_eq!((log.epochs(), log.producer_count()), (epochs.clone(), epochs.len()));
}

/// Returns where `ringlane log recovery` says that the log would end.
async fn foretold_end(reactor: &Reactor) -> i64 {
    let (topic, partition, path) = ("orders".to_string(), PartitionIndex(0), dir());
    let (disk, log) = (reactor.disk(), PartitionPath { topic, partition, path });
    let data = Path::new("/data");
    let told = log_recoveries(&disk, data, &[log], &|_| true, &|_, _| true, &|_| ()).await;
    let told = told.expect("a good disk").remove(0);
    assert_eq!(told.problem, None);
    told.reach.expect("a good disk").log_end_offset.0
}

#[test]
fn a_crash_leaves_the_log_as_it_was_or_anew() {
    for kind in [CrashKind::Process, CrashKind::Power] {
        let operations = (0..).take_while(|operation| !crash_at(*operation, kind)).count();
        assert!(operations > 10, "it takes more to begin a log anew");
    }
}

/// Resets the log to an offset that it had, up to a crash at one of its disk operations. Returns
/// whether the reset completed.
fn crash_during_reset(target: i64, operation: u64, kind: CrashKind) -> bool {
    let (mut simulation, host) = world(Options::seed(operation));
    let log = simulation.block_on(host, |reactor| async move { filled(&reactor).await });
    simulation.crash_at(host, operation, kind);
    let ended = simulation.try_block_on(host, move |reactor| async move {
        log.reset_to(Offset(target)).await.expect("a good disk");
        follow(&log, target).await;
        durable(&log).await;
        reactor.yield_now().await;
    });
    let is_complete = ended.is_ok();
    simulation.crash(host, kind);
    simulation.crash_at(host, u64::MAX / 2, kind);
    simulation.block_on(host, move |reactor| async move {
        let log = open(&reactor, small()).await;
        let range = log.log_start().0..log.log_end().0;
        let emptied_at = log.unfinished_reset().map_or(range.start, |offset| offset.0);
        let is_emptied = range.is_empty() && emptied_at == target;
        let is_partial = !is_complete && (range == (0..OLD) || is_emptied);
        assert!(is_partial || range == (target..target + 1), "{range:?} at {operation}");
        assert_eq!(log.epochs().is_empty(), range.is_empty());
        assert_eq!(read_all(&log).await, range.flat_map(replicated).collect::<Vec<u8>>());
    });
    is_complete
}

#[test]
fn a_crash_during_a_reset_to_a_lower_offset_never_mixes_old_and_new_records() {
    for kind in [CrashKind::Process, CrashKind::Power] {
        for target in [0, 7, OLD] {
            let crashes = (0..).take_while(|at| !crash_during_reset(target, *at, kind)).count();
            assert!(crashes > 10, "a reset takes more disk operations");
        }
    }
}
