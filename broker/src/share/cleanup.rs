//! Removes the share state of deleted topics.

use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::race;

use crate::shard::Shard;

/// Lets one pass serve a burst of images, and new coordinators load.
const DELAY: Duration = Duration::from_secs(5);
/// Covers coordinators that were still loading, and tombstones that failed.
const INTERVAL: Duration = Duration::from_secs(300);

/// Runs on each shard.
pub(crate) async fn remove_deleted_topics(shard: Rc<Shard>) {
    loop {
        race(shard.image.changed(), shard.reactor.sleep(INTERVAL)).await;
        shard.reactor.sleep(DELAY).await;
        let image = shard.image.current();
        for coordinator in shard.share.coordinators.all() {
            let exists = |topic| image.topic_by_id(topic).is_some();
            let _ = coordinator.with(|states, _| ((), states.retain_topics(exists)));
        }
    }
}
