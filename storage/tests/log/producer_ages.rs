//! A producer expires once, by the time of its last append, whatever has loaded or copied it. Until
//! then, a quiet producer costs the checkpoints nothing.

use std::path::Path;

use ringlane_batch::{Offset, PartitionIndex, batches};
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, HostId, Options, Simulation};
use ringlane_storage::{IoConfig, Log, LogConfig, LogManager, Origin};

use crate::common::*;

const HOUR_MS: i64 = 3_600_000;

/// Appends a batch of producer `id` as if it had come `age` hours ago, stamped `stamp` hours ago.
async fn append_aged(reactor: &Reactor, log: &Log, id: i64, (age, stamp): (i64, i64)) {
    let now_ms = reactor.wall_clock_ms();
    let mut bytes = batch_of(&[now_ms - stamp * HOUR_MS], 1, Some((id, 0, 0)));
    log.append(&mut bytes, EPOCH, Origin::Client, now_ms - age * HOUR_MS).await.unwrap();
}

/// Producer 0 has expired, 1 and 2 have four hours left, and 3 and 4 a day.
fn with_producers() -> (Simulation, HostId) {
    let (mut simulation, host) = world(Options::seed(1));
    simulation.block_on(host, async |reactor: Reactor| {
        let log = create(&reactor, LogConfig::default()).await;
        for (id, times) in (0..).zip([(30, 30), (20, 20), (20, 900), (0, 900), (0, 0)]) {
            append_aged(&reactor, &log, id, times).await;
        }
        append(&log, batch(1)).await;
        log.close().await.unwrap();
    });
    (simulation, host)
}

fn assert_ages(mut simulation: Simulation, host: HostId, log: Log) {
    for (hours, left) in [(0, &[1, 2, 3, 4][..]), (3, &[1, 2, 3, 4]), (2, &[3, 4]), (20, &[])] {
        simulation.jump_wall_clock(host, hours * HOUR_MS);
        let log = log.clone();
        simulation.block_on(host, async move |_| {
            log.producer_state().expire();
            assert_eq!(Vec::from_iter(log.producers().iter().map(|it| it.producer_id.0)), left);
        });
    }
}

async fn second_log(manager: &LogManager) -> Log {
    let (dir, key) = (Path::new("/data/orders-9"), (TOPIC, PartitionIndex(9)));
    Log::create(manager, dir, key, LogConfig::default()).await.unwrap()
}

#[test]
fn a_restart_and_a_truncation_keep_the_ages() {
    for end in [6, 5] {
        let (mut simulation, host) = with_producers();
        simulation.crash(host, CrashKind::Power);
        let log = simulation.block_on(host, async move |reactor: Reactor| {
            let log = open(&reactor, LogConfig::default()).await;
            log.truncate_to(Offset(end)).await.unwrap();
            log
        });
        assert_ages(simulation, host, log);
    }
}

#[test]
fn a_copy_gets_the_ages_of_its_leader() {
    let (mut simulation, host) = with_producers();
    simulation.crash(host, CrashKind::Power);
    let copy = simulation.block_on(host, async |reactor: Reactor| {
        let (manager, leader) = open_with_manager(&reactor, LogConfig::default()).await;
        let copy = second_log(&manager).await;
        copy.producer_state().date_copies(Some(leader.producer_state().ages(EPOCH)));
        for batch in batches(&read_all(&leader).await) {
            let (mut bytes, now_ms) = (batch.unwrap().as_bytes().to_vec(), reactor.wall_clock_ms());
            copy.append(&mut bytes, EPOCH, Origin::Replication, now_ms).await.unwrap();
        }
        assert_eq!(copy.producer_count(), 4, "the expired one is not kept until the next check");
        copy
    });
    assert_ages(simulation, host, copy);
}

/// Returns the bytes of the shard's file, and the number of its bases.
async fn checkpoint_files(reactor: &Reactor) -> (u64, usize) {
    let files = reactor.disk().list(Path::new("/data/journal")).await.unwrap();
    let own = files.iter().find(|file| file.name == "shard-0.checkpoint").unwrap();
    (own.len, files.iter().filter(|file| file.name.contains(".base")).count())
}

async fn manager_with_base(reactor: &Reactor, bytes: u64) -> LogManager {
    manager_with(reactor, IoConfig { checkpoint_base_bytes: bytes, ..IoConfig::MINIMAL }).await
}

