//! Removes the marks of topics that are no longer new from the metadata.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{Extension, new_topics};

use crate::shard::Shard;

const INTERVAL: Duration = Duration::from_secs(60);
/// How many marks one command removes.
const COUNT_MAX: usize = 10_000;

/// Runs on the controller's shard. The first broker that looks removes a mark for all.
pub(crate) async fn unmark_old_topics(shard: Rc<Shard>) {
    loop {
        shard.reactor.sleep(INTERVAL).await;
        let expired = shard.cluster.new_topics.expired(shard.reactor.now(), COUNT_MAX);
        if !expired.is_empty() {
            let changes = expired.into_iter().map(new_topics::removal).collect();
            // The next round repeats what has failed.
            let _ = shard.controller().submit_extension(Extension::AlterRecords(changes)).await;
        }
    }
}
