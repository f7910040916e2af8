//! Replicas are moved off a broker and back before it has deleted them. They return on other cores,
//! and only those may have them.

use std::time::Duration;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, insist, put};
use crate::client::{TopicSpec, admin};
use crate::several::{Brokers, operator};

fn reassign(brokers: &mut Brokers, partition: i32, replicas: &[i32]) {
    let assignments = [(TOPIC, partition, Some(replicas.to_vec()))];
    brokers.client_of(1, async move |mut client| {
        insist(&mut client, async |client| admin::reassign(client, &assignments).await).await;
    });
}

#[test]
fn a_replica_that_returns_on_another_core_leaves_the_old_one() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(TOPIC, 2) };
        let created = brokers.client(async move |mut client| client.create_topic(&topic).await);
        created.expect("all brokers serve");
        put(&mut brokers, "one");
        operator::lead_everything(&mut brokers, 1);
        // Broker 3 learns of all four changes at once. The reverse order swaps the cores.
        brokers.isolate(3);
        (0..2).for_each(|partition| reassign(&mut brokers, partition, &[1, 2]));
        (0..2).rev().for_each(|partition| reassign(&mut brokers, partition, &[1, 2, 3]));
        put(&mut brokers, "two");
        brokers.heal();
        brokers.simulation.run_for(Duration::from_secs(1));
        operator::lead_everything(&mut brokers, 3);
        put(&mut brokers, "three");
        assert_eq!(all(&mut brokers), ["one", "two", "three"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}
