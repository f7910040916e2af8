//! A leader that was cut off comes back and cuts what nobody else has. Its disk is slow, and the
//! other broker dies meanwhile, so it leads again before the cut has ended.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put};
use crate::client::{Acks, PartitionDescription, ProduceSpec, batch_of};
use crate::multi_broker::Brokers;

#[test]
fn a_broker_leads_again_once_its_log_is_cut() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 2);
        put(&mut brokers, "one");
        let (leader, other) = leader_and_follower(&mut brokers);
        brokers.isolate(leader);
        brokers.client_of(leader, |mut client| async move {
            let batch = batch_of(&[b"alone".to_vec()], Codec::None, None);
            let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::One, batch };
            insist(&mut client, async |client| client.produce(&spec).await).await
        });
        brokers.client_of(other, move |mut client| async move {
            let leads =
                |one: &PartitionDescription| one.topic == TOPIC && one.leader == Some(other);
            while !client.partitions().await.is_ok_and(|all| all.iter().any(leads)) {
                client.back_off().await;
            }
        });
        brokers.set_disk_latency(leader, Duration::from_secs(1));
        brokers.heal();
        brokers.simulation.run_for(Duration::from_millis(500 * (seed + 1)));
        brokers.crash(other, CrashKind::Process);
        brokers.simulation.run_for(Duration::from_secs(2));
        brokers.set_disk_latency(leader, Duration::from_micros(200));
        brokers.start();
        put(&mut brokers, "two");
        // It may have been elected before it began to cut.
        let mut found = all(&mut brokers);
        found.retain(|value| value != "alone");
        assert_eq!(found, ["one", "two"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}
