//! Dead letters, back-off, delays, priorities, transactions, tiered storage and quotas.

use ringlane_client::{ConfigChange, ConfigResource};
use ringlane_reactor::sim::CrashKind;

use super::*;
use crate::multi_broker::scenarios::{leader_and_follower, put, quotas, sum_of_metric, tiered};

const DEAD_LETTERS: &[&str] = &[
    "errors.deadletterqueue.topic.name=dlq.orders",
    "errors.deadletterqueue.copy.record.enable=true",
    "share.delivery.count.limit=2",
    "share.record.lock.duration.ms=1000",
];

fn dead_letters(brokers: &mut Brokers) -> Vec<String> {
    brokers.simulation.run_for(SECOND * 3);
    brokers.client(|mut client| async move { queues::read_all(&mut client, "dlq.orders").await })
}

#[test]
fn a_rejected_record_is_settled_only_once_its_dead_letter_is_written() {
    let mut brokers = start(DEAD_LETTERS, &[]);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["bad"]).await;
        let mut consumer = join(client);
        let records = consumer.poll().await.unwrap();
        consumer.acknowledge_all(&records, Acknowledge::Reject).await.unwrap();
        Admin::new(client).create_topic(&NewTopic::new("dlq.orders", 1)).await.unwrap();
    });
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.crash(leader, CrashKind::Power);
    brokers.wait_without(leader);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["good"]).await;
        assert_eq!(drain(client).await, ["good/1"]);
        assert_eq!(progress(client).await, (Some(0), Some(1)));
        let enable = ConfigChange::Set("errors.deadletterqueue.group.enable".into(), "true".into());
        let topic = ConfigResource::Topic("dlq.orders".into());
        Admin::new(client).alter_configs(&topic, &[enable]).await.unwrap();
    });
    assert_eq!(dead_letters(&mut brokers), ["bad"]);
    assert_eq!(run(&mut brokers, progress), (Some(2), Some(0)));
}

#[test]
fn expired_locks_lead_to_a_dead_letter_in_a_topic_that_is_created_for_it() {
    let mut brokers =
        start(DEAD_LETTERS, &["errors.deadletterqueue.auto.create.topics.enable=true"]);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["slow"]).await;
        let mut consumer = join(client);
        assert_eq!(values(&consumer.poll().await.unwrap()), ["slow/1"]);
        assert_eq!(values(&consumer.poll().await.unwrap()), ["slow/2"]);
    });
    assert_eq!(dead_letters(&mut brokers), ["slow"]);
}

#[test]
fn delayed_and_released_records_wake_a_waiting_fetch_when_they_are_due() {
    let settings = &["ringlane.share.delay.max.ms=60000", "ringlane.share.retry.backoff.ms=2000"];
    run(&mut start(settings, &[]), async |client| {
        let mut config = ShareConfig::new(GROUP, [TOPIC]);
        config.max_wait = SECOND * 20;
        let mut consumer = ShareConsumer::new(client, config);
        assert!(client.reactor().timeout(SECOND * 4, consumer.poll()).await.is_err());
        let began = client.reactor().now();
        produce(client, (TOPIC, 0), &["a+5100", "b"]).await;
        for (expected, second) in [("b/1", 0), ("b/2", 2), ("a+5100/1", 5), ("b/3", 6)] {
            let records = consumer.poll().await.unwrap();
            assert_eq!(values(&records), [expected]);
            assert_eq!((client.reactor().now() - began).as_secs(), second, "{expected}");
            consumer.acknowledge_all(&records, Acknowledge::Release).await.unwrap();
        }
    });
}

#[test]
fn a_topic_waits_while_one_of_higher_priority_has_records_on_another_broker() {
    run(&mut start(&["ringlane.share.topic.priority=unused,orders"], &[]), async |client| {
        for topic in ["low", "unused"] {
            Admin::new(client).create_topic(&NewTopic::new(topic, 3)).await.unwrap();
            for partition in 0..3 {
                produce(client, (topic, partition), &["x"]).await;
            }
        }
        produce(client, (TOPIC, 0), &["x"; 8]).await;
        let mut config = ShareConfig::new(GROUP, ["low", TOPIC]);
        (config.records_max, config.is_strict) = (1, true);
        let (mut consumer, mut topics) = (ShareConsumer::new(client, config), Vec::new());
        for _ in 0..11 {
            let records = consumer.poll().await.unwrap();
            client.reactor().sleep(SECOND / 5).await;
            consumer.acknowledge_all(&records, Acknowledge::Accept).await.unwrap();
            topics.push(records.topic.to_string());
        }
        // The others are free as soon as the last urgent record is locked.
        assert_eq!(topics[..7], [TOPIC; 7], "{topics:?}");
    });
}

#[test]
fn every_member_can_take_the_records_that_hold_back_its_other_topics() {
    run(&mut start(&[], &[]), async |client| {
        Admin::new(client).create_topic(&NewTopic::new("urgent", 4)).await.unwrap();
        let members =
            [(); 2].map(|()| ShareConsumer::new(client, ShareConfig::new(GROUP, ["urgent"])));
        client.reactor().sleep(SECOND * 15).await;
        assert_eq!(members.each_ref().map(ShareConsumer::assigned_count), [2, 2]);
        queues::set_group(client, GROUP, &["ringlane.share.topic.priority=urgent"]).await;
        client.reactor().sleep(SECOND * 15).await;
        assert_eq!(members.each_ref().map(ShareConsumer::assigned_count), [4, 4]);
    });
}

