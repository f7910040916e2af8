//! Nobody has set a number of replicas: topics get three, grow to three, and need two in sync.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::{Admin, ConfigResource, ConfigSource};
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::MetadataRequest;
use ringlane_wire::messages::metadata::MetadataRequestTopic;

use super::{TOPIC, all, assert_equal_replicas, create, insist, put};
use crate::client::{Acks, Failure, ProduceSpec, TopicSpec, batch_of};
use crate::multi_broker::Brokers;
use crate::multi_broker::balancing::draining::cordon;

const MINIMUM: &str = "min.insync.replicas";

fn started(count: i32, settings: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), count);
    brokers.unset_replication();
    brokers.members.iter_mut().for_each(|member| member.creates_topics = true);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    brokers.simulation.run_for(Duration::from_secs(2));
    brokers
}

/// Asks for a topic as a producer does.
fn auto_create(brokers: &mut Brokers, name: &'static str) {
    brokers.client_of(1, async move |mut client| {
        let topics = Some(vec![MetadataRequestTopic { name: Some(name), ..Default::default() }]);
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() };
        client.ask(&request).await.expect("a good network");
    });
    assert!(!replicas(brokers, name).0.is_empty());
}

/// Returns the replicas of a topic's first partition, and those that are in sync.
fn replicas(brokers: &mut Brokers, topic: &str) -> (Vec<i32>, usize) {
    let all = brokers.client_of(1, async |mut it| it.partitions().await).expect("it responds");
    let first = all.into_iter().find(|it| it.topic == topic).expect("it was created");
    (first.replicas, first.in_sync.len())
}

fn setting(brokers: &mut Brokers, topic: &'static str, key: &str) -> (String, ConfigSource) {
    let entries = brokers.client(async move |client| {
        let resource = ConfigResource::Topic(topic.to_owned());
        Admin::new(&client.library().await).describe_configs(&resource).await.expect("it exists")
    });
    let entry = entries.into_iter().find(|it| it.name == key).expect("it is described");
    (entry.value.expect("it is no secret"), entry.source)
}

/// Cordons the brokers 2 and 3, or ends that.
fn cordon_two(brokers: &mut Brokers, value: &'static str) {
    brokers.client(async move |client| {
        for broker in [2, 3] {
            cordon(&client.library().await, broker, value).await.expect("a good network");
        }
    });
    brokers.simulation.run_for(Duration::from_secs(2));
}

#[test]
fn a_stopped_broker_lowers_no_factor_and_one_replica_of_three_acknowledges_nothing() {
    let mut brokers = started(5, &[]);
    create(&mut brokers, -1);
    put(&mut brokers, "one");
    assert_eq!(setting(&mut brokers, TOPIC, MINIMUM), ("2".to_owned(), ConfigSource::Default));
    let (mut others, _) = replicas(&mut brokers, TOPIC);
    others.sort_unstable();
    let last = others.remove(0);
    for node in others {
        brokers.crash(node, CrashKind::Process);
        brokers.wait_without(node);
    }
    let result = brokers.client_of(last, async |mut client| {
        let batch = batch_of(&[b"two".to_vec()], Codec::None, None);
        client.produce(&ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch }).await
    });
    assert!(matches!(result, Err(Failure::Code(ErrorCode::NOT_ENOUGH_REPLICAS))), "{result:?}");

    let mut brokers = started(3, &[]);
    brokers.stop([3]);
    auto_create(&mut brokers, TOPIC);
    put(&mut brokers, "one");
    assert_eq!(replicas(&mut brokers, TOPIC).0.len(), 3);
}

#[test]
fn only_topics_with_the_default_grow_under_the_throttle_and_take_writes_meanwhile() {
    for minimum in [&[][..], &["min.insync.replicas=2"]] {
        let mut brokers = started(3, &[&["ringlane.balance.throttled.rate=0"], minimum].concat());
        cordon_two(&mut brokers, "*");
        auto_create(&mut brokers, TOPIC);
        let chosen = TopicSpec::durable("chosen", 1);
        brokers.client(async move |mut it| it.create_topic(&chosen).await).expect("it is created");
        put(&mut brokers, "one");
        assert_eq!(replicas(&mut brokers, TOPIC), (vec![1], 1));
        cordon_two(&mut brokers, "");
        put(&mut brokers, "two");
        assert_eq!(replicas(&mut brokers, TOPIC), (vec![1, 2, 3], 1));
        let described = if minimum.is_empty() { "1" } else { "2" };
        assert_eq!(setting(&mut brokers, TOPIC, MINIMUM).0, described);
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
        brokers.set("ringlane.balance.throttled.rate=1000000");
        brokers.start();
        brokers.wait_in_sync();
        assert_eq!(setting(&mut brokers, TOPIC, MINIMUM).0, "2");
        assert_eq!(replicas(&mut brokers, "chosen"), (vec![1], 1));
        assert_eq!(all(&mut brokers), ["one", "two"]);
        assert_equal_replicas(brokers);
    }
}

#[test]
fn a_held_level_gives_three_replicas_and_keeps_the_minimum_of_earlier_releases() {
    let mut brokers = started(3, &["ringlane.metadata.auto.upgrade=false"]);
    create(&mut brokers, -1);
    assert_eq!(replicas(&mut brokers, TOPIC).0.len(), 3);
    assert_eq!(setting(&mut brokers, TOPIC, MINIMUM).0, "1");
}

#[test]
fn a_producer_creates_a_deleted_topic_again_with_its_retention() {
    for (settings, policy) in
        [(&[][..], "compact"), (&["auto.create.topics.enable=true"], "delete")]
    {
        let mut brokers = started(3, settings);
        brokers.client_of(2, async |mut client| {
            let (spec, own) =
                (TopicSpec::durable(TOPIC, 1), [("cleanup.policy", "compact".into())]);
            client.create_topic_with(&spec, &own).await.expect("it is created");
            insist(&mut client, async |client| client.delete_topic(TOPIC).await).await;
        });
        brokers.nodes().for_each(|node| brokers.crash(node, CrashKind::Power));
        brokers.start();
        auto_create(&mut brokers, TOPIC);
        brokers.wait_in_sync();
        assert_eq!(setting(&mut brokers, TOPIC, "cleanup.policy").0, policy);
    }
}
