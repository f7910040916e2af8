//! What `/live`, `/ready`, `/health` and `/health/cluster` report. Runs on the controller's shard,
//! from before the broker joins its cluster until its logs are closed.

use std::cell::Cell;
use std::rc::Rc;

use ringlane_controller::{BrokerId, ClusterImage, Partition};

use crate::balancing;
use crate::cluster::liveness::health;
use crate::shard::Shard;

#[derive(Default)]
pub(super) struct Probes {
    /// Set when a shutdown begins.
    pub(super) is_stopping: Cell<bool>,
    /// Set when the logs begin to close.
    pub(super) is_closed: Cell<bool>,
    /// Stays set, so that a slow follower or a lost quorum does not take working leaders out of a
    /// load balancer.
    has_caught_up: Cell<bool>,
}

/// Returns once every shard has run a job. It waits for no client: a restart would not help a
/// broker that is merely busy.
pub(super) async fn live(shard: &Rc<Shard>) {
    let own = shard.clone();
    let visit =
        async move { own.router.call_all(&own, |_: &Rc<Shard>| std::future::ready(())).await };
    shard.reactor.spawn(ringlane_reactor::Queue::Controller, visit).await;
}

/// Returns one line for each fault of the cluster.
pub(super) async fn cluster_faults(shard: &Rc<Shard>) -> String {
    balancing::health::faults(shard).await.into_iter().map(|fault| fault.text + "\n").collect()
}

impl Probes {
    /// Fails unless the controller and the logs are open.
    pub(super) fn serving(&self, shard: &Shard) -> Result<(), String> {
        require(shard.lifecycle.serving_gate.is_open(), "this node is starting")?;
        require(!self.is_closed.get(), "this node is shutting down")
    }

    pub(super) fn healthy(&self, shard: &Shard) -> Result<(), String> {
        self.serving(shard)?;
        health::problem(shard).map_or(Ok(()), Err)
    }

    /// Succeeds once a rolling restart may go on to the next node.
    pub(super) async fn ready(&self, shard: &Shard, shows_names: bool) -> Result<(), String> {
        self.serving(shard)?;
        require(!self.is_stopping.get(), "this node is shutting down")?;
        let (controller, own) = (shard.controller(), shard.broker());
        let has_quorum = controller.quorum().active.is_some();
        require(has_quorum || self.has_caught_up.get(), "no controller is active")?;
        if !shard.config.is_broker() {
            return Ok(());
        }
        let image = controller.image();
        require(!shard.cluster.isolation.is_isolated(), "this broker is cut off from the cluster")?;
        require(image.is_live(own), "this broker is fenced")?;
        if !self.has_caught_up.get() {
            shard
                .reactor
                .offload(image.is_large(), move || in_sync(&image, own, shows_names))
                .await?;
            self.has_caught_up.set(true);
        }
        Ok(())
    }
}

fn require(condition: bool, problem: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(problem.to_owned()) }
}

fn in_sync(image: &ClusterImage, own: BrokerId, shows_names: bool) -> Result<(), String> {
    let mut lagging = image.topics().flat_map(|topic| {
        let partitions = topic.partitions.iter().enumerate();
        partitions
            .filter(move |(_, it)| must_catch_up(it, own))
            .map(|(index, _)| (&topic.name, index))
    });
    let Some((topic, index)) = lagging.next() else { return Ok(()) };
    let example = if shows_names { format!(", such as {topic}-{index}") } else { String::new() };
    Err(format!("{} replicas are not in sync yet{example}", lagging.count() + 1))
}

/// Nothing can be copied without a leader, and nobody relies on a replica that is being added.
fn must_catch_up(partition: &Partition, own: BrokerId) -> bool {
    partition.is_on(own)
        && partition.leader.is_some()
        && !partition.isr.contains(&own)
        && !partition.adding.contains(&own)
}
