//! The coordinator of a group reaches no other broker, though clients still reach it. It does not
//! tell offsets that its successor has replaced: who reads and writes exactly once would begin
//! there.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use super::{SEEDS, TOPIC, create, insist};
use crate::client::{Client, Failure, Member};
use crate::cluster::{World, run_process};
use crate::multi_broker::Brokers;

const GROUP: &str = "readers";

/// How long the others take to elect a successor, at most.
const ELECTION_MAX: Duration = Duration::from_secs(10);

/// Commits an offset as a consumer that chose its partitions itself.
async fn commit(client: &mut Client, offset: i64) -> Result<(), Failure> {
    let member = Member { group: GROUP.to_owned(), id: String::new(), generation: -1 };
    client.commit(&member, TOPIC, 0, offset).await
}

#[test]
fn a_coordinator_that_is_cut_off_tells_no_outdated_offsets() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let coordinator = brokers.client(|mut client| async move {
            insist(&mut client, async |client| commit(client, 7).await).await;
            insist(&mut client, async |client| client.find_coordinator(GROUP).await).await
        });
        brokers.wait_in_sync();
        let node = brokers.node_at(coordinator);
        let look = |mut client: Client| async move { client.committed(GROUP, TOPIC, 0).await };
        assert_eq!(brokers.client_of(node, look).ok(), Some(Some(7)), "seed {seed}");
        brokers.isolate(node);
        brokers.simulation.run_for(ELECTION_MAX);
        let others = brokers.nodes().filter(|other| *other != node);
        let commit = |mut client: Client| async move { commit(&mut client, 8).await };
        let taken = others.filter(|other| brokers.client_of(*other, commit).is_ok()).count();
        assert_eq!(taken, 1, "seed {seed}: one of them is the successor");
        let told = brokers.client_of(node, look);
        assert!(told.is_err(), "seed {seed}: {told:?}");
        brokers.heal();
        brokers.wait_in_sync();
        let found = brokers.client(|mut client| async move {
            insist(&mut client, async |client| client.committed(GROUP, TOPIC, 0).await).await
        });
        assert_eq!(found, Some(8), "seed {seed}");
    }
}

#[test]
fn a_follower_that_pauses_only_delays_an_offset_fetch() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    let coordinator = brokers.client(|mut client| async move {
        insist(&mut client, async |client| commit(client, 7).await).await;
        insist(&mut client, async |client| client.find_coordinator(GROUP).await).await
    });
    brokers.wait_in_sync();
    let (host, found) = (brokers.client_host(), Rc::new(Cell::new(None)));
    brokers.isolate(brokers.node_at(coordinator) % 3 + 1);
    let result = found.clone();
    run_process(&mut brokers.simulation, host, move |reactor| {
        let (mut client, result) = (Client::new(&reactor, coordinator), result.clone());
        async move { result.set(client.committed(GROUP, TOPIC, 0).await.ok()) }
    });
    brokers.simulation.run_for(Duration::from_millis(1_200));
    brokers.heal();
    brokers.simulation.run_for(Duration::from_secs(3));
    assert_eq!(found.get(), Some(Some(7)));
}
