//! The consumer and the group's members of the workload, which seek and pause at random.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Client, Consumer, ConsumerConfig, Error, GroupConfig, GroupConsumer, OffsetReset, Position,
    ResetCause,
};
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;

use super::{Facts, Log, PARTITIONS, TOPIC};

const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// Of each reader. Under a quota, more would keep it from the end.
const SEEKS_MAX: u32 = 6;

/// A response has room for few batches, so that partitions have to take turns.
fn config() -> ConsumerConfig {
    ConsumerConfig {
        max_wait: POLL_TIMEOUT,
        max_bytes: 300,
        reset: OffsetReset::Earliest,
        ..Default::default()
    }
}

fn check_failure(error: &Error) {
    let moved_on = [
        ErrorCode::REBALANCE_IN_PROGRESS,
        ErrorCode::ILLEGAL_GENERATION,
        ErrorCode::UNKNOWN_MEMBER_ID,
    ];
    let is_expected =
        error.is_retriable() || error.code().is_some_and(|code| moved_on.contains(&code));
    assert!(is_expected, "library: consuming: {error}");
}

pub(super) async fn consume(client: Client, facts: Rc<RefCell<Facts>>, mut rng: Rng) {
    let mut consumer = Consumer::new(&client, config());
    consumer.assign((0..PARTITIONS).map(|partition| (TOPIC, partition, Position::Offset(0))));
    let mut next = BTreeMap::<Log, i64>::new();
    let mut seeks = 0;
    while !facts.borrow().is_at_end(&next) {
        let partition = rng.below(PARTITIONS as u64) as i32;
        let done = match (rng.below(8), consumer.topic_id(TOPIC, partition)) {
            (0, Some(topic_id)) if seeks < SEEKS_MAX => {
                seeks += 1;
                let offset = next.entry((topic_id, partition)).or_default();
                *offset = rng.below(*offset as u64 + 1) as i64;
                consumer.seek(TOPIC, partition, Position::Offset(*offset))
            }
            (1, _) => consumer.pause(TOPIC, partition),
            _ => consumer.resume(TOPIC, partition),
        };
        done.expect("it is assigned");
        let polled = client.reactor().timeout(POLL_TIMEOUT, consumer.poll()).await;
        for reset in consumer.take_resets() {
            if reset.cause == ResetCause::TopicRecreated {
                let topic_id = consumer.topic_id(TOPIC, reset.partition).expect("the new one");
                next.remove(&(topic_id, reset.partition));
            } else {
                panic!("library: {reset}");
            }
        }
        match polled {
            Ok(Ok(fetched)) => {
                let place = (fetched.topic.clone(), fetched.partition);
                assert!(!consumer.paused().contains(&place), "library: {place:?} is paused");
                let log = (fetched.topic_id(), fetched.partition);
                let expected = next.insert(log, fetched.next_offset()).unwrap_or(0);
                assert_eq!(fetched.from_offset(), expected, "library: the position in {log:?}");
                facts.borrow_mut().note(&fetched);
            }
            Ok(Err(error)) => check_failure(&error),
            Err(_) => {}
        }
    }
}

/// Now and then the member leaves or crashes, and another one takes its place.
pub(super) async fn take_part(client: Client, facts: Rc<RefCell<Facts>>, mut rng: Rng) {
    let config = GroupConfig {
        session_timeout: Duration::from_secs(8),
        heartbeat_interval: POLL_TIMEOUT,
        rebalance_timeout: Duration::from_secs(10),
        commit_interval: Some(POLL_TIMEOUT),
        consumer: config(),
        ..GroupConfig::new(TOPIC, [TOPIC])
    };
    let mut member = GroupConsumer::new(&client, config.clone());
    let mut disturbances = 0;
    while !facts.borrow().is_at_end(&facts.borrow().group) {
        let partition = rng.below(PARTITIONS as u64) as i32;
        // These fail for the partitions of the other member.
        match rng.below(16) {
            0 if disturbances < SEEKS_MAX => {
                disturbances += 1;
                _ = member.seek(TOPIC, partition, Position::Earliest);
            }
            1 if disturbances < SEEKS_MAX => {
                disturbances += 2;
                let old =
                    std::mem::replace(&mut member, GroupConsumer::new(&client, config.clone()));
                if rng.one_in(2) {
                    _ = old.leave().await;
                }
            }
            2 | 3 => _ = member.pause(TOPIC, partition),
            _ => _ = member.resume(TOPIC, partition),
        }
        match member.poll_within(POLL_TIMEOUT).await {
            Ok(Some(fetched)) => {
                let mut facts = facts.borrow_mut();
                facts.note(&fetched);
                let next = facts.group.entry((fetched.topic_id(), fetched.partition)).or_default();
                let from = fetched.from_offset();
                assert!(from <= *next, "library: the group has skipped from {next} to {from}");
                *next = fetched.next_offset().max(*next);
            }
            Ok(None) => {}
            Err(error) => check_failure(&error),
        }
    }
}
