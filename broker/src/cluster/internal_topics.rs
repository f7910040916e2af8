//! Grows the internal topics to their configured replication factor as brokers arrive.

use std::rc::Rc;
use std::time::Duration;

use ringlane_config::schemas::is_registrys;
use ringlane_controller::{ClusterImage, Extension, Growth, Outcome};
use ringlane_registry::TOPIC as SCHEMAS_TOPIC;
use tracing::{debug, info};

use crate::coordinator::{INTERNAL_TOPICS, InternalTopic};
use crate::shard::Shard;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The lowest live broker decides: a controller-only node does not have the brokers' settings.
fn due(shard: &Shard, image: &ClusterImage) -> Option<(&'static str, Growth)> {
    let lowest = image.brokers().find(|broker| image.is_eligible(broker.id))?;
    if lowest.id != shard.broker() {
        return None;
    }
    let factor = |topic: &InternalTopic| (topic.layout)(&shard.config).replication_factor;
    let internal = INTERNAL_TOPICS.iter().map(|topic| (topic.name, factor(topic)));
    let schemas = image.topic(SCHEMAS_TOPIC).filter(|topic| is_registrys(topic));
    let schemas = schemas.map(|_| (SCHEMAS_TOPIC, shard.config.offsets_topic_replication_factor));
    internal.chain(schemas).find_map(|(name, replication_factor)| {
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
                info!(
                    topic,
                    partitions = grown.len(),
                    "adding replicas of an internal topic on the new brokers"
                );
            }
            failed => {
                debug!(topic, "adding replicas failed, retrying: {failed:?}");
                shard.reactor.sleep(RETRY_PAUSE).await;
            }
        }
    }
}
