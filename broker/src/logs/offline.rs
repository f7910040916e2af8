//! Takes a log directory offline when its disk has failed (KIP-112).

use std::rc::Rc;

use ringlane_storage::LogManager;
use tracing::error;

use crate::shard::{CONTROLLER_SHARD, Shard};

/// Stops the appends and acknowledgements of the directory's logs on every shard. It must run on
/// the controller's shard.
pub(super) async fn take_offline(shard: &Rc<Shard>, index: usize, reason: &str) {
    let (was_online, path, is_last) = {
        let mut log_dirs = shard.logs.dirs.borrow_mut();
        let was_online = log_dirs.take_offline(index, reason);
        (was_online, log_dirs.all()[index].path.clone(), log_dirs.fatal().is_some())
    };
    if !was_online {
        return;
    }
    if !is_last {
        let path = path.display();
        error!(
            "the log directory {path} is offline: {reason}; its partitions return \
             KAFKA_STORAGE_ERROR, and other log directories keep working; repair or replace its \
             disk, and restart the broker"
        );
    }
    let reason = reason.to_owned();
    let job = move |shard: &Rc<Shard>| {
        shard.partitions.take_offline(index, &reason);
        std::future::ready(())
    };
    shard.router.call_all(shard, job).await;
    if is_last {
        shard.lifecycle.failed.notify_all();
    }
}

/// Watches a shard's log manager, and notifies the controller's shard when it has failed.
pub(super) async fn watch(shard: Rc<Shard>, index: usize, logs: LogManager) {
    let reason = logs.failed().await;
    let job = move |shard: &Rc<Shard>| {
        let shard = shard.clone();
        async move { take_offline(&shard, index, &reason).await }
    };
    shard.router.call(&shard, CONTROLLER_SHARD, job).await;
}
