//! A consumer that seeks and pauses, and whose topic changes its id.

use std::time::Duration;

use ringlane_client::{Error, OffsetReset, Position, ResetCause};

use crate::consuming::{drain, fill, filled, with_consumer};
use crate::fake::{PARTITIONS, TOPIC};

#[test]
fn each_piece_begins_at_the_position_whenever_it_seeks_and_pauses() {
    with_consumer(OffsetReset::Fail, async |client, consumer, fake| {
        fake.borrow_mut().hangs_up_one_in = 20;
        fake.borrow_mut().refuses_one_in = 10;
        let reactor = client.reactor();
        let mut next = [0; PARTITIONS];
        let mut is_paused = [false; PARTITIONS];
        let mut piece_count = 0;
        for _ in 0..5000 {
            let index = reactor.random_u64() as usize % PARTITIONS;
            let partition = index as i32;
            match reactor.random_u64() % 10 {
                0 => {
                    next[index] = (reactor.random_u64() % 60) as i64;
                    consumer.seek(TOPIC, partition, Position::Offset(next[index])).unwrap();
                }
                1 => {
                    next[index] = 0;
                    consumer.seek(TOPIC, partition, Position::Earliest).unwrap();
                }
                2 => {
                    is_paused[index] = true;
                    consumer.pause(TOPIC, partition).unwrap();
                }
                3 | 4 => {
                    is_paused[index] = false;
                    consumer.resume(TOPIC, partition).unwrap();
                }
                _ => {
                    let wait = Duration::from_micros(1 << (reactor.random_u64() % 18));
                    let Ok(fetched) = reactor.timeout(wait, consumer.poll()).await else {
                        continue;
                    };
                    let fetched = fetched.expect("what fails passes");
                    let index = fetched.partition as usize;
                    assert!(!is_paused[index]);
                    assert_eq!(fetched.from_offset(), next[index]);
                    next[index] = fetched.next_offset();
                    piece_count += 1;
                }
            }
        }
        assert!(piece_count > 300, "{piece_count}");
        (0..PARTITIONS as i32).for_each(|partition| consumer.resume(TOPIC, partition).unwrap());
        let rest = drain(client, consumer).await;
        for (index, all) in filled().iter().enumerate() {
            assert_eq!(rest[index], all[next[index] as usize..]);
        }
    });
}

#[test]
fn a_seek_or_a_pause_keeps_what_was_fetched_for_others() {
    with_consumer(OffsetReset::Fail, async |client, consumer, fake| {
        assert_eq!(consumer.poll().await.unwrap().partition, 0);
        fake.borrow_mut().is_silent = true;
        consumer.seek(TOPIC, 0, Position::Offset(3)).unwrap();
        consumer.pause(TOPIC, 1).unwrap();
        assert_eq!(consumer.paused(), [(TOPIC.into(), 1)]);
        let began = client.reactor().now();
        assert_eq!(consumer.poll().await.unwrap().partition, 2);
        assert_eq!(consumer.position(TOPIC, 1), Some(0));
        consumer.resume(TOPIC, 1).unwrap();
        assert_eq!(consumer.poll().await.unwrap().partition, 1);
        assert!(client.reactor().now() - began < Duration::from_secs(1));
    });
}

#[test]
fn only_an_assigned_partition_and_a_real_offset_are_accepted() {
    with_consumer(OffsetReset::Fail, async |_, consumer, _| {
        for result in [
            consumer.seek(TOPIC, 7, Position::Earliest),
            consumer.seek(TOPIC, 0, Position::Offset(-1)),
            consumer.pause("other", 0),
            consumer.resume(TOPIC, -1),
        ] {
            assert!(matches!(result, Err(Error::Invalid(_))), "{result:?}");
        }
    });
}

#[test]
fn resets_are_reported_before_the_next_record() {
    with_consumer(OffsetReset::Earliest, async |client, consumer, fake| {
        drain(client, consumer).await;
        assert_eq!(consumer.take_resets(), []);
        consumer.seek(TOPIC, 1, Position::Offset(999)).unwrap();
        assert_eq!(consumer.poll().await.unwrap().from_offset(), 0);
        assert_eq!(consumer.take_resets()[0].cause, ResetCause::OutOfRange(999));

        drain(client, consumer).await;
        consumer.pause(TOPIC, 2).unwrap();
        fake.borrow_mut().recreate();
        fill(client).await;
        consumer.poll().await.unwrap();
        let causes = Vec::from_iter(consumer.take_resets().iter().map(|reset| reset.cause));
        assert_eq!(causes, [ResetCause::TopicRecreated; PARTITIONS]);
        consumer.resume(TOPIC, 2).unwrap();
        assert_eq!(drain(client, consumer).await[2], filled()[2]);
    });
}

#[test]
fn metadata_that_names_the_old_topic_again_repeats_nothing() {
    with_consumer(OffsetReset::Earliest, async |client, consumer, fake| {
        drain(client, consumer).await;
        fake.borrow_mut().recreate();
        fill(client).await;
        drain(client, consumer).await;
        for incarnation in [0, 1] {
            fake.borrow_mut().incarnation = incarnation;
            assert!(drain(client, consumer).await.iter().all(Vec::is_empty));
        }
    });
}

#[test]
fn a_stored_offset_is_not_applied_to_another_topic() {
    with_consumer(OffsetReset::Fail, async |client, consumer, fake| {
        let old_id = consumer.poll().await.unwrap().topic_id();
        fake.borrow_mut().recreate();
        fill(client).await;
        consumer.assign([(TOPIC, 0, Position::Offset(5))]);
        consumer.set_topic_id(TOPIC, 0, old_id).unwrap();
        consumer.poll().await.expect_err("the offset is one of the old topic");
        consumer.seek(TOPIC, 0, Position::Offset(2)).unwrap();
        assert_eq!(drain(client, consumer).await[0], filled()[0][2..]);
    });
}

#[test]
fn outdated_metadata_does_not_reset_a_new_assignment() {
    with_consumer(OffsetReset::Earliest, async |client, consumer, fake| {
        consumer.assign([]);
        fake.borrow_mut().recreate();
        fill(&ringlane_client::Client::new(client.reactor(), client.config().clone())).await;
        consumer.assign([(TOPIC, 0, Position::Offset(5))]);
        assert_eq!(drain(client, consumer).await[0], filled()[0][5..]);
    });
}
