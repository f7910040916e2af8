//! Dead letters that their topic refuses, and those that retention waits for.

use ringlane_client::{ConfigChange, ConfigResource};
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::client::admin;
use crate::multi_broker::scenarios::{insist, leader_and_follower, put, tiered};

const DEAD: &str = "dlq.orders";
const SETTINGS: &[&str] = &[
    "share.auto.offset.reset=earliest",
    "errors.deadletterqueue.topic.name=dlq.orders",
    "errors.deadletterqueue.copy.record.enable=true",
    "share.partition.max.record.locks=100",
    "ringlane.share.delay.max.ms=3600000",
    "ringlane.share.retry.backoff.ms=300000",
];
const CHECKS: &str = "log.retention.check.interval.ms=1000";

async fn set(client: &Client, topic: &str, settings: &[(&str, &str)]) {
    let changes = settings.iter().map(|(key, to)| ConfigChange::Set((*key).into(), (*to).into()));
    let topic = ConfigResource::Topic(topic.into());
    Admin::new(client).alter_configs(&topic, &Vec::from_iter(changes)).await.unwrap();
}

async fn create_dead_letter_topic(client: &Client) {
    Admin::new(client).create_topic(&NewTopic::new(DEAD, 1)).await.unwrap();
    set(client, DEAD, &[("errors.deadletterqueue.group.enable", "true")]).await;
}

async fn reject(client: &Client, mut count: usize) {
    let mut consumer = join(client);
    while count > 0 {
        let records = consumer.poll().await.unwrap();
        count -= values(&records).len();
        consumer.acknowledge_all(&records, Acknowledge::Reject).await.unwrap();
    }
    consumer.close().await.unwrap();
}

/// Returns the values of the dead letters and the topic's log start, ten seconds from now.
fn outcome(brokers: &mut Brokers) -> (Vec<String>, i64) {
    let letters = run(brokers, async |client| {
        queues::set_group(client, "reader", &SETTINGS[..1]).await;
        client.reactor().sleep(SECOND * 10).await;
        let mut reader = ShareConsumer::new(client, ShareConfig::new("reader", [DEAD]));
        let all = values(&reader.poll().await.unwrap());
        all.iter().map(|value| value.trim_end_matches("/1").to_owned()).collect()
    });
    (letters, log_start(brokers))
}

fn log_start(brokers: &mut Brokers) -> i64 {
    brokers.client(async |mut client| {
        insist(&mut client, async |client| client.list_offset(TOPIC, 0, -2).await).await
    })
}

/// Rejects a short, a long and a short value. Returns their dead letters in a topic with `settings`
/// that the queue's broker leads, and in one that another broker leads.
fn in_both_placements(settings: &'static [(&str, &str)]) -> [Vec<String>; 2] {
    [true, false].map(|is_local| {
        let mut brokers = start(SETTINGS, &[]);
        let (leader, follower) = leader_and_follower(&mut brokers);
        run(&mut brokers, async move |client| {
            create_dead_letter_topic(client).await;
            set(client, DEAD, settings).await;
        });
        let replicas = [(DEAD, 0, Some(vec![if is_local { leader } else { follower }]))];
        brokers.client(async move |mut it| admin::reassign(&mut it, &replicas).await).unwrap();
        brokers.simulation.run_for(SECOND * 5);
        run(&mut brokers, async |client| {
            produce(client, (TOPIC, 0), &["a", &"x".repeat(1500), "b"]).await;
            reject(client, 3).await;
        });
        outcome(&mut brokers).0
    })
}

#[test]
fn a_copy_that_the_topic_refuses_holds_back_no_other_dead_letter() {
    let settings = &[("compression.type", "uncompressed"), ("max.message.bytes", "1000")];
    assert_eq!(in_both_placements(settings), [["a", "", "b"]; 2]);
}

#[test]
fn a_value_without_a_schema_is_left_out_wherever_its_topic_is_led() {
    let settings = &[("confluent.value.schema.validation", "true")];
    assert_eq!(in_both_placements(settings), [[""; 3]; 2]);
}

#[test]
fn deliveries_continue_beyond_the_lock_limit_while_the_topic_is_missing() {
    let mut brokers = start(SETTINGS, &[]);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["bad"; 120]).await;
        reject(client, 120).await;
        produce(client, (TOPIC, 0), &["good"]).await;
        assert_eq!(drain(client).await, ["good/1"]);
        create_dead_letter_topic(client).await;
    });
    assert_eq!(outcome(&mut brokers).0, ["bad"; 120]);
}

