//! Whether this node can do its work, for `GET /health`.

use std::rc::Rc;

use ringlane_controller::RecordKind;
use tracing::warn;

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

/// Stops this broker once it would ignore ACLs. They can be created while it is fenced or starts.
pub(crate) async fn stop_beside_acls(shard: Rc<Shard>) {
    let has_acls = shard.controller().image().records(RecordKind::ACLS).next().is_some();
    if has_acls && !shard.authorizer.is_enabled() && !shard.config.omits_authorizer() {
        warn!("authorizer.class.name is empty, so this broker ignores the cluster's ACLs");
    }
    while shard.config.omits_authorizer() {
        let changed = shard.controller().changed();
        if enforcement::ignores_acls(&shard.config, &shard.controller().image()) {
            shard.lifecycle.fault.replace(Some(enforcement::IGNORED_ACLS.to_owned()));
            return shard.lifecycle.failed.notify_all();
        }
        changed.await;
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
