//! What goes on beside a round: settings that change, readers, checkpoints, the scrubber, a
//! truncation.

use std::rc::Rc;
use std::time::Duration;

use ringlane_batch::{HighWatermark, Offset, TimestampMs};
use ringlane_storage::{Cleanable, Cleaner, CleanerConfig, LogConfig, Scrubber};

use crate::common::*;
use crate::{COMPACTION, clean, clean_with, compacted, fill, filled, put, rows, state};

#[test]
fn a_throttle_that_is_eased_frees_the_round_that_waits() {
    let (mut simulation, host) = filled(4, 200, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        let hardly = CleanerConfig { io_max_bytes_per_second: 1.0, ..CleanerConfig::default() };
        let cleaner = Rc::new(Cleaner::new(&reactor, hardly));
        let cleanable = Cleanable { log: log.clone(), last_stable: log.log_end().offset() };
        let cleaning = cleaner.clone();
        let round = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            cleaning.clean_dirtiest(vec![cleanable]).await
        });
        reactor.sleep(Duration::from_secs(60)).await;
        let eased = reactor.now();
        cleaner.set_config(CleanerConfig::default());
        assert!(round.await.is_some());
        assert!(reactor.now() - eased < Duration::from_secs(2));
    });
}

#[test]
fn a_round_that_would_rewrite_its_log_for_a_few_keys_waits_for_its_turn_at_the_memory() {
    let (mut simulation, host) = filled(4, 0, compacted(COMPACTION));
    simulation.block_on(host, move |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        let config = CleanerConfig { dedupe_buffer_bytes: 4096, ..CleanerConfig::default() };
        let pool = ringlane_reactor::SharedPool::default();
        let loan = pool.borrow(u64::MAX, config.dedupe_buffer_bytes);
        let [first, second] = [(); 2].map(|()| Cleaner::sharing(&reactor, config, pool.clone()));
        let cleans = async |cleaner: &Cleaner| {
            let cleanable = Cleanable { log: log.clone(), last_stable: log.log_end().offset() };
            cleaner.clean_dirtiest(vec![cleanable]).await.is_some()
        };
        for key in 0..400 {
            put(&log, key, &key.to_string(), Some(&[0; 100])).await;
        }
        log.checkpoint().await.expect("a good disk");
        assert!(cleans(&first).await, "nothing is clean yet, so a small map pays");
        while clean(&reactor, &log).await.is_some() {}
        fill(&log, 200).await;
        for _ in 0..10 {
            assert!(!cleans(&first).await && !cleans(&second).await);
            reactor.sleep(Duration::from_secs(120)).await;
        }
        drop(loan);
        assert!(!cleans(&second).await, "the other has waited longer");
        assert!(cleans(&first).await);
    });
}

#[test]
fn a_round_goes_on_while_the_first_segments_are_deleted() {
    let (mut simulation, host) = filled(4, 600, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        let (before, end, deleting) = (state(&log).await, log.log_end().offset(), log.clone());
        let pause = reactor.clone();
        let deletions = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            for start in (20..400).step_by(20) {
                pause.sleep(Duration::from_secs(1)).await;
                let deleted = deleting.delete_records_before(Offset(start), HighWatermark::at(end));
                deleted.await.expect("a good disk");
            }
        });
        let slow = CleanerConfig { io_max_bytes_per_second: 10_000.0, ..CleanerConfig::default() };
        let cleaned = clean_with(&reactor, &log, slow).await.expect("the round ends");
        assert!(log.log_start().0 > 100 && cleaned.to.0 > 580, "{cleaned:?}");
        deletions.await;
        assert_eq!(state(&log).await, before);
        assert!(rows(&log).await.len() < 30);
    });
}

#[test]
fn a_throttled_round_does_not_delay_a_move_to_another_shard() {
    let (mut simulation, host) = filled(4, 200, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        let hardly = CleanerConfig { io_max_bytes_per_second: 1.0, ..CleanerConfig::default() };
        let (cleaned, cleaning) = (log.clone(), reactor.clone());
        let round = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            clean_with(&cleaning, &cleaned, hardly).await
        });
        reactor.sleep(Duration::from_millis(10_100)).await;
        let began = reactor.now();
        ringlane_storage::Handover::release(&log).await.expect("the round gives way");
        assert!(reactor.now() - began < Duration::from_millis(200));
        assert_eq!(round.await, None);
    });
}

