//! The leader reaches no other broker, though clients still reach it. What it takes then is never
//! acknowledged with acks=all, and goes when it comes back.

use std::time::Duration;

use ringlane_batch::Codec;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, leader_and_follower, put};
use crate::client::{Acks, ProduceSpec, batch_of};
use crate::multi_broker::Brokers;

#[test]
fn a_leader_that_is_cut_off_acknowledges_nothing() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        put(&mut brokers, "one");
        let (leader, _) = leader_and_follower(&mut brokers);
        brokers.isolate(leader);
        let alone = brokers.client_of(leader, |mut client| async move {
            let batch = batch_of(&[b"alone".to_vec()], Codec::None, None);
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
            client.produce(&spec).await
        });
        assert!(alone.is_err(), "seed {seed}: {alone:?}");
        assert_eq!(put(&mut brokers, "two"), 1, "seed {seed}");
        brokers.heal();
        brokers.simulation.run_for(Duration::from_secs(1));
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}
