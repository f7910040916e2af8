//! A follower that is slower than the rest of the ISR rejoins it while producers never pause.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, TOPIC, assert_equal_replicas, create, insist, put};
use crate::client::{Acks, Client, ProduceSpec, batch_of};
use crate::multi_broker::{Brokers, network, operator};

const ROUND_TRIP: Duration = Duration::from_millis(100);
/// The high watermark moves several times while a batch travels to the follower.
const PRODUCE_INTERVAL: Duration = Duration::from_millis(20);

/// Produces for up to ten seconds. Returns whether broker 3 has joined the ISR meanwhile.
async fn produce_until_it_joins(mut client: Client) -> bool {
    for _ in 0..500 {
        let batch = batch_of(&[b"more".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        insist(&mut client, async |client| client.produce(&spec).await).await;
        let partitions = insist(&mut client, async |client| client.partitions().await).await;
        if partitions.iter().any(|one| one.topic == TOPIC && one.in_sync.contains(&3)) {
            return true;
        }
        client.reactor().sleep(PRODUCE_INTERVAL).await;
    }
    false
}

#[test]
fn a_follower_that_is_always_a_round_trip_behind_rejoins_the_isr() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        operator::lead_everything(&mut brokers, 1);
        brokers.crash(3, CrashKind::Process);
        brokers.wait_without(3);
        put(&mut brokers, "missed");
        network::set_round_trip(&mut brokers, 3, ROUND_TRIP);
        brokers.boot(3);
        assert!(brokers.client_of(1, produce_until_it_joins), "seed {seed}");
        assert_equal_replicas(brokers);
    }
}
