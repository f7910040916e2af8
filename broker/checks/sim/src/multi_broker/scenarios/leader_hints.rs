//! franz-go before 1.21.0 takes the nodes of a leader hint (KIP-951) for the whole cluster.

use ringlane_batch::Codec;
use ringlane_wire::messages::{ApiVersionsRequest, ProduceRequest};

use super::{TOPIC, create, leader_and_follower};
use crate::client::{Acks, ProduceSpec, batch_of, decode, produce_request};
use crate::multi_broker::Brokers;

/// Returns the nodes in the response to a produce of that client at `node`.
fn listed(brokers: &mut Brokers, node: i32, software: &'static str) -> Vec<i32> {
    brokers.client_of(node, async move |mut client| {
        let versions = ApiVersionsRequest {
            client_software_name: software,
            client_software_version: "1.19.5",
            ..Default::default()
        };
        client.ask(&versions).await.expect("it serves");
        let batch = batch_of(&[b"one".to_vec()], Codec::None, None);
        let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
        let frame = client.ask(&produce_request(&spec)).await.expect("it serves");
        let nodes = decode::<ProduceRequest<'_>>(&frame).node_endpoints;
        Vec::from_iter(nodes.iter().map(|node| node.node_id))
    })
}

#[test]
fn a_hint_lists_all_brokers_only_for_franz_go() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    let (leader, follower) = leader_and_follower(&mut brokers);
    assert_eq!(listed(&mut brokers, follower, "apache-kafka-java"), [leader]);
    assert_eq!(listed(&mut brokers, follower, "kgo"), [1, 2, 3]);
    assert!(listed(&mut brokers, leader, "kgo").is_empty(), "a success has no hint");
}