#[test]
fn quiet_producers_are_written_once_and_survive_a_crash_at_any_step() {
    const PRODUCERS: usize = 3000;
    for cuts in 0.. {
        let (mut simulation, host) = world(Options::seed(cuts));
        let (manager, quiet, busy) = simulation.block_on(host, async |reactor: Reactor| {
            let manager = manager_with_base(&reactor, 256 << 10).await;
            let config = LogConfig { durable: false, ..LogConfig::default() };
            let quiet = Log::create(&manager, &dir(), KEY, config).await.unwrap();
            begin(&manager).await;
            for id in 0..PRODUCERS {
                append_aged(&reactor, &quiet, id as i64, (0, 900)).await;
            }
            let busy = second_log(&manager).await;
            quiet.checkpoint().await.unwrap();
            (manager, quiet, busy)
        });
        simulation.crash_at(host, cuts, CrashKind::Power);
        let ended = simulation.try_block_on(host, async move |reactor: Reactor| {
            for _ in 0..2 {
                append(&quiet, batch(1)).await;
                quiet.checkpoint().await.unwrap();
                busy.checkpoint().await.unwrap();
                assert!(matches!(checkpoint_files(&reactor).await, (..1000, 1)));
            }
            assert!(manager.close().await);
            assert_eq!(checkpoint_files(&reactor).await.1, 0, "older releases can read it");
        });
        simulation.crash(host, CrashKind::Power);
        simulation.block_on(host, async move |reactor: Reactor| {
            let manager = crate::common::manager(&reactor).await;
            let (log, report) = Log::open(&manager, &dir(), KEY, small()).await.unwrap();
            assert!(report.recovery_point.0 >= PRODUCERS as i64, "cut at {cuts}");
            assert_eq!(log.producer_count(), PRODUCERS, "cut at {cuts}");
        });
        if ended.is_ok() {
            break;
        }
    }
}

/// Returns a log with producers 0 to 999. The first half has two hours left.
async fn crowded_log(reactor: &Reactor, base_bytes: u64) -> (LogManager, Log) {
    let manager = manager_with_base(reactor, base_bytes).await;
    let config = LogConfig { durable: false, ..LogConfig::default() };
    let log = Log::create(&manager, &dir(), KEY, config).await.unwrap();
    begin(&manager).await;
    for id in 0..1000 {
        append_aged(reactor, &log, id, (if id < 500 { 22 } else { 0 }, 900)).await;
    }
    (manager, log)
}

async fn append_next(reactor: &Reactor, log: &Log, id: i64) {
    let known = log.producers().into_iter().find(|it| it.producer_id.0 == id);
    let sequence = known.map_or(0, |it| it.last_sequence.0 + 1);
    let now_ms = reactor.wall_clock_ms();
    let mut bytes = batch_of(&[now_ms], 1, Some((id, 0, sequence)));
    log.append(&mut bytes, EPOCH, Origin::Client, now_ms).await.unwrap();
}

#[test]
fn the_checkpoint_of_a_busy_log_has_only_the_neighbours_of_its_busy_producers() {
    for (base_bytes, expected) in [(0, 90_000..100_000), (16 << 10, 0..2000)] {
        let (mut simulation, host) = world(Options::seed(1));
        simulation.block_on(host, async move |reactor: Reactor| {
            let (_manager, log) = crowded_log(&reactor, base_bytes).await;
            for round in 0..20 {
                append_next(&reactor, &log, 700).await;
                log.checkpoint().await.unwrap();
                let bytes = checkpoint_files(&reactor).await.0;
                // Until then, writing the last producers again is cheaper than a new base.
                assert!(round < 15 || expected.contains(&bytes), "{bytes} in round {round}");
            }
        });
    }
}

#[test]
fn a_busy_log_has_the_producers_of_its_last_checkpoint_after_a_crash_or_a_shutdown() {
    for seed in 0..12 {
        let (mut simulation, host) = world(Options::seed(seed));
        let (manager, log) = simulation
            .block_on(host, async |reactor: Reactor| crowded_log(&reactor, 16 << 10).await);
        for round in 0..4 + seed {
            simulation.jump_wall_clock(host, HOUR_MS / 4);
            let log = log.clone();
            simulation.block_on(host, async move |reactor: Reactor| {
                for _ in 0..round % 4 {
                    append_next(&reactor, &log, (reactor.random_u64() % 1100) as i64).await;
                }
                log.checkpoint().await.unwrap();
            });
        }
        let before = simulation.block_on(host, async move |reactor: Reactor| {
            let producers = log.producers();
            assert_eq!(checkpoint_files(&reactor).await.1, 1, "seed {seed}");
            assert!(seed % 3 != 0 || manager.close().await);
            (producers, manager)
        });
        assert_eq!(before.0.len() < 1000, seed >= 4, "seed {seed}: half expire in two hours");
        simulation.crash(host, CrashKind::Power);
        let after = simulation.block_on(host, async |reactor: Reactor| {
            open(&reactor, LogConfig::default()).await.producers()
        });
        assert!(after == before.0, "seed {seed}");
    }
}