#[test]
fn a_fatal_record_takes_none_from_other_partitions_or_brokers_with_it() {
    run(&mut start(&["share.delivery.count.limit=2"], &[]), async |client| {
        Admin::new(client).create_topic(&NewTopic::new("wide", 6)).await.unwrap();
        for partition in 0..6 {
            let last = if partition % 4 == 0 { "fatal" } else { "fine" };
            produce(client, ("wide", partition), &["fine", last, "fine"]).await;
        }
        let mut config = ShareConfig::new(GROUP, ["wide"]);
        config.max_wait = SECOND / 10;
        let (mut consumer, mut done) = (ShareConsumer::new(client, config.clone()), 0);
        // Like Kafka's clients, it processes what all brokers have sent as one poll.
        while let Ok(first) = client.reactor().timeout(SECOND * 10, consumer.poll()).await {
            let mut polled = vec![first.unwrap()];
            while let Ok(more) = client.reactor().timeout(SECOND / 5, consumer.poll()).await {
                polled.push(more.unwrap());
            }
            if polled.iter().flat_map(values).any(|value| value.starts_with("fatal")) {
                let next = ShareConsumer::new(client, config.clone());
                std::mem::replace(&mut consumer, next).close().await.unwrap();
                continue;
            }
            for records in polled {
                consumer.acknowledge_all(&records, Acknowledge::Accept).await.unwrap();
                done += values(&records).len();
            }
        }
        assert_eq!(done, 16);
    });
}

#[test]
fn read_committed_waits_for_open_transactions_and_skips_aborted_ones() {
    run(&mut start(&["share.isolation.level=read_committed"], &[]), async |client| {
        let config = ProducerConfig { transactional_id: Some("t".into()), ..Default::default() };
        let producer = Producer::new(client, config);
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        send(&producer, (TOPIC, 0), &["aborted"]).await;
        producer.abort_transaction().await.unwrap();
        producer.begin_transaction().unwrap();
        send(&producer, (TOPIC, 0), &["committed"]).await;
        assert_eq!(drain(client).await, NOTHING);
        producer.commit_transaction().await.unwrap();
        assert_eq!(drain(client).await, ["committed/1"]);
        assert_eq!(progress(client).await, (Some(4), Some(0)));
    });
}

#[test]
fn a_tiered_topic_is_delivered_and_holds_back_no_other_while_its_store_is_down() {
    let (mut brokers, store) =
        tiered::cluster(1, 1, &["share.coordinator.state.topic.num.partitions=1"]);
    put(&mut brokers, "remote");
    tiered::evict(&mut brokers, 1);
    store.is_down.set(true);
    run(&mut brokers, async move |client| {
        let settings = ["share.auto.offset.reset=earliest", "ringlane.share.topic.priority=orders"];
        queues::set_group(client, GROUP, &settings).await;
        Admin::new(client).create_topic(&NewTopic::new("low", 1)).await.unwrap();
        produce(client, ("low", 0), &["local"]).await;
        let mut consumer = ShareConsumer::new(client, ShareConfig::new(GROUP, ["low", TOPIC]));
        assert_eq!(values(&consumer.poll().await.unwrap()), ["local/1"]);
        store.is_down.set(false);
        assert_eq!(values(&consumer.poll().await.unwrap()), ["remote/1"]);
    });
}

#[test]
fn a_fetch_quota_slows_a_member_down_and_costs_no_deliveries() {
    let mut brokers = start(&[], &[]);
    quotas::limit(&mut brokers, ("client-id", "consumer_byte_rate"), None, Some(100.0));
    run(&mut brokers, async |client| {
        let (mut consumer, mut times) = (join(client), Vec::new());
        for _ in 0..2 {
            produce(client, (TOPIC, 0), &[&"x".repeat(1500)]).await;
            assert_eq!(consumer.poll().await.unwrap().acquired[0].1, 1);
            times.push(client.reactor().now());
        }
        assert!(times[1] - times[0] > SECOND * 3, "{times:?}");
    });
}

#[test]
fn a_backlog_is_sent_from_its_file() {
    let reading = [
        "ringlane.metrics.listener=0.0.0.0:9404",
        "ringlane.tail.bytes=0",
        "ringlane.fetch.zero.copy.min.bytes=1",
    ];
    let mut brokers = start(&[], &reading);
    run(&mut brokers, async |client| {
        produce(client, (TOPIC, 0), &["one"]).await;
        produce(client, (TOPIC, 0), &["two"]).await;
    });
    brokers.stop(brokers.nodes());
    brokers.start();
    run(&mut brokers, async |client| assert_eq!(drain(client).await, ["one/1", "two/1"]));
    assert!(sum_of_metric(&mut brokers, "ringlane_bytes_spliced_total") > 0);
}
