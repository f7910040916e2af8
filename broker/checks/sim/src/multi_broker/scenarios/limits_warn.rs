//! A limit that refuses a client shows in its gauge, although the client then holds nothing.

use std::time::Duration;

use ringlane_client::share::{ShareConfig, ShareConsumer};
use ringlane_reactor::sim::Options;

use super::{TOPIC, all, create, put, sum_of_metric};
use crate::client::TopicSpec;
use crate::multi_broker::{Brokers, queues};

#[test]
fn a_share_session_with_too_many_partitions_shows_as_a_reached_limit() {
    let mut brokers = Brokers::new(Options::seed(1), 1);
    queues::configure(&mut brokers);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.set("ringlane.share.session.max.partitions=2");
    brokers.start();
    let used = "ringlane_limit_used{setting=\"ringlane.share.session.max.partitions";
    assert_eq!(sum_of_metric(&mut brokers, used), 0);
    brokers.client(async |mut client| {
        let topic = TopicSpec { replicas: 1, ..TopicSpec::durable(TOPIC, 5) };
        client.create_topic(&topic).await.expect("a new topic");
        let library = client.library().await;
        let mut consumer = ShareConsumer::new(&library, ShareConfig::new("workers", [TOPIC]));
        let polls = Box::pin(async {
            loop {
                _ = consumer.poll().await;
                client.reactor().sleep(Duration::from_millis(100)).await;
            }
        });
        _ = client.reactor().timeout(Duration::from_secs(30), polls).await;
    });
    assert!(sum_of_metric(&mut brokers, used) > 2);
}

#[test]
fn a_broker_beyond_its_memory_counts_its_producers_and_drops_none() {
    let mut brokers = Brokers::new(Options::seed(1), 1);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.set("ringlane.memory.bytes=1");
    brokers.start();
    create(&mut brokers, 1);
    let producers = "ringlane_memory_bytes{use=\"producers";
    put(&mut brokers, "one");
    let of_one = sum_of_metric(&mut brokers, producers);
    put(&mut brokers, "two");
    brokers.simulation.run_for(Duration::from_secs(10));
    assert!(of_one > 0);
    assert_eq!(sum_of_metric(&mut brokers, producers), 2 * of_one);
    let uses = sum_of_metric(&mut brokers, "ringlane_memory_bytes");
    assert_eq!(uses, sum_of_metric(&mut brokers, "ringlane_process_memory_bytes"));
    assert_eq!(all(&mut brokers), ["one", "two"]);
}
