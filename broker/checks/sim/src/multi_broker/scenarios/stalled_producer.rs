//! After a broker has left, librdkafka can stall after AddOffsetsToTxn until a connection closes.

use std::time::Duration;

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{AddOffsetsToTxnRequest, ApiVersionsRequest, FindCoordinatorRequest};

use super::insist;
use crate::client::{Client, TransactionalProducer, decode};
use crate::multi_broker::Brokers;

/// Returns whether the coordinator closes the connection of a producer that falls silent.
fn is_disconnected(brokers: &mut Brokers, software: &'static str) -> bool {
    let (identity, coordinator) = brokers.client(async |mut client| {
        insist(&mut client, async |client| client.find_coordinator("group").await).await;
        let begin =
            async |client: &mut Client| TransactionalProducer::begin(client, "t", 60_000).await;
        let identity = insist(&mut client, begin).await;
        let find = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec!["t"],
            ..Default::default()
        };
        let frame = insist(&mut client, async |client| Ok(client.ask(&find).await?)).await;
        (identity, decode::<FindCoordinatorRequest<'_>>(&frame).coordinators[0].node_id)
    });
    brokers.client_of(coordinator, async move |mut client| {
        let versions = ApiVersionsRequest {
            client_software_name: software,
            client_software_version: "2.16.0",
            ..Default::default()
        };
        client.ask(&versions).await.expect("it serves");
        let add = AddOffsetsToTxnRequest {
            transactional_id: "t",
            producer_id: identity.id,
            producer_epoch: identity.epoch,
            group_id: "group",
        };
        let frame = client.ask(&add).await.expect("it serves");
        assert_eq!(decode::<AddOffsetsToTxnRequest<'_>>(&frame).error_code, ErrorCode::NONE);
        client.reactor().sleep(Duration::from_secs(4)).await;
        client.ask(&versions).await.is_err()
    })
}

#[test]
fn only_librdkafka_is_disconnected() {
    let mut brokers = Brokers::serving(0);
    brokers.stop([3]);
    brokers.start();
    assert!(is_disconnected(&mut brokers, "confluent-kafka-python"));
    assert!(!is_disconnected(&mut brokers, "apache-kafka-java"));
}
