//! A broker comes back with an empty disk, and is cut off from the active controller before it has
//! told what it lost. It is killed then. Its next start finds nothing that looks like a lost
//! journal.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Simulation};

use super::{TOPIC, all, describe_quorum, leader_and_follower, put};
use crate::client::TopicSpec;
use crate::multi_broker::Brokers;

/// Enough of them for a leader that is not the active controller.
const SEEDS: std::ops::Range<u64> = 0..10;
const START_MAX: Duration = Duration::from_secs(10);
/// Others send it their records meanwhile.
const CUT: Duration = Duration::from_secs(1);

#[test]
fn the_first_start_on_a_new_disk_can_be_killed() {
    let mut told = 0;
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        // Who leaves the replicas in sync has something to lose all the same.
        brokers.set("min.insync.replicas=3");
        brokers.stop(brokers.nodes());
        brokers.start();
        for (name, durable) in [(TOPIC, false), ("payments", true)] {
            let topic = TopicSpec { replicas: 3, durable, ..TopicSpec::durable(name, 1) };
            let created =
                brokers.client(move |mut client| async move { client.create_topic(&topic).await });
            created.expect("nothing keeps it from being created");
        }
        put(&mut brokers, "one");
        let (leader, _) = leader_and_follower(&mut brokers);
        let active = brokers.client(async |mut client| describe_quorum(&mut client).await.active);
        let Some(other) = brokers.nodes().find(|node| *node != leader && *node != active) else {
            continue;
        };
        if leader == active {
            continue;
        }
        told += 1;
        brokers.crash(other, CrashKind::Power);
        brokers.lose_disk(other);
        brokers.wait_without(other);
        brokers.boot(other);
        let (host, data) = (brokers.member(other).host, &brokers.member(other).data);
        let log = format!("{data}/{TOPIC}-0/partition.metadata");
        let has_log = |simulation: &Simulation| simulation.read_file(host, &log).is_ok();
        assert!(brokers.simulation.run_until(has_log, START_MAX), "seed {seed}: it does not start");
        brokers.cut(other, active);
        brokers.cut(active, other);
        brokers.simulation.run_for(CUT);
        brokers.crash(other, CrashKind::Process);
        brokers.heal();
        brokers.start();
        assert_eq!(all(&mut brokers), ["one"], "seed {seed}");
    }
    assert!(told > 0, "the active controller leads everywhere");
}
