//! Below min ISR a coordinator appends nothing, and what it serves equals what a successor loads.

use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;

use super::{SEEDS, TOPIC, create, insist};
use crate::client::{Client, Failure, Member};
use crate::multi_broker::Brokers;

const GROUP: &str = "readers";

async fn commit(client: &mut Client, offset: i64) -> Result<(), Failure> {
    let member = Member { group: GROUP.to_owned(), id: String::new(), generation: -1 };
    client.commit(&member, TOPIC, 0, offset).await
}

/// Starts the brokers that are down, and returns the group's offset.
fn recover(brokers: &mut Brokers) -> Option<i64> {
    brokers.start();
    brokers.wait_in_sync();
    brokers.client(|mut client| async move {
        insist(&mut client, async |client| client.committed(GROUP, TOPIC, 0).await).await
    })
}

#[test]
fn a_refused_commit_does_not_appear_after_a_restart() {
    for (seed, is_one_in_flight) in SEEDS.into_iter().zip([true, false].into_iter().cycle()) {
        let mut brokers = Brokers::new(Options::seed(seed), 3);
        brokers.set("min.insync.replicas=3");
        brokers.start();
        create(&mut brokers, 3);
        let address = brokers.client(|mut client| async move {
            insist(&mut client, async |client| commit(client, 1).await).await;
            insist(&mut client, async |client| client.find_coordinator(GROUP).await).await
        });
        let coordinator = brokers.node_at(address);
        let refusal = |brokers: &mut Brokers, offset| {
            let act = move |mut client| async move { commit(&mut client, offset).await };
            brokers.client_of(coordinator, act).expect_err("a replica is down").code()
        };
        let follower = coordinator % 3 + 1;
        brokers.crash(follower, CrashKind::Process);
        if is_one_in_flight {
            // It may be appended before the ISR shrinks.
            refusal(&mut brokers, 2);
        }
        brokers.wait_without(follower);
        assert_eq!(refusal(&mut brokers, 3), Some(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        let served = recover(&mut brokers);
        assert!(matches!(served, Some(1 | 2)), "seed {seed}: {served:?}");
        brokers.stop([coordinator]);
        assert_eq!(recover(&mut brokers), served, "seed {seed}");
    }
}
