//! Whether this node can do its work, for `GET /health`.

use crate::security::enforcement;
use crate::shard::Shard;

/// Returns why this node is not healthy. Runs on the controller's shard.
pub(crate) fn problem(shard: &Shard) -> Option<String> {
    match shard.logs.disks.hangs.first() {
        Some(path) => {
            Some(format!("the disk of the log directory {} is not responding", path.display()))
        }
        None => other_problem(shard).map(str::to_owned),
    }
}

fn other_problem(shard: &Shard) -> Option<&'static str> {
    let controller = shard.controller();
    if shard.cluster.liveness.is_behind() {
        Some("this broker is fenced, because its metadata is behind")
    } else if shard.cluster.isolation.is_isolated() {
        Some("this broker is cut off from the cluster")
    } else if controller.quorum().active.is_none() {
        Some(match shard.cluster.liveness.metadata_fault.get() {
            Some(_) => "the active controller cannot connect to this broker to send it metadata",
            None => "no controller is active",
        })
    } else if enforcement::ignores_acls(&shard.config, &controller.image()) {
        Some("this node has no authorizer, and ignores the cluster's ACLs")
    } else if !shard.config.is_broker() {
        None
    } else if shard.cluster.liveness.is_stopping.get() {
        Some("this broker is shutting down")
    } else if !controller.image().is_live(shard.broker()) {
        Some("this broker is fenced")
    } else {
        let log_dirs = shard.logs.dirs.borrow();
        let is_offline = (0..log_dirs.all().len()).any(|index| !log_dirs.is_online(index));
        is_offline.then_some("a log directory is offline")
    }
}
