//! Tells the group coordinators where the logs begin in which abandoned groups have offsets. Such
//! an offset expires once the log start has passed it.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_coordinator::group::{Groups, LogStarts};

use crate::apis::share::log_bounds;
use crate::shard::Shard;

/// Runs on each shard.
pub(super) async fn run(shard: Rc<Shard>) {
    let interval = Duration::from_millis(shard.config.offsets_retention_check_interval_ms as u64);
    loop {
        shard.reactor.sleep(interval).await;
        let coordinators = shard.groups.all();
        let wanted = coordinators.iter().filter_map(|it| it.sample(Groups::take_wanted_log_starts));
        let wanted = BTreeSet::from_iter(wanted.flatten());
        if wanted.is_empty() {
            continue;
        }
        let mut log_starts = LogStarts::new();
        for id in wanted {
            let Some(topic) = shard.image.current().topic_by_id(id).cloned() else { continue };
            let partitions = Vec::from_iter(0..topic.partitions.len() as i32);
            let bounds = log_bounds::in_cluster(&shard, &topic, &partitions).await;
            log_starts.insert(id, bounds.into_iter().map(|(at, (start, _))| (at, start)).collect());
            shard.reactor.yield_if_due().await;
        }
        let log_starts = Arc::new(log_starts);
        for coordinator in coordinators {
            coordinator.sample(|groups| groups.set_log_starts(log_starts.clone()));
        }
    }
}