#[test]
fn a_cleaner_that_waits_for_its_next_look_obeys_a_shorter_wait() {
    let (mut simulation, host) = filled(4, 200, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, LogConfig { compaction: None, ..small() }).await;
        let seldom = CleanerConfig { backoff_ms: 1 << 40, ..CleanerConfig::default() };
        let cleaner = Rc::new(Cleaner::new(&reactor, seldom));
        let (cleaning, cleaned) = (cleaner.clone(), log.clone());
        let endless = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            let last_stable = cleaned.log_end().offset();
            cleaning.run(|| vec![Cleanable { log: cleaned.clone(), last_stable }]).await;
        });
        reactor.sleep(Duration::from_secs(1)).await;
        let before = log.size_bytes();
        log.set_config(compacted(COMPACTION));
        cleaner.set_config(CleanerConfig { backoff_ms: 10, ..CleanerConfig::default() });
        reactor.sleep(Duration::from_secs(1)).await;
        assert!(log.size_bytes() < before);
        drop(endless);
    });
}

/// No round of checkpoints is due for a minute: nothing was appended to speak of. Like Kafka's, the
/// cleaner does not need a second `log.cleaner.backoff.ms`.
#[test]
fn what_was_rolled_a_moment_ago_is_cleaned_soon() {
    let (mut simulation, host) = filled(4, 10, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, compacted(COMPACTION)).await;
        for n in 0..25 {
            put(&log, n, &format!("k{}", n % 10), Some(&[n as u8; 100])).await;
        }
        let (before, size) = (state(&log).await, log.size_bytes());
        let config = CleanerConfig { backoff_ms: 15_000, ..CleanerConfig::default() };
        let (cleaner, cleaned) = (Cleaner::new(&reactor, config), log.clone());
        let endless = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            let last_stable = cleaned.log_end().offset();
            cleaner.run(|| vec![Cleanable { log: cleaned.clone(), last_stable }]).await;
        });
        reactor.sleep(Duration::from_secs(10)).await;
        assert!(log.size_bytes() < size, "{size} bytes are {}", log.size_bytes());
        assert_eq!(state(&log).await, before);
        drop(endless);
    });
}

#[test]
fn a_cleaner_that_looks_without_end_lets_others_run() {
    let (mut simulation, host) = filled(4, 200, compacted(COMPACTION));
    simulation.block_on(host, |reactor| async move {
        let log = open(&reactor, LogConfig { compaction: None, ..small() }).await;
        let always = CleanerConfig { backoff_ms: 0, ..CleanerConfig::default() };
        let (cleaner, cleaned) = (Cleaner::new(&reactor, always), log.clone());
        let endless = reactor.spawn(ringlane_reactor::Queue::Background, async move {
            let last_stable = cleaned.log_end().offset();
            cleaner.run(|| vec![Cleanable { log: cleaned.clone(), last_stable }]).await;
        });
        reactor.yield_now().await;
        append(&log, batch(1)).await;
        drop(endless);
    });
}

#[test]
fn a_log_that_is_not_to_be_compacted_any_more_is_left_as_it_is() {
    for seed in seeds(16) {
        let (mut simulation, host) = filled(seed, 80, compacted(COMPACTION));
        simulation.block_on(host, move |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let (cleaned, cleaning) = (log.clone(), reactor.clone());
            // It waits for nearly all of the six seconds, as its reads and writes are throttled.
            let slow = CleanerConfig {
                io_max_bytes_per_second: 5000.0,
                io_buffer_bytes: 1 << 10,
                ..CleanerConfig::default()
            };
            let round = reactor.spawn(ringlane_reactor::Queue::Background, async move {
                clean_with(&cleaning, &cleaned, slow).await
            });
            reactor.sleep(Duration::from_millis(seed * 137)).await;
            log.set_config(small());
            let (changed, left) = (reactor.now(), log.size_bytes());
            assert_eq!(round.await, None, "seed {seed}");
            assert!(reactor.now() - changed < Duration::from_millis(1500), "seed {seed}");
            assert_eq!(log.size_bytes(), left, "seed {seed}");
        });
    }
}