#[test]
fn retention_dead_letters_what_a_group_without_members_has_left_after_a_failover() {
    for retention in [("retention.ms", "1"), ("retention.bytes", "0")] {
        let mut brokers = start(SETTINGS, &[CHECKS]);
        run(&mut brokers, async |client| {
            create_dead_letter_topic(client).await;
            produce(client, (TOPIC, 0), &["delayed+3600000", "accepted", "released"]).await;
            let mut consumer = join(client);
            let records = consumer.poll().await.unwrap();
            consumer.acknowledge(&records, 1..2, Acknowledge::Accept).await.unwrap();
            consumer.close().await.unwrap();
            produce(client, (TOPIC, 0), &["unread"]).await;
        });
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.crash(leader, CrashKind::Power);
        brokers.wait_without(leader);
        run(&mut brokers, async move |client| set(client, TOPIC, &[retention]).await);
        let expected = ["delayed+3600000", "released", "unread"].map(String::from);
        assert_eq!(outcome(&mut brokers), (expected.into(), 4));
    }
}

#[test]
fn retention_waits_for_a_missing_dead_letter_topic_only_up_to_its_limit() {
    let mut brokers = start(SETTINGS, &[CHECKS, "ringlane.share.retention.hold.max.ms=15000"]);
    run(&mut brokers, async |client| {
        reset(client, 0).await.unwrap();
        produce(client, (TOPIC, 0), &["a"]).await;
        set(client, TOPIC, &[("retention.ms", "1")]).await;
    });
    for expected in [0, 1] {
        brokers.simulation.run_for(SECOND * 10);
        assert_eq!(log_start(&mut brokers), expected);
    }
    run(&mut brokers, create_dead_letter_topic);
    assert_eq!(outcome(&mut brokers).0, [""], "a dead letter without a copy");
}

#[test]
fn the_retention_of_a_tiered_topic_waits_for_dead_letters_too() {
    let (mut brokers, _store) =
        tiered::cluster(1, 1, &["share.coordinator.state.topic.num.partitions=1"]);
    put(&mut brokers, "remote");
    tiered::evict(&mut brokers, 1);
    run(&mut brokers, async |client| {
        queues::set_group(client, GROUP, SETTINGS).await;
        reset(client, 0).await.unwrap();
        set(client, TOPIC, &[("retention.ms", "1")]).await;
        client.reactor().sleep(SECOND * 5).await;
        create_dead_letter_topic(client).await;
    });
    assert_eq!(outcome(&mut brokers), (vec!["remote".to_owned()], 1));
}

#[test]
fn by_default_retries_back_off_and_end_in_a_dead_letter_without_a_value() {
    let mut brokers = start(&["errors.deadletterqueue.copy.record.enable=true"], &[]);
    let waits = run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["secret"]).await;
        let (mut consumer, mut times) = (join(client), Vec::new());
        for count in 1..=5 {
            let records = consumer.poll().await.unwrap();
            assert_eq!(values(&records), [format!("secret/{count}")]);
            times.push(client.reactor().now());
            consumer.acknowledge_all(&records, Acknowledge::Release).await.unwrap();
        }
        Vec::from_iter(times.windows(2).map(|pair| (pair[1] - pair[0]).as_secs() / 5 * 5))
    });
    assert_eq!(waits, [0, 10, 20, 40]);
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.crash(leader, CrashKind::Power);
    brokers.boot(leader);
    brokers.wait_in_sync();
    run(&mut brokers, async |client| {
        assert_eq!(drain(client).await, NOTHING);
        queues::set_group(client, "reader", &SETTINGS[..1]).await;
        let config = ShareConfig::new("reader", ["__ringlane_dead_letters"]);
        assert_eq!(values(&ShareConsumer::new(client, config).poll().await.unwrap())[0], "/1");
        assert_eq!(progress(client).await, (Some(1), Some(0)));
    });
}

#[test]
fn the_default_topic_takes_a_dead_letter_from_a_broker_with_another_time() {
    let mut brokers = start(&[], &[]);
    let (leader, follower) = leader_and_follower(&mut brokers);
    let fail_one = async |client: &Client| {
        produce(client, (TOPIC, 0), &["job"]).await;
        reject(client, 1).await;
        client.reactor().sleep(SECOND * 5).await;
        progress(client).await.0
    };
    assert_eq!(run(&mut brokers, fail_one), Some(1));
    let replicas = [(ringlane_config::DEAD_LETTERS_TOPIC, 0, Some(vec![follower]))];
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &replicas).await).await;
    });
    for (node, hours) in [(leader, 10), (follower, -10)] {
        brokers.simulation.jump_wall_clock(brokers.member(node).host, hours * 3_600_000);
    }
    brokers.simulation.run_for(SECOND * 10);
    assert_eq!(run(&mut brokers, fail_one), Some(2));
}
