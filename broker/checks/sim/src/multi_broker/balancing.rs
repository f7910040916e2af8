//! An operator who rebalances, decommissions, begins and ends maintenance, limits the shards of
//! topics and moves replicas between cores, without waiting for any of it.

pub(super) mod draining;

use std::time::Duration;

use ringlane_client::balance::{BrokerState, Change, Describe, SetCore, Status, THROTTLE_SETTING};
use ringlane_client::manage::Call;
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{IncrementalAlterConfigsRequest, ManageRequest};

use super::{Brokers, SYNC_MAX};
use crate::client::admin::Assignment;
use crate::client::{Client, Failure, check, decode};
use crate::coverage;
use crate::faults::Fault;
use crate::workload::{Work, pause, retry_after};

const CONTINUOUS: &str = "ringlane.balance.continuous";
const SHARDS_MAX: &str = "ringlane.topic.shards.max";
/// Keeps one run short.
const OPERATIONS_MAX: u32 = 40;

pub(super) async fn call<C: Call>(client: &mut Client, call: &C) -> Result<C::Response, Failure> {
    let body = serde_json::to_vec(call).expect("a call is JSON");
    let frame = client.ask(&ManageRequest { name: C::NAME, body: &body }).await?;
    let response = decode::<ManageRequest<'_>>(&frame);
    check(response.error_code)?;
    Ok(serde_json::from_slice(response.body).expect("a response is JSON"))
}

/// Has the throttle apply to reassignments that follow, as Ringlane's commands do.
pub(super) async fn throttle(
    client: &mut Client,
    assignments: &[Assignment<'_>],
) -> Result<(), Failure> {
    let body = serde_json::json!({ "throttle": assignments }).to_string();
    let frame = client.ask(&ManageRequest { name: Change::NAME, body: body.as_bytes() }).await?;
    check(decode::<ManageRequest<'_>>(&frame).error_code)
}

/// Changes a setting of all brokers.
pub(super) async fn set(client: &mut Client, name: &str, value: &str) -> Result<(), Failure> {
    let configs = vec![AlterableConfig { name, config_operation: 0, value: Some(value) }];
    let resources = vec![AlterConfigsResource { resource_type: 4, resource_name: "", configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let frame = client.ask(&request).await?;
    check(decode::<IncrementalAlterConfigsRequest<'_>>(&frame).responses[0].error_code)
}

pub(super) fn start(brokers: &mut Brokers, work: &Work) {
    let mut rng = Rng::new(brokers.simulation.seed() ^ 0x62_616c_616e_6365);
    brokers.set(&format!("{CONTINUOUS}={}", rng.one_in(2)));
    brokers.set("ringlane.balance.interval.ms=1000");
    brokers.set("ringlane.balance.dead.broker.ms=1000");
    brokers.set(&format!("{THROTTLE_SETTING}={}", 50_000 << rng.below(8)));
    work.spawn(brokers, "balancing".into(), rng, operate);
}

async fn operate(work: Work, mut client: Client, mut rng: Rng) {
    let mut has_begun = false;
    for _ in 0..OPERATIONS_MAX {
        pause(&client, &mut rng, 700).await;
        if work.is_stopping() {
            return;
        }
        match operate_once(&mut client, &mut rng, has_begun).await {
            Ok(()) => {
                has_begun = true;
                coverage::count(Fault::Balancing);
            }
            // The change is impossible, or this broker has not caught up with a new cluster.
            Err(Failure::Code(
                ErrorCode::INVALID_REQUEST
                | ErrorCode::INVALID_CONFIG
                | ErrorCode::UNSUPPORTED_VERSION
                | ErrorCode::BROKER_ID_NOT_REGISTERED,
            )) => {}
            Err(failure) => retry_after(&mut client, &failure, "balancing").await,
        }
    }
}

async fn operate_once(client: &mut Client, rng: &mut Rng, has_begun: bool) -> Result<(), Failure> {
    let brokers = call(client, &Describe::default()).await?.brokers;
    let broker = &brokers[rng.below(brokers.len() as u64) as usize];
    // Each change makes the balancer measure again, so they are rare after the first.
    let change = match (rng.below(if has_begun { 36 } else { 5 }), broker.state) {
        (..12, BrokerState::Maintenance) => Change::EndMaintenance(broker.id),
        (..12, BrokerState::Decommissioned) | (..2, BrokerState::Decommissioning) => {
            Change::CancelDecommission(broker.id)
        }
        (0, _) => Change::StartMaintenance(broker.id),
        (1 | 2, _) => Change::Decommission(broker.id),
        (5, _) => Change::CancelRebalance,
        (3 | 4, _) => Change::Rebalance,
        (6, _) => return set(client, SHARDS_MAX, ["1", "-1"][rng.below(2) as usize]).await,
        _ => return shuffle_cores(client, rng, broker.id, broker.core_replicas.len()).await,
    };
    tracing::info!(?change, "balancing");
    call(client, &change).await.map(drop)
}

async fn shuffle_cores(
    client: &mut Client,
    rng: &mut Rng,
    broker: i32,
    core_count: usize,
) -> Result<(), Failure> {
    for one in client.partitions().await? {
        if one.replicas.contains(&broker) && rng.one_in(4) {
            let core = rng.below(core_count as u64) as u16;
            call(client, &SetCore { topic: one.topic, partition: one.partition, broker, core })
                .await?;
        }
    }
    Ok(())
}

/// Returns every broker to service, and lets a rebalance run to its end.
pub(super) fn finish(brokers: &mut Brokers) {
    let nodes = brokers.nodes();
    let version = brokers.client(async move |mut client| {
        while let Err(failure) = set(&mut client, CONTINUOUS, "false").await {
            retry_after(&mut client, &failure, "ending continuous balancing").await;
        }
        let mut version = 0;
        let ends =
            nodes.flat_map(|id| [Change::EndMaintenance(id), Change::CancelDecommission(id)]);
        for change in ends {
            version = loop {
                match call(&mut client, &change).await {
                    Ok(version) => break version,
                    Err(_) => client.back_off().await,
                }
            };
        }
        version
    });
    wait_for(brokers, move |status| {
        let are_active = status.brokers.iter().all(|it| it.state == BrokerState::Active);
        status.version >= version && are_active && !status.rebalancing && status.moves.is_empty()
    });
}

/// Returns the first status that `is_reached` accepts.
pub(super) fn wait_for(brokers: &mut Brokers, is_reached: impl Fn(&Status) -> bool) -> Status {
    let deadline = brokers.simulation.now() + SYNC_MAX;
    loop {
        match brokers.client(async |mut client| call(&mut client, &Describe::default()).await) {
            Ok(status) if is_reached(&status) => return status,
            last => assert!(brokers.simulation.now() < deadline, "bounded: balancer: {last:?}"),
        }
        brokers.simulation.run_for(Duration::from_millis(250));
    }
}