/// Readers that look for the same offsets while segments are replaced under them.
#[test]
fn reads_beside_a_round_see_one_side_or_the_other() {
    for seed in seeds(16) {
        let (mut simulation, host) = filled(seed, 80, compacted(COMPACTION));
        simulation.block_on(host, |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let (before, reading) = (state(&log).await, log.clone());
            let task_reactor = reactor.clone();
            let reader = reactor.spawn(ringlane_reactor::Queue::Client, async move {
                for n in 0..400 {
                    let found = reading.offset_for_timestamp(TimestampMs(70 + n % 10)).await;
                    assert_eq!(
                        found.expect("it can be read").expect("it is there").offset.0,
                        70 + n % 10
                    );
                    assert_eq!(state(&reading).await, before);
                    task_reactor.yield_now().await;
                }
            });
            let config = CleanerConfig { io_buffer_bytes: 1 << 10, ..CleanerConfig::default() };
            clean_with(&reactor, &log, config).await.expect("it is due");
            reader.await;
        });
    }
}

/// A round of checkpoints closes the files of complete segments. It leaves those whose files are
/// being renamed: a reader would open another segment's file by that name.
#[test]
fn readers_keep_the_files_of_a_new_segment_while_rounds_come_and_go() {
    for seed in seeds(20) {
        let (mut simulation, host) = filled(seed, 80, compacted(COMPACTION));
        simulation.block_on(host, |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let (before, reading, rounds) = (state(&log).await, log.clone(), log.clone());
            let reader = reactor.spawn(ringlane_reactor::Queue::Client, async move {
                for _ in 0..40 {
                    assert_eq!(state(&reading).await, before);
                }
            });
            let rounds = reactor.spawn(ringlane_reactor::Queue::Background, async move {
                for _ in 0..40 {
                    rounds.checkpoint().await.expect("a good disk");
                }
            });
            clean(&reactor, &log).await.expect("it is due");
            reader.await;
            rounds.await;
        });
    }
}

/// While the files of a new segment change their names, the old one's still has its own.
#[test]
fn a_scrub_beside_a_round_takes_nothing_for_damage() {
    for seed in seeds(12) {
        let (mut simulation, host) = filled(seed, 80, compacted(COMPACTION));
        simulation.block_on(host, move |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let (scrubber, scrubbed) = (Scrubber::new(1 << 40), log.clone());
            let scrubs = reactor.spawn(ringlane_reactor::Queue::Background, async move {
                for _ in 0..40 {
                    scrubber.scrub(&scrubbed).await;
                }
            });
            clean(&reactor, &log).await.expect("it is due");
            scrubs.await;
            assert_eq!(log.damaged_ranges(), [], "seed {seed}");
        });
    }
}

/// A checkpoint from before the cleaning names a position in the old segment.
#[test]
fn a_truncation_into_a_new_segment_begins_at_no_place_of_the_old_one() {
    run(|reactor| async move {
        let log = create(&reactor, compacted(COMPACTION)).await;
        for count in [8, 10] {
            for n in 0..count {
                put(&log, n, "the same", Some(&[0; 100])).await;
            }
            log.checkpoint().await.expect("a good disk");
        }
        let size = log.size_bytes();
        clean(&reactor, &log).await.expect("it is due");
        assert!(log.size_bytes() < size / 2 && log.segment_count() == 2);
        // Compaction has left nothing in front of it.
        assert!(log.truncate_to(Offset(9)).await.expect("a good disk").0 <= 9);
        put(&log, 1, "the same", None).await;
        durable(&log).await;
    });
}

#[test]
fn a_log_that_is_truncated_or_closed_under_the_cleaner_is_left_as_it_is() {
    for seed in seeds(24) {
        let (mut simulation, host) = filled(seed, 80, compacted(COMPACTION));
        simulation.block_on(host, move |reactor| async move {
            let log = open(&reactor, compacted(COMPACTION)).await;
            let cleaner = Cleaner::new(&reactor, CleanerConfig::default());
            let cleanable = Cleanable { log: log.clone(), last_stable: Offset(40) };
            let round = reactor.spawn(ringlane_reactor::Queue::Background, async move {
                cleaner.clean_dirtiest(vec![cleanable]).await
            });
            reactor.sleep(Duration::from_micros(seed * 97 % 5000)).await;
            match seed % 2 {
                0 => _ = log.truncate_to(Offset(45)).await.expect("a good disk"),
                _ => _ = log.close().await.expect("a good disk"),
            }
            round.await;
            if seed % 2 == 1 {
                assert!(!log.is_online());
            }
            let end = if seed % 2 == 0 { 45 } else { 80 };
            drop(log);
            let log = open(&reactor, compacted(COMPACTION)).await;
            let expected = (end - 10..end).map(|n| (format!("k{}", n % 10), n)).collect();
            assert_eq!(state(&log).await, expected);
        });
    }
}
