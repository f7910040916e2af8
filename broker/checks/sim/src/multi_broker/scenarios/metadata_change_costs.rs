//! A metadata change makes shards visit the partitions that it changes, and no others.

use std::time::Duration;

use ringlane_reactor::sim::Options;

use super::{TOPIC, insist, sum_of_metric};
use crate::client::{TopicSpec, admin};
use crate::multi_broker::Brokers;

const PARTITIONS: i32 = 200;

/// Returns how many partitions all shards of all brokers have visited, once the cluster is quiet.
fn visited(brokers: &mut Brokers) -> u64 {
    brokers.wait_in_sync();
    brokers.simulation.run_for(Duration::from_secs(1));
    sum_of_metric(brokers, "ringlane_metadata_partitions_visited_total")
}

fn create(brokers: &mut Brokers, name: &str, partitions: i32) {
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(name, partitions) };
    let created = brokers.client(async move |mut client| client.create_topic(&topic).await);
    created.expect("all brokers serve");
}

#[test]
fn a_small_change_beside_many_partitions_visits_few() {
    let mut brokers = Brokers::new(Options::seed(1), 3);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.start();
    create(&mut brokers, TOPIC, PARTITIONS);
    let mut before = visited(&mut brokers);
    let mut assert_few = |brokers: &mut Brokers, change: &str| {
        let count = visited(brokers) - before;
        before += count;
        // One pass over all replicas would visit three times as many.
        assert!((1..PARTITIONS as u64).contains(&count), "{change} visited {count} partitions");
    };
    create(&mut brokers, "small", 1);
    assert_few(&mut brokers, "a new topic");
    for (replicas, change) in [(vec![1, 2], "a smaller ISR"), (vec![1, 2, 3], "a larger ISR")] {
        let assignments = [(TOPIC, 7, Some(replicas))];
        brokers.client(async move |mut client| {
            insist(&mut client, async |client| admin::reassign(client, &assignments).await).await;
        });
        assert_few(&mut brokers, change);
    }
}
