//! `__consumer_offsets` has fewer replicas than the brokers' setting asks for, and grows.

use std::time::Duration;

use ringlane_reactor::sim::Options;

use super::insist;
use crate::multi_broker::Brokers;

fn replicas(brokers: &mut Brokers) -> Option<usize> {
    brokers.wait_in_sync().iter().map(|partition| partition.replicas.len()).min()
}

#[test]
fn the_offsets_topic_grows_to_its_replication_factor() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.set("offsets.topic.replication.factor=1");
    brokers.start();
    brokers.client(|mut client| async move {
        insist(&mut client, async |client| client.join_group("readers", "").await).await;
    });
    assert_eq!(replicas(&mut brokers), Some(1));
    brokers.stop(brokers.nodes());
    brokers.set("offsets.topic.replication.factor=3");
    brokers.start();
    brokers.simulation.run_for(Duration::from_secs(2));
    assert_eq!(replicas(&mut brokers), Some(3));
}
