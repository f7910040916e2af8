//! The last replica in sync loses its disk. The unclean election skips its empty log and the
//! next replica's short one, although both come earlier in the order of preference.

use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::messages::ElectLeadersRequest;

use super::{SEEDS, all, assert_equal_replicas, create, put};
use crate::multi_broker::Brokers;

fn lose_the_last_in_sync(seed: u64, is_automatic: bool) -> Brokers {
    // Five voters, so that two can be down.
    let mut brokers = Brokers::new(Options::seed(seed), 5);
    brokers.set("min.insync.replicas=1");
    brokers.set(&format!("unclean.leader.election.enable={is_automatic}"));
    brokers.start();
    create(&mut brokers, 3);
    let replicas = brokers.wait_in_sync().remove(0).replicas;
    for (value, follower) in [("one", replicas[1]), ("two", replicas[2])] {
        put(&mut brokers, value);
        brokers.stop([follower]);
        brokers.wait_without(follower);
    }
    brokers.crash(replicas[0], CrashKind::Power);
    brokers.lose_disk(replicas[0]);
    brokers.start();
    brokers
}

#[test]
fn an_automatic_unclean_election_picks_the_longest_log() {
    for seed in SEEDS {
        let mut brokers = lose_the_last_in_sync(seed, true);
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn an_operators_unclean_election_picks_the_longest_log() {
    for seed in SEEDS {
        let mut brokers = lose_the_last_in_sync(seed, false);
        // Broker 1 must know that the partition has no leader.
        brokers.simulation.run_for(std::time::Duration::from_secs(1));
        brokers.client_of(1, |mut client| async move {
            let request = ElectLeadersRequest {
                election_type: 1,
                topic_partitions: None,
                ..Default::default()
            };
            client.ask(&request).await.expect("a good network");
        });
        brokers.wait_in_sync();
        assert_eq!(all(&mut brokers), ["one", "two"], "seed {seed}");
    }
}
