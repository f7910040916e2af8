//! A client instance has one telemetry state on a broker, whichever shard its connection reaches.

use ringlane_reactor::sim::Options;
use ringlane_wire::messages::GetTelemetrySubscriptionsRequest;
use ringlane_wire::{ErrorCode, Uuid};

use crate::client::decode;
use crate::multi_broker::Brokers;

#[test]
fn every_connection_finds_the_same_instance() {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    brokers.start();
    let mut subscribe = || {
        brokers.client_of(1, |mut client| async move {
            let request = GetTelemetrySubscriptionsRequest { client_instance_id: Uuid([7; 16]) };
            let frame = client.ask(&request).await.expect("a good network");
            decode::<GetTelemetrySubscriptionsRequest>(&frame).error_code
        })
    };
    assert_eq!(subscribe(), ErrorCode::NONE);
    for _ in 0..16 {
        assert_eq!(subscribe(), ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    }
}
