//! Logs what a startup or a shutdown is waiting for, and why.

use std::time::Duration;

use tracing::{info, warn};

use crate::shard::Shard;

const REMINDER_INTERVAL: Duration = Duration::from_secs(5);

/// Awaits a `step` that needs the controller, and logs the cause while that takes long.
pub(crate) async fn on_controller<T>(
    shard: &Shard,
    step: &str,
    work: impl Future<Output = T>,
) -> T {
    remind(shard, Box::pin(work), || warn!("waiting {step}: {}", cause(shard))).await
}

/// Awaits a handover of leadership, and logs what it waits for while that takes long.
pub(super) async fn on_successors<T>(shard: &Shard, work: impl Future<Output = T>) -> T {
    let log = || {
        let is_known = shard.image.borrow().broker(shard.broker()).is_some_and(|it| it.is_stopping);
        let cause = match is_known && shard.controller().quorum().active.is_some() {
            true => "the followers lack committed records".to_owned(),
            false => cause(shard),
        };
        warn!("waiting to hand over leadership: {cause}");
    };
    remind(shard, Box::pin(work), log).await
}

/// Awaits a `step` that needs only this broker's disks, and says so while that takes long.
pub(crate) async fn on_disks<T>(shard: &Shard, step: &str, work: impl Future<Output = T>) -> T {
    remind(shard, Box::pin(work), || info!("waiting for the disks {step}")).await
}

async fn remind<T>(shard: &Shard, mut work: impl Future<Output = T> + Unpin, log: impl Fn()) -> T {
    loop {
        match shard.reactor.timeout(REMINDER_INTERVAL, &mut work).await {
            Ok(result) => return result,
            Err(_) => log(),
        }
    }
}

/// Returns why the controller has not done what this broker asked for.
pub(crate) fn cause(shard: &Shard) -> String {
    let quorum = shard.controller().quorum();
    if let Some(fault) = shard.cluster.liveness.metadata_fault.get() {
        let version = shard.controller().image().version();
        if !fault.is_unreached {
            return format!(
                "its metadata is behind, at version {version}, so the active controller keeps it \
                 fenced; check the firewall, and the disk of {}",
                shard.config.metadata_directory().display()
            );
        }
        let own = quorum.members.iter().find(|own| own.member.node == shard.broker().0);
        let endpoint = own.and_then(|own| own.member.endpoints.first());
        return format!(
            "its heartbeats succeed, but it gets no metadata after version {version}; the active \
             controller must be able to connect to {}, so check the firewall",
            endpoint.map_or("this node".to_owned(), ToString::to_string)
        );
    }
    let Some(active) = quorum.active else {
        let voters = quorum.members.iter().filter(|voter| voter.votes);
        let voters: Vec<String> = voters.map(|voter| voter.member.to_string()).collect();
        return format!(
            "no active controller is in contact with this node; {} of the voters ({}) must run, \
             and must reach each other and this node",
            voters.len() / 2 + 1,
            voters.join(", ")
        );
    };
    match &*shard.cluster.liveness.heartbeat_error.borrow() {
        Some(error) => format!("heartbeats to controller {} fail: {error}", active.0),
        None => format!("controller {} is active but has not responded; see its log", active.0),
    }
}
