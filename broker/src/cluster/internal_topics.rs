//! Grows the internal topics to their configured replication factor as brokers arrive.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{ClusterImage, Extension, Growth, Outcome};
use tracing::{debug, info};

use crate::coordinator::INTERNAL_TOPICS;
use crate::shard::Shard;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The lowest live broker decides: a controller-only node does not have the brokers' settings.
fn due(shard: &Shard, image: &ClusterImage) -> Option<(&'static str, Growth)> {
    let lowest = image.brokers().find(|broker| image.is_eligible(broker.id))?;
    if lowest.id != shard.broker() {
        return None;
    }
    INTERNAL_TOPICS.iter().find_map(|topic| {
        let name = topic.name;
        let replication_factor = (topic.layout)(&shard.config).replication_factor;
        let growth = Growth { topic: image.topic(name)?.id, replication_factor };
        growth.due(image).map(|_| (name, growth))
    })
}

/// Runs on the controller's shard of every broker.
pub(crate) async fn grow_internal_topics(shard: Rc<Shard>) {
    let controller = shard.controller();
    loop {
        let changed = controller.changed();
        let Some((topic, growth)) = due(&shard, &controller.image()) else {
            changed.await;
            continue;
        };
        match controller.submit_extension(Extension::GrowTopic(growth)).await {
            Ok(Outcome::Reassigned(grown)) if grown.is_empty() => {}
            Ok(Outcome::Reassigned(grown)) => {
                info!(topic, partitions = grown.len(), "adding replicas on the new brokers");
            }
            failed => {
                debug!(topic, "adding replicas failed, retrying: {failed:?}");
                shard.reactor.sleep(RETRY_PAUSE).await;
            }
        }
    }
}
