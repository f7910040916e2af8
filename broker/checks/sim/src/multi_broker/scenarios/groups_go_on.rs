//! The coordinator of a group is killed: the next one knows the group, its member and its offsets,
//! and the member goes on in its generation.

use std::net::SocketAddr;

use ringlane_reactor::sim::CrashKind;

use super::{SEEDS, TOPIC, create, insist};
use crate::client::{Client, Member};
use crate::multi_broker::Brokers;

const GROUP: &str = "readers";

/// Joins the group and commits an offset; the member, and the address of the coordinator.
async fn join_and_commit(mut client: Client) -> (Member, SocketAddr) {
    let coordinator =
        insist(&mut client, async |client| client.find_coordinator(GROUP).await).await;
    let joined = insist(&mut client, async |client| client.join_group(GROUP, "").await).await;
    let (client, member) = (&mut client, joined.member.clone());
    insist(client, async |client| client.sync_group(&joined).await).await;
    insist(client, async |client| client.commit(&member, TOPIC, 0, 7).await).await;
    (member, coordinator)
}

async fn go_on(mut client: Client, member: Member) -> Option<i64> {
    insist(&mut client, async |client| client.heartbeat(&member).await).await;
    let found = insist(&mut client, async |client| client.committed(GROUP, TOPIC, 0).await).await;
    insist(&mut client, async |client| client.commit(&member, TOPIC, 0, 8).await).await;
    found
}

#[test]
fn a_group_goes_on_at_its_new_coordinator() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let (member, coordinator) = brokers.client(join_and_commit);
        brokers.wait_in_sync();
        brokers.crash(brokers.node_at(coordinator), CrashKind::Process);
        let found = brokers.client(move |client| go_on(client, member));
        assert_eq!(found, Some(7), "seed {seed}");
    }
}
