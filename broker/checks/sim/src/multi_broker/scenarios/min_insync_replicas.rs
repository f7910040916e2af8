//! With one replica of two the leader refuses acks=all and takes acks=1 (`min.insync.replicas=2`).
//! Once the other is back, it takes both.

use ringlane_batch::Codec;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::IncrementalAlterConfigsRequest;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};

use super::{SEEDS, TOPIC, all, assert_equal_replicas, create, insist, leader_and_follower, put};
use crate::client::{Acks, Client, Failure, ProduceSpec, batch_of, decode};
use crate::multi_broker::Brokers;

async fn produce(client: &mut Client, value: &str, acks: Acks) -> Result<i64, Failure> {
    let batch = batch_of(&[value.as_bytes().to_vec()], Codec::None, None);
    client.produce(&ProduceSpec { topic: TOPIC, partition: 0, acks, batch }).await
}

/// Produces until the leader knows that it is alone.
async fn is_refused(mut client: Client) -> bool {
    loop {
        match produce(&mut client, "refused", Acks::All).await {
            Err(Failure::Code(ErrorCode::NOT_ENOUGH_REPLICAS)) => return true,
            // It was written while the other replica counted as in sync.
            Err(Failure::Code(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)) => {}
            Err(Failure::Code(ErrorCode::REQUEST_TIMED_OUT)) => {}
            // The other one was asked where the leader is.
            Err(Failure::Io(_)) => {}
            _ => return false,
        }
        client.back_off().await;
    }
}

#[test]
fn too_few_replicas_refuse_and_recover() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 2);
        put(&mut brokers, "one");
        let (_, follower) = leader_and_follower(&mut brokers);
        brokers.crash(follower, CrashKind::Process);
        assert!(brokers.client(is_refused), "seed {seed}");
        brokers.client(|mut client| async move {
            insist(&mut client, async |client| produce(client, "leader", Acks::One).await).await
        });
        brokers.start();
        put(&mut brokers, "two");
        let mut all = all(&mut brokers);
        all.retain(|value| value != "refused");
        assert_eq!(all, ["one", "leader", "two"], "seed {seed}");
        assert_equal_replicas(brokers);
    }
}

#[test]
fn the_minimum_of_one_broker_applies_at_once() {
    let mut brokers = Brokers::new(Options::seed(0), 3);
    brokers.set("min.insync.replicas=1");
    brokers.start();
    create(&mut brokers, 2);
    let (leader, follower) = leader_and_follower(&mut brokers);
    brokers.stop([follower]);
    // Its fencing would make the leader read the setting again.
    brokers.simulation.run_for(std::time::Duration::from_secs(5));
    put(&mut brokers, "one");
    let produced = brokers.client_of(leader, async move |mut client| {
        let (name, resource_name) = ("min.insync.replicas", &leader.to_string());
        let configs = vec![AlterableConfig { name, config_operation: 0, value: Some("2") }];
        let resources = vec![AlterConfigsResource { resource_type: 4, resource_name, configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let frame = client.ask(&request).await.expect("a good network");
        let response = decode::<IncrementalAlterConfigsRequest<'_>>(&frame);
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
        produce(&mut client, "refused", Acks::All).await.map_err(|failure| failure.code())
    });
    assert_eq!(produced, Err(Some(ErrorCode::NOT_ENOUGH_REPLICAS)));
}
